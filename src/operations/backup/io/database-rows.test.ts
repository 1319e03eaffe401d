import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { DatabaseSync } from 'node:sqlite';
import { Readable } from 'node:stream';
import { expect, it } from 'vitest';
import { temporaryDirectory } from '../../../../test/support/temporary.ts';
import { seededRandom } from '../../../core/kernel/index.ts';
import { prepareStamps } from '../../../runtime/embedded/store/history/history-stamps.ts';
import { HISTORY_TABLES } from '../../../runtime/embedded/store/history/history-tables.ts';
import { diffDatabase, rebuildDatabase } from './database-rows.ts';

const VALUES = `NULL|0|-9223372036854775808|9223372036854775807|0.1|1e300|2.0|''|'1'|'é😀:3'|CAST(x'61ff0062' AS TEXT)|x''|x'003a'|zeroblob(2500)`;

function directory() {
  return temporaryDirectory('rows');
}

function dump(database) {
  return [
    'SELECT n, typeof(v), hex(v) FROM counted',
    'SELECT rowid, typeof(v), hex(v) FROM "a ""heap"""',
    'SELECT k, typeof(v), hex(v) FROM keyed',
    'SELECT name, seq FROM sqlite_sequence',
    'SELECT sql FROM sqlite_schema ORDER BY name',
    'PRAGMA user_version',
    'PRAGMA auto_vacuum',
    'PRAGMA integrity_check',
  ].map((query) => database.prepare(query).all());
}

it('rebuilds every state of a database exactly from its changes, across VACUUM', async () => {
  const [top, random, values] = [directory(), seededRandom(1), VALUES.split('|')];
  const database = new DatabaseSync(':memory:');
  database.exec(`PRAGMA auto_vacuum = 2; CREATE TABLE counted (n INTEGER PRIMARY KEY AUTOINCREMENT, v); CREATE TABLE "a ""heap""" (v);
    CREATE TABLE keyed (k TEXT PRIMARY KEY, v) WITHOUT ROWID; CREATE INDEX by_value ON keyed (v)`);
  const [indexes, rows] = [[], []];
  const inPieces = (bytes) =>
    Readable.from(
      Array.from({ length: Math.ceil(bytes.length / 999) }, (_, i) =>
        bytes.subarray(i * 999, (i + 1) * 999),
      ),
    );
  for (let round = 0; round < 8; round++) {
    for (const value of values.filter(() => random.below(2) === 0)) {
      database.exec(`INSERT INTO counted (v) VALUES (${value}); INSERT INTO "a ""heap""" VALUES (${value});
        INSERT OR REPLACE INTO keyed VALUES (${random.below(4)}, ${value})`);
    }
    database.exec(`DELETE FROM counted WHERE n % 3 = ${random.below(3)}; DELETE FROM "a ""heap""" WHERE rowid % 4 = ${random.below(4)};
      PRAGMA user_version = ${round}; ${round % 3 === 0 ? 'VACUUM' : ''}`);
    const changes = diffDatabase(database, indexes, join(top, 'changes'));
    indexes.push(readFileSync(changes.index));
    rows.push(readFileSync(changes.rows));
    await rebuildDatabase(
      join(top, `${round}.db`),
      Buffer.from(changes.schema),
      indexes,
      rows.map(inPieces),
    );
    const rebuilt = new DatabaseSync(join(top, `${round}.db`));
    expect(dump(rebuilt)).toEqual(dump(database));
    expect(readFileSync(diffDatabase(rebuilt, indexes, join(top, 'none')).index)).toHaveLength(0);
    rebuilt.close();
  }
  const { schema } = diffDatabase(database, indexes, join(top, 'changes'));
  await expect(
    rebuildDatabase(join(top, 'short.db'), Buffer.from(schema), indexes, []),
  ).rejects.toThrow('rows of a database are missing');
});

it('an incremental backup reads only changed history rows and misses none, even after the database was rolled back', async () => {
  const [top, random] = [directory(), seededRandom(2)];
  let database = new DatabaseSync(':memory:');
  const block = '(NULL, 0, 0, 0, 0, 0, 0, 0, randomblob(50))';
  database.exec(`${HISTORY_TABLES} INSERT INTO archive VALUES ${block}`);
  const history = (from) =>
    ['archive', 'archive_index'].map((name) =>
      from.prepare(`SELECT rowid AS n, * FROM ${name}`).all(),
    );
  const [indexes, rows] = [[], []];
  const changes = [
    () => `INSERT INTO archive VALUES ${block}, ${block}`,
    () =>
      `INSERT INTO archive_index VALUES (${random.below(2)}, ${random.below(3)}, randomblob(8))`,
    () => `UPDATE archive SET data = randomblob(50) WHERE id % 3 = ${random.below(3)}`,
    () =>
      `UPDATE OR IGNORE archive_index SET pairs = randomblob(8) WHERE rowid % 2 = ${random.below(2)}`,
    () => 'INSERT OR REPLACE INTO archive VALUES (1, 0, 0, 0, 0, 0, 0, 0, randomblob(50))',
    () =>
      `DELETE FROM archive WHERE id = (SELECT max(id) FROM archive); INSERT INTO archive VALUES ${block}`,
    () => `DELETE FROM archive_index WHERE rowid % 3 = ${random.below(3)}; VACUUM`,
    () => 'DROP TRIGGER IF EXISTS stamp_archive_update; UPDATE archive SET data = randomblob(50)',
  ];
  for (let round = 0; round < 24; round++) {
    if (round % 6 === 5) database = new DatabaseSync(join(top, `${random.below(round)}.db`));
    for (let i = 0; i < 3; i++) database.exec(changes[random.below(changes.length)]());
    if (random.below(2) === 0) prepareStamps(database);
    const written = diffDatabase(database, indexes, join(top, 'changes'));
    indexes.push(readFileSync(written.index));
    rows.push(readFileSync(written.rows));
    const files = rows.map((bytes) => Readable.from([bytes]));
    await rebuildDatabase(join(top, `${round}.db`), Buffer.from(written.schema), indexes, files);
    using rebuilt = new DatabaseSync(join(top, `${round}.db`));
    expect(history(rebuilt)).toEqual(history(database));
  }
  prepareStamps(database);
  indexes.push(readFileSync(diffDatabase(database, indexes, join(top, 'changes')).index));
  // Only a reader of the blocks would notice a change that is hidden from the triggers.
  const { sql } = database
    .prepare("SELECT sql FROM sqlite_schema WHERE name = 'stamp_archive_update'")
    .get();
  database.exec(
    `DROP TRIGGER stamp_archive_update; UPDATE archive SET data = randomblob(50); ${sql}`,
  );
  expect(readFileSync(diffDatabase(database, indexes, join(top, 'changes')).index)).toHaveLength(0);
  database.close();
});

it('refuses a schema that does anything but create tables, indexes and triggers', async () => {
  const top = directory();
  const schema = Buffer.from(
    JSON.stringify({ pragmas: {}, statements: [`ATTACH '${top}/other' AS other`] }),
  );
  await expect(rebuildDatabase(join(top, 'db'), schema, [], [])).rejects.toThrow('not allowed');
});
