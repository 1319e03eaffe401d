/** What every Store promises about cold tables and keyed reads. */
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import type {
  Opened,
  RecordQuery,
  RecordWrite,
  Store,
  StoredWrite,
  StoreQuery,
  TableName,
} from '../../../src/core/ports/index.ts';
import type { StoreBench } from './store.ts';

export type RecordsBench = Pick<StoreBench, 'wait' | 'dispose'> & { readonly store: () => Store };

const put = (key: string, n: number | null = 1, table = 'step', actor = 'flow'): RecordWrite => ({
  actor,
  table,
  key,
  version: 3,
  value: n === null ? null : `{"n":${n}}`,
});

export function recordsConformance(name: string, makeBench: () => RecordsBench): void {
  describe(`keyed reads of ${name}`, () => {
    let bench: RecordsBench;
    let store: Store;
    let sequence = 0;
    const open = (cold?: readonly TableName[]) => {
      sequence = 0;
      return bench.wait(
        new Promise<Opened>((resolve, reject) =>
          store.open((error, opened) => (error ? reject(error) : resolve(opened!)), cold),
        ),
      );
    };
    const commit = (writes: readonly RecordWrite[]) =>
      bench.wait(
        new Promise<void>((resolve, reject) =>
          store.commit({ sequence: (sequence += 1), writes, entries: [] }, (error) =>
            error ? reject(error) : resolve(),
          ),
        ),
      );
    const read = (queries: readonly StoreQuery[]) =>
      bench.wait(
        new Promise<readonly (readonly StoredWrite[])[]>((resolve, reject) =>
          store.readRecords(queries, (error, answers) =>
            error ? reject(error) : resolve(answers),
          ),
        ),
      );
    const keysOf = async (query: RecordQuery) =>
      (await read([{ actor: 'flow', ...query }]))[0]!.map(({ key }) => key);

    beforeEach(async () => {
      bench = makeBench();
      store = bench.store();
      await open();
    });
    afterEach(() => bench.dispose());

    it('does not load the tables marked as on-disk (cold) when it opens, but reads their records on demand', async () => {
      const hot = [
        put('a', 1, '', ''),
        put('a', 1, 'item'),
        put('a', 1, 'steps'),
        put('a', 1, 'step', 'other'),
      ];
      await commit([...hot, put('a'), put('b')]);
      expect((await open([['flow', 'step']])).records).toEqual(hot);
      expect(await keysOf({ table: 'step', prefix: '', limit: 10 })).toEqual(['a', 'b']);
      expect((await open()).records).toHaveLength(6);
    });

    it('answers each query of a batch with the acknowledged records, in the order of its keys', async () => {
      await commit([put('a'), put('b'), put('c'), put('a', 9, 'item')]);
      await commit([put('a', 2), put('b', null)]);
      expect(
        await read([
          { actor: 'flow', table: 'step', keys: ['c', 'missing', 'b', 'a'] },
          { actor: 'other', table: 'step', keys: ['a'] },
          { actor: 'flow', table: 'item', prefix: '', limit: 5 },
          { actor: 'flow', table: 'step', keys: [] },
        ]),
      ).toEqual([[put('c'), put('a', 2)], [], [put('a', 9, 'item')], []]);
    });

    it('pages through a prefix in code point order, and treats every character as text', async () => {
      const keys = [
        'k',
        'k%',
        'k%x',
        'k_',
        'ka',
        'ké',
        'k\uFFFD',
        'k\u{1F600}',
        'k\u{10FFFF}',
        'k\u{10FFFF}z',
      ];
      await commit(['', 'K', 'j', 'l', ...keys].toReversed().map((key) => put(key)));
      const pages: string[][] = [await keysOf({ table: 'step', prefix: 'k', limit: 4 })];
      while (pages.at(-1)!.length === 4) {
        pages.push(
          await keysOf({ table: 'step', prefix: 'k', after: pages.at(-1)!.at(-1)!, limit: 4 }),
        );
      }
      expect(pages).toEqual([keys.slice(0, 4), keys.slice(4, 8), keys.slice(8)]);
      expect(await keysOf({ table: 'step', prefix: 'k%', after: 'a', limit: 9 })).toEqual([
        'k%',
        'k%x',
      ]);
      expect(await keysOf({ table: 'step', prefix: 'k', after: 'l', limit: 9 })).toEqual([]);
      expect(await keysOf({ table: 'step', prefix: '', limit: 2 })).toEqual(['', 'K']);
      expect(await keysOf({ table: 'step', prefix: '', after: '', limit: 1 })).toEqual(['K']);
    });

    it('answers asynchronously, with an error once it is closed', async () => {
      let isAnswered = false;
      const answered = new Promise((resolve) =>
        store.readRecords([], () => resolve((isAnswered = true))),
      );
      expect(isAnswered).toBe(false);
      await bench.wait(answered);
      await bench.wait(new Promise<void>((resolve) => store.close(resolve)));
      await expect(keysOf({ table: 'step', keys: ['a'] })).rejects.toMatchObject({
        name: 'StoreError',
      });
    });
  });
}
