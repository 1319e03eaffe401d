/**
 * Runs on machines that differ from a Linux server: they sleep, have Finder's files, a long TMPDIR
 * or a read-only HOME.
 */
import { execFileSync } from 'node:child_process';
import {
  chmodSync,
  existsSync,
  globSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  writeFileSync,
} from 'node:fs';
import { dirname, join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { describe, expect, it } from 'vitest';
import { credentialPaths } from '../../../src/features/runs/workspace/io/environment/credentials.ts';
import { canBeNobody } from '../../runtime/supervisor/confined-machine.ts';
import { BIN } from '../../support/cli.ts';
import { until } from '../../support/poll.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import { clone } from './elsewhere.ts';
import { skein } from './process.ts';
import { git, repository } from './repositories.ts';

const RUN = ['run', '-m', 'Change a (id: a)', '--max-attempts=1', '--evidence=off'];
const EDIT = '--agent=sh:echo new >a.txt';

function withDescendants(pid) {
  const rows = execFileSync('ps', ['-axo', 'pid=,ppid='], { encoding: 'utf8' }).trim().split('\n');
  const pairs = rows.map((row) => row.trim().split(/\s+/).map(Number));
  const found = new Set([pid]);
  for (const parent of found) {
    for (const [child] of pairs.filter(([, above]) => above === parent)) found.add(child);
  }
  return [...found];
}

function signal(pids, name) {
  for (const pid of pids) {
    try {
      process.kill(pid, name);
    } catch {
      // It has just ended.
    }
  }
}

it.concurrent("a sleep counts against neither an agent's time limit nor the run's", async () => {
  const top = repository('sleep', {
    'a.txt': '',
    'skein.yaml': 'agents:\n  slow: { command: sh agent.sh, minutes: 0.25 }\n',
  });
  const beside = (name) => join(dirname(top), name);
  writeFileSync(
    join(top, 'agent.sh'),
    `touch ${beside('started')}; until [ -e ${beside('woke')} ]; do sleep 0.1; done; sleep 1; echo new >a.txt`,
  );
  git(top, 'add', '-A');
  git(top, 'commit', '-qm', 'agent');
  const run = skein(top, [
    ...RUN,
    '--agent=slow',
    '--check=true',
    '--no-sandbox',
    '--max-minutes=0.4',
  ]);
  await until(() => existsSync(beside('started')));

  const asleep = withDescendants(run.pid);
  signal(asleep, 'SIGSTOP');
  await sleep(25_000);
  signal(asleep, 'SIGCONT');
  writeFileSync(beside('woke'), '');
  const { code, document } = await run.ended;
  expect(code, document.why).toBe(0);
  expect(document.tasks[0].attempts).toHaveLength(1);
  expect((await skein(top, ['verify', '1']).ended).code).toBe(0);
});

it.concurrent("a worker suspends its agent while the run's machine sleeps, and the attempt then continues", async () => {
  const mark = `0.1${String(Math.random()).slice(2, 12)}`;
  const top = repository('sleep-remote', {
    'a.txt': '',
    'skein.yaml': 'agents:\n  slow: { command: sh agent.sh, minutes: 0.5 }\n',
    'agent.sh': `sh -c 'until [ -e woke ]; do sleep 0.1; done; rm woke' ${mark}; echo $WHERE >a.txt`,
  });
  const findAgent = () =>
    execFileSync('ps', ['-axww', '-o', 'stat=,args='], { encoding: 'utf8' })
      .split('\n')
      .find((line) => line.endsWith(mark));
  const { far, machine } = clone(top);
  const run = skein(top, [...RUN, '--agent=slow', '--check=true', `--on=${machine}`]);
  await until(findAgent);

  run.kill('SIGSTOP');
  await until(() => findAgent().trim().startsWith('T'));
  await sleep(16_000); // beyond the agent's limit
  const script = globSync('cache/**/agent.sh', { cwd: dirname(far) });
  for (const path of script) writeFileSync(join(dirname(far), dirname(path), 'woke'), '');
  run.kill('SIGCONT');

  const { document } = await run.ended;
  expect(document.tasks[0]).toMatchObject({ state: 'landed', attempts: [{ outcome: 'landed' }] });
  expect(git(top, 'show', 'skein/1:a.txt')).toBe('far');
});

it.skipIf(existsSync('/usr/bin/caffeinate'))(
  'a run holds caffeinate until it ends, unless that is turned off',
  async () => {
    const top = repository('awake', { 'a.txt': '' });
    const bin = temporaryDirectory('bin');
    writeFileSync(
      join(bin, 'caffeinate'),
      `#!/bin/sh\necho $$ "$@" >>${bin}/calls; exec sleep 600\n`,
      { mode: 0o755 },
    );
    const env = { PATH: `${bin}:${process.env.PATH}` };
    const run = skein(top, [...RUN, EDIT, '--check=true'], env);
    await run.ended;
    await skein(top, [...RUN, EDIT, '--check=true'], { ...env, SKEIN_KEEP_AWAKE: 'false' }).ended;

    const [pid, ...args] = readFileSync(join(bin, 'calls'), 'utf8').trim().split(' ');
    expect(args).toEqual(['-i', '-w', String(run.pid)]);
    await expect.poll(() => withDescendants(1).includes(Number(pid))).toBe(false);
  },
);

it('an agent, its setup and a check get a short TMPDIR', async () => {
  const isShort = 'test ${#TMPDIR} -le 48';
  const top = repository('long-temp', {
    'a.txt': '',
    'skein.yaml': JSON.stringify({ setup: isShort, checks: [isShort] }),
  });
  const long = join(temporaryDirectory('temp'), 'x'.repeat(30));
  mkdirSync(long);
  const agent = `--agent=sh:${isShort} && test "$CLAUDE_CODE_TMPDIR" = "$TMPDIR" && echo new >a.txt`;
  const { document } = await skein(top, [...RUN, agent], {
    TMPDIR: long,
    XDG_RUNTIME_DIR: temporaryDirectory('run', '/tmp'),
  }).ended;
  expect(document.tasks[0].state).toBe('landed');
  expect(document.baseline.verdicts).toMatchObject([{ status: 'green' }]);
});

it("Finder's files disturb no command", async () => {
  const top = repository('finder', {
    'src/a.txt': '',
    'a.txt': '',
    'skein.yaml': 'checks: [test -f a.txt]\n',
  });
  const succeeds = async (...args) => {
    const { code, out, err } = await skein(top, args).ended;
    expect(code, `skein ${args.join(' ')}: ${out}${err}`).toBe(0);
    expect(out.split('\n').filter((line) => line.includes('DS_Store'))).toEqual([]);
    return out;
  };
  const browse = () => {
    const folders = readdirSync(dirname(top), { recursive: true, withFileTypes: true }).filter(
      (entry) => entry.isDirectory(),
    );
    for (const { parentPath, name } of folders) {
      // Git itself takes any file below refs for a ref.
      if (!join(parentPath, name).includes('.git/')) {
        writeFileSync(join(parentPath, name, '.DS_Store'), '\0\0\0\u0001Bud1');
      }
    }
  };
  const finder = '.DS_""Store'; // the summary repeats the agent's command
  await succeeds(...RUN, EDIT);
  await succeeds('open', 'a');
  browse();
  expect(JSON.parse(await succeeds('open', 'a')).hasEdits).toBe(false);

  await succeeds(
    'run',
    '-m',
    'Change b (id: b)',
    '--no-sandbox',
    `--agent=sh:touch b.txt ${finder} ${top}/.git/hooks/${finder}`,
  );
  for (const command of [
    'status',
    'runs',
    'doctor',
    'verify --all',
    'review 1',
    'agents',
    'land 1',
  ]) {
    await succeeds(...command.split(' '));
  }
  writeFileSync(join(top, 'a.txt'), 'mine\n');
  await succeeds('check');
  await succeeds('backup', '../backup.tar');
  await succeeds('runs', 'drop', '2', '--force');
});

it("the sandbox's list has the secrets of a Mac", () => {
  const home = temporaryDirectory('home');
  const secrets = [
    'Library/Keychains',
    'Library/Application Support/Google/Chrome',
    'Library/Application Support/Microsoft Edge',
    'Library/Application Support/Firefox',
    'Library/Application Support/pypoetry/auth.toml',
    'Library/Preferences/pnpm/rc',
  ];
  for (const name of [...secrets, 'Library/Application Support/pip/pip.conf']) {
    mkdirSync(dirname(join(home, name)), { recursive: true });
    writeFileSync(join(home, name), name.endsWith('pip.conf') ? 'timeout = 9' : 'password = dummy');
  }
  const hidden = credentialPaths({ HOME: home }, null).filter((path) => path.startsWith(home));
  expect(hidden.toSorted()).toEqual(secrets.map((name) => join(home, name)).toSorted());
});

describe.skipIf(!canBeNobody)('with a read-only HOME (needs root)', () => {
  function asNobody(top, args, env) {
    const argv = [
      '--reuid=65534',
      '--regid=65534',
      '--clear-groups',
      process.execPath,
      BIN,
      ...args,
    ];
    const options = {
      cwd: top,
      encoding: 'utf8',
      stdio: 'pipe',
      env: { PATH: process.env.PATH, HOME: '/usr/share', ...env },
    };
    try {
      return { code: 0, out: execFileSync('setpriv', argv, options) };
    } catch ({ status, stdout }) {
      return { code: status, out: stdout };
    }
  }
  function project() {
    const top = repository('read-only-home', {
      'a.txt': '',
      'skein.yaml': 'checks: [test -f a.txt]\n',
    });
    chmodSync(dirname(top), 0o755);
    execFileSync('chown', ['-R', '65534:65534', top]);
    return top;
  }

  it('a run and a check work, and doctor names the directory', () => {
    const top = project();
    expect(asNobody(top, [...RUN, EDIT, '--no-sandbox'])).toMatchObject({ code: 0 });
    writeFileSync(join(top, 'a.txt'), 'mine\n');
    expect(asNobody(top, ['check'])).toMatchObject({ code: 0 });
    expect(asNobody(top, ['doctor']).out).toContain('/usr/share is read-only');
  });

  it.each([[[...RUN, EDIT]], [['check']], [['doctor']]])(
    '%j names a cache that it cannot write',
    (args) => {
      const ended = asNobody(project(), args, { XDG_CACHE_HOME: '/usr/share/cache' });
      expect(ended).toMatchObject({
        code: 4,
        out: expect.stringContaining('cannot write to /usr/share/cache/skein'),
      });
    },
  );
});
