// Release 0.5.0 marked neither the identity of a tool call nor the attempts at it. In the fixture,
// its process was killed while the four payments of one message were running. The approved refund
// of the order A had failed once with a 503 and waited for its retry, and that of B waited for
// approval.
import { expect, it } from 'vitest';
import { newHome, opened } from '../running-fleets.ts';
import { modelServer } from './model-server.ts';
import { unpackHome } from './stored-homes.ts';
import { defineShop } from './unmarked-calls.ts';

async function upgraded() {
  const { url } = await modelServer();
  const home = newHome();
  const facts = unpackHome('tool-calls-0.5.0', home);
  const keys = [];
  const refunds = [];
  const { shop } = defineShop(url, {
    pay: ({ idempotencyKey }) => keys.push(idempotencyKey),
    refund({ order }) {
      refunds.push(order);
      throw Object.assign(new Error('the bank is down'), { status: 503 });
    },
  });
  return { app: await opened(shop, { home }), facts, keys, refunds };
}

it('tool calls that release 0.5.0 was running keep their idempotency keys', async () => {
  const { app, facts, keys } = await upgraded();
  await app.result(facts.payments);
  expect(keys).toHaveLength(4);
  expect(keys.toSorted((a, b) => a.localeCompare(b))).toEqual(
    facts.keys.toSorted((a, b) => a.localeCompare(b)),
  );
});

it('an approved tool that has failed under release 0.5.0 is not tried again', async () => {
  const { app, facts, refunds } = await upgraded();
  expect(await app.result(facts.failedRefund)).toContain('is unknown');
  expect(refunds).toEqual([]);
});

it('a tool that waited for approval under release 0.5.0 is tried once', async () => {
  const { app, facts, refunds } = await upgraded();
  await app.approve((await app.approvals())[0].id);
  expect(await app.result(facts.waitingRefund)).toContain('is unknown');
  expect(refunds).toEqual(['B']);
});
