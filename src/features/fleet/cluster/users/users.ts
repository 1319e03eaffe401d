/**
 * Erases and exports an end user's data in a cluster. The data is spread over several *holders*:
 * the partitions, each node's own files and memory replicas, and the backlogs of messages that were
 * queued while the fleet was down. Each partition and each node does its own part, because regions
 * have their own databases.
 */
import { dirname } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { ClosedError, errorMessage } from '../../../../core/kernel/index.ts';
import { backoffMs } from '../../../../core/structures/index.ts';
import { PolicyFiles } from '../../../../runtime/embedded/policy/files.ts';
import { askOwnNode, userFields, userMethods, type UserService } from '../../users/methods.ts';
import { findUndeletedChats } from '../../users/delete-thread.ts';
import { readRepeatable } from '../../users/erasure-file.ts';
import type { NodeData } from '../../users/node-data.ts';
import type { ErasureNotes, Holders, NodeTask } from '../../users/types.ts';
import type { ClusterNode, NodePlugin } from '../types.ts';
import type { Partitions } from '../../partition/start.ts';
import type { FleetDefinition } from '../../types.ts';
import { completeErasures, hasUnfinished, repeatErasures } from '../../users/erase.ts';
import { type JobRequest, Jobs, runJob } from '../../users/jobs.ts';
import {
  clearPendingErasures,
  clearPendingMemories,
  readPendingErasures,
  readPendingMemories,
} from './erasure-table.ts';
import { recordPath } from '../node-record.ts';
import { clearPendingChats, notePartitions, readLog } from './erasure-log.ts';
import type { RestoreGuard } from './restore-guard.ts';

const NODE_TIMEOUT_MS = 120_000;
const RETRY_MS = 1000;
const RETRY_MS_MAX = 300_000;

export async function hasErasuresToRepeat(node: ClusterNode): Promise<boolean> {
  const { erasures, chats } = await readPending(node);
  return erasures.length + chats.length > 0;
}

export function startUsers(
  node: ClusterNode,
  definition: FleetDefinition,
  { users, otherFleets, withdraw, collectForErasure }: Partitions,
  guard: RestoreGuard,
  {
    memories,
    backlogs,
    senders = [],
  }: Pick<NodeData, 'memories' | 'senders'> & Pick<Holders, 'backlogs'>,
): NodePlugin & { readonly methods: UserService; start(resume: () => void): Promise<void> } {
  const { home } = node;
  const directory = dirname(recordPath(home, definition.name));
  const jobs = new Jobs();
  let since: readonly number[] = [];
  const partitions = (): Holders['partitions'] =>
    users().map(({ name, ask }, number) => ({ name, ask, since: since[number] }));
  const readSince = async (): Promise<void> => {
    since = await notePartitions(node.database, definition.name, users().length);
  };
  // Runs an erasure or export task on a node. The task may outlast one request, so it runs there as
  // a background job, and `runJob` repeats the request until it has the result. `slice` is the
  // node's reply to one such request.
  const askNode = <T>(
    name: string,
    request: { readonly verb: string; readonly task?: NodeTask },
  ): Promise<T> =>
    runJob(async (job) => {
      const answer = await node.ask(
        { node: name },
        { ...request, ...job },
        { timeoutMs: NODE_TIMEOUT_MS },
      );
      if (!answer.ok) throw new Error(answer.detail);
      return answer['slice'];
    });
  const rejectAsDown = (): Promise<never> =>
    Promise.reject(new Error('it is down, and erases its own files when it next starts'));
  // Lists the current holders. Asking a dead node fails at once.
  const holders = async (): Promise<Holders> => ({
    fleet: definition.name,
    others: otherFleets,
    partitions: partitions(),
    nodes: (await node.nodes()).map(({ name, state }) => ({
      name: `the node ${name}`,
      isDown: state === 'dead',
      ask: state === 'dead' ? rejectAsDown : (task) => askNode(name, { verb: 'user', task }),
    })),
    backlogs,
    fields: userFields(definition),
    isCluster: true,
  });
  const own = {
    home,
    fleet: definition.name,
    directory,
    memories,
    database: {
      query: async (text: string, values?: unknown[]) => ({
        rows: await node.database.query(text, values),
      }),
    },
    senders: [...senders, { withdraw }],
    userBlobs: [{ collectForErasure }],
  };
  /**
   * Erases the memories that a restore has brought back. An id stays pending if only another
   * region's replica has it.
   */
  const forgetPending = async (): Promise<string[]> => {
    const ids = await readPendingMemories(node.database, definition.name);
    const unreached: string[] = [];
    for (const replica of ids.length === 0 ? [] : memories) {
      const { gone = [], kept = [] } =
        (await (await replica.settled())?.users.forgetAgain(ids)) ?? {};
      await clearPendingMemories(node.database, definition.name, gone);
      for (const { id, message } of kept) {
        unreached.push(`the memory ${id} was not erased: ${message}`);
      }
    }
    return unreached;
  };
  const forgetPendingEverywhere = async (): Promise<string[]> => {
    if ((await readPendingMemories(node.database, definition.name)).length === 0) return [];
    const running = (await node.nodes()).filter(({ state }) => state !== 'dead');
    const answers = running.map(({ name }) =>
      askNode<string[]>(name, { verb: 'forget-pending' }).catch((error: unknown) => [
        `the node ${name} was not reached: ${errorMessage(error)}`,
      ]),
    );
    return [...new Set((await Promise.all(answers)).flat())];
  };
  const performOwn = async (task: NodeTask): Promise<unknown> => {
    const result = await askOwnNode(own, task);
    if (task.do === 'note-chat') await guard.append([task.chat]);
    if (task.do === 'note' && task.phase === 'begin') await guard.append([task.erasure]);
    // The end counts too, because a backup from the middle of an erasure still has the user's data.
    if (task.do === 'note' && task.phase === 'end') await guard.append([]);
    return result;
  };
  const clearCompleted = async (): Promise<void> => {
    const { chats } = await readPending(node);
    const undeleted = new Set(await findUndeletedChats(partitions(), chats));
    await clearPendingChats(
      node.database,
      definition.name,
      chats.filter((chat) => !undeleted.has(chat)),
    );
    await clearPendingErasures(
      node.database,
      definition.name,
      await completeErasures(partitions()),
    );
  };
  const service = userMethods(holders);
  const stopServing = node.serve({
    'forget-pending': async (request) => ({
      ok: true,
      slice: await jobs.answer(request as unknown as JobRequest, forgetPending),
    }),
    'expire-decisions': ({ before }) => (
      new PolicyFiles(home).expireDecisions(Number(before)),
      Promise.resolve({ ok: true })
    ),
    user: async (request) => ({
      ok: true,
      slice: await jobs.answer(request as unknown as JobRequest, () =>
        performOwn(request['task'] as NodeTask),
      ),
    }),
  });
  const warn = (detail: string): void => node.report('warn', detail);
  /**
   * Brings this node's erasures in line with the cluster's, and throws unless all of them are then
   * complete:
   * 1. It finds the erasures that happened while this node was down, and deletes the local log of
   *    policy decisions up to their time.
   * 2. It repeats the erasures that this node had `listed` at its start but the cluster has not
   *    finished.
   *
   * The node's memory replica catches up by itself.
   */
  const catchUp = async (listed: ErasureNotes | null): Promise<void> => {
    guard.copy.noteMissed(await completeErasures(partitions()));
    if (listed === null) return;
    const unreached = await repeatErasures(await holders(), listed, { isRunning: true });
    if (await hasUnfinished(partitions(), listed)) {
      throw new Error(unreached[0] ?? 'a partition has not recorded its end');
    }
    for (const detail of unreached) warn(`an erasure is incomplete: ${detail}`);
  };
  const closed = new AbortController();
  let unfinished: string[] = [];
  node.monitor({ degraded: () => unfinished });
  const retryCatchUp = async (listed: ErasureNotes | null): Promise<void> => {
    for (let failures = 1; !closed.signal.aborted; failures++) {
      try {
        await catchUp(listed);
        unfinished = [];
        return;
      } catch (error) {
        if (error instanceof ClosedError || closed.signal.aborted) return;
        const reason = `an erasure is unfinished, and the node tries again: ${errorMessage(error)}`;
        if (reason !== unfinished[0]) warn(reason);
        unfinished = [reason];
      }
      await sleep(backoffMs(failures, RETRY_MS, RETRY_MS_MAX), undefined, {
        signal: closed.signal,
      }).catch(() => {});
    }
  };
  return {
    close() {
      closed.abort();
      return stopServing();
    },
    methods: {
      ...service,
      async performUserTask(task) {
        if (task.do === 'repeat') await readSince();
        const result = await service.performUserTask(task);
        if (task.do !== 'repeat') return result;
        await clearCompleted();
        return [...(result as string[]), ...(await forgetPendingEverywhere())];
      },
    },
    /**
     * Waits for the pending erasures. Any others are repeated in the background. `resume` lets
     * handlers run: once the erased users' messages are cancelled, their compensations must finish.
     */
    async start(resume) {
      await readSince();
      for (const detail of await forgetPending()) warn(`an erasure is incomplete: ${detail}`);
      await guard.waitUntil(async () => {
        if (!(await hasErasuresToRepeat(node))) return null;
        const waits = 'the node waits for the erasures that a restore has undone';
        try {
          const unreached = await repeatErasures(await holders(), await readPending(node), {
            isRunning: true,
          });
          await clearCompleted();
          resume();
          if (await hasErasuresToRepeat(node)) return [waits, ...unreached.slice(0, 1)].join(': ');
          for (const detail of unreached) warn(`an erasure is incomplete: ${detail}`);
          return null;
        } catch (error) {
          return `${waits}: ${errorMessage(error)}`;
        }
      });
      resume();
      await guard.confirmRegion();
      // Read the list before the application can add to it, because an erasure in progress looks
      // like an interrupted one.
      const listed = readRepeatable(directory);
      if (Object.keys(userFields(definition)).length > 0 || listed !== null) {
        void retryCatchUp(listed);
      }
    },
  };
}

async function readPending({ database, fleet }: ClusterNode): Promise<Required<ErasureNotes>> {
  const { chats } = await readLog(database, fleet.name, { isPending: true });
  return { erasures: await readPendingErasures(database, fleet.name), chats };
}
