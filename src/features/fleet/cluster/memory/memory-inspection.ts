/**
 * Reads a cluster's memory without opening it, from a database or from a node's replicas, to verify
 * it or list its erasures.
 */
import { errorMessage } from '../../../../core/kernel/index.ts';
import type { StoreCipher } from '../../../../runtime/embedded/crypto/store-cipher.ts';
import { inSnapshot, streamRows } from '../../../../runtime/postgres/history-rows.ts';
import type { Database, Queryable } from '../../../../runtime/postgres/index.ts';
import { listMemories } from '../../../memory/list-memories.ts';
import { inspectSharedRows, type SharedContents } from '../../../memory/shared/verify.ts';
import { inspectStoredMemory, type MemoryInspection } from '../../../memory/storage/verify.ts';
import { memoryHost } from '../../names.ts';
import type { FleetSettings } from '../types.ts';

export type NamedInspection = MemoryInspection & { readonly name: string };

export interface ErasedMemories {
  readonly erased: readonly string[];
  /** Why ids may be missing. */
  readonly problems: readonly string[];
}

/** Returns null if nothing was ever written to the fleet's memory in this database. */
export async function inspectDatabaseMemory(
  database: Database,
  fleet: Pick<FleetSettings, 'name' | 'id'>,
  keys: StoreCipher | 'no-key' | null,
): Promise<NamedInspection | null> {
  const contents = await inSnapshot(database, (snapshot) => readMemory(snapshot, fleet.name));
  return (
    contents && {
      name: `the memory in ${database.name}`,
      ...(await inspectSharedRows(contents, fleet.id, keys)),
    }
  );
}

/**
 * Inspects the fleet's replicas in a state directory, or `only` one. A region's replica has the
 * region after an underscore.
 */
export async function inspectReplicas(
  home: string,
  fleet: string,
  only?: string,
): Promise<NamedInspection[]> {
  const replicas = listMemories(home).filter(
    ({ host }) => host?.split('_')[0] === memoryHost(fleet) && host === (only ?? host),
  );
  const inspections: NamedInspection[] = [];
  for (const replica of replicas) {
    const inspection = await inspectStoredMemory(home, replica).catch((error: unknown) => ({
      verdict: { memories: 0, findings: [errorMessage(error)], unchecked: null },
      erased: [],
      isComplete: false,
    }));
    inspections.push({ name: replica.ledger, ...inspection });
  }
  return inspections;
}

export async function erasedInReplicas(
  home: string,
  fleet: string,
  only?: string,
): Promise<ErasedMemories> {
  return collectErased(await inspectReplicas(home, fleet, only));
}

export function collectErased(inspections: readonly NamedInspection[]): ErasedMemories {
  return {
    erased: inspections.flatMap(({ erased }) => erased),
    problems: inspections.flatMap(({ name, verdict, isComplete }) =>
      isComplete
        ? []
        : [`some erasures in ${name} may be unknown: ${verdict.findings[0] ?? verdict.unchecked}`],
    ),
  };
}

async function readMemory(snapshot: Queryable, fleet: string): Promise<SharedContents | null> {
  const tables = await snapshot.query<{ name: string }>(
    "SELECT tablename AS name FROM pg_tables WHERE schemaname = 'skein'",
  );
  const select = async <Row extends object>(columns: string, table: string): Promise<Row[]> => {
    const rows: Row[] = [];
    if (!tables.some(({ name }) => name === table)) return rows;
    for await (const row of streamRows<Row>(
      snapshot,
      `SELECT ${columns} FROM skein.${table} WHERE fleet = $1`,
      [fleet],
    )) {
      rows.push(row);
    }
    return rows;
  };
  const [{ version } = { version: 0 }] = await select<{ version: number }>(
    'version::float8',
    'memory_head',
  );
  const rows = await select<SharedContents['rows'][number]>(
    'key, version::float8, bytes',
    'memory_row',
  );
  const claimed = (await select<{ memory: string }>('memory', 'memory_claim')).map(
    ({ memory }) => memory,
  );
  const hasPassphrase =
    (await select<{ has_passphrase: boolean }>('has_passphrase', 'memory_cipher'))[0]
      ?.has_passphrase ?? null;
  return version + rows.length + claimed.length === 0
    ? null
    : { version, rows, claimed, hasPassphrase };
}
