import { Client } from '@modelcontextprotocol/client';
import { StdioClientTransport } from '@modelcontextprotocol/client/stdio';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { hasCluster, useCluster } from '../../cluster/cluster.ts';
import { newHome } from '../../features/fleet/running-fleets.ts';
import { openShop, shop as defineShop, SKEIN } from '../exposed-fleet.ts';

async function connect(...flags: string[]) {
  const client = new Client({ name: 'test', version: '1' });
  const args = [...SKEIN, 'mcp', '--fleet', 'shop', ...flags];
  await client.connect(
    new StdioClientTransport({
      command: process.execPath,
      args,
      cwd: newHome(),
      env: { ...process.env },
      stderr: 'inherit',
    }),
  );
  // From now on the client validates results against their schemas.
  const { tools } = await client.listTools();
  const raw = (name, input, options = {}) =>
    client.callTool({ name, arguments: input }, { timeout: 600_000, ...options });
  const call = async (name, input) =>
    (await raw(name, { ...(name === 'cancel_message' ? {} : { wait_s: 600 }), ...input }))
      .structuredContent;
  return {
    client,
    tools,
    raw,
    call,
    refund: (amount, more = {}) => call('send_refund', { data: { amount }, ...more }),
  };
}

describe('skein mcp --fleet', { timeout: 120_000 }, () => {
  let shop, mcp;
  beforeAll(async () => {
    shop = await openShop();
    mcp = await connect('--home', shop.home);
  }, 120_000);
  afterAll(async () => {
    await mcp?.client.close();
    await shop?.running.close();
  });

  it('adds a tool for each contract, and none that approves', async () => {
    const names = mcp.tools.map(({ name }) => name);
    expect(names.slice(names.indexOf('halt'))).toEqual([
      'halt',
      'send_note',
      'send_refund',
      'get_result',
      'cancel_message',
    ]);
    expect(mcp.tools.find(({ name }) => name === 'send_refund')).toMatchObject({
      inputSchema: { properties: { data: { required: ['amount'] } } },
      outputSchema: { properties: { result: { required: ['paid'] } } },
    });
    expect(await mcp.call('send_note', { data: 'hello' })).toMatchObject({
      state: 'completed',
      result: null,
    });
  });

  it('deduplicates by idempotency key and explains invalid calls', async () => {
    const first = await mcp.refund(5, { idempotency_key: 'k' });
    expect(first).toMatchObject({ state: 'completed', result: { paid: 5 } });
    expect(await mcp.refund(5, { idempotency_key: 'k' })).toEqual(first);
    expect(shop.paid).toEqual([5]);
    for (const [name, input, text] of [
      ['send_refund', { data: { amount: 6 }, idempotency_key: 'k' }, 'different data'],
      ['send_refund', { data: { amount: 'six' } }, '/amount'],
      ['send_refund', { data: { amount: 13 }, wait_s: 600 }, 'unlucky'],
      ['get_result', { id: '0'.repeat(32) }, 'no result'],
    ]) {
      expect(await mcp.raw(name, input)).toMatchObject({
        isError: true,
        content: [{ text: expect.stringContaining(text) }],
      });
    }
  });

  it('refuses an integer that would be rounded', async () => {
    await expect(
      mcp.raw('send_refund', { data: { amount: JSON.rawJSON('9007199254740993') } }),
    ).rejects.toThrow('would be rounded');
  });

  it('lets the policy deny a call or hold it for approval', async () => {
    expect(await mcp.refund(5000)).toMatchObject({
      state: 'denied',
      error: expect.stringContaining('too-much'),
    });
    const held = await mcp.refund(60);
    expect(held).toMatchObject({ state: 'held', approvals: [{ reason: 'a person decides' }] });
    expect(shop.paid).not.toContain(60);
    await shop.approve(held.approvals[0].id);
    expect(await mcp.call('get_result', { id: held.id })).toMatchObject({
      state: 'completed',
      result: { paid: 60 },
    });
    expect(await mcp.call('cancel_message', { id: (await mcp.refund(70)).id })).toMatchObject({
      state: 'cancelled',
    });
  });

  it('cancels the message of a cancelled call, but not that of a client that leaves', async () => {
    const stop = new AbortController();
    const input = { data: { amount: 7 }, wait_s: 600 };
    void mcp.raw('send_refund', input, { signal: stop.signal }).catch(() => {});
    await expect.poll(() => shop.waiting).toHaveLength(1);
    stop.abort();
    expect(await mcp.call('get_result', { id: shop.waiting[0] })).toMatchObject({
      state: 'cancelled',
    });
    const other = await connect('--home', shop.home);
    void other.raw('send_refund', input).catch(() => {});
    await expect.poll(() => shop.waiting).toHaveLength(2);
    await other.client.close();
    await shop.running.signal(shop.waiting[1], 'go', {});
    expect(await mcp.call('get_result', { id: shop.waiting[1] })).toMatchObject({
      state: 'completed',
    });
  });

  it('halts the fleet, whose messages then wait until an operator resumes it', async () => {
    const halted = await mcp.raw('halt', { reason: 'enough' });
    expect(halted.isError).toBe(false);
    const { id, state } = await mcp.refund(8, { wait_s: 0.5 });
    expect(state).toBe('pending');
    expect(shop.paid.includes(8)).toBe(false);
    await shop.skein(
      'resume',
      /halt\/\d+/.exec(halted.content[0].text)[0],
      '--reason',
      'over',
      '--yes',
    );
    expect(await mcp.call('get_result', { id })).toMatchObject({ result: { paid: 8 } });
  });
});

describe.skipIf(!hasCluster)('with PostgreSQL and NATS, skein mcp --fleet', () => {
  const servers = useCluster();

  it('reaches a cluster from an outside machine', async () => {
    const cluster = await servers.create({ partitions: 2, leaseMs: 30_000 });
    await cluster.open(defineShop().definition, { node: 'a' });
    const mcp = await connect('--store', cluster.store, '--nats', cluster.nats);
    onTestFinished(() => mcp.client.close());
    expect(await Promise.all([5, 5000, 60].map((amount) => mcp.refund(amount)))).toMatchObject([
      { result: { paid: 5 } },
      { state: 'denied' },
      { state: 'held' },
    ]);
  }, 120_000);
});
