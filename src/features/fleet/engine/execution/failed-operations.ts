/**
 * Decides which failed operations the retry of a dead letter runs again. A failure can be discarded
 * only if the handler has started nothing since it received it. After a `finally` block with a
 * step, for example, only a retry with `from` gets further.
 */
import { isRetriedByHandler } from '../../../../migrations/features/fleet/engine/positional-steps.ts';
import type { EndedEntry, StepLog, StepRequest } from '../core/index.ts';

/** How many nested errors are examined. */
const ERRORS_MAX = 64;
/** The longest value that the option `from` of a retry accepts. */
const FROM_CHARS_MAX = 200;

export interface RethrownFailure {
  /** The name of the step or call that failed. */
  readonly step: string;
  /** The value of the option `from` with which a retry runs it again. */
  readonly from: string;
  readonly entry: EndedEntry;
}

interface FailedRun {
  readonly log: StepLog;
  readonly started: ReadonlyMap<number, unknown>;
  send(request: StepRequest): Promise<boolean>;
}

/**
 * Where each error is stored that a handler has received from a step or call. Handlers may share
 * errors, through a cache.
 */
const origins = new WeakMap<object, { readonly entry: EndedEntry; readonly log: StepLog }>();

export function noteFailure(error: unknown, entry: EndedEntry, log: StepLog): void {
  if (typeof error === 'object' && error !== null) origins.set(error, { entry, log });
}

/**
 * Finds the stored failure that is `thrown`, one of its causes, or one of the errors that it
 * aggregates.
 */
export function findRethrown(thrown: unknown, log: StepLog): RethrownFailure | undefined {
  const errors = [thrown];
  try {
    for (const error of errors) {
      if (typeof error !== 'object' || error === null) continue;
      const origin = origins.get(error);
      if (origin?.log === log) {
        return {
          step: origin.entry.name,
          from: retryStart(origin.entry, log),
          entry: origin.entry,
        };
      }
      const { cause, errors: aggregated } = error as Partial<AggregateError>;
      errors.push(
        ...[cause, ...(Array.isArray(aggregated) ? aggregated : [])].slice(
          0,
          ERRORS_MAX - errors.length,
        ),
      );
    }
  } catch {
    // A getter threw, so the error is not one of ours.
  }
  return undefined;
}

/**
 * Tells the actor which failed operations the retry of the dead letter has to run again, and
 * returns whether there were any. `failures` are those after which the handler has started nothing.
 * The others that count have not reached it.
 */
export function reportFailures(execution: FailedRun, failures: EndedEntry[]): boolean {
  for (const entry of execution.log.undelivered.values()) {
    if (entry.error !== undefined && execution.started.has(entry.at)) failures.push(entry);
  }
  execution.log.undelivered.clear();
  const positions: number[] = [];
  for (const { at, error } of failures) {
    if (isRetriedByHandler(error!)) void execution.send({ do: 'forget', at });
    else positions.push(at);
  }
  if (positions.length > 0) void execution.send({ do: 'blame', positions });
  return failures.length > 0;
}

/**
 * A name selects the first operation that has it. If that may be another one, its number keeps
 * finished work from repeating.
 */
function retryStart({ at, name }: EndedEntry, log: StepLog): string {
  const isShared = [...log.operations.values()].some(
    (other) => other.name === name && other.at !== at,
  );
  return isShared || name.length > FROM_CHARS_MAX ? `#${at + 1}` : name;
}
