/**
 * The types for erasing and exporting an end user's data: the public results, and the internal
 * tasks that are sent to a fleet's partitions and nodes.
 */
import type { ExpiryRequest } from '../engine/core/index.ts';
import type { memory } from '../../../core/contracts/index.ts';
import type { Json, AnswerTo, QuestionOf } from '../../../core/kernel/index.ts';
import type { Asker } from '../../../platform/ask.ts';
import type { LinkKind, TraceKind } from '../engine/core/retention/user-index.ts';
import type { Amendment, ForgetUserOptions, Amended } from '../../memory/index.ts';
import type { Backlog } from '../backlog/table.ts';
import type { UserReport } from './report-types.ts';
import type { ThreadDeletion } from '../engine/storage/thread-queries.ts';

/**
 * The result of `forgetUser`. Everything that the fleet held about the user is erased if
 * `unreached` is empty.
 */
export interface UserErasure {
  /**
   * The number of their messages, including the messages that those caused and their dead letters.
   * Each `ctx.learn` counts as one, which an export's `report` lists under `memories` instead.
   */
  readonly messages: number;
  /** The number of stored records that were deleted: results, outputs, streams and states. */
  readonly records: number;
  /** The number of inputs and writes that were erased from the journal. */
  readonly journaled: number;
  /** The number of ledger entries whose bodies were erased. */
  readonly entries: number;
  /** The number of their memories. */
  readonly memories: number;
  /** The names of their schedules, which are deleted. */
  readonly schedules: readonly string[];
  /**
   * The ids of the common memories that their messages wrote, and that remain. `unreached` names
   * them too.
   */
  readonly commonMemories: readonly string[];
  /**
   * The other fleets that their messages called, each with what was erased there. The numbers above
   * leave these out.
   */
  readonly called: readonly (ErasedCounts & {
    readonly fleet: string;
    readonly commonMemories: readonly string[];
  })[];
  /** What may still hold their data, here or in a called fleet, and what to do about it. */
  readonly unreached: readonly string[];
  /** What no erasure reaches, such as earlier backups. */
  readonly outOfReach: readonly string[];
}

/** How much an erasure has removed. */
export type ErasedCounts = Pick<
  UserErasure,
  'messages' | 'records' | 'journaled' | 'entries' | 'memories' | 'schedules'
>;

/** A record of a user, as it is stored now or was last written. */
export interface ExportedRecord {
  /** Its key, such as `<agent>/<message id>`. */
  readonly key: string;
  /** Its content, with large payloads inlined. */
  readonly value: Json;
}

/** The result of `exportUser`. It is JSON. */
export interface UserExport {
  /** The id that was asked for. */
  readonly user: string;
  /**
   * Their data in plain sections, to hand to the user. The other fields have it in the form in
   * which it is stored.
   */
  readonly report: UserReport;
  /** Their messages, the oldest first. */
  readonly messages: readonly {
    readonly id: string;
    readonly type: string;
    readonly time: number;
    readonly data: Json;
  }[];
  /**
   * The present state of each agent and ordering key that only they have written, under
   * `<agent>/<key>`.
   */
  readonly states: readonly ExportedRecord[];
  /**
   * By kind, such as `step`, `result`, `output`, `chunk` or `dead`: everything else that is or was
   * stored for their messages.
   */
  readonly records: Readonly<Record<string, readonly ExportedRecord[]>>;
  /** The journaled inputs of their messages: requests of handlers, outcomes and signals. */
  readonly inputs: readonly Json[];
  /** The ledger entries about their messages, with what was spent and approved. */
  readonly entries: readonly Json[];
  /**
   * Their memories, and the common memories that their messages wrote. `scope` tells them apart.
   */
  readonly memories: readonly memory.EngramRecord[];
  /** Their messages that were sent while the fleet was down, and that it has not accepted yet. */
  readonly queued: readonly Json[];
  /** What could not be read, or is left out because it holds data of others too. */
  readonly unreached: readonly string[];
}

/** Erases and exports end users. */
export interface UserMethods {
  /**
   * Erases an end user: cancels their open messages, and removes their memories, messages, steps,
   * state, streams, outputs and dead letters, also from the history. The ledger still verifies. It
   * can be repeated, and a crash does not lose it. A `send` of theirs that waits at a full queue
   * rejects with `CancelledError`.
   * Common memories that their messages wrote are named in `unreached`, or erased with
   * `{ common: true }`.
   *
   * @example
   * const { unreached } = await app.forgetUser('auth0|123');
   */
  forgetUser(user: string, options?: ForgetUserOptions): Promise<UserErasure>;
  /** Everything that the fleet holds about an end user. */
  exportUser(user: string): Promise<UserExport>;
}

/**
 * What the partitions' indexes link to a user: their messages (`message`), other messages that
 * caused those (`cause`), the agent states that their messages wrote (`state`), and the agents that
 * keep their own copies of the data (`agent`).
 */
export type Links = Readonly<Record<LinkKind, readonly string[]>>;

/** The user that is being erased or exported, with everything that is linked to them. */
export interface Subject extends Links {
  /** The user's hash. */
  readonly user: string;
  /** When the erasure began. */
  readonly at: number;
  /** Whether the common memories that their messages wrote are erased too. */
  readonly common?: boolean;
  /** Absent in the deletion of a chat, which does not follow signals or calls. */
  readonly traces?: Traces;
  /** Set for nodes, if some of the user's messages were linked to another user or to none. */
  readonly hasUnindexed?: boolean;
}

/**
 * The user's data outside their own messages. Besides each `TraceKind` it has:
 * - `field`: `<type>/<field>` for each known contract of a signal
 * - `target`: the messages of others to which their signals were sent
 * - `sender`: the messages of others that sent a signal which names them
 * - `blob`: the hashes of their large signals
 * - `unclear`: the messages with a signal that has their id in some field, but no known contract
 */
export type Traces = Readonly<
  Record<TraceKind | 'field' | 'target' | 'sender' | 'blob' | 'unclear', readonly string[]>
>;

export interface PartitionTasks {
  /** Returns `Links` with `traces`. With `subject`, it also searches the history for them. */
  links(task: { user: string; subject?: Subject }): Links & { readonly traces: Traces };
  /** Records which field of a signal's contract names its user. */
  'signal-contract'(task: { type: string; field: string }): unknown;
  expire(task: ExpiryRequest): unknown;
  thread(task: ThreadTask): AnswerTo<ThreadPhases>;
  /** Lists the erasures that the partition has completed. */
  erasures(): ErasureNote[];
  /** Lists the `noteId`s of the chats that it has deleted, oldest first. */
  'deleted-chats'(): string[];
  'chat-states'(task: { chat: ChatNote }): ChatState[];
  stop(task: { subject: Subject }): Stopped;
  erase(task: { subject: Subject }): Erased;
  /** With `only`, the result has only ledger entries.  */
  export(task: {
    subject: Subject;
    only?: 'learned';
  }): PartitionExport | Pick<PartitionExport, 'entries'>;
  finish(task: {
    subject: Subject;
    blobs: readonly string[];
    /** When the user's work had stopped. A blob that was stored later is kept. */
    stoppedAt: number;
    /**
     * `left` means that some data could not be erased and must be reported again next time. `open`
     * means that the erasure has to be repeated.
     */
    outcome: 'erased' | 'left' | 'open';
    by: string;
  }): string[];
}

export type PartitionTask<Name extends keyof PartitionTasks = keyof PartitionTasks> = QuestionOf<
  PartitionTasks,
  Name,
  'do'
>;

/** The steps in the deletion of a chat. See `delete-thread.ts`. */
export interface ThreadPhases {
  own(): string[];
  note(): string[];
  states(): boolean;
  finish(task: { blobs: readonly string[]; at: number; note: string }): void;
}

export type ThreadTask<Phase extends keyof ThreadPhases = keyof ThreadPhases> = QuestionOf<
  ThreadPhases,
  Phase,
  'phase'
> & {
  readonly deletion: ThreadDeletion;
};

/** What one fleet asks of another, or the CLI of a fleet. It names users by their hashes. */
export interface FleetTasks {
  /**
   * Erases a user whose messages called this fleet. `via` are the fleets that the erasure has
   * reached already.
   */
  follow(task: {
    erasure: ErasureNote;
    by: string;
    via: readonly string[];
  }): UserErasure[] | 'not-called';
  /** Repeats those of the erasures that the fleet has not completed. Returns what remains. */
  repeat(task: ErasureNotes): string[];
  /** Records which field of a signal's contract names its user. */
  'signal-contract'(task: { type: string; field: string }): unknown;
  'delete-thread'(task: { deletion: ThreadDeletion }): void;
  /** Lists the memories of the user with this hash, and the common ones among `ids`. */
  memories(task: { user: string; ids: readonly string[] }): UserRecords;
  /** Corrects or erases one memory. */
  amend(task: Amendment): NodeAmended;
}

export type FleetTask<Name extends keyof FleetTasks = keyof FleetTasks> = QuestionOf<
  FleetTasks,
  Name,
  'do'
>;

/**
 * The names of the fleets that offer a contract, and of the stored shards that did, which an
 * erasure reaches by itself.
 */
export type Offerers = Readonly<Record<'fleets' | 'shards', readonly string[]>>;

/** The other fleets of the state directory or the database. */
export interface OtherFleets {
  offering(type: string): Promise<Offerers>;
  ask<Name extends keyof FleetTasks>(
    fleet: string,
    task: FleetTask<Name>,
  ): Promise<AnswerTo<FleetTasks, Name>>;
}

/**
 * `learned` has the ids of the memories that the user's messages stored, as far as the history
 * shows.
 */
export interface NodeTasks {
  /**
   * The phase `withdraw` cancels the user's sends that wait on the node. `blobs` returns the hashes
   * of their recent blobs.
   */
  note(task: {
    erasure: ErasureNote;
    learned?: readonly string[];
    phase?: 'begin' | 'withdraw' | 'blobs' | 'end';
  }): string[] | null | undefined;
  erase(task: { subject: Subject }): NodeErased;
  /** Records a deleted chat, and erases it from the policy log. */
  'note-chat'(task: { chat: ChatNote }): void;
  amend(task: Amendment): NodeAmended;
  export(task: { user: string; learned?: readonly string[] }): memory.EngramRecord[];
}

export type NodeTask<Name extends keyof NodeTasks = keyof NodeTasks> = QuestionOf<
  NodeTasks,
  Name,
  'do'
>;

export interface Stopped {
  /**
   * `open` has the ids of the messages that were still unfinished, and `letters` the ids of those
   * whose dead letters were dropped.
   */
  readonly open: readonly string[];
  readonly letters: readonly string[];
}

/**
 * The numbers of erased records, journal parts and ledger entries, and the hashes of the blobs that
 * they referred to.
 */
export interface Erased {
  readonly records: number;
  readonly journaled: number;
  readonly entries: number;
  readonly blobs: readonly string[];
  /** The names of the deleted schedules. A node of a lower format omits them. */
  readonly schedules?: readonly string[];
  readonly unreached: readonly string[];
  /** Whether some of the user's messages were linked to another user or to none. */
  readonly hasUnindexed?: boolean;
}

/**
 * One stored copy of a signal. `origin` identifies the sending, and is null for the later copies.
 */
export interface ExportedSignal {
  readonly origin: string | null;
  readonly time: number | null;
  readonly message: string;
  readonly name: string;
  readonly data: Json;
}

export type PartitionExport = Pick<
  UserExport,
  'messages' | 'states' | 'records' | 'inputs' | 'entries' | 'unreached'
> & {
  readonly signals: readonly ExportedSignal[];
};

/** A state that has turns of a deleted chat. `own` are those that are known to be the user's. */
export type ChatState = Readonly<{ owner: string; isShared: boolean; own: readonly string[] }>;

export interface NodeErased {
  readonly memories: readonly string[];
  /** The common memories that remain. */
  readonly common: readonly string[];
  /** The databases in which it has deleted the user's rows of `ctx.transaction`. */
  readonly databases?: readonly string[];
  readonly unreached: readonly string[];
}

export interface UserRecords {
  readonly records: readonly memory.EngramRecord[];
  /**
   * One sentence for each node that did not answer. It may be the only one with the memory of its
   * region.
   */
  readonly notes: readonly string[];
}

/**
 * What a node answers to a change. `refused` is the memory's reason, which another node would
 * repeat.
 */
export type NodeAmended = Amended | { readonly refused: string } | null;

/** An erasure as it is recorded in a state directory. */
export type ErasureNote = Pick<Subject, 'user' | 'at' | 'common'>;

/**
 * A deleted chat. `ids` are its messages, so a later chat of the same name does not match. The
 * other strings are hashes.
 */
export type ChatNote = Readonly<{
  chat: string;
  user: string;
  ids: readonly string[];
  states: readonly string[];
  at: number;
}>;

/** A revoked public key with its members' names, or the id of a revoked token. */
export type RevocationNote = Readonly<{ key: string; members: readonly string[]; at: number }>;

export type ErasureNotes = Readonly<{
  erasures: readonly ErasureNote[];
  chats?: readonly ChatNote[];
}>;

/** A partition or a node that stores some of a fleet's data. */
export interface Holder<Tasks> {
  /** Its name in error messages. */
  readonly name: string;
  /** True for a dead node, which rejects every task. */
  readonly isDown?: boolean;
  readonly ask: Asker<Tasks, 'do'>;
}

/** Everything that stores a fleet's data. */
export interface Holders {
  readonly fleet: string;
  readonly others: OtherFleets;
  /** `since` is a time at which the partition is known to have existed. */
  readonly partitions: readonly (Holder<PartitionTasks> & {
    readonly since?: number | undefined;
  })[];
  readonly nodes: readonly Holder<NodeTasks>[];
  readonly backlogs: readonly Backlog[];
  /** By contract type: the field that names the user. */
  readonly fields: Readonly<Record<string, string>>;
  readonly isCluster: boolean;
}

export interface RepeatOptions {
  /** False if no host is running that could stop open messages. */
  readonly isRunning: boolean;
  /**
   * Rejects if a holder fails, and leaves the erasure to be repeated. Default: the failure is named
   * in `unreached`.
   */
  readonly needsAllHolders?: boolean;
}
