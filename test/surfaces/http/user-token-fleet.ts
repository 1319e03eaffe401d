// A fleet for the tests of user tokens. Whatever an end user must not see has the word "internal".
import { agent, defineContract, fleet, NonRetryableError, Type } from '../../../src/entry/fleet.ts';

const data = Type.Object({
  from: Type.Optional(Type.String()),
  text: Type.String(),
  approval: Type.Optional(Type.String()),
});
export const Ask = defineContract('ask', data, { user: 'from' });
export const Audit = defineContract('audit', data, { user: 'from' });
/** Names no user. */
export const Ping = defineContract('ping', Type.Object({}));

/** Two signals with the same short name. */
export const UserReply = defineContract('shop.event.reply.v1', Type.Object({}));
export const ManagerReply = defineContract('internal.event.reply.v1', Type.Object({}));

export const holds = (tool: string, why: string) => `@approval("${why}")
forbid (principal, action == Action::"skein.intent.tool.v1", resource) when { context.input.tool == "${tool}" };`;
const HOLDS_MESSAGE = `@approval("same")
forbid (principal, action == Action::"app.event.ask.v1", resource) when { context.input.text == "held" };`;

export function desk(morePolicy = '') {
  const clerk = agent(
    'internal-clerk',
    { offers: [Ask, Audit] },
    async ({ text, approval }, ctx) => {
      const [verb, word] = text.split(' ');
      if (verb === 'fail') throw new NonRetryableError('internal password');
      if (verb === 'learn') return ctx.learn(word);
      if (verb === 'tool') return (await ctx.authorize(word, {}, { approval })).allowed;
      if (verb === 'replies') {
        return Promise.all([ManagerReply, 'reply', UserReply].map((one) => ctx.waitForSignal(one)));
      }
      if (verb !== 'wait') return `${ctx.message.user}: ${text}`;
      ctx.setAttributes({ score: 'internal' });
      await ctx.write('hello');
      await ctx.write({ type: 'tool-output-error', toolCallId: '1', errorText: 'internal host' });
      const [answer] = await Promise.all([
        ctx.waitForSignal('answer'),
        word === 'both' && ctx.waitForSignal('internal-review'),
      ]);
      return answer;
    },
  );
  const pong = agent('internal-pong', { offers: [Ping] }, (_, ctx) => ctx.message.user);
  return fleet({
    name: 'desk',
    agents: [clerk, pong],
    policy: [holds('refund', 'same'), HOLDS_MESSAGE, morePolicy].join('\n'),
  });
}
