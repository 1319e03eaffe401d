import { join } from 'node:path';
import { DatabaseSync } from 'node:sqlite';
import { describe, expect, it, onTestFinished } from 'vitest';
import { partitionDirectory } from '../../../src/features/fleet/names.ts';
import { asObserved } from '../../../src/features/fleet/engine/index.ts';
import { runCharges } from '../../../src/features/runs/history/spending.ts';
import { runCost } from '../../../src/features/runs/index.ts';
import { agent, fleet } from '../../../src/entry/index.ts';
import { main } from '../../../src/surfaces/cli/main.ts';
import { processSurface } from '../../../src/surfaces/cli/process.ts';
import { hasCluster, useCluster } from '../../cluster/cluster.ts';
import { pathsContaining } from '../../support/stored-files.ts';
import { startApi } from './fixture.ts';
import { startRun } from './runs-fixture.ts';
import { Ask, costs, expectCounters, shop, spendAndCount, WAIT } from './spending-fleet.ts';

const surface = processSurface();
const DAY_MS = 86_400_000;
const dayBefore = (days: number) => new Date(Date.now() - days * DAY_MS).toISOString().slice(0, 10);

async function skein(cwd: string, ...args: string[]) {
  let out = '';
  const stdout = {
    write: (more: string) => void (out += more),
    isTTY: true,
    columns: 160,
    rows: 30,
    colors: 1,
  };
  expect(await main(args, { ...surface, cwd, env: {}, stdout, stderr: stdout }), out).toBe(0);
  return args.includes('--json') ? JSON.parse(out) : out;
}

async function serve(options = {}) {
  const api = await startApi(options);
  onTestFinished(() => api.close());
  return api;
}

describe('the spending and counters of a fleet', { timeout: 180_000 }, () => {
  it('match the underlying lists after a retry, an approval, a restart and an erasure', async () => {
    const [{ definition, courier }, api] = [shop(), await serve()];
    const running = await spendAndCount(api, () => definition.open({ home: api.home }), courier);
    await running.send(Ask, { customer: 'bob', text: 'refund again', model: 'large', usd: 1 });
    await expect.poll(async () => (await api.get('/fleets/shop')).body.approval, WAIT).toBe(1);
    await running.close();

    const status = await skein(api.cwd, 'status', '--spending', '30', '--json');
    expect(status.spending).toEqual((await api.get('/spending', { as: 'viewer' })).body);
    expect(status.attention).toMatchObject([
      { kind: 'approval', what: '1 tool call awaiting approval' },
    ]);
    expect(await skein(api.cwd, 'status')).toMatch(
      /spending .*\$5\.35 \+ unknown in 7 days\n.*shop\/clerk.*\n.*local unknown/,
    );
    expect(await skein(api.cwd, 'status', 'shop', '--spending')).toMatch(
      /^spending [^]*shop\/bob +\$2\.20/,
    );
    expect(await skein(api.cwd, 'verify', '--all', '--json')).toMatchObject({ sound: true });
    expect(pathsContaining(api.home, 'ada@example.com')).toEqual([]);
  });

  it("are filtered by date range, refuse an invalid range, and cannot be read with an end user's token", async () => {
    const api = await serve({ fleets: [shop().definition] });
    await api.fleets[0].send(Ask, { customer: 'ada', text: 'hello', model: 'large', usd: 1 });
    await expectCounters(api, { completed: 1 });
    const total = async (query) => (await api.get(`/spending?${query}`)).body.total.usd;
    const queries = [
      `from=${dayBefore(1)}`,
      `to=${dayBefore(2)}`,
      `from=${dayBefore(-2)}&to=${dayBefore(-3)}`,
      'source=runs',
      'fleet=x',
    ];
    expect(await Promise.all(queries.map(total))).toEqual([1, 0, 0, 0, 0]);
    expect(Object.keys((await api.get('/spending?groupBy=model')).body)).toEqual([
      'from',
      'to',
      'timeZone',
      'total',
      'models',
      'notes',
    ]);
    for (const query of [
      'from=2026-02-30',
      'to=soon',
      'from=2001-01-01',
      `from=${dayBefore(-2)}`,
      'days=0',
      'groupBy=x',
    ]) {
      expect([400, 422], query).toContain((await api.get(`/spending?${query}`)).status);
    }
    const { token } = (
      await api.post('/fleets/shop/users/tokens', { user: 'ada', contracts: [Ask.type] })
    ).body;
    expect([401, 403]).toContain(
      (await api.get('/spending?user=ada', { headers: { authorization: `Bearer ${token}` } }))
        .status,
    );
  });

  it("count a model call once, at its step's reported cost, if it is both metered automatically and reported", async () => {
    const clerk = agent('clerk', { inputs: [Ask] }, async (_, ctx) => {
      await ctx.step('ask', () => {
        ctx.spend(asObserved({ tokens: 100, usd: 0, model: 'large' }));
        ctx.spend({ tokens: 100, usd: 0.5 });
      });
    });
    const api = await serve({ fleets: [fleet({ name: 'shop', agents: [clerk] })] });
    await api.fleets[0].send(Ask, { customer: 'ada', text: 'hello', model: '' });
    await expectCounters(api, { completed: 1 });
    expect((await api.get('/spending')).body.models.items).toMatchObject([
      { name: 'large', usd: 0.5, tokens: 100, unpricedTokens: 0 },
    ]);
  });

  it('count spending from an earlier release that kept no daily records exactly once', async () => {
    const [{ definition }, api] = [shop(), await serve()];
    const spend = async (usd, completed) => {
      const running = await definition.open({ home: api.home });
      await running.send(Ask, { customer: 'ada', text: 'hello', model: 'large', usd });
      await expectCounters(api, { completed });
      await running.close();
    };
    await spend(1, 1);
    const store = new DatabaseSync(join(partitionDirectory(api.home, 'shop', 0), 'store.db'));
    store.exec(`DELETE FROM record WHERE "table" LIKE '%spending%'`);
    store.close();
    expect((await api.get('/spending')).body).toMatchObject({
      total: { usd: 1 },
      notes: [expect.stringMatching('earlier release')],
    });
    await spend(2, 2);
    const { total, models, users } = (await api.get('/spending')).body;
    expect(total.usd).toBe(3);
    expect(costs(models)).toEqual({ large: 2, null: 1 });
    expect(costs(users)).toEqual({ ada: 2, null: 1 });
  });

  it('keep an amount but drop its attribution to a user after the retention period', async () => {
    const api = await serve({ fleets: [shop({ retention: { maxAgeMs: 1000 } }).definition] });
    await api.fleets[0].send(Ask, { customer: 'ada', text: 'hello', model: 'large', usd: 1 });
    await expect
      .poll(async () => costs((await api.get('/spending')).body.users), WAIT)
      .toEqual({ null: 1 });
  });
});

describe.skipIf(!hasCluster)(
  'with PostgreSQL and NATS, the spending and counters of a cluster',
  () => {
    const servers = useCluster();

    it('match the underlying lists across partitions', { timeout: 240_000 }, async () => {
      const { definition, courier } = shop();
      const cluster = await servers.create({ partitions: 3, leaseMs: 60_000 });
      const api = await serve({ cluster: { store: cluster.store, nats: cluster.nats } });
      const node = await spendAndCount(
        api,
        () => cluster.open(definition, { node: 'a', home: api.home }),
        courier,
      );
      const { spending } = await skein(api.cwd, 'status', '--spending', '30', '--json');
      await node.close();
      expect(spending).toEqual((await api.get('/spending')).body);
    });
  },
);

it(
  'the API and the CLI report the same cost for a run, and total spending counts it once after it is forked or dropped',
  { timeout: 180_000 },
  async () => {
    const { api, top, live, fleet: runs, ...run } = await startRun(['Break it (id: bad)']);
    onTestFinished(() => run.close());
    await Promise.all([
      run.reaches('slow', 'working'),
      run.reaches('ci', 'held'),
      run.reaches('bad', 'open'),
    ]);
    const get = async (path) => (await api.get(path)).body;
    const tasks = await Promise.all(
      ['slow', 'ci', 'bad'].map((task) => get(`/runs/1/tasks/${task}`)),
    );
    expect([
      (await get('/runs')).items[0].cost,
      (await get('/runs/1')).cost.spent,
      tasks.flatMap(({ attempts }) => attempts).reduce((sum, { cost }) => sum + cost, 0),
      (await skein(top, 'runs', '--json')).runs[0].cost.spent,
      (await skein(top, 'status', '--json')).summary.cost.total,
      (await get('/spending')).total.usd * 1e6,
    ]).toEqual(Array.from({ length: 6 }, () => 750_000));
    const { counts, items } = await get('/board');
    expect((await get('/runs/1')).columns).toEqual(counts);
    for (const [column, count] of Object.entries(counts)) {
      expect(items.filter((card) => card.column === column)).toHaveLength(count);
    }

    // An agent without a price: unknown until it reports, and then an estimate.
    const view = structuredClone(live.view());
    view.run.spec.agents[0].attemptPrice = null;
    expect(runCost(view)).toEqual({ spent: 500_000, unknownAttempts: 1, isEstimate: true });
    view.tasks[0].metered = {
      cost: 160_000,
      tokens: 9,
      session: null,
      isEstimate: true,
      model: 'opus',
    };
    expect(runCost(view)).toEqual({ spent: 660_000, unknownAttempts: 0, isEstimate: true });
    expect(runCharges(view).at(-1)).toMatchObject({
      cost: 160_000,
      tokens: 9,
      isEstimate: true,
      model: 'opus',
    });

    live.kill();
    await live.ended;
    const { entries } = (await runs.verify('1')).value;
    expect(await runs.fork('1', entries - 1)).toMatchObject({ ok: true });
    expect(await skein(top, 'runs')).toMatch(/^2 .*\$0\.75.*\n1 .*\$0\.75/);
    for (const number of ['1', '2']) {
      expect((await get('/spending')).agents.items).toMatchObject([
        { name: 'script', fleet: null, usd: 0.75 },
      ]);
      expect(await runs.drop(number, { force: true })).toMatchObject({ ok: true });
    }
    expect(await get('/spending')).toMatchObject({ total: { usd: 0.75 }, notes: [] });
  },
);
