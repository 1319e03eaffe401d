import { expect, it } from 'vitest';
import { toLoad } from './payload-weight.ts';
import { Roster } from './roster.ts';

function measured(...samples) {
  const roster = new Roster();
  roster.join('host', { name: 'a', actions: ['load'] });
  const [member] = roster.select({});
  for (const [request, prepareMs] of samples) {
    roster.observe(
      member,
      'load',
      { name: 'a', outcome: 'committed', prepareMs },
      prepareMs,
      toLoad(request),
    );
  }
  return (request) => roster.leadsMs([member], 'load', toLoad(request))[0];
}

it('lengthens the lead by half for each unit of a stated weight', () => {
  const lead = measured([{}, 1000]);
  expect(lead({ weight: 4 }) / lead({})).toBeCloseTo(3, 1);
});

it('ignores the size of a payload until it has been seen to matter', () => {
  const lead = measured([{}, 100]);
  expect(lead({ sizeKiB: 500 })).toBe(lead({}));
});

it('learns that a large payload takes longer, without slowing down the small ones', () => {
  const lead = measured([{}, 100], [{ sizeKiB: 10 }, 600], [{}, 100]);
  expect(lead({ sizeKiB: 10 })).toBeGreaterThan(600);
  expect(lead({})).toBeLessThan(200);
});

it('learns that a stated weight does not matter to a member', () => {
  expect(measured([{}, 100], [{ weight: 20 }, 100], [{}, 100])({ weight: 20 })).toBeLessThan(200);
});

it('does not extrapolate one stall to a huge payload', () => {
  expect(measured([{}, 2], [{ sizeKiB: 1 }, 100])({ sizeKiB: 5000 })).toBeLessThan(500);
});
