import { randomBytes } from 'node:crypto';
import { promisify } from 'node:util';
import fc from 'fast-check';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { groupByIncarnation } from '../../../src/runtime/embedded/store/history/journal.ts';
import { PostgresHistory } from '../../../src/runtime/postgres/history.ts';
import { indexHistory } from '../../../src/runtime/postgres/history-index.ts';
import { inSnapshot, journalIn, WHOLE_LOG } from '../../../src/runtime/postgres/history-rows.ts';
import { migrateHistory } from '../../../src/runtime/postgres/history-tables.ts';
import { Database, PostgresStore } from '../../../src/runtime/postgres/index.ts';
import { compressRow, decompressRow } from '../../../src/runtime/postgres/journal-compression.ts';
import { applyPrunings } from '../../../src/runtime/postgres/prune.ts';
import { sweepBlobs } from '../../../src/runtime/postgres/prune-blobs.ts';
import { vacuumRecords } from '../../../src/runtime/postgres/vacuum.ts';
import { historyConformance } from '../../core/ports/history.ts';
import { journalConformance } from '../../core/ports/journal.ts';
import { hasPostgres, usePostgres } from './server.ts';

const close = (store) => new Promise((resolve) => store.close(resolve));
const idOf = (n) => (n + 1).toString(16).padStart(32, '0');

it('restores a compressed row of any size byte for byte', () => {
  const bytes = fc
    .tuple(fc.uint8Array({ maxLength: 40 }), fc.nat(500))
    .map(([part, n]) => Buffer.alloc(part.length * n, part));
  fc.assert(
    fc.property(bytes, bytes, (inputs, writes) => {
      const row = decompressRow(compressRow({ inputs, writes }));
      return inputs.equals(row.inputs) && writes.equals(row.writes);
    }),
  );
});

it('reads a stored row of format 1, whose dictionary must never change', () => {
  const stored = Buffer.from('AbNlYGCoxt7QAJUa+LNWolJsLU4bAQ==', 'base64');
  expect(decompressRow(stored)).toEqual({
    inputs: Buffer.from('{"kind":"timer","key":"t","room":"flow","scopes":["agent/a"]}'),
    writes: Buffer.from('"running":true,"tries":[]'),
  });
  expect([stored.subarray(0, 8), Buffer.from('{}'), Buffer.alloc(0)].map(decompressRow)).toEqual([
    null,
    null,
    null,
  ]);
});

describe.skipIf(!hasPostgres)('with PostgreSQL,', () => {
  const server = usePostgres(['fsync = off']);
  let database;
  let hosts = 0;
  beforeAll(async () => {
    database = await Database.open({ url: await server().createDatabase() });
    await migrateHistory(database);
  });
  afterAll(() => database.close());

  /** In the realm `flow`, every commit also has an entry with its digest. */
  function bench(realm = 'flow') {
    const host = {
      realm,
      host: randomBytes(6).toString('hex'),
      name: `shop${(hosts += 1)}`,
      id: 0,
    };
    const stores = [];
    const mayOpen = async (transaction) => {
      [{ id: host.id }] = await transaction.query('SELECT id FROM skein.host WHERE host = $1', [
        host.host,
      ]);
      return true;
    };
    const crash = (store) => (store.abandon(), close(store));
    const replace = `UPDATE skein.ledger_entry SET body = convert_to(replace(convert_from(body, 'UTF8'), $2, $3), 'UTF8') WHERE host = $1`;
    return {
      host,
      store: () =>
        stores[
          stores.push(new PostgresStore({ database, ...host, journal: 'contracts', mayOpen })) - 1
        ],
      history: () => new PostgresHistory(database, host),
      age: () => indexHistory(database, host, { blockRows: 1 }),
      pruned: () => applyPrunings(database, host),
      tamper: (text, replacement) => database.query(replace, [host.id, text, replacement]),
      crash,
      lives: async () =>
        groupByIncarnation(
          await inSnapshot(database, (within) =>
            Array.fromAsync(journalIn(within, host, WHOLE_LOG)),
          ),
          0,
        ),
      wait: (promise) => promise,
      dispose: () => Promise.all(stores.map(crash)),
    };
  }
  historyConformance('a logical host', () => bench('work'));
  journalConformance('a logical host', bench);

  async function filled(count, keep, value = () => '1') {
    const one = bench(keep === 'window' ? 'work' : 'flow');
    const store = one.store();
    await promisify(store.open.bind(store))();
    const commits = Array.from({ length: count }, (_, n) => {
      store.record(
        {
          room: 'work',
          input: { kind: 'timer', key: 't' },
          at: 1000 + n,
          causation: idOf(n),
          ids: [],
        },
        keep,
      );
      const entries = [
        { kind: 'decision', id: idOf(n), causation: idOf(n), time: 1000 + n, body: '{}' },
      ];
      const writes = [{ actor: 'work', table: 'last', key: 'n', version: 1, value: value(n) }];
      return promisify(store.commit.bind(store))({ sequence: n + 1, writes, entries });
    });
    await Promise.all(commits);
    await close(store);
    return one;
  }

  it('a history search for an id reads only the indexed block that mentions it and the rows that are not indexed yet', async () => {
    const { host, history } = await filled(3000, 'full');
    await indexHistory(database, host);
    const pages = [];
    const reader = history();
    do {
      pages.push(
        await promisify(reader.mentions.bind(reader))([idOf(1500)], pages.at(-1)?.cursor ?? null),
      );
    } while (pages.at(-1).cursor !== null);
    expect(pages.map(({ entries, inputs }) => entries.length + inputs.length)).toEqual([
      1, 0, 1, 0,
    ]);
  });

  it("the journal's retention window is bounded, and discarded inputs are reported as a gap", async () => {
    const { host, lives } = await filled(1500, 'window');
    await indexHistory(database, host, { windowBytesMax: 100_000 });
    const [{ commits, gaps }] = await lives();
    expect(commits.at(-1).sequence).toBe(1500);
    expect(commits.length).toBeLessThan(1000);
    expect(gaps[0]).toBe(
      `the journal window was exceeded: inputs up to commit ${commits[0].sequence - 1} were discarded`,
    );
  });

  it('the space of deleted records is reused without autovacuum', async () => {
    const own = await Database.open({ url: await server().createDatabase() });
    await migrateHistory(own);
    await own.query('ALTER TABLE skein.record SET (autovacuum_enabled = false)');
    const churn = async () => {
      await own.query(
        `INSERT INTO skein.record SELECT 1, 'r', 't', int4send(n), 1, repeat('x', 500) FROM generate_series(1, 2000) n`,
      );
      await own.query('DELETE FROM skein.record');
      return (await own.query(`SELECT pg_relation_size('skein.record')::float8 AS bytes`))[0].bytes;
    };
    const first = await churn();
    await vacuumRecords(own, 4000);
    expect(await churn()).toBeLessThan(first * 1.2);
    await own.close();
  });

  it('garbage collection keeps blobs that are recent or referenced by a record, the journal or another kept blob', async () => {
    const [journaled, recorded, nested, recent, unused] = ['a', 'b', 'c', 'd', 'e'].map((digit) =>
      digit.repeat(64),
    );
    const { host } = await filled(2, 'full', (n) => JSON.stringify([journaled, recorded][n]));
    for (const name of [journaled, recorded, nested, recent, unused]) {
      await database.query('INSERT INTO skein.blob VALUES ($1, $2, $3, $4)', [
        host.name,
        name,
        Buffer.from(name === recorded ? nested : 'x'),
        new Date(name === recent ? Date.now() : 0),
      ]);
    }
    const sweep = { fleet: host.name, before: Date.now() + 1000, keys: null };
    expect(await sweepBlobs(database, { ...sweep, assume: new Map() })).toEqual({
      blobs: 1,
      bytes: 1,
    });
    expect(await sweepBlobs(database, sweep)).toEqual({ blobs: 1, bytes: 1 });
    const left = await database.query('SELECT sha256 FROM skein.blob WHERE owner = $1 ORDER BY 1', [
      host.name,
    ]);
    expect(left.map(({ sha256 }) => sha256)).toEqual([journaled, recorded, nested, recent]);
  });
});
