/** The backlog of an embedded fleet: a file beside its store. */
import { existsSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { dataKeyOf } from '../../../runtime/embedded/store/encryption.ts';
import { queryBacklog } from '../io/backlog-file.ts';
import { partitionDirectory } from '../names.ts';
import { Backlog } from './table.ts';

export function fileBacklog(home: string, fleet: string): Backlog {
  // A backup copies in the order of names. This one comes before the store, so a message that moves meanwhile is in one of them.
  const path = join(partitionDirectory(home, fleet, 0), 'backlog.db');
  const seal = async (json: string): Promise<string> => dataKeyOf(dirname(path))?.sealText(json) ?? json;
  const open = async (stored: string): Promise<string> => dataKeyOf(dirname(path))?.openText(stored) ?? stored;
  const query = async <Row>(text: string, values: readonly (string | number)[]): Promise<Row[]> =>
    queryBacklog(home, path, text, values);
  return new Backlog({ table: 'backlog', exists: () => existsSync(path), query, seal, open, isFile: true }, fleet);
}
