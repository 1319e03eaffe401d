/** What the parts of the room share: one message at hand, and how a part says what it takes. */
import type { memory } from '../../../core/contracts/index.ts';
import type { Millis } from '../../../core/kernel/index.ts';
import type { Activity, Context, Effects, Outcome, StoredRecord } from '../../../core/ports/index.ts';
import type { Contract, Envelope } from '../../../core/protocol/index.ts';
import type { Speaker } from './access.ts';
import type { Refreshed } from './engram-scope.ts';

export interface Turn {
  readonly now: Millis;
  readonly ctx: Context;
  readonly out: Effects;
}

export interface Heard extends Turn {
  readonly speaker: Speaker;
  readonly envelope: Envelope;
}

/** What a message under this contract says. */
export type Data<C> = C extends { check(value: unknown): value is infer T } ? T : never;

/** A contract and what answers it. */
export interface Handling {
  readonly contract: Contract;
  readonly handle: (data: never, heard: Heard) => memory.MemoryAnswer | null;
}

export function on<T>(contract: Contract<T>, handle: (data: T, heard: Heard) => memory.MemoryAnswer | null): Handling {
  return { contract, handle };
}

/** One subject of the room. Timers and activities of a part begin with its name and a slash. */
export interface Part {
  readonly name: string;
  readonly handles: readonly Handling[];
  /** A record of this host, as it was put. Only `timer` is allowed. */
  load?(record: StoredRecord, now: Millis, out: Effects): void;
  timer?(key: string, turn: Turn): void;
  outcome?(key: string, outcome: Outcome, turn: Turn): void;
  /** Memories that came, changed or went, whoever wrote them; also those that `load` brought: then there is no turn. */
  changed?(refreshed: Pick<Refreshed, 'engrams' | 'gone'>, turn: Turn | null): void;
}

export function no(reason: memory.MemoryRefusal, message: string): memory.MemoryAnswer & { readonly ok: false } {
  return { ok: false, reason, message };
}

/** Payload `{ key, value }`: gives a key of the register this value if it has none; null takes it away. Value: what it holds now. */
export const REGISTER_ACTIVITY = 'memory.register';
const REGISTER_PATIENCE: Millis = 30_000;

export interface RegisterRequest {
  readonly key: string;
  readonly value: string | null;
  /** Only reads the key. */
  readonly isRead?: boolean;
  /** Fails unless the store is JetStream with at least this many replicas. */
  readonly replicasMin?: number;
}

/** A later one takes the place of one that is under way, also of one from before a crash. */
export function register(payload: RegisterRequest, now: Millis): Activity {
  return { name: REGISTER_ACTIVITY, kind: 'idempotent', payload, fence: now, attempt: 1, deadline: now + REGISTER_PATIENCE };
}
