/**
 * The only agent that places orders at the venue. It refuses an order that the policy gate has not
 * signed. A repeated request has the same id, so each order is placed once.
 */
import { approvalKey, type trading, verifyApproval } from 'skein';
import { agent, type Agent, NonRetryableError } from 'skein/fleet';
import { type Bar, Execution, Fill, RoutedOrder } from '../contracts.ts';
import { toDecimal } from '../decimal.ts';
import { HEDGE_SUFFIX, isHedge } from '../hedge.ts';
import { tickerOf } from '../identifiers.ts';
import { slippageBps } from '../statistics.ts';
import type { Venue } from '../venue.ts';

/** `size` is negative for a short position, and `cost` is its average price. */
interface Position {
  readonly symbol: string;
  readonly size: number;
  readonly cost: number;
}

const initial: readonly Position[] = [];

export function execution(venue: Venue): Agent {
  return agent(
    'execution',
    {
      offers: [RoutedOrder],
      outputs: [Execution, Fill],
      order: 'all',
      state: initial,
      maxAttempts: 10,
      scopes: ['venue/paper'],
    },
    async ({ route, order: { date, decidedOn, decisionPrice, bar }, timing }, ctx) => {
      const { order_id: id, side, size } = route;
      const { symbol } = bar;
      if (!verifyApproval(route, await approvalKey(ctx)) || route.symbol !== tickerOf(symbol)) {
        throw new NonRetryableError(`the policy gate has not approved order ${id}`);
      }

      // A crash can interrupt the step after the venue has filled the order. The repeated call has
      // the same id, and places nothing.
      const { latencyMs, ...report } = await ctx.step('submit', async ({ signal }) => {
        const sentAt = performance.now();
        const answer = await venue.submit(
          { clientOrderId: id, symbol, side, size, timing, bar },
          signal,
        );
        return { ...answer, latencyMs: Math.round(performance.now() - sentAt) };
      });
      const slippage =
        report.status === 'rejected' ? 0 : slippageBps(side, decisionPrice, report.price);
      const policyHash = route.approval.policy_hash;
      const executed = {
        ...report,
        orderId: id,
        date,
        decidedOn,
        symbol,
        side,
        timing,
        slippageBps: slippage,
        policyHash,
      };
      ctx.emit(Execution, executed);
      if (report.status === 'rejected') return executed;

      const before = ctx.state.find((position) => position.symbol === symbol) ?? {
        symbol,
        size: 0,
        cost: 0,
      };
      const { position, pnl } = attribute(before, executed, bar);
      ctx.setState([...ctx.state.filter((other) => other !== before), position]);
      ctx.emit(Fill, toFill(executed, pnl, latencyMs));
      return executed;
    },
  );
}

/** What closes a position realises a profit. What opens one is valued at the session's close. */
function attribute(before: Position, { side, size, price, fee }: Execution, { close }: Bar) {
  const traded = side === 'BUY' ? Number(size) : -Number(size);
  const closed =
    traded * before.size < 0
      ? Math.sign(before.size) * Math.min(Math.abs(traded), Math.abs(before.size))
      : 0;
  const opened = traded + closed;
  const kept = before.size - closed;
  const cost = kept + opened === 0 ? 0 : (kept * before.cost + opened * price) / (kept + opened);

  return {
    position: { ...before, size: kept + opened, cost },
    pnl: {
      realised: toDecimal(closed * (price - before.cost), 2),
      unrealised: toDecimal(opened * (close - price), 2),
      fees: fee,
    },
  };
}

function toFill(executed: Execution, pnl: trading.Fill['pnl'], latencyMs: number): trading.Fill {
  const { orderId, symbol, side, size } = executed;
  const offset = {
    symbol: tickerOf(symbol + HEDGE_SUFFIX),
    side: side === 'BUY' ? 'SELL' : 'BUY',
    size,
  } as const;
  return {
    fill_id: orderId,
    order_id: orderId,
    symbol: tickerOf(symbol),
    side,
    filled_size: size,
    price: toDecimal(executed.price),
    venue: 'paper',
    latency_ms: latencyMs,
    pnl,
    hedge_hints: isHedge(symbol) ? [] : [{ ...offset, reason_code: 'offset' }],
    slippage_bps: toDecimal(executed.slippageBps),
  };
}
