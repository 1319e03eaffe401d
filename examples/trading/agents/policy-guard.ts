/** Receives the orders that the Cedar policy has allowed, checks the figures that the policy relied on, and stamps them with its hash. */
import { createHash } from 'node:crypto';
import { agent, type Agent, NonRetryableError } from 'skein/fleet';
import { ClearedOrder, Order } from '../contracts.ts';

export function policyGuard(policy: string): Agent {
  const policyHash = createHash('sha256').update(policy).digest('hex');
  return agent('policy-guard', { offers: [Order] }, async (order, ctx) => {
    const worth = Number(order.size) * order.decisionPrice;
    if (worth <= 0 || worth > order.notional * 1.000_001) {
      throw new NonRetryableError(`order ${order.id} declares a notional of ${order.notional}, but is worth ${worth}`);
    }
    if (order.date <= order.decidedOn) {
      throw new NonRetryableError(`order ${order.id} would trade on prices that it already knows`);
    }
    return ctx.call(ClearedOrder, { order, policyHash });
  });
}
