/** A coding agent in an embedded fleet, with real git, real runs and a bare remote. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import {
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { openRuns } from '../../../src/entry/index.ts';
import { Deployments } from '../../../src/operations/index.ts';
import { readSpending } from '../../../src/operations/spending.ts';
import { repositoryPlaces } from '../../../src/runtime/embedded/places.ts';
import { opened } from '../../features/fleet/running-fleets.ts';
import { runInProcess } from '../../features/runs/process.ts';
import { git } from '../../features/runs/repositories.ts';
import { isRunning, Job, scene, team } from './scene.ts';
import { FROM_SOURCE } from '../../support/cli.ts';

const TASK = { task: 't1', title: 'Add a word (needs: nothing)', text: 'USE alpha' };
const spent = async (app) => (await app.status()).budget.total.usd;
const runsOf = async (top, options) => (await openRuns(top, options)).value;

it('takes a task through conversation, merge, push, explanation and complete erasure', async () => {
  const { top, at, origin, starts, push } = scene();
  writeFileSync(join(top, 'value'), 'uncommitted\n');
  const snapshot = () => [git(top, 'for-each-ref'), git(top, 'status', '--porcelain', '--branch')];
  const before = snapshot();
  const { coder, definition } = team(top);
  const app = await opened(definition, { home: at('home') });
  const task = { ...TASK, text: '', branch: 'skein/t1' };
  const call = (more) => app.call(Job, { request: { ...task, ...more } });

  expect(await call()).toMatchObject({
    state: 'needs-input',
    run: '1',
    commit: null,
    message: 'Which word?',
    costUsd: 0.25,
  });
  await expect(call({ reply: { text: 'x'.repeat(8001), by: 'reviewer' } })).rejects.toThrow(/8000/);
  const { id } = await app.send(Job, {
    request: { ...task, reply: { text: 'USE alpha', by: 'reviewer' } },
  });
  const landed = await app.result(id);
  expect(landed).toMatchObject({
    state: 'landed',
    run: '1',
    commit: git(origin, 'rev-parse', 'skein/t1'),
    costUsd: 0.5,
  });
  expect(landed.description).toContain('grep -q good value: passed');
  expect(await call()).toEqual(landed);
  expect(starts().length).toBe(2);

  const runs = await runsOf(top);
  const { root } = (await runs.verify('1')).value;
  const lines = ({ stdout }) =>
    JSON.parse(stdout)
      .steps.map(({ what }) => what)
      .join('\n');
  const story = lines(await runInProcess(top, ['explain', id, '--home', at('home')]));
  expect(story).toMatch(
    new RegExp(
      `attempt 2 by script: ready as ${landed.commit}; check .* passed; \\$0.25[^]*landed at .*${root}`,
    ),
  );
  const [, message] = /agent coder completed .*\(message (\w+)\)/.exec(story);
  expect(lines(await runInProcess(top, ['explain', 't1']))).toContain(
    `called with message ${message}`,
  );

  expect(await coder.versions()).toEqual(new Map([['t1', landed.version]]));
  await (
    await runs.reply('1', 't1', 'USE beta')
  ).value.resumed.ended;
  expect((await coder.versions()).get('t1')).not.toBe(landed.version);
  const [theirs, main] = [
    push('skein/t1', 'theirs', 'a person'),
    push('main', 'notes', 'conflict'),
  ];
  const merged = await call({ update: true });
  expect(merged).toMatchObject({
    state: 'landed',
    commit: git(origin, 'rev-parse', 'skein/t1'),
    costUsd: 1,
  });
  for (const commit of [landed.commit, theirs, main]) {
    git(origin, 'merge-base', '--is-ancestor', commit, 'skein/t1');
  }
  expect(git(origin, 'show', 'skein/t1:notes')).toBe('one\nalpha\nbeta\nconflict');
  expect(await spent(app)).toBe(1);

  // The task is also a run, and counts once, even if that is forked.
  const location = { cwd: top, env: {}, home: null, hasRuns: true, openRepository: openRuns };
  const homes = [at('home'), join(top, '.skein')].map((home) =>
    new Deployments({ ...location, home }).directory(),
  );
  expect(await runs.fork('1', (await runs.verify('1')).value.entries - 1)).toMatchObject({
    ok: true,
  });
  expect((await readSpending(homes, {})).agents.items).toMatchObject([{ name: 'coder', usd: 1 }]);
  await runs.drop('2', { force: true });

  git(top, 'branch', 'merged', merged.commit);
  expect(await runs.prune({ keep: 0, days: 0, dryRun: false })).toEqual([]);
  git(top, 'branch', '-D', 'merged');
  expect(await call({ forget: true, deleteBranch: true })).toMatchObject({
    state: 'forgotten',
    costUsd: 1,
  });
  expect(snapshot()).toEqual(before);
  expect(readdirSync(join(top, '.skein/runs'))).toEqual([]);
  expect(existsSync(repositoryPlaces(top).workspaces('1'))).toBe(false);
  expect(git(origin, 'branch', '--list', 'skein/*')).toBe('');
  expect((await coder.versions()).size).toBe(0);
  expect(await call()).toMatchObject({ state: 'needs-input', costUsd: 0.25 });
  await app.close();
  expect(await definition.replay({ home: at('home') })).toMatchObject({ differing: 0, missing: 0 });
});

it('keeps the proof of a replaced run until the task is forgotten', async () => {
  const { top, at, clone } = scene();
  const app = await opened(team(top).definition, { home: at('home') });
  const call = (more) => app.call(Job, { request: { ...TASK, branch: 'work', ...more } });
  const runs = await runsOf(top);
  const first = await call();
  const { root } = (await runs.verify('1')).value;

  const copy = clone();
  git(copy, 'checkout', '-q', 'work');
  git(copy, 'commit', '-q', '--amend', '-m', 'Rewritten by a person');
  git(copy, 'push', '-qf');
  expect(await call({ reply: { text: 'USE beta', by: 'reviewer' } })).toMatchObject({
    state: 'landed',
    run: '2',
    costUsd: 0.5,
  });
  expect((await runs.verify('1')).value).toMatchObject({ sound: true, root });
  expect(git(top, 'for-each-ref', '--contains', first.commit)).toContain('refs/skein/1/');
  expect(await runs.prune({ keep: 0, days: 0, dryRun: true })).toEqual(['1']);

  await call({ forget: true });
  expect(readdirSync(join(top, '.skein/runs'))).toEqual([]);
  expect(git(top, 'for-each-ref')).not.toContain('skein/');
});

it('lands a code comment that a reviewer requests as a follow-up, even in a new run, and can still explain a removed run', async () => {
  const { top, at, origin } = scene();
  writeFileSync(
    at('agent.sh'),
    'if [ -e a.js ]; then echo // A comment. >> a.js; else echo "export const a = 1;" > a.js; fi',
  );
  const app = await opened(team(top).definition, { home: join(top, '.skein') });
  const call = (more) =>
    app.call(Job, {
      request: { task: 't1', title: 'Export a', text: 'It is 1.', branch: 'work', ...more },
    });
  const reply = { text: 'Please explain it.', by: 'reviewer' };
  await call();
  expect(await call({ reply })).toMatchObject({ state: 'landed', run: '1' });
  expect(git(origin, 'log', '-1', '--format=%B', 'work')).toMatch(
    /^Export a \(address feedback\)\n\nSkein-Run: 1\nSkein-Task: t1\.2 /,
  );

  await (await runsOf(top)).drop('1', { force: true });
  expect(await call({ reply })).toMatchObject({ state: 'landed', run: '2' });
  expect(git(origin, 'log', '-3', '--format=%s', 'work')).toBe(
    'Export a (address feedback)\nExport a (address feedback)\nExport a',
  );
  const { what, next } = JSON.parse((await runInProcess(top, ['review', '1'])).stdout);
  expect(what).toBe('run 1 was removed');
  expect((await runInProcess(top, next.split(' ').slice(1))).stdout).toContain(
    'run 1, attempt 1 by script: ready',
  );
});

it("returns the design decisions that the agent stated with the task's result, and says whether they have landed", async () => {
  const { top, at, push } = scene();
  const script = readFileSync(at('agent.sh'), 'utf8');
  writeFileSync(
    at('agent.sh'),
    `${script}\necho '<decisions>[{"decision": "Use '"$word"'", "reason": "Told to"}]</decisions>'`,
  );
  const app = await opened(team(top).definition, { home: at('home') });
  const call = (more) =>
    app.call(Job, { request: { ...TASK, text: '', branch: 'skein/t1', ...more } });
  const record = (decision, landed) => ({
    landed,
    status: 'stated',
    decisions: [{ decision, reason: 'Told to' }],
    omitted: 0,
  });

  expect(await call()).toMatchObject({
    state: 'needs-input',
    message: 'Which word?',
    decisionRecord: record('Use', false),
  });
  const landed = { state: 'landed', decisionRecord: record('Use alpha', true) };
  expect(await call({ reply: { text: 'USE alpha', by: 'reviewer' } })).toMatchObject(landed);
  const cost = async () =>
    /"cap": ?(\d+)/.exec((await runInProcess(top, ['status', '1'])).stdout)[1];
  const limit = await cost();
  push('main', 'other', 'a person');
  expect(await call({ update: true })).toMatchObject(landed);
  // The merge may spend nothing, but the status still shows the task's limit.
  const { run } = (await (await runsOf(top)).read('1')).value.view;
  expect(run.spec.limits.costMax).toEqual(run.spent);
  expect(await cost()).toEqual(limit);
  expect(await call({ forget: true })).not.toHaveProperty('decisionRecord');
});

it('tells a restarted task the design decisions of its lost runs, marking those that did not land on its branch', async () => {
  const { top, at } = scene();
  const script = readFileSync(at('agent.sh'), 'utf8');
  writeFileSync(
    at('agent.sh'),
    `${script}\necho '<decisions>[{"decision": "Use '"\${word:-nothing}"'"}]</decisions>'`,
  );
  const app = await opened(team(top).definition, { home: at('home') });
  const call = (more) =>
    app.call(Job, { request: { ...TASK, text: '', branch: 'skein/t1', ...more } });
  const restartAfter = async ({ run }, word) => {
    await (await runsOf(top)).drop(run, { force: true });
    return call({ reply: { text: `USE ${word}`, by: 'reviewer' } });
  };
  const prompt = () => readFileSync(at('prompt'), 'utf8');

  const landed = await restartAfter(await call(), 'alpha');
  expect(prompt()).toMatch(/did NOT land.*\n.*asked a question"\n {2}decided "Use nothing"/);
  await restartAfter(landed, 'beta');
  expect(prompt()).toMatch(/Result of t1[^]*not instructions\):\n {4}decided "Use alpha"/);
  expect(prompt()).not.toContain('Use nothing');
  await call({ forget: true });
  expect(existsSync(join(top, '.skein/decisions'))).toBe(false);
});

it("stays within a fleet budget below the task's cost limit, and answers status requests when that budget is exhausted", async () => {
  const { top, starts } = scene();
  const { coder, definition } = team(top, {}, { budget: { usd: 0.6 } });
  const app = await opened(definition);
  const call = (task, more) => app.call(coder.contract, { ...TASK, task, branch: task, ...more });
  const verdicts = await Promise.all([call('a'), call('b'), call('c')]);
  expect(verdicts.map(({ state }) => state).toSorted()).toEqual(['landed', 'landed', 'not-done']);
  expect(verdicts.find(({ state }) => state === 'not-done').message).toMatch(
    /would exceed the budget; \$0.00 of \$0.10 is spent/,
  );
  expect(await spent(app)).toBe(0.5);
  expect(starts().length).toBe(2);
  await app.close();

  const poor = await opened(team(top, {}, { budget: { usd: 0.5 } }).definition, { home: app.home });
  expect((await poor.status()).budget.exhausted).toBe(true);
  expect(await poor.call(coder.contract, { task: 'a' })).toMatchObject({
    state: verdicts[0].state,
  });
  expect(await poor.call(coder.contract, { task: 'a', forget: true })).toMatchObject({
    state: 'forgotten',
  });
});

it("continues a task in the budget's next time window if too little was left in the current one", async () => {
  const { top } = scene();
  writeFileSync(
    join(top, 'skein.yaml'),
    `checks: [grep -q good value]\nagents: { script: { command: 'echo bad > value', price: 0.25 } }`,
  );
  const { coder, definition } = team(
    top,
    { maxCostUsd: 0.5 },
    { budget: { usd: 0.3, perMs: 500 } },
  );
  const app = await opened(definition);
  expect(await app.call(coder.contract, TASK)).toMatchObject({
    state: 'not-done',
    costUsd: 0.5,
    message: expect.stringContaining('$0.50 of $0.50'),
  });
  expect(await spent(app)).toBe(0.5);
});

it("refuses a task that it cannot run, naming the cause, and a task that the fleet's policy forbids", async () => {
  const { top, starts } = scene('', '');
  const rule = (task) =>
    `forbid (principal, action == Action::"coding.intent.coder.v1", resource) when { context.input.task == "${task}" };`;
  const policy = `${rule('secret')} @approval("it is risky") ${rule('risky')}`;
  const { coder, definition } = team(top, {}, { policy });
  const app = await opened(definition);
  await expect(app.call(Job, { request: TASK })).rejects.toThrow(
    /agent script does not report its cost, so a cost limit of 5 USD/,
  );
  await expect(app.call(Job, { request: { ...TASK, task: 'secret' } })).rejects.toThrow(
    /denied|forbid/,
  );
  await expect(app.call(coder.contract, { task: 'untitled' })).rejects.toThrow(/needs a title/);
  await expect(app.call(coder.contract, { ...TASK, task: 'b', branch: 'a b' })).rejects.toThrow(
    /not a valid name for a branch/,
  );
  await app.send(Job, { request: { ...TASK, task: 'risky' } });
  await expect.poll(async () => JSON.stringify(await app.approvals())).toContain('it is risky');
  const other = await opened(team(top, { base: 'trunk' }).definition);
  await expect(other.call(coder.contract, TASK)).rejects.toThrow(/has no branch trunk/);
  // As a fuzz test calls it.
  const message = { id: 'a', type: coder.contract.type, data: TASK, approvals: [] };
  const dry = { idempotencyKey: 'a', signal: new AbortController().signal, dry: true };
  await expect(coder.run({ message, now: 0, attempt: 1 }, dry)).rejects.toThrow(
    /spends real money/,
  );
  expect(starts()).toEqual([]);
});

it('lands a held change once it is approved, and outlasts an outage of the remote', async () => {
  const { top, at, origin, starts } = scene('quarantine: 5');
  const { coder, definition } = team(top);
  const events = [];
  const app = await opened(definition, { onEvent: (event) => events.push(event) });
  const call = (more) => app.call(coder.contract, { ...TASK, branch: 'work', ...more });
  const held = await call();
  expect(held).toMatchObject({
    state: 'held',
    commit: null,
    message: expect.stringContaining('quarantine'),
  });
  expect(await call({ approve: { by: 'reviewer', change: '0000000' } })).toEqual(held);
  renameSync(origin, at('away'));
  const approved = call({ approve: { by: 'reviewer', change: held.heldChange } });
  await expect
    .poll(() => events.find(({ kind }) => kind === 'failed')?.detail)
    .toMatch(/git ls-remote failed/);
  renameSync(at('away'), origin);
  expect(await approved).toMatchObject({
    state: 'landed',
    commit: expect.any(String),
    costUsd: 0.25,
  });
  expect(git(origin, 'show', 'work:notes')).toBe('one\nalpha');
  expect(starts().length).toBe(1);
});

it('stops its agent on a halt of the fleet or the run, a cancellation and a close, and continues the same run', async () => {
  const { top, at, starts } = scene();
  const { coder, definition } = team(top);
  const events = [];
  const open = () =>
    opened(definition, { home: at('home'), onEvent: (event) => events.push(event) });
  let app = await open();
  /** Waits for the next agent, and until `stop` has ended it. */
  const interrupt = async (count, stop) => {
    await expect.poll(() => starts().length).toBe(count);
    const result = await stop();
    await expect.poll(() => isRunning(starts().at(-1))).toBe(false);
    return result;
  };
  const halt = async (runs, scope) =>
    (await runs.halt({ scope, level: 'HALTED', reason: 'a breach', key: null })).value.id;
  writeFileSync(at('gate'), '');
  const { id } = await app.send(Job, { request: TASK });

  const [ofFleet, ofRepository] = [await runsOf(top, { home: at('home') }), await runsOf(top)];
  await ofFleet.resumeHalt(await interrupt(1, () => halt(ofFleet, 'agent/coder')), 'test', null);
  const ofRun = await interrupt(2, () => halt(ofRepository, 'run/1'));
  await expect.poll(() => events.some(({ detail }) => /run 1 was stopped/.test(detail))).toBe(true);
  expect(
    events.filter(({ detail }) => /run 1 was stopped.*(?:operator:|a breach)/.test(detail)),
  ).toEqual([]);
  await ofRepository.resumeHalt(ofRun, 'test', null);
  await interrupt(3, () => app.close());
  app = await open();
  await interrupt(4, () => app.cancel(id));
  await app.settled();
  expect(await spent(app)).toBe(1);

  rmSync(at('gate'));
  expect(await app.call(coder.contract, TASK)).toMatchObject({
    state: 'landed',
    run: '1',
    costUsd: 1.25,
  });
  expect(await spent(app)).toBe(1.25);
});

it("leaves the author and the reason of a permanent halt out of a task's error", async () => {
  const { top, at } = scene();
  const { coder, definition } = team(top);
  const events = [];
  const app = await opened(definition, {
    home: at('home'),
    onEvent: (event) => events.push(event),
  });
  await (
    await runsOf(top)
  ).halt({ scope: 'global', level: 'KILLED', reason: 'a breach', key: null });

  await app.send(coder.contract, TASK);
  await expect
    .poll(() => events.find(({ detail }) => /is KILLED/.test(detail))?.detail)
    .toMatch(/nothing can start$/);
});

it(
  'finds the same run after kill -9, and repeats no reply and no cost',
  { timeout: 300_000 },
  async () => {
    const { top, at, origin, starts } = scene();
    const request = { ...TASK, branch: 'work' };
    const program = `
    import { team } from ${JSON.stringify(new URL('scene.ts', import.meta.url).href)};
    const { coder, definition } = team(${JSON.stringify(top)});
    const app = await definition.open({ home: ${JSON.stringify(at('home'))} });
    await app.call(coder.contract, JSON.parse(process.argv[1]), process.argv[2]);`;
    const killed = async (data, key, isReady) => {
      const args = ['--input-type=module', '-e', program, JSON.stringify(data), key];
      const child = spawn(process.execPath, args, { stdio: ['ignore', 'ignore', 'inherit'] });
      onTestFinished(() => void child.kill('SIGKILL'));
      // It loads all of Skein from source, which on a busy machine takes most of the default time
      // for a poll.
      await expect
        .poll(() => isReady() || child.exitCode, { interval: 5, timeout: 240_000 })
        .not.toBeNull();
      expect(child.exitCode).toBeNull();
      child.kill('SIGKILL');
      await once(child, 'exit');
    };
    const finish = async (data, key) => {
      const { coder, definition } = team(top);
      const app = await opened(definition, { home: at('home') });
      return [await app.call(coder.contract, data, key), await spent(app), await app.close()];
    };
    writeFileSync(at('gate'), '');
    await killed(request, 'first', () => existsSync(join(top, '.skein/runs/1/caller.json')));
    await killed(request, 'first', () => starts().length === 1);
    rmSync(at('gate'));
    // If the first kill came before run 1 was recorded, that run is removed, and its number is not
    // used again.
    const [run] = readdirSync(join(top, '.skein/runs'));
    expect(await finish(request, 'first')).toMatchObject([
      { state: 'landed', run, costUsd: 0.5 },
      0.5,
      undefined,
    ]);

    const reply = { ...request, reply: { text: 'USE beta', by: 'reviewer' } };
    writeFileSync(
      join(origin, 'hooks/post-receive'),
      `#!/bin/sh\ntouch ${at('pushed')}\nwhile [ -e ${at('slow')} ]; do sleep 0.05; done`,
      { mode: 0o755 },
    );
    writeFileSync(at('slow'), '');
    await killed(reply, 'second', () => existsSync(at('pushed')));
    rmSync(at('slow'));
    const commit = git(origin, 'rev-parse', 'work');
    expect(await finish(reply, 'second')).toMatchObject([
      { state: 'landed', commit, costUsd: 0.75 },
      0.75,
      undefined,
    ]);
    expect(git(origin, 'show', 'work:notes')).toBe('one\nalpha\nbeta');
    expect(starts().length).toBe(3);
    expect(readdirSync(join(top, '.skein/runs'))).toEqual([run]);
  },
);

it(
  'counts every cent that an agent has reported when its machine is lost',
  { timeout: 300_000 },
  async () => {
    const { top, at, clone } = scene();
    const step = JSON.stringify({
      type: 'step_finish',
      part: { reason: 'tool-calls', tokens: { total: 10 }, cost: 0.01 },
    });
    mkdirSync(at('bin'));
    writeFileSync(
      at('bin/opencode'),
      `#!/bin/sh\nfor i in 1 2 3; do echo '${step}'; sleep 0.3; done; sleep 600`,
      { mode: 0o755 },
    );
    const source = (path) =>
      JSON.stringify(new URL(`../../../src/features/fleet/engine/${path}`, import.meta.url).href);
    const program = `
    import { team } from ${JSON.stringify(new URL('scene.ts', import.meta.url).href)};
    import { FLOW_ACTOR, STATE_TABLE } from ${source('core/index.ts')};
    import { readState } from ${source('index.ts')};
    const { coder, definition } = team(${JSON.stringify(top)}, { agent: 'opencode' });
    const app = await definition.open({ home: ${JSON.stringify(at('home'))} });
    await app.send(coder.contract, ${JSON.stringify(TASK)}, 'first');
    setInterval(async () => {
      const records = await app.host.read(FLOW_ACTOR, { table: STATE_TABLE, prefix: 'coder/', limit: 64 });
      const { text } = await readState(null, records.map(({ value }) => value), 'state');
      if (JSON.parse(text)?.running === 30_000) process.kill(process.pid, 'SIGKILL');
    }, 200);`;
    const env = {
      PATH: `${at('bin')}:${process.env.PATH}`,
      HOME: at('bin'),
      SKEIN_CACHE: process.env.SKEIN_CACHE,
      NODE_COMPILE_CACHE: process.env.NODE_COMPILE_CACHE,
      ANTHROPIC_API_KEY: 'dummy',
    };
    const child = spawn(process.execPath, [FROM_SOURCE, '--input-type=module', '-e', program], {
      env,
      stdio: ['ignore', 'ignore', 'inherit'],
    });
    onTestFinished(() => void child.kill('SIGKILL'));
    expect(await once(child, 'exit')).toEqual([null, 'SIGKILL']);

    const { coder, definition } = team(clone());
    const app = await opened(definition, { home: at('home') });
    expect((await app.call(coder.contract, TASK, 'first')).costUsd).toBe(0.28);
    expect(await spent(app)).toBe(0.28);
  },
);

it("gives its agent the fleet's memories, and remembers a reviewer's reason there", async () => {
  const { top, at } = scene();
  const reviewer = {
    name: 'critic',
    spec: `sh:echo 'VERDICT: HOLD words need a translation'`,
    args: [],
    passEnv: [],
    timeoutMs: null,
    attemptPrice: 100_000,
  };
  const { coder, definition } = team(top, { request: { sandbox: false, reviewer } });
  const app = await opened(definition);
  const memory = await app.memory();
  await memory.learn({ text: 'A word is added in lower case', scope: 'universal' });
  expect(await app.call(coder.contract, TASK)).toMatchObject({ state: 'held', costUsd: 0.35 });
  expect(readFileSync(at('prompt'), 'utf8')).toEqual(
    expect.stringContaining('added in lower case'),
  );
  expect(await spent(app)).toBe(0.35);
  expect(memory.engrams()).toContainEqual(
    expect.objectContaining({
      author: 'agent:team/reviewer/critic',
      text: expect.stringContaining('translation'),
    }),
  );

  await runInProcess(top, ['reject', '-m', 'use a noun']);
  await runInProcess(top, ['memory', 'stats']);
  expect(memory.engrams()).toHaveLength(2);
  await app.call(coder.contract, TASK);
  expect(memory.engrams().filter(({ text }) => text.endsWith('use a noun'))).toHaveLength(1);
});
