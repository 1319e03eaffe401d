/**
 * A fleet whose handler combines `ctx.map`, `ctx.race`, signals to other messages, and started
 * messages.
 */
import { agent, defineContract, fleet, Type } from '../../../src/entry/index.ts';

const keyed = (name) =>
  defineContract(name, Type.Object({ key: Type.String() }), {
    orderingKey: 'key',
    result: Type.Any(),
  });
export const [Batch, Part] = [keyed('batch'), keyed('part')];
const NAMES = ['a', 'b', 'c', 'd'];

/**
 * Each item waits for the signal `go`, which `release` sends. `charged` lists the steps that have
 * run.
 */
export function coordination() {
  const charged = [];
  const part = agent('part', { offers: [Part] }, ({ key }, ctx) =>
    key.endsWith('quick') ? key : ctx.waitForSignal('finish'),
  );
  const batch = agent('batch', { offers: [Batch] }, ({ key }, ctx) =>
    ctx.map(NAMES, { key: (name) => name }, async (name, ctx) => {
      const start = async (role) => (await ctx.start(Part, { key: `${key} ${name} ${role}` })).id;
      const [quick, slow, spare] = [
        await start('quick'),
        await start('slow'),
        await start('spare'),
      ];
      await ctx.result(quick);
      await ctx.step('charge', () => void charged.push(`${key} ${name}`));
      const first = await ctx.race({
        go: ctx.waitForSignal('go'),
        slow: ctx.result(slow),
        late: ctx.sleep('1d'),
      });
      const delivered = [await ctx.sendSignal(slow, 'finish', name), await ctx.cancel(spare)];
      const results = [quick, slow, spare].map((id) => ctx.result(id).catch((error) => error.name));
      return [first.name, ...delivered, ...(await Promise.all(results))];
    }),
  );
  return {
    definition: fleet({ name: 'batches', agents: [batch, part] }),
    charged,
    charges: (keys) => keys.flatMap((key) => NAMES.map((name) => `${key} ${name}`)),
    expected: (key) =>
      NAMES.map((name) => ['go', true, true, `${key} ${name} quick`, name, 'CancelledError']),
    release: (app, id) => Promise.all(NAMES.map(() => app.signal(id, 'go'))),
  };
}
