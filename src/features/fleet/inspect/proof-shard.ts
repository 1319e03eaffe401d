/**
 * Builds a verifiable proof (for `skein proof`) of the durable messages that a shard has sent to
 * other shards, from the outbox records in its journal.
 */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { isOutgoing } from '../../../runtime/embedded/store/history/journal.ts';
import { hostId } from '../../../platform/host-address.ts';
import {
  type JournalPartContent,
  partContents,
} from '../../../runtime/embedded/store/history/journal-parts.ts';
import {
  type JournalRow,
  journalRows,
} from '../../../runtime/embedded/store/history/journal-rows.ts';
import { withSnapshot } from '../../../runtime/embedded/store/reading.ts';
import { addCommits, emptyProof, type MessageProof } from './proof.ts';
import { embeddedPartition } from './source.ts';

const COMMITS_MAX = 10_000;
const BYTES_MAX = 64 * 2 ** 20;

/**
 * `ledger` is `host/<fleet>/<name>`. Returns null if there is no such host, or it sent nothing in
 * the period.
 */
export async function proveShard(
  home: string,
  ledger: string,
  { since, until }: { readonly since: number; readonly until: number },
): Promise<MessageProof | null> {
  const [, realm = '', shard = ''] = /^host\/([^/]+)\/(.+)$/.exec(ledger) ?? [];
  const directory = join(home, 'hosts', hostId(realm, shard));
  const path = join(directory, 'store.db');
  if (!existsSync(path)) return null;
  const isShown = (content: JournalPartContent): boolean => {
    if (!('write' in content && isOutgoing(content.write))) return false;
    const { time } = (JSON.parse(content.write.value!) as { envelope: { time: number } }).envelope;
    return time >= since && time <= until;
  };
  const proof = { ...emptyProof(), shard };
  const rows: JournalRow[] = [];
  withSnapshot(path, (database) => {
    let bytes = 0;
    for (const row of journalRows(database)) {
      if (row.sequence === 0 || !partContents(row).some(isShown)) continue;
      bytes += row.writes.length;
      if (rows.length === COMMITS_MAX || bytes > BYTES_MAX) {
        return void proof.missing.push(
          'the later messages do not fit in one proof: pass --since and --until',
        );
      }
      rows.push(row);
    }
  });
  await addCommits(proof, embeddedPartition(directory, realm, shard), rows, isShown);
  return rows.length === 0 ? null : { ...proof, missing: [...new Set(proof.missing)] };
}
