// A tool's request is cut off by the end of its node, and the next node sends it again.
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { modelServer } from '../features/fleet/llm/model-server.ts';
import { until } from '../support/poll.ts';
import { hasCluster, useCluster } from './cluster.ts';

const SDKS = join(import.meta.dirname, '../features/fleet/llm/sdks.ts');

/**
 * Each SDK calls a tool that is a step and one that is none. They print their keys and never
 * return.
 */
const source = (sdks, url) => `import { currentStep } from 'skein/ai-sdk';
  import { agent, defineContract, fleet, Type } from 'skein/fleet';
  import { SDKS } from ${JSON.stringify(sdks)};
  const pay = ({ idempotencyKey }) => new Promise(() => console.error('PAY<' + idempotencyKey + '>'));
  const desk = agent('desk', { inputs: [defineContract('ask', Type.String())] }, (prompt, ctx) => {
    const tools = { refund: { execute: () => pay(currentStep()) }, credit: { execute: () => ctx.step('pay', pay) } };
    return Promise.all(SDKS.map(({ ask }) => ask(ctx, '${url}', tools, prompt, { toolSteps: { credit: false } })));
  });
  export default fleet({ name: 'shop', agents: [desk] });`;

describe.skipIf(!hasCluster)(
  'with PostgreSQL and NATS, a tool call keeps its idempotency key',
  { timeout: 400_000 },
  () => {
    const servers = useCluster();

    async function keysUntilKilled(node) {
      const keys = () => new Set(node.output.match(/PAY<.*?>/g));
      await until(() => keys().size >= 4);
      await node.kill('SIGKILL');
      return keys();
    }

    it('after a crash', async () => {
      const cluster = await servers.create({ partitions: 1, leaseMs: 10_000 });
      const { url } = await modelServer(() => ({
        calls: ['refund', 'credit'].map((name) => [name, { order: 'A' }]),
      }));
      const up = () => cluster.up(cluster.write('fleet.ts', source(SDKS, url)));
      const node = await up();
      await cluster.skein(['send', 'ask', '"refund A"', '--home', node.home]);
      const keys = await keysUntilKilled(node);
      expect([...keys].join()).not.toContain('call_');
      expect(await keysUntilKilled(await up())).toEqual(keys);
    });
  },
);
