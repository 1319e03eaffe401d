/**
 * Lists a fleet's end users from its message search index, so that erasure and pruning cover the
 * list. A user is listed at the position of their first message in a search, and so a cursor never
 * contains a user's id.
 */
import { OPEN_POSITION } from '../../../runtime/embedded/store/search/search-tables.ts';
import type { FleetSource } from '../inspect/source.ts';
import { TERMS } from './entry.ts';
import {
  findMessages,
  type FoundMessage,
  type MessagePosition,
  type SearchOptions,
} from './messages.ts';
import { type OpenIndex, rowsWith, withIndexes } from './open-index.ts';

/** How many messages one page reads. */
const SCANNED_MAX = 2000;

export interface UserPage {
  readonly items: readonly (Pick<FoundMessage, 'agent' | 'state' | 'at'> & {
    readonly user: string;
  })[];
  /**
   * Null once all messages were read. An earlier page may have fewer users than the limit, or none.
   */
  readonly next: MessagePosition | null;
  readonly notes: readonly string[];
}

export async function findUsers(source: FleetSource, options: SearchOptions): Promise<UserPage> {
  const { hits, notes } = await findMessages(
    source,
    [],
    {},
    { ...options, limit: SCANNED_MAX + 1 },
  );
  const sorted = hits.toSorted((a, b) => b.position - a.position || (a.ledger < b.ledger ? -1 : 1));
  const { limit, position: cursor, waitMs = Infinity } = options;
  return withIndexes(cursor === undefined ? [] : source.partitions, waitMs, async (indexes) => {
    const items: UserPage['items'][number][] = [];
    const seen = new Set<string>();
    const endBefore = (i: number): UserPage => ({
      items,
      next: { position: sorted[i - 1]!.position, ledger: sorted[i - 1]!.ledger },
      notes,
    });
    for (const [i, { message }] of sorted.entries()) {
      const { user, agent, state, at } = message;
      if (i === SCANNED_MAX) return endBefore(i);
      if (user === null || seen.has(user)) continue;
      seen.add(user);
      if (
        (await Promise.all(indexes.map((index) => wasListed(index, user, cursor!)))).includes(true)
      ) {
        continue;
      }
      if (items.length === limit) return endBefore(i);
      items.push({ user, agent, state, at });
    }
    return { items, next: null, notes };
  });
}

/** Whether the partition has a message of the user on an earlier page. */
async function wasListed(
  index: OpenIndex,
  user: string,
  { position, ledger }: MessagePosition,
): Promise<boolean> {
  const range = {
    from: position + Number(index.ledger > ledger),
    below: 2 * OPEN_POSITION - 1,
    limit: 10,
  };
  for await (const { entry } of rowsWith(index, [TERMS.value(user)], range)) {
    if (entry.user === user) return true;
  }
  return false;
}
