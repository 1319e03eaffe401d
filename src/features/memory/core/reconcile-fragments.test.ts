import { describe, expect, it } from 'vitest';
import { equalBytes } from '../../../core/kernel/index.ts';
import { ByteReader } from './lanes.ts';
import { FRAGMENT_BYTES, fragmentsOf, Reassembly } from './reconcile-fragments.ts';

const request = (length, salt = 0) => Uint8Array.from({ length }, (_, i) => (i + salt) % 251);

describe('a request in fragments', () => {
  it('is whole with the last one, in any order and with doubles, and is not mixed with an earlier request', () => {
    for (const length of [2 * FRAGMENT_BYTES + 1, 3 * FRAGMENT_BYTES]) {
      const reassembly = new Reassembly();
      const [stale] = fragmentsOf(request(length, 1), 1);
      const [first, second, third] = fragmentsOf(request(length), 2);
      for (const each of [stale, third, second, third]) expect(reassembly.take(new ByteReader(each))).toBeNull();
      expect(equalBytes(reassembly.take(new ByteReader(first)), request(length))).toBe(true);
    }
  });

  it('is refused where a fragment has another length than it should', () => {
    const from = new ByteReader(fragmentsOf(request(FRAGMENT_BYTES + 10), 1)[1].subarray(0, -1));
    expect([new Reassembly().take(from), from.bad]).toEqual([null, true]);
  });
});
