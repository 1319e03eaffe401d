/**
 * Erases and exports the user data that a state directory holds outside the fleet's partitions: in
 * the fleet's memory store, and in the log of policy decisions.
 *
 * A user is identified by a hash of their id. A `Subject` has that hash (`user`), the ids of their
 * messages (`message`), and the ids of other messages that caused those (`cause`).
 */
import { userHash, userKey } from '../../../core/protocol/user-key.ts';
import { PolicyFiles } from '../../../runtime/embedded/policy/files.ts';
import type { AnswerTo, QuestionOf } from '../../../core/kernel/index.ts';
import { dispatchRequest } from '../../../platform/ask.ts';
import { eraseTransactions } from '../engine/transactions/transaction-table.ts';
import type { PostgresClient } from '../engine/transactions/types.ts';
import type { Memory } from '../../memory/client/client.ts';
import { MemoryRefused } from '../../memory/errors.ts';
import type { Amendment } from '../../memory/index.ts';
import { beginErasure, endErasure } from './erasure-fence.ts';
import { noteErasures } from './erasure-file.ts';
import { mentionTest } from './ownership.ts';
import type { ChatNote, NodeTask, Subject, NodeTasks, NodeAmended, NodeErased } from './types.ts';
import { removeLeftovers } from './leftovers.ts';

export { ERASURES_FILE, noteErasures, readErasures } from './erasure-file.ts';

// A small cache, because each key is a substring that keeps its whole line in memory.
const CACHE_MAX = 256;

/** A fleet's memory, or that of a region. */
export interface UserMemory {
  /**
   * Waits for the `ctx.learn` calls in progress. Returns the memory store, or null if it was never
   * used.
   */
  settled(): Promise<Memory | null>;
  /** Deletes the user's requests of `ctx.learn` that are not stored yet. */
  discardPending(user: string): Promise<void>;
}

export interface NodeData {
  readonly home: string;
  readonly fleet: string;
  readonly directory: string;
  readonly memories: readonly UserMemory[];
  /** A cluster's own database, which often has the application's tables too. */
  readonly database?: PostgresClient;
  /** The places in which sends wait. Absent while the fleet is down. */
  readonly senders?: readonly { withdraw(user: string): Promise<void> }[];
  /** The recent blobs of users, for each open partition. */
  readonly userBlobs?: readonly { collectForErasure(user: string): Promise<string[]> }[];
}

export async function performNodeTask<Name extends keyof NodeTasks>(
  node: NodeData,
  task: QuestionOf<NodeTasks, Name, 'do'>,
): Promise<AnswerTo<NodeTasks, Name>> {
  return dispatchRequest<NodeTasks, Name>(task.do, task, {
    note: (asked) => note(node, asked),
    erase: ({ subject }) => erase(node, subject),
    'note-chat': ({ chat }) => eraseChatDecisions(node, [chat]),
    amend: (amendment) => amend(node, amendment),
    export: ({ user, learned = [] }) => inEachMemory(node, (users) => users.read(user, learned)),
  });
}

async function note(
  node: NodeData,
  { erasure, phase, learned = [] }: Omit<NodeTask<'note'>, 'do'>,
): Promise<string[] | undefined> {
  if (phase === 'end') {
    endErasure(node.directory, erasure);
    return undefined;
  }
  if (phase === 'withdraw') {
    return void (await Promise.all((node.senders ?? []).map((one) => one.withdraw(erasure.user))));
  }
  if (phase === 'blobs') {
    return (
      await Promise.all((node.userBlobs ?? []).map((one) => one.collectForErasure(erasure.user)))
    ).flat();
  }
  noteErasures(node.directory, [erasure]);
  if (phase === 'begin') await beginErasure(node.directory, erasure);
  if (learned.length > 0) {
    await inEachMemory(node, async (users) => [await users.link(erasure.user, learned)]);
  }
  return undefined;
}

async function amend({ memories }: NodeData, amendment: Amendment): Promise<NodeAmended> {
  try {
    const results = await Promise.all(
      memories.map(async (one) => (await one.settled())?.amend(amendment)),
    );
    return results.find((result) => result != null) ?? null;
  } catch (error) {
    if (error instanceof MemoryRefused) return { refused: error.message };
    throw error;
  }
}

async function inEachMemory<T>(
  node: NodeData,
  use: (users: Memory['users']) => Promise<T[]>,
): Promise<T[]> {
  const opened = await Promise.all(node.memories.map((one) => one.settled()));
  return (
    await Promise.all(opened.flatMap((one) => (one === null ? [] : [use(one.users)])))
  ).flat();
}

/** A chat is noted last, because a node takes a noted chat to be gone from its policy log. */
export function eraseChatDecisions(
  { home, directory }: Pick<NodeData, 'home' | 'directory'>,
  chats: readonly ChatNote[],
): void {
  new PolicyFiles(home).removeDecisions(
    decisionTest({ user: '', message: chats.flatMap(({ ids }) => ids), cause: [] }),
  );
  noteErasures(directory, chats);
}

async function erase(node: NodeData, subject: Subject): Promise<NodeErased> {
  const { home, memories } = node;
  new PolicyFiles(home).removeDecisions(decisionTest(subject));
  const { eraseShardCopies } =
    await import('../../../migrations/features/fleet/shards/shard-copies.ts');
  const erasures = await Promise.all(
    memories.map(async (one) => {
      await one.discardPending(subject.user);
      const options = { common: subject.common === true };
      return (
        (await (await one.settled())?.users.forget(subject.user, 'its user was erased', options)) ??
        []
      );
    }),
  );
  const hasRows = (subject.traces?.database?.length ?? 0) > 0;
  const transactions = await eraseTransactions(
    node.fleet,
    subject.user,
    hasRows ? node.database : undefined,
  );
  return {
    databases: transactions.databases,
    memories: erasures.flat().flatMap(({ erased }) => erased),
    common: erasures.flat().flatMap(({ common }) => common),
    // Notes on the data that remains:
    // - `kept` lists entries that were not erased. The reason `pending` means that an unfinished
    //   `ctx.learn` has the same text. It is not reported: this user's requests were deleted above,
    //   so that one is another user's.
    // - `sameText` lists shared entries that repeat an erased text.
    unreached: erasures
      .flat()
      .flatMap(({ kept, sameText, common }) => [
        ...kept.flatMap(({ id, reason, message }) =>
          reason === 'pending' ? [] : [`the memory ${id} was not erased: ${message}`],
        ),
        ...common.map(
          (id) =>
            `their messages wrote the common memory ${id}: erase it with skein memory forget ${id}, or all of them with --common`,
        ),
        ...sameText.map(
          (id) => `the common memory ${id} repeats one of theirs: skein memory forget ${id}`,
        ),
      ])
      .concat(
        removeLeftovers(home),
        await eraseShardCopies(home, node.fleet, subject.user),
        transactions.failures,
      ),
  };
}

/**
 * Returns a predicate that selects the lines of the decision log to delete. The log is only a
 * sample for testing new policies, so it is safe to delete every line that mentions the user's id
 * or the id of one of their messages.
 */
function decisionTest(
  subject: Pick<Subject, 'user' | 'message' | 'cause' | 'hasUnindexed'>,
): (line: string) => boolean {
  const { user, message, cause, hasUnindexed } = subject;
  const mentions = mentionTest(new Set([...message, ...cause]));
  const answers = new Map<string, boolean>();
  const isUser = (literal: string): boolean => {
    if (!answers.has(literal)) {
      if (answers.size === CACHE_MAX) answers.clear();
      const id = literal.startsWith('"') ? (JSON.parse(literal) as string) : literal;
      answers.set(literal, userHash(userKey(id)) === user);
    }
    return answers.get(literal)!;
  };
  return (line) => {
    try {
      if (mentions(Buffer.from(line))) return true;
      // Hashing every value is slow, so check only the line's `user` field, if it has one that can
      // be relied on.
      const named =
        hasUnindexed === true ? undefined : /"user":("(?:[^"\\]|\\.)*")/.exec(line)?.[1];
      return (
        named === undefined ? (line.match(/"(?:[^"\\]|\\.)*"|-?\d[\d.]*/g) ?? []) : [named]
      ).some(isUser);
    } catch {
      return true; // a line that a crash has truncated is deleted
    }
  };
}
