import { describe, expect, it } from 'vitest';
import { connectFleet, defineContract, Type } from '../../src/entry/index.ts';
import { pathsOf, startCollector } from '../features/fleet/tracing/collector.ts';
import { until } from '../support/poll.ts';
import { hasCluster, useCluster } from './cluster.ts';

const [TRACE, PARENT] = ['4bf92f3577b34da6a3ce929d0e0e4736', '00f067aa0ba902b7'];
const HEAD = `import { agent, defineContract, fleet, Type } from 'skein';
  const [Job, Ask, Far] = ['job', 'ask', 'far'].map((name) => defineContract('t.intent.' + name + '.v1', Type.Object({})));`;

describe.skipIf(!hasCluster)('with PostgreSQL and NATS, a trace', { timeout: 180_000 }, () => {
  const servers = useCluster();

  it('follows a message across nodes and into another fleet', async () => {
    const [cluster, collector] = await Promise.all([
      servers.create({ leaseMs: 60_000, partitions: 3 }),
      startCollector(),
    ]);
    const shop = cluster.write(
      'shop.ts',
      `${HEAD}
      const front = agent('front', { offers: [Job], placement: { zone: 'a' } }, (_, ctx) => ctx.call(Ask, {}));
      const back = agent('back', { offers: [Ask], placement: { zone: 'b' } }, (_, ctx) => ctx.call(Far, {}));
      export default fleet({ name: 'shop', agents: [front, back] });`,
    );
    const bank = cluster.write(
      'bank.ts',
      `${HEAD} export default fleet({ name: 'bank', agents: [agent('teller', { offers: [Far] }, () => 7)] });`,
    );
    const env = { OTEL_EXPORTER_OTLP_ENDPOINT: collector.url, OTEL_BSP_SCHEDULE_DELAY: '50' };
    await Promise.all([
      ...['a', 'b'].map((node) =>
        cluster.up(shop, { node, args: ['--label', `zone=${node}`], env }),
      ),
      cluster.up(bank, { node: 'c', env }),
    ]);
    const client = await connectFleet({
      name: 'shop',
      store: cluster.store,
      nats: cluster.nats,
      home: cluster.homeOf('client'),
    });
    const context = { traceparent: `00-${TRACE}-${PARENT}-01`, tracestate: 'a=1' };
    expect(await client.call(defineContract('t.intent.job.v1', Type.Object({})), {}, context)).toBe(
      7,
    );

    const chain = [
      PARENT,
      'send t.intent.job.v1',
      'invoke_agent front',
      'invoke_agent back',
      'process skein.intent.call.v1',
      'send t.intent.far.v1',
      'invoke_agent teller',
    ];
    await until(() => pathsOf(collector.spans).includes(chain.join(' > ')));
    const nodeOf = (agent) =>
      collector.spans.find(({ name }) => name === `invoke_agent ${agent}`).resource[
        'service.instance.id'
      ];
    expect(['front', 'back', 'teller'].map(nodeOf)).toEqual(['a', 'b', 'c']);
    expect(new Set(collector.spans.map(({ trace, state }) => [trace, state].join(' ')))).toEqual(
      new Set([`${TRACE} a=1`]),
    );
  });
});
