/**
 * The handler's side of an entity's lease. Each call of `lease` is a holder of its own. Work that
 * fails sends no release, because an operation after the failure would keep a retry from continuing
 * at the failed step. The entity asks the holder's partition instead (see `engine/core/leases.ts`).
 */
import { AsyncLocalStorage } from 'node:async_hooks';
import type { Contract } from '../../../core/protocol/index.ts';
import { fleetServices } from '../calls/handler-services.ts';
import { afterMicrotasks } from '../engine/execution/call-sites.ts';
import { awaitOwnIo, runServices } from '../engine/execution/context-services.ts';
import type { Execution } from '../engine/execution/execution.ts';
import { NonRetryableError } from '../engine/index.ts';
import type { AddressedContract } from '../engine/operations/operations.ts';
import type { ShardProbe } from '../types.ts';
import {
  type EntityRequest,
  type EntityState,
  type Grant,
  isHeldBy,
  isInForce,
} from './entity-state.ts';
import type { EntityContext, EntityLease, EntitySnapshot } from './entity-types.ts';

export interface LeasedEntity {
  /** The name of its kind. */
  readonly name: string;
  readonly id: string;
  readonly contract: Contract;
  readState(probe: ShardProbe | undefined): Promise<EntityState>;
}

/** A call of `lease` that has not ended. */
interface OpenCall {
  readonly name: string;
  readonly id: string;
  /** The position of its request in the step log. */
  at?: number | undefined;
  isSent?: true;
}

const callsByRun = new WeakMap<Execution, Set<OpenCall>>();
const enclosingCalls = new AsyncLocalStorage<readonly OpenCall[]>();

export async function withLease<R>(
  ctx: EntityContext,
  entity: LeasedEntity,
  ttlMs: number,
  work: (lease: EntityLease) => R | Promise<R>,
): Promise<R | null> {
  const { name, id, contract } = entity;
  const execution = runServices(ctx)?.execution;
  const { shards: probe, partition = 0 } = fleetServices(ctx) ?? {};
  const calls = openCalls(execution);
  const own: OpenCall = { name, id };
  const isRival = (other: OpenCall): boolean =>
    other !== own && other.name === name && other.id === id;
  const enclosing = (enclosingCalls.getStore() ?? []).filter((other) => calls.has(other));
  const holder = ctx.idempotencyKey;

  const call = (
    options: Partial<AddressedContract>,
    action: EntityRequest['action'],
    changes?: EntityRequest['changes'],
  ) => {
    const request = {
      entity: id,
      holder,
      ttlMs,
      action,
      ...(changes !== undefined && { changes }),
    };
    return ctx.call(
      { ...contract, hash: contract.hash, ...options },
      request,
    ) as Promise<EntitySnapshot>;
  };

  // After I/O outside steps, this call may come before the replay of one that has the lease.
  const isAheadOfReplay = execution?.order.followsIo === true && execution.isBehindStored;
  const describeSender = (): Pick<EntityRequest, 'sender'> => {
    own.isSent = true;
    const hasRival = [...calls].some((other) => isRival(other) && mayHold(other, execution));
    return { sender: { partition, isAlone: !hasRival && !isAheadOfReplay } };
  };

  calls.add(own);
  try {
    const acquiring = call({ addFields: describeSender }, 'acquire');
    own.at = execution?.lastStarted?.at;
    const grant: Grant | null = await acquiring;
    if (grant === null && enclosing.some(isRival)) throw nestedLease(name, id);
    if (grant === null) return null;

    const { token, replaced, replacedLease, ...acquired } = grant;
    // A holder that waited for its budget here would lock out everyone else.
    const asHolder = {
      isOutsideBudgets: true,
      addFields: () => (token === undefined ? {} : { token }),
    } as const;

    // A failed message may be retried while its lease is taken. Each side looks at the other after
    // its own change is stored, so at least one of them stops.
    const isBack = async (message: string): Promise<boolean> =>
      replacedLease === undefined
        ? ((await probe?.isOpen(message)) ?? false)
        : isInForce(probe, replacedLease, Infinity);
    if (replaced !== undefined && (await checkHolder(ctx, () => isBack(replaced)))) {
      await call(asHolder, 'release');
      return null;
    }
    // This is no step, because a retry has to read it again.
    const { lease, evicted } = await awaitOwnIo(ctx, entity.readState(probe));
    const isLost =
      token === undefined
        ? evicted.includes(holder)
        : probe !== undefined && !isHeldBy(lease, { holder, token });

    const run = (): R | Promise<R> =>
      enclosingCalls.run([...enclosing, own], work, {
        ...acquired,
        renew: () => call(asHolder, 'renew'),
        publish: (changes) => call(asHolder, 'renew', changes),
      });
    let result: R;
    try {
      result = await (isLost && execution !== undefined
        ? execution.barredWork.run(leaseLost(name, id), run)
        : run());
    } catch (error) {
      if (execution !== undefined && token !== undefined && !isLost) endIfCaught(execution, token);
      throw error;
    }
    await call(asHolder, 'release');
    return result;
  } finally {
    calls.delete(own);
  }
}

/** Stores whether another holder still has its lease. */
export function checkHolder(
  ctx: Pick<EntityContext, 'step'>,
  isHeld: () => Promise<boolean>,
): Promise<boolean> {
  // Waiting for the budget of one caller would block the entity for all others.
  const options: Parameters<EntityContext['step']>[2] & { readonly isOptional: true } = {
    isOptional: true,
  };
  return ctx.step('lease holder', isHeld, options);
}

export function leaseLost(name: string, id: string): Error {
  return new NonRetryableError(
    `another message took the lease of the ${name} ${id}, or it was released, so this work cannot continue: check what took effect, and retry the dead letter with --restart`,
  );
}

function nestedLease(name: string, id: string): Error {
  return new NonRetryableError(
    `the ${name} ${id} is already leased by the call around this one: pass that lease on instead`,
  );
}

function openCalls(execution: Execution | undefined): Set<OpenCall> {
  const calls = (execution && callsByRun.get(execution)) ?? new Set<OpenCall>();
  if (execution !== undefined) callsByRun.set(execution, calls);
  return calls;
}

/**
 * Whether the call's request was sent, in this run or an earlier one. It may be waiting for a
 * budget instead.
 */
function mayHold({ at = -1, isSent }: OpenCall, execution: Execution | undefined): boolean {
  const state = execution?.log.operations.get(at)?.state;
  return isSent === true || state === 'begun' || state === 'ended';
}

/**
 * An error that ends the attempt leaves the lease taken, because the next attempt continues under
 * it.
 */
function endIfCaught(execution: Execution, token: string): void {
  afterMicrotasks(() => {
    if (!execution.hasSettled && !execution.isOver && !execution.isReplaying) {
      void execution.send({ do: 'end-lease', token });
    }
  });
}
