/**
 * Transcripts of whole runs: of the real agent programs, while a run lasts, after a kill and
 * through a backup.
 */
import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { temporaryDirectory } from '../support/temporary.ts';
import { hasRealAgents, isolatedMachine, NOBODY } from './isolated-machine.ts';
import { inOrder } from './scripted-model.ts';
import { matrix } from '../seeds.ts';
import { BIN } from '../support/cli.ts';

const WAIT = { timeout: 120_000, interval: 250 };
const ndjson = (text: string) =>
  text
    .split('\n')
    .slice(0, -1)
    .map((line) => JSON.parse(line));

function repository() {
  const top = temporaryDirectory('logs', '/var/tmp');
  const cwd = join(top, 'repository');
  const { PATH, NODE_COMPILE_CACHE } = process.env;
  const env = {
    PATH,
    NODE_COMPILE_CACHE,
    HOME: top,
    XDG_CACHE_HOME: join(top, 'cache'),
    MY_TOKEN: 'dummy-secret-value',
  };
  mkdirSync(cwd);
  writeFileSync(join(top, '.gitconfig'), '[user]\nname = Test\nemail = test@example.invalid\n');
  writeFileSync(join(cwd, 'tasks.md'), '- [ ] Write a.txt (id: a)\n');
  spawnSync('sh', ['-c', 'git init -q && git add -A && git commit -qm first'], { cwd, env });
  const start = (...args: string[]) => {
    const child = spawn(process.execPath, [BIN, ...args], {
      cwd,
      env,
      stdio: ['ignore', 'pipe', 'pipe'],
    });
    onTestFinished(() => void child.kill('SIGKILL'));
    const seen = { child, out: '', err: '', closed: once(child, 'close') };
    child.stdout.on('data', (chunk) => (seen.out += chunk));
    child.stderr.on('data', (chunk) => (seen.err += chunk));
    return seen;
  };
  const skein = async (...args: string[]) => {
    const seen = start(...args);
    await seen.closed;
    return JSON.parse(seen.out);
  };
  const run = (line: string) =>
    start('run', 'tasks.md', '--check', 'true', '--pass-env', 'MY_TOKEN', '--agent', `sh:${line}`);
  return { top, cwd, start, skein, run };
}

describe('the transcript of a script', { timeout: 300_000 }, () => {
  it('is followed until the run ends, masked, backed up, and rebuilt when its file is missing', async () => {
    const { top, cwd, start, skein, run } = repository();
    // An agent's HOME layer does not show files that are created later.
    writeFileSync(join(top, 'go'), '');
    const running = run(
      `echo "waiting $MY_TOKEN" >&2; until [ -s ${top}/go ]; do sleep 0.2; done; echo done | tee a.txt`,
    );
    await vi.waitFor(
      () => expect(running.err).toMatch(/"type":"agent".*"kind":"stderr".*"text":"waiting /),
      WAIT,
    );
    expect((await skein('status')).agents).toMatchObject([
      { task: 'a', said: expect.stringMatching(/^waiting /) },
    ]);
    const following = start('logs', '--follow');
    await vi.waitFor(() => expect(following.out).toContain('waiting'), WAIT);
    writeFileSync(join(top, 'go'), 'now');
    expect(await Promise.all([following.closed, running.closed])).toEqual([
      [0, null],
      [0, null],
    ]);
    expect(ndjson(following.out).map(({ type }) => type)).toEqual([
      'start',
      'stderr',
      'stdout',
      'end',
    ]);
    expect(following.out + running.err).not.toContain('dummy-secret-value');

    const { events } = (await skein('logs', 'a')).attempts[0];
    expect((await skein('backup', join(top, 'backup.tar'))).left).toEqual([]);
    rmSync(join(cwd, '.skein'), { recursive: true });
    await skein('restore', join(top, 'backup.tar'));
    expect((await skein('logs', '1', 'a')).attempts[0].events).toEqual(events);

    rmSync(join(cwd, '.skein/runs/1/transcripts'), { recursive: true });
    expect((await skein('logs')).attempts).toMatchObject([
      {
        note: expect.stringContaining('rebuilt'),
        events: [{ text: expect.stringMatching(/^done\nwaiting /) }, { type: 'end', ok: true }],
      },
    ]);
  });

  it('survives kill -9, which also ends --follow', async () => {
    const { start, skein, run } = repository();
    const running = run('echo before the crash; sleep 100');
    await vi.waitFor(() => expect(running.err).toContain('"text":"before the crash"'), WAIT);
    const following = start('logs', '--follow');
    await vi.waitFor(() => expect(following.out).toContain('before the crash'), WAIT);
    running.child.kill('SIGKILL');
    await following.closed;
    expect((await skein('logs')).attempts).toMatchObject([
      {
        outcome: 'interrupted',
        note: expect.stringContaining('is incomplete'),
        events: [{ type: 'start' }, { text: 'before the crash' }],
      },
    ]);
  });
});

describe.skipIf(!hasRealAgents)(
  'transcripts (needs the real agent programs)',
  { timeout: 300_000 },
  () => {
    const steps = inOrder(
      { read: 'a.txt' },
      { write: 'a.txt', content: 'new\n' },
      { run: 'node -p 6*7' },
    );

    async function eventsOf(agent: string) {
      await using machine = await isolatedMachine({
        uid: NOBODY,
        files: { 'a.txt': 'old\n', 'tasks.md': '- [ ] Edit a.txt\n' },
      });
      machine.model.script = steps;
      await machine.run([
        'skein',
        'run',
        'tasks.md',
        '--check',
        'true',
        '--max-attempts',
        '1',
        '--agent',
        agent,
      ]);
      return JSON.parse((await machine.run(['skein', 'logs'])).stdout).attempts[0].events;
    }

    it.each(matrix(['codex', 'claude', 'gemini', 'opencode']))(
      'show the calls, results and last message of %s',
      async (agent) => {
        const events = (await eventsOf(agent)).filter(
          ({ type }) => !['stdout', 'stderr', 'error'].includes(type),
        );
        expect(events).toMatchObject([
          { type: 'start', text: agent },
          ...[1, 2].flatMap(() => [
            { type: 'tool-call', text: expect.stringContaining('a.txt') },
            { type: 'tool-result', ok: true },
          ]),
          { type: 'tool-call', text: expect.stringContaining('node -p 6*7') },
          { type: 'tool-result', ok: true, text: expect.stringContaining('42') },
          { type: 'message', text: 'Finished.' },
          { type: 'end', ok: true },
        ]);
      },
    );
  },
);
