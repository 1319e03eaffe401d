/**
 * Watches the dead letters during a rolling upgrade. A node of Skein 0.3.0 evicts the oldest letters of a partition beyond its cap,
 * together with their steps, and the database cannot tell those deletions from a drop.
 */
import { LEDGER_KINDS } from '../../../core/protocol/ledger.ts';
import { decrypted, type LocatedHead, tallyLetters } from '../../../runtime/postgres/index.ts';
import { everyNodeSupports } from './roster.ts';
import type { ClusterNode } from './types.ts';

const NEAR_CAP = 3000;
const ENTRIES_PER_READ = 1000;
const EVICTED = '"detail":"evicted to make space for newer dead letters"';
const REFUSALS = `SELECT body FROM skein.ledger_entry WHERE host = $1 AND index >= $2 AND index < $3 AND body IS NOT NULL
  AND get_byte(header, 1) = ${LEDGER_KINDS['input.refused']}`;

/** Returns a function to call periodically. It warns before a partition reaches the cap, and reports each eviction since. */
export function watchEvictions(
  node: Pick<ClusterNode, 'nodes' | 'report' | 'cipher'>,
  heads: () => Promise<readonly LocatedHead[]>,
): () => Promise<void> {
  /** By partition: the number of ledger entries that need no check. */
  const checked = new Map<string, number>();
  const warned = new Set<string>();
  return async () => {
    const nodes = await node.nodes();
    const isMixed = nodes.length > 0 && !everyNodeSupports({ nodes }, 'cold-letters');
    if (!isMixed && checked.size === 0) return;
    const cipher = await node.cipher();
    for (const head of await heads()) {
      const { name, database, id, length } = head;
      let evicted = 0;
      for (let from = checked.get(name) ?? length; from < length; from += ENTRIES_PER_READ) {
        const rows = await database.query<{ body: Buffer }>(REFUSALS, [id, from, Math.min(length, from + ENTRIES_PER_READ)]);
        evicted += rows.filter(({ body }) => Buffer.from(decrypted({ ...head, cipher }, body)).includes(EVICTED)).length;
      }
      checked.set(name, length);
      if (evicted > 0) {
        node.report(
          'error',
          `dead letters of ${name} were lost (${evicted}), because a node of Skein 0.3.0 evicted them at its cap: finish the upgrade. The ledger names each, and a backup may have them`,
        );
      }
      if (!isMixed || warned.has(name) || (await tallyLetters(database, id)).count < NEAR_CAP) continue;
      warned.add(name);
      node.report(
        'warn',
        `${name} has ${NEAR_CAP} dead letters or more, and a node of Skein 0.3.0 deletes all but the newest 4096: stop those nodes now, or retry or drop letters with skein dlq`,
      );
    }
    if (!isMixed) checked.clear();
  };
}
