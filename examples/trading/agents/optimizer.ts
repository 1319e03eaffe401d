/**
 * Chooses the portfolio's Kelly fraction by walk-forward optimization. It keeps a shadow account
 * for each candidate, and at the start of each quarter selects the one that has grown most after
 * costs. The portfolio consults it for every session in date order, so a choice cannot depend on a
 * later price.
 */
import { agent } from 'skein/fleet';
import { Targets } from '../contracts.ts';
import { COMMISSION, HALF_SPREAD } from '../paper-venue.ts';
import { DEFAULT_KELLY, sizer, targetShare } from '../rebalance.ts';

/** The first wins a tie. */
const CANDIDATES = [DEFAULT_KELLY, 0.25, 1];
/** A session's weight halves in about two years. */
const DECAY = 0.9986;

interface Shadow {
  readonly long: boolean;
  readonly learned: typeof sizer.initial;
  /** The symbol's share of each candidate's equity, as decided on its last close. */
  readonly shares: readonly number[];
}

interface Trial {
  readonly quarter: string;
  readonly kelly: number;
  /** Each candidate's logarithmic growth. */
  readonly growth: readonly number[];
  readonly shadows: readonly (readonly [symbol: string, shadow: Shadow])[];
}

const zeros = CANDIDATES.map(() => 0);
const initial: Trial = { quarter: '', kelly: DEFAULT_KELLY, growth: zeros, shadows: [] };

export const optimizer = agent(
  'optimizer',
  { offers: [Targets], order: 'all', state: initial },
  ({ date, views }, { state, setState }) => {
    const shadows = new Map(state.shadows);
    const symbols = new Set([...shadows.keys(), ...views.map(({ bar }) => bar.symbol)]).size;
    let growth = state.growth.map((past) => DECAY * past);
    for (const { bar, long, change } of views) {
      const before = shadows.get(bar.symbol) ?? {
        long: false,
        learned: sizer.initial,
        shares: zeros,
      };
      const learned = before.long ? sizer.learn(before.learned, change) : before.learned;
      const shares = CANDIDATES.map((kelly) => targetShare(learned, { long, symbols, kelly }).size);
      growth = growth.map(
        (sum, index) => sum + netGrowth(before.shares[index]!, change, shares[index]!),
      );
      shadows.set(bar.symbol, { long, learned, shares });
    }
    const quarter = `${date.slice(0, 4)}-Q${Math.ceil(Number(date.slice(5, 7)) / 3)}`;
    const kelly =
      quarter === state.quarter ? state.kelly : CANDIDATES[growth.indexOf(Math.max(...growth))]!;
    setState({ quarter, kelly, growth, shadows: [...shadows] });
    return kelly;
  },
);

/**
 * Only the share that was held before the session earns its return. Moving to the next share costs
 * spread and commission.
 */
function netGrowth(held: number, change: number, next: number): number {
  return Math.log1p(held * change - Math.abs(next - held) * (HALF_SPREAD + COMMISSION));
}
