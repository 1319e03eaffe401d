import { describe, expect, it } from 'vitest';
import { memoryRun } from '../../../../test/fixtures/memory-run.ts';
import {
  cheapCrypto,
  emptyScope,
  pull,
  Replica,
  type Written,
} from '../../../../test/fixtures/memory-replica.ts';
import type { Change } from './index.ts';
import { stateBytes } from './log/checkpoint.ts';
import { concat, hex } from '../../../core/kernel/index.ts';

/**
 * `npm test` goes through 300, `npm run test:chaos` through 100,000, and SKEIN_SEEDS=5000 through
 * five times as many.
 */
const HISTORIES = Math.max(300, 100 * Number(process.env['SKEIN_SEEDS'] ?? 0));
/** Of the exhaustive one every 13th, and all in `npm run test:chaos`. */
const STRIDE = HISTORIES > 1000 ? 1 : 13;
const SEED = process.env['SKEIN_CHAOS_SEED'] ?? (HISTORIES > 1000 ? String(Date.now()) : '1');
const NOW = 1_800_000_000_000;

function permutations<T>(of: readonly T[]): readonly (readonly T[])[] {
  if (of.length === 0) return [[]];
  return of.flatMap((each, i) => permutations(of.toSpliced(i, 1)).map((rest) => [each, ...rest]));
}

describe('replicas with the same operations', () => {
  it("are byte-identical for every arrival order of four authors' operations", async ({
    annotate,
  }) => {
    await annotate(`${STRIDE === 1 ? 'forty' : 'three'} thousand states`);
    const crypto = cheapCrypto();
    const choices: readonly (Change | 'delete')[] = [
      { field: 'text', set: 'x' },
      { field: 'tags', remove: 'a' },
      'delete',
    ];
    const orders = permutations([0, 1, 2, 3]);
    const trusting = { ...crypto, verify: () => true }; // other tests look at signatures
    let scenarios = 0;
    // Every subset of the earlier operations that authors 2, 3 and 4 had seen: 2 * 4 * 8; and of
    // what they did: 3 * 3 * 3.
    for (let scenario = 0; scenario < 64 * 27; scenario += STRIDE) {
      const [seen, did] = [scenario % 64, Math.floor(scenario / 64)];
      const written: Written = new Map();
      const replicas = Array.from({ length: 4 }, (_, n) => new Replica(crypto, n, { written }));
      const record = replicas[0]!.write(null, { field: 'tags', add: 'a' }, NOW)!;
      const subsets = [0, seen & 1, (seen >> 1) & 3, (seen >> 3) & 7];
      for (let n = 1; n < 4; n++) {
        const author = replicas[n]!;
        for (let other = 0; other < n; other++) {
          if ((subsets[n]! >> other) & 1) pull(author.scope, replicas[other]!.scope, NOW);
        }
        const choice = choices[Math.floor(did / 3 ** (n - 1)) % 3]!;
        if (author.write(record, choice, NOW) === null) {
          author.write(null, { field: 'belief', set: n }, NOW);
        }
      }
      // What each author wrote itself, alone.
      const parts = replicas.map(({ scope, keys }) =>
        scope.log({ author: keys.publicKey, epoch: 0 })!.segment(0, Infinity)!,
      );
      let first: string | null = null;
      for (const order of orders) {
        const scope = emptyScope(trusting, undefined, { cells: 8 });
        for (const each of order) {
          if (!scope.take(parts[each]!, NOW).ok) throw new Error('a segment was refused');
        }
        const state = hex(
          concat(stateBytes(scope), scope.fold.sketch.encode(8), scope.heads.encode(8)),
        );
        if (state !== (first ??= state)) {
          throw new Error(`scenario ${scenario}: another state in the order ${order.join()}`);
        }
        scenarios += 1;
      }
    }
    expect(scenarios).toBe(Math.ceil((64 * 27) / STRIDE) * 24);
  }, 60_000);

  it(`match a fold over all operations in ${HISTORIES} histories with injected faults (SKEIN_CHAOS_SEED=${SEED})`, async ({
    annotate,
  }) => {
    await annotate(`${HISTORIES} histories`);
    const sums = { operations: 0, contested: 0, restores: 0, forks: 0, revoked: 0 };
    for (let seed = 0; seed < HISTORIES; seed++) {
      const run = memoryRun(`${SEED}/${seed}`);
      for (const each of Object.keys(sums) as (keyof typeof sums)[]) sums[each] += run[each];
    }
    expect(sums.operations).toBeGreaterThan(HISTORIES * 4);
    for (const each of ['contested', 'restores', 'forks', 'revoked'] as const) {
      expect(sums[each], each).toBeGreaterThan(HISTORIES / 100);
    }
  }, 3_600_000);
});
