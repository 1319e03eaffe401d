/**
 * Turns targets into orders: a Kelly sizer proposes each position, a utility decides whether to
 * trade, and A* finds the cash.
 */
import { aStar, kellySizer, rankOffers, type UtilityWeights } from 'skein/decide';
import { type Account, sizeOf } from './account.ts';
import type { Ticket, View } from './contracts.ts';
import { toDecimal } from './decimal.ts';
import { COMMISSION, HALF_SPREAD } from './paper-venue.ts';

/** The policy denies a larger purchase, whatever this code computes. */
export const PURCHASE_MAX = 2_000_000;

export const DEFAULT_KELLY = 0.5;
const INVESTED_MAX = 0.98;

/**
 * Sizes are shares of the equity. Whatever it learns, the portfolio never borrows and never sells
 * short.
 */
export const sizer = kellySizer({
  min: 0,
  max: INVESTED_MAX,
  fraction: DEFAULT_KELLY,
  halfLife: 500,
});

const HORIZON_SESSIONS = 20;
/** A position may grow past its bound by this factor before it has to be cut. */
const DRIFT_MAX = 1.25;
/** Smaller trades than this share of a symbol's bound are not worth an order. */
const TRADE_MIN = 0.05;

export interface Trade extends Ticket {
  /** Whether a limit made it smaller than the sizer wanted. */
  readonly trimmed: boolean;
  /** False for a sale that is made only if a purchase needs the cash. */
  readonly wanted: boolean;
}

export interface Holdings {
  readonly account: Account;
  readonly equity: number;
  /** How many symbols share the equity. */
  readonly symbols: number;
  /** The fraction of the Kelly size to hold. */
  readonly kelly?: number;
}

/** The share of the equity to hold in one symbol. No Kelly fraction takes it past the bound. */
export function targetShare(
  learned: typeof sizer.initial,
  {
    long,
    symbols,
    kelly,
  }: { readonly long: boolean; readonly symbols: number; readonly kelly: number },
): ReturnType<typeof sizer.size> {
  return sizer.size(learned, {
    capital: kelly / DEFAULT_KELLY / symbols,
    max: long ? INVESTED_MAX / symbols : 0,
  });
}

/** The trade that takes one symbol to its target, or null if it is there. */
export function proposeTrade(
  { bar, long, volatility }: View,
  learned: typeof sizer.initial,
  { account, equity, symbols, kelly = DEFAULT_KELLY }: Holdings,
  weights: UtilityWeights,
): Trade | null {
  const bound = INVESTED_MAX / symbols;
  const held = sizeOf(account, bar.symbol);
  const current = (Number(held) * bar.close) / equity;
  const { size: target, wanted: unbounded } = targetShare(learned, { long, symbols, kelly });
  if (target === 0 ? held === '0' : Math.abs(target - current) < TRADE_MIN * bound) return null;
  const offers = [current, target].map((share) => ({
    share,
    reward: share * symbols * learned.mean * HORIZON_SESSIONS,
    risk: (share * symbols * volatility) ** 2 * HORIZON_SESSIONS,
    cost: Math.abs(share - current) * symbols * (HALF_SPREAD + COMMISSION),
  }));
  const wanted =
    !long || current > DRIFT_MAX * bound || rankOffers(offers, weights)[0]?.offer.share === target;
  const side = target > current ? 'BUY' : 'SELL';
  const needed = Math.abs(target - current) * equity;
  const notional = side === 'BUY' ? Math.min(needed, PURCHASE_MAX) : needed;
  const size = target === 0 ? held : toDecimal(notional / bar.close);
  if (size === '0' || (side === 'BUY' && !wanted)) return null;
  const trimmed = side === 'BUY' && (unbounded > target || needed > notional);
  return { symbol: bar.symbol, side, size, notional, decisionPrice: bar.close, trimmed, wanted };
}

/**
 * The wanted trades, and the smallest turnover of further sales that pays for them, in an order
 * that never overdraws the cash.
 */
export function planTrades(proposed: readonly Trade[], cash: number): readonly Trade[] {
  const trades = [
    ...proposed.filter(({ side }) => side === 'SELL'),
    ...proposed.filter(({ side }) => side === 'BUY'),
  ];
  const plan = aStar({
    start: { next: 0, cash },
    isGoal: ({ next }) => next === trades.length,
    *next(state) {
      const trade = trades[state.next]!;
      const left = state.cash + (trade.side === 'SELL' ? trade.notional : -trade.notional);
      if (!trade.wanted) yield { action: [], state: { ...state, next: state.next + 1 }, cost: 0 };
      if (left >= 0) {
        yield {
          action: [trade],
          state: { next: state.next + 1, cash: left },
          cost: trade.wanted ? 0 : trade.notional,
        };
      }
    },
    // Further sales must at least cover what the wanted trades lack.
    heuristic(state) {
      const rest = trades.slice(state.next).filter(({ wanted }) => wanted);
      return Math.max(
        0,
        rest.reduce((sum, { side, notional }) => sum + (side === 'BUY' ? notional : -notional), 0) -
          state.cash,
      );
    },
    maxStates: 5_000,
  });
  // Without a plan, every sale is made and the venue cuts the purchases to the cash.
  return plan.found ? plan.actions.flat() : trades;
}
