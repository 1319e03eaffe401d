// A support chat with memory and a tool that needs approval, and an agent that takes orders.
import { agent, defineContract, fleet, Type } from 'skein/fleet';
import { modelServer, shop } from '../../features/fleet/llm/model-server.ts';

export const Order = defineContract(
  'order',
  Type.Object({ from: Type.String(), contact: Type.Unknown() }),
  { user: 'from' },
);
const Forward = defineContract('forward', Type.Object({ copy: Type.Unknown() }));
export const Recall = defineContract(
  'recall',
  Type.Object({ from: Type.String(), text: Type.String() }),
  { user: 'from' },
);

const isExtraction = (body) => JSON.stringify(body.messages[0]).includes('lasting facts');

/**
 * The model learns the text after "Remember: ". `prompts` returns the requests of the chat itself.
 */
export async function chatDesk(sdk, options = {}) {
  const extract = (body) => {
    const text = /user: Remember: ([\w ]+)/.exec(JSON.stringify(body.messages))?.[1];
    return {
      text: JSON.stringify({
        facts: text === undefined ? [] : [{ text, subject: null, value: null, since: null }],
      }),
    };
  };
  const { url, requests } = await modelServer((body) =>
    isExtraction(body) ? extract(body) : shop(body),
  );
  const tools = { refund: { needsApproval: true, execute: () => ({ refunded: 40 }) } };
  const support = sdk.chatAgent(url, tools, { memory: true, ...options });
  const agents = [
    support,
    agent('orders', { inputs: [Order], outputs: [Forward] }, ({ contact }, ctx) =>
      ctx.emit(Forward, { copy: contact }),
    ),
    agent('archive', { inputs: [Forward] }, () => {}),
    agent('recall', { offers: [Recall] }, async ({ text }, ctx) =>
      (await ctx.recall(text)).map((one) => one.text),
    ),
  ];
  return {
    support,
    definition: fleet({ name: 'desk', agents }),
    prompts: () => requests.filter((one) => !isExtraction(one)),
  };
}
