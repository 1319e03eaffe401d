import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { SendMessageRequest, Task } from '@a2a-js/sdk';
import { ClientFactory, ClientFactoryOptions, JsonRpcTransportFactory } from '@a2a-js/sdk/client';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { isUnspecified, reachedAt } from '../../../src/surfaces/a2a/server.ts';
import { openShop, SKEIN } from '../exposed-fleet.ts';

describe('skein a2a --fleet', { timeout: 120_000 }, () => {
  let shop, server, client, url;

  async function serve() {
    server = spawn(process.execPath, [...SKEIN, 'a2a', '--fleet', 'shop'], {
      cwd: shop.cwd,
      stdio: ['ignore', 'pipe', 'inherit'],
    });
    const ready = JSON.parse(String((await once(server.stdout, 'data'))[0]));
    ({ url } = ready);
    const fetchImpl = (input, init) =>
      fetch(input, {
        ...init,
        headers: { ...init?.headers, authorization: `Bearer ${ready.token}` },
      });
    const transports = [new JsonRpcTransportFactory({ fetchImpl })];
    client = await new ClientFactory(
      ClientFactoryOptions.createFrom(ClientFactoryOptions.default, { transports }),
    ).createFromUrl(url);
  }
  const stop = (signal) => Promise.all([once(server, 'exit'), server.kill(signal)]);
  const request = (amount, more = {}, returnImmediately = false) =>
    SendMessageRequest.fromJSON({
      message: {
        messageId: crypto.randomUUID(),
        role: 'ROLE_USER',
        parts: [{ data: { amount } }],
        metadata: { skill: 'refund' },
        ...more,
      },
      configuration: { returnImmediately },
    });
  const refund = async (...args) => Task.toJSON(await client.sendMessage(request(...args)));
  const get = async (id) => Task.toJSON(await client.getTask({ id, tenant: '' }));
  const status = (state, text?) => ({
    status: {
      state: `TASK_STATE_${state}`,
      ...(text && { message: { parts: [{ text: expect.stringContaining(text) }] } }),
    },
  });

  beforeAll(async () => {
    shop = await openShop();
    await serve();
  }, 120_000);
  afterAll(async () => {
    await stop('SIGTERM');
    await shop.running.close();
  });

  it('offers a skill for each contract, protected by the token and the request guard', async () => {
    const card = await (await fetch(`${url}.well-known/agent-card.json`)).json();
    expect(card).toMatchObject({
      name: 'shop',
      skills: [{ id: 'note' }, { id: 'refund', description: expect.stringContaining('"amount"') }],
    });
    expect((await fetch(url, { method: 'POST' })).status).toBe(401);
    expect(
      (await fetch(url, { method: 'POST', headers: { origin: 'https://other.example' } })).status,
    ).toBe(403);
    expect(['http://0.0.0.0:1', 'http://0:1', 'http://[::]', url].map(isUnspecified)).toEqual([
      true,
      true,
      true,
      false,
    ]);
    const socket = { localAddress: '127.0.0.1', localPort: 7 };
    const reached = ['shop.example:7', '0.0.0.0:7', undefined].map((host) =>
      reachedAt({ headers: { host }, socket }),
    );
    expect(reached).toEqual([
      'http://shop.example:7/',
      'http://127.0.0.1:7/',
      'http://127.0.0.1:7/',
    ]);
    await expect(shop.skein('a2a', '--public-url', 'http://0.0.0.0:7001')).rejects.toMatchObject({
      code: 2,
    });
  });

  it('deduplicates by message id and explains invalid requests', async () => {
    const first = await refund(5, { messageId: 'm', contextId: 'talk/1' });
    expect(first).toMatchObject({
      ...status('COMPLETED'),
      contextId: 'talk/1',
      artifacts: [{ parts: [{ data: { paid: 5 } }] }],
    });
    expect(await refund(5, { messageId: 'm', contextId: 'talk/1' })).toEqual(first);
    expect(await get(first.id)).toEqual(first);
    expect(shop.paid).toEqual([5]);
    expect(
      await refund(0, { parts: [{ text: 'hello' }], metadata: { skill: 'note' } }),
    ).toMatchObject(status('COMPLETED'));
    expect(await refund(13)).toMatchObject(status('FAILED', 'unlucky'));
    await expect(refund('six')).rejects.toMatchObject({
      name: expect.stringContaining('Malformed'),
      message: expect.stringContaining('/amount'),
    });
    await expect(refund(6, { metadata: {} })).rejects.toThrow('note, refund');
    await expect(refund(6, { parts: [{ text: 'six' }] })).rejects.toThrow('data part');
    for (const id of ['x', '0'.repeat(32)]) {
      await expect(get(id)).rejects.toMatchObject({
        name: expect.stringContaining('TaskNotFound'),
      });
    }
    await expect(client.cancelTask({ id: first.id })).rejects.toMatchObject({
      name: expect.stringContaining('NotCancelable'),
    });
  });

  it("applies the policy's denials and approvals, and keeps its tasks across a restart", async () => {
    expect(await refund(5000)).toMatchObject(status('REJECTED', 'too-much'));
    const [held, slow] = [await refund(60), await refund(7, {}, true)];
    expect(held).toMatchObject(status('AUTH_REQUIRED', 'a person decides'));
    expect(slow).toMatchObject(status('WORKING'));
    await expect(refund(60, { taskId: held.id })).rejects.toThrow('cannot change or approve');
    await stop('SIGKILL');
    await serve();
    expect(await get(held.id)).toEqual(held);
    expect(Task.toJSON(await client.cancelTask({ id: slow.id }))).toMatchObject(status('CANCELED'));
    const events = [];
    for await (const { payload } of client.resubscribeTask({ id: held.id })) {
      if (events.push(payload.$case) === 1) await shop.approve(held.metadata.approvals[0].id);
    }
    expect([events[0], ...events.slice(-2)]).toEqual(['task', 'artifactUpdate', 'statusUpdate']);
    expect(await get(held.id)).toMatchObject(status('COMPLETED'));
  });

  it('waits during a halt', async () => {
    const halt = /halt\/\d+/.exec(
      JSON.stringify(await shop.skein('halt', '--reason', 'enough')),
    )[0];
    const events = client.sendMessageStream(request(8));
    const { id } = (await events.next()).value.payload.value;
    await shop.skein('halt', '--list'); // long enough for a handler to start
    expect(await get(id)).toMatchObject(status('WORKING'));
    expect(shop.paid).not.toContain(8);
    await shop.skein('resume', halt, '--reason', 'over', '--yes');
    expect(
      (await Array.fromAsync(events))[0].payload.value.artifact.parts[0].content.value,
    ).toEqual({ paid: 8 });
  });
});
