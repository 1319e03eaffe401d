/**
 * Questions, replies and edits, through the commands that a user types, with real git and real
 * checks.
 */
import { spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { dirname, join } from 'node:path';
import { text as readAll } from 'node:stream/consumers';
import { afterEach, expect, it, vi } from 'vitest';
import { Notifier } from '../../../src/features/runs/delivery/notifications.ts';
import { Calls } from '../../../src/surfaces/shared/calls.ts';
import { sentBy } from './moving-main.ts';
import { skein, runInProcess } from './process.ts';
import { git, repository } from './repositories.ts';

const FILES = { value: 'good\n', notes: 'one\n' };
const FLAGS = [
  '-m',
  'Write the migration (id: m)',
  '--check',
  'grep -q good value',
  '--no-sandbox',
];
/** Asks until it is told a word after USE, and then adds that word to a file. */
const ASKING = `w=$(printf %s "$SKEIN_PROMPT" | sed -n 's/^USE //p' | tail -1); if [ -n "$w" ]; then echo $w >> notes; else echo 'Which database?'; fi`;
const TIMEOUT = { timeout: 120_000 };

afterEach(() => void vi.unstubAllEnvs());

async function runCommand(top, ...args) {
  const { code, stdout } = await runInProcess(top, args);
  return { ...JSON.parse(stdout), code };
}

async function expectProven(top) {
  expect(await runCommand(top, 'verify', '1')).toMatchObject({ code: 0, findings: [] });
  expect(await runCommand(top, 'replay', '1')).toMatchObject({ code: 0 });
  const backup = join(dirname(top), 'backup');
  expect(await runCommand(top, 'backup', backup)).toMatchObject({
    code: 0,
    ledgers: [{ sound: true, finding: null }],
    left: [],
  });
  git(dirname(top), 'clone', '-q', top, 'copy');
  expect(await runCommand(join(dirname(top), 'copy'), 'restore', backup)).toMatchObject({
    code: 0,
  });
}

it(
  'a question is answered after the run has ended, and a landed task takes another reply',
  TIMEOUT,
  async () => {
    const top = repository('reply', FILES);
    const asked = await runCommand(top, 'run', ...FLAGS, '--agent', ASKING);
    expect(asked).toMatchObject({
      code: 1,
      reason: 'input',
      exit: { why: 'm needs input: skein reply 1 m -m TEXT' },
    });
    expect(asked.tasks).toMatchObject([
      { state: 'needs-input', attempts: [{ outcome: 'asked' }], lastMessage: 'Which database?' },
    ]);
    expect(await runCommand(top, 'runs', 'drop', '1')).toMatchObject({
      code: 1,
      what: 'task m of run 1 needs input',
    });
    expect(await runCommand(top, 'reply', 'm')).toMatchObject({
      code: 2,
      what: expect.stringContaining('no message'),
    });
    expect(await runCommand(top, 'reply', 'n', '-m', 'x')).toMatchObject({
      code: 2,
      what: expect.stringContaining('has no task n'),
    });
    expect(await runCommand(top, 'reply', 'm', '-m', 'x'.repeat(8001))).toMatchObject({ code: 2 });

    await runCommand(top, 'halt');
    expect(await runCommand(top, 'reply', 'm', '-m', 'USE halted')).toMatchObject({ code: 3 });
    await runCommand(top, 'resume', 'halt/1', '--yes');

    expect(await runCommand(top, 'reply', 'm', '-m', 'USE staging', '--id', 'first')).toMatchObject(
      { code: 0, landed: 1 },
    );
    expect(await runCommand(top, 'reply', 'm', '-m', 'USE staging', '--id', 'first')).toMatchObject(
      { code: 0, task: { id: 'm' } },
    );
    expect(await runCommand(top, 'reply', 'm', '-m', 'USE other', '--id', 'first')).toMatchObject({
      code: 1,
      kind: 'refused',
    });
    const again = await runCommand(top, 'reply', '1', 'm', '-m', 'USE production');
    expect(again).toMatchObject({
      code: 0,
      tasks: [{ id: 'm' }, { id: 'm.2', follows: 'm', state: 'landed' }],
    });
    expect(git(top, 'show', 'skein/1:notes')).toBe('one\nstaging\nproduction');
    const steps = (await runCommand(top, 'explain', 'm')).steps.map(({ what }) => what).join('\n');
    expect(steps).toMatch(/asked: .*Which database[^]*reply by .*USE staging/);
    await expectProven(top);
    expect(await runCommand(top, 'land')).toMatchObject({ code: 0, tasks: ['m', 'm.2'] });

    const holders = () =>
      spawnSync('grep', ['-rla', 'USE production', top, process.env.SKEIN_CACHE], {
        encoding: 'utf8',
      }).stdout;
    expect(holders()).toContain('.skein/runs/1');
    expect(await runCommand(top, 'runs', 'drop', '1')).toMatchObject({ code: 0 });
    await expect.poll(holders, { timeout: 30_000 }).toBe('');
  },
);

it(
  'a command that looks up a task by id names the run whose corrupt store stopped the search',
  TIMEOUT,
  async () => {
    const top = repository('unreadable-run', FILES);
    await runCommand(top, 'run', ...FLAGS, '--agent', ASKING);
    await runCommand(top, 'run', '-m', 'Add a note (id: n)', ...FLAGS.slice(2), '--agent', ASKING);
    writeFileSync(
      join(top, '.skein/runs/1/store.db'),
      'this is not a database, and it is long enough to tell',
    );
    const unreadable = {
      code: 4,
      what: expect.stringContaining('the records of run 1 cannot be read'),
    };
    for (const command of ['logs m', 'explain m', 'reply m -m x', 'approve m', 'approve n m']) {
      expect.soft(await runCommand(top, ...command.split(' ')), command).toMatchObject(unreadable);
    }
    expect(await runCommand(top, 'logs', 'n')).toMatchObject({ code: 0, run: '2' });
  },
);

it(
  'commands find a task in the newest run that has it, and SKEIN_OUTPUT=text makes piped output plain text',
  TIMEOUT,
  async () => {
    const top = repository('earlier-run', FILES);
    await runCommand(top, 'run', ...FLAGS, '--agent', ASKING);
    vi.stubEnv('SKEIN_OUTPUT', 'text');
    const second = await runInProcess(top, [
      'run',
      '-m',
      'Add a note (id: n)',
      ...FLAGS.slice(2),
      '--agent',
      'echo two >> notes',
    ]);
    expect(second.stdout).toContain('ready  1 of 1 task');
    expect(second.stderr).toMatch(/Add a note is ready/);
    for (const unwanted of ['"schema"', '\u001b']) {
      expect(second.stdout + second.stderr).not.toContain(unwanted);
    }
    expect((await runInProcess(top, ['logs', 'm'])).stdout).toMatch(
      /^run 1 is the newest run with the task m\nm#1/,
    );
    expect((await runInProcess(top, ['explain', 'm'])).stdout).toContain('in run 1');
    expect(await runCommand(top, 'logs', 'n', '--json')).toMatchObject({ run: '2' });
    const child = new Calls(top).start(['logs', 'n']);
    expect(JSON.parse(await child.document)).toMatchObject({ schema: 'skein.logs.v1' });

    vi.stubEnv('SKEIN_OUTPUT', '');
    expect(await runCommand(top, 'explain', '1', 'm')).toMatchObject({ code: 0, run: '1' });
    expect(await runCommand(top, 'explain', '2', 'm')).toMatchObject({
      code: 4,
      what: 'run 2 has no task or message named m',
    });
    expect(await runCommand(top, 'explain', '1', 'm', '--run', '2')).toMatchObject({ code: 2 });
    expect(await runCommand(top, 'logs', 'other')).toMatchObject({
      code: 2,
      what: 'run 2 has no task "other"',
    });
    expect(await runCommand(top, 'context', 'm')).toMatchObject({ code: 0, run: '1' });
    expect(await runCommand(top, 'review', 'm')).toMatchObject({
      run: '1',
      inbox: [{ kind: 'question', task: 'm' }],
    });
    expect(await runCommand(top, 'reply', 'm', '-m', 'USE staging')).toMatchObject({
      code: 0,
      run: '1',
      landed: 1,
    });
  },
);

it(
  'a reply reaches a working agent before its change lands, and survives a crash',
  TIMEOUT,
  async () => {
    const top = repository('reply-live', FILES);
    const gate = join(dirname(top), 'gate');
    const agent = `while [ ! -e ${gate} ]; do sleep 0.1; done; echo edited >> notes; ${ASKING} > /dev/null`;
    const first = skein(top, ['run', ...FLAGS, '--agent', agent]);
    await first.event(({ state }) => state === 'working');
    const sent = await skein(top, ['reply', 'm', '-m', 'USE staging']).ended;
    expect(sent.document).toMatchObject({
      schema: 'skein.reply.v1',
      task: { state: 'working', messages: [{ text: 'USE staging' }] },
    });
    first.kill('SIGKILL');
    await first.ended;
    const resumed = skein(top, ['resume']);
    await resumed.event(({ type }) => type === 'attempt-started');
    writeFileSync(gate, '');
    const { code, document } = await resumed.ended;
    expect(code).toBe(0);
    expect(document.landed).toBe(1);
    expect(git(top, 'show', 'skein/1:notes')).toBe('one\nedited\nstaging');
  },
);

it('holds a comment-only change from an agent, but not from a user', TIMEOUT, async () => {
  const top = repository('comments', { ...FILES, 'a.js': 'export const a = 1;\n' });
  const { tasks } = await runCommand(
    top,
    'run',
    ...FLAGS,
    '--agent',
    'echo // Later. >> a.js',
    '--max-attempts',
    '1',
  );
  expect(tasks).toMatchObject([{ state: 'held' }]);
  const { path } = await runCommand(top, 'open', '1', 'm');
  writeFileSync(join(path, 'a.js'), '// The first version.\nexport const a = 1;\n');
  expect(await runCommand(top, 'reply', 'm')).toMatchObject({ code: 0, landed: 1 });
});

it("a user's edits are checked like any change and merged with newer work", TIMEOUT, async () => {
  const top = repository('open', {
    ...FILES,
    'hooks/post-checkout': '#!/bin/sh\ntouch "$PWD/hook-ran"\n',
  });
  git(top, 'update-index', '--chmod=+x', 'hooks/post-checkout');
  git(top, 'commit', '-qm', 'Make the hook executable');
  git(top, 'checkout', '--', 'hooks');
  await runCommand(
    top,
    'run',
    ...FLAGS,
    '--agent',
    `echo bad > value; ${ASKING} > /dev/null`,
    '--max-attempts',
    '1',
  );
  git(top, 'config', 'core.hooksPath', join(top, 'hooks'));
  const { path } = await runCommand(top, 'open', '1', 'm');
  expect(readFileSync(join(path, 'value'), 'utf8')).toBe('bad\n');
  expect(existsSync(join(path, 'hook-ran'))).toBe(false);

  writeFileSync(join(path, 'mine'), 'new\n');
  expect(await runCommand(top, 'open', 'm')).toMatchObject({ path, hasEdits: true });
  expect(await runCommand(top, 'runs', 'drop', '1')).toMatchObject({ code: 1, details: [path] });
  await runCommand(top, 'reply', 'm', '--no-edits', '-m', 'USE agent');
  const red = await runCommand(path, 'reply', 'm');
  expect(red).toMatchObject({
    code: 1,
    tasks: [{ state: 'open', attempts: [{}, {}, { editedBy: expect.any(String) }] }],
  });
  expect(await runCommand(top, 'reply', 'm')).toMatchObject({ code: 2 });

  writeFileSync(join(path, 'notes'), 'other\n');
  expect(await runCommand(top, 'reply', 'm')).toMatchObject({ code: 1, details: ['notes'] });
  writeFileSync(join(path, 'notes'), 'one\n');
  writeFileSync(join(path, 'value'), 'good\n');
  expect(await runCommand(top, 'reply', 'm')).toMatchObject({
    code: 0,
    landed: 1,
    used: [{ attempts: 2 }],
  });
  expect(['mine', 'notes'].map((file) => git(top, 'show', `skein/1:${file}`))).toEqual([
    'new',
    'one\nagent',
  ]);
  expect(git(top, 'log', '-1', '--format=%B', 'skein/1')).toContain('Skein-Edited-By: ');
  await expectProven(top);

  expect(await runCommand(top, 'open', 'm')).toMatchObject({ hasEdits: false });
  mkdirSync(join(path, '.github/workflows'), { recursive: true });
  writeFileSync(join(path, '.github/workflows/ci.yml'), 'name: ci\n');
  expect((await runCommand(top, 'reply', 'm')).tasks[1]).toMatchObject({
    id: 'm.2',
    state: 'held',
  });
  expect(await runCommand(top, 'runs', 'drop', '1', '--force')).toMatchObject({ code: 0 });
  expect(existsSync(path)).toBe(false);
  expect(git(top, 'worktree', 'list').split('\n').length).toBe(1);
});

it(
  'a user is notified once by webhook or command, with a retry only after a failure',
  TIMEOUT,
  async () => {
    const top = repository('notify', FILES);
    const posted = [];
    const server = createServer((request, response) => {
      void readAll(request).then((body) =>
        response.writeHead(posted.push(JSON.parse(body)) === 1 ? 500 : 200).end(),
      );
    }).listen(0, '127.0.0.1');
    await once(server, 'listening');
    try {
      vi.stubEnv('SKEIN_NOTIFY', `http://127.0.0.1:${server.address().port}/secret`);
      const { notes } = await runCommand(top, 'run', ...FLAGS, '--agent', ASKING);
      expect(notes).toContainEqual(expect.stringContaining('the webhook answered 500'));
      await runCommand(top, 'resume');
      await runCommand(top, 'resume');
      const notification = {
        run: '1',
        task: 'm',
        state: 'needs-input',
        message: 'Which database?',
      };
      expect(posted).toMatchObject([notification, notification]);
    } finally {
      server.close();
    }
    vi.stubEnv('SKEIN_NOTIFY', 'cat > ../notification');
    await runCommand(top, 'reply', 'm', '-m', 'guess');
    expect(JSON.parse(readFileSync(join(top, '../notification'), 'utf8'))).toMatchObject({
      next: 'skein reply 1 m -m TEXT',
    });
    const sent = { sent: 'notification', task: 'm', state: 'needs-input' };
    expect(await sentBy(top)).toMatchObject([
      { ...sent, via: 'webhook' },
      { ...sent, via: 'command' },
    ]);
    expect(await runCommand(top, 'verify', '1')).toMatchObject({ code: 0, findings: [] });

    await runCommand(top, 'halt');
    const notifier = new Notifier(top, '1', 'touch ../halted');
    notifier.update({
      run: { spec: { run: '1' } },
      tasks: [{ spec: { id: 'other' }, state: 'held', step: 1 }],
    });
    expect(await notifier.close()).toEqual([expect.stringContaining('nothing can start')]);
    expect(existsSync(join(top, '../halted'))).toBe(false);
  },
);
