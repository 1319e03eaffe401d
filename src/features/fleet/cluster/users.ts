/**
 * Erases and exports an end user's data in a cluster. The data is spread over several *holders*: the partitions, each node's own
 * files and memory replicas, and the backlogs of messages that were queued while the fleet was down. Each partition and each node
 * does its own part, because regions have their own databases.
 */
import { dirname } from 'node:path';
import { ClosedError, errorMessage } from '../../../core/kernel/index.ts';
import { PolicyFiles } from '../../../runtime/embedded/policy/files.ts';
import { askOwnNode, finishErasures, userFields, userMethods, type UserService } from '../users/methods.ts';
import { type NodeData, noteErasures, readErasures } from '../users/node-data.ts';
import type { Holders, NodeTask } from '../users/types.ts';
import type { ClusterNode, NodePlugin } from './types.ts';
import type { Partitions } from '../partition/start.ts';
import type { FleetDefinition } from '../types.ts';
import { completeErasures } from '../users/erase.ts';
import { type JobRequest, Jobs, runJob } from '../users/jobs.ts';
import { clearPendingErasures, clearPendingMemories, readPendingErasures, readPendingMemories } from './erasure-table.ts';
import { recordPath } from './node-record.ts';

const NODE_TIMEOUT_MS = 120_000;

export function startUsers(
  node: ClusterNode,
  definition: FleetDefinition,
  { users: partitions, otherFleets, withdraw, collectForErasure }: Partitions,
  { memories, backlogs, senders = [] }: Pick<NodeData, 'memories' | 'senders'> & Pick<Holders, 'backlogs'>,
): NodePlugin & { readonly methods: UserService; start(): Promise<void> } {
  const { home } = node;
  const directory = dirname(recordPath(home, definition.name));
  const jobs = new Jobs();
  // Runs an erasure or export task on a node. The task may outlast one request, so it runs there as a background job, and
  // `runJob` repeats the request until it has the result. `slice` is the node's reply to one such request.
  const askNode = (name: string, request: { readonly verb: string; readonly task?: NodeTask }): Promise<unknown> =>
    runJob(async (job) => {
      const answer = await node.ask({ node: name }, { ...request, ...job }, { timeoutMs: NODE_TIMEOUT_MS });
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
    senders: [...senders, { withdraw }],
    userBlobs: [{ collectForErasure }],
  };
  /** Erases the memories that a restore has brought back. An id stays pending if only another region's replica has it. */
  const forgetPending = async (): Promise<string[]> => {
    const ids = await readPendingMemories(node.database, definition.name);
    const unreached: string[] = [];
    for (const replica of ids.length === 0 ? [] : memories) {
      const { gone = [], kept = [] } = (await (await replica.settled())?.users.forgetAgain(ids)) ?? {};
      await clearPendingMemories(node.database, definition.name, gone);
      for (const { id, message } of kept) unreached.push(`the memory ${id} was not erased: ${message}`);
    }
    return unreached;
  };
  const forgetPendingEverywhere = async (): Promise<string[]> => {
    if ((await readPendingMemories(node.database, definition.name)).length === 0) return [];
    const running = (await node.nodes()).filter(({ state }) => state !== 'dead');
    const answers = running.map(({ name }) =>
      (askNode(name, { verb: 'forget-pending' }) as Promise<string[]>).catch((error: unknown) => [
        `the node ${name} was not reached: ${errorMessage(error)}`,
      ]),
    );
    return [...new Set((await Promise.all(answers)).flat())];
  };
  const service = userMethods(holders);
  const close = node.serve({
    'forget-pending': async (request) => ({
      ok: true,
      slice: await jobs.answer(request as unknown as JobRequest, forgetPending),
    }),
    'expire-decisions': ({ before }) => (new PolicyFiles(home).expireDecisions(Number(before)), Promise.resolve({ ok: true })),
    user: async (request) => ({
      ok: true,
      slice: await jobs.answer(request as unknown as JobRequest, () => askOwnNode(own, request['task'] as NodeTask)),
    }),
  });
  const warn = (detail: string): void => node.report('warn', detail);
  /**
   * Brings this node's erasures in line with the cluster's, in two steps:
   * 1. It finds the erasures that happened while this node was down, and deletes the local log of policy decisions up to their
   * time.
   * 2. It repeats the erasures that this node has on record but the database has lost, as after a restore.
   *
   * The node's memory replica catches up by itself.
   */
  const catchUp = async (): Promise<void> => {
    try {
      const known = new Set(readErasures(directory).map(({ at, user }) => at + user));
      const missed = (await completeErasures(partitions())).filter(({ at, user }) => !known.has(at + user));
      if (missed.length > 0) new PolicyFiles(home).expireDecisions(Math.max(...missed.map(({ at }) => at)) + NODE_TIMEOUT_MS);
      noteErasures(directory, missed);
    } catch (error) {
      if (!(error instanceof ClosedError)) warn(`the fleet's erasures could not be read: ${errorMessage(error)}`);
      return;
    }
    await finishErasures(directory, holders, warn);
  };
  return {
    close,
    methods: {
      ...service,
      async performUserTask(task) {
        const result = await service.performUserTask(task);
        return task.do === 'repeat' ? [...(result as string[]), ...(await forgetPendingEverywhere())] : result;
      },
    },
    /** Waits for the erasures that `skein forget --apply` has left for the nodes. Any others are repeated in the background. */
    async start() {
      for (const detail of await forgetPending()) warn(`an erasure is incomplete: ${detail}`);
      const pending = await readPendingErasures(node.database, definition.name);
      const hasUsers = Object.keys(userFields(definition)).length + readErasures(directory).length > 0;
      if (pending.length === 0) return void (hasUsers && catchUp());
      noteErasures(directory, pending);
      await catchUp();
      const complete = await completeErasures(partitions()).catch(() => []);
      await clearPendingErasures(node.database, definition.name, complete);
    },
  };
}
