import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { chatStore } from 'skein/ai-sdk';
import { describe, expect, it } from 'vitest';
import { FEATURES, removeNode, writeNode } from '../../src/features/fleet/cluster/roster.ts';
import { ensureFleetSettings } from '../../src/features/fleet/cluster/settings.ts';
import { bankServer, shopSource } from '../features/llm/bank.ts';
import { lines, site } from '../features/llm/chat-client.ts';
import { modelServer } from '../features/llm/model-server.ts';
import { until } from '../support/poll.ts';
import { Ask, defineShop } from './chat-shop.ts';
import { hasCluster, useCluster } from './cluster.ts';
import { installRelease, released, releasedVersion } from './install-release.ts';

describe.skipIf(!hasCluster)('with PostgreSQL and NATS, a rolling upgrade with LLM adapters', { timeout: 300_000 }, () => {
  const servers = useCluster();

  it('makes no model call while an older node is present, even if only the handler imports the adapter', async () => {
    const cluster = await servers.create({ partitions: 1, leaseMs: 10_000 });
    const { url, requests } = await modelServer();
    const { database } = await cluster.join('other');
    const settings = await ensureFleetSettings(database, 'shop', cluster.settings);
    const features = FEATURES.slice(0, FEATURES.indexOf('stored-chats'));
    const old = { name: 'old', session: 's', state: 'up', labels: {}, nats: 'down', accepts: [], refuses: {}, features };
    await writeNode(database, { ...settings, leaseMs: 3_600_000 }, old);
    const source = `import { agent, defineContract, fleet, Type } from 'skein/fleet';
      const Ask = defineContract('ask', Type.String(), { result: Type.String() });
      const desk = agent('desk', { offers: [Ask] }, async (prompt, ctx) =>
        (await import(${JSON.stringify(join(import.meta.dirname, 'chat-shop.ts'))})).answer('${url}', '', prompt, ctx));
      export default fleet({ name: 'shop', agents: [desk] });`;
    const node = await cluster.up(cluster.write('fleet.ts', source));
    await cluster.skein(['send', 'ask', '"hello"', '--home', node.home]);
    await node.waitFor(({ message }) => message.includes('no node can hold'));
    expect(node.output).toEqual(expect.stringContaining('does not take shop yet'));
    expect(requests).toEqual([]);
    await removeNode(database, 'shop', 's');
    await until(() => requests.length === 1);
  });

  it("moves a region's partitions to an upgraded node for good once no older node can own them", async () => {
    const cluster = await servers.create({ partitions: 5, leaseMs: 20_000 });
    const { url } = await modelServer();
    const { database } = await cluster.join('other');
    const settings = { ...(await ensureFleetSettings(database, 'shop', cluster.settings)), leaseMs: 3_600_000 };
    const features = FEATURES.slice(0, FEATURES.indexOf('stored-chats'));
    const writeEarlier = (name, accepts, refuses = {}) =>
      writeNode(database, settings, {
        name,
        session: name,
        state: 'up',
        labels: { region: name },
        nats: 'up',
        accepts,
        refuses,
        features,
      });
    const european = ['shop/1', 'shop/3'];
    await writeEarlier('us', ['shop', 'shop/2', 'shop/4'], { 'shop/1': 'it lacks the label region=eu' });
    await writeEarlier('eu', ['shop', 'shop/1'], { 'shop/3': 'the partition failed' });
    // A joining node pings the nodes that have NATS.
    await database.query(`UPDATE skein.cluster_node SET info = info::jsonb || '{"nats":"down"}' WHERE fleet = 'shop'`);
    await cluster.open(defineShop(url, '', true).shop, { node: 'new', labels: { region: 'eu' } });
    const link = await cluster.link({ fleet: 'shop' });
    const held = async () => (await link.owners()).filter(({ node }) => node === 'new').map(({ host }) => host);
    const renewals = async () => {
      const seen = new Set();
      await until(async () => seen.add((await link.nodes()).find(({ name }) => name === 'new').expiresAt).size > 4);
    };

    await renewals();
    expect(await held()).toEqual([]);
    await removeNode(database, 'shop', 'eu');
    await until(() => cluster.events.filter(({ change }) => change === 'acquired').length === european.length);
    await writeEarlier('eu', european);
    await renewals();
    expect(await held()).toEqual(european);
  });

  /** A node gets an approval for a refund, and is killed once `isDue`. Returns what its successor tells the model. */
  async function takeOver(bank, { sdk, isReleased, isDue }) {
    const cluster = await servers.create({ partitions: 1, leaseMs: 5000 });
    const model = await modelServer();
    const sdks = join(import.meta.dirname, '../features/llm/sdks.ts');
    const file = cluster.write('fleet.ts', shopSource(sdks, sdk, model, bank));
    const upReleased = () => {
      const cli = [installRelease(join(cluster.directory, 'old'), sdks)];
      const copy = join(cluster.directory, 'old/sdks.ts');
      return cluster.up(cluster.write('old/fleet.ts', shopSource(copy, sdk, model, bank)), { cli });
    };
    const node = await (isReleased ? upReleased() : cluster.up(file));
    const approve = ({ home }) =>
      until(async () => (await cluster.skein(['approve', '--all', '--home', home])).stdout.includes('approval/'));
    await cluster.skein(['send', 'support', '{"chat":"a","text":"refund A"}', '--home', node.home]);
    await isDue(node, () => approve(node));
    await node.kill('SIGKILL');
    const sent = bank.keys.length;
    const next = await cluster.up(file);
    if (sent === 0) await approve(next);
    await until(() => model.requests.at(-1).messages.at(-1).role === 'tool');
    return model.requests.at(-1).messages.at(-1).content;
  }

  it('does not repeat the approved tool that a killed node was running', async () => {
    const bank = await bankServer(() => {});
    const isDue = (_, approve) => approve().then(() => until(() => bank.keys.length === 1));
    expect(await takeOver(bank, { sdk: 1, isDue })).toContain('is unknown');
    expect(bank.keys).toHaveLength(1);
  });

  const forApproval = ['its approval', (node) => node.waitFor(({ message }) => message.includes('approval/'))];
  const forRetry = ['a retry', (node, approve) => approve().then(() => node.waitFor(({ event }) => event === 'failed'))];
  // From 0.6.0 on, an approved tool is not retried.
  const waits = ['0.4.0', '0.5.0'].includes(releasedVersion) ? [forApproval, forRetry] : [forApproval];

  it.skipIf(released === undefined).each(waits)(
    'with SKEIN_TEST_RELEASED, sends one request for an approved tool that waited for %s',
    async (_, isDue) => {
      const bank = await bankServer((response) => response.writeHead(503, { 'retry-after': '5' }).end());
      expect(await takeOver(bank, { sdk: 0, isReleased: true, isDue })).toContain('is unknown');
      expect(bank.keys).toHaveLength(1);
    },
  );

  it.skipIf(released === undefined).each(['unplaced', 'placed'])(
    'with SKEIN_TEST_RELEASED, neither loses nor duplicates a turn or tool call of %s agents',
    async (kind) => {
      const isPlaced = kind === 'placed';
      const cluster = await servers.create({ leaseMs: 20_000 });
      const { url, requests } = await modelServer();
      const refunds = cluster.write('refunds', '');
      const cli = [installRelease(join(cluster.directory, 'old'), join(import.meta.dirname, 'chat-shop.ts'))];
      const source = `import { defineShop } from './chat-shop.ts'; export default defineShop('${url}', ${JSON.stringify(refunds)}, ${isPlaced}).shop;`;
      const file = cluster.write('old/fleet.ts', source);
      const old = await Promise.all(
        ['eu', 'us'].map((region) => cluster.up(file, { node: `old-${region}`, cli, args: ['--label', `region=${region}`] })),
      );
      await cluster.balanced(2);
      const { shop, support } = defineShop(url, refunds, isPlaced);
      const app = await cluster.open(shop);
      const page = await site(app).page('ann');
      const orders = [];
      const waiting = [];
      /** Finishes the refunds that have waited since the previous stage, and leaves new ones waiting. */
      const stage = async (name) => {
        for (const { id } of await app.approvals()) await app.approve(id);
        for (const { id } of waiting.splice(0)) expect(await app.result(id)).toContain('refunded');
        if (name === undefined) return;
        await page.sendMessage({ text: name });
        orders.push(`chat-${name}`, `desk-${name}`);
        waiting.push(await app.forUser('bob').send(support.contract, { chat: 'orders', text: `refund chat-${name}` }));
        waiting.push(await app.send(Ask, `refund desk-${name}`));
        await until(async () => (await app.approvals()).length === 2);
      };
      const said = [];
      const stop = new AbortController();
      const load = (async () => {
        for (; !stop.signal.aborted; await sleep(200)) {
          said.push(`note ${said.length}`);
          await app.forUser('cy').call(support.contract, { chat: 'notes', text: said.at(-1) });
        }
      })();

      await stage('a');
      await old[0].kill();
      await cluster.open(shop, { node: 'eu', labels: { region: 'eu' } });
      await stage('b');
      const owners = (await cluster.balanced(3)).map(({ node }) => node);
      expect(owners).not.toContain(null);
      if (isPlaced) expect(owners.slice(1)).toEqual(['eu', 'old-us', 'eu']);
      else expect(new Set(owners).size).toBe(releasedVersion === '0.4.0' ? 1 : 3);
      await old[1].kill();
      await cluster.open(shop, { node: 'us', labels: { region: 'us' } });
      await stage('c');
      await stage();
      stop.abort();
      await load;

      const history = async (user, chat) => lines(await chatStore(app, support).messages(user, chat));
      const echoed = (texts) => texts.flatMap((text) => [text, `You said: ${text}`]);
      expect(await history('ann', page.id)).toEqual(echoed(['a', 'b', 'c']));
      expect(await history('cy', 'notes')).toEqual(echoed(said));
      expect(await history('bob', 'orders')).toHaveLength(6);
      const lastPrompt = requests.findLast(({ messages }) => messages.at(-1).content === said.at(-1));
      expect(lastPrompt.messages.map(({ content }) => content)).toEqual(echoed(said).slice(0, -1));
      expect(readFileSync(refunds, 'utf8').trim().split('\n').toSorted()).toEqual(orders.map(String).toSorted());
      expect(requests.length).toEqual(3 + said.length + 2 * orders.length);
      expect(await app.deadLetters()).toEqual([]);
      if (releasedVersion === '0.4.0') {
        await expect(cluster.up(file, { node: 'old-3', cli })).rejects.toThrow('upgrade Skein on this node');
      }
    },
  );
});
