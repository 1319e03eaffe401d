/**
 * Deletes one chat of a user, with the steps of a user's erasure. The deletion's `job` takes the
 * place of the user's hash, so that nothing else of theirs matches. Its ids are noted in the user
 * index first, where a repeated request finds them after a crash. They also go into the list of
 * erasures, from which the deletion is repeated after a restore.
 */
import { randomUUID } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import { DEAD_TABLE } from '../../../core/contracts/host.ts';
import {
  errorMessage,
  getField,
  type Json,
  SkeinError,
  type AnswerTo,
} from '../../../core/kernel/index.ts';
import type { ErasableStore } from '../../../runtime/embedded/store/erasable.ts';
import { partContents } from '../../../runtime/embedded/store/history/journal-parts.ts';
import { dispatchRequest } from '../../../platform/ask.ts';
import { parseRecordValue } from '../../../core/ports/tables.ts';
import { TOOL_AGENT } from '../engine/core/approvals.ts';
import {
  decodeMessageRecord,
  type ErasureRequest,
  FLOW_ACTOR,
  hashStateOwner,
  PAYLOAD_TABLE,
  STATE_TABLE,
  statePrefix,
  USER_TABLE,
  userPrefix,
} from '../engine/core/index.ts';
import type { ThreadDeletion } from '../engine/storage/thread-queries.ts';
import { readState } from '../engine/storage/state-text.ts';
import { noteId } from './erasure-file.ts';
import { idsOfRecord } from './ownership.ts';
import type {
  ChatNote,
  Holders,
  PartitionTask,
  RepeatOptions,
  Subject,
  ThreadTask,
  PartitionTasks,
  ThreadPhases,
  ChatState,
} from './types.ts';
import { readLinks, scanRecords, UserData } from './user-data.ts';

const STOP_MS = 30_000;
const POLL_MS = 50;
const BATCH = 100;
const MARK = 'deleted-chat/';

class TurnNotStoppedError extends SkeinError {}

/** `earlier` is the note of the deletion that this one repeats. */
export async function deleteThread(
  { partitions, nodes, isCluster }: Holders,
  asked: ThreadDeletion,
  earlier?: ChatNote,
  waitMs: number = STOP_MS,
): Promise<void> {
  const askAll = <Name extends keyof PartitionTasks>(task: PartitionTask<Name>) =>
    Promise.all(partitions.map((partition) => partition.ask<Name>(task)));
  const runPhase = <Phase extends keyof ThreadPhases>(task: ThreadTask<Phase>) =>
    askAll({ do: 'thread', ...task }) as Promise<AnswerTo<ThreadPhases, Phase>[]>;
  // A sender can put any id into their chat, as that of an unfinished turn.
  const given = { ...asked, ids: (await runPhase({ phase: 'own', deletion: asked })).flat() };
  const until = performance.now() + waitMs;
  const repeat = async (isDone: () => Promise<boolean>): Promise<void> => {
    for (let round = 0; !(await isDone()); round++) {
      if (round > 0 && performance.now() > until) {
        throw new TurnNotStoppedError(
          'unavailable',
          'the chat was not deleted, because one of its turns has not stopped: try again',
          {
            retryable: true,
          },
        );
      }
      await sleep(POLL_MS);
    }
  };
  await repeat(async () => {
    const stopped = await askAll({ do: 'stop', subject: toSubject(given) });
    return stopped.every(({ open }) => open.length === 0);
  });
  const ids = [...new Set((await runPhase({ phase: 'note', deletion: given })).flat())];
  if (ids.length + asked.ids.length === 0) return;
  const deletion = { ...given, ids };
  const { state, at } = toSubject(deletion);
  const chat = earlier ?? {
    chat: asked.job,
    user: asked.user,
    ids: [...new Set([...ids, ...asked.ids])],
    states: state,
    at,
  };
  const subject = { ...toSubject(deletion), state: [...state, ...chat.states] };
  // A node that is down reads the note when it starts.
  const noteOnNodes = (): Promise<unknown> =>
    Promise.all(
      nodes
        .filter(({ isDown }) => isDown !== true)
        .map((node) => node.ask({ do: 'note-chat', chat })),
    );
  await noteOnNodes();
  await repeat(async () => (await runPhase({ phase: 'states', deletion })).every(Boolean));
  const erased = await askAll({ do: 'erase', subject });
  await runPhase({
    phase: 'finish',
    deletion,
    blobs: erased.flatMap(({ blobs }) => blobs),
    at,
    note: noteId(chat),
  });
  // This raises the log's version again, because a backup from the middle of the deletion still has
  // the chat.
  if (isCluster) await noteOnNodes();
}

/**
 * Repeats the deletions that a crash has interrupted, or that a restore has undone. Returns notes
 * about those that remain.
 */
export async function repeatDeletions(
  holders: Holders,
  chats: readonly ChatNote[],
  { isRunning, needsAllHolders }: RepeatOptions,
): Promise<string[]> {
  const { partitions, backlogs, nodes } = holders;
  const unreached: string[] = [];
  for (const chat of await findUndeletedChats(partitions, chats)) {
    try {
      // A stopped fleet cannot cancel a turn, and then needs the note at its next start.
      if (!isRunning) await nodes[0]!.ask({ do: 'note-chat', chat });
      const found = partitions.map((partition) => partition.ask({ do: 'chat-states', chat }));
      const states = (await Promise.all(found)).flat();
      // Only a handler can change a state that others use, so this is the message that `chatStore`
      // sends.
      for (const { owner, own } of states.filter(({ isShared }) => isShared)) {
        const agent = owner.slice(0, owner.indexOf('/'));
        if (owner.startsWith(`${agent}/#`)) {
          unreached.push(
            `the model of ${agent} still sees deleted turns in a shared chat whose id is stored only as a hash`,
          );
          continue;
        }
        const data = {
          chat: JSON.parse(owner.slice(agent.length + 1)) as string,
          text: 'delete',
          skeinChange: { remove: own },
        };
        await backlogs[0]!.add({ id: randomUUID(), type: agent, data });
      }
      const owners = states.flatMap(({ owner, isShared }) => (isShared ? [] : [owner]));
      await deleteThread(
        holders,
        { job: chat.chat, user: chat.user, ids: chat.ids, owners },
        chat,
        isRunning ? STOP_MS : 0,
      );
    } catch (error) {
      // A turn that is slow to stop needs the running fleet.
      if (needsAllHolders === true && !(error instanceof TurnNotStoppedError)) throw error;
      unreached.push(
        isRunning
          ? errorMessage(error)
          : `the fleet's next start deletes a chat again: ${errorMessage(error)}`,
      );
    }
  }
  return unreached;
}

/**
 * As in `completeErasures`, a partition that was added later need not have the deletions from
 * before its own first one.
 */
export async function findUndeletedChats(
  partitions: Holders['partitions'],
  chats: readonly ChatNote[],
): Promise<ChatNote[]> {
  if (chats.length === 0) return [];
  const lists = await Promise.all(
    partitions.map((partition) => partition.ask({ do: 'deleted-chats' })),
  );
  const known = lists.map((ids, number) => ({
    ids: new Set(ids),
    first: number === 0 ? '' : (ids[0] ?? '~'),
    since: partitions[number]!.since ?? Infinity,
  }));
  return chats.filter((chat) =>
    known.some(
      ({ ids, first, since }) =>
        !ids.has(noteId(chat)) && (noteId(chat) >= first || chat.at >= since),
    ),
  );
}

export function listDeletedChats(store: ErasableStore): Promise<string[]> {
  return Array.fromAsync(scanRecords(store, [FLOW_ACTOR, USER_TABLE], MARK), ({ key }) =>
    key.slice(MARK.length),
  );
}

/**
 * A note has no ordering keys, since those may be names. So this searches the user's states for the
 * chat's turns.
 */
export async function findChatStates(
  store: ErasableStore,
  { user, ids, at }: ChatNote,
): Promise<ChatState[]> {
  const links = await readLinks(store, user);
  const data = new UserData(store, { ...links, user, at }, {});
  const found: ChatState[] = [];
  for (const { owner, parts } of await data.states()) {
    const stored = parts.map(({ value }) => parseRecordValue(STATE_TABLE, value));
    const state: unknown = JSON.parse(
      (await readState(store.blobs, stored, 'the state of a chat')).text ?? 'null',
    );
    const turns = (Array.isArray(state) ? state : []).filter((turn) =>
      Array.isArray(getField(turn, 'items')),
    );
    const deleted = new Set(
      turns.map((turn) => getField(turn, 'id') as string).filter((id) => ids.includes(id)),
    );
    if (deleted.size === 0) continue;
    found.push({
      owner,
      isShared: await data.isShared(hashStateOwner(owner)),
      own: links.message.filter((id) => deleted.has(id)),
    });
  }
  return found;
}

export async function performThreadTask(
  store: ErasableStore,
  apply: (request: ErasureRequest) => Promise<unknown>,
  task: ThreadTask,
): Promise<AnswerTo<ThreadPhases>> {
  const { job, user, owners } = task.deletion;
  return dispatchRequest<ThreadPhases, typeof task.phase>(task.phase, task, {
    async own() {
      const own = new Set((await readLinks(store, user)).message);
      return task.deletion.ids.filter((id) => own.has(id));
    },
    async finish({ blobs, at, note }) {
      if (blobs.length > 0) await store.sweepBlobs(blobs, at);
      for (const prefix of [`blob/${job}/`, userPrefix(job)]) {
        const marks = await Array.fromAsync(
          scanRecords(store, [FLOW_ACTOR, USER_TABLE], prefix),
          ({ key }) => [USER_TABLE, key] as const,
        );
        while (marks.length > 0) {
          await apply({ do: 'erase', user: job, records: marks.splice(0, BATCH) });
        }
      }
      await apply({ do: 'erase', user: job, mark: MARK + note });
    },
    async states() {
      const states: string[] = [];
      for (const owner of owners) {
        if (
          (
            await store.records({
              actor: FLOW_ACTOR,
              table: STATE_TABLE,
              prefix: statePrefix(owner),
              limit: 1,
            })
          ).length > 0
        ) {
          states.push(owner);
        }
      }
      if (states.length > 0) await apply({ do: 'erase', user, states });
      return states.length === 0;
    },
    async note() {
      const ids = [
        ...(await withRelated(store, task.deletion)),
        ...(await readLinks(store, job)).message,
      ];
      for (let from = 0; from < ids.length; from += BATCH) {
        await Promise.all(
          ids
            .slice(from, from + BATCH)
            .map((id) =>
              apply({ do: 'erase', user: job, mark: `${userPrefix(job)}message/${id}` }),
            ),
        );
      }
      return ids;
    },
  });
}

function toSubject({ job, ids, owners }: ThreadDeletion): Subject {
  return {
    user: job,
    at: Date.now(),
    message: ids,
    state: owners.map((owner) => hashStateOwner(owner)),
    cause: [],
    agent: [],
  };
}

/** Adds the ids of the turns' dead letters and approval requests, which quote them. */
async function withRelated(store: ErasableStore, deletion: ThreadDeletion): Promise<Set<string>> {
  const ids = new Set(deletion.ids);
  for await (const row of ids.size === 0
    ? []
    : new UserData(store, toSubject(deletion), {}).rows()) {
    for (const content of partContents(row, store.cipher)) {
      if (!('write' in content) || content.write.value === null) continue;
      const { table, key, value } = content.write;
      const isRequest = table === PAYLOAD_TABLE && key.startsWith(`${TOOL_AGENT}/`);
      if (!isRequest && table !== DEAD_TABLE) continue;
      const about = idsOfRecord(content.write);
      const causes = isRequest
        ? [decodeMessageRecord(JSON.parse(value) as Json).causation ?? '']
        : about;
      if (causes.some((id) => ids.has(id))) for (const id of about) ids.add(id);
    }
  }
  return ids;
}
