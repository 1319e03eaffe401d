/**
 * The least that a durable, auditable pipeline must do: one SQLite row and one link of a hash chain
 * for each step, one fsync for each group commit, and one signature a second.
 */
import { createHash, generateKeyPairSync, sign } from 'node:crypto';
import { join } from 'node:path';
import { DatabaseSync } from 'node:sqlite';
import { type Item, type Pipeline, step, STEPS } from '../workload.ts';

const SIGN_EVERY_MS = 1000;

interface Row {
  readonly key: string;
  readonly position: number;
  readonly value: string;
  readonly done: () => void;
}

export async function open(directory: string): Promise<Pipeline> {
  const database = new DatabaseSync(join(directory, 'floor.db'));
  database.exec(`PRAGMA journal_mode = WAL; PRAGMA synchronous = FULL;
    CREATE TABLE log (key, position, value, hash); CREATE TABLE keys (key PRIMARY KEY, row) WITHOUT ROWID`);
  const insert = database.prepare('INSERT INTO log VALUES (?, ?, ?, ?)');
  const claim = database.prepare('INSERT INTO keys VALUES (?, ?)');
  const find = database.prepare('SELECT row FROM keys WHERE key = ?');
  const { privateKey } = generateKeyPairSync('ed25519');
  const batch: Row[] = [];
  let head = Buffer.alloc(32);
  let signedAt = 0;

  const commit = (): void => {
    const rows = batch.splice(0);
    database.exec('BEGIN');
    for (const { key, position, value } of rows) {
      head = createHash('sha256').update(head).update(value).digest();
      const { lastInsertRowid } = insert.run(key, position, value, head);
      if (position === 0) claim.run(key, lastInsertRowid);
    }
    if (Date.now() - signedAt > SIGN_EVERY_MS) {
      signedAt = Date.now();
      insert.run('', -1, sign(null, head, privateKey), head);
    }
    database.exec('COMMIT');
    for (const { done } of rows) done();
  };
  const store = (position: number, item: Item): Promise<void> =>
    new Promise((resolve) => {
      if (
        batch.push({ key: item.id, position, value: JSON.stringify(item), done: resolve }) === 1
      ) {
        setImmediate(commit);
      }
    });

  return {
    async run(item) {
      if (find.get(item.id) !== undefined) throw new Error(`duplicate item ${item.id}`);
      await store(0, item);
      for (let position = 1; position <= STEPS.length; position++) {
        await store(position, (item = await step(item)));
      }
      await store(STEPS.length + 1, item);
      return item;
    },
    close: () => database.close(),
  };
}
