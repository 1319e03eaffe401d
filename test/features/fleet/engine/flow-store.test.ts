/**
 * The fixture is the state directory of two flows that `openFlow` of 0.7.0 ran with the agent
 * below. Each has a completed order of 1 cent, a dead letter of 7, an order of 20 that waits for a
 * signal, and one of 300 queued behind it.
 */
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';
import { brotliDecompressSync } from 'node:zlib';
import { expect, it, onTestFinished } from 'vitest';
import { agent, defineContract, fleet, hostAddress, Type } from '../../../../src/entry/index.ts';
import { temporaryDirectory } from '../../../support/temporary.ts';

const Order = defineContract(
  'shop.event.order.v1',
  Type.Object({ customer: Type.String(), cents: Type.Integer() }),
  {
    orderingKey: 'customer',
  },
);
const Bill = defineContract(
  'shop.event.bill.v1',
  Type.Object({ total: Type.Integer(), charge: Type.String() }),
);

const bill = agent(
  'bill',
  { inputs: [Order], outputs: [Bill], state: 0 },
  async ({ cents }, ctx) => {
    const charge = await ctx.step('charge', () => 'by the fleet');
    if (cents === 20) await ctx.waitForSignal('paid');
    ctx.setState(ctx.state + cents);
    ctx.emit(Bill, { total: ctx.state + cents, charge });
  },
);

function restoreHome() {
  const home = temporaryDirectory('flow-store');
  const packed = readFileSync(new URL('../../../fixtures/flows-0.7.0.json.br', import.meta.url));
  for (const [path, content] of Object.entries(
    JSON.parse(brotliDecompressSync(packed).toString()),
  )) {
    mkdirSync(dirname(join(home, path)), { recursive: true, mode: 0o700 });
    writeFileSync(join(home, path), content, { encoding: 'base64', mode: 0o600 });
  }
  return home;
}

it.each([
  ['its name', 'shop'],
  ["its host's id, if a fleet cannot have its name", basename(hostAddress('flow', 'Order_Desk'))],
])("a fleet finishes a flow's waiting work, and opens its store by %s", async (_, name) => {
  const app = await fleet({ name, agents: [bill] }).open({ home: restoreHome() });
  onTestFinished(() => app.close());

  expect(await app.signal('waiting', 'paid')).toBe(true);
  await app.settled();
  const letters = await app.deadLetters();
  expect(letters).toMatchObject([{ detail: 'no ink' }]);
  await app.retry(letters[0].key);
  await app.settled();

  expect((await app.outputs()).map(({ message }) => message.data)).toEqual([
    { total: 1, charge: 'by the flow' },
    { total: 21, charge: 'by the flow' },
    { total: 321, charge: 'by the fleet' },
    { total: 7, charge: 'by the flow' },
  ]);
});
