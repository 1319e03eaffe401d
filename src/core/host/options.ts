/** The options with which a runtime creates a host, and the results that a host returns to senders. */
import type { Json } from '../kernel/index.ts';
import type { Envelope, Refusal } from '../protocol/index.ts';
import type {
  Activities,
  Bus,
  Clock,
  Directory,
  Gate,
  Halt,
  Journal,
  Observed,
  Permit,
  RecordWrite,
  Actor,
  Store,
  StoreError,
  Telemetry,
} from '../ports/index.ts';

import type { FloodRules } from './flood.ts';

export interface HostOptions {
  readonly realm: string;
  /** 12 hexadecimal digits. */
  readonly host: string;
  /** Factories of the host's actors, called at every load. */
  readonly rooms: readonly (() => Actor)[];
  readonly store: Store;
  readonly clock: Clock;
  readonly bus: Bus;
  readonly activities: Activities;
  /** With it, a host accepts only the messages of agents that it has adopted. Without it, any that an actor handles. */
  readonly directory?: Directory;
  readonly telemetry: Telemetry;
  /** Records the actors' inputs for replay, in the transactions of `store`. */
  readonly journal?: Journal;
  /** The last check before an activity starts, after the gate and the halt record. */
  readonly permit: Permit;
  /** Without it, no message of risk `gated` is sent or accepted, and only `permit` decides about activities. */
  readonly gate?: Gate;
  /** With it, activities and gated messages need the halt record to have been read, no halt, and a permission lease. */
  readonly halt?: Halt;
  /** Called for each command of an operator and each breach. */
  readonly observe?: (seen: Observed) => void;
  /** The halt scopes that cover this host, besides `global` and `host/<host>`. */
  readonly scopes?: readonly string[];
  /**
   * Checks the signature, key and replay window of a message from outside. `again`: it is a retried dead letter, so the replay
   * window already has it.
   */
  readonly verify?: (envelope: Envelope, again: boolean) => Refusal | null;
  /** Whether this host accepts messages for an audience. Default: its own address, and any that is not a host's. */
  readonly hears?: (audience: string) => boolean;
  /** Idempotency keys that are cached in memory; the default and the most is 16,384. The others are looked up in the store. */
  readonly idempotencyKeysMax?: number;
  /** Unpredictable text from which a new store derives the secret that hides its idempotency keys. Default: `seed`. */
  readonly secret?: string;
  /** On a full disk the host rejects messages and keeps trying to reopen its store, instead of stopping. */
  readonly waitsForSpace?: boolean;
  /**
   * The body of the latest ledger entry for a dead letter, or null. A letter that was loaded from the store is compared with it
   * before a retry, because anyone who can write to the store could change the letter. Without it, letters are trusted.
   */
  readonly witnessed?: (letter: string) => Json | null;
  /** Sheds low-priority messages when far more arrive than usual. Without it, only a full inbox rejects them. */
  readonly flood?: FloodRules;
  readonly seed: string;
  /** Runs `turn` soon, once per call, never from inside another call into the host. */
  schedule(turn: () => void): void;
  /**
   * Called when a commit is durable, and the only source of updates for projections. If `loaded` is true, `writes` is the full
   * state after a load.
   */
  onCommitted(writes: readonly RecordWrite[], loaded: boolean): void;
  /** A commit has failed, and the host continues. `refused` is the input whose effects the store has refused, if that is known. */
  readonly onStoreFailed?: (error: StoreError, refused: RefusedInput | null) => void;
  /** The host could not reload and has stopped. */
  onFailed(error: Error): void;
}

/** A message, or the outcome or the requests of an actor's activity. */
export type RefusedInput = { readonly envelope: Envelope } | { readonly room: string; readonly key: string };

/**
 * Called once, with null and the actor's result when the message has been handled durably, and otherwise with the refusal. After
 * `unavailable`, the sender should send the message again.
 */
export type Acknowledge = (refusal: Refusal | null, result?: Json) => void;

/** Whether `deliver` took a message. A duplicate is refused with the first result if its key is cached, and otherwise acknowledged with it. */
export type Delivered = { readonly ok: true } | { readonly ok: false; readonly refusal: Refusal; readonly result?: Json };
