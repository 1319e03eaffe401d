/** Keeps the books. In each session it first executes the orders decided on the previous close, and then decides the next ones. */
import { agent, type Agent, MessageFailedError } from 'skein/fleet';
import type { UtilityWeights } from 'skein/decide';
import { type Account, afterTrade, OPENING_ACCOUNT, sizeOf } from '../account.ts';
import { Exposure, Order, Reconciliation, type Ticket, TunedTargets, Valuation, type View } from '../contracts.ts';
import { HEDGE_SUFFIX, underlying } from '../hedge.ts';
import { planTrades, proposeTrade, sizer } from '../rebalance.ts';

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
}

const initial: Books = { account: OPENING_ACCOUNT, tracks: [], decidedOn: '', pending: [], sessions: 0 };
/** The hedger is consulted before and after every trade, and otherwise at this interval. */
const HEDGE_REVIEW_SESSIONS = 5;

/** `weights` are those of expected return, variance and trading cost. */
export function portfolio(weights: UtilityWeights): Agent {
  return agent(
    'portfolio',
    { inputs: [TunedTargets], outputs: [Valuation], order: 'all', state: initial },
    async ({ date, views, kelly }, ctx) => {
      const { decidedOn, pending, sessions } = ctx.state;
      const tracks = new Map(ctx.state.tracks.map((track) => [track.symbol, track]));
      let { account } = ctx.state;

      for (const { symbol, side, size, notional, decisionPrice } of pending) {
        const track = tracks.get(underlying(symbol))!;
        const bar = views.find((view) => view.bar.symbol === track.symbol)?.bar;
        if (bar === undefined) continue; // its market is closed, so the order lapses
        if (side === 'SELL' && sizeOf(account, track.symbol) === '0') continue; // the purchase to hedge has failed
        const order = {
          id: `${decidedOn}/${symbol}`,
          side,
          size,
          notional,
          decidedOn,
          decisionPrice,
          date,
          bar: { ...bar, symbol },
        };
        try {
          account = afterTrade(account, await ctx.call(Order, { ...order, newSymbol: !track.traded }));
          tracks.set(track.symbol, { ...track, traded: true });
        } catch (error) {
          // The policy or a person refused the order, or the venue stayed down. It is a dead letter, and the desk continues.
          if (!(error instanceof MessageFailedError)) throw error;
        }
      }

      for (const view of views) tracks.set(view.bar.symbol, observe(tracks.get(view.bar.symbol), view, date));
      if (date.slice(0, 7) !== decidedOn.slice(0, 7)) {
        const held = account.positions.map(({ symbol, size }) => ({
          symbol,
          size,
          pricedOn: tracks.get(underlying(symbol))!.pricedOn,
        }));
        try {
          // The portfolio waits, so that no order changes the venue's account during the comparison.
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
      const equity = positions.reduce((sum, { size, price }) => sum + Number(size) * price, Number(account.cash));
      const holdings = { account, equity, symbols: tracks.size, kelly };
      const proposed = views.flatMap((view) => proposeTrade(view, tracks.get(view.bar.symbol)!.learned, holdings, weights) ?? []);
      const next = planTrades(proposed, Number(account.cash));
      const exposed = [...tracks.values()].flatMap((track) => exposure(track, account, next) ?? []);
      const due = exposed.length > 0 && (pending.length + next.length > 0 || sessions % HEDGE_REVIEW_SESSIONS === 0);
      const hedges = due ? await ctx.call(Exposure, { date, equity, positions: exposed }) : [];

      ctx.setState({
        account,
        tracks: [...tracks.values()],
        decidedOn: date,
        pending: [...next, ...hedges],
        sessions: sessions + 1,
      });
      const trimmed = next.filter((trade) => trade.trimmed).length;
      ctx.emit(Valuation, { date, equity, cash: account.cash, positions, trimmed, kelly });
    },
  );
}

function exposure({ symbol, close, volatility }: Track, account: Account, planned: readonly Ticket[]) {
  const trade = planned.find((ticket) => ticket.symbol === symbol);
  const size = Number(sizeOf(account, symbol)) + Number(trade?.size ?? 0) * (trade?.side === 'SELL' ? -1 : 1);
  const hedge = sizeOf(account, symbol + HEDGE_SUFFIX);
  return size === 0 && hedge === '0' ? null : { symbol, size, hedge, price: close, volatility };
}

/** The sizer learns from the returns that followed a long signal. */
function observe(before: Track | undefined, { bar: { symbol, close }, long, change, volatility }: View, pricedOn: string): Track {
  if (before === undefined) return { symbol, close, pricedOn, volatility, long, traded: false, learned: sizer.initial };
  const learned = before.long ? sizer.learn(before.learned, change) : before.learned;
  return { ...before, close, pricedOn, volatility, long, learned };
}
