/** Creates and describes the operations that a handler starts in one run. */
import { NonDeterminismError } from '../../../../core/kernel/index.ts';
import { COMPENSATIONS, type LoggedOperation, type Operation, RACES } from '../core/index.ts';
import type { RunEnd, StartedOperation } from './execution-types.ts';
import { asFinal } from '../failures.ts';
import type { MapItem } from '../operations/map-items.ts';
import { OperationPromise, usesOf } from './operation-promise.ts';

export type OperationRequest = Pick<StartedOperation, 'kind' | 'name' | 'begin' | 'decode'>;

/**
 * `logged` is what the step log has at its position. `noteAwaited` is called whenever the handler
 * subscribes to it.
 */
export function createOperation(
  { kind, name, begin, decode }: OperationRequest,
  placed: Operation,
  logged: LoggedOperation | undefined,
  owner: MapItem | undefined,
  turn: number,
  noteAwaited: (started: StartedOperation) => void,
): StartedOperation {
  let resolve: StartedOperation['resolve'] | undefined;
  let reject: StartedOperation['resolve'] | undefined;
  const promise = new OperationPromise((...settlers) => void ([resolve, reject] = settlers));

  const started: StartedOperation = {
    at: placed.at,
    kind,
    name,
    ...(placed.branch === undefined ? null : { branch: placed.branch }),
    ...(placed.item === undefined ? null : { item: placed.item }),
    ...(placed.tag === undefined ? null : { tag: placed.tag }),
    owner,
    isStored: logged?.state === 'ended',
    wasStarted: logged?.kind === kind && logged.name === name,
    turn,
    begin,
    decode,
    promise,
    resolve: resolve!,
    reject: reject!,
    state: 'open',
  };

  // Do not assign the arrow function directly to the property. V8 would then allocate it in the old
  // generation of the heap, where it would keep the whole run alive.
  const onUse = (): void => noteAwaited(started);
  usesOf(promise).onUse = onUse;
  return started;
}

export function hasEffect({ kind }: Pick<Operation, 'kind'>): boolean {
  return kind === 'step' || kind === 'call' || kind === 'callAll';
}

export function describeOperation({ kind, name }: Pick<Operation, 'kind' | 'name'>): string {
  return kind === 'sleep' || kind === 'map'
    ? `a ${kind}`
    : `${kind === 'signal' ? 'waitForSignal' : kind} ${JSON.stringify(name)}`;
}

/** The end of a run whose handler does `instead` where the log has the operation `stored`. */
export function mismatchEnd(stored: Operation, instead: string): RunEnd {
  const { at, item } = stored;
  const place =
    item === undefined
      ? `${((at % COMPENSATIONS) % RACES) + 1} of`
      : `${item.index + 1} of an item of ctx.map in`;
  const error = new NonDeterminismError(
    `NonDeterminismError: operation ${place} this message was stored as ${describeOperation(stored)}, but the handler now ${instead}; put the change behind ctx.patched() and retry the dead letter, or it starts again with this code`,
  );
  return { is: 'threw', error: asFinal(error), isMismatch: true };
}
