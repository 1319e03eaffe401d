/**
 * Stores the coordinated actions (operations) of an embedded fleet's mesh, and the sector record,
 * which lists the members that are quarantined. It runs a separate host in the state directory,
 * with its own store and ledger. (A cluster stores them in PostgreSQL instead.)
 */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { type Json, sha256Hex, SkeinError } from '../../../core/kernel/index.ts';
import { type TableOf, recordValue } from '../../../core/ports/tables.ts';
import { hostId } from '../../../platform/host-address.ts';
import { startHost } from '../../../platform/open-host.ts';
import { fileBlobs } from '../../../runtime/embedded/index.ts';
import { loadPayload, storePayload } from '../engine/storage/payloads.ts';
import type { OperationRecords, SectorRecord } from './core/index.ts';
import { OPERATION_REALM } from '../names.ts';
import type { FleetDefinition } from '../types.ts';
import { type KeptAction, VALUES_MAX, type ValueStore } from './current-values.ts';
import { ledgerEntry, OPERATION_PARTS } from './ledger-entry.ts';
import type { MeshLink } from './link.ts';
import {
  OPERATION_ACTOR,
  OperationActor,
  PART_TABLE,
  SECTOR_KEY,
  StorePart,
  VALUE_PREFIX,
} from './operation-actor.ts';

const SECTOR_DESCRIPTION = "the mesh's quarantines";
const VALUE_DESCRIPTION = 'a current value of the mesh';

type ValueRow = { readonly since: number | null; readonly action: Json };
const VALUE_TABLE: TableOf<'part', ValueRow> = PART_TABLE; // its keys under `VALUE_PREFIX`
/** The other records of `PART_TABLE`, with their payloads loaded. */
type Parts = OperationRecords & { readonly [SECTOR_KEY]?: SectorRecord };

export interface OperationLog extends Pick<MeshLink, 'store' | 'storeSector' | 'values'> {
  loadSector(): Promise<SectorRecord | null>;
  close(): Promise<void>;
}

export function hasOperationLog({ name }: FleetDefinition, home: string): boolean {
  return existsSync(join(home, 'hosts', hostId(OPERATION_REALM, name)));
}

export async function openOperationLog(
  { name, retention }: FleetDefinition,
  home: string,
): Promise<OperationLog> {
  const actors = [(): OperationActor => new OperationActor()];
  const retentionOption = retention === undefined ? {} : { retention };
  // This host starts no effects, so it needs no policy.
  const host = await startHost({
    home,
    realm: OPERATION_REALM,
    name,
    actors,
    peers: 'none',
    policy: null,
    ...retentionOption,
  });
  const blobs = fileBlobs(join(home, 'hosts', hostId(OPERATION_REALM, name), 'blobs'));
  const readParts = async (keys: string[], description: string): Promise<Parts> => {
    const found = await host.read(OPERATION_ACTOR, { table: PART_TABLE, keys });
    const parts = found.map(async ({ key, value }) => [
      key.split('/')[0],
      await loadPayload(blobs, value, description),
    ]);
    return Object.fromEntries(await Promise.all(parts)) as Parts;
  };
  const readRow = async (key: string): Promise<ValueRow | undefined> => {
    const [row] = await host.read(OPERATION_ACTOR, {
      table: VALUE_TABLE,
      keys: [VALUE_PREFIX + key],
    });
    return row && recordValue(VALUE_TABLE, row.value);
  };
  const writeRow = async (id: string, record: ValueRow | null): Promise<void> =>
    void (await host.say(
      StorePart,
      { id, part: VALUE_PREFIX, record, entry: null },
      { priority: 0 },
    ));
  const values: ValueStore = {
    async list() {
      const rows = await host.read(OPERATION_ACTOR, {
        table: VALUE_TABLE,
        prefix: VALUE_PREFIX,
        limit: VALUES_MAX,
      });
      return rows.map(({ key, value }) => ({
        key: key.slice(VALUE_PREFIX.length),
        since: recordValue(VALUE_TABLE, value).since,
      }));
    },
    async read(key) {
      const row = await readRow(key);
      return row === undefined
        ? null
        : (JSON.parse(
            (await loadPayload(blobs, row.action, VALUE_DESCRIPTION)) as string,
          ) as KeptAction);
    },
    add: async (key, action) =>
      writeRow(key, {
        since: null,
        action: await storePayload(blobs, JSON.stringify(action), VALUE_DESCRIPTION),
      }),
    async settle(key, since) {
      const row = await readRow(key);
      if (row !== undefined) await writeRow(key, { ...row, since });
    },
    remove: (key) => writeRow(key, null),
  };
  return {
    values: () => values,
    /**
     * Writes each given part (begin, decision, result) unless it is already stored, and returns all
     * stored parts. `host.say` sends a message to the actor.
     *
     * The actor evicts old operations, but the host keeps the idempotency key of each `begin` for a
     * day, and drops a repeat.
     */
    async store(id, records) {
      const description = `the operation ${id}`;
      for (const part of OPERATION_PARTS) {
        if (records[part] === undefined) continue;
        const record = await storePayload(
          blobs,
          JSON.parse(JSON.stringify(records[part])) as Json,
          description,
        );
        const once = part === 'begin' ? { idempotencyKey: sha256Hex(id) } : {};
        await host.say(
          StorePart,
          { id, part, record, entry: ledgerEntry(id, part, records) },
          { priority: 0, ...once },
        );
      }
      const keys = OPERATION_PARTS.map((part) => `${part}/${id}`);
      const stored = await readParts(keys, description);
      if (records.begin === undefined || stored.begin !== undefined) return stored;
      throw new SkeinError(
        'conflict',
        `${description} has run within the last day, and its result is no longer stored: use a new idempotency key to run it again`,
      );
    },
    async storeSector(sector, entry) {
      const record = await storePayload(
        blobs,
        JSON.parse(JSON.stringify(sector)) as Json,
        SECTOR_DESCRIPTION,
      );
      await host.say(StorePart, { id: '', part: SECTOR_KEY, record, entry }, { priority: 0 });
    },
    loadSector: async () => (await readParts([SECTOR_KEY], SECTOR_DESCRIPTION))[SECTOR_KEY] ?? null,
    close: () => host.close(),
  };
}
