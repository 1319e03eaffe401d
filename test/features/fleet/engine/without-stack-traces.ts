/** Runs a map and races, and prints how often they have used promise hooks or the inspector. */
import inspector from 'node:inspector';
import { syncBuiltinESMExports } from 'node:module';
import { setTimeout as delay } from 'node:timers/promises';
import { promiseHooks } from 'node:v8';
import { agent, defineContract, fleet, Type } from 'skein/fleet';

const counts = { hooks: 0, inspectorSessions: 0 };
const Job = defineContract('job', Type.Null());
const ran = [];
let runs = 0;

const work = agent('work', { offers: [Job] }, async (_, ctx) => {
  const list = ++runs === 1 ? ['eur', 'jpy'] : ['jpy', 'eur'];
  const race = ctx.race({
    approved: ctx.waitForSignal('approved'),
    late: ctx.step('late', () => {}),
  });
  const { name } = await race;
  const rates = await ctx.map(list, { key: (one) => one }, async (currency, ctx) => {
    await delay(1);
    const rate = await ctx.step('rate', () => (ran.push(currency), currency), { key: currency });
    const { value } = await ctx.race({ paid: ctx.waitForSignal('paid'), late: ctx.sleep('1d') });
    return `${currency}: ${rate}, ${String(value)}`;
  });
  return [name, rates, (await ctx.race({ approved: ctx.waitForSignal('approved') })).value];
});

const flow = await fleet({ name: 'test', agents: [work] }).open({ home: process.argv[2] });
promiseHooks.createHook = () => ((counts.hooks += 1), () => {});
inspector.Session.prototype.connect = () => void (counts.inspectorSessions += 1);
syncBuiltinESMExports();

const { id } = await flow.send(Job, null);
while ((await flow.status()).agents[0].suspended === 0) await delay(2);
await flow.signal(id, 'approved', 'yes');
for (let count = 0; count < 2; count++) await flow.signal(id, 'paid', 'paid');
console.log(JSON.stringify({ result: await flow.result(id), ran, ...counts }));
await flow.close();
