/**
 * What `skein status` and the alerts say about accepted work that is stuck, and about work that
 * waits for a reason.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { agent, defineContract, fleet, Type } from '../../src/entry/fleet.ts';
import { AgentQueue } from '../../src/features/fleet/engine/core/limits/agent-queue.ts';
import { Backlog } from '../../src/features/fleet/backlog/table.ts';
import { clusterPlace, embeddedPlace, runCli } from '../features/fleet/places.ts';
import { hasCluster, useCluster } from './cluster.ts';

// The rules are evaluated every ten seconds, against fixed thresholds.
const EVENTUALLY = { timeout: 120_000, interval: 3000 };
const Keyed = Type.Object({ key: Type.String() });
const contract = (name) => defineContract(name, Keyed, { orderingKey: 'key' });

async function attention(place) {
  const { out } = await runCli(['status', '--json', ...place.flags]);
  // A busy machine misses latency targets.
  return JSON.parse(out).attention.flatMap(({ what }) => (what.includes('slo-missed') ? [] : what));
}

/**
 * Its agents `failing`, `stepping` and `skipped` are stuck until `repair`, and the others wait for
 * a reason.
 */
function mixedFleet() {
  let isBroken = true;
  const work = () => {
    if (isBroken) throw new Error('it is down');
  };
  const forever = {
    maxAttempts: Infinity,
    breaker: false,
    backoff: { initialMs: 1000, maxMs: 2000 },
  };
  const handlers = {
    failing: [forever, work],
    stepping: [forever, (_, ctx) => ctx.step('work', work)],
    skipped: [{}, () => {}],
    sleeping: [{}, (_, ctx) => ctx.sleep('1h')],
    signalled: [{}, (_, ctx) => ctx.waitForSignal('go')],
    limited: [{ rateLimit: { max: 1, perMs: 3_600_000 } }, () => {}],
    slow: [
      { timeoutMs: Infinity },
      (_, ctx) => sleep(3_600_000, null, { signal: ctx.signal, ref: false }),
    ],
    moving: [{ timeoutMs: 60_000 }, () => sleep(40_000, null, { ref: false })],
  };
  const agents = Object.entries(handlers).map(([name, [options, handler]]) =>
    agent(name, { inputs: [contract(name)], ...Object(options) }, handler),
  );
  return {
    definition: fleet({ name: 'shop', agents }),
    names: Object.keys(handlers),
    repair: () => (isBroken = false),
  };
}

describe.skipIf(!hasCluster)('with PostgreSQL and NATS, stuck work', { timeout: 300_000 }, () => {
  const servers = useCluster();

  it('raises an alert for each agent that makes no progress, and none for those that wait for a reason', async () => {
    const begin = Reflect.get(AgentQueue.prototype, 'begin');
    AgentQueue.prototype.begin = function (...args) {
      return this.agent.name === 'skipped' ? null : begin.apply(this, args);
    };
    onTestFinished(() => void (AgentQueue.prototype.begin = begin));

    const check = async (place) => {
      const { definition, names, repair } = mixedFleet();
      const app = await place.open(definition);
      for (const name of names) {
        for (let n = 0; n < 3; n++) await app.send(contract(name), { key: 'k' });
      }
      const stalled = async () =>
        (await attention(place))
          .map((what) => /^agent-stalled: a message of the agent (\w+)/.exec(what)?.[1] ?? what)
          .toSorted();
      await expect.poll(stalled, EVENTUALLY).toEqual(['failing', 'skipped', 'stepping']);
      repair();
      await expect.poll(stalled, EVENTUALLY).toEqual(['skipped']);
      await app.drain({ timeoutMs: 0 });
    };
    await Promise.all([
      check(embeddedPlace()),
      check(clusterPlace(await servers.create({ partitions: 2, leaseMs: 60_000 }))),
    ]);
  });

  it.each(['freeze', 'halt'])(
    'does not count the time of a %s, and makes no dead letter of a queued message',
    async (level) => {
      const [Order, Bill] = [contract('order'), contract('bill')];
      const take = agent('take', { offers: [Order] }, ({ key }, ctx) =>
        ctx.call(Bill, { key: `for ${key}` }),
      );
      const shop = () =>
        fleet({
          name: 'shop',
          agents: [take, agent('bill', { offers: [Bill] }, ({ key }) => key)],
        });
      const place = clusterPlace(await servers.create({ partitions: 2, leaseMs: 60_000 }));
      await (await place.open(shop())).close();
      const client = await place.connect({ name: 'shop', queueWhenDown: true });
      const keys = ['a', 'b', 'c', 'd', 'e', 'f'];
      for (const key of keys) await client.send(Order, { key }, { id: key });
      expect(await runCli([level, '--reason', 'test', ...place.flags])).toMatchObject({ code: 0 });

      const app = await place.open(shop());
      for (let n = 0; n < 4; n++) {
        await sleep(2100);
        expect(await app.metrics()).not.toMatch(/(stalled|undelivered)_seconds/);
      }
      expect(await app.deadLetters()).toEqual([]);
    },
  );

  it('raises an alert while messages cannot be delivered', async () => {
    const [Order, Bill] = [
      contract('order'),
      defineContract('bill', Type.Object({ to: Type.String() }), { orderingKey: 'to' }),
    ];
    const bills = [];
    const take = agent('take', { inputs: [Order], outputs: [Bill] }, ({ key }, ctx) =>
      ctx.emit(Bill, { to: `for ${key}` }),
    );
    const bill = (options = {}) =>
      agent('bill', { inputs: [Bill], ...options }, ({ to }) => void bills.push(to));
    const expectAlert = async (place, app, rule, repair) => {
      await expect
        .poll(() => attention(place), EVENTUALLY)
        .toContainEqual(expect.stringContaining(`${rule}: `));
      expect(app.host.alerts.map((alert) => alert.rule)).toContain(rule);
      await repair();
      await expect.poll(() => attention(place), EVENTUALLY).toEqual([]);
    };
    const newPlace = async () => {
      const cluster = await servers.create({ partitions: 2, leaseMs: 30_000 });
      const open = (definition, options) =>
        cluster.open(definition, { nats: undefined, ...options });
      return { cluster, open, flags: clusterPlace(cluster).flags.slice(0, 4) };
    };

    const withoutNode = async () => {
      const place = await newPlace();
      const shop = () =>
        fleet({ name: 'shop', agents: [take, bill({ placement: { disk: 'ssd' } })] });
      const app = await place.open(shop());
      await app.send(Order, { key: 'k' });
      await expectAlert(place, app, 'messages-undelivered', () =>
        place.open(shop(), { labels: { disk: 'ssd' } }),
      );
      expect(bills).toContain('for k');
    };

    const withOlderCode = async () => {
      const place = await newPlace();
      const older = await place.open(
        fleet({ name: 'shop', agents: [agent('take', { inputs: [Order] }, () => {})] }),
      );
      const app = await place.open(fleet({ name: 'shop', agents: [take, bill()] }));
      await place.cluster.balanced(2);
      for (let n = 0; n < 20; n++) await app.send(Order, { key: `${n}` });
      await expectAlert(place, app, 'messages-undelivered', () => older.drain());
    };

    const rowsAt = Reflect.get(Backlog.prototype, 'rowsAt');
    const broken = new Set();
    const failing = vi.spyOn(Backlog.prototype, 'rowsAt').mockImplementation(async function (
      ...args
    ) {
      const rows = await rowsAt.apply(this, args);
      for (const row of rows) {
        if (broken.has((await row.message()).id)) throw new Error('the disk fails');
      }
      return rows;
    });
    onTestFinished(() => failing.mockRestore());
    const fromBacklog = async (place, id) => {
      const shop = () => fleet({ name: 'shop', agents: [take, bill()] });
      await (await place.open(shop())).close();
      broken.add(id);
      await (
        await place.connect({ name: 'shop', queueWhenDown: true })
      ).send(Order, { key: id }, { id });
      const app = await place.open(shop(), { onEvent: () => {} });
      await expectAlert(place, app, 'backlog-stalled', () => broken.delete(id));
      expect(bills).toContain(`for ${id}`);
    };

    await Promise.all([
      withoutNode(),
      withOlderCode(),
      fromBacklog(embeddedPlace(), 'embedded'),
      fromBacklog(
        clusterPlace(await servers.create({ partitions: 1, leaseMs: 60_000 })),
        'cluster',
      ),
    ]);
  });
});
