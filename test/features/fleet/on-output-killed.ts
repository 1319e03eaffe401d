// Sends the orders 1 to 4, and dies by SIGKILL in `onOutput`. Arguments: the state directory, and
// the order that kills it.
import { agent, defineContract, fleet, Type } from '../../../src/entry/fleet.ts';

const [home, fatal] = process.argv.slice(2);
const Order = defineContract('order', Type.Integer());
const Done = defineContract('done', Type.Integer());
const work = agent('work', { inputs: [Order], outputs: [Done], order: 'all' }, (n, ctx) =>
  ctx.emit(Done, n),
);
const sent = Promise.withResolvers();

async function onOutput({ message }) {
  if (message.data !== Number(fatal)) return;
  await sent.promise;
  process.kill(process.pid, 'SIGKILL');
}

const app = await fleet({ name: 'shop', agents: [work], onOutput }).open({ home });
sent.resolve(Promise.all([1, 2, 3, 4].map((n) => app.send(Order, n))));
