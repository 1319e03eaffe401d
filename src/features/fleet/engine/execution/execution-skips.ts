/**
 * Lets an adapter depart from the order of the step log, when the code that stored some of its
 * operations has changed.
 */
import {
  isNumbered,
  type LoggedOperation,
  operationIdentity,
  pathOfMap,
  RACES,
} from '../core/index.ts';
import { type MapItem, TOOL_KEYS } from '../operations/map-items.ts';
import { createOperation } from './started-operation.ts';
import type { Execution } from './execution.ts';

const ignore = (): Promise<void> => Promise.resolve();

/** Starts an operation that its name identifies, whatever its position. */
export function startAnywhere<T>(
  execution: Execution,
  owner: MapItem | undefined,
  start: () => T,
): T {
  const order = owner?.order ?? execution.order;
  order.isAnywhere = true;
  try {
    return start();
  } finally {
    order.isAnywhere = false;
  }
}

/**
 * Passes over a stored operation whose code is gone. If it still waits, it is abandoned like the
 * loser of a race.
 */
export function skipStored(
  execution: Execution,
  logged: LoggedOperation,
  owner: MapItem | undefined,
): void {
  const { at, kind, name, branch, item } = logged;
  const skipped = createOperation(
    { kind, name, begin: ignore, decode: ignore },
    logged,
    logged,
    owner,
    -1,
    () => {},
  );
  skipped.state = 'abandoned';

  execution.started.set(at, skipped);
  execution.log.undelivered.delete(at);
  execution.items.unclaimed.delete(logged);
  if (at < RACES) owner?.claimed.set(item!.index, at);
  (owner?.order ?? execution.order).skip(logged);
  if (kind === 'step' && !execution.log.patches.has(TOOL_KEYS)) {
    (execution.skippedSteps ??= []).push({ name, branch: isNumbered(logged) ? '' : branch, owner });
  }

  const inItems =
    kind === 'map'
      ? execution.items.storedItems(pathOfMap(logged)).flatMap((path) => execution.items.drop(path))
      : [];
  for (const open of execution.isReplaying || execution.isOver ? [] : [logged, ...inItems]) {
    if (open.state === 'begun' || open.state === 'paused') {
      void execution.send({ do: 'abandon', ...operationIdentity(open) });
    }
  }
}
