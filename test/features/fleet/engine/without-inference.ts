/** Runs a map and races with promise hooks and stack traces that show nothing, and prints how often they were used. */
import inspector from 'node:inspector';
import { syncBuiltinESMExports } from 'node:module';
import { setTimeout as delay } from 'node:timers/promises';
import { promiseHooks } from 'node:v8';
import { agent, defineContract, fleet, Type } from 'skein/fleet';

const counts = { hooksWhileAwaiting: 0, stacksInMap: 0, inspectorSessions: 0 };
const Job = defineContract('job', Type.Boolean());
const ran = [];
let [hooks, runs, isInMap] = [0, 0, false];

const work = agent('work', { offers: [Job] }, async (isWarmUp, ctx) => {
  // Every handler is observed for its first promises in a process, in case it races with `Promise.race`.
  if (isWarmUp) {
    for (let count = 0; count < 3000; count++) await Promise.resolve();
    return null;
  }
  isInMap = false;
  const list = ++runs === 1 ? ['eur', 'jpy'] : ['jpy', 'eur'];
  const race = ctx.race({ approved: ctx.waitForSignal('approved'), late: ctx.step('late', () => {}) });
  counts.hooksWhileAwaiting += hooks;
  const { name } = await race;
  isInMap = true;
  const rates = await ctx.map(list, { key: (one) => one }, async (currency, ctx) => {
    await delay(1);
    const rate = await ctx.step('rate', () => (ran.push(currency), currency));
    const { value } = await ctx.race({ paid: ctx.waitForSignal('paid'), late: ctx.sleep('1d') });
    counts.hooksWhileAwaiting += hooks;
    return `${currency}: ${rate}, ${String(value)}`;
  });
  isInMap = false;
  return [name, rates, (await ctx.race({ approved: ctx.waitForSignal('approved') })).value];
});

const flow = await fleet({ name: 'test', agents: [work] }).open({ home: process.argv[2] });
await flow.call(Job, true);
promiseHooks.createHook = () => ((hooks += 1), () => (hooks -= 1));
const captureStackTrace = Error.captureStackTrace.bind(Error);
Error.captureStackTrace = (target, above) => {
  if (target instanceof Error) captureStackTrace(target, above);
  else if (isInMap) counts.stacksInMap += 1;
};
inspector.Session.prototype.connect = () => void (counts.inspectorSessions += 1);
syncBuiltinESMExports();

const { id } = await flow.send(Job, false);
while ((await flow.status()).agents[0].suspended === 0) await delay(2);
await flow.signal(id, 'approved', 'yes');
for (let count = 0; count < 2; count++) await flow.signal(id, 'paid', 'paid');
console.log(JSON.stringify({ result: await flow.result(id), ran, ...counts }));
await flow.close();
