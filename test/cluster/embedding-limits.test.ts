import { describe, expect, it, onTestFinished } from 'vitest';
import { describeActiveHalts } from '../../src/features/fleet/monitoring/metrics.ts';
import { agent, defineContract, fleet, Type } from '../../src/entry/index.ts';
import { embeddingsServer, opened } from '../features/memory/embeddings-server.ts';
import { SOAK } from '../seeds.ts';
import { until } from '../support/poll.ts';
import { hasCluster, useCluster } from './cluster.ts';

const agents = [agent('idle', { inputs: [defineContract('job', Type.Object({}))] }, () => {})];

describe.skipIf(!hasCluster)(
  'with PostgreSQL and NATS, computing embeddings',
  { timeout: 180_000 },
  () => {
    const servers = useCluster();

    async function start(mode, budget, price) {
      const [server, cluster] = [
        await embeddingsServer(),
        await servers.create({ partitions: 2, leaseMs: 30_000 }),
      ];
      const [home, embeddings] = [cluster.homeOf('a'), { ...server.embeddings, ...price }];
      if (mode === 'standalone') {
        return { server, cluster, home, memory: await opened({ home, embeddings }) };
      }
      const definition = fleet({ name: 'notes', agents, embeddings, ...(budget && { budget }) });
      const app = await (mode === 'embedded'
        ? definition.open({ home })
        : cluster.open(definition));
      onTestFinished(() => app.close());
      return { server, cluster, app, home: app.home, memory: await app.memory() };
    }

    it.each([
      ['embedded', 'fleet/notes'],
      ...(SOAK
        ? [
            ['standalone', 'global'],
            ['clustered', 'fleet/notes'],
          ]
        : []),
    ])('in the %s memory pauses during a halt of %s', async (mode, scope) => {
      const { server, cluster, home, memory } = await start(mode);
      const halted = Promise.withResolvers();
      server.answer = () => halted.promise;
      await memory.learn({ text: 'car parked' });
      await until(() => server.requests.length === 1);
      await cluster.skein(['halt', scope, '--reason', 'test', '--home', home]);
      await until(() => describeActiveHalts(home, ['global', 'host/flow/notes']).length > 0);
      halted.resolve();
      expect(await memory.embed()).toMatchObject({
        pending: 1,
        error: expect.stringMatching(/paused: .* is HALTED/),
      });
      expect(server.requests).toHaveLength(1);
      expect(
        await cluster.skein(['resume', 'halt/1', '--reason', 'test', '--yes', '--home', home]),
      ).toMatchObject({ code: 0 });
      await until(() => server.sent('car parked').length === 1);
    });

    it.each(SOAK ? ['embedded', 'clustered'] : ['clustered'])(
      'stops when the budget of the %s fleet is exhausted',
      async (mode) => {
        const { server, app, memory } = await start(mode, { usd: 1 }, { usdPerMillionTokens: 500 });
        server.answer = (_, data) => [200, { data, usage: { total_tokens: 1000 } }];
        await memory.learn({ text: 'car parked' });
        expect(await memory.embed()).toMatchObject({
          pending: 1,
          error: expect.stringContaining('budget of the fleet notes'),
        });
        expect(await memory.recall({ text: 'car' })).toMatchObject({
          found: [{}],
          gaps: [expect.stringContaining('budget')],
        });
        expect(server.requests.length).toBe(2);
        expect((await app.status()).budget.used).toEqual({ tokens: 2000, usd: 1 });
      },
    );

    it.each([
      ['estimates tokens that are not reported', {}, 11, 0],
      ['with a free model is outside the budget', { usdPerMillionTokens: 0 }, 0, 1],
    ])('%s', async (_, price, tokens, embedded) => {
      const { app, memory } = await start('embedded', { tokens: 1 }, price);
      await memory.learn({ text: 'car parked' });
      expect((await memory.embed()).embedded).toEqual(embedded);
      expect((await app.status()).budget.used.tokens).toEqual(tokens);
    });
  },
);
