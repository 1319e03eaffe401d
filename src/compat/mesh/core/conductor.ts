/**
 * Drives mesh operations from request to result. An operation has one or more phases, and in each phase the agents commit at a
 * target time T. The conductor talks only to coordinators, each of which manages one *region* (a set of sectors), so its cost
 * does not depend on the number of agents.
 *
 * For each phase, the conductor chooses T and instructs the coordinators. It adds up the counts that they report (*tallies*).
 * Shortly before T, it decides to go ahead (GO), postpone T (SLIDE) or ABORT.
 *
 *   begin ─▶ admit ─▶ choose T ─▶ instruct ─▶ fail over ─▶ GO · SLIDE · ABORT ─▶ T ─▶ last commits ─▶ next phase
 *
 * An operation that calls the user's module can have a `timing`. It then advances as the tallies arrive, without predicting T:
 *   `at-once`       Agents commit as soon as their call returns.
 *   `decided`       Two-phase commit: agents prepare, and commit at the caller's T only if the conductor sends COMMIT.
 *   `decided-open`  Like `decided`, but the conductor chooses T once the agents are prepared.
 *
 * A tally counts the `invited` agents by state:
 *   `ready`      prepared
 *   `transit`    instructed, but no reply yet
 *   `conflict`   rejected the operation
 *   `late`       cannot be ready by T
 *   `abstained`  down, frozen or behind an open circuit breaker
 *   `committed`  committed within the window around T
 *   `outside`    committed outside that window
 *   `unheard`    prepared, but no commit reported yet
 *
 * In this file, a "lead" is a lead time. `treeMs` is the time that a message takes from the root to the agents' hosts. The mesh's
 * "mode" is its level of degradation (`modes.ts`). Agents have latency classes A to F, of which F is people.
 *
 * The root actor (the orchestrator) conducts the whole mesh. While the root is unreachable, a coordinator conducts its own
 * sectors. The table `run` holds each operation in progress; an operation that a restart interrupted is reported as ABORTED.
 */
import { mesh } from '../../../core/contracts/index.ts';
import type { Json, Millis } from '../../../core/kernel/index.ts';
import type { Effects } from '../../../core/ports/index.ts';
import { HORIZON_MS, WIDE_WINDOW_MS } from './arrival.ts';
import { CLASSES, HUMAN, PRIOR_SERVICE_MS, PRIOR_UNIT_SHARE, payloadUnits } from '../../../features/mesh/core/classes.ts';
import { criticalTau } from './estimator.ts';
import { allowedIn, type Mode, RESTRICTIONS } from '../../../features/mesh/core/modes.ts';
import type { MeshPlacement } from './placement.ts';
import { decideBeforeT, type QuorumRule, trinaryQuorum } from '../../../features/mesh/core/quorum.ts';
import { decisionMs, isTwoPhase, REPORT_MS, sumOfOutcomes } from './two-phase.ts';

/** The most operations in progress at once. Further ones are queued. */
export const RUNS_MAX = 64;
/**
 * The separate limit for single-agent tasks, which may take minutes but delay no other agent. Each task costs a coordinator 150
 * KB.
 */
const TASKS_MAX = 256;
const WAITING_MAX = 256;
/** T is postponed at most once, because the root may send only 256 bytes per operation besides the payload. */
const SLIDES_MAX = 1;
/** The default cost of one late agent, relative to the cost of one that is ready early and waits. */
const LATE_COST = 32;
/** The decision about T is made `treeMs` plus this many milliseconds before T: enough for one tally and one turn of a host. */
const DECIDE_EARLY = 15;
const ANSWERS_MAX = 32;
/** The most extra time that is granted because the conductor's own timer fired late. */
const LATENESS_MS_MAX = 2_000;
/**
 * A predicted T is normally limited by the phase's timeout. If the caller gave no deadline, that limit is at least this long,
 * because a busy machine cannot meet the timeouts of the `wave` strategy (1 or 2 s).
 */
const TARGET_DELAY_CAP_MS_MIN = 5_000;
/** The factor by which `#lateMs` decays at each timer. */
const LATENESS_DECAY = 0.8;
/**
 * Milliseconds that a coordinator needs to plan and instruct each agent beyond the first `PLANNED_AT_ONCE`. T allows for this.
 */
const PLANNING_MS = 0.003;
const PLANNED_AT_ONCE = 10_000;
/** The longest wait for a coordinator's first tally when T is far away. */
const FIRST_TALLY_MS_MAX = 500;
/** With `decided`, a commit is decided no earlier than this long before the deadline for the decision. */
const DECIDE_WITHIN_MS = 1_000;
/** With `decided-open`, the minimum time to wait for the slowest agents to prepare once the quorum is reached. */
const PREPARE_GRACE_MS = 1_000;
const DECISION_SLACK_MS_MAX = 2_000;

interface PhaseRule {
  readonly name: string;
  readonly where: mesh.Where;
  /** The capabilities that an invited agent must have. */
  readonly needs: mesh.Begin['needs'];
  /** The share of the invited agents that must commit, in thousandths. The caller's `quorum` replaces it if given. */
  readonly minimum: number;
  readonly quorum: mesh.Begin['quorum'];
  /** How far from T a commit may be and still count. */
  readonly windowMs: number;
  /** The time from the start of the phase to the last instant at which a commit counts. */
  readonly timeoutMs: number;
}

interface Strategy {
  readonly phases: readonly PhaseRule[];
  /** By phase: the operation's status if that phase fails, or null to record the failure and continue. */
  readonly failsAs: readonly ('FAILED_AT_SECTOR' | 'PARTIAL' | null)[];
  /** The operation's status if no phase ends it with a failure. */
  readonly endsAs: 'SUCCESS' | 'COMPLETE';
}

/** The state of the phase in progress. */
interface PhaseState {
  readonly id: string;
  readonly rule: PhaseRule;
  readonly began: Millis;
  readonly order: mesh.Instruct;
  /** The latest tallies, keyed by `<region>/<reporting coordinator>`. The two differ after a failover. */
  readonly tallies: Map<string, mesh.Tally>;
  /** By region: the instruction that was sent for it. A tally is expected for each of these regions. */
  readonly asked: Map<number, mesh.Instruct>;
  /** Increases each time that T (`target`) is postponed. */
  epoch: number;
  target: Millis;
  /** When a decision, such as a new T, was last sent. For one round trip after that, tallies may still refer to the old T. */
  turnedAt: Millis;
  slides: number;
  /**
   * What the phase is waiting for. Without a `timing`, the stages are `hear` (the first tallies), `decide` (the decision time)
   * and `gather` (the commits). With a `timing`, they are `vote` (agents to prepare; two-phase commit only) and `await` (the
   * commits).
   */
  stage: 'hear' | 'decide' | 'gather' | 'vote' | 'await';
  /** The time for which the timer is set. */
  wakes: Millis;
  /** When the current stage ends and its tallies are evaluated. */
  due: Millis;
  /** Whether the phase has had its one extra wait for tallies, which allows for a timer that fired late. */
  isExcused: boolean;
  /** The number of commits that was predicted at the last decision. */
  forecast: number;
  /** Why the phase was aborted, or '' if it was not. */
  aborted: string;
}

/** An operation in progress. `begin` is the request, and `asker` is the address that gets the result ('' for none). */
interface Run {
  readonly begin: mesh.Begin;
  readonly asker: string;
  readonly startedAt: Millis;
  readonly strategy: Strategy;
  readonly phases: mesh.Phase[];
  readonly answers: Map<string, { count: number; example: number }>;
  /** Advice for the user on each phase that failed. */
  readonly advice: string[];
  current: PhaseState | null;
  /** In the `pipeline` strategy, where each phase is a stage that one agent works on: the previous stage's answer. */
  carried: string | null;
}

/** What the conductor needs to know about the mesh. The actor that owns the conductor provides it. */
export interface ConductorView {
  readonly places: MeshPlacement;
  /**
   * The coordinator number of the actor that owns the conductor, or -1 if it has none. Messages to that coordinator stay within
   * the actor, so they are never resent.
   */
  readonly own: number;
  /** The numbers of the coordinators under this conductor. Only those in `alive` are instructed. */
  regions(now: Millis): { readonly alive: readonly number[]; readonly silent: readonly number[] };
  mode(): Mode;
  isFrozen(target: string): boolean;
  /** The number of isolated sectors if they have opened the mesh's circuit breaker, otherwise 0. */
  isolated(): number;
  healthySectors(now: Millis): readonly number[];
  /**
   * The lead in milliseconds within which `share` of the agents in these classes or sectors are ready, or null if none is
   * measured.
   */
  leadMs(classes: readonly number[], sectors: readonly number[] | undefined, share: number): number | null;
  /** The coordinator that has the best agent for the capability, or -1 if no agent is known to have it. */
  best(capability: string): number;
  /** The coordinator's clock minus the local one. */
  offsetMs(region: number, now: Millis): number;
  /**
   * Returns the full answer of a pipeline stage, or null if it is too large to pass on. It is provided only if the agents run a
   * module, because tallies shorten a module's long answers.
   */
  readonly stageAnswer?: ((phase: string) => string | null) | undefined;
}

export class Conductor {
  readonly #view: ConductorView;
  readonly #runs = new Map<string, Run>();
  readonly #waiting: { readonly begin: mesh.Begin; readonly asker: string; readonly until: Millis }[] = [];
  /** When the last operation that addressed more than half of the agents finished. */
  lastCascadeAt: Millis | null = null;
  /** A decaying maximum of how late timers fired. It is added to the next T, to allow for a busy machine. */
  #lateMs = 0;
  /** Operations finished since the actor started. */
  readonly counts: { done: number; failed: number } = { done: 0, failed: 0 };

  constructor(view: ConductorView) {
    this.#view = view;
  }

  get underWay(): readonly {
    readonly operation: string;
    readonly phase: string;
    readonly target: Millis;
    readonly ready: number;
  }[] {
    return [...this.#runs.values()].map(({ begin, current }) => ({
      operation: begin.operation,
      phase: current?.rule.name ?? '',
      target: current?.target ?? 0,
      ready: current === null ? 0 : sumTallies(current).ready,
    }));
  }

  /** Loads a record of the table `run`. Its operation was interrupted by a restart, and an immediate timer reports that. */
  load(value: Json, now: Millis, out: Effects): void {
    const { operation } = value as { operation: string; asker: string };
    this.#interrupted.set(operation, value as { operation: string; asker: string });
    out.timer(`cut/${operation}`, now);
  }
  readonly #interrupted = new Map<string, { readonly operation: string; readonly asker: string }>();

  /**
   * Starts, queues or rejects an operation. The result is sent to the caller's address. An operation that is still queued at
   * `until` is rejected.
   */
  begin(begin: mesh.Begin, caller: string, now: Millis, out: Effects, until: Millis = now + (begin.waits_ms ?? Infinity)): void {
    const { operation } = begin;
    if (this.#isPending(operation)) {
      return this.#refuse(begin, caller, `operation ${operation} is already running; wait for its result or use a new id`, out);
    }
    const refusal = this.#view.regions(now).alive.length === 0 ? 'waits' : this.#checkAdmission(begin, now);
    if (refusal === 'waits' || (refusal === null && this.#isFull(begin))) {
      if (this.#waiting.length >= WAITING_MAX) {
        return this.#refuse(begin, caller, `${WAITING_MAX} operations are already queued; try again later`, out);
      }
      this.#waiting.push({ begin, asker: caller, until });
      if (until < Infinity) out.timer(`wait/${operation}`, until);
      return;
    }
    if (refusal !== null) return this.#refuse(begin, caller, refusal, out);
    const run: Run = {
      begin,
      asker: caller,
      startedAt: now,
      strategy: resolveStrategy(begin),
      phases: [],
      answers: new Map(),
      advice: [],
      current: null,
      carried: null,
    };
    this.#runs.set(operation, run);
    out.put('run', operation, { operation, asker: caller });
    this.#startPhase(run, now, out);
  }

  #isFull(begin: mesh.Begin): boolean {
    const sameKind = [...this.#runs.values()].filter((run) => isTask(run.begin) === isTask(begin)).length;
    return sameKind >= (isTask(begin) ? TASKS_MAX : RUNS_MAX);
  }

  #isPending(operation: string): boolean {
    return this.#runs.has(operation) || this.#waiting.some((each) => each.begin.operation === operation);
  }

  /** Retries the queued operations in order. Call it when the mesh's mode improves or capacity frees up. */
  startQueued(now: Millis, out: Effects): void {
    // If the mesh has become less healthy, queued operations stay queued instead of being rejected.
    if (this.#view.isFrozen('mesh') || this.#view.regions(now).alive.length === 0) return;
    for (const waiting of this.#waiting.splice(0)) {
      if (this.#checkAdmission(waiting.begin, now) === null || this.#view.mode() === 'FULL') {
        this.begin(waiting.begin, waiting.asker, now, out, waiting.until);
      } else {
        this.#waiting.push(waiting);
      }
    }
  }

  /** Rejects a queued operation whose caller has stopped waiting, since it would otherwise run unobserved. */
  #expireQueued(operation: string, out: Effects): void {
    const at = this.#waiting.findIndex(({ begin }) => begin.operation === operation);
    const [expired] = at === -1 ? [] : this.#waiting.splice(at, 1);
    if (expired === undefined) return; // it has already started
    const mode = this.#view.mode();
    const { scatterMax } = RESTRICTIONS[mode];
    const isLarge = estimateAgentCount(expired.begin.where ?? {}, expired.begin, this.#view.places) > scatterMax;
    const priorityAdvice = isLarge
      ? `address at most ${scatterMax} agents with a higher priority (--to sector/3 --priority 2)`
      : 'raise the priority (--priority 2)';
    const why =
      mode === 'FULL'
        ? `${this.#runs.size} operations are already running; try again later`
        : `the operation could not start in mode ${mode}: run \`skein heal\`, or ${priorityAdvice}`;
    this.#refuse(expired.begin, expired.asker, why, out);
  }

  /** Records a coordinator's tally, with its times converted to the local clock, and ends the phase if it is complete. */
  tally(tally: mesh.Tally, now: Millis, out: Effects): void {
    const run = this.#runs.get(parseOperationId(tally.operation));
    const current = run?.current;
    if (run === undefined || current?.id !== tally.operation) return;
    const key = `${tally.coordinator}/${tally.by}`;
    const known = current.tallies.get(key);
    if (known !== undefined && known.sequence >= tally.sequence) return;
    // Converting the time 0 gives the coordinator's clock offset.
    const offset = this.#toCoordinatorTime(tally.by, 0, now);
    // A tally with an old epoch means that the coordinator missed a change of T, so its commits do not count. Resend the change
    // if there is still time.
    const isOld = tally.epoch < current.epoch;
    if (isOld && tally.by !== this.#view.own && now < current.target && now >= current.turnedAt + 2 * this.#view.places.treeMs) {
      this.#broadcastDecision(current, 'SLIDE', now, out);
    }
    const committed = isOld ? 0 : tally.committed;
    const readyAt = tally.ready_at - offset;
    const heardAt = tally.heard_at - offset;
    current.tallies.set(key, { ...tally, committed, ready_at: readyAt, heard_at: heardAt });
    if (run.begin.timing !== undefined) return this.#advanceTimed(run, current, now, out);
    const sum = sumTallies(current);
    const { invited, abstained } = sum;
    // End the phase early if every agent is accounted for. Before the `gather` stage, that happens only if all agents have
    // abstained.
    const isComplete =
      current.stage === 'gather' ? sum.committed + sum.outside + sum.conflict + abstained >= invited : abstained >= invited;
    if (isComplete && [...current.asked.keys()].every((region) => hasTally(current, region))) {
      this.#endPhase(run, current, now, out);
    }
  }

  /** Handles the timers `run/<id>` (a phase), `cut/<id>` (interrupted by a restart) and `wait/<id>` (queue timeout). */
  timer(key: string, now: Millis, out: Effects): void {
    const id = key.slice(key.indexOf('/') + 1);
    if (key.startsWith('wait/')) return this.#expireQueued(id, out);
    const interrupted = this.#interrupted.get(id);
    if (key.startsWith('cut/') && interrupted !== undefined) {
      this.#interrupted.delete(id);
      const why =
        'the orchestrator restarted during the operation; some agents may have committed, so check before you retry with a new id';
      return this.#sendResult(id, interrupted.asker, { status: 'ABORTED', why, tookMs: 0 }, out);
    }
    const run = this.#runs.get(id);
    if (run?.current === null || run === undefined) return;
    const { current } = run;
    // Rounded down, because `#lateMs` is added to T, which is stored as an integer.
    this.#lateMs = Math.max(Math.min(now - current.wakes, LATENESS_MS_MAX), Math.floor(LATENESS_DECAY * this.#lateMs));
    switch (current.stage) {
      case 'vote':
      case 'await':
        return this.#advanceTimed(run, current, now, out);
      case 'hear':
        return this.#checkFirstTallies(run, current, now, out);
      case 'decide':
        return this.#decide(run, current, now, out);
      case 'gather': {
        // `heardAt` is when the last commit report should arrive. A coordinator postpones it when it asks its hosts again for
        // missing reports, so wait until then.
        const heardAt = sumTallies(current).heardAt + 2 * this.#view.places.treeMs;
        if (heardAt > current.due && now < heardAt) {
          current.due = heardAt;
          return this.#wake(run, current, heardAt, out);
        }
        if (finalQuorum(current).decision === 'PROCEED') return this.#endPhase(run, current, now, out);
        // `unheard` agents are prepared and will commit, but a busy machine reports that late. Keep waiting for them until the
        // phase times out.
        const until = current.began + current.rule.timeoutMs;
        if (sumTallies(current).unheard > 0 && now < until) {
          return this.#wake(run, current, Math.min(until, now + 2 * this.#view.places.treeMs), out);
        }
        // If this timer was late, the last tallies may still be in the inbox. Wait once more before declaring too few commits.
        if (current.isExcused || now >= until) return this.#endPhase(run, current, now, out);
        current.isExcused = true;
        const waitMs = Math.max(now - current.due, 2 * this.#view.places.treeMs);
        this.#wake(run, current, now + Math.min(waitMs, LATENESS_MS_MAX), out);
      }
    }
  }

  // ---- admission ----------------------------------------------------------------------------------------------------

  /** Returns why the operation is rejected, `'waits'` if it must be queued, or null if it may start. */
  #checkAdmission(begin: mesh.Begin, now: Millis): string | null {
    const { target, where = {}, priority = 1, approved_by: approvedBy = null, window_ms: windowMs } = begin;
    if (this.#view.isFrozen('mesh')) {
      return 'the mesh is frozen: run `skein mesh thaw`, or `skein resume halt/N` if it was halted';
    }
    const isolated = this.#view.isolated();
    if (isolated > 0 && approvedBy === null) {
      return `the circuit breaker of the mesh is open: ${isolated} sectors are not responding; find the cause and run \`skein heal\`, or override with --yes`;
    }
    if (target !== undefined && target <= now) {
      return `the target time was ${now - target < 60_000 ? `${now - target} ms` : `${Math.round((now - target) / 60_000)} min`} ago; omit it to use the earliest possible time`;
    }
    if (target !== undefined && target - now > HORIZON_MS) {
      return `the target time is ${Math.round((target - now) / 60_000)} minutes away; the maximum is ${HORIZON_MS / 60_000}`;
    }
    if (windowMs === 0) return 'the window must be at least 1 ms';
    const optionError = strategyOptionError(begin) ?? this.#unknownCapabilityError(begin);
    if (optionError !== null) return optionError;
    const { classOf } = this.#view.places.topology;
    if (where.classes?.includes('F') === true || where.agents?.some((agent) => classOf[agent] === HUMAN) === true) {
      return 'class F agents are people and cannot join timed operations; ask one with `skein delegate "..." --capability judgment`';
    }
    const agents = estimateAgentCount(where, begin, this.#view.places);
    if (
      RESTRICTIONS[this.#view.mode()].healthySectorsOnly &&
      where.sectors === undefined &&
      this.#view.healthySectors(now).length === 0
    ) {
      return 'no sector has 95 % of its agents, and only such sectors get work; run `skein heal`, or name a sector (--to sector/3)';
    }
    if (agents === 0) return `no agent matches ${JSON.stringify(where)}; name existing sectors, clusters or agents`;
    const isMeshWide = agents > this.#view.places.topology.agents / 2;
    const allowed = allowedIn(this.#view.mode(), { priority, agents, isMeshWide, approvedBy });
    if (allowed.ok) return null;
    return allowed.waits ? 'waits' : allowed.why;
  }

  /** Returns an error if the operation needs a capability that no agent class has, otherwise null. */
  #unknownCapabilityError({ needs = [], stages = [] }: mesh.Begin): string | null {
    const known = new Set(this.#view.places.skills.flatMap((each) => each.map(({ capability }) => capability)));
    const unknown = [...needs, ...stages.flat()].find(({ capability }) => !known.has(capability));
    return unknown === undefined
      ? null
      : `no agent has the capability ${unknown.capability}; available: ${[...known].join(', ')}`;
  }

  #refuse({ operation }: mesh.Begin, caller: string, why: string, out: Effects): void {
    this.#sendResult(operation, caller, { status: 'REFUSED', why, tookMs: 0 }, out);
  }

  // ---- one phase ----------------------------------------------------------------------------------------------------

  /** Starts the operation's next phase: chooses T, instructs the coordinators and sets the first timer. */
  #startPhase(run: Run, now: Millis, out: Effects): void {
    const { begin, strategy, phases, carried } = run;
    const rule = strategy.phases[phases.length]!;
    const { treeMs } = this.#view.places;
    const restriction = RESTRICTIONS[this.#view.mode()];
    // A degraded mode lengthens timeouts by the factor `patience`.
    const timeoutMs = rule.timeoutMs * restriction.patience;
    const { windowMs } = rule;
    const where =
      restriction.healthySectorsOnly && rule.where.sectors === undefined
        ? { ...rule.where, sectors: [...this.#view.healthySectors(now)] }
        : rule.where;
    const { weight = 0, tokens = 0 } = begin;
    const hasNoDeadline = begin.target === undefined && begin.timeout_ms === undefined;
    const maxDelayMs = hasNoDeadline
      ? Math.max(timeoutMs, TARGET_DELAY_CAP_MS_MIN) + this.#planningMs(rule.where, begin)
      : timeoutMs;
    const { timing, hedge } = begin;
    // `target` is the caller's T if there is one. Otherwise it depends on `timing`:
    // - none: the predicted T
    // - `at-once`: the start of the calls, which is now
    // - `decided-open`: this deadline, until the decision sets the real T
    const deadline = now + rule.timeoutMs + 2 * this.#decisionLead(rule);
    const target =
      begin.target ??
      (timing === undefined
        ? this.#chooseTarget(rule, begin, now, maxDelayMs - windowMs)
        : timing === 'at-once'
          ? now
          : deadline);
    const id = `${begin.operation}#${phases.length}`;
    const payload = carried === null ? begin.payload : { ...(begin.payload as object), before: carried };
    const order: mesh.Instruct = {
      operation: id,
      epoch: 0,
      target,
      window_ms: windowMs,
      // The probability, in thousandths, with which each agent should be ready in time.
      tau: Math.round(1_000 * criticalTau(begin.late_cost ?? LATE_COST, 1)),
      weight,
      tokens,
      verb: begin.verb,
      payload,
      where,
      priority: begin.priority ?? 1,
      ...(rule.needs === undefined ? {} : { needs: rule.needs }),
      ...(timing === undefined ? {} : { timing }),
      ...(hedge === undefined ? {} : { hedge }),
    };
    const { alive, silent } = this.#view.regions(now);
    const samples = this.#sampleSizes(order, alive);
    const current: PhaseState = {
      id,
      rule: hasNoDeadline ? { ...rule, timeoutMs: Math.max(rule.timeoutMs, 2 * (target - now)) } : rule,
      began: now,
      order,
      tallies: new Map(),
      asked: new Map(
        [...samples].map(([region, sample]) => [
          region,
          sample === null ? order : { ...order, where: { ...order.where, sample } },
        ]),
      ),
      epoch: 0,
      target,
      turnedAt: now,
      slides: 0,
      stage: 'hear',
      wakes: now,
      due: Infinity,
      isExcused: false,
      forecast: 0,
      aborted: '',
    };
    run.current = current;
    for (const [region, each] of current.asked) this.#instruct([region], each, now, out);
    if (silent.length > 0 && where.sample === undefined) this.#handOver(current, silent, now, out);
    if (timing !== undefined) {
      current.stage = timing === 'at-once' ? 'await' : 'vote';
      // The decision must reach the hosts before T, but gets at most half of the remaining time for that.
      const lastDecision = target - Math.min(decisionMs(treeMs), (target - now) >> 1);
      current.due = timing === 'decided' ? lastDecision : now + (timing === 'at-once' ? windowMs : rule.timeoutMs);
      return this.#wake(run, current, Math.max(now + 1, current.due - DECIDE_WITHIN_MS), out);
    }
    // A coordinator that has sent no tally after this wait is presumed lost. If the decision is due sooner, the check runs then.
    const firstTallyWaitMs =
      Math.max(4 * treeMs, Math.min((target - now) / 3, FIRST_TALLY_MS_MAX)) + this.#planningMs(where, begin);
    this.#wake(run, current, Math.min(now + Math.floor(firstTallyWaitMs), this.#decideAt(current)), out);
  }

  /**
   * Returns the coordinators to instruct. Each is mapped to the number of agents that it must sample, or to null if the operation
   * uses no sample. A sample of one agent goes to the coordinator with the best agent, and larger samples are spread evenly.
   */
  #sampleSizes({ where, needs }: mesh.Instruct, alive: readonly number[]): ReadonlyMap<number, number | null> {
    const { sample } = where;
    if (sample === undefined) return new Map(alive.map((region) => [region, null]));
    const targetedRegions = this.#targetedRegions(where, alive);
    const best = needs?.[0] === undefined ? -1 : this.#view.best(needs[0].capability);
    if (sample === 1) return new Map([[targetedRegions.includes(best) ? best : targetedRegions[0]!, 1]]);
    const count = (i: number): number =>
      Math.floor(sample / targetedRegions.length) + (i < sample % targetedRegions.length ? 1 : 0);
    return new Map(targetedRegions.flatMap((region, i) => (count(i) === 0 ? [] : [[region, count(i)] as const])));
  }

  /** Returns the live coordinators that have a targeted agent, or all of them if none does. */
  #targetedRegions({ sectors, clusters = [], agents = [] }: mesh.Where, alive: readonly number[]): readonly number[] {
    const { places } = this.#view;
    const { clusterOf, sectorOf } = places.topology;
    const targetSectors =
      sectors ?? [...clusters, ...agents.map((agent) => clusterOf[agent]!)].map((cluster) => sectorOf[cluster]!);
    const targetedRegions = alive.filter((region) => targetSectors.some((sector) => places.regionOf(sector) === region));
    return targetedRegions.length === 0 ? alive : targetedRegions;
  }

  #instruct(regions: readonly number[], order: mesh.Instruct, now: Millis, out: Effects): void {
    const { layout } = this.#view.places;
    for (const region of regions) {
      out.send({
        contract: mesh.InstructIntent,
        data: { ...order, target: this.#toCoordinatorTime(region, order.target, now) },
        audience: layout.regions[region]!,
        subject: '', // the operation id is in the data
        priority: Math.max(2, order.priority) as 2 | 3,
      });
    }
  }

  /** Converts a local time to a coordinator's clock. */
  #toCoordinatorTime(region: number, at: Millis, now: Millis): Millis {
    return Math.round(at + this.#view.offsetMs(region, now));
  }

  /**
   * Returns the earliest T that the required share of agents can meet, including the time to decide. T is at most `maxDelayMs`
   * ahead.
   */
  #chooseTarget(rule: PhaseRule, begin: mesh.Begin, now: Millis, maxDelayMs: Millis): Millis {
    const { where } = rule;
    const isWideWindow = rule.windowMs >= WIDE_WINDOW_MS; // agents that are ready after T count too
    const share = (begin.share ?? (isWideWindow ? WIDE_WINDOW_SHARE : rule.minimum)) / 1_000;
    const classes = CLASSES.flatMap((each, i) => ((where.classes?.includes(each) ?? i !== HUMAN) ? [i] : []));
    // The lead is measured for a larger share than is required, because some agents exceed their prediction.
    const sectors = where.classes === undefined ? where.sectors : undefined;
    const measured = this.#view.leadMs(classes, sectors, Math.min(share + 0.6 * (1 - share), 0.999));
    const payloadMs = (each: number): number => PRIOR_SERVICE_MS[each]! * PRIOR_UNIT_SHARE[each]! * payloadUnits(begin)[each]!;
    const lead =
      (measured ?? Math.max(...classes.map((each) => 3 * PRIOR_SERVICE_MS[each]!))) + Math.max(...classes.map(payloadMs));
    const { treeMs } = this.#view.places;
    // A share above 99 % gets 2.3 leads, which leaves time for standby agents to fill in for those that do not reply.
    const needed =
      this.#planningMs(where, begin) + 3 * treeMs + 2 * this.#lateMs + DECIDE_EARLY + lead * (share > 0.99 ? 2.3 : 1.05);
    return now + Math.ceil(Math.min(needed, Math.max(maxDelayMs, 2 * treeMs)));
  }

  #planningMs(where: mesh.Where, begin: mesh.Begin): Millis {
    return PLANNING_MS * Math.max(0, estimateAgentCount(where, begin, this.#view.places) - PLANNED_AT_ONCE);
  }

  #decideAt({ target }: PhaseState): Millis {
    return target - this.#view.places.treeMs - DECIDE_EARLY;
  }

  /**
   * Fails over from coordinators that have sent no tally: the backup coordinators of their clusters take their part. An agent
   * that is instructed twice acts only once.
   */
  #checkFirstTallies(run: Run, current: PhaseState, now: Millis, out: Effects): void {
    const silent = [...current.asked].filter(([region]) => !hasTally(current, region));
    // Handing over is impossible if every coordinator is silent or the operation uses a sample. Resend the instruction instead,
    // since it may have been lost. A duplicate is harmless.
    if (silent.length === current.asked.size || current.order.where.sample !== undefined) {
      for (const [region, order] of silent) {
        if (region !== this.#view.own) this.#instruct([region], order, now, out);
      }
    } else if (silent.length > 0) {
      this.#handOver(
        current,
        silent.map(([region]) => region),
        now,
        out,
      );
    }
    current.stage = 'decide';
    this.#wake(run, current, Math.max(now, this.#decideAt(current)), out);
  }

  /** Asks the other live coordinators to take over the clusters of the `silent` regions for this phase. */
  #handOver(current: PhaseState, silent: readonly number[], now: Millis, out: Effects): void {
    const others = this.#view.regions(now).alive.filter((region) => !silent.includes(region));
    for (const region of silent) {
      const order = { ...current.order, stands_in_for: region };
      current.asked.set(region, order);
      this.#instruct(others, order, now, out);
    }
  }

  /** Decides shortly before T whether to go ahead, postpone T or abort. */
  #decide(run: Run, current: PhaseState, now: Millis, out: Effects): void {
    const sum = sumTallies(current);
    // Expect each pending agent to be ready with the probability `tau` that its lead was planned for.
    current.forecast = Math.round(sum.ready + (current.order.tau / 1_000) * sum.transit);
    const { treeMs } = this.#view.places;
    // T is not postponed if the caller set it, or if the window is so wide that late agents count anyway.
    const slidesMax = run.begin.target === undefined && current.rule.windowMs < WIDE_WINDOW_MS ? SLIDES_MAX : 0;
    const verdict = decideBeforeT(
      { ...sum, transit: sum.transit + sum.late }, // agents that are too late for this T could meet a later one
      {
        now,
        target: current.target,
        treeMs,
        boundMs: 1,
        slides: current.slides,
        slidesMax,
        readyAt: Math.min(sum.readyAt + treeMs + DECIDE_EARLY + 2 * this.#lateMs, current.began + current.rule.timeoutMs),
      },
      quorumRule(current.rule, sum.invited),
    );
    // An ABORT verdict is carried out only if conflicts caused it. After any other ABORT verdict, the ready agents still commit,
    // and the final quorum determines the phase's status.
    const { decision } = verdict;
    if (decision === 'ABORT' && verdict.quorum.decision === 'RESOLVE_CONFLICTS') {
      current.aborted = verdict.why;
      this.#broadcastDecision(current, 'ABORT', now, out);
      return this.#endPhase(run, current, now, out);
    }
    if (decision === 'SLIDE' && verdict.to > current.target + 1) {
      current.slides += 1;
      current.epoch += 1;
      current.target = verdict.to;
      this.#broadcastDecision(current, 'SLIDE', now, out);
      this.#wake(run, current, Math.max(now + 1, this.#decideAt(current)), out);
      return;
    }
    current.stage = 'gather';
    current.due = Math.max(sum.heardAt, current.target + current.order.window_ms) + 2 * treeMs;
    this.#wake(run, current, current.due, out);
  }

  /** Advances an operation that has a `timing`. Called after each tally and when its timer fires. */
  #advanceTimed(run: Run, current: PhaseState, now: Millis, out: Effects): void {
    const sum = sumTallies(current);
    const hasAllTallies = [...current.asked.keys()].every((region) => hasTally(current, region));
    const needed = quorumCount(current.rule, sum.invited);
    if (current.stage === 'vote') return this.#vote(run, current, hasAllTallies ? sum : null, now, out);
    const { timing, grace_ms: grace, verb } = run.begin;
    if (timing !== 'at-once') {
      const isReported = hasAllTallies && sum.unheard === 0;
      return isReported || now >= current.due
        ? this.#endPhase(run, current, now, out)
        : this.#wake(run, current, current.due, out);
    }
    // The rest handles `at-once`. First count the agents whose call may still return.
    const unfinished = sum.invited - sum.committed - sum.outside - sum.conflict - sum.abstained;
    // Once the quorum has committed, the slower agents get only the grace period or, if that is longer, as much time again as the
    // phase has taken. A grace of 0 means to stop at once.
    if (hasAllTallies && grace !== undefined && sum.committed >= needed) {
      current.due = Math.min(current.due, grace === 0 ? now : now + Math.max(grace, now - current.began));
    }
    // A question (`observe`) with a grace of 0 also stops as soon as its quorum is out of reach.
    const isQuorumUnreachable = grace === 0 && verb === 'observe' && sum.committed + unfinished < needed;
    if (now < current.due && !(hasAllTallies && (unfinished <= 0 || isQuorumUnreachable))) {
      return this.#wake(run, current, current.due, out);
    }
    const quorum = finalQuorum(current);
    // A mesh-wide broadcast (`sync`) is aborted if so many agents rejected it that the quorum is impossible.
    if (verb === 'sync' && quorum.decision !== 'PROCEED' && sum.conflict > sum.invited - needed) current.aborted = quorum.reason;
    // Abort the unfinished calls of a question or of an aborted broadcast. Other work continues until its deadline.
    if (unfinished > 0 && (verb === 'observe' || current.aborted !== '')) this.#broadcastDecision(current, 'ABORT', now, out);
    current.forecast = sum.committed;
    this.#endPhase(run, current, now, out);
  }

  /**
   * Decides a two-phase commit, which commits only if the quorum is prepared. `sum` is null until all coordinators have sent a
   * tally.
   */
  #vote(run: Run, current: PhaseState, sum: TallySum | null, now: Millis, out: Effects): void {
    const { invited = 0, ready = 0, transit = 0 } = sum ?? {};
    const needed = quorumCount(current.rule, invited);
    const choosesTarget = run.begin.timing === 'decided-open';
    const hasQuorum = ready >= needed;
    if (hasQuorum && choosesTarget) current.due = Math.min(current.due, now + Math.max(PREPARE_GRACE_MS, now - current.began));
    // When to decide:
    // - With a quorum and the caller's T: `DECIDE_WITHIN_MS` before `due`.
    // - With a quorum and an open T: as soon as no agent is in transit, or else at `due`.
    // - Without a quorum: now if it is out of reach, or else at `due`.
    const commitDecisionAt = choosesTarget ? (transit === 0 ? now : current.due) : current.due - DECIDE_WITHIN_MS;
    const decideAt = hasQuorum ? commitDecisionAt : sum !== null && ready + transit < needed ? now : current.due;
    if (now < decideAt) return this.#wake(run, current, decideAt, out);
    if (hasQuorum && choosesTarget) current.target = Math.min(current.target, now + this.#decisionLead(current.rule));
    if (!hasQuorum) current.aborted = `${ready} of ${invited} agents were prepared, but the quorum is ${needed}`;
    if (!hasQuorum && choosesTarget) current.target = now;
    current.forecast = hasQuorum ? ready : 0;
    current.stage = 'await';
    current.due = (hasQuorum ? current.target : now) + REPORT_MS;
    this.#broadcastDecision(current, hasQuorum ? 'COMMIT' : 'ABORT', now, out);
    this.#advanceTimed(run, current, now, out);
  }

  /**
   * The time from the decision to T, if the conductor chooses T. A wide commit window shows that the caller tolerates delay, so
   * the decision then gets more time to reach the hosts.
   */
  #decisionLead({ windowMs }: PhaseRule): number {
    return decisionMs(this.#view.places.treeMs) + 2 * this.#lateMs + Math.min(windowMs, DECISION_SLACK_MS_MAX);
  }

  #wake({ begin }: Run, current: PhaseState, at: Millis, out: Effects): void {
    current.wakes = at;
    out.timer(`run/${begin.operation}`, at);
  }

  #broadcastDecision(current: PhaseState, action: mesh.Turn['action'], now: Millis, out: Effects): void {
    const { id, epoch, target } = current;
    current.turnedAt = now;
    for (const [region, audience] of this.#view.places.layout.regions.entries()) {
      const data: mesh.Turn = { operation: id, epoch, action, target: this.#toCoordinatorTime(region, target, now) };
      out.send({ contract: mesh.TurnIntent, data, audience, subject: '', priority: 3 });
    }
  }

  /** Records the result of the current phase, then starts the next phase or finishes the operation. */
  #endPhase(run: Run, current: PhaseState, now: Millis, out: Effects): void {
    const { begin, strategy, phases } = run;
    const { whys, answers, unheard, outside, ...counted } = sumTallies(current);
    const { invited, ready, conflict, transit, late, abstained, committed, extra } = counted;
    const sum = { invited, ready, conflict, transit, late, abstained, committed, extra };
    const quorum = finalQuorum(current);
    // The `priority-first` strategy, which ends as COMPLETE, has one phase per class. Such a phase succeeds if it has no agents,
    // because not every target has agents of every class.
    const isEmpty = invited === 0 && strategy.endsAs === 'COMPLETE';
    const status = isEmpty
      ? 'SUCCESS'
      : current.aborted !== ''
        ? 'ABORTED'
        : quorum.decision === 'PROCEED'
          ? 'SUCCESS'
          : 'PARTIAL';
    const outcomes = isTwoPhase(begin) ? sumOfOutcomes(current.tallies.values()) : null;
    phases.push({
      name: current.rule.name,
      status,
      target: current.target,
      took_ms: now - current.began,
      minimum: Math.round(1_000 * quorumShare(current.rule, invited)),
      ...sum,
      forecast: current.forecast,
      ...(outcomes === null ? {} : { outcomes }),
      why: [current.aborted || (status === 'SUCCESS' ? '' : quorum.reason), ...whys].filter((each) => each !== '').join('; '),
    });
    // A pipeline reports only the answer of its last stage.
    if (begin.strategy === 'pipeline' && answers.length > 0) run.answers.clear();
    for (const { answer, count, example } of answers) {
      const known = run.answers.get(answer);
      if (known !== undefined) known.count += count;
      else if (run.answers.size < ANSWERS_MAX) run.answers.set(answer, { count, example });
    }
    run.current = null;
    if (begin.strategy === 'pipeline' && status === 'SUCCESS' && phases.length < strategy.phases.length) {
      run.carried = this.#view.stageAnswer === undefined ? (answers[0]?.answer ?? '') : this.#view.stageAnswer(current.id);
      const why = `the answer of ${current.rule.name} is larger than 256 KiB, the most that a stage can pass on`;
      if (run.carried === null) return this.#finish(run, 'PARTIAL', why, quorum, now, out);
    }
    if (status !== 'SUCCESS') {
      // Advise with the causes that the coordinators reported (`whys`). If more agents missed the window than abstained, infer
      // the cause from the counts instead.
      const known = outside > abstained ? [] : whys;
      const decision = status === 'ABORTED' ? 'RESOLVE_CONFLICTS' : quorum.decision; // only conflicts cause an abort
      const advice =
        outcomes === null
          ? known.join('; ') || failureAdvice(decision, { ...sum, unheard, outside }, current)
          : [...whys, current.aborted || outcomeText(outcomes, outside, current.order.window_ms)].join('; ');
      run.advice.push(strategy.phases.length === 1 ? advice : `${current.rule.name}: ${advice}`);
    }
    // An aborted two-phase operation with a single phase has committed nothing, so it ends as ABORTED rather than PARTIAL.
    const isCleanAbort = outcomes !== null && status === 'ABORTED' && strategy.phases.length === 1;
    const failsAs = status === 'SUCCESS' ? null : isCleanAbort ? 'ABORTED' : strategy.failsAs[phases.length - 1]!;
    if (failsAs === null && phases.length < strategy.phases.length) {
      if (!this.#view.isFrozen('mesh')) return this.#startPhase(run, now, out);
      return this.#finish(
        run,
        'PARTIAL',
        `the mesh was frozen after phase ${current.rule.name}; thaw it and retry`,
        quorum,
        now,
        out,
      );
    }
    this.#finish(run, failsAs ?? strategy.endsAs, run.advice.join('; '), quorum, now, out);
  }

  #finish(
    run: Run,
    status: mesh.Result['status'],
    why: string,
    quorum: ReturnType<typeof trinaryQuorum>,
    now: Millis,
    out: Effects,
  ): void {
    const { begin, phases, answers } = run;
    if (estimateAgentCount(begin.where ?? {}, begin, this.#view.places) > this.#view.places.topology.agents / 2) {
      this.lastCascadeAt = now;
    }
    this.counts[status === 'SUCCESS' || status === 'COMPLETE' ? 'done' : 'failed'] += 1;
    this.#runs.delete(begin.operation);
    out.timer(`run/${begin.operation}`, null);
    this.#sendResult(begin.operation, run.asker, { status, why, tookMs: now - run.startedAt, quorum, phases, answers }, out);
    if (this.#waiting.length > 0) this.startQueued(now, out);
  }

  #sendResult(operation: string, caller: string, result: ResultFields, out: Effects): void {
    const { status, why, tookMs, quorum, phases = [], answers = [] } = result;
    const data: mesh.Result = {
      operation,
      status,
      recommendation: why,
      took_ms: tookMs,
      phases: [...phases],
      decision: quorum?.decision ?? 'RETRY',
      confidence: Math.round(1e3 * (quorum?.confidence ?? 0)),
      answers: [...answers]
        .map(([answer, each]) => ({
          answer,
          ...each,
        }))
        .toSorted((a, b) => b.count - a.count),
    };
    // If this result rejects a request with a duplicate id, leave the records alone: they belong to the pending operation.
    if (!this.#isPending(operation)) {
      out.put('run', operation, null);
      out.put('result', operation, data);
    }
    if (caller !== '') out.send({ contract: mesh.ResultEvent, data, audience: caller, subject: operation });
  }
}

interface ResultFields {
  readonly status: mesh.Result['status'];
  readonly why: string;
  readonly tookMs: number;
  readonly quorum?: ReturnType<typeof trinaryQuorum>;
  readonly phases?: readonly mesh.Phase[];
  readonly answers?: Iterable<readonly [string, { readonly count: number; readonly example: number }]>;
}

/** The default half-width of the commit window around T. */
export const WINDOW_MS = 50;
/** The window of a gather, where the caller needs the answers rather than an exact instant. */
const ANSWER_WINDOW_MS = 500;
/** The window of a single-agent task, which needs time to finish its work. */
const TASK_WINDOW_MS = 25_000;
/** With a window of at least `WIDE_WINDOW_MS`, T is chosen so that this share of the agents is ready, in thousandths. */
const WIDE_WINDOW_SHARE = 900;

/**
 * Returns the phases of an operation's strategy: which agents each invites, and what its failure means. The numbers passed to
 * `phase` are defaults: the share that must commit in thousandths, the timeout, and the window in milliseconds.
 */
export function resolveStrategy(begin: Pick<mesh.Begin, 'strategy'> & Partial<mesh.Begin>): Strategy {
  const { where = {}, needs, minimum, timeout_ms: timeout, window_ms: window } = begin;
  const phase = (name: string, more: mesh.Where, defaultMinimum: number, timeoutMs: number, windowMs = WINDOW_MS): PhaseRule => ({
    name,
    where: {
      ...where,
      ...more,
    },
    needs,
    minimum: minimum ?? defaultMinimum,
    quorum: begin.quorum,
    windowMs: window ?? windowMs,
    // The default timeout grows by as much as the caller widened the window, so that the time available before T stays the same.
    timeoutMs: timeout ?? timeoutMs + Math.max(0, (window ?? 0) - windowMs),
  });
  switch (begin.strategy) {
    case 'gather':
      return { phases: [phase('agents', {}, 950, 5_000, ANSWER_WINDOW_MS)], failsAs: ['PARTIAL'], endsAs: 'SUCCESS' };
    case 'pipelined':
      return { phases: [phase('agents', {}, 950, 5_000)], failsAs: ['PARTIAL'], endsAs: 'SUCCESS' };
    case 'parallel':
      return { phases: [phase('agents', {}, 900, 5_000, 1_000)], failsAs: ['PARTIAL'], endsAs: 'SUCCESS' };
    case 'wave':
      return {
        phases: [
          phase('coordinators', { role: 'coordinator' }, 980, 1_000, 200),
          phase('leads', { role: 'lead' }, 950, 1_000, 200),
          phase('agents', { role: 'member' }, 950, 2_000, 200),
        ],
        failsAs: ['FAILED_AT_SECTOR', 'PARTIAL', 'PARTIAL'],
        endsAs: 'SUCCESS',
      };
    case 'priority-first': {
      const order = [
        ['D', 990],
        ['C', 980],
        ['B', 950],
        ['A', 900],
        ['E', 850],
      ] as const;
      const phases = order.map(([each, defaultMinimum]) => phase(`class ${each}`, { classes: [each] }, defaultMinimum, 5_000));
      return { phases, failsAs: phases.map(() => null), endsAs: 'COMPLETE' };
    }
    case 'direct': {
      const sample = where.agents === undefined && where.sample === undefined ? { sample: 1 } : {};
      return { phases: [phase('agent', sample, 1_000, 30_000, TASK_WINDOW_MS)], failsAs: ['PARTIAL'], endsAs: 'SUCCESS' };
    }
    case 'pipeline': {
      const stages = begin.stages ?? [];
      const phases = stages.map((each, i) => ({
        ...phase(`stage ${i + 1}`, { sample: 1 }, 1_000, 30_000, TASK_WINDOW_MS),
        needs: each,
      }));
      return { phases, failsAs: phases.map(() => 'PARTIAL' as const), endsAs: 'SUCCESS' };
    }
  }
}

/** Returns an error if the request has an option that its strategy would ignore, otherwise null. */
function strategyOptionError(begin: mesh.Begin): string | null {
  const { strategy, where = {}, needs, stages, target } = begin;
  if (strategy === 'pipeline' && stages === undefined) return 'a pipeline needs `stages`: one capability per stage, in order';
  if (strategy !== 'pipeline' && stages !== undefined) return `\`stages\` requires the pipeline strategy, not ${strategy}`;
  if (strategy === 'pipeline' && needs !== undefined) return 'a pipeline takes its capabilities from `stages`; do not set others';
  const isOrdered = strategy === 'wave' || strategy === 'priority-first';
  if (isOrdered && (needs !== undefined || Object.keys(where).some((each) => each !== 'sectors'))) {
    return `${strategy} can address only the whole mesh or whole sectors; use parallel for other targets`;
  }
  const { length } = resolveStrategy(begin).phases;
  if (target !== undefined && length > 1) {
    return `${strategy} has ${length} phases with separate target times; omit the target time`;
  }
  return null;
}

/** Whether the operation runs on one agent at a time. */
function isTask({ strategy }: Pick<mesh.Begin, 'strategy'>): boolean {
  return strategy === 'direct' || strategy === 'pipeline';
}

/** The quorum as a number of agents. The caller's `quorum` is either a `count` or a share in millionths (`ppm`). */
function quorumCount({ minimum, quorum }: PhaseRule, invited: number): number {
  return Math.max(1, quorum?.count ?? Math.ceil(((quorum?.ppm ?? 1_000 * minimum) * invited) / 1e6));
}

function quorumShare({ minimum, quorum }: PhaseRule, invited: number): number {
  if (quorum?.count !== undefined) return Math.min(1, quorum.count / Math.max(1, invited));
  return (quorum?.ppm ?? 1_000 * minimum) / 1e6;
}

/**
 * Returns the limits for `trinaryQuorum`, as shares of the invited agents: the least that must be ready, and the most that may be
 * in conflict or in transit.
 */
function quorumRule(rule: PhaseRule, invited: number): QuorumRule {
  if (rule.quorum === undefined) return { readyMin: rule.minimum / 1_000, conflictMax: 0.05, transitMax: 0.1 };
  const readyMin = (quorumCount(rule, invited) - 0.5) / Math.max(1, invited); // minus half an agent, to absorb rounding errors
  return { readyMin, conflictMax: Math.max(0, 1 - readyMin), transitMax: 1 };
}

function outcomeText({ committed, missed, failed, unknown }: mesh.Outcomes, outside: number, windowMs: number): string {
  const late = `${outside} of them more than ${windowMs} ms from the target time`;
  return `${committed} agents committed (${late}), ${missed} missed it, ${failed} failed and ${unknown} did not report; check before you retry`;
}

/** Estimates how many agents the operation addresses, for the limits of the mesh's mode. */
function estimateAgentCount(where: mesh.Where, begin: mesh.Begin, { topology }: MeshPlacement): number {
  const { agentsPerCluster, clustersPerSector, sectors } = topology.shape;
  let size = topology.agents;
  if (where.classes !== undefined) {
    const counts = new Float64Array(CLASSES.length);
    for (let agent = 0; agent < topology.agents; agent += 1) counts[topology.classOf[agent]!]! += 1;
    size = CLASSES.reduce((sum, each, i) => sum + (where.classes!.includes(each) ? counts[i]! : 0), 0);
  }
  if (where.sectors !== undefined) {
    size = Math.min(size, where.sectors.filter((sector) => sector < sectors).length * clustersPerSector * agentsPerCluster);
  }
  if (where.clusters !== undefined) {
    size = Math.min(size, where.clusters.filter((cluster) => cluster < topology.clusters).length * agentsPerCluster);
  }
  if (where.agents !== undefined) size = Math.min(size, where.agents.filter((agent) => agent < topology.agents).length);
  if (where.role !== undefined) size = Math.min(size, where.role === 'lead' ? topology.clusters : sectors);
  if (where.sample !== undefined) size = Math.min(size, where.sample);
  return isTask(begin) ? Math.min(size, Math.max(1, where.agents?.length ?? 1)) : size;
}

/** Evaluates the final quorum: the agents that committed, out of all that were invited. */
function finalQuorum(current: PhaseState): ReturnType<typeof trinaryQuorum> {
  const { invited, committed, conflict, late, abstained } = sumTallies(current);
  // Clamp at zero, because an agent that was planned as late may have committed after all.
  const transit = Math.max(0, invited - committed - conflict - late - abstained);
  const tally = { invited, ready: committed, conflict: Math.min(conflict, invited - committed), transit };
  return trinaryQuorum(tally, quorumRule(current.rule, invited));
}

function parseOperationId(phase: string): string {
  return phase.slice(0, phase.lastIndexOf('#'));
}

type TallySum = Omit<mesh.Phase, 'name' | 'status' | 'target' | 'took_ms' | 'minimum' | 'forecast' | 'why'> & {
  readonly readyAt: Millis;
  readonly heardAt: Millis;
  readonly unheard: number;
  readonly outside: number;
  readonly whys: readonly string[];
  readonly answers: readonly { readonly answer: string; readonly count: number; readonly example: number }[];
};

function hasTally({ tallies }: PhaseState, region: number): boolean {
  for (const { coordinator } of tallies.values()) if (coordinator === region) return true;
  return false;
}

/**
 * Adds up the latest tallies. A tally's `coordinator` is the region that it counts, and `by` is its sender. After a failover, a
 * region is counted by its own coordinator or by its substitutes, never both.
 */
function sumTallies({ tallies }: PhaseState): TallySum {
  const sum = { invited: 0, ready: 0, conflict: 0, transit: 0, late: 0, abstained: 0, committed: 0, extra: 0 };
  let readyAt = 0;
  let heardAt = 0;
  let unheard = 0;
  let outside = 0;
  const whys = new Set<string>();
  const answers: mesh.Tally['answers'] & {} = [];
  /** By region: the totals of the substitutes, the other coordinators that took over its clusters. */
  const substituteTotals = new Map<number, { invited: number; reached: number }>();
  const reachedBy = ({ ready, committed }: mesh.Tally): number => ready + committed;
  for (const tally of tallies.values()) {
    if (tally.by === tally.coordinator) continue;
    const { invited, reached } = substituteTotals.get(tally.coordinator) ?? { invited: 0, reached: 0 };
    substituteTotals.set(tally.coordinator, { invited: invited + tally.invited, reached: reached + reachedBy(tally) });
  }
  for (const tally of tallies.values()) {
    // If a coordinator that was presumed lost reports after all, use its own tally unless its substitutes reached more agents.
    const own = tallies.get(`${tally.coordinator}/${tally.coordinator}`);
    const { invited, reached } = substituteTotals.get(tally.coordinator) ?? { invited: 0, reached: 0 };
    const usesOwnTally = own !== undefined && reachedBy(own) >= reached;
    if (usesOwnTally !== (tally === own)) {
      // Skip this tally. If it is the region's own, it may have invited more agents than the substitutes did. Those still count,
      // as in transit.
      const uncovered = tally === own ? Math.max(0, own.invited - invited) : 0;
      sum.invited += uncovered;
      sum.transit += uncovered;
      continue;
    }
    for (const key of Object.keys(sum) as (keyof typeof sum)[]) sum[key] += tally[key];
    readyAt = Math.max(readyAt, tally.ready_at);
    heardAt = Math.max(heardAt, tally.heard_at);
    unheard += tally.unheard ?? 0;
    outside += tally.outside ?? 0;
    if (tally.why !== undefined) whys.add(tally.why);
    if (tally.answers !== undefined) answers.push(...tally.answers);
  }
  return { ...sum, readyAt, heardAt, unheard, outside, whys: [...whys], answers };
}

/** Infers the main cause of a failed phase from its counts, and returns advice for the user. */
function failureAdvice(
  decision: 'PROCEED' | 'WAIT' | 'RESOLVE_CONFLICTS' | 'RETRY',
  {
    invited,
    late,
    abstained,
    conflict,
    transit,
    unheard,
    outside,
  }: Pick<TallySum, 'invited' | 'late' | 'abstained' | 'conflict' | 'transit' | 'unheard' | 'outside'>,
  { rule, order }: PhaseState,
): string {
  if (invited === 0) return 'no agent was selected; check the capability and `skein status mesh`';
  const isRejected = order.timing === 'at-once' && conflict > 0 && conflict > invited - quorumCount(rule, invited);
  if (decision === 'RESOLVE_CONFLICTS' || isRejected) {
    return `${conflict} of ${invited} agents rejected it; see \`skein mesh conflicts\``;
  }
  if (quorumCount(rule, invited) > invited) {
    return `the quorum is ${quorumCount(rule, invited)} agents, but only ${invited} were selected`;
  }
  if (order.timing === 'at-once' && transit + outside > abstained) {
    const check = order.verb === 'act' ? 'check for partial work, then ' : '';
    return `${transit + outside} of ${invited} agents did not finish within ${order.window_ms} ms; ${check}retry with a longer time limit`;
  }
  if (order.window_ms >= WIDE_WINDOW_MS && transit + late > abstained) {
    return 'an agent is still working on it (see `skein top`); a retry would run it twice';
  }
  const largestCount = Math.max(late, abstained, conflict, transit, unheard, outside);
  if (outside > 0 && outside === largestCount) {
    return `${outside} of ${invited} agents committed more than ${order.window_ms} ms from the target time; the machine may be busy, so retry or use a larger window`;
  }
  if (unheard > 0 && unheard === largestCount) {
    return `${unheard} of ${invited} agents were ready but did not report within ${rule.timeoutMs} ms; they have probably committed, so check before you retry`;
  }
  switch (decision) {
    case 'PROCEED':
      return '';
    case 'RETRY':
    case 'WAIT':
      if (transit > Math.max(late, abstained)) {
        return `${transit} of ${invited} agents were still working at the target time; wait for them, or set a later time`;
      }
      return abstained > late
        ? `${abstained} of ${invited} agents are offline or behind an open circuit breaker; heal them, then retry`
        : `${late} of ${invited} agents could not be ready in time; retry with a later target time`;
  }
}
