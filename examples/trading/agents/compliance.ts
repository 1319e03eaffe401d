/** Archives every execution, and flags what an officer should see. While the archive is down, trading continues. */
import { agent, type Agent } from 'skein/fleet';
import { Cover, Execution, Finding } from '../contracts.ts';

/** It can be called twice for one execution; `orderId` tells the copies apart from new ones. */
export type Archive = (execution: Execution) => Promise<void>;

const SLIPPAGE_BPS_MAX = 100;

export function compliance(archive: Archive): Agent {
  return agent('compliance', { inputs: [Execution, Cover], outputs: [Finding], maxAttempts: 3 }, async (event, ctx) => {
    const flag = (severity: Finding['severity'], text: string): void => ctx.emit(Finding, { date: event.date, severity, text });
    if ('ratio' in event) return flag('notice', `short sales are to cover ${Math.round(100 * event.ratio)}% of the positions`);
    await ctx.step('archive', () => archive(event));
    if (event.status === 'rejected') flag('warning', `the venue rejected order ${event.orderId}`);
    if (event.slippageBps > SLIPPAGE_BPS_MAX) {
      flag('warning', `order ${event.orderId} slipped by ${Math.round(event.slippageBps)} basis points`);
    }
  });
}
