// What the holder of a user token, an export and a client of MCP or A2A learn of what staff have
// done.
import { afterEach, beforeEach, expect, it } from 'vitest';
import { connectToFleet } from '../../../src/operations/running-fleet.ts';
import { MessageClient } from '../../../src/features/fleet/index.ts';
import { Chat, nextRequest, ORDER, Refund, refunds } from '../../features/fleet/rejections.ts';
import { startApi } from './fixture.ts';

let api, app;
beforeEach(async () => {
  api = await startApi({ fleets: [refunds()] });
  [app] = api.fleets;
});
afterEach(() => api.close());

/** Ada rejects the message over HTTP. Returns what its user's token can read of it. */
async function rejected(contract, body = {}) {
  const { id } = await app.send(contract, ORDER);
  const path = `/approvals/${encodeURIComponent((await nextRequest(app)).id)}/reject`;
  expect(
    (await api.post(path, { comment: 'a serial returner', ...body }, { as: 'approver' })).status,
  ).toBe(200);
  await app.settled();

  const { token } = await app.createUserToken({ user: 'ann', contracts: [contract] });
  const how = { headers: { authorization: `Bearer ${token}` } };
  const events = [];
  for await (const event of api.events(`/fleets/shop/messages/${id}/stream`, how)) {
    events.push(event);
  }
  const read = async (suffix) => (await api.get(`/fleets/shop/messages/${id}${suffix}`, how)).body;
  return { id, info: await read(''), result: await read('/result'), events };
}

it.each([Refund, Chat])(
  'keeps the rejection of $name from the token, the export and the sender, but not from the dead letter',
  async (contract) => {
    const { id, ...seen } = await rejected(contract);

    expect(seen.info.error).toBe('the message has failed');
    expect(JSON.stringify([seen, await app.exportUser('ann')])).not.toMatch(
      /\bada\b|serial returner/,
    );
    await expect(app.result(id)).rejects.toThrow(/rejected by a reviewer$/);
    expect((await app.deadLetters())[0].detail).toMatch(/rejected by ada .*: a serial returner$/);
  },
);

it('gives the token a comment that is meant for the user', async () => {
  const { info, result, events } = await rejected(Refund, { tellUser: true });

  const told = 'the message was rejected by a reviewer: "a serial returner"';
  expect([info.error, result.error.message, events.at(-1).data.error]).toEqual([told, told, told]);
  expect((await app.exportUser('ann')).report.approvals.at(-1)).toMatchObject({
    decision: 'reject',
    comment: 'a serial returner',
  });
});

it('leaves out of an export who has sent, retried and cancelled a message', async () => {
  const operator = { as: 'operator' };
  await rejected(Refund);
  const [letter] = (await api.get('/dead-letters')).body.items;
  expect(
    (
      await api.post(
        `/dead-letters/${encodeURIComponent(letter.host)}/${encodeURIComponent(letter.key)}/retry`,
        {},
        operator,
      )
    ).status,
  ).toBe(200);
  const { correlation } = await nextRequest(app);
  await expect
    .poll(async () => (await api.get('/approvals')).body.items[0]?.rejections)
    .toMatchObject([{ retriedBy: 'ada' }]);
  expect((await api.post(`/fleets/shop/messages/${correlation}/cancel`, {}, operator)).status).toBe(
    200,
  );
  expect(
    (await api.post('/fleets/shop/messages', { contract: 'chat', data: ORDER }, operator)).status,
  ).toBe(202);
  await nextRequest(app);

  expect(JSON.stringify(await app.exportUser('ann'))).not.toMatch(/\bada\b|serial returner/);
});

it('keeps a rejection from the clients of MCP and A2A', async () => {
  const { id } = await rejected(Refund);

  const client = await MessageClient.open((await connectToFleet(api.home, {})).connection, 'mcp');

  const error = `pay failed on ${Refund.type}: rejected by a reviewer`;
  expect(await client.state(id, AbortSignal.timeout(30_000))).toEqual({
    id,
    state: 'denied',
    error,
  });
});
