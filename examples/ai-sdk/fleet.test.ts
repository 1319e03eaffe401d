import { symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { wrapLanguageModel } from 'ai';
import { agent, defineContract, fleet, Type } from 'skein/fleet';
import { expect, test } from 'vitest';
import { documentOf, opened, projectOfExample, up } from '../../test/features/fleet/running-fleets.ts';
import { blockOf, blocksOf } from '../../test/manual/examples.ts';
import { durableCalls } from './fleet.ts';
import { mockModel } from './mock-model.ts';
import { orderAgent } from './order-agent.ts';

const ANSWER = 'The status of your order: shipped on Monday.';

test('the agent answers through its tool under skein up', async () => {
  const project = projectOfExample('ai-sdk');
  symlinkSync(fileURLToPath(new URL('../../node_modules', import.meta.url)), join(project.directory, 'node_modules'));
  const running = await up(project);
  const send = blockOf(blocksOf('examples/ai-sdk/README.md'), { language: 'sh' });
  expect((await documentOf(project, send.text)).result).toBe(ANSWER);
  await running.stop();
});

test('a retry neither calls the model nor charges the budget again', async () => {
  const Ask = defineContract('orders.intent.ask.v1', Type.Object({}));
  const flaky = agent('flaky', { offers: [Ask] }, async (_, ctx) => {
    const model = wrapLanguageModel({ model: mockModel, middleware: durableCalls(ctx) });
    const { text } = await orderAgent(model).generate({ prompt: 'Where is A-17?' });
    if (ctx.attempt === 1) throw new Error('fails after the model has answered');
    return text;
  });
  const app = await opened(fleet({ name: 'orders', agents: [flaky], budget: { usd: 1 } }));
  expect(await app.call(Ask, {})).toBe(ANSWER);
  expect(mockModel.doGenerateCalls).toHaveLength(2);
  expect((await app.status()).budget.total).toEqual({ tokens: 240, usd: 0.0012 });
});
