/**
 * Deletes one chat of a user, with the steps of a user's erasure. The deletion's `job` takes the place of the user's hash, so that
 * nothing else of theirs matches. Its ids are noted in the user index first, where a repeated request finds them after a crash.
 */
/* oxlint-disable no-await-in-loop -- each round depends on the one before */
import { setTimeout as sleep } from 'node:timers/promises';
import { DEAD_TABLE } from '../../../core/contracts/host.ts';
import { type Json, SkeinError } from '../../../core/kernel/index.ts';
import type { ErasableStore } from '../../../runtime/embedded/store/erasable.ts';
import { partContents } from '../../../runtime/embedded/store/journal-parts.ts';
import { TOOL_AGENT } from '../../flow/core/approvals.ts';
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
} from '../../flow/core/index.ts';
import type { ThreadDeletion } from '../../flow/thread-queries.ts';
import { idsOfRecord } from './ownership.ts';
import type { Holders, PartitionTask, Subject, ThreadTask } from './types.ts';
import { readLinks, scanRecords, UserData } from './user-data.ts';

const STOP_MS = 30_000;
const POLL_MS = 50;
const BATCH = 100;

export async function deleteThread({ partitions, nodes }: Holders, asked: ThreadDeletion): Promise<void> {
  const askAll = <T>(task: PartitionTask): Promise<T[]> =>
    Promise.all(partitions.map((partition) => partition.ask(task) as Promise<T>));
  // A sender can put any id into their chat, as that of an unfinished turn.
  const given = { ...asked, ids: (await askAll<string[]>({ do: 'thread', phase: 'own', deletion: asked })).flat() };
  const until = performance.now() + STOP_MS;
  const repeat = async (isDone: () => Promise<boolean>): Promise<void> => {
    while (!(await isDone())) {
      if (performance.now() > until)
        throw new SkeinError('unavailable', 'the chat was not deleted, because one of its turns has not stopped: try again', {
          retryable: true,
        });
      await sleep(POLL_MS);
    }
  };
  await repeat(async () => {
    const stopped = await askAll<{ readonly open: readonly string[] }>({ do: 'stop', subject: toSubject(given) });
    return stopped.every(({ open }) => open.length === 0);
  });
  const ids = [...new Set((await askAll<string[]>({ do: 'thread', phase: 'note', deletion: given })).flat())];
  if (ids.length + asked.ids.length === 0) return;
  const deletion = { ...given, ids };
  const subject = toSubject(deletion);
  await repeat(async () => (await askAll<boolean>({ do: 'thread', phase: 'states', deletion })).every(Boolean));
  await Promise.all(nodes.filter(({ isDown }) => isDown !== true).map((node) => node.ask({ do: 'erase-decisions', subject })));
  const erased = await askAll<{ readonly blobs: readonly string[] }>({ do: 'erase', subject });
  await askAll({ do: 'thread', phase: 'finish', deletion, blobs: erased.flatMap(({ blobs }) => blobs), at: subject.at });
}

export async function performThreadTask(
  store: ErasableStore,
  apply: (request: ErasureRequest) => Promise<unknown>,
  task: ThreadTask,
): Promise<unknown> {
  const { job, user, owners } = task.deletion;
  if (task.phase === 'own') {
    const own = new Set((await readLinks(store, user)).message);
    return task.deletion.ids.filter((id) => own.has(id));
  }
  if (task.phase === 'finish') {
    if (task.blobs.length > 0) await store.sweepBlobs(task.blobs, task.at);
    for (const prefix of [`blob/${job}/`, userPrefix(job)]) {
      const marks = await Array.fromAsync(
        scanRecords(store, [FLOW_ACTOR, USER_TABLE], prefix),
        ({ key }) => [USER_TABLE, key] as const,
      );
      while (marks.length > 0) await apply({ do: 'erase', user: job, records: marks.splice(0, BATCH) });
    }
    return null;
  }
  if (task.phase === 'states') {
    const states: string[] = [];
    for (const owner of owners)
      if ((await store.records({ room: FLOW_ACTOR, table: STATE_TABLE, prefix: statePrefix(owner), limit: 1 })).length > 0)
        states.push(owner);
    if (states.length > 0) await apply({ do: 'erase', user, states });
    return states.length === 0;
  }
  const ids = [...(await withRelated(store, task.deletion)), ...(await readLinks(store, job)).message];
  for (let from = 0; from < ids.length; from += BATCH)
    await Promise.all(
      ids.slice(from, from + BATCH).map((id) => apply({ do: 'erase', user: job, mark: `${userPrefix(job)}message/${id}` })),
    );
  return ids;
}

function toSubject({ job, ids, owners }: ThreadDeletion): Subject {
  return { user: job, at: Date.now(), message: ids, state: owners.map((owner) => hashStateOwner(owner)), cause: [], agent: [] };
}

/** Adds the ids of the turns' dead letters and approval requests, which quote them. */
async function withRelated(store: ErasableStore, deletion: ThreadDeletion): Promise<Set<string>> {
  const ids = new Set(deletion.ids);
  for await (const row of ids.size === 0 ? [] : new UserData(store, toSubject(deletion), {}).rows())
    for (const content of partContents(row, store.cipher)) {
      if (!('write' in content) || content.write.value === null) continue;
      const { table, key, value } = content.write;
      const isRequest = table === PAYLOAD_TABLE && key.startsWith(`${TOOL_AGENT}/`);
      if (!isRequest && table !== DEAD_TABLE) continue;
      const about = idsOfRecord(content.write);
      const causes = isRequest ? [decodeMessageRecord(JSON.parse(value) as Json).causation ?? ''] : about;
      if (causes.some((id) => ids.has(id))) for (const id of about) ids.add(id);
    }
  return ids;
}
