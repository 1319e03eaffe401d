import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { HighChurnMap } from './high-churn-map.ts';

it("matches a Map's contents and order under heavy insertion and deletion", () => {
  const key = fc.integer({ min: 0, max: 20 });
  const act = fc.oneof(
    { weight: 9, arbitrary: fc.record({ does: fc.constant('set' as const), key }) },
    { weight: 9, arbitrary: fc.record({ does: fc.constant('delete' as const), key }) },
    { weight: 1, arbitrary: fc.record({ does: fc.constant('clear' as const), key }) },
  );
  fc.assert(
    fc.property(fc.array(act, { minLength: 300, maxLength: 600 }), (acts) => {
      const [plain, passing] = [new Map<number, number>(), new HighChurnMap<number, number>()];
      for (const [n, { does, key: at }] of acts.entries()) {
        for (const map of [plain, passing]) {
          if (does === 'set') map.set(at, n);
          else if (does === 'clear') map.clear();
        }
        if (does === 'delete') expect(passing.delete(at)).toBe(plain.delete(at));
        expect(passing.size).toEqual(plain.size);
        expect(passing.has(at)).toEqual(plain.has(at));
        expect(passing.get(at)).toEqual(plain.get(at));
      }
      expect([...passing]).toEqual([...plain]);
      expect([...passing.keys()]).toEqual([...plain.keys()]);
      expect([...passing.values()]).toEqual([...plain.values()]);
    }),
    { numRuns: 50 },
  );
});
