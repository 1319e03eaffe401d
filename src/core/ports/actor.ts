/**
 * The interface between an actor and its host. An actor is a deterministic state machine that owns
 * one capability. It receives inputs one at a time and describes its effects as data, without
 * waiting, reading a clock or doing I/O. Its durable state is exactly the records that it stores
 * with `put`.
 */
import type { ErrorInfo, Id, Json, Millis, Priority, Random } from '../kernel/index.ts';
import type { Contract, Envelope, LedgerKind, Refusal, Routing } from '../protocol/index.ts';

/**
 * A record that an actor stored with `put`. `version` is the actor's `recordVersion` at the time of
 * the write.
 */
export interface StoredRecord {
  readonly table: string;
  readonly key: string;
  readonly version: number;
  readonly value: Json;
}

/**
 * How an activity is recovered after a crash. `pure`: a computation without side effects, run on a
 * worker thread. `idempotent`: run again with the same idempotency key. `once`: never run again;
 * the actor receives the outcome `unknown`.
 */
export type ActivityKind = 'pure' | 'idempotent' | 'once';

/**
 * Slow or external work that an actor requests with `perform`. The request is durable before the
 * work starts, and each attempt produces exactly one outcome.
 */
export interface Activity<P = unknown> {
  /** The name of the function to call, in the table of activities that the host was opened with. */
  readonly name: string;
  readonly kind: ActivityKind;
  readonly payload: P;
  /**
   * Fencing token: raise it to replace the activity under the same key. An outcome with an older
   * fence is dropped.
   */
  readonly fence: number;
  /** The attempt number under this fence, from 1. */
  readonly attempt: number;
  /** Host time in ms after which the activity ends as `timed-out`, or null for no deadline. */
  readonly deadline: Millis | null;
  /** Additional halt scopes, such as `agent/a17` or `venue/x`. At most 16. */
  readonly scopes?: readonly string[];
  /**
   * Set if the activity only winds work down, such as by closing a trading position. It may then
   * start under a halt of the level `REDUCING`, which refuses other work.
   */
  readonly reduces?: true;
  /** The message that the activity is for. Default: the message being handled. */
  readonly causation?: Id | null;
}

/**
 * How one attempt of an activity ended. `unknown`: the host stopped while a `once` activity was
 * running.
 */
export type ActivityOutcome<R = unknown> =
  | { readonly status: 'done'; readonly value: R }
  /** `data`: what the activity's function tells its actor about the failure. */
  | {
      readonly status: 'failed';
      readonly retryable: boolean;
      readonly detail: string;
      readonly data?: Json;
    }
  | { readonly status: 'timed-out'; readonly detail: string }
  | { readonly status: 'cancelled'; readonly detail: string }
  | {
      readonly status: 'refused';
      readonly refusal: Refusal;
      /**
       * Set if the activity was refused because the policy gate requires a person's approval. The
       * text tells the approver why.
       */
      readonly ask?: string;
      /** Set if a freeze covers the activity. */
      readonly isFrozen?: true;
    }
  | { readonly status: 'unknown'; readonly detail: string };

/** What an actor handles: a message, a timer that fired, or the outcome of an activity. */
export type ActorInput =
  | { readonly kind: 'message'; readonly envelope: Envelope }
  | { readonly kind: 'timer'; readonly key: string }
  | {
      readonly kind: 'activity';
      readonly key: string;
      readonly fence: number;
      readonly attempt: number;
      readonly outcome: ActivityOutcome;
    };

/**
 * Deterministic time, randomness and ids for one input. Use these instead of `Date.now()` and
 * `Math.random()`.
 */
export interface Context {
  /** Host time in ms since the Unix epoch. */
  readonly now: Millis;
  /** Seeded by host, actor and incarnation. */
  readonly random: Random;
  nextId(): Id;
  readonly host: string;
  /** Increases each time the host starts. */
  readonly incarnation: number;
  /**
   * The id of the message being handled. For a timer or an outcome, the id of the message that led
   * to it. Null if there is none.
   */
  readonly causation: Id | null;
}

/** A message that an actor sends. The host adds the id, the sender and the time. */
export interface Draft<T = unknown> {
  readonly contract: Contract<T>;
  readonly data: T;
  /**
   * The receiver: a host address (see `hostAddress`), an agent name, or a group such as
   * `allHosts(realm)`.
   */
  readonly audience: string;
  /** What the message is about, such as an order id. */
  readonly subject: string;
  readonly correlation?: Id;
  readonly causation?: Id | null;
  /**
   * Messages with the same key, contract, sender and audience are handled once. Default: the
   * message id.
   */
  readonly idempotencyKey?: string;
  /**
   * Withdraws an earlier message from this actor to another host, identified by its idempotency
   * key. If that message has not been accepted yet, it is discarded, even if it is already a dead
   * letter.
   */
  readonly revokes?: string;
  /** Time to live in ms. Default: the contract's `ttlMax`. */
  readonly ttl?: Millis;
  /** 0 (control and replies) to 3 (bulk). */
  readonly priority?: Priority;
  readonly routing?: Routing;
  /** The W3C `traceparent` of the span that sends it. Default: none. */
  readonly traceparent?: string;
  readonly session?: string;
}

export interface AuditEntry {
  readonly kind: LedgerKind;
  /** Stored as canonical JSON. */
  readonly body: Json;
}

/** One failed attempt to process a message: why it failed, and when. */
export interface FailedAttempt extends Refusal {
  readonly at: Millis;
}

/** What an actor adds to a dead letter. */
export interface Diagnosis {
  /** The class, the stack and the cause of what a handler threw last. */
  readonly error?: ErrorInfo;
  /**
   * Present if a fleet or flow has kept the results of the handler's finished steps, so that a
   * retry continues after them.
   */
  readonly resume?: {
    /** The id of the message. */
    readonly message: string;
    /** The step or call that failed. */
    readonly step?: string;
    /**
     * Set if the handler caught the failure of `step`, and threw it again after further steps. The
     * failure stays stored, so a plain retry is refused. A retry with this value as its `from` runs
     * the step again.
     */
    readonly from?: string;
    /**
     * Set if the stored steps did not match the handler's code. If they still do not match at a
     * retry, the handler starts from the beginning.
     */
    readonly isMismatch?: true;
    /**
     * Set if the message was cancelled, and one of its compensations (the functions that undo
     * finished steps) failed.
     */
    readonly isCompensating?: true;
  };
}

/**
 * Everything an actor can do. Effects are collected while it handles one input, and none takes
 * place before all are durable.
 */
export interface Effects {
  /** Stores a record of this actor, or deletes it if `value` is null. At most 256 KiB of JSON. */
  put(table: string, key: string, value: Json | null): void;
  /** Sends a message. A durable one stays in the outbox until its receiver acknowledges it. */
  send<T>(draft: Draft<T>): void;
  /**
   * Sets a timer that fires once, at or after `at` (ms); null cancels it. Timers are not stored:
   * set them again in `load`.
   */
  timer(key: string, at: Millis | null): void;
  /** Starts an activity, or replaces the one under the same key if the new fence is higher. */
  perform(key: string, activity: Activity): void;
  /** Cancels an activity. The actor still receives its outcome. */
  cancel(key: string): void;
  /**
   * Sets the result of the current message, at most 4 KiB of JSON. A duplicate of the message gets
   * the same result.
   */
  answer(value: Json): void;
  /**
   * @internal Leaves the current message's idempotency key unused, because the actor has refused
   *   the message.
   */
  releaseKey?(): void;
  /** Appends an entry to the host's ledger. */
  audit(entry: AuditEntry): void;
  /**
   * Moves a message that this actor accepted to the host's dead letters, with its earlier attempts.
   * A retry delivers the envelope as given here.
   */
  bury(
    envelope: Envelope,
    refusal: Refusal,
    tries: readonly FailedAttempt[],
    diagnosis?: Diagnosis,
  ): void;
  /** @internal Removes a dead letter whose message this actor has resumed by itself. */
  settleLetter?(key: string): void;
  /** Records a metric. */
  measure(name: string, value: number): void;
}

/**
 * An actor: a deterministic state machine that a host feeds one input at a time. Its durable state
 * is exactly what it stores with `put`. It must not await, read a clock or do I/O; it requests an
 * activity for that.
 *
 * @example
 * ```ts
 * const echo: Actor = {
 *   name: 'echo',
 *   recordVersion: 1,
 *   contracts: [Ping],
 *   load() {},
 *   handle(input, _context, out) {
 *     if (input.kind === 'message') out.answer(input.envelope.subject);
 *   },
 *   query: () => null,
 * };
 * ```
 */
export interface Actor<I = ActorInput, Q = unknown, A = unknown> {
  /** Unique within the host. Records are stored under it. */
  readonly name: string;
  /**
   * Stored with each record. Raise it when the shape of the records changes, and migrate old ones
   * in `load`.
   */
  readonly recordVersion: number;
  /** The contracts of the messages that this actor handles. */
  readonly contracts: readonly Contract[];
  /**
   * Tables whose records are not passed to `load`. An actor reads them on demand: see `ColdActor`.
   * Default: none.
   */
  readonly coldTables?: readonly string[];
  /**
   * The cold records that the actor needs before it can handle this message. The host reads them,
   * passes each answer as a `records` input with the given key, and asks again until the list is
   * empty. It also asks, without `data`, before it drops the message's dead letter. Must not change
   * the actor's state.
   */
  prefetch?(
    message: Pick<Envelope, 'id' | 'type' | 'audience' | 'correlation'> & {
      readonly data?: unknown;
    },
  ): readonly { readonly key: string; readonly table: string; readonly prefix: string }[];
  /**
   * The request that makes the actor delete what it keeps for the dead letter of this message. The
   * host passes it as a `local` input in the commit that drops the letter, while the prefetched
   * records are still in memory.
   */
  discardRequest?(message: Id): { readonly key: string };
  /**
   * The `scopes` of the activities that a message to this audience starts. While one is halted, its
   * dead letter cannot be retried.
   */
  haltScopes?(audience: string): readonly string[];
  /**
   * Set if each of this actor's activities begins new work, so that none of them starts under
   * `skein freeze`. By default, activities count as continuing work that was already accepted,
   * which a freeze allows.
   */
  readonly startsWork?: true;
  /**
   * Rebuilds the state from records sorted by table and key. Only `timer`, `put` and `measure` are
   * allowed on `out`. The host also passes the `incarnation` of `Context`.
   */
  load(records: Iterable<StoredRecord>, now: Millis, out: Effects, incarnation?: number): void;
  /**
   * Handles one input synchronously; aim for under 2 ms. If it throws, its effects are discarded
   * and the actor is reloaded.
   */
  handle(input: I, ctx: Context, out: Effects): void;
  /** Answers `host.ask`. Must not change the state. */
  query(question: Q): A;
}
