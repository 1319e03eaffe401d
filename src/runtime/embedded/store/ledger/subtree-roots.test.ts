import fc from 'fast-check';
import { expect, it } from 'vitest';
import { concat, hex } from '../../../../core/kernel/index.ts';
import { ledgerNodes } from '../../../../core/protocol/ledger.ts';
import {
  checkConsistency,
  checkInclusion,
  consistencyPath,
  inclusionPath,
  MerkleRange,
  merkleRoot,
} from '../../../../core/structures/merkle.ts';
import { sha256 } from '../../crypto/sha256.ts';
import { collapseSubtrees, type Subtree, subtreeSize } from './subtree-roots.ts';

const SIZE = 300;
const NONE = { upTo: 0, sizes: new Set<number>() };
const leaves = Array.from({ length: SIZE }, (_, index) =>
  sha256(Uint8Array.of(0, index, index >> 8)),
);
const whole = new MerkleRange(sha256);
const entries: readonly Subtree[] = leaves.map((leaf, index) => ({
  index,
  leaf,
  nodes: concat(...whole.append(leaf)),
}));

/** The definition of RFC 6962, section 2.1. */
function referenceRoot(from: number, to: number): Uint8Array {
  if (to - from === 1) return leaves[from]!;
  const middle = from + 2 ** Math.ceil(Math.log2(to - from) - 1);
  return sha256(concat(Uint8Array.of(1), referenceRoot(from, middle), referenceRoot(middle, to)));
}

function reader(stored: readonly Subtree[]): ReturnType<typeof ledgerNodes> {
  const byIndex = new Map(stored.map((one) => [one.index, one]));
  return ledgerNodes(
    (index) => byIndex.get(index) ?? { leaf: new Uint8Array(0), nodes: new Uint8Array(0) },
  );
}

function recomputed(stored: readonly Subtree[]): string {
  const range = new MerkleRange(sha256);
  for (const one of stored) range.append(one.leaf, subtreeSize(one));
  return hex(range.root());
}

it('any pruning of the ledger preserves its Merkle root and the proofs of saved checkpoints and remaining entries', () => {
  const some = fc.uniqueArray(fc.integer({ min: 1, max: SIZE - 1 }), { maxLength: 5 });
  const root = referenceRoot(0, SIZE);
  fc.assert(
    fc.property(some, some, some, fc.nat(9), (saved, open, cuts, upTo) => {
      const kept = { upTo, sizes: new Set(saved) };
      let stored = entries;
      for (const cut of [...cuts, SIZE]) {
        stored = collapseSubtrees(stored, kept, (index) => index < cut && !open.includes(index));
      }
      const nodes = reader(stored);
      expect(recomputed(stored)).toBe(hex(root));
      expect(stored).toEqual(collapseSubtrees(entries, kept, (index) => !open.includes(index)));
      expect(stored.length).toBeLessThanOrEqual(
        upTo + (saved.length + open.length + 2) * Math.ceil(Math.log2(SIZE)),
      );
      for (const before of [...saved, ...Array.from({ length: upTo }, (_, n) => n + 1)]) {
        const [rootBefore, path] = [
          referenceRoot(0, before),
          consistencyPath(before, SIZE, nodes, sha256),
        ];
        expect(hex(merkleRoot(before, nodes, sha256))).toBe(hex(rootBefore));
        expect(checkConsistency({ before, rootBefore, size: SIZE, root, path }, sha256).ok).toBe(
          true,
        );
      }
      for (const index of open) {
        const path = inclusionPath(index, SIZE, nodes, sha256);
        expect(
          checkInclusion({ index, size: SIZE, root, leaf: leaves[index]!, path }, sha256).ok,
        ).toBe(true);
      }
    }),
    { seed: 52, numRuns: 20 },
  );
});

it('a pruned ledger gives the correct Merkle root for an earlier size or throws, and never gives a wrong root', () => {
  const nodes = reader(collapseSubtrees(entries, NONE, () => true));
  const roots = leaves.flatMap((_, index) => {
    try {
      return [[index + 1, hex(merkleRoot(index + 1, nodes, sha256))]];
    } catch {
      return [];
    }
  });
  expect(roots).toEqual([256, 288, 296, 300].map((size) => [size, hex(referenceRoot(0, size))]));
});

it('pruning does not hide a tampered hash', () => {
  fc.assert(
    fc.property(fc.nat(SIZE - 1), (index) => {
      const changed = entries.with(index, { ...entries[index]!, leaf: sha256(Uint8Array.of(9)) });
      expect(recomputed(collapseSubtrees(changed, NONE, () => true))).not.toBe(hex(whole.root()));
    }),
    { seed: 52, numRuns: 20 },
  );
});
