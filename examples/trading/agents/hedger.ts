/**
 * Sells hedges short when the positions are too volatile, and buys them back when the positions
 * shrink or calm down. It reports each fill of a hedge to compliance, with the reason for it.
 */
import { agent, defineFlag } from 'skein/fleet';
import { Cover, Exposure, Fill, type Ticket } from '../contracts.ts';
import { toDecimal } from '../decimal.ts';
import { HEDGE_SUFFIX } from '../hedge.ts';
import { isHedgeTicker } from '../identifiers.ts';
import { PURCHASE_MAX } from '../rebalance.ts';

export const Hedging = defineFlag('hedging', {
  default: true,
  description: 'Hedge volatile positions',
});

/** The target for the standard deviation of one session's profit, as a share of the equity. */
const VOLATILITY_MAX = 0.0075;
/** A hedge that is within this share of the position of its target is not worth an order. */
const TOLERANCE = 0.1;

/** Why the last hedges were decided. */
const initial = { risk: 0, ratio: 0 };
const options = {
  inputs: [Fill],
  offers: [Exposure],
  outputs: [Cover],
  order: 'all',
  state: initial,
} as const;

export const hedger = agent('hedger', options, async (event, ctx) => {
  if ('fill_id' in event) {
    if (isHedgeTicker(event.symbol)) {
      ctx.emit(Cover, { orderId: event.order_id, ticker: event.symbol, ...ctx.state });
    }
    return [];
  }

  const { equity, positions } = event;
  // Adding the risks assumes that all symbols fall together, as they do when a hedge matters.
  const risk =
    positions.reduce((sum, { size, price, volatility }) => sum + size * price * volatility, 0) /
    equity;
  const ratio = risk > VOLATILITY_MAX && (await ctx.flag(Hedging)) ? 1 - VOLATILITY_MAX / risk : 0;
  const tickets = positions.flatMap(({ symbol, size: held, hedge, price }): Ticket[] => {
    const target = -ratio * held;
    const change = Math.min(target - Number(hedge), (PURCHASE_MAX - 1) / price);
    const size = change === -Number(hedge) ? hedge.replace('-', '') : toDecimal(Math.abs(change));
    if (size === '0' || (target !== 0 && Math.abs(target - Number(hedge)) < TOLERANCE * held)) {
      return [];
    }
    const side = change > 0 ? 'BUY' : 'SELL';
    return [
      {
        symbol: symbol + HEDGE_SUFFIX,
        side,
        size,
        notional: Number(size) * price,
        decisionPrice: price,
      },
    ];
  });

  if (tickets.length > 0) ctx.setState({ risk, ratio });
  return tickets;
});
