// A rolling upgrade from the installed previous release, under load. A service outside Skein counts
// the steps by their keys.
import { spawn } from 'node:child_process';
import { hash, randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { mkdirSync, realpathSync, symlinkSync } from 'node:fs';
import { createServer } from 'node:http';
import { join } from 'node:path';
import { json } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';
import { jetstreamManager } from '@nats-io/jetstream';
import { connect } from '@nats-io/transport-node';
import { describe, expect, it, onTestFinished } from 'vitest';
import { freePort, TOKEN } from '../runtime/nats/server.ts';
import { until } from '../support/poll.ts';
import { hasCluster, useCluster } from './cluster.ts';

const released = process.env.SKEIN_TEST_RELEASED;
const API_TOKEN = 'dummy-token-dummy-token-dummy-token-dummy';
const NODES = ['a', 'b', 'c'];
const ORDER_INTERVAL_MS = 400;
const BACKLOG_MAX = 40;
const ACTIONS_MAX = 40;

const FLEET = `import { hash } from 'node:crypto';
  import { setTimeout as sleep } from 'node:timers/promises';
  import { agent, defineContract, fleet, Type } from 'skein/fleet';
  const Order = defineContract('order', Type.Object({ name: Type.String(), text: Type.String() }));
  const Switch = defineContract('switch', Type.Object({ version: Type.Integer() }));
  const shop = agent('shop', { offers: [Order], concurrency: 16 }, async (order, ctx) => {
    const step = (name, text) => ctx.step(name, async ({ idempotencyKey: key }) => {
      const body = JSON.stringify({ what: name + ' ' + order.name, key, digest: hash('sha256', text) });
      await fetch(process.env.SERVICE, { method: 'POST', body });
      await sleep(300);
      return text;
    });
    const text = await step('charge', order.text);
    if (order.name.startsWith('waiting')) await ctx.waitForSignal('go');
    else await ctx.sleep(1500);
    return { input: order.text, output: await step('ship', text) };
  });
  export default fleet({
    name: 'shop',
    agents: [shop, agent('gateway', { actions: [Switch] }, { commit() {} })],
    sources: [{ contract: Order, nats: process.env.SKEIN_NATS, subject: 'orders' }],
  });`;

const SHARD_FLEET = `import { agent, defineContract, fleet, person, Type } from 'skein/fleet';
  import { shard } from 'skein/shards';
  export const Switch = defineContract('switch', Type.Object({}));
  const planner = shard('planner', { offers: [defineContract('plan', Type.Object({}))] }, () => ({}));
  export const yearly = { cron: '0 0 1 1 *', contract: defineContract('audit', Type.Null()), data: null };
  const auditor = agent('auditor', { inputs: [yearly.contract] }, () => {});
  const agents = [planner, person('duty'), agent('gateway', { actions: [Switch] }, { commit() {} }), auditor];
  export default fleet({ name: 'shop', agents, schedules: [{ ...yearly, name: 'defined' }] });`;

const MEMBER = `import { connectMember } from 'skein/member';
  const [name, token, ...url] = process.argv.slice(2);
  const member = await connectMember({
    url, token, members: [name], key: name + '.key', timeoutMs: 120_000, actions: ['app.event.switch.v1'],
    commit: ({ version }) => console.log('version ' + version),
  });
  process.on('SIGTERM', () => member.leave().then(() => process.exit(0)));
  console.log('joined');`;

/** Lists every request that a step makes. */
async function startService() {
  const calls = [];
  const server = createServer(
    (request, response) =>
      void json(request).then((call) => response.end(String(calls.push(call)))),
  );
  await once(server.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => void server.close());
  return { calls, url: `http://127.0.0.1:${server.address().port}` };
}

/**
 * Like a client behind a load balancer, it repeats a request at the next node while nodes are
 * unavailable.
 */
function apiClient(urls, signal) {
  let turn = 0;
  return (path, body?, key?) =>
    until(async () => {
      signal.throwIfAborted();
      const headers = {
        authorization: `Bearer ${API_TOKEN}`,
        'content-type': 'application/json',
        ...(key && { 'idempotency-key': key }),
      };
      const request =
        body === undefined ? { headers } : { headers, method: 'POST', body: JSON.stringify(body) };
      const response = await fetch(
        `${urls[turn++ % urls.length]}/api/v1/fleets/shop${path}`,
        request,
      ).catch(() => null);
      const answer = await response?.json().catch(() => null);
      if (answer == null || response.status >= 503) return null;
      expect(response.ok, `${path}: ${JSON.stringify(answer)}`).toBe(true);
      return answer;
    });
}

function startProgram(cwd, args) {
  const child = spawn(process.execPath, args, { cwd, env: { HOME: cwd, PATH: process.env.PATH } });
  const program = { child, output: '', ended: once(child, 'close') };
  for (const stream of [child.stdout, child.stderr]) {
    stream.on('data', (data) => (program.output += data));
  }
  onTestFinished(() => void child.kill('SIGKILL'));
  return program;
}

/** Makes `skein` the previous release for the files in `old/`, and returns its command. */
function linkRelease(cluster) {
  const bin = realpathSync(released);
  mkdirSync(join(cluster.directory, 'old'));
  symlinkSync(
    bin.slice(0, bin.lastIndexOf('/skein/dist/')),
    join(cluster.directory, 'old/node_modules'),
  );
  return bin;
}

describe.skipIf(!hasCluster || released === undefined)(
  'with SKEIN_TEST_RELEASED, PostgreSQL and NATS',
  () => {
    const servers = useCluster({ ownServers: true });

    it(
      'refuses what a node of the previous release would ignore, until that node has gone',
      { timeout: 300_000 },
      async () => {
        const cluster = await servers.create({ partitions: 2, leaseMs: 20_000 });
        const cli = [linkRelease(cluster)];
        const earlier = await cluster.up(cluster.write('old/fleet.mjs', SHARD_FLEET), {
          node: 'a',
          cli,
        });
        const {
          default: definition,
          Switch,
          yearly,
        } = await import(cluster.write('fleet.mjs', SHARD_FLEET));
        const app = await cluster.open(definition, { node: 'b' });
        await cluster.balanced(2);
        const retire = () =>
          cluster.skein([
            'shards',
            'retire',
            'planner',
            '--store',
            cluster.store,
            '--nats',
            cluster.nats,
          ]);
        const requests = [
          () => app.mesh.act(Switch, {}, { conflictMax: 0 }),
          () => app.mesh.act(Switch, {}, { transitMax: 0 }),
          () => app.mesh.act(Switch, {}, { weight: 1 }),
          () => app.mesh.exclude('A', 'plan'),
          () => app.mesh.calibrate(),
          () => app.pauseSchedule('defined'),
          () => app.mesh.setOnCall('duty', { hours: '9-17', timeZone: 'UTC' }),
        ];

        for (const request of requests) {
          await expect(request()).rejects.toThrow('the node a would ignore');
        }
        const refused = await retire();
        expect(refused.stdout + refused.stderr).toContain('the node a would ignore');
        // Schedules that are set at run time can still be paused, whichever node has them.
        for (const name of ['a', 'b', 'c', 'd']) {
          await app.setSchedule({ ...yearly, name });
          await app.pauseSchedule(name);
        }
        expect((await app.schedules()).filter(({ paused }) => paused)).toHaveLength(4);

        await earlier.kill();
        await cluster.balanced(1);
        await until(() => requests[3]().catch(() => null));
        for (const request of requests) await request();
        expect(await retire()).toMatchObject({ code: 0 });
      },
    );

    it(
      'a rolling upgrade under load loses and doubles nothing, and keeps its members',
      { timeout: 900_000 },
      async () => {
        const cluster = await servers.create({ partitions: 6, leaseMs: 20_000 });
        const bin = linkRelease(cluster);
        const earlier = {
          file: cluster.write('old/fleet.mjs', FLEET),
          cli: [bin],
          member: [cluster.write('old/member.mjs', MEMBER)],
        };
        const current = {
          file: cluster.write('fleet.mjs', FLEET),
          member: [cluster.write('member.mjs', MEMBER)],
        };
        const connection = await connect({
          servers: `127.0.0.1:${servers.nats.port}`,
          token: TOKEN,
        });
        onTestFinished(() => connection.close());
        const broker = await jetstreamManager(connection);
        await broker.streams.add({ name: 'orders', subjects: ['orders'] });
        const service = await startService();
        const ports = await Promise.all(NODES.map(freePort));
        const urls = ports.map((port) => `http://127.0.0.1:${port}`);
        const finished = new AbortController();
        onTestFinished(() => finished.abort());
        const api = apiClient(urls, finished.signal);
        const env = { SKEIN_API_TOKEN: API_TOKEN, SERVICE: service.url };
        const up = ({ file, cli }, n) =>
          cluster.up(file, { node: NODES[n], cli, env, args: ['--listen', `${ports[n]}`] });
        const nodes = await Promise.all(NODES.map((_, n) => up(earlier, n)));
        await cluster.balanced(3);
        const { database } = await cluster.link();
        const sharedValues = async () =>
          (await database.query('SELECT FROM skein.large_value')).length;

        const { token } = await api('/members/tokens', {
          members: ['kiosk-*'],
          contracts: ['switch'],
          ttlMs: 3_600_000,
        });
        const kiosks = NODES.map((node) => `kiosk-${node}`);
        const startMember = async ({ member }, n) => {
          const program = startProgram(cluster.directory, [
            ...member,
            kiosks[n],
            token,
            ...urls.slice(n),
            ...urls.slice(0, n),
          ]);
          await until(() => program.output.includes('joined') || program.child.exitCode !== null);
          expect(program.output).toContain('joined');
          return program;
        };
        const members = await Promise.all(kiosks.map((_, n) => startMember(earlier, n)));
        let version = 0;
        /**
         * An action that names a member aborts while that member reconnects, so this tries further
         * versions.
         */
        const switchAll = async () => {
          await until(async () => {
            for (const { child, output } of members) expect(child.exitCode, output).toBeNull();
            version += 1;
            const action = {
              contract: 'switch',
              data: { version },
              members: kiosks,
              marginMs: 2000,
              windowMs: 2000,
            };
            const result = await api('/actions', action, `version-${version}`);
            expect(version, JSON.stringify(result)).toBeLessThan(ACTIONS_MAX);
            return result.counts.committed === kiosks.length;
          });
          await until(() => members.every(({ output }) => output.includes(`version ${version}\n`)));
          for (const { output } of members) {
            expect(output.match(/^version \d+$/gm)).toEqual([
              ...new Set(output.match(/^version \d+$/gm)),
            ]);
          }
        };

        const orders = [];
        const ids = new Map();
        const newOrder = (kind) => {
          orders.push({
            name: `${kind}-${orders.length}`,
            text: `"é\\\n${randomBytes(15_000).toString('base64')}`,
          });
          return orders.at(-1);
        };
        const post = async (order) =>
          (await api('/messages', { contract: 'order', data: order }, order.name)).id;
        const send = async (order) => void ids.set(order, await post(order));
        const publish = (order) => broker.jetstream().publish('orders', JSON.stringify(order));
        const hasRun = (step, { name }) =>
          service.calls.some(({ what }) => what === `${step} ${name}`);
        /**
         * Leaves messages waiting, and checks that both ways in and the mesh work with the present
         * nodes.
         */
        const exercise = async () => {
          await Promise.all(Array.from({ length: 6 }, () => send(newOrder('waiting'))));
          const sent = [...orders];
          await Promise.all([
            switchAll(),
            until(() => sent.every((order) => hasRun('charge', order))),
          ]);
        };
        const loadEnd = new AbortController();
        const load = async (kind, deliver) => {
          while (!loadEnd.signal.aborted && !finished.signal.aborted) {
            // The backlog is bounded, so that a slow machine finishes too.
            if (orders.length - service.calls.length / 2 < BACKLOG_MAX) {
              await deliver(newOrder(kind));
            }
            await sleep(ORDER_INTERVAL_MS);
          }
        };
        const upgrade = async () => {
          for (const n of NODES.keys()) {
            await exercise();
            expect(await nodes[n].kill(), nodes[n].output).toBe(0);
            nodes[n] = await up(current, n);
            await cluster.balanced(3);
          }
          await until(sharedValues);
          await exercise();
          // The partitions of this node move with shared values, and the previous release can take
          // its place again.
          await nodes[0].kill();
          await up(earlier, 0);
          loadEnd.abort();
        };
        await Promise.all([
          load('http', send),
          load('http', send),
          load('topic', publish),
          upgrade(),
        ]);

        // One member stays as it is, one reboots, and one is upgraded. None gets a new token.
        for (const [n, release] of [earlier, current].entries()) {
          members[n].child.kill();
          await members[n].ended;
          members[n] = await startMember(release, n);
        }
        await switchAll();

        for (const [order, id] of ids) {
          if (order.name.startsWith('waiting')) {
            await api(`/messages/${id}/signals/go`, { data: null });
          }
        }
        for (const [order, id] of ids) {
          expect(await post(order), `${order.name}, sent again`).toBe(id);
          expect((await api(`/messages/${id}/result?wait=60`)).result, order.name).toEqual({
            input: order.text,
            output: order.text,
          });
        }
        await until(() => orders.every((order) => hasRun('ship', order)));
        await until(
          async () =>
            (await database.query("SELECT FROM skein.messages WHERE state <> 'completed'"))
              .length === 0,
        );
        // A step that is interrupted may repeat, but only under its key.
        const effects = [
          ...new Map(
            service.calls.map(({ key, what, digest }) => [key, `${what} ${digest}`]),
          ).values(),
        ];
        const expected = orders.flatMap(({ name, text }) =>
          ['charge', 'ship'].map((step) => `${step} ${name} ${hash('sha256', text)}`),
        );
        expect(effects.toSorted()).toEqual(expected.toSorted());
        expect(
          await database.query("SELECT FROM skein.messages WHERE agent = 'shop'"),
        ).toHaveLength(orders.length);
        expect(await database.query('SELECT key FROM skein.dead_letters')).toEqual([]);
        console.log(
          `${orders.length} orders, ${ids.size} over HTTP; ${service.calls.length - effects.length} steps repeated under their key`,
        );

        const command = startProgram(cluster.directory, [
          bin,
          'verify',
          '--all',
          '--store',
          cluster.store,
        ]);
        await command.ended;
        expect(command.child.exitCode, command.output).toBe(0);
        const verified = await cluster.skein(['verify', '--all', '--home', nodes[1].home]);
        expect(verified.code, verified.stdout + verified.stderr).toBe(0);
      },
    );

    it(
      'without NATS, new nodes wait for the old one to stop, and then finish its messages',
      { timeout: 300_000 },
      async () => {
        const cluster = await servers.create({ partitions: 4, leaseMs: 20_000 });
        const cli = [linkRelease(cluster)];
        const service = await startService();
        const source = FLEET.replace(/ +sources: .*\n/, '');
        const env = { SKEIN_NATS: '', SKEIN_API_TOKEN: API_TOKEN, SERVICE: service.url };
        const ports = await Promise.all(NODES.map(freePort));
        const finished = new AbortController();
        onTestFinished(() => finished.abort());
        const apis = ports.map((port) => apiClient([`http://127.0.0.1:${port}`], finished.signal));
        const up = (file, n, options = {}) =>
          cluster.up(file, { node: NODES[n], env, args: ['--listen', `${ports[n]}`], ...options });

        const old = await up(cluster.write('old/fleet.mjs', source), 0, { cli });
        const names = Array.from({ length: 8 }, (_, n) => `waiting-${n}`);
        const ids = [];
        for (const name of names) {
          ids.push(
            (await apis[0]('/messages', { contract: 'order', data: { name, text: name } }, name))
              .id,
          );
        }
        await until(() => service.calls.length === names.length);

        const file = cluster.write('fleet.mjs', source);
        const waiting = new AbortController();
        const probe = cluster.join('shop', { nats: undefined, signal: waiting.signal });
        const starting = Promise.all([up(file, 1), up(file, 2)]);
        await until(() => cluster.events.some(({ change }) => change === 'waiting'));
        waiting.abort();
        await expect(probe).rejects.toMatchObject({ code: 'closed' });
        expect(await old.kill()).toBe(0);
        await starting;
        await cluster.balanced(2);

        for (const [n, id] of ids.entries()) {
          await apis[1](`/messages/${id}/signals/go`, { data: null });
          expect((await apis[2](`/messages/${id}/result?wait=60`)).result).toEqual({
            input: names[n],
            output: names[n],
          });
        }
        const effects = new Map(service.calls.map(({ key, what }) => [key, what]));
        expect([...effects.values()].map(String).toSorted()).toEqual(
          ['charge', 'ship'].flatMap((step) => names.map((name) => `${step} ${name}`)),
        );
      },
    );
  },
);
