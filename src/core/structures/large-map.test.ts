import { describe, expect, it, vi } from 'vitest';
import { seededRandom } from '../kernel/index.ts';
import { LargeMap } from './large-map.ts';

describe('a large map', () => {
  it('matches a native Map for any operations on string and number keys', () => {
    for (const keyOf of [(n: number) => `key ${n}`, (n: number) => (n % 7) * 4_294_967_296 + n]) {
      const random = seededRandom('large map');
      const [large, plain] = [
        new LargeMap<string | number, number>(),
        new Map<string | number, number>(),
      ];
      for (let step = 0; step < 60_000; step++) {
        const key = keyOf(random.below(20_000));
        const what = random.below(10);
        let same = true;
        if (what < 7) {
          large.set(key, step);
          plain.set(key, step);
        } else if (what < 9) {
          same = large.delete(key) === plain.delete(key);
        } else {
          const [taken, value] = large.take()!;
          same = plain.get(taken) === value;
          plain.delete(taken);
        }
        same &&=
          large.size === plain.size &&
          large.get(key) === plain.get(key) &&
          large.has(key) === plain.has(key);
        if (!same) {
          expect(large.size, `step ${step}`).toEqual(plain.size);
          expect(large.get(key), `step ${step}`).toEqual(plain.get(key));
        }
      }
      expect(plain.size).toBeGreaterThan(8000);
      for (let next = large.take(); next !== undefined; next = large.take()) {
        expect(plain.delete(next[0])).toBe(true);
      }
      expect(large.size).toBe(0);
      expect(plain.size).toBe(0);
    }
  });

  it('reaches every entry while others are being added', () => {
    const map = new LargeMap<number, string>();
    for (let i = 0; i < 5000; i++) map.set(i, 'first');
    for (let [i, left] = [5000, 5000]; left > 0; i++) {
      map.set(i, 'later');
      if (map.take()![1] === 'first') left -= 1;
      expect(i).toBeLessThan(50_000);
    }
  });

  it('moves few entries at a time, however many it has', () => {
    const set = vi.spyOn(Map.prototype, 'set');
    const map = new LargeMap<number, number>();
    let most = 0;
    for (let i = 0; i < 30_000; i++) {
      map.set(i, i);
      most = Math.max(most, set.mock.calls.length);
      set.mockClear();
    }
    set.mockRestore();
    expect(most).toBeGreaterThan(100);
    expect(most).toBeLessThan(1000);
  });
});
