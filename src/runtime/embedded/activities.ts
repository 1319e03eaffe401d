/**
 * Runs activity functions (slow or external work that an actor requests) and reports exactly one
 * outcome for each, in a later turn of the event loop. The result, a cancellation or the deadline
 * decides the outcome, whichever comes first. After a cancellation or timeout, the outcome is
 * delayed until the function has stopped, for at most `graceMs`, so that its workspace and
 * concurrency slot are free when the actor sees the outcome. Policy is checked elsewhere.
 */
import {
  assert,
  copyJson,
  errorMessage,
  type Millis,
  HighChurnMap,
} from '../../core/kernel/index.ts';
import type { Activities, ActivityRequest, ActivityOutcome } from '../../core/ports/index.ts';
import { Bulkhead } from '../../core/structures/bulkhead.ts';
import {
  ActivityError,
  type ActivityFunction,
  type ActivityIo,
  rejectOnInterruption,
  InterruptedError,
} from './activity.ts';
import type { Blobs } from './blobs.ts';
import { callAt, embeddedClock } from './clock.ts';
import type { Exec } from './exec.ts';
import type { PureThread } from './pure.ts';

// Per activity name; only a safety net, because a run's actor limits its processes itself.
const DEFAULT_CONCURRENCY = 64;
const QUEUE_MAX = 4096; // per activity name; twice the number of tasks in the largest plan
const OUTCOME_BYTES_MAX = 1024 * 1024; // enough for a probe result that lists 500 tasks
const DETAIL_CHARS_MAX = 4096;
const GRACE_MS = 10_000; // the process supervisor needs 5 s to kill a group that ignores SIGTERM

export type ActivityTable = Readonly<Record<string, ActivityFunction<never, unknown>>>;

export interface ActivitiesOptions {
  /** The activity functions by name. */
  readonly table: ActivityTable;
  readonly exec: Exec;
  readonly blobs: Blobs;
  /**
   * The worker thread that runs activities of kind `pure`, which only compute. If there is no such
   * thread, they are looked up in `table` like any other activity.
   */
  readonly pure?: PureThread;
  /** Maximum concurrency by activity name. Default: 64. */
  readonly atOnce?: Readonly<Record<string, number>>;
  /** Whether a request goes ahead of those that wait for a slot. */
  readonly isUrgent?: (request: ActivityRequest) => boolean;
  /** Host time, for deadlines. */
  readonly now?: () => Millis;
  readonly graceMs?: number;
  /** The largest result, in bytes of JSON. Default: 1 MiB. */
  readonly resultBytesMax?: number;
}

/** One execution of an activity, from its request until its outcome is reported through `done`. */
interface Attempt {
  readonly request: ActivityRequest;
  readonly done: (outcome: ActivityOutcome) => void;
  readonly abort: AbortController;
  deadline: Millis | null;
  /** Cancels the deadline timer. */
  disarm: () => void;
  /**
   * Starts the grace period, in which the function may still stop by itself. Non-null only while
   * the function is running.
   */
  onStop: (() => void) | null;
  /** Set once the outcome has been reported. */
  isOver?: true;
  /**
   * The outcome fixed by a cancellation, a timeout or a rejection, possibly before the function has
   * stopped.
   */
  decided: ActivityOutcome | null;
  /**
   * The host can start the same activity again after reloading its state. That new attempt waits
   * here until this one has stopped.
   */
  successor: Attempt | null;
}

export function embeddedActivities(options: ActivitiesOptions): Activities {
  const clock = embeddedClock();
  const now = options.now ?? ((): Millis => clock.now());
  const exec = rejectOnInterruption(options.exec);
  const activeAttempts = new HighChurnMap<string, Attempt>();
  /**
   * One bulkhead (a concurrency limit with a queue) per name, so that an activity that hangs cannot
   * starve the others.
   */
  const bulkheads = new Map<string, Bulkhead<Attempt>>();

  const getBulkhead = (name: string): Bulkhead<Attempt> => {
    let bulkhead = bulkheads.get(name);
    if (bulkhead === undefined) {
      bulkheads.set(
        name,
        (bulkhead = new Bulkhead(() => options.atOnce?.[name] ?? DEFAULT_CONCURRENCY, QUEUE_MAX)),
      );
    }
    return bulkhead;
  };

  // Reports the outcome, and lets a waiting restart of the same activity proceed.
  const finish = (attempt: Attempt, outcome: ActivityOutcome): void => {
    attempt.disarm();
    attempt.isOver = true;
    if (attempt.successor === null) activeAttempts.delete(attemptKey(attempt.request));
    else admit(attempt.successor);
    attempt.done(outcome);
  };

  // Queues an attempt, or ends it at once if its activity is unknown or the queue is full.
  const admit = (attempt: Attempt): void => {
    const { name, kind } = attempt.request;
    const known =
      Object.hasOwn(options.table, name) || (kind === 'pure' && options.pure !== undefined);
    attempt.decided ??= known
      ? getBulkhead(name).enqueue(attempt, options.isUrgent?.(attempt.request))
        ? null
        : queueFullOutcome(name)
      : unknownActivityOutcome(options.table, name);
    if (attempt.decided === null) startQueued(name);
    else setImmediate(finish, attempt, attempt.decided);
  };

  /** Ends an attempt early with the given outcome, unless its outcome is already decided. */
  const stop = (attempt: Attempt, outcome: ActivityOutcome): void => {
    if (attempt.decided !== null) return;
    attempt.decided = outcome;
    attempt.disarm();
    if (bulkheads.get(attempt.request.name)?.removeWaiting(attempt) === true) {
      return void setImmediate(finish, attempt, outcome);
    }
    attempt.onStop?.();
    attempt.abort.abort();
  };

  const setDeadline = (attempt: Attempt, deadline: Millis | null): void => {
    if (attempt.decided !== null || attempt.isOver === true) return;
    const isPostponed =
      deadline !== null && attempt.deadline !== null && deadline >= attempt.deadline;
    attempt.deadline = deadline;
    // An activity may postpone its deadline often, as a handler does with each step. The timer is
    // then left in place, and re-arms itself when it fires.
    if (!isPostponed) startDeadlineTimer(attempt);
  };

  const startDeadlineTimer = (attempt: Attempt): void => {
    const { deadline, request } = attempt;
    attempt.disarm();
    if (deadline === null) return;
    attempt.disarm = callAt(now, deadline, () => {
      if (attempt.deadline !== deadline) return startDeadlineTimer(attempt);
      const detail = `${request.name} of ${request.key} did not finish by its deadline ${new Date(deadline).toJSON()}`;
      stop(attempt, { status: 'timed-out', detail });
    });
  };

  const startQueued = (name: string): void => {
    const bulkhead = getBulkhead(name);
    for (let attempt = bulkhead.enter(); attempt !== null; attempt = bulkhead.enter()) {
      const entered = attempt;
      run(entered, (outcome) => {
        bulkhead.leave();
        // Deferred, so that an exception in the host does not reject the function's promise.
        setImmediate(finish, entered, outcome);
        startQueued(name);
      });
    }
    if (bulkhead.isEmpty) bulkheads.delete(name);
  };

  // Calls the activity's function. `settle` is called once: when the function ends, or when the
  // grace period expires.
  const run = (attempt: Attempt, settle: (outcome: ActivityOutcome) => void): void => {
    const { request, abort } = attempt;
    const io: ActivityIo = {
      idempotencyKey: request.idempotencyKey,
      signal: abort.signal,
      exec,
      blobs: options.blobs,
      renew: (ms) => setDeadline(attempt, ms === Infinity ? null : now() + ms),
    };
    const { pure } = options;
    const perform =
      request.kind === 'pure' && pure !== undefined
        ? (payload: unknown): Promise<unknown> => pure.run(request.name, payload)
        : (options.table[request.name] as ActivityFunction<unknown, unknown>);
    let grace: NodeJS.Timeout | undefined;
    const end = (outcome: ActivityOutcome | null): void => {
      // The attempt already ended when its grace period expired.
      if (attempt.onStop === null) return;
      attempt.onStop = null;
      clearTimeout(grace);
      settle(attempt.decided ?? outcome!);
    };
    // Naming the function before it is assigned saves memory. If a function literal is assigned
    // directly to a property, V8 allocates it in the old generation of the heap, where it would
    // keep the attempt from being collected early.
    const startGrace = (): void =>
      void (grace = setTimeout(end, options.graceMs ?? GRACE_MS, null));
    attempt.onStop = startGrace;
    const call = async (): Promise<void> => {
      let outcome: ActivityOutcome | null = null;
      try {
        if (attempt.decided === null) {
          outcome = resultToOutcome(
            request.name,
            await perform(request.payload, io),
            options.resultBytesMax,
          );
        }
      } catch (error) {
        outcome = errorToOutcome(error);
      }
      end(outcome);
    };
    // Start each function in its own event loop turn, so that the host can handle inputs between
    // several starts.
    setImmediate(() => void call());
  };

  return {
    start(request, done) {
      const key = attemptKey(request);
      const earlier = activeAttempts.get(key);
      if (earlier?.decided === null) {
        assert(
          false,
          `activity ${request.name} of ${request.actor}/${request.key} is already running with fence ${request.fence}`,
        );
      }
      const attempt: Attempt = {
        request,
        done,
        abort: new AbortController(),
        deadline: null,
        disarm: () => {},
        onStop: null,
        decided: null,
        successor: null,
      };
      activeAttempts.set(key, attempt);
      if (earlier === undefined) admit(attempt);
      else earlier.successor = attempt;
      setDeadline(attempt, request.deadline);
    },
    cancel(actor, key, fence) {
      const attempt = activeAttempts.get(attemptKey({ actor, key, fence }));
      if (attempt !== undefined) {
        stop(attempt, { status: 'cancelled', detail: 'stopped before it finished' });
      }
    },
  };
}

/** Identifies an attempt by its actor, the activity's key and its fencing token. */
function attemptKey({
  actor,
  key,
  fence,
}: {
  readonly actor: string;
  readonly key: string;
  readonly fence: number;
}): string {
  return `${actor}\0${key}\0${fence}`;
}

function unknownActivityOutcome(table: ActivityTable, name: string): ActivityOutcome {
  const detail = `unknown activity "${name}"; available activities: ${Object.keys(table).join(', ')}`;
  return { status: 'failed', retryable: false, detail };
}

function queueFullOutcome(name: string): ActivityOutcome {
  const detail = `the queue of activity ${name} is full (${QUEUE_MAX} waiting): try again later`;
  return { status: 'refused', refusal: { reason: 'overloaded', detail } };
}

function resultToOutcome(
  name: string,
  value: unknown,
  bytesMax = OUTCOME_BYTES_MAX,
): ActivityOutcome {
  try {
    const copy = copyJson(value ?? null, `the result of ${name}`);
    const bytes = Buffer.byteLength(JSON.stringify(copy));
    if (bytes <= bytesMax) return { status: 'done', value: copy };
    const detail = `${name} returned ${bytes} bytes of JSON, the limit is ${bytesMax}: store large data in a blob`;
    return { status: 'failed', retryable: false, detail };
  } catch (error) {
    return errorToOutcome(error);
  }
}

/** Converts an error thrown by an activity function to an outcome. */
export function errorToOutcome(error: unknown): ActivityOutcome {
  const detail = errorMessage(error).slice(0, DETAIL_CHARS_MAX);
  try {
    if (error instanceof InterruptedError) return { status: 'cancelled', detail };
    if (!(error instanceof ActivityError)) return { status: 'failed', retryable: false, detail };
    return {
      status: 'failed',
      retryable: error.retryable,
      detail,
      ...(error.data === undefined ? {} : { data: error.data }),
    };
  } catch {
    // `instanceof` throws for a revoked proxy.
    return { status: 'failed', retryable: false, detail };
  }
}
