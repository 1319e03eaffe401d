import fc from 'fast-check';
import { expect, it } from 'vitest';
import { Bulkhead } from './bulkhead.ts';

it('a bulkhead admits callers in order up to its capacity, and rejects them when its queue is full', () => {
  const step = fc.oneof(
    fc.constant('wait' as const),
    fc.constant('leave' as const),
    fc.record({ places: fc.nat(4) }),
    fc.record({ givesUp: fc.nat(30) }),
  );
  fc.assert(
    fc.property(fc.array(step, { maxLength: 60 }), (steps) => {
      let [places, next] = [2, 0];
      let [line, inside]: number[][] = [[], []];
      const bulkhead = new Bulkhead<number>(() => places, 3);
      for (const each of steps) {
        if (each === 'wait') {
          expect(bulkhead.enqueue(next)).toBe(line!.length < 3);
          if (line!.length < 3) line!.push(next);
          next += 1;
        } else if (each === 'leave') {
          if (inside!.pop() !== undefined) bulkhead.leave();
        } else if ('places' in each) {
          places = each.places;
        } else {
          expect(bulkhead.removeWaiting(each.givesUp)).toBe(line!.includes(each.givesUp));
          line = line!.filter((one) => one !== each.givesUp);
        }
        for (let one = bulkhead.enter(); one !== null; one = bulkhead.enter()) {
          expect(one).toEqual(line!.shift());
          expect(inside!.length < places).toBe(true);
          inside!.push(one);
        }
        expect(line!.length === 0 || inside!.length >= places).toBe(true);
        expect(bulkhead.isEmpty).toBe(line!.length + inside!.length === 0);
      }
    }),
  );
});
