/**
 * A rehearsal runs a plan through the run's real actor on the simulated runtime, in virtual time,
 * with a statistical model in place of agents and checks. It predicts the duration, the number of
 * attempts and the cost before any money is spent. It starts no process and touches no file, and
 * the same input always gives the same result.
 *
 * It models cloning and setup, log-normal attempt durations, retries of failed and rejected
 * attempts, reproductions, candidates and the landing queue. A change that passes the checks is
 * assumed to have all the evidence that the run requires. A "gate" is one pass of all checks over a
 * change, and occupies one of `checksMax` check slots. It does not model merge conflicts, checks
 * that interfere with each other, or rate limits, which can only make a run longer.
 */
import { work } from '../contracts/index.ts';
import { idSource, type Millis, type Random, sha256Hex } from '../../../core/kernel/index.ts';
import type { Effects, ActivityOutcome, Actor } from '../../../core/ports/index.ts';
import { makeEnvelope } from '../../../core/protocol/index.ts';
import {
  type SimActivityContext,
  type ActivityStep,
  EPOCH,
  type Scenario,
  type SimActivity,
  SimHost,
  simulate,
  type Simulation,
} from '../../../runtime/simulation/index.ts';
import { WorkActor } from '../core/index.ts';
import { REHEARSAL_MODEL, type RehearsalModel } from './rehearsal-model.ts';
import type { Prepared } from '../types.ts';

/** The median and the 90th percentile over the simulated runs. */
export interface Spread {
  readonly p50: number;
  readonly p90: number;
}

/** Lower bounds: half of the simulated runs reach at least `p50`, and 90% reach at least `p10`. */
export interface AtLeast {
  readonly p50: number;
  readonly p10: number;
}

export interface Rehearsal {
  readonly mode: 'rehearsal';
  /** The number of simulated runs. */
  readonly runs: number;
  readonly model: RehearsalModel;
  /**
   * The checks of one landing. `ms` is their total duration and `checks` is their number.
   * `measured` counts those whose duration is known from an earlier run.
   */
  readonly gate: { readonly ms: number; readonly measured: number; readonly checks: number };
  readonly tasks: number;
  readonly agentsAtOnce: number;
  /** The duration of the run without a time limit. */
  readonly makespanMs: Spread;
  readonly attempts: Spread;
  /** The number of tasks that would land. The others would fail all their attempts. */
  readonly wouldLand: AtLeast;
  /** The number of tasks that would land within the time limit. */
  readonly wouldLandInTime: AtLeast;
  /** The cost of all attempts in millionths of a USD, or null if it is unknown. */
  readonly cost: { readonly low: number; readonly high: number } | null;
  /** The median duration for each number of concurrent agents. */
  readonly byAgents: readonly { readonly agents: number; readonly makespanMs: number }[];
  /** The largest useful number of agents. More would shorten the run by less than 10%. */
  readonly agentsThatPay: number;
}

export type RehearsalResult =
  | { readonly ok: true; readonly rehearsal: Rehearsal }
  | { readonly ok: false; readonly why: string };

const TASKS_MAX = 100; // more tasks would take too long to simulate interactively
// The CPU time for simulating the requested number of agents. The comparisons with other numbers of
// agents share a second budget of this size.
const CPU_BUDGET_MS = 300;
const RUNS_MAX = 25;
const RUNS_MIN = 3;
/** More agents pay off only if they cut the duration to this fraction. */
const SPEEDUP_FRACTION = 0.9;
const TIME_MAX: Millis = 400 * 24 * 60 * 60_000;
const CLONE_MS = 500;
const GIT_MS = 20;

/**
 * Simulates the prepared run. The call takes at most about a second. `measured` has each check's
 * duration in milliseconds from an earlier run.
 */
export function rehearse(
  prepared: Prepared,
  measured: Readonly<Record<string, number>>,
  model: RehearsalModel = REHEARSAL_MODEL,
  runsMax: number = RUNS_MAX,
): RehearsalResult {
  const { spec } = prepared;
  const { tasks, limits } = spec;
  if (tasks.length === 0) return { ok: false, why: 'there are no tasks to simulate' };
  if (tasks.length > TASKS_MAX) {
    return {
      ok: false,
      why: `${tasks.length} tasks are too many to simulate; the limit is ${TASKS_MAX}`,
    };
  }
  const known = spec.checks.filter(({ name }) => Object.hasOwn(measured, name));
  const gateMs = spec.checks.reduce((sum, { name }) => sum + (measured[name] ?? model.checkMs), 0);
  const gate = { ms: gateMs, measured: known.length, checks: spec.checks.length };

  const agentCounts = agentCountsToCompare(tasks.length, limits.agentsMax);
  // Fitted to the measured CPU time of one simulated run.
  const runMs = 1.2 * tasks.length + 0.012 * tasks.length ** 2;
  const runs = Math.max(RUNS_MIN, Math.min(runsMax, Math.floor(CPU_BUDGET_MS / runMs)));
  const comparisonRuns = Math.max(
    1,
    Math.min(runs, Math.floor(CPU_BUDGET_MS / runMs / agentCounts.length)),
  );
  const simulateRuns = (agentsMax: number, count: number): SimulatedRun[] =>
    Array.from({ length: count }, (_, n) =>
      simulateOnce(prepared, { ...limits, agentsMax }, gateMs, model, `${model.seed} ${n}`),
    );
  const all = simulateRuns(limits.agentsMax, runs);
  // Use the same seeds for every agent count, so that only the count differs.
  const byAgents = agentCounts.map((agents) => ({
    agents,
    makespanMs: spread(
      (agents === limits.agentsMax
        ? all.slice(0, comparisonRuns)
        : simulateRuns(agents, comparisonRuns)
      ).map(({ endedAt }) => endedAt),
    ).p50,
  }));
  let agentsThatPay = byAgents[0]!;
  for (const each of byAgents) {
    if (each.makespanMs <= agentsThatPay.makespanMs * SPEEDUP_FRACTION) agentsThatPay = each;
  }

  const attempts = spread(all.map((run) => run.attempts));
  const { attemptPrice: price } = model;
  return {
    ok: true,
    rehearsal: {
      mode: 'rehearsal',
      runs,
      model,
      gate,
      tasks: tasks.length,
      agentsAtOnce: limits.agentsMax,
      makespanMs: spread(all.map(({ endedAt }) => endedAt)),
      attempts,
      wouldLand: atLeast(all.map(({ readyAt }) => readyAt.length)),
      wouldLandInTime: atLeast(
        all.map(({ readyAt }) => readyAt.filter((at) => at <= limits.wallTime).length),
      ),
      cost:
        price === null ? null : { low: attempts.p50 * price.low, high: attempts.p90 * price.high },
      byAgents,
      agentsThatPay: agentsThatPay.agents,
    },
  };
}

/**
 * Returns the agent counts to compare: powers of two up to the number of tasks (fewer for long
 * lists), and the run's own count.
 */
function agentCountsToCompare(tasks: number, agentsMax: number): number[] {
  const agentCounts = (tasks <= 40 ? [1, 2, 4, 8, 16, 32] : [1, 4, 16]).filter((n) => n <= tasks);
  return [...new Set([...agentCounts, Math.min(agentsMax, tasks)])].toSorted((a, b) => a - b);
}

/** Returns the nearest-rank percentile, where `share` is between 0 and 1. */
function percentile(share: number, values: readonly number[]): number {
  const sorted = values.toSorted((a, b) => a - b);
  return Math.round(sorted[Math.max(0, Math.ceil(share * sorted.length) - 1)] ?? 0);
}

function spread(values: readonly number[]): Spread {
  return { p50: percentile(0.5, values), p90: percentile(0.9, values) };
}

function atLeast(values: readonly number[]): AtLeast {
  return { p50: percentile(0.5, values), p10: percentile(0.1, values) };
}

// ---- one simulated run
// ----------------------------------------------------------------------------------------------

interface SimulatedRun {
  /** Measured from the start of the run. */
  readonly endedAt: Millis;
  readonly attempts: number;
  readonly readyAt: readonly Millis[];
}

const SIMULATED_AGENT: work.AgentSpec = {
  name: 'agent',
  kind: 'shell',
  argv: ['rehearsed'],
  resume: [],
  usage: 'none',
  passEnv: [],
  timeout: 30 * 60_000,
  attemptPrice: 0,
  network: false,
  only: null,
};

/** Simulates the run once with one generic agent, without goals and without time or cost limits. */
function simulateOnce(
  prepared: Prepared,
  limits: work.Limits,
  gateMs: number,
  model: RehearsalModel,
  seed: string,
): SimulatedRun {
  let scenario: RehearsalScenario | null = null;
  const { evidence } = prepared.spec;
  const spec: work.RunSpec = {
    ...prepared.spec,
    run: '1',
    branch: 'refs/heads/skein/1',
    // Task texts do not affect the simulation, and dropping them makes the many record writes
    // cheaper.
    tasks: prepared.spec.tasks.map((task) => ({
      ...task,
      title: task.id,
      text: '',
      claims: [],
      capabilities: [],
      agent: null,
      ...work.WITHOUT_GOAL,
    })),
    agents: [SIMULATED_AGENT],
    ...(prepared.spec.reviewer && { reviewer: SIMULATED_AGENT }),
    routing: { strategy: 'round-robin' },
    ...(evidence?.reproduce === undefined
      ? {}
      : { evidence: { ...evidence, reproduce: { agent: null, reserved: false } } }),
    probes: [],
    services: [],
    sandbox: 'none',
    limits: { ...limits, wallTime: TIME_MAX, costMax: null },
  };
  // `crashAtStep: 0` disables all fault injection. `storm` is the length of the phase in which
  // faults would be injected.
  simulate(
    { seed, crashAtStep: 0, storm: TIME_MAX },
    (simulation) => (scenario = new RehearsalScenario(simulation, spec, gateMs, model)),
  );
  return scenario!.result();
}

const HOST = '5e1f00000002';
const REALM = 'rehearsal';

type Steps<R> = Generator<ActivityStep, ActivityOutcome<R>, void>;

/**
 * Simulates the activities of the run's actor, each as a delay and a random outcome. An activity is
 * a generator that yields its delays: `wait` is the virtual time to pass, and `at` names the step.
 * A git tree is modelled as the set of changes in it.
 */
class RehearsalScenario implements Scenario {
  readonly #simulation: Simulation;
  readonly #spec: work.RunSpec;
  readonly #gateMs: number;
  readonly #model: RehearsalModel;
  readonly #host: SimHost;
  /** Maps each simulated commit to the attempts whose changes it contains. */
  readonly #trees = new Map<string, readonly string[]>();
  /** The attempts whose change will fail the checks, as `<task>/<attemptNumber>`. */
  readonly #flawed = new Set<string>();
  /** The time of each landing. */
  readonly #readyAt: Millis[] = [];
  /** The time at which each check slot becomes free. */
  readonly #checkSlotsFreeAt: Millis[];
  #attempts = 0;
  #run: work.RunRecord | null = null;

  constructor(simulation: Simulation, spec: work.RunSpec, gateMs: number, model: RehearsalModel) {
    this.#simulation = simulation;
    this.#spec = spec;
    this.#gateMs = gateMs;
    this.#model = model;
    this.#checkSlotsFreeAt = Array<Millis>(spec.limits.checksMax).fill(0);
    this.#host = new SimHost({
      simulation,
      realm: REALM,
      host: HOST,
      actors: [() => this.#createActor()],
      table: this.#createActivities(),
      // Skip hashing the host's writes, which is only needed to compare two simulations.
      unhashed: true,
    });
    this.#host.start();
    simulation.timeline.after(1, () => {
      const id = idSource('ca11e4000002', 1).next();
      const time = simulation.now + EPOCH;
      const audience = `host:${REALM}/${HOST}`;
      this.#host.send(
        makeEnvelope(work.RunIntent, spec, {
          id,
          source: 'agent:run/rehearsal',
          time,
          subject: 'run/1',
          audience,
          priority: 0,
        }),
      );
    });
  }

  /**
   * `Scenario` requires this method and `end`, but a rehearsal injects no faults and has nothing to
   * do in them.
   */
  calm(): void {}

  settled(): boolean {
    const phase = this.#run?.phase;
    return (phase === 'finished' || phase === 'stopped') && this.#host.idle;
  }

  end(): void {}

  result(): SimulatedRun {
    const run = this.#run;
    const endedAt = run === null || run.endedAt === null ? TIME_MAX : run.endedAt - run.startedAt;
    return { endedAt, attempts: this.#attempts, readyAt: this.#readyAt };
  }

  /**
   * Creates the actor, but discards the records that it writes with `put`, because the simulated
   * host never restarts. Only the run's own record is kept, to tell when the run has ended.
   */
  #createActor(): Actor {
    const actor: Actor = new WorkActor();
    const handle = actor.handle.bind(actor);
    const put: Effects['put'] = (table, _, value) => {
      if (table === 'run') this.#run = value as unknown as work.RunRecord;
    };
    actor.handle = (input, context, out) => handle(input, context, { ...out, put });
    return actor;
  }

  #createActivities(): ReadonlyMap<string, SimActivity> {
    const table = new Map<string, SimActivity>();
    const add = <N extends keyof work.WorkActivities>(
      name: N,
      run: (
        payload: work.WorkActivities[N][0],
        scene: SimActivityContext,
      ) => Steps<work.WorkActivities[N][1]>,
    ): void => void table.set(name, { orphan: false, run });
    add('work.baseline', (_, { random }) => this.#baseline(random));
    add('work.workspace', () => this.#workspace());
    add('work.agent', (payload, { random }) => this.#agent(payload, random));
    add('work.take', (payload) => this.#take(payload));
    add('work.vet', (payload, { random }) => this.#vet(payload, random));
    add('work.assess', (payload, { random }) => this.#assess(payload, random));
    add('work.compose', (payload) => this.#compose(payload));
    add('work.check', (payload, { random }) => this.#check(payload, random));
    add('work.land', (payload) => this.#land(payload));
    table.set('work.review', {
      orphan: false,
      run: (_: unknown, { random }: SimActivityContext) => this.#review(random),
    });
    add('work.discard', () => this.#finishAfter(GIT_MS, null));
    return table;
  }

  *#finishAfter<R>(wait: Millis, value: R): Steps<R> {
    yield { at: 'done', wait };
    return { status: 'done', value };
  }

  *#baseline(random: Random): Steps<work.BaselineResult> {
    yield { at: 'checked', wait: CLONE_MS + this.#setupDuration() + this.#checkDuration(random) };
    const verdicts = this.#spec.checks.map((check) => passingVerdict(check.name));
    return {
      status: 'done',
      value: { verdicts, blob: BLOB, unstable: [], serial: false, notes: [] },
    };
  }

  #workspace(): Steps<work.WorkspaceResult> {
    return this.#finishAfter(CLONE_MS + this.#setupDuration(), {
      path: '/rehearsal',
      applied: false,
      ms: 0,
    });
  }

  *#agent(
    { task, fence: attemptNumber }: work.AgentPayload,
    random: Random,
  ): Steps<work.AgentResult> {
    this.#attempts += 1;
    const medianMs = task.estimate > 0 ? task.estimate : this.#model.attemptMs;
    const durationMs = Math.min(
      SIMULATED_AGENT.timeout - 1,
      Math.round(medianMs * logNormal(random, this.#model.spread)),
    );
    // One draw decides the outcome: the agent fails (`failedShare`), the checks will reject its
    // change (`refusedShare`), or the change is good.
    const draw = random.unit();
    yield { at: 'worked', wait: durationMs };
    const failed = draw < this.#model.failedShare;
    if (!failed && draw < this.#model.failedShare + this.#model.refusedShare) {
      this.#flawed.add(`${task.id}/${attemptNumber}`);
    }
    const exitCode = failed ? 1 : 0;
    const none = { cost: 0, tokens: null, session: null, tail: '', output: null, touched: [] };
    return { status: 'done', value: { ...none, exitCode, ended: 'exit', durationMs } };
  }

  /** A review takes as long as an attempt, and finds nothing. */
  #review(random: Random): Steps<work.ReviewerResult> {
    const durationMs = Math.round(this.#model.attemptMs * logNormal(random, this.#model.spread));
    const none = { cost: 0, tokens: null, session: null, tail: '', output: null, touched: [] };
    return this.#finishAfter(durationMs, {
      ...none,
      exitCode: 0,
      ended: 'exit',
      durationMs,
      hold: null,
    });
  }

  #take({ task, fence: attemptNumber, reproductionBy }: work.TakePayload): Steps<work.TakeResult> {
    const change = this.#storeTree('change', [`${task}/${attemptNumber}`]);
    const file = {
      path: `rehearsed/${task}`,
      status: 'added' as const,
      added: 1,
      removed: 0,
      binary: false,
    };
    const taken = {
      commit: change,
      tree: change,
      files: [file],
      filesTotal: 1,
      folders: ['rehearsed'],
    };
    const tests = { files: BLOB, paths: [`${task}/${attemptNumber}`], command: null, expect: null };
    const reproduction =
      reproductionBy === undefined ? {} : { reproduction: { ...tests, author: reproductionBy } };
    return this.#finishAfter(GIT_MS, { ...taken, ...reproduction, patch: BLOB, violations: [] });
  }

  /**
   * A change always passes its quick checks. A reproduction is run, and is invalid if its attempt
   * was flawed.
   */
  #vet({ tree, reproduction }: work.VetPayload, random: Random): Steps<work.VetResult> {
    const result = {
      closed: [],
      more: 0,
      violations: [],
      failure: '',
      testFiles: 0,
      durationMs: GIT_MS,
    };
    if (reproduction === undefined) return this.#finishAfter(GIT_MS, result);
    const outcome = this.#flawed.has(reproduction.paths[0]!)
      ? { failure: 'the tests pass without a change' }
      : { reproduction: { ...reproduction, failsAt: { tree, verdicts: BLOB } } };
    return this.#finishAfter(CLONE_MS + this.#checkDuration(random), { ...result, ...outcome });
  }

  *#assess(payload: work.AssessPayload, random: Random): Steps<work.AssessResult> {
    const checked = yield* this.#check({ ...payload, tree: payload.commit }, random);
    return checked.status === 'done'
      ? { ...checked, value: { ...checked.value, crossTests: [] } }
      : checked;
  }

  #compose({ task, fence: attemptNumber, onto }: work.ComposePayload): Steps<work.ComposeResult> {
    const commit = this.#storeTree('commit', [
      ...(this.#trees.get(onto) ?? []),
      `${task}/${attemptNumber}`,
    ]);
    return this.#finishAfter(GIT_MS, { ok: true, commit, tree: commit });
  }

  /** Waits for a check slot and runs the checks. They fail if the tree contains a flawed change. */
  *#check(
    { task, tree, taskChecks, evidence }: work.CheckPayload,
    random: Random,
  ): Steps<work.CheckResult> {
    const now = this.#simulation.now;
    const gate = this.#checkSlotsFreeAt.indexOf(Math.min(...this.#checkSlotsFreeAt));
    const begins = Math.max(now, this.#checkSlotsFreeAt[gate]!);
    const ends =
      begins + CLONE_MS + this.#checkDuration(random) + taskChecks.length * this.#model.checkMs;
    this.#checkSlotsFreeAt[gate] = ends;
    try {
      yield { at: 'checked', wait: ends - now };
    } finally {
      // If the check was cancelled and no other is queued behind it, its slot is free at once.
      if (this.#checkSlotsFreeAt[gate] === ends) {
        this.#checkSlotsFreeAt[gate] = Math.min(ends, Math.max(begins, this.#simulation.now));
      }
    }
    const flawedAttempts = (this.#trees.get(tree) ?? []).filter((attempt) =>
      this.#flawed.has(attempt),
    );
    const violations = flawedAttempts.map((detail) => ({
      rule: 'green-turned-red' as const,
      detail,
    }));
    const verdicts = this.#spec.checks.map((check) => passingVerdict(check.name));
    return {
      status: 'done',
      value: {
        verdicts,
        violations,
        blob: BLOB,
        ...(violations.length > 0
          ? { failure: `refused: ${task}` }
          : { failure: '', ...fullEvidence(evidence) }),
      },
    };
  }

  *#land({ commit }: work.LandPayload): Steps<work.LandResult> {
    yield { at: 'moved', wait: GIT_MS };
    // One update of the branch may land several changes.
    const readyCount = this.#trees.get(commit)?.length ?? 0;
    while (this.#readyAt.length < readyCount) this.#readyAt.push(this.#simulation.now);
    return { status: 'done', value: { ok: true, commit, already: false } };
  }

  #storeTree(what: string, attempts: readonly string[]): string {
    const id = sha256Hex(`${what} ${attempts.join(' ')}`).slice(0, 40);
    this.#trees.set(id, attempts);
    return id;
  }

  #setupDuration(): Millis {
    return this.#spec.setup === null ? 0 : this.#model.setupMs;
  }

  #checkDuration(random: Random): Millis {
    return Math.round(this.#gateMs * (0.9 + 0.2 * random.unit()));
  }
}

const BLOB = { sha256: '0'.repeat(64), bytes: 0 };
const P90 = 1.2816; // the 90th percentile of the standard normal distribution

/**
 * Draws a log-normal value with median 1 and 90th percentile `times`, using the Box-Muller
 * transform.
 */
function logNormal(random: Random, times: number): number {
  const normal =
    Math.sqrt(-2 * Math.log(1 - random.unit())) * Math.cos(2 * Math.PI * random.unit());
  return Math.exp((Math.log(times) / P90) * normal);
}

/** The evidence of a confirmed change, or of a verified one if the request has no reproduction. */
function fullEvidence(
  request: work.EvidenceRequest | undefined,
): Pick<work.CheckResult, 'verifiedBy' | 'measured'> {
  if (request === undefined) return {};
  const trials = { total: 1, caught: 1, survived: 0, unbuildable: 0, survivors: [] };
  const strength = { hunks: trials, mutants: trials, notMeasured: [] };
  const tests = ['rehearsed'];
  if (request.reproduction === undefined) return { verifiedBy: tests, measured: strength };
  const { author, paths } = request.reproduction;
  const reproduction = {
    status: 'passes' as const,
    author,
    paths,
    total: 1,
    tests,
    failed: 0,
    failing: [],
    detail: '',
  };
  return { verifiedBy: tests, measured: { ...strength, reproduction } };
}

function passingVerdict(check: string): work.VerdictSummary {
  return {
    check,
    status: 'green',
    cause: '',
    passed: 0,
    failed: 0,
    skipped: 0,
    findings: 0,
    durationMs: 0,
    cached: false,
  };
}
