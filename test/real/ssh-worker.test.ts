/**
 * A remote worker behind OpenSSH on loopback, whose connection drops while the run's machine
 * sleeps.
 */
import { execFileSync, spawn } from 'node:child_process';
import {
  existsSync,
  globSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { userInfo } from 'node:os';
import { dirname, join } from 'node:path';
import { describe, it } from 'vitest';
import { clone } from '../features/runs/elsewhere.ts';
import { skein } from '../features/runs/process.ts';
import { git, repository } from '../features/runs/repositories.ts';
import { freePort } from '../runtime/nats/server.ts';
import { until } from '../support/poll.ts';
import { temporaryDirectory } from '../support/temporary.ts';

const SSHD = '/usr/sbin/sshd';

/** Starts a server. While the file `offline` exists, `ssh` fails. */
async function startServer(onTestFinished) {
  const directory = temporaryDirectory('ssh');
  const at = (name) => join(directory, name);
  const port = await freePort();
  for (const key of ['host', 'user']) {
    execFileSync('ssh-keygen', ['-q', '-t', 'ed25519', '-N', '', '-f', at(key)]);
  }
  if (userInfo().uid === 0) mkdirSync('/run/sshd', { recursive: true });

  const settings = [
    `ListenAddress=127.0.0.1:${port}`,
    `HostKey=${at('host')}`,
    `AuthorizedKeysFile=${at('user.pub')}`,
  ];
  settings.push('StrictModes=no', 'PidFile=none');
  const server = spawn(SSHD, [
    '-De',
    '-f',
    '/dev/null',
    ...settings.map((setting) => `-o${setting}`),
  ]);
  onTestFinished(() => void server.kill());
  let log = '';
  server.stderr.on('data', (text) => (log += text));
  await until(() => log.includes('Server listening'));

  const options = `-F /dev/null -p ${port} -i ${at('user')} -oUserKnownHostsFile=${at('known')} -oStrictHostKeyChecking=no`;
  const ssh = `#!/bin/sh
    [ ! -e ${at('offline')} ] || { echo refused >>${at('offline')}; exit 255; }
    echo $$ >${at('pid')}; exec /usr/bin/ssh ${options} "$@"`;
  writeFileSync(at('ssh'), ssh, { mode: 0o755 });
  return { at, env: { PATH: `${directory}:${process.env.PATH}` } };
}

/**
 * Starts a run whose agent waits on the worker, and lets the run sleep until the agent is suspended
 * and SSH has dropped. It wakes without a network.
 */
async function sleepThroughDrop(onTestFinished) {
  const { at, env } = await startServer(onTestFinished);
  const mark = `0.1${String(Math.random()).slice(2, 12)}`;
  const top = repository('ssh', {
    'a.txt': '',
    'agent.sh': `echo before >a.txt; sh -c 'until [ -e woke ]; do sleep 0.1; done; rm woke' ${mark}; echo $WHERE >>a.txt`,
  });
  const { far, machine } = clone(top);
  mkdirSync(join(far, 'node_modules/.bin'), { recursive: true });
  writeFileSync(join(far, 'node_modules/.bin/skein'), `#!/bin/sh\n${machine}\n`, { mode: 0o755 });
  const findAgent = () =>
    execFileSync('ps', ['-axww', '-o', 'stat=,args='], { encoding: 'utf8' })
      .split('\n')
      .find((line) => line.endsWith(mark));
  const args = [
    'run',
    '-m',
    'Change a (id: a)',
    '--evidence=off',
    '--agent=sh:sh agent.sh',
    '--check=true',
  ];
  const run = skein(top, [...args, `--on=127.0.0.1:${far}`], env);
  await until(findAgent);

  run.kill('SIGSTOP');
  await until(() => findAgent().trim().startsWith('T'));
  process.kill(Number(readFileSync(at('pid'), 'utf8')), 'SIGKILL');
  writeFileSync(at('offline'), '');
  run.kill('SIGCONT');
  await until(() => readFileSync(at('offline'), 'utf8') !== '');
  return { top, far, run, findAgent, goOnline: () => rmSync(at('offline')) };
}

describe
  .skipIf(!existsSync(SSHD))
  .concurrent(
    'with sshd, after a sleep in which the connection dropped',
    { timeout: 150_000 },
    () => {
      it('the same attempt continues, and nothing is left on the worker', async ({
        expect,
        onTestFinished,
      }) => {
        const { top, far, run, findAgent, goOnline } = await sleepThroughDrop(onTestFinished);
        expect(findAgent().trim()).toMatch(/^T/);
        for (const path of globSync('cache/**/agent.sh', { cwd: dirname(far) })) {
          writeFileSync(join(dirname(far), dirname(path), 'woke'), '');
        }
        goOnline();

        const { document } = await run.ended;
        expect(document.tasks[0]).toMatchObject({
          state: 'landed',
          attempts: [{ outcome: 'landed' }],
        });
        expect(git(top, 'show', 'skein/1:a.txt')).toBe('before\nfar');
        expect(readdirSync(join(far, '.skein/runs'))).toEqual([]);
      });

      it('a halt ends the run without the worker, whose own halt stops the agent', async ({
        expect,
        onTestFinished,
      }) => {
        const { top, far, run, findAgent } = await sleepThroughDrop(onTestFinished);
        await skein(top, ['halt', '--reason=enough']).ended;
        expect((await run.ended).code).toBe(3);

        await skein(far, ['halt', '--reason=enough']).ended;
        await until(() => findAgent() === undefined);
        await until(() => readdirSync(join(far, '.skein/runs')).length === 0);
      });
    },
  );
