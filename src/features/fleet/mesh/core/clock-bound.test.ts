import fc from 'fast-check';
import { expect, test } from 'vitest';
import { ClockBound } from './clock-bound.ts';

const exchange = (at: number, forward: number, reverse: number, offset: number, held = 1) => ({
  sent: at,
  received: at + forward + offset,
  answered: at + forward + offset + held,
  returned: at + forward + held + reverse,
});

test("the estimated error bound contains a steady clock's true offset, however asymmetric the network delay", () => {
  fc.assert(
    fc.property(
      fc.array(
        fc.record({
          forward: fc.double({ min: 0.01, max: 300, noNaN: true }),
          reverse: fc.double({ min: 0.01, max: 300, noNaN: true }),
        }),
        {
          minLength: 1,
          maxLength: 20,
        },
      ),
      fc.double({ min: -5_000, max: 5_000, noNaN: true }),
      (trips, offset) => {
        const clock = new ClockBound();
        for (const [i, { forward, reverse }] of trips.entries()) {
          expect(clock.addExchange(exchange(i * 5_000, forward, reverse, offset))).toBe('kept');
        }
        const { offsetMs, boundMs } = clock.at(trips.length * 5_000)!;
        expect(Math.abs(offsetMs - offset)).toBeLessThanOrEqual(boundMs + 1e-6);
      },
    ),
  );
});

test('the shortest round trip gives the tightest bound on clock error, which widens as the sample ages', () => {
  const clock = new ClockBound();
  clock.addExchange(exchange(0, 50, 50, 3));
  clock.addExchange(exchange(1_000, 2, 2, 3));
  clock.addExchange(exchange(2_000, 80, 10, 3));
  expect(clock.at(2_100)!.offsetMs).toBeCloseTo(3);
  expect(clock.at(2_100)!.boundMs).toBeCloseTo(2.22, 1);
  expect(clock.at(1_000_000)!.boundMs).toBeGreaterThan(40);
});

test('detects a clock jump and discards earlier samples', () => {
  const clock = new ClockBound();
  clock.addExchange(exchange(0, 5, 5, 0));
  expect(clock.addExchange(exchange(5_000, 5, 5, 3_600_000))).toBe('jumped');
  expect(clock.at(5_011)!.offsetMs).toBeCloseTo(3_600_000);
  expect(clock.addExchange({ sent: 10, received: 10, answered: 30, returned: 20 })).toBe(
    'impossible',
  );
  expect(clock.addExchange({ sent: 10, received: Number.NaN, answered: 30, returned: 20 })).toBe(
    'impossible',
  );
});
