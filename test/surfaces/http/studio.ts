// A fleet whose handlers stream, publish a status, and wait for callbacks and approvals.
import { agent, defineContract, fleet, NonRetryableError, Type } from '../../../src/entry/index.ts';

export const Chat = defineContract('studio.intent.chat.v1', Type.Object({ mode: Type.String() }), {
  result: Type.Unknown(),
});
export const Draft = defineContract('studio.intent.draft.v1', Type.Object({}), {
  result: Type.String(),
});
export const News = defineContract('studio.event.news.v1', Type.String());
export const tokens = new Map();
export const runs = [];

export function studio() {
  const failed = new Set();
  const chat = agent('chat', { offers: [Chat] }, async ({ mode }, ctx) => {
    await ctx.step('count', () => void runs.push(mode));
    if (mode === 'quick') return 'done';
    if (mode === 'tool') {
      return [
        await ctx.start(Draft, {}),
        await ctx.authorize('refund', { cents: 5 }, { approval: 'money' }),
      ];
    }
    if (mode.startsWith('callback')) {
      const { token, result } = await ctx.callback({ timeoutMs: 3_600_000 });
      await ctx.step('submit', () => {
        tokens.set(mode, token);
        if (mode === 'callback broken') throw new NonRetryableError('broken');
      });
      return result;
    }
    if (mode === 'large') {
      for (let i = 0; i < 300; i += 1) await ctx.write('x'.repeat(100_000));
      return null;
    }
    ctx.setStatus({ stage: 'waiting' });
    if (mode !== 'silent') await ctx.write('Hel');
    const more = await ctx.waitForSignal('go');
    const answer = async () => {
      const isFirst = failed.size < failed.add(ctx.message.id).size;
      await ctx.write(isFirst ? 'wrong' : 'lo\n\n🙂\u2028');
      if (isFirst) throw new Error('the connection broke');
    };
    await ctx.step('answer', answer, { backoff: { initialMs: 1 } });
    return more;
  });
  const draft = agent('draft', { offers: [Draft] }, () => 'drafted');
  const papers = ['daily', 'weekly'].map((name) =>
    agent(name, { inputs: [News] }, (_, ctx) => ctx.write(name)),
  );
  return fleet({ name: 'studio', agents: [chat, draft, ...papers] });
}
