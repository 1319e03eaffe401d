import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { HALT_RULES, HaltWatchdog } from './halt-rules.ts';

const command = (name = 'work.intent.run.v1', by = 'ann') =>
  ({ kind: 'command', by, name, from: null, home: null }) as const;
const breach = (source: string, name = 'drawdown', scope: string | null = null) =>
  ({ kind: 'breach', breach: name, scope, source, detail: 'x' }) as const;

describe('automatic halt rules', () => {
  it('freeze on an unusual command or command rate, but not on normal use', () => {
    const watch = new HaltWatchdog();
    expect(watch.observe(command('order.intent.route.v1'), 0)).toMatchObject({
      level: 'FROZEN',
      rule: 'unusual-command',
    });
    for (let n = 0; n < 3600; n++) expect(watch.observe(command(), n * 1100)).toBe(null);
    const at = 3600 * 1100;
    const answers = Array.from({ length: 700 }, (_, n) => watch.observe(command(), at + n));
    // Ten times fifty a minute.
    expect(answers.findIndex((answer) => answer !== null)).toBeGreaterThan(400);
    expect(answers.at(-1)).toMatchObject({ level: 'FROZEN', rule: 'command-rate' });
  });

  it('need breach reports from two sources within a minute, unless the breach is unambiguous', () => {
    const report = fc.record({
      source: fc.constantFrom('a', 'b', 'c'),
      after: fc.integer({ min: 0, max: 40_000 }),
    });
    fc.assert(
      fc.property(fc.array(report, { maxLength: 20 }), (reports) => {
        const watch = new HaltWatchdog();
        let now = 0;
        let fresh: { at: number; source: string }[] = [];
        for (const { source, after } of reports) {
          now += after;
          fresh = [...fresh.filter(({ at }) => now - at < HALT_RULES.within), { at: now, source }];
          const due = fresh.length >= 3 && new Set(fresh.map((one) => one.source)).size >= 2;
          expect(watch.observe(breach(source), now) !== null).toBe(due);
          if (due) fresh = [];
        }
      }),
      { numRuns: 100, seed: 7 },
    );
    const watch = new HaltWatchdog();
    for (const name of ['unknown-position', 'bad-signature', 'gate-bypass']) {
      expect(watch.observe(breach('a', name, 'venue/x'), 0)).toMatchObject({
        level: 'HALTED',
        scope: 'venue/x',
        rule: name,
      });
    }
  });
});
