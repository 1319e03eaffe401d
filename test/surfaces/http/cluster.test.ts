import { describe, expect, it, onTestFinished } from 'vitest';
import { Calls } from '../../../src/surfaces/shared/calls.ts';
import { hasCluster, useCluster } from '../../cluster/cluster.ts';
import { startApi } from './fixture.ts';
import { shop, take } from './shop.ts';

describe.skipIf(!hasCluster)('with PostgreSQL and NATS, the HTTP API', () => {
  const servers = useCluster();

  it("reaches a cluster from a node's state directory and from an outside machine", async () => {
    const cluster = await servers.create({ partitions: 2, leaseMs: 30_000 });
    await cluster.open(shop(), { node: 'a' });
    const inside = await startApi({ home: cluster.homeOf('a') });
    const outside = await startApi({ cluster: { store: cluster.store, nats: cluster.nats } });
    onTestFinished(async () => void (await Promise.all([inside.close(), outside.close()])));
    const order = async (api, item) =>
      (
        await api.post(
          '/fleets/shop/messages',
          { contract: 'order', data: { item } },
          { headers: { 'idempotency-key': item } },
        )
      ).body;
    for (const api of [inside, outside]) {
      expect((await api.get('/server')).body.cluster).toEqual(['shop']);
      expect((await api.get('/fleets/shop/contracts')).body.items).toHaveLength(5);
      expect((await api.get('/fleets/other/contracts')).status).toBe(404);
    }
    const { id } = await order(outside, 'custom hat');
    expect(await order(inside, 'custom hat')).toMatchObject({ id });
    const path = `/fleets/shop/messages/${id}`;
    expect((await outside.get(`${path}/result`)).body.state).toBe('pending');
    const awaited = outside.get(`${path}/result?wait=300`);
    await inside.post(`${path}/signals/colour`, { data: 'in red' });
    expect((await awaited).body.result).toBe('one custom hat in red');
    expect(await take(outside.events('/fleets/shop/outputs?after=0'), 1)).toMatchObject([
      { id: '1', data: { correlation: id } },
    ]);
    const cancelled = `/fleets/shop/messages/${(await order(inside, 'custom cap')).id}`;
    await outside.post(`${cancelled}/cancel`, undefined, { as: 'operator' });
    expect((await inside.get(`${cancelled}/result?wait=300`)).body.state).toBe('cancelled');
    const explain = ['explain', cancelled.slice(-32), `--home=${cluster.homeOf('a')}`];
    expect(await new Calls(cluster.directory).start(explain).document).toMatch(
      /was sent by [^]*was cancelled by ada/,
    );
  });
});
