/** A fleet whose tools pay and refund, for the fixture of release 0.5.0. */
import { currentStep } from 'skein/ai-sdk';
import { agent, defineContract, fleet, Type } from 'skein/fleet';
import { SDKS } from './sdks.ts';

export const Ask = defineContract('ask', Type.String(), { result: Type.Unknown() });

/**
 * In the agent `desk`, each SDK calls a tool that is a step and one that is none. Both call `pay`
 * with their step. The chat `support` calls `refund` once a person has approved that.
 */
export function defineShop(url, { pay, refund }) {
  const desk = agent('desk', { offers: [Ask] }, (prompt, ctx) => {
    const tools = {
      debit: { execute: () => pay(currentStep()) },
      credit: { execute: () => ctx.step('pay', pay) },
    };
    return Promise.all(
      SDKS.map(({ ask }) => ask(ctx, url, tools, prompt, { toolSteps: { credit: false } })),
    );
  });
  const support = SDKS[0].chatAgent(url, { refund: { needsApproval: true, execute: refund } });
  return { support, shop: fleet({ name: 'shop', agents: [desk, support] }) };
}
