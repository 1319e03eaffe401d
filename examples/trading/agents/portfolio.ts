/** Keeps the books. In each session it first executes the orders decided on the previous close, and then decides the next ones. */
import { agent, type Agent, MessageFailedError } from 'skein/fleet';
import type { UtilityWeights } from 'skein/decide';
import { type Account, afterTrade, OPENING_ACCOUNT } from '../account.ts';
import { Order, Targets, Valuation, type View } from '../contracts.ts';
import { planTrades, proposeTrade, sizer, type Trade } from '../rebalance.ts';

interface Track {
  readonly symbol: string;
  readonly close: number;
  readonly long: boolean;
  readonly traded: boolean;
  readonly learned: typeof sizer.initial;
}

interface Books {
  readonly account: Account;
  readonly tracks: readonly Track[];
  readonly decidedOn: string;
  readonly pending: readonly Trade[];
}

const initial: Books = { account: OPENING_ACCOUNT, tracks: [], decidedOn: '', pending: [] };

/** `weights` are those of expected return, variance and trading cost. */
export function portfolio(weights: UtilityWeights): Agent {
  return agent(
    'portfolio',
    { inputs: [Targets], outputs: [Valuation], order: 'all', state: initial },
    async ({ date, views }, ctx) => {
      const { decidedOn, pending } = ctx.state;
      const tracks = new Map(ctx.state.tracks.map((track) => [track.symbol, track]));
      let { account } = ctx.state;

      for (const { symbol, side, size, notional, decisionPrice } of pending) {
        const [bar, track] = [views.find((view) => view.bar.symbol === symbol)?.bar, tracks.get(symbol)!];
        if (bar === undefined) continue; // its market is closed, so the order lapses
        const order = { id: `${decidedOn}/${symbol}`, side, size, notional, decidedOn, decisionPrice, date, bar };
        try {
          // oxlint-disable-next-line no-await-in-loop -- a sale pays for the purchase after it
          account = afterTrade(account, await ctx.call(Order, { ...order, newSymbol: !track.traded }));
          tracks.set(symbol, { ...track, traded: true });
        } catch (error) {
          // The policy or a person refused the order, or the venue stayed down. It is a dead letter, and the desk continues.
          if (!(error instanceof MessageFailedError)) throw error;
        }
      }

      for (const view of views) tracks.set(view.bar.symbol, observe(tracks.get(view.bar.symbol), view));
      const positions = account.positions.map(({ symbol, size }) => ({ symbol, size, price: tracks.get(symbol)!.close }));
      const equity = positions.reduce((sum, { size, price }) => sum + Number(size) * price, Number(account.cash));
      const holdings = { account, equity, symbols: tracks.size };
      const proposed = views.flatMap((view) => proposeTrade(view, tracks.get(view.bar.symbol)!.learned, holdings, weights) ?? []);
      const next = planTrades(proposed, Number(account.cash));

      ctx.setState({ account, tracks: [...tracks.values()], decidedOn: date, pending: next });
      ctx.emit(Valuation, { date, equity, cash: account.cash, positions, trimmed: next.filter(({ trimmed }) => trimmed).length });
    },
  );
}

/** The sizer learns from the returns that followed a long signal. */
function observe(before: Track | undefined, { bar: { symbol, close }, long, change }: View): Track {
  if (before === undefined) return { symbol, close, long, traded: false, learned: sizer.initial };
  return { ...before, close, long, learned: before.long ? sizer.learn(before.learned, change) : before.learned };
}
