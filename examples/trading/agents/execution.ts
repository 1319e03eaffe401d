/** The only agent that places orders at the venue. A repeated request has the same id, so each order is placed once. */
import { agent, type Agent } from 'skein/fleet';
import { Execution, RoutedOrder } from '../contracts.ts';
import { slippageBps } from '../statistics.ts';
import type { Venue } from '../venue.ts';

export function execution(venue: Venue): Agent {
  return agent(
    'execution',
    { offers: [RoutedOrder], outputs: [Execution], order: 'all', maxAttempts: 10, scopes: ['venue/paper'] },
    async ({ order: { id, side, size, date, decidedOn, decisionPrice, bar }, timing, policyHash }, ctx) => {
      const { symbol } = bar;
      // A crash can interrupt the step after the venue has filled the order. The repeated call has the same id, and places nothing.
      const report = await ctx.step('submit', ({ signal }) =>
        venue.submit({ clientOrderId: id, symbol, side, size, timing, bar }, signal),
      );
      const slippage = report.status === 'rejected' ? 0 : slippageBps(side, decisionPrice, report.price);
      const executed = { ...report, orderId: id, date, decidedOn, symbol, side, timing, slippageBps: slippage, policyHash };
      ctx.emit(Execution, executed);
      return executed;
    },
  );
}
