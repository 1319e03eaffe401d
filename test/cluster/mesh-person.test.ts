import { describe, expect, it, onTestFinished } from 'vitest';
import { Decide, office, questions, Quote, reply } from '../features/fleet/mesh/people.ts';
import { startApi } from '../surfaces/http/fixture.ts';
import { hasCluster, useCluster } from './cluster.ts';

describe.skipIf(!hasCluster)(
  'with PostgreSQL and NATS, a human mesh member',
  { timeout: 180_000 },
  () => {
    const servers = useCluster();

    it('can still answer the open questions of every partition after the node that asked them has stopped', async () => {
      const cluster = await servers.create({ leaseMs: 60_000, partitions: 3 });
      const [a, b] = [
        await cluster.open(office(), { node: 'a' }),
        await cluster.open(office(), { node: 'b' }),
      ];
      const api = await startApi({ cluster: { store: cluster.store, nats: cluster.nats } });
      onTestFinished(() => api.close());
      const users = ['ann', 'bob', 'cy'];
      const votes = await Promise.all(users.map((who) => a.send(Decide, { who, note: '' })));
      const quotes = await Promise.all(users.map((item) => a.send(Quote, { item })));
      const open = await questions(api, 6);
      await a.close();
      const price = { cents: 5, currency: 'EUR' };
      for (const question of open) {
        const body = { value: question.member === 'buyer' ? price : true };
        expect((await reply(api, question, body)).body).toMatchObject({ by: 'ada' });
        expect((await reply(api, question, body)).status).toBe(409);
      }
      for (const { id } of votes) expect(await b.result(id)).toEqual([true, true]);
      for (const { id } of quotes) expect(await b.result(id)).toEqual(price);
      await questions(api, 0);
    });
  },
);
