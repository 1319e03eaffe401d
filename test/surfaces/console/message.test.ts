import { setTimeout as sleep } from 'node:timers/promises';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { agent, defineContract, fleet, NonRetryableError, Type } from '../../../src/entry/index.ts';
import { hasCluster, useCluster } from '../../cluster/cluster.ts';
import { modelServer, shop } from '../../features/fleet/llm/model-server.ts';
import { SDKS } from '../../features/fleet/llm/sdks.ts';
import { startApi } from '../http/fixture.ts';
import { MARKUP } from '../http/fleets-desk.ts';
import { noChromium, openConsole } from './harness.ts';

const contract = (name, options) =>
  defineContract(name, Type.Object({ order: Type.String(), email: Type.String() }), {
    orderingKey: 'order',
    user: 'email',
    ...options,
  });
const [Order, Ticket, Return, Refund] = ['order', 'ticket', 'return', 'refund'].map((name) =>
  contract(name),
);
const Ship = contract('ship', { result: Type.String() });

function store(world) {
  const agents = [
    agent('checkout', { inputs: [Order], maxAttempts: 1 }, async (order, ctx) => {
      ctx.setAttributes({ plan: 'pro', country: 'NL' });
      await Promise.all([
        ctx.step('reserve stock', () => sleep(60)),
        ctx.step('score fraud', () => sleep(140).then(() => ctx.spend({ usd: 0.02, tokens: 900 }))),
      ]);
      await ctx.step('charge card', () => sleep(200, { charge: (world.charges += 1) }));
      ctx.setStatus('shipping');
      await ctx.call(Ship, order);
      await ctx.sleep(new Date('2099-06-15'));
    }),
    agent('shipping', { offers: [Ship] }, (_, ctx) =>
      ctx.step('book courier', async () => {
        await sleep(100);
        if (world.isDown) throw new NonRetryableError('the courier has no pickup slot');
        return 'booked';
      }),
    ),
    agent('support', { inputs: [Ticket], outputs: [Refund] }, ({ order }, ctx) =>
      SDKS[0].ask(
        ctx,
        world.model,
        { refund: { execute: () => ({ refunded: 49 }) } },
        `Please refund ${order}`,
      ),
    ),
    agent('returns', { inputs: [Return] }, () => {}),
    agent('pay', { inputs: [Refund] }, () => {}),
  ];
  return fleet({ name: 'store', agents, inputs: [Order, Ticket, Return, Refund] });
}

/** Only one of the deployments needs the checks of the screens. */
function pageTests(open, checksScreens) {
  const world = { charges: 0, isDown: true, model: '' };
  const data = { order: 'A-1042', email: 'ada@example.com' };
  let [api, app, ui] = [];
  const check = (name) => checksScreens && ui.checkScreen(name);
  const lane = (text) => ui.page.locator('.lane', { hasText: text });
  const visit = async (type) => {
    const { id } = await app.send(type, data);
    await ui.goto(`/fleets/store/messages/${id}`);
    return id;
  };

  beforeAll(async () => {
    ({ api, app } = await open(store(world)));
    ui = await openConsole(api.url);
  }, 120_000);
  afterAll(async () => {
    try {
      await ui?.close();
    } finally {
      await api?.close();
    }
  }, 120_000);

  it("a message's page shows the failed step of a called agent, resumes from that step, and says why a message waits", async () => {
    const first = await visit(Order);
    await ui.see('checkout failed on order', '.view');
    await ui.see(/step book courier[^]*no pickup slot[^]*message\.test\.ts[^]*A-1042/, '.side');
    await ui.see(
      /A-1042[^]*ada@example\.com[^]*shipping[^]*plan pro[^]*\$0\.02/,
      '.message-summary',
    );
    const [fraud, charge, book] = await Promise.all(
      ['score fraud', 'charge card', 'book courier'].map((name) =>
        lane(name).locator('.bar').boundingBox(),
      ),
    );
    expect(fraud.x < charge.x && charge.x < book.x).toBe(true);
    await check('message-failed');
    await ui.press('Parts of call ship');
    await ui.until(async () => expect(await lane('book courier').count()).toBe(0));
    await ui.press('Parts of call ship');
    world.isDown = false;
    await ui.press('Retry', '.side');
    await ui.see(/Sleeps, until Jun 1\d, 2099/, '.message-waits');
    expect(world.charges).toBe(1);
    await lane('charge card').getByRole('link').click();
    await ui.see(/Output[^]*charge: 1/, '.side');
    await check('message-waiting');
    await visit(Order);
    await ui.see('behind 1 earlier message with the same key', '.message-waits');
    expect(await ui.page.getAttribute('.message-waits a', 'href')).toContain(first);
  });

  it("a message's page updates a model conversation while it streams", async () => {
    const { promise: hold, resolve } = Promise.withResolvers();
    const text = `I have refunded **$49**. ${MARKUP}`;
    world.model = (
      await modelServer((body, number) => (number === 1 ? shop(body) : { text, hold }))
    ).url;
    await visit(Ticket);
    await ui.see(
      /Be brief[^]*Please refund A-1042[^]*120 tokens[^]*Calls refund[^]*refunded: 49[^]*streaming\s+I have\s*$/,
      '.chat',
    );
    await check('message-conversation');
    resolve();
    await ui.see('$49', '.chat strong');
    await ui.see('completed', '.page-head');
    expect(await ui.page.locator('.view img, .view script').count()).toBe(0);
  });

  it("a fleet's page shows charts, links its counters to message lists, and draws no graph edge through a node", async () => {
    await ui.goto('/fleets/store');
    await ui.see(/2 completed[^]*p95[^]*2 dead letters[^]*\$0\.02 spent/, '.fleet-charts');
    const table = await ui.page.getByRole('group', { name: 'Agents' }).boundingBox();
    expect(table.y + table.height).toBeLessThan(900);
    const crossed = await ui.page.evaluate(() =>
      [...document.querySelectorAll('.graph path')].map((path) => {
        const points = Array.from({ length: 400 }, (_, i) =>
          path
            .getPointAtLength((path.getTotalLength() * i) / 400)
            .matrixTransform(path.getScreenCTM()),
        );
        return [...document.querySelectorAll('.node')].filter((node) => {
          const { left, right, top, bottom } = node.getBoundingClientRect();
          return points.some(({ x, y }) => x > left + 1 && x < right - 1 && y > top && y < bottom);
        }).length;
      }),
    );
    expect(crossed).toEqual([0, 0, 0, 0, 0, 0]);
    await check('fleet-charts');
    await ui.page.locator('.graph').scrollIntoViewIfNeeded();
    await ui.shot('fleet-graph');
    await ui.page.getByRole('combobox', { name: 'Range' }).selectOption('7d');
    await ui.page.getByRole('combobox', { name: 'Agent' }).selectOption('support');
    await ui.see(/One bar is 2 h[^]*1 completed[^]*0 dead letters/, '.view');
    expect(await ui.page.locator('.stats > div:not(:has(a))').count()).toBe(0);
    await ui.page.locator('tr:has-text("checkout") [data-title=Waiting] a').click();
    expect(await ui.hash()).toBe('#/fleets/store?tab=messages&agent=checkout&state=waiting');
    await ui.until(async () => expect(await ui.page.locator('tbody tr').count()).toBe(1));
  });
}

describe.skipIf(noChromium)(
  'with Chromium, the console of an embedded fleet',
  { timeout: 120_000 },
  () => {
    pageTests(async (definition) => {
      const api = await startApi({ fleets: [definition] });
      return { api, app: api.fleets[0] };
    }, true);
  },
);

describe.skipIf(noChromium || !hasCluster)(
  'with Chromium, PostgreSQL and NATS, the console of three nodes',
  { timeout: 120_000 },
  () => {
    const servers = useCluster();
    pageTests(async (definition) => {
      const cluster = await servers.create({ partitions: 3, leaseMs: 20_000, keep: true });
      const [app] = [
        await cluster.open(definition),
        await cluster.open(definition),
        await cluster.open(definition),
      ];
      await cluster.balanced(3);
      return {
        app,
        api: await startApi({ cluster: { store: cluster.store, nats: cluster.nats } }),
      };
    }, false);
  },
);
