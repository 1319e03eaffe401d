/**
 * Turns what the risk agent has left of an allocation into an order with true figures, and submits
 * that to the policy gate.
 */
import { PENDING_APPROVAL } from 'skein';
import { agent, NonRetryableError } from 'skein/fleet';
import { FindOrder, RiskContext, Route } from '../contracts.ts';
import { parseDecimal, toDecimal } from '../decimal.ts';

export const policyGuard = agent(
  'policy-guard',
  { offers: [RiskContext], outputs: [Route] },
  async (context, ctx) => {
    for (const { allocation_id: id, symbol, after, reason_code: reason } of context.trims) {
      if (parseDecimal(after) === 0n) {
        throw new NonRetryableError(`the risk agent has stopped order ${id}: ${reason}`);
      }
      const order = await ctx.call(FindOrder, { id });
      if (order === null) throw new NonRetryableError(`order ${id} is not open`);

      const size = after.replace('-', '');
      const side = after === size ? 'BUY' : 'SELL';
      const worth = Number(size) * order.decisionPrice;
      if (worth > order.notional * 1.000_001) {
        throw new NonRetryableError(
          `order ${id} declares a notional of ${order.notional}, but is worth ${worth}`,
        );
      }
      if (side !== order.side) {
        throw new NonRetryableError(`order ${id} declares another side than its allocation`);
      }
      if (order.date <= order.decidedOn) {
        throw new NonRetryableError(`order ${id} would trade on prices that it already knows`);
      }

      ctx.emit(Route, {
        order_id: id,
        symbol,
        side,
        size,
        notional: toDecimal(worth, 2),
        daily_drawdown_pct: context.daily_drawdown_pct,
        time_in_force: 'DAY',
        routing_plan: [{ venue: 'paper', weight: '1' }],
        approval: PENDING_APPROVAL,
      });
    }
  },
);
