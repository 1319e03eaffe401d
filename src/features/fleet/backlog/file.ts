/**
 * Stores the backlog (messages sent while the fleet is down) of an embedded fleet, in a SQLite file
 * beside the fleet's store.
 */
import { existsSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { loadDataKey } from '../../../runtime/embedded/store/encryption.ts';
import { queryBacklog } from '../io/backlog-file.ts';
import { partitionDirectory } from '../names.ts';
import { Backlog } from './table.ts';

export function fileBacklog(home: string, fleet: string): Backlog {
  // A backup copies files in name order. This name sorts before the store's, so a message that
  // moves from the backlog to the store during a backup is in at least one of the copies.
  const path = join(partitionDirectory(home, fleet, 0), 'backlog.db');
  // Rows are encrypted (`seal`) and decrypted (`open`) only if the fleet has a data key.
  const seal = async (json: string): Promise<string> =>
    loadDataKey(dirname(path))?.sealText(json) ?? json;
  const open = async (stored: string): Promise<string> =>
    loadDataKey(dirname(path))?.openText(stored) ?? stored;
  const query = async <Row>(text: string, values: readonly (string | number)[]): Promise<Row[]> =>
    queryBacklog(home, path, text, values);
  return new Backlog(
    { table: 'backlog', exists: () => existsSync(path), query, seal, open, isFile: true },
    fleet,
  );
}
