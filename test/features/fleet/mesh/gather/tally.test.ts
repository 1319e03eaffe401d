import { describe, expect, it } from 'vitest';
import {
  amountToCount,
  Tally,
  type TallyRule,
} from '../../../../../src/features/fleet/mesh/gather/tally.ts';
import { seededRandom } from '../../../../../src/core/kernel/index.ts';

/**
 * Plays a gather in virtual time. `reply` gives each call's latency and key, and undefined for a
 * failure.
 */
function play(rule: TallyRule, reply: () => { ms: number; key: string | null | undefined }) {
  const tally = new Tally(rule);
  const call = (member: number, now: number) => {
    const { ms, key } = reply();
    return { member, at: now + ms, key };
  };
  const byTime = (a: { at: number }, b: { at: number }) => b.at - a.at;
  const open = Array.from({ length: rule.invited }, (_, member) => call(member, 0)).toSorted(
    byTime,
  );
  const keys = new Map<number, string | null | undefined>();
  const verdicts: { verdict: Tally['verdict']; best: number; waiting: number }[] = [];
  let now = 0;
  while (tally.verdict === null) {
    if (tally.hedgeAt !== null && tally.hedgeAt <= open.at(-1)!.at) {
      now = tally.hedgeAt;
      open.push(...tally.hedge().map((member) => call(member, now)));
      open.sort(byTime);
      continue;
    }
    const { member, at, key } = open.pop()!;
    now = at;
    if (keys.has(member)) continue;
    if (key === undefined) tally.failed(member, now);
    else tally.answered(member, key, now);
    if (key !== undefined || !open.some((one) => one.member === member)) keys.set(member, key);
    const agreeing = (one: string) => [...keys.values()].filter((other) => other === one).length;
    const best = rule.invited > 100 ? 0 : Math.max(agreeing('yes'), agreeing('no'));
    verdicts.push({ verdict: tally.verdict, best, waiting: rule.invited - keys.size });
  }
  return { tally, now, verdicts };
}

describe('the tally of a gather', () => {
  it('converts every whole-percent quorum into the exact number of answers needed', () => {
    for (let percent = 1; percent <= 100; percent++) {
      for (const invited of [1, 7, 100, 3000]) {
        expect(amountToCount(percent / 100, invited)).toBe(Math.ceil((percent * invited) / 100));
      }
    }
  });

  it('declares a quorum reached or impossible exactly when a full recount would, and stays within the limit on hedged calls', () => {
    const ends = new Set<unknown>();
    for (let seed = 0; seed < 300; seed++) {
      const random = seededRandom(`gather ${seed}`);
      const invited = 1 + random.below(12);
      const [needed, hedgeBudget, waitsForAll] = [
        1 + random.below(invited),
        random.below(4),
        random.below(4) === 0,
      ];
      const rule = {
        invited,
        needed,
        waitsForAll,
        hedgeBudget,
        hedgeAfterMs: [undefined, 20][random.below(2)],
      };
      const keys = ['yes', 'yes', 'yes', 'no', null, undefined];
      const { tally, verdicts } = play(rule, () => ({
        ms: random.below(100),
        key: keys[random.below(keys.length)],
      }));
      for (const { verdict, best, waiting } of verdicts) {
        const isOver = waitsForAll ? waiting === 0 : best + waiting < needed;
        expect(verdict, `seed ${seed}`).toBe(
          best >= needed ? 'quorum' : isOver ? 'impossible' : null,
        );
      }
      expect(tally.hedges).toBeLessThanOrEqual(hedgeBudget);
      ends.add(`${tally.verdict} ${tally.hedges > 0}`);
    }
    expect(ends.size).toBe(4);
  });

  it('cuts tail latency by hedging, and does not hedge members of similar speed', () => {
    const rule = {
      invited: 1000,
      needed: 990,
      waitsForAll: false,
      hedgeBudget: 100,
      hedgeAfterMs: undefined,
    };
    const pareto = (hedgeBudget: number) => {
      const random = seededRandom('tail');
      return play({ ...rule, hedgeBudget }, () => ({
        ms: 100 / ((1 + random.below(1e6)) / 1e6) ** (1 / 1.5),
        key: 'yes',
      })).now;
    };
    expect(pareto(100)).toBeLessThan(0.7 * pareto(0));
    const random = seededRandom('even');
    expect(play(rule, () => ({ ms: 100 + random.below(50), key: 'yes' })).tally.hedges).toBe(0);
  });
});
