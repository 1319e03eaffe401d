/**
 * Runs activity functions and turns whatever happens to them into exactly one outcome, in a later turn of the event loop.
 * The first of result, cancel and deadline decides; a function told to stop keeps its place until it has stopped, so that its
 * workspace and its slot are free when the outcome says so, but only for `graceMs`. Knows nothing of rooms or policy.
 */
import { assert, copyJson, messageOf, type Millis, PassingMap } from '../../core/kernel/index.ts';
import type { Activities, ActivityRequest, Outcome } from '../../core/ports/index.ts';
import { Bulkhead } from '../../core/structures/index.ts';
import { ActivityError, type ActivityFunction, type ActivityIo, blameless, InterruptedError } from './activity.ts';
import type { Blobs } from './blobs.ts';
import { callAt, embeddedClock } from './clock.ts';
import type { Exec } from './exec.ts';
import type { PureThread } from './pure.ts';

const AT_ONCE = 64; // for a name without a bound of its own: processes are bounded by the work room, this only stops a flood
const QUEUE_MAX = 4096; // for each name: twice the tasks of the largest plan
const OUTCOME_BYTES_MAX = 1024 * 1024; // 500 tasks that a probe found; a room keeps them in records of their own
const DETAIL_CHARS_MAX = 4096;
const GRACE_MS = 10_000; // the warden needs 5 s to end a group that ignores SIGTERM

export type ActivityTable = Readonly<Record<string, ActivityFunction<never, unknown>>>;

export interface ActivitiesOptions {
  readonly table: ActivityTable;
  readonly exec: Exec;
  readonly blobs: Blobs;
  /** Where activities of kind `pure` are computed; without it they are looked up in the table like all others. */
  readonly pure?: PureThread;
  /** How many of one name run at the same time; 64 where nothing is said. */
  readonly atOnce?: Readonly<Record<string, number>>;
  /** Host time, for deadlines. */
  readonly now?: () => Millis;
  readonly graceMs?: number;
  /** The largest result, in bytes of JSON. Default: 1 MiB. */
  readonly resultBytesMax?: number;
}

interface Attempt {
  readonly request: ActivityRequest;
  readonly done: (outcome: Outcome) => void;
  readonly abort: AbortController;
  deadline: Millis | null;
  disarm: () => void;
  /** Set while its function runs. */
  onStop: (() => void) | null;
  isOver?: true;
  /** What cancel or deadline decided while the function has not stopped yet. */
  decided: Outcome | null;
  /** The same activity, started again by a host that reloaded. It waits until this attempt has stopped. */
  successor: Attempt | null;
}

export function embeddedActivities(options: ActivitiesOptions): Activities {
  const clock = embeddedClock();
  const now = options.now ?? ((): Millis => clock.now());
  const exec = blameless(options.exec);
  const live = new PassingMap<string, Attempt>();
  /** By name: one kind that hangs leaves the others their places. */
  const bulkheads = new Map<string, Bulkhead<Attempt>>();

  const bulkheadOf = (name: string): Bulkhead<Attempt> => {
    let bulkhead = bulkheads.get(name);
    if (bulkhead === undefined)
      bulkheads.set(name, (bulkhead = new Bulkhead(() => options.atOnce?.[name] ?? AT_ONCE, QUEUE_MAX)));
    return bulkhead;
  };

  const finish = (attempt: Attempt, outcome: Outcome): void => {
    attempt.disarm();
    attempt.isOver = true;
    if (attempt.successor === null) live.delete(keyOf(attempt.request));
    else admit(attempt.successor);
    attempt.done(outcome);
  };

  const admit = (attempt: Attempt): void => {
    const { name, kind } = attempt.request;
    const known = Object.hasOwn(options.table, name) || (kind === 'pure' && options.pure !== undefined);
    attempt.decided ??= known ? (bulkheadOf(name).wait(attempt) ? null : crowded(name)) : unknown(options.table, name);
    if (attempt.decided === null) next(name);
    else setImmediate(finish, attempt, attempt.decided);
  };

  /** Decides the outcome of an attempt that has none yet. */
  const stop = (attempt: Attempt, outcome: Outcome): void => {
    if (attempt.decided !== null) return;
    attempt.decided = outcome;
    attempt.disarm();
    if (bulkheads.get(attempt.request.name)?.giveUp(attempt) === true) return void setImmediate(finish, attempt, outcome);
    attempt.onStop?.();
    attempt.abort.abort();
  };

  const setDeadline = (attempt: Attempt, deadline: Millis | null): void => {
    if (attempt.decided !== null || attempt.isOver === true) return;
    const isPostponed = deadline !== null && attempt.deadline !== null && deadline >= attempt.deadline;
    attempt.deadline = deadline;
    // Each step of a handler postpones its deadline. The timer stays, and looks again when it fires.
    if (!isPostponed) arm(attempt);
  };

  const arm = (attempt: Attempt): void => {
    const { deadline, request } = attempt;
    attempt.disarm();
    if (deadline === null) return;
    attempt.disarm = callAt(now, deadline, () => {
      if (attempt.deadline !== deadline) return arm(attempt);
      const detail = `${request.name} of ${request.key} did not finish by its deadline ${new Date(deadline).toJSON()}`;
      stop(attempt, { status: 'timed-out', detail });
    });
  };

  const next = (name: string): void => {
    const bulkhead = bulkheadOf(name);
    for (let attempt = bulkhead.enter(); attempt !== null; attempt = bulkhead.enter()) {
      const entered = attempt;
      run(entered, (outcome) => {
        bulkhead.leave();
        setImmediate(finish, entered, outcome); // a host that throws on an outcome must not reject the function's promise
        next(name);
      });
    }
    if (bulkhead.isEmpty) bulkheads.delete(name);
  };

  const run = (attempt: Attempt, settle: (outcome: Outcome) => void): void => {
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
    const end = (outcome: Outcome | null): void => {
      if (attempt.onStop === null) return; // it was given up
      attempt.onStop = null;
      clearTimeout(grace);
      settle(attempt.decided ?? outcome!);
    };
    // V8 allocates a function literal that is assigned to a property in the old generation, where it would keep the attempt alive.
    const startGrace = (): void => void (grace = setTimeout(end, options.graceMs ?? GRACE_MS, null));
    attempt.onStop = startGrace;
    const call = async (): Promise<void> => {
      let outcome: Outcome | null = null;
      try {
        if (attempt.decided === null)
          outcome = outcomeOf(request.name, await perform(request.payload, io), options.resultBytesMax);
      } catch (error) {
        outcome = failureOf(error);
      }
      end(outcome);
    };
    // The function's first part runs in its own turn: a host that starts ten of them continues to handle inputs in between.
    setImmediate(() => void call());
  };

  return {
    start(request, done) {
      const key = keyOf(request);
      const earlier = live.get(key);
      if (earlier?.decided === null)
        assert(
          false,
          `activity ${request.name} of ${request.room}/${request.key} is already running with fence ${request.fence}`,
        );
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
      live.set(key, attempt);
      if (earlier === undefined) admit(attempt);
      else earlier.successor = attempt;
      setDeadline(attempt, request.deadline);
    },
    cancel(room, key, fence) {
      const attempt = live.get(keyOf({ room, key, fence }));
      if (attempt !== undefined) stop(attempt, { status: 'cancelled', detail: 'stopped before it finished' });
    },
  };
}

function keyOf({ room, key, fence }: { readonly room: string; readonly key: string; readonly fence: number }): string {
  return `${room}\0${key}\0${fence}`;
}

function unknown(table: ActivityTable, name: string): Outcome {
  const detail = `unknown activity "${name}"; available activities: ${Object.keys(table).join(', ')}`;
  return { status: 'failed', retryable: false, detail };
}

function crowded(name: string): Outcome {
  const detail = `the queue of activity ${name} is full (${QUEUE_MAX} waiting): try again later`;
  return { status: 'refused', refusal: { reason: 'overloaded', detail } };
}

function outcomeOf(name: string, value: unknown, bytesMax = OUTCOME_BYTES_MAX): Outcome {
  try {
    const copy = copyJson(value ?? null, `the result of ${name}`);
    const bytes = Buffer.byteLength(JSON.stringify(copy));
    if (bytes <= bytesMax) return { status: 'done', value: copy };
    const detail = `${name} returned ${bytes} bytes of JSON, the limit is ${bytesMax}: store large data in a blob`;
    return { status: 'failed', retryable: false, detail };
  } catch (error) {
    return failureOf(error);
  }
}

/** The outcome of an activity whose function has thrown. */
export function failureOf(error: unknown): Outcome {
  const detail = messageOf(error).slice(0, DETAIL_CHARS_MAX);
  try {
    if (error instanceof InterruptedError) return { status: 'cancelled', detail };
    if (!(error instanceof ActivityError)) return { status: 'failed', retryable: false, detail };
    return { status: 'failed', retryable: error.retryable, detail, ...(error.data === undefined ? {} : { data: error.data }) };
  } catch {
    return { status: 'failed', retryable: false, detail }; // `instanceof` throws for a revoked proxy
  }
}
