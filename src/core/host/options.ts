/**
 * The options with which a runtime creates a host, and the results that a host returns to senders.
 */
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
  readonly actors: readonly (() => Actor)[];
  readonly store: Store;
  readonly clock: Clock;
  readonly bus: Bus;
  readonly activities: Activities;
  /**
   * Maps each agent to its current host. If it is given, the host accepts messages only for the
   * agents that have moved to this host. Otherwise the host accepts any message that one of its
   * actors handles.
   */
  readonly directory?: Directory;
  readonly telemetry: Telemetry;
  /** Records the actors' inputs for replay, in the transactions of `store`. */
  readonly journal?: Journal;
  /** The last check before an activity starts, after the policy gate and the halts. */
  readonly permit: Permit;
  /**
   * The policy gate. If it is absent, messages whose contract requires approval (`risk: 'gated'`)
   * are neither sent nor accepted, and no policy restricts activities.
   */
  readonly gate?: Gate;
  /**
   * The shared log of halts. If it is given, activities and messages that require approval proceed
   * only under three conditions: the host has read the log, no halt covers them, and the host has
   * an unexpired lease to start effects.
   */
  readonly halt?: Halt;
  /**
   * Called for each event that may trigger a halt: an operator's command, a halt request, or a
   * safety violation such as a bad signature.
   */
  readonly observe?: (seen: Observed) => void;
  /** The halt scopes that cover this host, besides `global` and `host/<host>`. */
  readonly scopes?: readonly string[];
  /**
   * Verifies a message from outside: its signature, its key, and that it is not a replay attack.
   * `again` is true for a retried dead letter, which has been seen before and must not be rejected
   * as a replay.
   */
  readonly verify?: (envelope: Envelope, again: boolean) => Refusal | null;
  /**
   * Whether this host accepts messages for an audience (a receiver's address). Default: its own
   * address, and any address that does not name a host.
   */
  readonly hears?: (audience: string) => boolean;
  /**
   * How many idempotency keys are cached in memory. The default and maximum is 16,384. Other keys
   * are looked up in the store.
   */
  readonly idempotencyKeysMax?: number;
  /**
   * Unpredictable text, from which a new store derives the secret for hashing idempotency keys.
   * Default: `seed`.
   */
  readonly secret?: string;
  /**
   * On a full disk the host rejects messages and keeps trying to reopen its store, instead of
   * stopping.
   */
  readonly waitsForSpace?: boolean;
  /**
   * Returns the body of a ledger entry for a dead letter, or null. If asked twice in a row, it
   * returns the latest. Before a retry, the letter is compared with that entry, because anyone who
   * can write to the store could change the letter. If this option is absent, letters are trusted.
   */
  readonly witnessed?: (letter: string) => Json | null;
  /**
   * Sheds low-priority messages when far more arrive than usual. If this option is absent, messages
   * are rejected only when the inbox is full.
   */
  readonly flood?: FloodRules;
  readonly seed: string;
  /**
   * Whether ids depend on the time of each start, so that none is used again after a restore.
   * Default: false.
   */
  readonly hasTimedIds?: boolean;
  /** Runs `turn` soon, once per call, never from inside another call into the host. */
  schedule(turn: () => void): void;
  /**
   * Called when a commit is durable. Views that are derived from records get all their updates from
   * this call. If `loaded` is true, `writes` is the full state after the store was loaded.
   */
  onCommitted(writes: readonly RecordWrite[], loaded: boolean): void;
  /**
   * A commit has failed, and the host continues. `refused` is the input whose effects the store has
   * refused, if that is known.
   */
  readonly onStoreFailed?: (error: StoreError, refused: RefusedInput | null) => void;
  /** The host could not reload and has stopped. */
  onFailed(error: Error): void;
}

/**
 * The input whose effects the store refused. It is either a message, or an activity's outcome or
 * progress report. In the second case, `actor` and `key` identify the activity.
 */
export type RefusedInput =
  | { readonly envelope: Envelope }
  | { readonly actor: string; readonly key: string };

/**
 * Called once, with null and the actor's result when the message has been handled durably, and
 * otherwise with the refusal. After `unavailable`, the sender should send the message again.
 */
export type Acknowledge = (refusal: Refusal | null, result?: Json) => void;

/**
 * Whether `Host.deliver` queued a message. A duplicate always gets the result of the original
 * message, in one of two ways:
 * - If its idempotency key is cached, it is refused at once, with `result` set.
 * - Otherwise it is queued, and the result comes with its acknowledgement.
 */
export type Delivered =
  | { readonly ok: true }
  | { readonly ok: false; readonly refusal: Refusal; readonly result?: Json };
