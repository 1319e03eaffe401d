// A tool's request is cut off by the end of its node, and the next node sends it again.
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { FEATURES, removeNode, writeNode } from '../../src/features/fleet/cluster/roster.ts';
import { ensureFleetSettings } from '../../src/features/fleet/cluster/settings.ts';
import { modelServer } from '../features/llm/model-server.ts';
import { until } from '../support/poll.ts';
import { hasCluster, useCluster } from './cluster.ts';
import { installRelease, released } from './install-release.ts';

const SDKS = join(import.meta.dirname, '../features/llm/sdks.ts');

/** Each SDK calls a tool that is a step and one that is none. They print their keys and never return. */
const source = (sdks, url) => `import { currentStep } from 'skein/ai-sdk';
  import { agent, defineContract, fleet, Type } from 'skein/fleet';
  import { SDKS } from ${JSON.stringify(sdks)};
  const pay = ({ idempotencyKey }) => new Promise(() => console.error('PAY<' + idempotencyKey + '>'));
  const desk = agent('desk', { inputs: [defineContract('ask', Type.String())] }, (prompt, ctx) => {
    const tools = { refund: { execute: () => pay(currentStep()) }, credit: { execute: () => ctx.step('pay', pay) } };
    return Promise.all(SDKS.map(({ ask }) => ask(ctx, '${url}', tools, prompt, { toolSteps: { credit: false } })));
  });
  export default fleet({ name: 'shop', agents: [desk] });`;

describe.skipIf(!hasCluster)('with PostgreSQL and NATS, a tool call keeps its idempotency key', { timeout: 400_000 }, () => {
  const servers = useCluster();

  async function setUp() {
    const cluster = await servers.create({ partitions: 1, leaseMs: 10_000 });
    const { url } = await modelServer(() => ({ calls: ['refund', 'credit'].map((name) => [name, { order: 'A' }]) }));
    const upCurrent = () => cluster.up(cluster.write('fleet.ts', source(SDKS, url)));
    const send = ({ home }) => cluster.skein(['send', 'ask', '"refund A"', '--home', home]);
    return { cluster, url, upCurrent, send };
  }

  async function keysUntilKilled(node) {
    const keys = () => new Set(node.output.match(/PAY<.*?>/g));
    await until(() => keys().size >= 4);
    await node.kill('SIGKILL');
    return keys();
  }

  it('after a crash', async () => {
    const { upCurrent, send } = await setUp();
    const node = await upCurrent();
    await send(node);
    const keys = await keysUntilKilled(node);
    expect([...keys].join()).not.toContain('call_');
    expect(await keysUntilKilled(await upCurrent())).toEqual(keys);
  });

  it.skipIf(released === undefined)('with SKEIN_TEST_RELEASED, on an earlier node and after the upgrade', async () => {
    const { cluster, url, upCurrent, send } = await setUp();
    // An idle node of release 0.5.0 keeps the upgrade unfinished.
    const { database } = await cluster.join('other');
    const settings = await ensureFleetSettings(database, 'shop', cluster.settings);
    const features = FEATURES.slice(0, FEATURES.indexOf('stored-chats') + 1);
    const idle = { name: 'idle', session: 's', state: 'up', labels: {}, nats: 'down', accepts: [], refuses: {}, features };
    await writeNode(database, { ...settings, leaseMs: 3_600_000 }, idle);
    const node = await upCurrent();
    await send(node);
    const keys = await keysUntilKilled(node);

    const cli = [installRelease(join(cluster.directory, 'old'), SDKS)];
    const file = cluster.write('old/fleet.ts', source(join(cluster.directory, 'old/sdks.ts'), url));
    expect(await keysUntilKilled(await cluster.up(file, { cli }))).toEqual(keys);

    await removeNode(database, 'shop', 's');
    await until(
      async () =>
        (await database.query("SELECT FROM skein.cluster_node WHERE fleet = 'shop' AND expires_at > now()")).length === 0,
    );
    expect(await keysUntilKilled(await upCurrent())).toEqual(keys);
  });
});
