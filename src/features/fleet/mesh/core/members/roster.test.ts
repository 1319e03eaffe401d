import { expect, it } from 'vitest';
import { Roster } from './roster.ts';

it("does not lengthen a slow member's lead time because fast members stalled", () => {
  const roster = new Roster();
  const usual = [...Array.from({ length: 500 }, () => 10), 3000];
  for (const index of usual.keys()) {
    roster.join('host', { name: `member${index}`, actions: ['switch'] });
  }
  const members = roster.select({ action: 'switch' });
  for (const stallMs of [0, 100]) {
    for (const [index, member] of members.entries()) {
      roster.observe(
        member,
        'switch',
        { name: member.name, outcome: 'committed', prepareMs: usual[index] + stallMs },
        3000 + stallMs,
      );
    }
  }

  const leads = roster.leadsMs(members, 'switch');
  expect(leads.at(-1)).toBeGreaterThan(3100);
  expect(leads.at(-1)).toBeLessThan(4200);
});
