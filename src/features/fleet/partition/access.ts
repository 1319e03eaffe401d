/**
 * Implements `MessageAccess` for a cluster: finds a message among the fleet's partitions, and
 * routes stream reads, signals and approvals to the right partition.
 *
 * - A message can go to several agents, and a *part* (`MessagePart`) is its state at one of them.
 * - `home`, in this file, is the number of the partition at which a message entered the fleet.
 * - Besides its internal id, a message may have a `name`, which is an id that its sender chose.
 * - With a `user`, only that user's message is found. `scope` is the user in whose namespace a name
 *   is looked up.
 */
import { isId, SkeinError } from '../../../core/kernel/index.ts';
import { findByChosenId, hasExpired, type IdLookup } from '../engine/client/chosen-ids.ts';
import { approvalId, type Layout, hashToPartition } from '../engine/core/index.ts';
import type { MessageAccess, MessagePart } from '../engine/client/message-access.ts';
import { idStem } from '../engine/client/reused-ids.ts';
import { deriveMessageId } from '../engine/client/send-options.ts';
import { remoteAccess } from '../client/remote-access.ts';
import type { PartitionLink } from './link.ts';
import { partitionOfInput } from './sender.ts';
import { joinSlices, type ListedThread, sliceAnswer } from '../engine/storage/thread-queries.ts';

export type ClusterAccess = MessageAccess & Pick<IdLookup, 'byName'>;

export function clusterAccess(
  link: PartitionLink,
  layout: Layout,
  hasUsers: boolean,
): ClusterAccess {
  const opened: MessageAccess[] = [];
  // A stream read waits for as long as a partition has no owner. Other requests time out.
  const partitionAccess = (partition: number): MessageAccess =>
    (opened[partition] ??= remoteAccess((request) =>
      request.method === 'read'
        ? link.requestUntilAnswered(partition, request)
        : link.request(partition, request),
    ));
  const partsAt = async (
    partition: number,
    id: string,
    user?: string,
    isLatest = false,
  ): Promise<MessagePart[]> =>
    // A partition also matches `id` against sender-chosen names. Drop those matches, since `byName`
    // handles names.
    (await partitionAccess(partition).parts(id, user, isLatest)).flatMap((part) =>
      part.id.startsWith(isLatest ? idStem(id) : id)
        ? [{ ...part, partition: part.partition ?? partition }]
        : [],
    );

  /**
   * Merges the parts from all partitions that handle the message. `own` holds the parts from the
   * home partition, one for each agent. A part with `isComplete` has the full details, and any
   * other only points to the partition that has them. If `own` is empty, all other partitions are
   * asked.
   *
   * The caller must read the home partition first, because it is the last to learn that a part has
   * ended.
   */
  const collectParts = async (
    id: string,
    home: number,
    own: readonly MessagePart[],
    user?: string,
  ): Promise<MessagePart[]> => {
    const pointers = new Set(
      own.flatMap(({ isComplete, partition }) => (isComplete ? [] : [partition!])),
    );
    const others = own.length > 0 ? pointers : link.all.filter((one) => one !== home);
    const parts = new Map(own.map((part) => [part.agent, part]));
    for (const part of (
      await Promise.all([...others].map((one) => partsAt(one, id, user)))
    ).flat()) {
      if (part.isComplete || !parts.has(part.agent)) parts.set(part.agent, part);
    }
    // Only the home partition has the result.
    const isHeld = own.length > 0 && !hasExpired(own);
    return Array.from(parts.values(), (part) =>
      isHeld ? { ...part, isExpired: undefined } : part,
    );
  };
  const byId = async (id: string, user?: string): Promise<MessagePart[]> => {
    const home = link.all.includes(partitionOfInput(id)) ? partitionOfInput(id) : 0;
    return collectParts(id, home, await partsAt(home, id, user), user);
  };
  /**
   * Finds a message by its name. It first tries the `likely` homes, the partitions that the name
   * hashes to. There is one among the general partitions (the agent `''`), and one for each agent
   * that is restricted to certain nodes (`layout.placed`). It then tries all other partitions,
   * because a contract with an idempotency field is routed differently.
   */
  const byName = async (
    name: string,
    scope: string | undefined,
    user: string | undefined,
  ): Promise<MessagePart[]> => {
    const likely = new Set(
      ['', ...layout.placed.keys()].map((agent) => hashToPartition(layout, { name: agent }, name)),
    );
    for (const homes of [[...likely], link.all.filter((one) => !likely.has(one))]) {
      const found = await Promise.all(
        homes.map((home) =>
          partsAt(home, deriveMessageId(name, home, scope), user, scope !== undefined),
        ),
      );
      const index = found.findIndex((parts) => parts.length > 0);
      if (index >= 0) return collectParts(found[index]![0]!.id, homes[index]!, found[index]!, user);
    }
    // A dead letter in another partition can outlive the records in the home partition.
    return (
      await Promise.all(
        [...likely].map((home) => collectParts(deriveMessageId(name, home, scope), home, [], user)),
      )
    ).flat();
  };
  const askAll = async <T>(ask: (access: MessageAccess) => Promise<readonly T[]>): Promise<T[]> =>
    (await Promise.all(link.all.map((one) => ask(partitionAccess(one))))).flat();
  const search: MessageAccess['search'] = async (query) =>
    (await askAll((one) => one.search(query))).toSorted().slice(0, query.limit);
  const ids: IdLookup = { byId, byName, search, hasUsers };

  return {
    async parts(id, user) {
      const parts = isId(id) ? await byId(id, user) : [];
      return parts.length > 0 ? parts : findByChosenId(ids, id, user);
    },
    byName,
    search,
    async threads(query, from) {
      if (query.read === 'list') {
        return sliceAnswer(
          await askAll((access) =>
            joinSlices<ListedThread[]>((offset) => access.threads(query, offset)),
          ),
          from,
        );
      }
      const partition = hashToPartition(layout, { name: query.agent }, JSON.stringify(query.key));
      return partitionAccess(partition).threads(query, from);
    },
    read: (cursor, stop) => partitionAccess(cursor.partition!).read(cursor, stop),
    deliver: (to, ...signal) => partitionAccess(to.partition!).deliver(to, ...signal),
    approvals: (id) => askAll((one) => one.approvals(id)),
    async decide(decision, correlation) {
      const requests = await Promise.all(
        link.all.map((one) => partitionAccess(one).approvals(approvalId(decision.hash))),
      );
      const partition = requests.findIndex((found) => found.length > 0);
      if (partition < 0) {
        throw new SkeinError(
          'not-found',
          'the request is not waiting: it was already decided, or its message was cancelled',
        );
      }
      return partitionAccess(partition).decide(decision, correlation);
    },
  };
}
