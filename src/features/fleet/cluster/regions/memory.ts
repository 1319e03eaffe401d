/**
 * The memory of an agent that is placed in a region with its own database. The agent learns into
 * the region's memory, and recalls from both the region's and the fleet's.
 */
import type { RecallStore } from '../../memory/context-methods.ts';

const RECALL_LIMIT = 20; // the default `limit` of a recall

export function regionalMemory(own: RecallStore, fleet: RecallStore): RecallStore {
  const holderOf = (id: string): RecallStore =>
    own.read(id) === null && fleet.read(id) !== null ? fleet : own;
  return {
    pending: own.pending,
    learn: (...args) => own.learn(...args),
    change: (id, ...args) => holderOf(id).change(id, ...args),
    verify: (id, ...args) => holderOf(id).verify(id, ...args),
    read: (id) => own.read(id) ?? fleet.read(id),
    userRecords: async (caller) =>
      (await Promise.all([own.userRecords(caller), fleet.userRecords(caller)])).flat(),
    catchUp: async (signal) =>
      void (await Promise.all([own.catchUp?.(signal), fleet.catchUp?.(signal)])),
    async search(request, caller) {
      const found = await Promise.all([own.search(request, caller), fleet.search(request, caller)]);
      // The scores of two indexes cannot be compared, so their results alternate by rank.
      const ranked = found
        .flatMap((matches) => [...matches.entries()])
        .toSorted(([a], [b]) => a - b);
      return ranked.slice(0, request.limit ?? RECALL_LIMIT).map(([, match]) => match);
    },
  };
}
