/** Where the agents of a run work, and how long a session may take by default. */
import { mkdirSync, renameSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import type { RunRequest } from '../../../src/features/runs/index.ts';
import { NO_TIME_LIMIT_MS } from '../../../src/core/kernel/duration.ts';
import { clone } from './elsewhere.ts';
import { runInProcess } from './process.ts';
import { fleetOf, git, repository, request, runToEnd, shell } from './repositories.ts';

const FILES = { 'fix.sh': '#!/bin/sh\n', 'apps/shop/add.js': '\n', 'apps/admin/a.txt': '\n' };
const runRequest = (cwd: string, over: Partial<RunRequest>): RunRequest =>
  request(cwd, {
    checks: [],
    sandbox: false,
    wallTimeMs: null,
    agents: [shell('sh', 'true')],
    ...over,
  });

it('tells the agent and the user where the run was started', async ({ annotate }) => {
  await annotate('a whole run');
  const top = repository('started', FILES);
  const given = runRequest(join(top, 'apps/shop'), {
    messages: ['Tell (claims: add.js)'],
    agents: [shell('sh', 'printf %s {prompt} >add.js')],
  });
  const prepared = await (await fleetOf(top)).prepare(given);
  expect(prepared.ok && prepared.value.notes.join('\n')).toMatch(
    /started in apps\/shop.*--directory \.\n.*did you mean apps\/shop\/add\.js/,
  );
  await runToEnd(top, given);
  expect(git(top, 'show', 'skein/1:add.js')).toContain(
    'the user gave this task from its directory apps/shop/',
  );
});

it('starts each agent in its directory, here and on a remote worker', async ({ annotate }) => {
  await annotate('a run, and a worker that is started for it');
  const top = repository('placed', FILES);
  const { view } = await runToEnd(
    top,
    runRequest(join(top, 'apps'), {
      directory: 'shop',
      messages: [
        'a (claims: a.out, checks: test -s a.out)',
        'b (directory: apps/admin, claims: ../b.out)',
        'c (directory: apps/new, needs: a, claims: c.out)',
      ],
      agents: [shell('sh', 'sleep 1; basename "$(pwd -P)" > {files}')],
      agentsMax: 1,
      machines: [clone(top).machine],
    }),
  );
  const written = ['shop/a.out', 'b.out', 'new/c.out'].map((file) =>
    git(top, 'show', `skein/1:apps/${file}`),
  );
  expect(written).toEqual(['shop', 'admin', 'new']);
  expect(view.tasks.some(({ attempts }) => attempts[0]!.machine !== undefined)).toBe(true);
});

it('runs an attempt with attachments locally, not on a remote worker, and finds them after the repository has moved', async ({
  annotate,
}) => {
  await annotate('two sessions of a run, and a worker');
  const top = repository('attached', FILES);
  mkdirSync(join(top, 'files'));
  writeFileSync(join(top, 'files/ci.log'), 'first');
  const agents = [shell('sh', 'cat "$SKEIN_ATTACHMENTS/ci.log" > read.out')];
  const given = runRequest(top, {
    messages: ['a (claims: read.out)'],
    agents,
    attachments: 'files',
    machines: [clone(top).machine],
  });
  const { view } = await runToEnd(top, given);
  expect(view.tasks[0].state, JSON.stringify(view.tasks[0])).toBe('landed');
  expect(git(top, 'diff', '--name-only', 'main', 'skein/1')).toBe('read.out');
  expect(git(top, 'show', 'skein/1:read.out')).toBe('first');
  expect(view.tasks[0].attempts[0].machine).toBeUndefined();

  const moved = `${top}-moved`;
  renameSync(top, moved);
  writeFileSync(join(moved, 'files/ci.log'), 'second');
  const replied = await (await fleetOf(moved)).reply('1', view.tasks[0].spec.id, 'again');
  await replied.value.resumed.ended;
  expect(git(moved, 'show', 'skein/1:read.out')).toBe('second');
});

it('a run keeps its working directory and time limit on resume, and an added task inherits the directory', async ({
  annotate,
}) => {
  await annotate('two sessions of a run');
  const top = repository('resumed', FILES);
  const gate = join(top, '..', 'gate');
  const agent = shell('sh', `until [ -d '${gate}' ]; do sleep 0.1; done; echo done > {task}.out`);
  const fleet = await fleetOf(top);
  const prepared = await fleet.prepare(
    runRequest(top, {
      directory: 'apps/shop',
      messages: ['a'],
      agents: [agent],
      wallTimeMs: 600_000,
    }),
  );
  const first = prepared.ok ? await fleet.start(prepared.value) : prepared;
  if (!first.ok) throw new Error(first.problem.what);
  expect(await fleet.addTask('1', { title: 'b', files: ['b.out'] })).toMatchObject({
    value: { spec: { claims: ['apps/shop/b.out'] } },
  });
  first.value.kill();
  await first.value.ended;
  mkdirSync(gate);
  const second = await fleet.resume('1', {
    agentsMax: null,
    attemptsMax: null,
    wallTimeMs: null,
    costMax: null,
  });
  expect(second.ok && (await second.value.ended).run.spec.limits.wallTime).toBe(600_000);
  expect(git(top, 'diff', '--name-only', 'main', 'skein/1')).toBe(
    'apps/shop/a.out\napps/shop/b.out',
  );
});

it('refuses a directory in which no agent could start', async () => {
  const top = repository('refused', FILES);
  symlinkSync('..', join(top, 'link'));
  git(top, 'add', '-A');
  git(top, 'commit', '-qm', 'link');
  const fleet = await fleetOf(top);
  const refusal = async (over: Partial<RunRequest>) => {
    const prepared = await fleet.prepare(runRequest(top, { messages: ['a'], ...over }));
    return prepared.ok ? '' : `${prepared.problem.what}; ${prepared.problem.next}`;
  };
  for (const directory of ['..', 'link', '.git']) {
    expect(await refusal({ directory })).toContain('is not inside the repository');
  }
  expect(await refusal({ directory: 'apps/shpo' })).toContain(
    'apps/shpo, the working directory of the run, is not a directory',
  );
  expect(await refusal({ messages: ['a', 'b (needs: a, directory: link/x)'] })).toContain(
    'of task b, is not a directory',
  );
  expect(await refusal({ directory: 'apps/shop', agents: [shell('fix', './fix.sh')] })).toContain(
    '{workspace}/fix.sh',
  );
});

it('reads the working directory from skein.yaml or --directory, and sets a default time limit only without tasks', async () => {
  const top = repository('configured', {
    ...FILES,
    'skein.yaml': 'checks: ["true"]\ndirectory: apps/shop\n',
  });
  const plan = async (...args: string[]) =>
    JSON.parse(
      (await runInProcess(join(top, 'apps/admin'), ['plan', '--no-sandbox', ...args])).stdout,
    );
  expect(await plan('-m', 'a')).toMatchObject({
    tasks: [{ directory: 'apps/shop' }],
    limits: { wallTimeMs: NO_TIME_LIMIT_MS },
  });
  expect(await plan('-m', 'a', '--directory', '.')).toMatchObject({
    tasks: [{ directory: 'apps/admin' }],
  });
  expect((await plan()).limits.wallTimeMs).toBe(600_000);
  expect((await plan('--max-minutes', 'none')).limits.wallTimeMs).toBe(NO_TIME_LIMIT_MS);
});
