import { describe, expect, it } from 'vitest';
import { equalBytes } from '../../../../core/kernel/index.ts';
import { ByteReader } from '../log/byte-codec.ts';
import { FRAGMENT_BYTES, splitIntoFragments, Reassembly } from './reconcile-fragments.ts';

const request = (length, salt = 0) => Uint8Array.from({ length }, (_, i) => (i + salt) % 251);

describe('a request in fragments', () => {
  it('is reassembled despite reordering and duplicates, separately from an earlier request', () => {
    for (const length of [2 * FRAGMENT_BYTES + 1, 3 * FRAGMENT_BYTES]) {
      const reassembly = new Reassembly();
      const [stale] = splitIntoFragments(request(length, 1), 1);
      const [first, second, third] = splitIntoFragments(request(length), 2);
      for (const each of [stale, third, second, third]) {
        expect(reassembly.add(new ByteReader(each))).toBeNull();
      }
      expect(equalBytes(reassembly.add(new ByteReader(first)), request(length))).toBe(true);
    }
  });

  it('is rejected if a fragment has the wrong length', () => {
    const from = new ByteReader(
      splitIntoFragments(request(FRAGMENT_BYTES + 10), 1)[1].subarray(0, -1),
    );
    expect(new Reassembly().add(from)).toBeNull();
    expect(from.failed).toBe(true);
  });
});
