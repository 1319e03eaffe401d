/**
 * Archives every execution, and raises an alert for what an officer should see. While the archive
 * is down, trading continues.
 */
import { agent, type Agent } from 'skein/fleet';
import { Alert, Cover, Execution } from '../contracts.ts';
import { tickerOf } from '../identifiers.ts';

/** It can be called twice for one execution; `orderId` tells the copies apart from new ones. */
export type Archive = (execution: Execution) => Promise<void>;

const SLIPPAGE_BPS_MAX = 100;

export function compliance(archive: Archive): Agent {
  return agent(
    'compliance',
    { inputs: [Execution, Cover], outputs: [Alert], maxAttempts: 3 },
    async (event, ctx) => {
      const { orderId: id } = event;
      const symbol = 'ticker' in event ? event.ticker : tickerOf(event.symbol);
      const raise = (severity: 'INFO' | 'WARN', rule: string, description: string): void =>
        ctx.emit(Alert, {
          alert_id: `${id} ${rule}`,
          order_id: id,
          symbol,
          severity,
          rule_id: rule,
          description,
        });
      if ('ratio' in event) {
        return raise(
          'INFO',
          'cover',
          `short sales are to cover ${Math.round(100 * event.ratio)}% of the positions`,
        );
      }

      await ctx.step('archive', () => archive(event));
      if (event.status === 'rejected') raise('WARN', 'rejected', `the venue rejected order ${id}`);
      if (event.slippageBps > SLIPPAGE_BPS_MAX) {
        raise(
          'WARN',
          'slippage',
          `order ${id} slipped by ${Math.round(event.slippageBps)} basis points`,
        );
      }
    },
  );
}
