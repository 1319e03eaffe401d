import { randomBytes } from 'node:crypto';
import { describe, expect, it } from 'vitest';
import { agent, defineContract, fleet, Type } from '../../src/entry/index.ts';
import { until } from '../support/poll.ts';
import { hasCluster, useCluster } from './cluster.ts';
import { on, skein } from './control-fleet.ts';

const Job = defineContract('job', Type.Object({ key: Type.String() }), { orderingKey: 'key' });
const shop = (handler, options = {}) =>
  fleet({ name: 'shop', agents: [agent('work', { offers: [Job], ...options }, handler)] });
const range = (length) => Array.from({ length }, (_, i) => i);

/** Makes PostgreSQL refuse every record that contains the text. Returns a function that ends it. */
async function refuse(cluster, text) {
  const { database } = await cluster.link();
  await database.query(`CREATE FUNCTION refuse() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
    IF NEW::text LIKE '%${text}%' THEN RAISE EXCEPTION 'refused by a trigger' USING ERRCODE = 'check_violation'; END IF;
    RETURN NEW; END $$`);
  await database.query(
    'CREATE TRIGGER refuse BEFORE INSERT OR UPDATE ON skein.record FOR EACH ROW EXECUTE FUNCTION refuse()',
  );
  return () => database.query('DROP FUNCTION refuse() CASCADE');
}

describe.skipIf(!hasCluster)('with PostgreSQL and NATS, a fleet', { timeout: 180_000 }, () => {
  const servers = useCluster();

  it('dead-letters only the message whose commit the database refuses', async () => {
    const cluster = await servers.create({ partitions: 1, leaseMs: 60_000 });
    const ran = [];
    const handler = async ({ key }, ctx) => {
      await ctx.step('ask', () => (ran.push(key), key === 'k3' ? 'forbidden' : 'fine'));
      await ctx.sleep(1);
    };
    const app = await cluster.open(shop(handler));
    await refuse(cluster, 'forbidden');
    const results = await Promise.allSettled(range(8).map((n) => app.call(Job, { key: `k${n}` })));
    expect(results.map(({ reason }) => reason?.message)).toEqual(
      range(8).map((n) => (n === 3 ? expect.stringContaining('refused by a trigger') : undefined)),
    );
    expect(await app.deadLetters()).toMatchObject([
      { history: [{ detail: expect.stringContaining('refused by a trigger') }] },
    ]);
    expect(ran.filter((key) => key === 'k3').length).toBeLessThanOrEqual(5);
  });

  it('logs commits that keep failing, shows them in the status, and continues afterwards', async () => {
    const cluster = await servers.create({ partitions: 1, leaseMs: 60_000 });
    const released = Promise.withResolvers();
    const app = await cluster.open(
      shop((_, ctx) => ctx.step('ask', () => released.promise)),
      { node: 'a' },
    );
    const { id } = await app.send(Job, { key: 'a' });
    const allow = await refuse(cluster, '');
    released.resolve('done');
    await until(async () =>
      (await skein(cluster, ['status', ...on(cluster, 'a')])).stdout.includes(
        'refused by a trigger',
      ),
    );
    expect(JSON.stringify(cluster.events)).toContain('refused by a trigger');
    await allow();
    expect(await app.result(id)).toBe('done');
    expect(await app.deadLetters()).toEqual([]);
  });

  it('keeps the state of an ordering key that is too long for a PostgreSQL index', async () => {
    const cluster = await servers.create({ partitions: 2, leaseMs: 60_000 });
    const app = await cluster.open(
      shop((_, ctx) => (ctx.setState(ctx.state + 1), ctx.state), { state: 0 }),
    );
    const key = randomBytes(5000).toString('hex');
    expect(await app.call(Job, { key }, key)).toBe(0);
    expect(await app.call(Job, { key })).toBe(1);
  });

  it('does not overshoot a budget with steps that reserve on two nodes', async () => {
    const cluster = await servers.create({ leaseMs: 60_000 });
    let spent = 0;
    const handler = (_, ctx) =>
      ctx.step('ask', () => ((spent += 1), ctx.spend({ usd: 1 })), { reserve: { usd: 1 } });
    const definition = () => shop(handler, { budget: { usd: 5 }, concurrency: 40 });
    const [app] = await Promise.all([cluster.open(definition()), cluster.open(definition())]);
    await cluster.balanced(2);
    await Promise.all(range(40).map((n) => app.send(Job, { key: `k${n}` })));
    await until(async () => {
      const [{ done, running }] = (await app.status()).agents;
      return done >= 5 && running === 0;
    });
    expect(spent).toBe(5);
  });
});
