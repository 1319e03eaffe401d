import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { DatabaseSync } from 'node:sqlite';
import { describe, expect, it, onTestFinished } from 'vitest';
import { LEDGER_KINDS } from '../../../../src/core/protocol/ledger.ts';
import { partitionDirectory } from '../../../../src/features/fleet/names.ts';
import { openMemory } from '../../../../src/features/memory/index.ts';
import { agent, defineContract, fleet, Type } from '../../../../src/entry/index.ts';
import { readEntries } from '../../../../src/runtime/embedded/store/ledger/entries.ts';
import { journalRows } from '../../../../src/runtime/embedded/store/history/journal-rows.ts';
import { planPrune } from '../../../../src/runtime/embedded/store/pruning/prune-plan.ts';
import { Ranges } from '../../../../src/runtime/embedded/store/pruning/prune-record.ts';
import { withSnapshot } from '../../../../src/runtime/embedded/store/reading.ts';
import { embeddedPlace } from '../places.ts';
import { retentionTests } from '../retention.ts';
import { newHome } from '../running-fleets.ts';

function newPlace() {
  const [place, realNow] = [embeddedPlace(), Date.now];
  const store = join(partitionDirectory(place.home, 'shop', 0), 'store.db');
  let aheadMs = 0;
  Date.now = () => realNow() + aheadMs;
  onTestFinished(() => void (Date.now = realNow));
  return {
    ...place,
    moveOn: () => void (aheadMs += 2 * 24 * 3_600_000),
    ledger: () => readEntries(store).map(({ body }) => Buffer.from(body ?? []).toString()),
    journal: () =>
      withSnapshot(store, (database) =>
        Array.from(journalRows(database), (row) => Buffer.from(row.inputs).toString()).join(),
      ),
    userIndex: () =>
      withSnapshot(store, (database) =>
        JSON.stringify(database.prepare(`SELECT key FROM record WHERE "table" = 'user'`).all()),
      ),
    rows() {
      const counts = {};
      for (const file of readdirSync(place.home, { recursive: true }).filter((name) =>
        name.endsWith('.db'),
      )) {
        using database = new DatabaseSync(join(place.home, file), {
          readOnly: true,
          timeout: 5000,
        });
        for (const table of database
          .prepare(`SELECT name FROM sqlite_schema WHERE type = 'table'`)
          .all()) {
          const name = String(table.name);
          const query =
            name === 'record'
              ? `SELECT 'record ' || room || '/' || "table" AS name, count(*) AS n FROM record GROUP BY 1`
              : `SELECT '${name}' AS name, ${name === 'archive' ? 'total(live) + total(bytes) / 1000' : 'count(*)'} AS n FROM ${name}`;
          for (const row of database.prepare(query).all()) {
            counts[row.name] = (counts[row.name] ?? 0) + row.n;
          }
        }
      }
      return counts;
    },
  };
}

describe('with a retention in an embedded fleet', { timeout: 600_000 }, () => {
  retentionTests(newPlace);

  it.each([
    ['plain', {}],
    ['encrypted', { passphrase: 'a long secret' }],
  ])('the ledger of a memory that is %s keeps who erased a memory and why', async (_, options) => {
    const home = newHome();
    const memory = await openMemory({ agent: 'ann', home, ...options });
    await memory.erase(await memory.learn({ text: 'The door code is 1234.' }), 'it is a secret');
    await memory.close();
    const path = join(
      home,
      readdirSync(home, { recursive: true }).find((name) => name.endsWith('store.db')),
    );
    const entries = readEntries(path);
    const decisions = entries.filter(({ header }) => header[1] === LEDGER_KINDS.decision);
    expect(decisions).toHaveLength(1);
    for (const collapse of [false, true]) {
      const pruned = new Ranges(planPrune(path, Date.now() + 1000, collapse).record.pruned);
      expect(pruned.has(0)).toBe(true);
      expect(pruned.has(decisions[0].index)).toBe(false);
    }
  });

  it('idleStateMs is validated', () => {
    const Ask = defineContract('ask', Type.Object({}));
    const options = { name: 'shop', agents: [agent('desk', { offers: [Ask] }, () => null)] };
    expect(() => fleet({ ...options, retention: { maxAgeMs: 1000, idleStateMs: 5 } })).toThrow(
      'idleStateMs',
    );
  });
});
