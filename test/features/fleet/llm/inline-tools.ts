/** Chats whose tool `clerk` starts operations of its own, before and after a deploy. */
import { setTimeout as sleep } from 'node:timers/promises';
import * as openai from '@openai/agents';
import * as ai from 'ai';
import * as aiSdk from 'skein/ai-sdk';
import { fleet } from 'skein/fleet';
import * as openaiAgents from 'skein/openai-agents';
import { z } from 'zod';
import { aiModel, openaiRunner } from './sdks.ts';

/** The turn waits for an approval `inside` the clerk, or `after` it. */
export const CASES = ['ai', 'openai'].flatMap((sdk) =>
  ['steps', 'agent'].flatMap((kind) =>
    ['inside', 'after'].flatMap((waits) =>
      ['kept', 'renamed', 'stricter'].map((deploy) => ({
        sdk,
        kind,
        waits,
        deploy,
        name: [sdk, kind, waits, deploy].join('-'),
      })),
    ),
  ),
);

function define({ sdk, kind, waits, deploy, name: chat }, url, isDeployed, keys) {
  const clerk = isDeployed && deploy === 'renamed' ? 'helper' : 'clerk';
  const Order = z.object({ order: z.string() });
  const schema = isDeployed && deploy === 'stricter' ? Order.extend({ why: z.string() }) : Order;
  const tool = (name, execute, { parameters = Order, needsApproval = false } = {}) =>
    sdk === 'ai'
      ? { name, inputSchema: parameters, needsApproval, execute }
      : openai.tool({ name, description: name, parameters, needsApproval, execute });
  const agent = (instructions, tools) =>
    sdk === 'ai'
      ? {
          model: aiModel(url),
          instructions,
          tools: Object.fromEntries(tools.map((each) => [each.name, each])),
        }
      : new openai.Agent({ name: instructions, model: 'small', instructions, tools });
  const settings = ({ text }, ctx) => {
    const hasMap = text === 'map';
    const charge = (result) =>
      ctx.step('charge', ({ idempotencyKey }) => keys.push(idempotencyKey) && result);
    const inner = agent('inner', [
      tool('file', () => 'filed', { needsApproval: waits === 'inside' }),
    ]);
    const execute = async () => {
      if (kind === 'agent') {
        return (
          await new ai.ToolLoopAgent(aiSdk.durable(ctx, inner, { stream: false })).generate({
            prompt: 'go',
          })
        ).text;
      }
      void ctx.write({ type: 'data-progress', data: 0 });
      await charge();
      if (hasMap) {
        await ctx.map([1, 2], { key: String }, (number, item) => item.step('count', () => number));
      }
      await ctx.race({ soon: ctx.sleep(1), never: ctx.waitForSignal('never') });
      if (waits === 'inside') await ctx.authorize('file', {}, { approval: 'May I?' });
      return 'clerk done';
    };
    return agent('outer', [
      sdk === 'openai' && kind === 'agent'
        ? inner.asTool({ toolName: clerk, parameters: schema })
        : tool(clerk, execute, { parameters: schema }),
      tool('lookup', async () => (await charge('lookup')) + (await charge(' done'))),
      tool('refund', () => charge('refund done'), { needsApproval: true }),
    ]);
  };
  const toolSteps = { [clerk]: false, lookup: false, refund: false };
  if (sdk === 'ai') return aiSdk.chatAgent(chat, settings, { toolSteps });
  return openaiAgents.chatAgent(chat, settings, { toolSteps, runner: openaiRunner(url) });
}

/** `keys` gets the idempotency key of each charge. */
export async function deployed(home, url, isDeployed, keys) {
  const agents = CASES.map((each) => define(each, url, isDeployed, keys));
  return { agents, app: await fleet({ name: 'shop', agents }).open({ home }) };
}

export async function leaveWaiting(home, url, text = 'map') {
  const keys = [];
  const { app, agents } = await deployed(home, url, false, keys);
  const ids = [];
  for (const { contract } of agents) ids.push((await app.send(contract, { chat: 'a', text })).id);
  while ((await app.approvals()).length + (await app.deadLetters()).length < CASES.length) {
    await sleep(50);
  }
  await app.drain();
  await app.close();
  return { ids, keys };
}
