/**
 * Stores a mesh's hourly counts: in a file of an embedded fleet, or in one row for each node of a
 * cluster.
 */
import { existsSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { errorMessage, StorageError } from '../../../core/kernel/index.ts';
import { writeAtomic } from '../../../runtime/embedded/atomic-file.ts';
import type { MeshTables } from '../cluster/mesh/mesh-tables.ts';
import { partitionDirectory } from '../names.ts';
import type { History, HistoryStore } from './history.ts';
import type { ReportPlace } from './sector-report.ts';

/** The number is the version of the format. */
const FILE = 'mesh-history-1.json';
const ROW_PREFIX = 'history-1/';

export function historyStore(fleet: string, { home, cluster }: ReportPlace): HistoryStore {
  if (cluster === undefined) return fileStore(join(partitionDirectory(home, fleet, 0), FILE));
  const ownRow = ROW_PREFIX + cluster.name;
  let tables: MeshTables | undefined;
  const open = async (): Promise<MeshTables> =>
    (tables ??= await (await import('../cluster/mesh/mesh-tables.ts')).MeshTables.open(cluster));
  return {
    async load() {
      const rows = (await (await open()).loadByPrefix(ROW_PREFIX)) as Map<string, History>;
      const own = rows.get(ownRow);
      rows.delete(ownRow);
      return { own, others: [...rows.values()] };
    },
    save: async (history) => (await open()).storeSector(ownRow, history),
  };
}

function fileStore(path: string): HistoryStore {
  return {
    async load() {
      try {
        return {
          own: existsSync(path) ? (JSON.parse(await readFile(path, 'utf8')) as History) : undefined,
          others: [],
        };
      } catch (error) {
        throw new StorageError(
          `cannot read ${path}: ${errorMessage(error)}; delete it to start the mesh's figures again`,
        );
      }
    },
    save: (history) => writeAtomic(path, JSON.stringify(history), { flush: true }),
  };
}
