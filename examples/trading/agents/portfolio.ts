/**
 * Keeps the books. In each session it first executes the orders decided on the previous close, and
 * then decides the next ones.
 */
import type { trading } from 'skein';
import { agent, type Agent, type AgentContext, MessageFailedError } from 'skein/fleet';
import type { UtilityWeights } from 'skein/decide';
import { type Account, afterTrade, OPENING_ACCOUNT, sizeOf } from '../account.ts';
import {
  Allocate,
  CloseOrder,
  type Execution,
  Exposure,
  Opportunity,
  Order,
  Quotes,
  Reconciliation,
  Route,
  Targets,
  type Ticket,
  Valuation,
  type View,
} from '../contracts.ts';
import { formatDecimal, parseDecimal, toDecimal } from '../decimal.ts';
import { HEDGE_SUFFIX, isHedge, underlying } from '../hedge.ts';
import { orderId, settledSignal, tickerOf } from '../identifiers.ts';
import { planTrades, proposeTrade, sizer } from '../rebalance.ts';
import { valueAtRisk } from './risk.ts';

interface Track {
  readonly symbol: string;
  readonly close: number;
  readonly pricedOn: string;
  readonly volatility: number;
  readonly long: boolean;
  readonly traded: boolean;
  readonly learned: typeof sizer.initial;
}

interface Books {
  readonly account: Account;
  readonly tracks: readonly Track[];
  readonly decidedOn: string;
  readonly pending: readonly Ticket[];
  readonly sessions: number;
  /** The tickers whose last opportunity says to hold them. */
  readonly longs: readonly string[];
}

const initial: Books = {
  account: OPENING_ACCOUNT,
  tracks: [],
  decidedOn: '',
  pending: [],
  sessions: 0,
  longs: [],
};
/** The hedger is consulted before and after every trade, and otherwise at this interval. */
const HEDGE_REVIEW_SESSIONS = 5;

/** `weights` are those of expected return, variance and trading cost. */
export function portfolio(weights: UtilityWeights): Agent {
  return agent(
    'portfolio',
    { inputs: [Opportunity, Quotes], outputs: [Valuation], order: 'all', state: initial },
    async (event, ctx) => {
      const { decidedOn, pending, sessions, longs } = ctx.state;
      if ('signal_id' in event) {
        const others = longs.filter((ticker) => ticker !== event.symbol);
        return ctx.setState({
          ...ctx.state,
          longs: Number(event.score) > 0 ? [...others, event.symbol] : others,
        });
      }

      const { date } = event;
      const views = event.quotes.map((quote) => ({
        ...quote,
        long: longs.includes(tickerOf(quote.bar.symbol)),
      }));
      const tracks = new Map(ctx.state.tracks.map((track) => [track.symbol, track]));
      let { account } = ctx.state;

      for (const { symbol, side, size, notional, decisionPrice } of pending) {
        const track = tracks.get(underlying(symbol))!;
        const bar = views.find((view) => view.bar.symbol === track.symbol)?.bar;
        if (bar === undefined) continue; // its market is closed, so the order lapses
        // The purchase to hedge has failed.
        if (side === 'SELL' && sizeOf(account, track.symbol) === '0') continue;

        const terms = {
          id: orderId(decidedOn, symbol),
          side,
          size,
          notional,
          decidedOn,
          decisionPrice,
        };
        const order = { ...terms, date, bar: { ...bar, symbol }, newSymbol: !track.traded };
        const executed = await placeOrder(ctx, order, allocation(order, account, tracks));
        if (executed === null) continue;
        account = afterTrade(account, executed);
        tracks.set(track.symbol, { ...track, traded: true });
      }

      const kelly = await ctx.call(Targets, { date, views });
      for (const view of views) {
        tracks.set(view.bar.symbol, observe(tracks.get(view.bar.symbol), view, date));
      }
      if (date.slice(0, 7) !== decidedOn.slice(0, 7)) {
        const held = account.positions.map(({ symbol, size }) => ({
          symbol,
          size,
          pricedOn: tracks.get(underlying(symbol))!.pricedOn,
        }));
        try {
          // The portfolio waits, so that no order changes the venue's account during the
          // comparison.
          await ctx.call(Reconciliation, { date, cash: account.cash, positions: held });
        } catch (error) {
          if (!(error instanceof MessageFailedError)) throw error;
        }
      }
      const positions = account.positions.map(({ symbol, size }) => ({
        symbol,
        size,
        price: tracks.get(underlying(symbol))!.close,
      }));
      const equity = positions.reduce(
        (sum, { size, price }) => sum + Number(size) * price,
        Number(account.cash),
      );
      const holdings = { account, equity, symbols: tracks.size, kelly };
      const proposed = views.flatMap(
        (view) => proposeTrade(view, tracks.get(view.bar.symbol)!.learned, holdings, weights) ?? [],
      );
      const next = planTrades(proposed, Number(account.cash));
      const exposed = [...tracks.values()].flatMap((track) => exposure(track, account, next) ?? []);
      const due =
        exposed.length > 0 &&
        (pending.length + next.length > 0 || sessions % HEDGE_REVIEW_SESSIONS === 0);
      const hedges = due ? await ctx.call(Exposure, { date, equity, positions: exposed }) : [];

      ctx.setState({
        account,
        tracks: [...tracks.values()],
        decidedOn: date,
        pending: [...next, ...hedges],
        sessions: sessions + 1,
        longs,
      });
      const trimmed = next.filter((trade) => trade.trimmed).length;
      ctx.emit(Valuation, { date, equity, cash: account.cash, positions, trimmed, kelly });
    },
  );
}

/**
 * Sends an order down the chain of agents, and waits for its execution. Returns null if it was
 * refused or has expired.
 */
async function placeOrder(
  ctx: Pick<AgentContext, 'call' | 'waitForSignal'>,
  order: Order,
  allocated: trading.Allocate,
): Promise<Execution | null> {
  try {
    await ctx.call(Order, order);
    await ctx.call(Allocate, allocated);
    // The chain goes on through the policy gate, from which no result returns.
    await ctx.waitForSignal(settledSignal(order.id), { timeoutMs: Route.ttlMax });
  } catch (error) {
    // The policy, a person or the risk agent refused the order. It is a dead letter, and the desk
    // continues.
    if (!(error instanceof MessageFailedError)) throw error;
  }

  return ctx.call(CloseOrder, { id: order.id });
}

function allocation(
  order: Order,
  account: Account,
  tracks: ReadonlyMap<string, Track>,
): trading.Allocate {
  const { symbol } = order.bar;
  const current = sizeOf(account, symbol);
  const target = formatDecimal(
    parseDecimal(current) + (order.side === 'BUY' ? 1n : -1n) * parseDecimal(order.size),
  );
  const worth = (size: string): string => toDecimal(Number(size) * order.decisionPrice, 2);
  const { volatility, learned } = tracks.get(underlying(symbol))!;
  const deviation = account.positions.reduce((sum, position) => {
    const track = tracks.get(underlying(position.symbol))!;
    return sum + Number(position.size) * track.close * track.volatility;
  }, 0);

  return {
    allocation_id: order.id,
    symbol: tickerOf(symbol),
    target_size: target,
    current_size: current,
    exposure_deltas: [{ symbol: tickerOf(symbol), before: worth(current), after: worth(target) }],
    reason_codes: [isHedge(symbol) ? 'hedge' : 'rebalance'],
    confidence: toDecimal(Math.tanh(Math.abs(learned.mean) / (volatility || 1))),
    risk_score: toDecimal(Math.min(1, volatility)),
    constraints: { var: valueAtRisk(Math.abs(deviation)) },
  };
}

function exposure(
  { symbol, close, volatility }: Track,
  account: Account,
  planned: readonly Ticket[],
) {
  const trade = planned.find((ticket) => ticket.symbol === symbol);
  const size =
    Number(sizeOf(account, symbol)) + Number(trade?.size ?? 0) * (trade?.side === 'SELL' ? -1 : 1);
  const hedge = sizeOf(account, symbol + HEDGE_SUFFIX);
  return size === 0 && hedge === '0' ? null : { symbol, size, hedge, price: close, volatility };
}

/** The sizer learns from the returns that followed a long signal. */
function observe(
  before: Track | undefined,
  { bar: { symbol, close }, long, change, volatility }: View,
  pricedOn: string,
): Track {
  if (before === undefined) {
    return { symbol, close, pricedOn, volatility, long, traded: false, learned: sizer.initial };
  }
  const learned = before.long ? sizer.learn(before.learned, change) : before.learned;
  return { ...before, close, pricedOn, volatility, long, learned };
}
