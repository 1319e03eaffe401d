import { randomBytes } from 'node:crypto';
import { describe, expect, it, onTestFinished } from 'vitest';
import { hasCluster, useCluster } from '../../cluster/cluster.ts';
import { until } from '../../support/poll.ts';
import { startApi } from './fixture.ts';
import { allPages, desk, timelinePath } from './fleets-desk.ts';

describe.skipIf(!hasCluster)('with PostgreSQL and NATS, the routes of fleets', () => {
  const servers = useCluster();

  it('read an encrypted cluster across its partitions, running and stopped', async () => {
    const { Ticket, definition } = desk({ encrypted: ['card'], hasCanary: false });
    const cluster = await servers.create({ partitions: 3, leaseMs: 60_000 });
    const security = {
      keySource: `file:${cluster.write('key', randomBytes(32).toString('base64'))}`,
    };
    const node = await cluster.open(definition, { node: 'a', security, labels: { zone: 'north' } });
    const api = await startApi({ cluster: { store: cluster.store, nats: cluster.nats, security } });
    const keyless = await startApi({ cluster: { store: cluster.store } });
    onTestFinished(async () => void (await Promise.all([api.close(), keyless.close()])));
    const texts = ['one', 'two', 'three', 'four', 'fail', 'wait'];
    const ids = [];
    for (const text of texts) {
      ids.push((await node.send(Ticket, { customer: `of ${text}`, text, card: '4111' }, text)).id);
    }
    const timeline = async (id) => (await api.get(timelinePath(id))).body;
    await until(async () => {
      const { completed, failed, waiting, running, queued } = (await api.get('/fleets/desk')).body;
      return [completed, failed, waiting, running, queued].join() === '14,1,1,0,0';
    });

    const { body } = await api.get('/fleets/desk');
    expect(body).toMatchObject({
      kind: 'cluster',
      state: 'running',
      nodes: [{ name: 'a', state: 'up', labels: ['zone=north'] }],
    });
    expect(body.partitions).toMatchObject(
      ['desk', 'desk/1', 'desk/2'].map((name) => ({ name, node: 'a' })),
    );
    const rows = await allPages(api, '/fleets/desk/messages?limit=5');
    expect(rows[0]).toMatchObject({ id: ids[5], state: 'waiting' });
    expect(new Set(rows.map(({ id }) => id)).size).toBe(16);
    const times = rows.slice(1).map(({ at }) => at);
    expect(times).toEqual(times.toSorted((a, b) => b - a));

    const histories = await Promise.all(texts.slice(0, 5).map(timeline));
    // At least one call was answered by another partition.
    const answeredElsewhere = ({ items }) =>
      items.find(({ agent }) => agent === 'quote').ledger !== items[0].ledger;
    expect(histories.some(answeredElsewhere)).toBe(true);
    for (const { items } of histories) {
      expect(items[0].value).toMatchObject({ json: { card: '[encrypted]' }, hidden: ['card'] });
      // Under a budget, a step pauses until the first one of its call site has finished.
      const operations = items.filter(
        ({ kind, status }) => (kind === 'step' || kind === 'call') && status !== 'paused',
      );
      expect(operations).toMatchObject([
        { status: 'completed', value: { json: { card: '[encrypted]' } } },
        { status: 'completed', value: { json: 5 } },
      ]);
    }
    expect(histories.map(({ state }) => state)).toEqual([
      'completed',
      'completed',
      'completed',
      'completed',
      'failed',
    ]);
    expect(histories[4].deadLetters).toMatchObject([{ agent: 'pay' }]);
    expect((await api.get(`/fleets/desk/messages/one/value?event=${ids[0]}`)).body.json.card).toBe(
      '[encrypted]',
    );
    expect((await keyless.get(timelinePath('one'))).body.detail).toMatch('is encrypted');
    expect((await keyless.get('/fleets')).body).toMatchObject({
      items: [],
      notes: [expect.stringMatching('is encrypted')],
    });

    await node.close();
    expect((await api.get('/fleets')).body.items).toMatchObject([
      { name: 'desk', state: 'stopped', completed: 14 },
    ]);
    expect(await allPages(api, '/fleets/desk/messages?limit=50')).toEqual(rows);
    expect(await timeline('wait')).toMatchObject({ state: 'waiting', awaited: ['go'] });
  }, 120_000);
});
