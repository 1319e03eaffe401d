/**
 * Simulated activities in virtual time. An activity is a generator. Each `yield` is a named point
 * between two of its effects, where a crash, a cancellation or a deadline can strike.
 *
 * While the host lives, each start has exactly one outcome. If the host crashes, the outcome is
 * lost. The activity then either stops, or continues for some steps as an *orphan*.
 */
import { type Millis, HighChurnMap, type Random } from '../../core/kernel/index.ts';
import type { Activities, ActivityRequest, ActivityOutcome } from '../../core/ports/index.ts';
import type { Scheduled, Timeline } from './timeline.ts';

/** A point inside an activity. `at` names it, and the next step happens `wait` ms later. */
export interface ActivityStep {
  readonly at: string;
  readonly wait: Millis;
}

export interface SimActivityContext {
  readonly request: ActivityRequest;
  /** A random stream for this start only. A rerun gets a different one. */
  readonly random: Random;
}

export interface SimActivity<P = never, R = unknown> {
  /** `finally` blocks run if the activity is stopped from outside. */
  run(payload: P, context: SimActivityContext): Generator<ActivityStep, ActivityOutcome<R>, void>;
  /**
   * Whether the activity can keep running as an orphan after its host crashes. False for programs
   * that the process supervisor kills with the host.
   */
  readonly orphan: boolean;
}

export interface SimActivitiesOptions {
  readonly timeline: Timeline;
  readonly random: Random;
  /** The activities by name. */
  readonly table: ReadonlyMap<string, SimActivity>;
  /**
   * The host's clock, against which deadlines are measured. Default: the simulation's virtual time.
   */
  readonly now?: () => Millis;
  /** The longest delay between an activity's end and the delivery of its outcome. */
  readonly resultDelayMax?: () => Millis;
  /** The probability that a started activity gets an injected failure. */
  readonly activityFailed?: () => number;
  /** The probability that an orphan takes each further step. */
  readonly orphanStep?: () => number;
  /** Called at each named point while the host lives. Returns false if the host crashed there. */
  readonly reaches?: (request: ActivityRequest, step: string) => boolean;
}

interface Running {
  readonly request: ActivityRequest;
  readonly steps: Generator<ActivityStep, ActivityOutcome, void>;
  /** Receives the outcome. Null once the host has crashed. */
  done: ((outcome: ActivityOutcome) => void) | null;
  /** Steps until an injected failure, or -1 for none. */
  failIn: number;
  /** Set once the activity has ended, while its outcome is being delivered. */
  outcome: ActivityOutcome | null;
  orphan: boolean;
  cancelling: boolean;
  next: Scheduled | null;
  deadline: Scheduled | null;
}

const CANCEL_LATENCY_MAX: Millis = 2000; // models SIGTERM, a grace period and SIGKILL

export class SimActivities implements Activities {
  readonly #timeline: Timeline;
  readonly #random: Random;
  readonly #activitiesByName: ReadonlyMap<string, SimActivity>;
  readonly #now: () => Millis;
  readonly #resultDelayMax: () => Millis;
  readonly #activityFailed: () => number;
  readonly #orphanStep: () => number;
  readonly #survivesPoint: (request: ActivityRequest, step: string) => boolean;
  readonly #running = new HighChurnMap<Running, true>();
  /**
   * How often each idempotency key was started. The key and the count seed the random stream of
   * each start, so that other activities cannot affect that stream.
   */
  readonly #starts = new Map<string, number>();

  constructor(options: SimActivitiesOptions) {
    this.#timeline = options.timeline;
    this.#random = options.random;
    this.#activitiesByName = options.table;
    this.#now = options.now ?? (() => options.timeline.now);
    this.#resultDelayMax = options.resultDelayMax ?? (() => 1);
    this.#activityFailed = options.activityFailed ?? (() => 0);
    this.#orphanStep = options.orphanStep ?? (() => 0);
    this.#survivesPoint = options.reaches ?? (() => true);
  }

  /** The number of activities that their host is still waiting for. */
  get waiting(): number {
    let count = 0;
    for (const running of this.#running.keys()) if (!running.orphan) count += 1;
    return count;
  }

  /** Counts the running activities of this name, excluding orphans and those being cancelled. */
  runningCount(name: string): number {
    let count = 0;
    for (const { request, orphan, cancelling, outcome } of this.#running.keys()) {
      if (request.name === name && !orphan && !cancelling && outcome === null) count += 1;
    }
    return count;
  }

  start(request: ActivityRequest, done: (outcome: ActivityOutcome) => void): void {
    const activity = this.#activitiesByName.get(request.name);
    const starts = (this.#starts.get(request.idempotencyKey) ?? 0) + 1;
    this.#starts.set(request.idempotencyKey, starts);
    const random = this.#random.stream(`${request.idempotencyKey}/${starts}`);
    const running: Running = {
      request,
      steps:
        activity === undefined
          ? unknownActivity(request)
          : activity.run(request.payload as never, { request, random }),
      done,
      failIn: random.chance(this.#activityFailed()) ? random.below(5) : -1,
      outcome: null,
      orphan: false,
      cancelling: false,
      next: null,
      deadline: null,
    };
    this.#running.set(running, true);
    running.next = this.#timeline.after(1, () => this.#advance(running));
    if (request.deadline !== null) {
      running.deadline = this.#timeline.after(Math.max(1, request.deadline - this.#now()), () =>
        this.#end(running, {
          status: 'timed-out',
          detail: `${request.name} ${request.key} reached its deadline`,
        }),
      );
    }
  }

  cancel(actor: string, key: string, fence: number): void {
    for (const running of this.#running.keys()) {
      const { request } = running;
      if (
        running.orphan ||
        request.actor !== actor ||
        request.key !== key ||
        request.fence !== fence
      ) {
        continue;
      }
      running.cancelling = true;
      // Killing takes time, so the activity may finish first.
      this.#timeline.after(1 + this.#random.below(CANCEL_LATENCY_MAX), () =>
        this.#end(running, { status: 'cancelled', detail: `${request.name} ${key} was cancelled` }),
      );
    }
  }

  /**
   * Simulates a host crash. No outcome is delivered any more, and activities may continue for a
   * while as orphans.
   */
  crash(): void {
    for (const running of this.#running.keys()) {
      running.done = null;
      running.deadline?.cancel();
      const lingers =
        running.outcome === null &&
        this.#activitiesByName.get(running.request.name)?.orphan === true;
      running.orphan = true;
      if (!lingers || !this.#random.chance(this.#orphanStep())) this.#kill(running);
    }
  }

  /** Kills all orphans, as a host does when it restarts. */
  reap(): void {
    for (const running of this.#running.keys()) if (running.orphan) this.#kill(running);
  }

  /**
   * Runs an activity to its next `yield` and schedules the step after it. An injected failure
   * strikes when `failIn` reaches 0, or replaces the result if the activity finishes sooner.
   */
  #advance(running: Running): void {
    running.next = null;
    if (running.failIn === 0 && !running.orphan) {
      this.#end(running, {
        status: 'failed',
        retryable: true,
        detail: `${running.request.name} lost its process`,
      });
      return;
    }
    if (running.failIn > 0) running.failIn -= 1;
    const step = running.steps.next();
    if (step.done === true) {
      const failed: ActivityOutcome = {
        status: 'failed',
        retryable: true,
        detail: `${running.request.name} lost its result`,
      };
      this.#end(running, running.failIn >= 0 && !running.orphan ? failed : step.value);
      return;
    }
    if (running.orphan) {
      if (!this.#random.chance(this.#orphanStep())) this.#kill(running);
      else running.next = this.#timeline.after(step.value.wait, () => this.#advance(running));
      return;
    }
    running.next = this.#timeline.after(step.value.wait, () => this.#advance(running));
    // The host may crash here. The result is not needed, because `crash` deals with this activity.
    this.#survivesPoint(running.request, step.value.at);
  }

  /**
   * Ends an activity, unless it has an outcome already. The outcome is delivered after a delay,
   * during which the host may crash.
   */
  #end(running: Running, outcome: ActivityOutcome): void {
    if (running.outcome !== null || !this.#running.has(running)) return;
    running.outcome = outcome;
    running.next?.cancel();
    running.deadline?.cancel();
    running.steps.return({ status: 'cancelled', detail: 'ended from outside' });
    if (running.orphan) {
      this.#running.delete(running);
      return;
    }
    running.next = this.#timeline.after(this.#random.below(this.#resultDelayMax()), () => {
      this.#running.delete(running);
      running.done?.(outcome);
    });
  }

  #kill(running: Running): void {
    running.next?.cancel();
    running.steps.return({ status: 'cancelled', detail: 'killed with its host' });
    this.#running.delete(running);
  }
}

// oxlint-disable-next-line require-yield -- it fails before its first step
function* unknownActivity(
  request: ActivityRequest,
): Generator<ActivityStep, ActivityOutcome, void> {
  return { status: 'failed', retryable: false, detail: `unknown activity ${request.name}` };
}
