/** The questions that a chat asks about its threads (see `core/threads.ts`), and their answers. */
import type { Attributes, StreamEntry } from '../core/index.ts';
import { createHash } from 'node:crypto';
import type { Json, QuestionOf } from '../../../../core/kernel/index.ts';
import type { Asker } from '../../../../platform/ask.ts';

const SLICE_CHARS = 2_000_000;

/** `user` is a `userKey`, and `key` an ordering key. */
export interface ThreadQueries {
  list(query: { agent: string; user: string }): ListedThread[];
  thread(query: { agent: string; key: string; user: string } & ThreadSelection): Thread;
  stream(query: { agent: string; key: string; id: string }): StreamEntry[];
}

export type ThreadSelection = Readonly<{
  /** Only the first message. */
  isBrief?: boolean;
  /** Only the last message is needed. A node that does not know this field answers with all. */
  isLatest?: boolean;
  /** Also the entries that have `isKept`. */
  hasAllEntries?: boolean;
}>;

export type ThreadQuery = QuestionOf<ThreadQueries, keyof ThreadQueries, 'read'>;

/** A range of an answer's JSON text, with the length and the hash of the whole. */
export type ThreadSlice = Readonly<{ text: string; length: number; hash: string }>;

export type ReadThreads = Asker<ThreadQueries, 'read'>;

export type ListedThread = Readonly<{ name: string; at: number }>;

export interface ThreadMessage {
  readonly id: string;
  readonly at: number;
  readonly state: string;
  readonly attributes: Attributes;
  /** Set if it has ended before its handler wrote anything. The policy may not have read it. */
  readonly data?: Json;
  /** Set if it waits, as for an approval, and its handler has written nothing. */
  readonly isHeld?: boolean;
}

/**
 * A thread's state is a list with an entry for each message. `isKept` says that a stream of the
 * thread has its content too.
 */
export interface ThreadEntry {
  readonly id: string;
  readonly isKept?: true;
}

export interface Thread<Entry extends ThreadEntry = ThreadEntry> {
  /** The user's messages, oldest first. */
  readonly messages: readonly ThreadMessage[];
  readonly entries: readonly Entry[];
  /** The ids of the entries that are known to be the user's. */
  readonly own: readonly string[];
  /** Whether another user has written the state. */
  readonly isShared: boolean;
  /**
   * The hashes of up to two of the users who have messages in the thread. Absent if the answering
   * node does not report them.
   */
  readonly users?: readonly string[];
}

/**
 * Deletes messages of a user, a hash, and those of the states that only they wrote. `job` is the
 * same for a repeated request.
 */
export type ThreadDeletion = Readonly<{
  job: string;
  user: string;
  ids: readonly string[];
  owners: readonly string[];
}>;

/** Fetches the answer slice by slice. It starts again if the thread changes meanwhile. */
export async function joinSlices<T>(ask: (from: number) => Promise<ThreadSlice>): Promise<T> {
  let whole = await ask(0);
  while (whole.text.length < whole.length) {
    const next = await ask(whole.text.length);
    whole = next.hash === whole.hash ? { ...whole, text: whole.text + next.text } : await ask(0);
  }
  return JSON.parse(whole.text) as T;
}

export function sliceAnswer(answer: unknown, from: number): ThreadSlice {
  const text = JSON.stringify(answer);
  return {
    text: text.slice(from, from + SLICE_CHARS),
    length: text.length,
    hash: createHash('sha256').update(text).digest('hex'),
  };
}
