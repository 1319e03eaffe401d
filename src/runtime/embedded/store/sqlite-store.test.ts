import { join } from 'node:path';
import { DatabaseSync } from 'node:sqlite';
import { beforeEach, expect, it } from 'vitest';
import { temporaryDirectory } from '../../../../test/support/temporary.ts';
import type { Commit, StoreError } from '../../../core/ports/index.ts';
import { readStore, SqliteStore } from './index.ts';

let directory = '';
beforeEach(() => void (directory = temporaryDirectory('store')));

/** A group of its own: the next one is at the commit thread before this one is done. */
const full = (sequence: number): Commit => {
  const write = {
    actor: 'r',
    table: 't',
    key: String(sequence),
    version: 1,
    value: `"${'x'.repeat(1024 * 1024)}"`,
  };
  return { sequence, writes: [write], entries: [] };
};

it('commits nothing more once a batch of commits has failed, including those already sent to the writer thread', async () => {
  const path = join(directory, 'store.db');
  const store = new SqliteStore({ path, realm: 'test', host: '0123456789ab' });
  await new Promise<void>((resolve) => store.open(() => resolve()));
  const issued = (sequence: number): Promise<StoreError | null> =>
    new Promise((resolve) => store.commit(full(sequence), (error) => resolve(error)));
  expect(await Promise.all([1, 2, 3].map(issued))).toEqual([null, null, null]);
  const other = new DatabaseSync(path);
  other.exec(`UPDATE host SET instance = 'another'`);
  const outcomes = await Promise.all([4, 5, 6, 7].map(issued));
  expect(outcomes.map((error) => error?.message.includes('taken over'))).toEqual([
    true,
    true,
    true,
    true,
  ]);
  other.close();
  await new Promise<void>((resolve) => store.close(resolve));
  expect(readStore(path).records.map(({ key }) => key)).toEqual(['1', '2', '3']);
});
