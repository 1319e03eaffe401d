/**
 * Checks the operations that only a name identifies (`isUncertain`), as the protocol of external
 * workers allows. Two of one name that are open together could take each other's results and
 * idempotency keys, so they fail the run.
 */
import { NonDeterminismError } from '../../../../core/kernel/index.ts';
import { namesakeKey } from '../core/index.ts';
import type { ActiveRun, StartedOperation } from './execution-types.ts';
import { describeOperation } from './started-operation.ts';

/**
 * How long a replay waits for a second operation of the same name, before it uses the first one's
 * result or idempotency key.
 */
export const NAMESAKE_WAIT_MS = 1_000;

/** Returns false if the run has failed. */
export function checkNamesakes(
  execution: ActiveRun,
  started: StartedOperation,
  open: Iterable<StartedOperation>,
): boolean {
  if (started.kind === 'sleep') return true;
  const key = namesakeKey(started);
  const wasAmbiguous = started.wasStarted && execution.log.ambiguous.has(key);
  const isNamesake = (other: StartedOperation): boolean =>
    other !== started && other.state === 'open' && namesakeKey(other) === key;
  // Waits for one signal are interchangeable, until one has a stored result.
  const isConflict = (other: StartedOperation): boolean =>
    other.isStored || started.isStored || (started.kind !== 'signal' && other.isUncertain === true);
  if (!wasAmbiguous && ![...open].some((other) => isNamesake(other) && isConflict(other))) {
    return true;
  }

  execution.fail(
    new NonDeterminismError(
      `NonDeterminismError: ${describeOperation(started)} is started while another of that name is open, so their stored results and idempotency keys cannot be told apart; give each its own name, then check what took effect and retry the dead letter with --restart`,
    ),
  );
  return false;
}
