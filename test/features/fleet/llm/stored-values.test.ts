import { agent, defineContract, fleet, Type } from 'skein/fleet';
import { describe, expect, it } from 'vitest';
import { opened } from '../running-fleets.ts';
import { modelServer } from './model-server.ts';
import { SDKS } from './sdks.ts';

const Ask = defineContract('ask', Type.String(), { result: Type.String() });
const Refund = defineContract('refund', Type.String(), { result: Type.String() });

describe.each(SDKS)(
  'a tool that calls an agent whose steps no longer match, with $name',
  ({ ask }) => {
    it('fails the message without telling the model, and continues when it is retried', async () => {
      const { url, requests } = await modelServer();
      let runs = 0;
      const refunds = agent('refunds', { offers: [Refund] }, async (_, ctx) => {
        runs += 1;
        await ctx.step(runs === 2 ? 'renamed' : 'book', () => null);
        if (runs === 1) throw new Error('run again');
        return 'refunded';
      });
      const support = agent('support', { offers: [Ask] }, (prompt, ctx) => {
        const tools = { refund: { execute: ({ order }) => ctx.call(Refund, order) } };
        return ask(ctx, url, tools, prompt, { toolSteps: { refund: false } }).catch(() => 'caught');
      });
      const app = await opened(fleet({ name: 'shop', agents: [support, refunds] }));

      const { id } = await app.send(Ask, 'refund A');
      await expect(app.result(id)).rejects.toThrow('was stored as step "book"');
      expect(requests).toHaveLength(1);

      await app.retry((await app.deadLetters()).find(({ type }) => type === Ask.type).key);
      expect(await app.result(id)).toBe('The tool said: refunded');
    });
  },
);
