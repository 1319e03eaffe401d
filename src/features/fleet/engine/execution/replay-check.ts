/**
 * Checks that a replayed operation has the data with which it was stored. A difference fails the
 * message, and the messages that have called it. A simulation adds further comparisons through
 * `ReplayObserver`.
 */
import { type Json, NonDeterminismError } from '../../../../core/kernel/index.ts';
import type { AgentContext } from '../definition/context.ts';
import type {
  AgentPayload,
  EndedEntry,
  Ending,
  FlowAgent,
  LoggedOperation,
} from '../core/index.ts';
import { type ErrorClass, errorFrom } from '../failures.ts';
import { hashData, matchesHash } from '../storage/data-hash.ts';
import type { ActiveRun, StartedOperation } from './execution-types.ts';
import { callerLocation } from '../source-location.ts';

/** How a flow checks replays, and rebuilds stored errors. */
export interface ReplayRules {
  readonly strictReplay: boolean | undefined;
  /** The names of the fields that the flow's contracts list as `encrypted`. */
  readonly encryptedFields: readonly string[];
  readonly errorClasses: readonly ErrorClass[];
  readonly observer?: ReplayObserver | undefined;
}

/** The options of a fleet that apply to a run without a host too. */
export interface ReplayOptions {
  readonly strictReplay?: boolean | undefined;
  readonly errors?: readonly ErrorClass[] | undefined;
}

/** The rules of a run's flow, or without a host those of its options. */
export function replayRules({
  flow,
  io,
}: {
  flow: { replayRules: ReplayRules } | undefined;
  io: ReplayOptions;
}): ReplayRules {
  return (
    flow?.replayRules ?? {
      strictReplay: io.strictReplay,
      encryptedFields: [],
      errorClasses: io.errors ?? [],
    }
  );
}

/**
 * The error of a failed call. If the callee no longer matches its stored steps, this ends the
 * caller's run instead: the callee is half done, and a `catch` or a model would take that for its
 * answer. Retrying the caller continues the callee.
 */
export function callFailure(execution: ActiveRun, ending: Ending): Error {
  const error = errorFrom(ending.error!);
  // A handler that has already continued after this failure, or is only being replayed, has to take
  // the same path again.
  if (
    ending.error!.fields?.['isMismatch'] !== true ||
    execution.isBehindLog ||
    execution.isReplaying
  ) {
    return error;
  }

  // A retry repeats the failed operations that the handler has not received.
  const entry = ending as EndedEntry;
  execution.log.undelivered.set(entry.at, entry);
  execution.fail(new NonDeterminismError(error.message), entry);
  return error;
}

/** One run (one call) of a handler. */
export interface CheckedRun {
  readonly plan: FlowAgent;
  readonly handler: Function;
  readonly payload: AgentPayload;
  readonly idempotencyKey: string;
}

/**
 * Compares the runs of a message with each other. It keeps earlier runs in memory, so only a
 * simulation has one.
 */
export interface ReplayObserver {
  startRun(run: CheckedRun): RunObserver | undefined;
  onDifference(description: string): void;
}

export interface RunObserver {
  onContext(ctx: AgentContext): void;
  onStep(started: StartedOperation, run: Function): void;
  /**
   * Called with what a handler that has returned is about to commit. Returns true if it is to be
   * replayed first.
   */
  wantsReplay(outcome: Readonly<Record<string, unknown>>): boolean;
}

const warned = new WeakMap<object, Set<string>>();

export class ReplayCheck {
  readonly observer: RunObserver | undefined;
  readonly #run: CheckedRun;
  readonly #rules: ReplayRules;

  constructor(run: CheckedRun, rules: ReplayRules) {
    this.#run = run;
    this.#rules = rules;
    this.observer = rules.observer?.startRun(run);
  }

  /**
   * Call when the handler starts an operation. `subject` is the function of a step, or the data of
   * another operation. Sets the operation's `dataHash` if it is still to be sent, and returns an
   * error if the run has to fail.
   */
  check(
    started: StartedOperation,
    logged: LoggedOperation | undefined,
    subject: unknown,
  ): Error | null {
    if (typeof subject === 'function') this.observer?.onStep(started, subject);
    if (subject === undefined || typeof subject === 'function') return null;
    const { idempotencyKey } = this.#run;
    const isSent = logged?.state === 'begun' || logged?.state === 'ended';
    if (!isSent) {
      started.dataHash = hashData(subject as Json, idempotencyKey, this.#rules.encryptedFields);
    }
    // An operation that starts again may have new data, unless it is a `callAll` that keeps some
    // results.
    if (logged?.dataHash === undefined || !(isSent || logged.parts !== undefined)) return null;
    if (logged.kind !== started.kind || logged.name !== started.name) return null;
    if (matchesHash(subject as Json, idempotencyKey, logged.dataHash)) return null;
    return this.#report(started);
  }

  #report({ kind, name }: StartedOperation): Error | null {
    const { plan, handler, payload } = this.#run;
    const location = callerLocation();
    const operation = kind === 'step' ? JSON.stringify(name) : `${kind} ${JSON.stringify(name)}`;
    const problem = `${location === null ? '' : `${location}: `}agent ${plan.name} replays ${operation} with other data than it was stored with`;
    const advice = 'take the data only from the message, the state, ctx and the results of steps';

    this.#rules.observer?.onDifference(`${problem}; ${advice}`);
    // A cancelled message is replayed only to find its compensations, which have to run in any
    // case.
    if (this.#rules.strictReplay !== false && payload.compensating !== true) {
      return new NonDeterminismError(
        `NonDeterminismError: ${problem}; ${advice}, and retry the dead letter, with --from ${JSON.stringify(name)} to send the new data`,
      );
    }
    warnOnce(
      handler,
      problem,
      `${problem}, and gets the result of the earlier data (message ${payload.message.id}); ${advice}`,
    );
    return null;
  }
}

/** Emits a process warning, unless this handler has had one with the same key. */
export function warnOnce(handler: object, key: string, message: string = key): void {
  const keys = warned.get(handler) ?? new Set();
  if (keys.has(key)) return;
  warned.set(handler, keys.add(key));
  process.emitWarning(message, 'SkeinWarning');
}
