import { createHash } from 'node:crypto';
import fc from 'fast-check';
import { expect, it } from 'vitest';
import { hex } from '../../../core/kernel/index.ts';
import { sha256Each, sha256Pieces } from './sha256-many.ts';

const sha256 = (bytes: Uint8Array): string => createHash('sha256').update(bytes).digest('hex');

function checked(pieces: readonly Uint8Array[]): void {
  let end = 0;
  const ends = Uint32Array.from(pieces, (piece) => (end += piece.length));
  const digests = sha256Pieces(Buffer.concat(pieces), ends);
  expect(digests.length).toBe(pieces.length * 32);
  pieces.forEach((piece, i) =>
    expect(hex(digests.subarray(i * 32, i * 32 + 32))).toBe(sha256(piece)),
  );
}

it('hashes every input like node:crypto, regardless of the others in the batch', () => {
  for (let length = 0; length <= 200; length++) {
    checked(Array.from({ length: 5 }, (_, i) => Buffer.alloc(length + i, 0xa5 + i)));
  }
  const piece = fc.oneof(
    { weight: 20, arbitrary: fc.uint8Array({ maxLength: 300 }) },
    fc.integer({ min: 4000, max: 70_000 }).map((length) => Buffer.alloc(length, length)),
  );
  fc.assert(fc.property(fc.array(piece, { maxLength: 40 }), checked), { numRuns: 200 });
});

it('hashes thousands of inputs, also of equal length', () => {
  checked(Array.from({ length: 3000 }, (_, i) => Buffer.alloc(i % 7, i)));
  checked(Array.from({ length: 200 }, (_, i) => Buffer.alloc(4000 + i, i)));
  const rows = Buffer.alloc(65 * 2500, 'abc');
  const digests = sha256Each(rows, 65);
  for (let i = 0; i < 2500; i++) {
    expect(hex(digests.subarray(i * 32, i * 32 + 32))).toBe(
      sha256(rows.subarray(i * 65, i * 65 + 65)),
    );
  }
});
