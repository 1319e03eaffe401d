/**
 * The actor alone, with each outcome given by hand: orders of events that a simulated run meets too
 * seldom.
 */
import { describe, expect, it } from 'vitest';
import { work } from '../contracts/index.ts';
import { canonicalJson } from '../../../core/kernel/index.ts';
import type {
  Activity,
  Context,
  Effects,
  ActivityOutcome,
  ActorInput,
} from '../../../core/ports/index.ts';
import type { Contract } from '../../../core/protocol/index.ts';
import { usageLimitWait } from './usage-limit-wait.ts';
import { WorkActor } from './work-actor.ts';

const USD = 1e6;
const LIMITS: work.Limits = {
  agentsMax: 2,
  checksMax: 2,
  attemptsMax: 3,
  wallTime: 1e9,
  costMax: null,
};
const CI: work.ReviewReason = { kind: 'ci', detail: 'ci.yml' };
const RATE_LIMIT = { exitCode: 1, provider: { kind: 'rate-limit', message: 'slow down' } } as const;

const blob = (sha256: string) => ({ sha256, bytes: 1 });
const baseline = (name: string) => ({
  verdicts: [],
  blob: blob(name),
  unstable: [],
  serial: false,
  notes: [],
});
const agent = (name: string, more: Partial<work.AgentSpec> = {}) =>
  ({ name, kind: 'shell', usage: 'none', attemptPrice: 0, only: null, ...more }) as work.AgentSpec;
const task = (id: string, more: Partial<work.TaskSpec> = {}): work.TaskSpec => ({
  id,
  title: id,
  text: id,
  needs: [],
  claims: [],
  checks: [],
  agent: null,
  estimate: 1,
  given: true,
  ...work.WITHOUT_GOAL,
  ...more,
});
const ran = (more = {}) => ({
  exitCode: 0,
  ended: 'exit',
  durationMs: 1,
  cost: 0,
  tokens: null,
  session: null,
  tail: '',
  touched: [],
  ...more,
});

class Run {
  now = 1;
  readonly records = new Map<
    string,
    { table: string; key: string; version: number; value: never }
  >();
  readonly flights = new Map<string, Activity>();
  readonly cancelled: string[] = [];
  readonly ledger: unknown[] = [];
  readonly timers = new Map<string, number | null>();
  #actor = new WorkActor();
  readonly #out = {
    put: (table: string, key: string, value: never) => {
      expect(canonicalJson(value).length).toBeLessThanOrEqual(256 * 1024);
      this.records.set(`${table}/${key}`, { table, key, version: 1, value });
    },
    perform: (key: string, activity: Activity) => this.flights.set(key, activity),
    cancel: (key: string) => this.cancelled.push(key),
    audit: ({ body }: { body: unknown }) => this.ledger.push(body),
    timer: (key: string, at: number | null) => this.timers.set(key, at),
    measure() {},
  } as unknown as Effects;

  constructor(spec: Partial<work.RunSpec> = {}, measured = {}) {
    const base = {
      run: '1',
      repository: '/r',
      base: 'base',
      baseTree: 'tree',
      branch: 'b',
      planHash: 'p',
      sandbox: 'none',
      setup: null,
    };
    const lists = { tasks: [task('a')], agents: [agent('one')], checks: [], probes: [] };
    this.send(work.RunIntent, { ...base, ...lists, limits: LIMITS, ...spec });
    this.done('baseline', { ...baseline('first'), ...measured });
  }

  get run(): work.RunRecord {
    return this.#actor.query({ kind: 'view' }).run!;
  }

  task(id = 'a'): work.TaskRecord {
    return this.#actor.query({ kind: 'view' }).tasks.find(({ spec }) => spec.id === id)!;
  }

  get wait(): ReturnType<typeof usageLimitWait> {
    return usageLimitWait({ ...this.#actor.query({ kind: 'view' }), run: this.run }, this.now);
  }

  payload(key: string): Record<string, unknown> {
    return this.flights.get(key)?.payload as Record<string, unknown>;
  }

  send({ type }: Contract, data: object): void {
    this.#handle({ kind: 'message', envelope: { type, data } } as ActorInput);
  }

  pass(ms: number, key = 'again'): void {
    this.now += ms;
    this.#handle({ kind: 'timer', key });
  }

  restart(): void {
    this.#actor = new WorkActor();
    this.#actor.load(this.records.values(), this.now, this.#out);
  }

  end(key: string, outcome: ActivityOutcome): void {
    expect([...this.flights.keys()]).toContain(key);
    const { fence } = this.flights.get(key)!;
    this.flights.delete(key);
    this.#handle({ kind: 'activity', key, fence, outcome } as ActorInput);
  }

  done(key: string, value: unknown): void {
    this.end(key, { status: 'done', value });
  }

  /** Prepares the workspace, and returns what the agent is given. */
  begin(id = 'a', applied = this.payload(`workspace/${id}`)['from'] !== null): work.AgentPayload {
    this.done(`workspace/${id}`, { path: '/w', applied, ms: 1 });
    return this.flights.get(`agent/${id}`)!.payload as work.AgentPayload;
  }

  take(id = 'a', more = {}): void {
    const commit = `${id}${this.task(id).fence}`;
    this.done(`take/${id}`, {
      commit,
      tree: commit,
      files: [],
      filesTotal: 1,
      folders: [],
      patch: blob(commit),
      violations: [],
      ...more,
    });
  }

  /** One attempt, up to the end of its vetting. */
  work(id = 'a', taken = {}, result = {}): void {
    this.begin(id);
    this.done(`agent/${id}`, ran(result));
    this.take(id, taken);
    if (this.task(id).state === 'vetting') {
      this.done(`vet/${id}`, { closed: [], more: 0, violations: [], failure: '' });
    }
  }

  compose(id = 'a'): void {
    this.done(`compose/${id}`, { ok: true, commit: `draft-${id}`, tree: `tree-${id}` });
  }

  check(id = 'a', more = {}): void {
    this.done(`check/${id}`, {
      verdicts: [],
      violations: [],
      blob: blob(id),
      failure: '',
      ...more,
    });
  }

  land(id = 'a'): void {
    this.done(`land/${id}`, {
      ok: true,
      commit: `landed-${id}`,
      already: false,
      commits: [`landed-${id}`],
    });
  }

  decide(decision: 'approve' | 'reject', more = {}): void {
    const { change } = this.task().attempts.at(-1)!;
    this.send(work.ReviewIntent, {
      task: 'a',
      change,
      decision,
      comment: 'keep the job',
      by: 'dev',
      reopen: true,
      ...more,
    });
  }

  hold(result = {}): void {
    this.work('a', { review: [CI] }, result);
    this.compose();
    this.check();
  }

  resume(more = {}): void {
    this.send(work.ResumeIntent, { limits: LIMITS, ...more });
  }

  #handle(input: ActorInput): void {
    this.#actor.handle(input, { now: this.now } as Context, this.#out);
  }
}

describe('a deferred baseline', () => {
  const DEFERRED = { isDeferred: true };

  it('runs beside the agents, whose changes wait for it, also across a restart and a drain', () => {
    const run = new Run({}, DEFERRED);
    expect([...run.flights.keys()]).toEqual(['remeasure', 'workspace/a']);
    run.begin();
    run.done('agent/a', ran());
    run.restart();
    run.send(work.DrainIntent, {});
    expect([...run.flights.keys()]).toEqual(['remeasure']);

    run.done('remeasure', baseline('real'));
    run.take();
    run.done('vet/a', { closed: [], more: 0, violations: [], failure: '' });
    run.compose();
    expect(run.payload('check/a')['baseline']).toEqual(blob('real'));
  });

  it('starts again after a kill, and keeps the finished work', () => {
    const run = new Run({}, DEFERRED);
    run.begin();
    run.done('agent/a', ran());
    run.send(work.KillIntent, {});
    expect(run.cancelled).toEqual(['remeasure']);
    run.end('remeasure', { status: 'cancelled', detail: '' });
    expect(run.run.phase).toBe('stopped');

    run.resume();
    expect([...run.flights.keys()]).toEqual(['remeasure']);
    run.done('remeasure', baseline('real'));
    expect([...run.flights.keys()]).toEqual(['take/a']);
  });

  it('starts no further agent if a check turns out to be unusable', () => {
    const run = new Run(
      { tasks: [task('a'), task('b')], limits: { ...LIMITS, agentsMax: 1 } },
      DEFERRED,
    );
    run.done('remeasure', {
      ...baseline('real'),
      unusable: [{ check: 'test', cause: '', remedy: '' }],
    });
    run.work();
    expect(run.task('b')).toMatchObject({ state: 'waiting', attempts: [] });
  });
});

describe('waiting for the checks', () => {
  const ONE_SLOT = { ...LIMITS, agentsMax: 4, checksMax: 1 };

  it('a resolved conflict goes before the changes whose check has not begun, also after a restart', () => {
    const run = new Run({
      tasks: ['a', 'b', 'c'].map((id) => task(id)),
      agents: [agent('one', { argv: [] })],
      limits: ONE_SLOT,
    });
    const changing = (path: string) => ({ files: [{ path }] });
    run.work('a', changing('a'));
    run.done('compose/a', { ok: false, conflicts: ['a'] });
    for (const id of ['b', 'c']) {
      run.work(id, changing(id));
      run.compose(id);
    }
    run.work('a', changing('a'));
    run.restart();
    run.compose('a');
    run.check('b');
    expect([...run.flights.keys()].filter((key) => key.startsWith('check/'))).toEqual(['check/a']);
  });

  it.each([
    [1, 'that are busy', { checksAdapt: true }, {}],
    [3, 'that mostly wait', { checksAdapt: true }, { mostlyWaits: true }],
    [1, 'whose limit the user set', {}, { mostlyWaits: true }],
  ])('%i of the checks %s run at once', (count, _, limits, measured) => {
    const ids = ['a', 'b', 'c', 'd'];
    const run = new Run(
      { tasks: ids.map((id) => task(id)), limits: { ...ONE_SLOT, ...limits } },
      measured,
    );
    for (const id of ids) {
      run.work(id);
      run.compose(id);
    }
    expect([...run.flights.keys()].filter((key) => key.startsWith('check/'))).toHaveLength(count);
  });

  it('is recorded apart from the time of agents and of Skein, without the time that no host ran', () => {
    const run = new Run();
    run.pass(3);
    run.begin();
    run.pass(500);
    run.done('agent/a', ran());
    run.take();
    run.done('vet/a', { closed: [], more: 0, violations: [], failure: '' });
    run.compose();
    run.now += 10_000;
    run.restart();
    run.pass(40);
    run.check();
    run.land();
    expect(run.run.time).toEqual({ agentsMs: 500, checksMs: 40, skeinMs: 3 });
  });
});

describe('editing the tasks of a live run', () => {
  const STOPPED = { status: 'cancelled', detail: 'cancelled' } as const;
  const cancel = (run: Run, id = 'a') => run.send(work.CancelTaskIntent, { task: id, by: 'ada' });
  const add = (run: Run, id: string, needs: string[] = []) =>
    run.send(work.AddTaskIntent, {
      task: id,
      by: 'ada',
      title: id,
      text: '',
      needs,
      claims: ['ci.yml'],
    });
  const ids = (run: Run) => [...run.records.keys()].filter((key) => key.startsWith('task/'));

  it('an added task survives a restart, waits for its dependencies, and cannot exempt its change from review', () => {
    const run = new Run();
    add(run, 'b', ['a']);
    run.restart();
    run.work();
    run.compose();
    run.check();
    expect(run.task('b')).toMatchObject({
      state: 'waiting',
      addedBy: 'ada',
      spec: { agent: null, checks: [], given: true },
    });
    run.land();
    run.begin('b');
    run.done('agent/b', ran());
    expect(run.payload('take/b')).toMatchObject({ waivesNothing: true });
    run.take('b', { altersChecks: true });
    run.done('vet/b', { closed: [], more: 0, violations: [], failure: '' });
    run.compose('b');
    expect(run.payload('check/b')).toMatchObject({ single: { claims: [] } });
  });

  it('does not add a task with a duplicate id or an unknown or cancelled dependency, or while the run is stopping', () => {
    const run = new Run({ tasks: [task('a'), task('gone', { needs: ['a'] })] });
    cancel(run, 'gone');
    add(run, 'A');
    add(run, 'b', ['nobody']);
    add(run, 'c', ['gone']);
    run.send(work.DrainIntent, {});
    add(run, 'd');
    expect(ids(run)).toEqual(['task/a', 'task/gone']);
  });

  it('holds at most 1,000 added tasks that have not ended', () => {
    const run = new Run();
    add(run, 'b', ['a']);
    for (let n = 1; n < 1000; n++) {
      const value = {
        ...run.records.get('task/b')!.value,
        spec: task(`b${n}`, { needs: ['a'] }),
        order: n + 1,
      };
      run.records.set(`task/b${n}`, { table: 'task', key: `b${n}`, version: 1, value });
    }
    run.restart();
    add(run, 'over');
    cancel(run, 'b');
    add(run, 'fits');
    expect(ids(run).slice(-2)).toEqual(['task/b999', 'task/fits']);
  });

  const STEPS: [string, (run: Run) => void][] = [
    ['workspace/a', (run) => run.done('workspace/a', { path: '/w', applied: false, ms: 1 })],
    ['agent/a', (run) => run.done('agent/a', ran({ cost: USD }))],
    ['take/a', (run) => run.take()],
    ['vet/a', (run) => run.done('vet/a', { closed: [], more: 0, violations: [], failure: '' })],
    ['compose/a', (run) => run.compose()],
    ['check/a', (run) => run.check()],
  ];
  it.each(
    STEPS.flatMap(([key], at) => [
      [key, 'stops', at] as const,
      [key, 'finishes anyway', at] as const,
    ]),
  )(
    'a task that is cancelled during %s never lands if that step %s, even after a restart and a resume',
    (key, how, at) => {
      const run = new Run({ tasks: [task('a'), task('b', { needs: ['a'] })] });
      for (const [, step] of STEPS.slice(0, at)) step(run);
      cancel(run);
      expect(run.cancelled).toEqual(key === 'take/a' ? [] : [key]);
      run.restart();
      if (how === 'stops') run.end(key, STOPPED);
      for (const [next, step] of STEPS) if (run.flights.has(next)) step(run);
      expect(run.run.phase).toBe('finished');
      run.resume();
      expect(run.task()).toMatchObject({
        state: 'failed',
        detail: 'cancelled by ada',
        workspace: null,
        landing: null,
      });
      expect(run.task().attempts.filter(({ outcome }) => outcome !== 'interrupted')).toEqual([]);
      expect(run.task('b')).toMatchObject({
        state: 'blocked',
        detail: 'needs a, which is cancelled',
      });
      expect([...run.flights.keys()]).toEqual(['discard/a/1']);
      expect(run.run.spent).toBe(at > 1 || (at === 1 && how !== 'stops') ? USD : 0);
    },
  );

  it('rebuilds the landing queue without a cancelled change, unless it is already landing', () => {
    const run = new Run({ tasks: [task('a'), task('b')] });
    for (const id of ['a', 'b']) run.work(id);
    for (const id of ['a', 'b']) run.compose(id);
    cancel(run);
    expect(run.payload('compose/b')).toMatchObject({ onto: 'base' });
    run.compose('b');
    run.check('b');
    cancel(run, 'b');
    run.land('b');
    expect(run.task().state).toBe('failed');
    expect(run.task('b').state).toBe('landed');
    expect(run.task('b').cancelledBy).toBeUndefined();
  });

  it('a held change that is cancelled can no longer be approved', () => {
    const run = new Run({ tasks: [task('a'), task('b')] });
    run.hold();
    cancel(run);
    run.decide('approve');
    expect(run.task()).toMatchObject({
      state: 'failed',
      needsReview: [],
      attempts: [{ outcome: 'interrupted' }],
    });
  });
});

describe('after a user rejects a held change', () => {
  function rejected(): Run {
    const run = new Run();
    run.hold();
    run.decide('reject');
    run.resume();
    return run;
  }

  it('the agent still receives the reason after several rate-limited attempts', () => {
    const run = rejected();
    for (let n = 0; n < 3; n++) {
      run.work('a', {}, RATE_LIMIT);
      run.pass(60_000);
    }
    expect(run.begin().failures).toEqual([expect.stringContaining('keep the job')]);
  });

  it('the next attempt still starts from the rejected diff if a crash interrupted the previous one', () => {
    const run = rejected();
    run.begin();
    run.end('agent/a', { status: 'unknown', detail: 'crash' });
    expect(run.payload('workspace/a')['from']).toBe('a1');
  });

  it('the agent that made the change continues its own session, also when it was the third to try', () => {
    const run = new Run({ agents: [agent('one'), agent('two')] });
    run.work('a', {}, { exitCode: 1 });
    run.work('a', {}, { exitCode: 1 });
    run.hold({ session: 'of two' });
    run.decide('reject');
    run.resume();
    expect(run.begin()).toMatchObject({ agent: { name: 'two' }, session: 'of two' });
  });

  it('the ledger names the policy in force', () => {
    const run = new Run();
    const policy = { set: 's', activation: 'a' };
    run.hold();
    run.decide('reject', { policy });
    expect(run.ledger).toContainEqual(expect.objectContaining({ resumed: 2, policy }));
  });
});

describe('an interrupted attempt', () => {
  it('is not continued when its edits no longer apply', () => {
    const run = new Run();
    run.work('a', {}, { ...RATE_LIMIT, session: 's' });
    run.pass(60_000);
    expect(run.begin('a', false)).toMatchObject({ continues: false, session: null });
  });

  it('keeps its edits when the time limit ends a run that was draining', () => {
    const run = new Run();
    run.begin();
    run.send(work.DrainIntent, {});
    run.pass(LIMITS.wallTime, 'deadline');
    run.end('agent/a', { status: 'cancelled', detail: '' });
    expect(run.task().state).toBe('taking');
  });

  it('is rejected if the remote machine that ran it found a secret in its edits', () => {
    const run = new Run();
    run.work('a', {}, { ...RATE_LIMIT, violations: [{ rule: 'secret', detail: 'TOKEN' }] });
    expect(run.task().attempts[0]).toMatchObject({ outcome: 'refused', change: null });
  });
});

describe('a run that is resumed after a crash', () => {
  const paid = {
    agents: [agent('one', { usage: 'claude-stream-json', attemptPrice: null })],
    limits: { ...LIMITS, costMax: 5 * USD },
  };

  it('reserves money under the new cost limit, not the old one', () => {
    const run = new Run(paid);
    run.begin();
    run.send(work.UsageIntent, {
      task: 'a',
      fence: 1,
      reviewer: false,
      cost: USD,
      tokens: 1,
      session: null,
    });
    run.restart();
    run.end('agent/a', { status: 'unknown', detail: 'crash' });
    run.resume({ limits: { ...LIMITS, costMax: 2 * USD } });
    expect(run.begin().budget).toBe(USD);
  });

  it('releases a budget reservation that was made under a higher cost limit', () => {
    const run = new Run(paid);
    run.restart();
    run.resume({ limits: { ...LIMITS, costMax: 2 * USD } });
    expect(run.cancelled).toEqual(['workspace/a']);
  });

  it('rechecks the branch tip when a landing finishes during the baseline checks', () => {
    const run = new Run({ tasks: [task('a'), task('b')] });
    run.work();
    run.compose();
    run.check();
    run.restart();
    run.resume({ tipTree: 'tree' });
    run.land();
    run.done('remeasure', baseline('of the old tip'));
    expect(run.payload('remeasure')).toMatchObject({ commit: 'landed-a', tree: 'tree-a' });
  });

  it('keeps the tree of a landing that finished before the resume arrived', () => {
    const run = new Run({ tasks: [task('a'), task('b')] });
    run.work();
    run.compose();
    run.check();
    run.land();
    run.resume({ tipTree: 'tree' });
    expect(run.payload('remeasure')).toMatchObject({ commit: 'landed-a', tree: 'tree-a' });
  });
});

describe('a check concurrent with the check of an earlier change', () => {
  it("does not download the earlier change's dependencies, even if its own task may add dependencies", () => {
    const run = new Run({ tasks: [task('a'), task('b', { allow: ['dependency'] })] });
    for (const id of ['a', 'b']) {
      run.work(id, { altersChecks: true });
      run.compose(id);
    }
    expect(run.payload('check/b')['installOnline']).toBe(false);
  });

  it("is repeated if it could not run because the earlier change's dependencies were not installed", () => {
    const run = new Run({ tasks: [task('a', { allow: ['dependency'] }), task('b')] });
    for (const id of ['a', 'b']) {
      run.work(id, { altersChecks: id === 'a' });
      run.compose(id);
    }
    run.check('b', { untested: 'no network' });
    run.check('a');
    run.land('a');
    expect(run.task('b').state).toBe('queued');
    expect(run.payload('check/b')?.['installOnline']).toBe(true);
  });
});

it.each([
  ['an unknown cost if it has no price', null, { cost: 0, tokens: 100 }],
  ['its declared price', USD, { cost: USD, tokens: 100, isEstimate: true }],
])(
  'an agent that is interrupted before it reports the cost of its tokens is charged %s',
  (_, attemptPrice, used) => {
    const agents = [agent('one', { usage: 'claude-stream-json', attemptPrice })];
    const run = new Run({
      agents,
      limits: { ...LIMITS, agentsMax: 1, attemptsMax: 1, costMax: 5 * USD },
    });
    run.begin();
    run.send(work.UsageIntent, {
      task: 'a',
      fence: run.task().fence,
      cost: null,
      tokens: 100,
      session: null,
    });
    run.end('agent/a', { status: 'unknown', detail: 'crash' });
    expect(run.run.used).toEqual({ one: used });
    expect(run.run.unknownCosts).toBe(attemptPrice === null ? 1 : 0);
  },
);

it('starts no task after the time limit, even before its timer has fired', () => {
  const run = new Run({ tasks: [task('a'), task('b', { needs: ['a'] })] });
  run.work();
  run.compose();
  run.check();
  run.now += LIMITS.wallTime;
  run.land();
  expect(run.task('b')).toMatchObject({ state: 'ready', attempts: [] });
});

it('retries a failed landing without another check, and stops after three failures', () => {
  const run = new Run();
  run.work();
  run.compose();
  run.check();
  for (let n = 0; n < 3; n++) {
    run.end('land/a', { status: 'failed', retryable: true, detail: 'the branch is locked' });
  }
  expect(run.run.reason).toBe('landing-refused');
  expect(run.task().state).toBe('queued');
});

describe('the reviewer agent', () => {
  it('is charged its declared price when it is interrupted, and the author of the change is not', () => {
    const run = new Run({ reviewer: agent('one', { attemptPrice: USD }) });
    run.work('a', {}, { cost: null });
    expect(run.run.spent).toBe(0);
    run.end('review/a', { status: 'unknown', detail: 'crash' });
    expect(run.run.spent).toBe(USD);
  });

  it('waits while it is halted, and other agents go on', () => {
    const run = new Run({
      tasks: [task('a'), task('b')],
      reviewer: agent('critic', { attemptPrice: USD }),
    });
    run.work();
    run.end('review/a', { status: 'refused', refusal: { reason: 'halted', detail: 'halt' } });
    expect(run.run.phase).toBe('working');
    expect(run.run.spent).toBe(0);
    expect(run.flights.has('review/a')).toBe(false);
    run.send(work.HoldIntent, { scopes: [] });
    expect(run.flights.has('review/a')).toBe(true);
  });

  it('keeps to its own limit on concurrency', () => {
    const limits = { ...LIMITS, agents: [{ name: 'critic', atOnce: 1 }] };
    const run = new Run({ tasks: [task('a'), task('b')], reviewer: agent('critic'), limits });
    run.work('a');
    run.work('b');
    expect(run.flights.has('review/b')).toBe(false);
  });

  it('does not start if the remaining budget is below the cost of an earlier review', () => {
    const reviewer = agent('critic', { usage: 'codex-jsonl', attemptPrice: null });
    const run = new Run({
      tasks: [task('a'), task('b')],
      reviewer,
      limits: { ...LIMITS, costMax: 5 * USD },
    });
    run.work('a');
    run.done('review/a', ran({ cost: 4 * USD, hold: null }));
    run.work('b');
    expect(run.flights.has('review/b')).toBe(false);
    expect(run.run.reason).toBe('budget');
  });

  it('repeats its review after a resume, instead of holding the change, if a run-wide limit stopped it', () => {
    const run = new Run({ reviewer: agent('critic') });
    run.work();
    const over = { scope: 'run', who: '1', what: 'tokens', used: 2, max: 1 };
    run.done('review/a', ran({ ended: 'over-limit', over, hold: 'it did not finish' }));
    run.resume();
    expect(run.flights.has('review/a')).toBe(true);
  });
});

describe('the record of a task', () => {
  const long = (n: number, kind: string, tag: string) =>
    Array.from({ length: n }, (_, i) => ({ kind, detail: `${tag} ${i}`.padEnd(500, '.') }));

  it('stays within its size limit after many approvals and rejections with many reasons', () => {
    const run = new Run();
    for (let n = 0; n < 10; n++) {
      run.work('a', { review: long(30, 'ci', 'diff') });
      for (const decision of ['approve', 'approve', 'reject'] as const) {
        run.compose();
        run.check('a', { review: long(30, 'edited-test', `step ${run.task().step}`) });
        run.decide(decision, { comment: 'x'.repeat(8000) });
      }
      run.resume();
    }
    expect(run.begin().failures).toHaveLength(2);
  });

  it('stays within its size limit with 2,000 verdicts from checks of landed tasks', () => {
    const run = new Run();
    run.work();
    run.compose();
    run.check('a', {
      verdicts: Array.from({ length: 2000 }, (_, n) => ({
        check: `${n}`.padEnd(200),
        status: 'green',
        cause: '',
      })),
    });
    run.land();
    expect(run.task().state).toBe('landed');
  });

  it('stores at most 250 attempts, after which the task fails with that reason', () => {
    const run = new Run();
    run.work('a', {}, RATE_LIMIT);
    const [attempt] = run.task().attempts;
    const attempts = Array.from({ length: 250 }, (_, n) => ({ ...attempt, fence: n + 1 }));
    run.records.get('task/a')!.value = { ...run.task(), fence: 250, attempts } as never;
    run.restart();
    run.resume();
    expect(run.task()).toMatchObject({
      state: 'failed',
      detail: expect.stringContaining('250 attempts'),
    });
  });

  it('never holds half a surrogate pair', () => {
    const run = new Run();
    run.hold();
    run.decide('reject', { comment: `x${'😀'.repeat(400)}` });
    expect(run.task().detail).toMatch(/😀$/u);
  });
});

describe('replying to a task', () => {
  const EMPTY = { filesTotal: 0, violations: [{ rule: 'empty-change', detail: 'no change' }] };
  const RED = { violations: [{ rule: 'check-failed', detail: 'red' }] };
  const SESSION = { session: 's1' };
  const message = (more = {}) => ({ task: 'a', id: 'r1', by: 'ada', text: 'use staging', ...more });
  const reply = (run: Run, more = {}) =>
    run.run.endedAt === null
      ? run.send(work.ReplyIntent, message(more))
      : run.resume({ reply: message(more) });
  const ask = (run: Run, taken = EMPTY) =>
    run.work('a', taken, { ...SESSION, said: 'Which database?' });
  const vet = (run: Run, id = 'a') =>
    run.done(`vet/${id}`, { closed: [], more: 0, violations: [], failure: '' });
  const finish = (run: Run, id = 'a') => [run.compose(id), run.check(id), run.land(id)];

  it("an agent's question uses up no attempt, frees its concurrency slot, and is not asked again after a resume", () => {
    const run = new Run({
      tasks: [task('a'), task('b'), task('c', { needs: ['a'] })],
      limits: { ...LIMITS, agentsMax: 1 },
    });
    ask(run);
    expect(run.task()).toMatchObject({
      state: 'needs-input',
      detail: 'Which database?',
      failures: 0,
    });
    run.work('b');
    finish(run, 'b');
    expect(run.run.phase).toBe('stopped');
    expect(run.run.reason).toBe('input');
    expect(run.task('c').state).toBe('waiting');
    run.resume();
    expect(run.run.reason).toBe('input');
    expect(run.task().attempts.length).toBe(1);
  });

  it("an agent's question counts as a failed attempt under `questions: false`", () => {
    const run = new Run({ questions: false });
    ask(run);
    expect(run.task()).toMatchObject({ state: 'preparing', failures: 1 });
  });

  it('an agent that asks after a rejection keeps its diff and waits for a reply, unless it also made new edits', () => {
    const run = new Run();
    run.work('a', RED);
    ask(run, { patch: blob('a1') });
    expect(run.task()).toMatchObject({ state: 'needs-input', failures: 1 });
    reply(run);
    expect(run.payload('workspace/a')).toMatchObject({ from: 'a2' });
    ask(run, {});
    expect(run.task().state).toBe('queued');
  });

  const working = (run: Run) => run.begin();
  const endTurn = (run: Run) => [run.done('agent/a', ran(SESSION)), run.take(), vet(run)];
  it.each([
    ['working', working, endTurn],
    ['vetting', (run) => [working(run), run.done('agent/a', ran(SESSION)), run.take()], vet],
    ['queued', (run) => [run.work('a', {}, SESSION), run.compose()], () => {}],
    ['held', (run) => run.hold(SESSION), () => {}],
    ['open', (run) => run.work('a', RED, SESSION), () => {}],
  ])(
    'a task that is %s continues its diff and its session with the reply, also after a restart',
    (state, reach, goOn) => {
      const run = new Run({
        agents: [agent('one'), agent('two')],
        limits: { ...LIMITS, attemptsMax: 1 },
      });
      reach(run);
      expect(run.task().state).toBe(state);
      reply(run);
      run.restart();
      goOn(run);
      expect(run.payload('workspace/a')['from']).toBe('a1');
      expect(run.flights.has('land/a')).toBe(false);
      const conversation = expect.stringContaining('ada wrote:\nuse staging');
      expect(run.begin()).toMatchObject({ agent: { name: 'one' }, session: 's1', conversation });
      run.done('agent/a', ran());
      run.take();
      vet(run);
      finish(run);
      expect(run.task().state).toBe('landed');
      expect(run.task().attempts.length).toBe(2);
      expect(run.run.phase).toBe('finished');
    },
  );

  it("a requested merge continues the agent's session, and starts again if it conflicts with a newer branch tip", () => {
    const run = new Run({ agents: [agent('one'), agent('two')] });
    run.work('a', {}, SESSION);
    finish(run);
    reply(run, { text: '', merge: { commit: 'main' } });
    const merged = (start) => {
      const merge = {
        onto: run.run.tip,
        base: 'theirs',
        start,
        conflicts: ['f'],
        conflictsTotal: 1,
      };
      run.done('workspace/a.2', { ...baseline('of main'), merge });
      run.restart();
      expect(run.payload('workspace/a.2')).toMatchObject({
        base: 'theirs',
        from: start,
        follows: 'a',
      });
      expect(run.begin('a.2')).toMatchObject({
        agent: { name: 'one' },
        session: 's1',
        conversation: expect.stringContaining('"f"'),
      });
      run.done('agent/a.2', ran(SESSION));
      run.take('a.2');
      vet(run, 'a.2');
    };
    merged('marked');
    run.done('compose/a.2', { ok: false, conflicts: ['f'] });
    merged('marked again');
    expect(run.payload('compose/a.2')).toMatchObject({ merge: 'main', base: run.run.tip });
    run.compose('a.2');
    expect(run.payload('check/a.2')).toMatchObject({
      baseline: blob('of main'),
      single: { parent: 'theirs' },
    });
    run.check('a.2');
    run.land('a.2');
    expect(run.task('a.2').state).toBe('landed');
    expect(run.run.tipBaseline?.blob).toEqual(blob('of main'));
  });

  it('a reply sent twice before the agent starts is recorded once, and needs no extra attempt', () => {
    const run = new Run();
    reply(run);
    reply(run);
    run.work();
    finish(run);
    expect(run.task()).toMatchObject({
      state: 'landed',
      attempts: [{ fence: 1 }],
      messages: [{ fence: 1 }],
    });
  });

  it.each([true, false])(
    'a reply to a landed task starts a follow-up in the same agent session (sent during the landing: %s)',
    (isEarly) => {
      const run = new Run();
      run.work('a', {}, SESSION);
      run.compose();
      run.check();
      if (isEarly) reply(run);
      run.land();
      reply(run);
      expect(run.payload('workspace/a.2')).toMatchObject({
        follows: 'a',
        base: 'landed-a',
        from: null,
        fence: 2,
      });
      expect(run.begin('a.2')).toMatchObject({
        session: 's1',
        conversation: expect.stringContaining('use staging'),
      });
      reply(run, { id: 'r2', text: 'and log it' });
      expect(run.task().state).toBe('landed');
      expect(run.task('a.2').messages!.length).toBe(2);
      expect(run.task('a.3')).toBeUndefined();
    },
  );

  it('if the agent answers a reply without editing, its answer is shown and the task waits for input', () => {
    const run = new Run();
    ask(run);
    reply(run, { text: 'what are the options' });
    run.work('a', EMPTY, { said: 'Staging and production.' });
    expect(run.task()).toMatchObject({ state: 'needs-input', detail: 'Staging and production.' });
  });

  it('a reply unblocks the dependents of its task, and retries no other task', () => {
    const run = new Run({
      tasks: [task('a'), task('b'), task('c', { needs: ['a'] })],
      limits: { ...LIMITS, attemptsMax: 1 },
    });
    run.work('a', RED);
    run.work('b', RED);
    reply(run);
    expect(['a', 'b', 'c'].map((id) => run.task(id).state)).toEqual([
      'preparing',
      'open',
      'waiting',
    ]);
  });

  it('the task is given up if its workspace cannot be created after the reply', () => {
    const run = new Run();
    ask(run);
    reply(run);
    run.end('workspace/a', { status: 'failed', detail: 'no disk', retryable: false });
    expect(run.task().state).toBe('open');
    expect(run.run.phase).toBe('finished');
  });

  it("once the budget is spent, a reply starts no agent, but a user's own edits are still accepted", () => {
    const limits = { ...LIMITS, costMax: USD };
    const run = new Run({ agents: [agent('one', { attemptPrice: USD })], limits });
    run.work('a', EMPTY, { said: 'Which database?', cost: USD });
    run.resume({ limits, reply: message() });
    expect(run.run.reason).toBe('budget');
    expect(run.task().attempts.length).toBe(1);
    run.resume({
      limits,
      reply: message({
        id: 'r2',
        text: '',
        edit: { change: 'mine', base: 'base', step: run.task().step },
      }),
    });
    expect(run.payload('workspace/a')).toMatchObject({ from: 'mine' });
  });

  it.each([
    ['', 'open'],
    ['now fix it', 'preparing'],
  ])(
    'a user\'s edits are screened without an agent; if they are rejected, the reply "%s" leaves the task %s',
    (text, state) => {
      const run = new Run();
      ask(run);
      const edit = { change: 'mine', base: 'older', step: run.task().step };
      reply(run, { id: 'stale', text, edit: { ...edit, step: 0 } });
      expect(run.task().state).toBe('needs-input');
      reply(run, { text, edit });
      expect(run.payload('workspace/a')).toMatchObject({ from: 'mine', base: 'older' });
      run.done('workspace/a', { path: '/w', applied: true, ms: 1 });
      run.take('a', RED);
      expect(run.task()).toMatchObject({ state, session: 's1', edit: null });
      expect(run.task().attempts[1]).toMatchObject({
        editedBy: 'ada',
        outcome: 'refused',
        cost: 0,
      });
    },
  );

  it('a long conversation is trimmed to the size limit of the task record, keeping the newest messages', () => {
    const run = new Run();
    ask(run);
    for (let i = 0; i < 60; i++) {
      reply(run, { id: `r${i}`, text: `${i} `.padEnd(8000, '"') });
      ask(run);
    }
    expect(run.task().messages!.at(-2)!.text).toMatch(/^59 /);
  });
});

describe("a model provider's usage limit", () => {
  const HOUR = 3_600_000;
  const limited = (resetsAt?: number) => ({
    exitCode: 1,
    provider: {
      kind: 'usage-limit',
      message: 'used up',
      ...(resetsAt === undefined ? {} : { resetsAt }),
    },
  });
  const UNCHANGED = { filesTotal: 0, violations: [{ rule: 'empty-change', detail: '' }] };
  const reply = { task: 'a', id: 'r', by: 'dev', text: 'use staging' };

  it('pauses the agent across a restart, and keeps its cost, edits and session', () => {
    const run = new Run({
      tasks: [task('a'), task('b', { needs: ['a'] })],
      limits: { ...LIMITS, attemptsMax: 1 },
    });
    run.begin();
    run.done('agent/a', ran({ ...limited(5 * HOUR), cost: USD, session: 's' }));
    expect(run.wait).toBeNull(); // its edits are still being collected
    run.take();
    expect(run.wait).toEqual({ agent: 'one', until: 5 * HOUR });
    expect(run.run.phase).toBe('working');
    expect(run.run.spent).toEqual(USD);
    run.timers.clear();
    run.restart();
    expect(run.timers.get('usage-limit/one')).toBe(5 * HOUR);
    run.pass(5 * HOUR - 2);
    expect(run.task()).toMatchObject({ state: 'ready', failures: 0, interruptions: 0 });
    run.pass(1);
    expect(run.wait).toBeNull();
    expect(run.payload('workspace/a')['from']).toBe('a1');
    expect(run.begin()).toMatchObject({ session: 's', continues: true });
    run.done('agent/a', ran());
    expect(run.run.usageLimits).toEqual([]);
  });

  it("is not reported as the reason for waiting while the run's probes are active", () => {
    const run = new Run({
      probes: [{ name: 'lint', goal: 'lint', when: 'first', timeout: HOUR } as work.ProbeSpec],
    });
    run.work('a', {}, limited(HOUR));
    expect(run.wait).toBeNull();
    run.done('probe/lint', {
      durationMs: 1,
      tasks: [],
      findings: [],
      more: 0,
      measures: [],
      notes: [],
    });
    expect(run.wait).toEqual({ agent: 'one', until: HOUR });
  });

  it('lets another agent continue the task, unless the task names its agent', () => {
    const spec = {
      agents: [agent('one'), agent('two')],
      routing: { strategy: 'adaptive' as const },
    };
    const run = new Run({ ...spec, tasks: [task('a'), task('b', { agent: 'one' })] });
    run.work('a', {}, limited(HOUR));
    run.work('b', {}, limited(HOUR));
    expect(run.payload('workspace/a')['from']).toBe('a1');
    expect(run.task('b').state).toBe('ready');
    expect(run.wait).toBeNull();
    expect(run.task().attempts.map((attempt) => attempt.agent)).toEqual(['one', 'two']);
    run.work('a', {}, limited(HOUR / 2));
    expect(run.wait).toEqual({ agent: 'two', until: HOUR / 2 });
  });

  it('without a reset time, doubles the pause up to an hour and stops after 100 tries', () => {
    const run = new Run();
    const minutes = [];
    for (
      run.work('a', UNCHANGED, limited());
      run.wait !== null;
      run.work('a', UNCHANGED, limited())
    ) {
      minutes.push((run.wait.until - run.now) / 60_000);
      run.pass(run.wait.until - run.now);
    }
    expect(minutes.slice(0, 8)).toEqual([1, 2, 4, 8, 16, 32, 60, 60]);
    expect(minutes.length).toBe(100);
    expect(run.run.reason).toBe('quota');
    expect(run.run.quotaAgent).toBe(run.run.spec.agents[0].name);
  });

  it('counts once if concurrent attempts hit it, and causes exponential backoff if its reset time has passed', () => {
    const run = new Run({ tasks: [task('a'), task('b')] });
    const waits = [1, 2, 3].map(() => {
      for (const id of ['a', 'b']) run.work(id, UNCHANGED, limited(0));
      const ms = run.wait!.until - run.now;
      run.pass(ms);
      return ms;
    });
    expect(waits).toEqual([1000, 2000, 4000]);
  });

  it('stops the run as soon as nothing else is left, if the reset is after the time limit', () => {
    const run = new Run({ tasks: [task('a'), task('b')], limits: { ...LIMITS, wallTime: HOUR } });
    run.work('a', {}, limited(2 * HOUR));
    run.work('b');
    run.compose('b');
    run.check('b');
    expect(run.run.phase).toBe('working');
    run.land('b');
    expect(run.run.phase).toBe('stopped');
    expect(run.run.reason).toBe('quota');
    expect(run.run.quotaAgent).toBe(run.run.spec.agents[0].name);
    expect(run.wait).toEqual({ agent: 'one', until: 2 * HOUR });
  });

  it('pauses a reviewer too', () => {
    const run = new Run({ reviewer: agent('judge') });
    run.work();
    run.done('review/a', { ...ran(limited(HOUR)), hold: null });
    expect(run.wait).toEqual({ agent: 'judge', until: HOUR });
    run.pass(HOUR);
    expect(run.flights.has('review/a')).toBe(true);
  });

  it('does not delay a graceful stop, and the agent answers the interrupted reply after the resume', () => {
    const run = new Run();
    run.work('a', UNCHANGED, { said: 'Which database?' });
    run.resume({ reply });
    run.work('a', UNCHANGED, limited(HOUR));
    run.send(work.DrainIntent, {});
    expect(run.run.phase).toBe('stopped');
    expect(run.wait).toEqual({ agent: 'one', until: HOUR });
    run.pass(HOUR);
    run.resume();
    expect(run.begin().conversation).toContain('use staging');
    run.done('agent/a', ran({ said: 'Staging has it already.' }));
    run.take('a', UNCHANGED);
    expect(run.task()).toMatchObject({ state: 'needs-input', failures: 0 });
  });

  it('does not make a change that was finished before it wait for input when the agent ends with "Anything else?"', () => {
    const run = new Run();
    run.work('a', { patch: blob('same') }, limited(HOUR));
    run.pass(HOUR);
    run.work('a', { patch: blob('same') }, { said: 'It was all done. Anything else?' });
    expect(run.task().state).toBe('queued');
  });
});

it.each([
  ['by default', {}, true],
  ['not with `questions: false`', { questions: false }, false],
  ['not for a task that Skein found', { tasks: [task('a', { given: false })] }, false],
] as const)('whether an agent may ask a question: %s', (_name, spec, mayAsk) => {
  expect(new Run(spec).begin().mayAsk === true).toBe(mayAsk);
});

describe('a dismissed task', () => {
  it('leaves the landing queue when the run resumes, and a reply continues from its change', () => {
    const run = new Run({ tasks: [task('a'), task('b', { needs: ['a'] })] });
    run.work();
    run.compose();
    run.send(work.KillIntent, {});
    run.end('check/a', { status: 'cancelled', detail: '' });

    run.resume({ dismissed: ['a'] });
    expect([run.task('a').state, run.task('b').state, run.run.phase]).toEqual([
      'open',
      'blocked',
      'finished',
    ]);

    run.resume({ reply: { task: 'a', id: 'r', by: 'dev', text: 'Continue' } });
    expect(run.payload('workspace/a')['from']).toBe('a1');
  });

  describe('whose edits a kill has left in its workspace', () => {
    function killed() {
      const run = new Run({ tasks: [task('a'), task('b')] });
      run.hold();
      run.begin('b');
      run.done('agent/b', ran({ session: 'chat' }));
      run.send(work.KillIntent, {});
      run.end('take/b', { status: 'cancelled', detail: '' });
      return run;
    }
    const reply = { task: 'b', id: 'r', by: 'dev', text: 'Continue' };

    it.each([
      ['a resume', (run) => run.resume({ dismissed: ['b'] })],
      ['an approval', (run) => run.decide('approve', { dismissed: ['b'] })],
      ['a rejection', (run) => run.decide('reject', { dismissed: ['b'] })],
    ])('has them collected for a later reply when %s reopens the run', (_name, reopen) => {
      const run = killed();
      reopen(run);
      expect(run.flights.has('discard/b/1')).toBe(false);
      run.restart();
      run.take('b');
      expect(run.task('b')).toMatchObject({ state: 'open', isDismissed: true, workspace: null });
      expect(run.flights.has('vet/b')).toBe(false);

      run.resume({ reply });
      expect(run.task('b').isDismissed).toBeUndefined();
      expect(run.payload('workspace/b')['from']).toBe('b1');
      expect(run.begin('b').session).toBe('chat');
    });

    it('keeps them if the collection is killed too', () => {
      const run = killed();
      run.resume({ dismissed: ['b'] });
      run.send(work.KillIntent, {});
      run.end('take/b', { status: 'cancelled', detail: '' });
      expect(run.run.phase).toBe('stopped');
      expect(run.flights.has('discard/b/1')).toBe(false);

      run.resume({ reply });
      run.take('b');
      expect(run.payload('workspace/b')['from']).toBe('b1');
    });
  });

  it('leaves the landing queue when the approval of another task reopens the run', () => {
    const run = new Run({ tasks: [task('a'), task('b')] });
    run.hold();
    run.work('b');
    run.compose('b');
    run.send(work.KillIntent, {});
    run.end('check/b', { status: 'cancelled', detail: '' });

    run.decide('approve', { dismissed: ['b'] });
    run.compose();
    run.check();
    run.land();
    expect([run.task('a').state, run.task('b').state]).toEqual(['landed', 'open']);
  });
});

describe('an agent that is cancelled just as its turn comes', () => {
  it.each([
    ['its run stops', work.DrainIntent],
    ['a person cancels its task', work.CancelTaskIntent],
  ])('is not charged if %s', (_, intent) => {
    const run = new Run({ agents: [agent('one', { attemptPrice: USD })] });
    run.begin();
    run.send(work.WaitIntent, { task: 'a', fence: 1, why: 'waits for its turn' });
    run.send(intent, { task: 'a', by: 'dev' });
    run.send(work.WaitIntent, { task: 'a', fence: 1, why: '' });
    run.end('agent/a', { status: 'cancelled', detail: '' });
    expect(run.cancelled).toContain('agent/a');
    expect([run.run.spent, run.task().attempts]).toEqual([0, []]);
  });
});
