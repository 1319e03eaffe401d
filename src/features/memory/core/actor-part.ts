/**
 * The memory actor is composed of parts, each responsible for one concern, such as recall, sync or
 * federations. This file defines their interface, the context of the input being handled, and the
 * activity through which they use the coordination store.
 */
import type { memory } from '../../../core/contracts/index.ts';
import type { Millis } from '../../../core/kernel/index.ts';
import type {
  Activity,
  Context,
  Effects,
  ActivityOutcome,
  StoredRecord,
  TableEffects,
} from '../../../core/ports/index.ts';
import type { Contract, Envelope } from '../../../core/protocol/index.ts';
import type { Requester } from './sharing/access.ts';
import type { EntryChanges } from './entries/entry-scope.ts';

/**
 * The context of the input being handled. `out` collects the effects, such as records to store and
 * timers to set.
 */
export interface Turn {
  readonly now: Millis;
  readonly ctx: Context;
  readonly out: TableEffects;
}

/** A turn that handles a message. `speaker` is the message's sender. */
export interface MessageTurn extends Turn {
  readonly speaker: Requester;
  readonly envelope: Envelope;
}

/** The payload type of a contract. */
export type Data<C> = C extends { check(value: unknown): value is infer T } ? T : never;

/** A contract and its handler. The handler returns the reply, or null to send none. */
export interface MessageHandler {
  readonly contract: Contract;
  readonly handle: (data: never, incoming: MessageTurn) => memory.MemoryAnswer | null;
}

export function on<T>(
  contract: Contract<T>,
  handle: (data: T, incoming: MessageTurn) => memory.MemoryAnswer | null,
): MessageHandler {
  return { contract, handle };
}

/**
 * One component of the memory actor. The keys of its timers and activities start with its name and
 * a slash.
 */
export interface MemoryPart {
  readonly name: string;
  readonly handles: readonly MessageHandler[];
  /** Restores one stored record. The only effect allowed here is `timer`. */
  load?(record: StoredRecord, now: Millis, out: Effects): void;
  timer?(key: string, turn: Turn): void;
  outcome?(key: string, outcome: ActivityOutcome, turn: Turn): void;
  /**
   * Called when memories were added, changed or removed, locally or by a peer. `gone` has the ids
   * of the removed ones. `turn` is null for the memories that are read at startup.
   */
  changed?(refreshed: Pick<EntryChanges, 'engrams' | 'gone'>, turn: Turn | null): void;
}

/** Builds the reply to a rejected request. */
export function errorAnswer(
  reason: memory.MemoryRefusal,
  message: string,
): memory.MemoryAnswer & { readonly ok: false } {
  return { ok: false, reason, message };
}

/**
 * The activity that sets a key of the coordination store if it is unset, or deletes it if `value`
 * is null. It returns the key's resulting value.
 */
export const COORDINATION_ACTIVITY = 'memory.register';
const COORDINATION_TIMEOUT_MS: Millis = 30_000;

export interface CoordinationRequest {
  readonly key: string;
  readonly value: string | null;
  /** Only reads the key. */
  readonly isRead?: boolean;
  /** Fails unless the store is JetStream with at least this many replicas. */
  readonly replicasMin?: number;
}

/**
 * Builds a coordination store activity. The current time serves as its fencing token, so the new
 * activity supersedes any earlier one with the same key, even one that started before a crash.
 */
export function coordinationActivity(payload: CoordinationRequest, now: Millis): Activity {
  return {
    name: COORDINATION_ACTIVITY,
    kind: 'idempotent',
    payload,
    fence: now,
    attempt: 1,
    deadline: now + COORDINATION_TIMEOUT_MS,
  };
}
