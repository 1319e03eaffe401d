// Every member of `ctx`, and how a handler uses it to store or send a user's secret.
// `context-users.ts` runs the table.
import { defineContract, Type } from '../../../src/entry/fleet.ts';
import { SAFE } from './mesh/meshes.ts';

const text = Type.Object({ text: Type.String() });
export const [Note, Task, Wait, Poll, Switch] = ['note', 'task', 'wait', 'poll', 'switch'].map(
  (name) => defineContract(name, text),
);

/** The members that neither store nor send anything that the handler gives them. */
export const INERT = [
  'message',
  'state',
  'runtime',
  'now',
  'attempt',
  'idempotencyKey',
  'signal',
  'currentTime',
  'sleep',
  'patched',
  'flag',
  'random',
  'uuid',
  'busy',
  'onExit',
];

const seedId = async (ctx, name) => (await ctx.recall({ text: `${name}seed`, limit: 1 }))[0].id;

/**
 * `use(ctx, secret, world)` returns what the handler learns, and never the secret itself.
 * `world.reach(text)` is an effect outside Skein. The receiving agents reach it too, and then wait
 * for ever if `world.isHeld`.
 *
 * - `reaches`: the secret arrives outside.
 * - `isWork`: it does not start while the user's budget is exhausted.
 * - `onCancel`: `dropped` if it takes effect only when the handler returns, and `stopped` if its
 *   receiver is cancelled too.
 */
export const METHODS = {
  emit: {
    reaches: true,
    onCancel: 'dropped',
    use: (ctx, secret) => ctx.emit(Note, { text: secret }),
  },
  setState: { onCancel: 'dropped', use: (ctx, secret) => (ctx.setState(secret), ctx.state) },
  learn: { onCancel: 'dropped', use: (ctx, secret) => ctx.learn(`remember ${secret}`) },
  step: {
    reaches: true,
    isWork: true,
    use: async (ctx, secret, { reach }) =>
      void (await ctx.step('reach', () => (reach(secret), secret))),
  },
  transaction: {
    needsPool: true,
    reaches: true,
    isWork: true,
    use: async (ctx, secret, { reach, pool }) =>
      void (await ctx.transaction(pool, 'reach', () => (reach(secret), secret))),
  },
  onAbort: {
    onCancel: 'runs',
    use: (ctx, secret, { reach }) => ctx.onAbort('undo', () => (reach(secret), secret)),
  },
  call: {
    reaches: true,
    isWork: true,
    onCancel: 'stopped',
    use: (ctx, secret) => ctx.call(Task, { text: secret }),
  },
  callAll: {
    reaches: true,
    isWork: true,
    onCancel: 'stopped',
    use: (ctx, secret) => ctx.callAll(Task, [{ text: secret }]),
  },
  map: {
    reaches: true,
    isWork: true,
    onCancel: 'stopped',
    use: (ctx, secret) =>
      ctx.map([secret], { key: String }, (item, own) => own.call(Task, { text: item })),
  },
  race: {
    reaches: true,
    isWork: true,
    onCancel: 'stopped',
    use: (ctx, secret) =>
      ctx.race({ task: ctx.call(Task, { text: secret }), late: ctx.sleep('1d') }),
  },
  start: {
    reaches: true,
    isWork: true,
    use: async (ctx, secret) => void (await ctx.start(Task, { text: secret })),
  },
  result: {
    reaches: true,
    isWork: true,
    use: async (ctx, secret) => ctx.result((await ctx.start(Task, { text: secret })).id),
  },
  cancel: {
    use: async (ctx, secret) =>
      ctx.cancel((await ctx.start(Task, { text: secret }, { delayMs: 86_400_000 })).id),
  },
  sendSignal: {
    reaches: true,
    isWork: true,
    async use(ctx, secret) {
      const { id } = await ctx.start(Wait, { text: '' });
      return ctx.sendSignal(id, 'go', secret);
    },
  },
  waitForSignal: {
    async use(ctx, secret, { app }) {
      await ctx.step('signal', () => app.signal(ctx.message.id, 'own', secret));
      await ctx.waitForSignal('own');
    },
  },
  callback: {
    async use(ctx, secret, { app }) {
      const { token, result } = await ctx.callback();
      await ctx.step('post', () => app.callback(token, secret));
      await result;
    },
  },
  act: {
    reaches: true,
    isWork: true,
    use: async (ctx, secret) => (await ctx.act(Switch, { text: secret }, SAFE)).decision,
  },
  cascade: {
    reaches: true,
    isWork: true,
    use: async (ctx, secret) => (await ctx.cascade(Switch, { text: secret }, SAFE)).completed,
  },
  gather: {
    reaches: true,
    isWork: true,
    onCancel: 'stopped',
    use: (ctx, secret) => ctx.gather(Poll, { text: secret }),
  },
  delegate: {
    reaches: true,
    isWork: true,
    onCancel: 'stopped',
    use: (ctx, secret) => ctx.delegate(secret),
  },
  authorize: {
    use: (ctx, secret) =>
      ctx.authorize('refund', { reason: secret }, { approval: 'it needs a person' }),
  },
  write: { use: (ctx, secret) => ctx.write(secret) },
  setStatus: { use: (ctx, secret) => ctx.setStatus(secret) },
  setAttributes: { use: (ctx, secret) => ctx.setAttributes({ note: secret }) },
  spend: { hasNoText: true, use: (ctx) => ctx.spend({ usd: 0.01 }) },
  recall: { use: (ctx, secret) => ctx.recall(`remember ${secret}`) },
  revise: {
    use: async (ctx, secret) => ctx.revise(await seedId(ctx, 'revise'), `remember ${secret}`),
  },
  verify: {
    use: async (ctx, secret) =>
      ctx.verify(await seedId(ctx, 'verify'), false, `remember ${secret}`),
  },
  forget: { hasNoText: true, use: async (ctx) => ctx.forget(await seedId(ctx, 'forget')) },
};
