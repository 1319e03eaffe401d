/** What a host is given by the runtime, and what those who deliver messages to it hear. */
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
  Room,
  Store,
  StoreError,
  Telemetry,
} from '../ports/index.ts';

import type { FloodRules } from './flood.ts';

export interface HostOptions {
  readonly realm: string;
  /** 12 hexadecimal digits. */
  readonly host: string;
  /** Made anew at every (re)load. */
  readonly rooms: readonly (() => Room)[];
  readonly store: Store;
  readonly clock: Clock;
  readonly bus: Bus;
  readonly activities: Activities;
  /** Where agents are. With it, what is for an agent comes in at the host that adopted it; without, wherever a room takes it. */
  readonly directory?: Directory;
  readonly telemetry: Telemetry;
  /** What rooms are given goes there, so that a run can be replayed; the store that `store` names keeps it. */
  readonly journal?: Journal;
  /** Asked in the effect adapter for what gate and halt let pass. */
  readonly permit: Permit;
  /** Without one nothing under a contract of risk `gated` comes in or goes out, and `permit` alone grants effects. */
  readonly gate?: Gate;
  /** With one nothing risky happens before its record was read, after a halt, or without a permission lease. */
  readonly halt?: Halt;
  /** Hears of every person's command and of every breach, as it is handled. */
  readonly observe?: (seen: Observed) => void;
  /** Of the halt record, whatever this host does is in these, besides `global` and `host/<host>`. */
  readonly scopes?: readonly string[];
  /**
   * Signature, key and replay window of a message that came from outside. `again`: a dead letter that is handed in once more, so
   * its place in the replay window is taken by itself.
   */
  readonly verify?: (envelope: Envelope, again: boolean) => Refusal | null;
  /** Whether a name is answered for here. Default: this host's own name, and every name that is no host's. */
  readonly hears?: (audience: string) => boolean;
  /** Idempotency keys that are cached in memory; the default and the most is 16,384. The others are looked up in the store. */
  readonly idempotencyKeysMax?: number;
  /** Unpredictable text from which a new store derives the secret that hides its idempotency keys. Default: `seed`. */
  readonly secret?: string;
  /** On a full disk the host rejects messages and keeps trying to reopen its store, instead of stopping. */
  readonly waitsForSpace?: boolean;
  /**
   * What the ledger said when a dead letter was laid down, the last time; null: nothing. Asked before a letter that was read from the
   * store is handed in again: who can write to the store could change what its author said. Without it letters are believed.
   */
  readonly witnessed?: (letter: string) => Json | null;
  /** Turns bulk away when far more comes in than is usual; without it only a full inbox does. */
  readonly flood?: FloodRules;
  readonly seed: string;
  /** Runs `turn` soon, once per call, never from inside another call into the host. */
  schedule(turn: () => void): void;
  /** After a commit is durable: the only feed of projections. `loaded` = the full state at (re)open. */
  onCommitted(writes: readonly RecordWrite[], loaded: boolean): void;
  /** A commit has failed, and the host continues. `refused` is the input whose effects the store has refused, if that is known. */
  readonly onStoreFailed?: (error: StoreError, refused: RefusedInput | null) => void;
  /** A reload that could not be done: the host is stopped. */
  onFailed(error: Error): void;
}

/** A message, or the outcome or the requests of an actor's activity. */
export type RefusedInput = { readonly envelope: Envelope } | { readonly room: string; readonly key: string };

/**
 * Called once: null when the message was handled and that is durable, with what the room answered; else why not.
 * `unavailable` means offer it again.
 */
export type Acknowledge = (refusal: Refusal | null, result?: Json) => void;

/** Whether `deliver` took a message. A duplicate is refused with the first result if its key is cached, and otherwise acknowledged with it. */
export type Delivered = { readonly ok: true } | { readonly ok: false; readonly refusal: Refusal; readonly result?: Json };
