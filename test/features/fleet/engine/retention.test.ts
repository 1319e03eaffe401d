/** The history of a real flow: its size, explaining it, replaying it and pruning it. */
import { randomBytes } from 'node:crypto';
import { existsSync, readdirSync, statSync, utimesSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { explainMessage } from '../../../../src/operations/ledger/explain-message.ts';
import { pruneHosts } from '../../../../src/operations/ledger/prune.ts';
import {
  findLedgerStores,
  verifyAllLedgers,
} from '../../../../src/operations/ledger/verify-all.ts';
import { agent, defineContract, fleet, replayFlow, Type } from '../../../../src/entry/index.ts';
import { repositoryPlaces } from '../../../../src/runtime/embedded/places.ts';
import { eventually } from '../../../support/poll.ts';
import { temporaryDirectory } from '../../../support/temporary.ts';

const Order = defineContract(
  'shop.event.order.v1',
  Type.Object({ customer: Type.String(), text: Type.String() }),
  {
    orderingKey: 'customer',
  },
);
const Quote = defineContract('shop.intent.quote.v1', Type.Object({ n: Type.Integer() }), {
  result: Type.Object({ cents: Type.Integer() }),
});
const Invoice = defineContract('shop.event.invoice.v1', Type.Object({ cents: Type.Integer() }));

let home = '';
let flow = null;
beforeEach(() => void (home = temporaryDirectory('retention')));
afterEach(async () => {
  await close();
});

let drafts = 0;
const quote = agent('quote', { offers: [Quote] }, ({ n }) => ({ cents: n * 100 }));
const bill = (factor = 1) =>
  agent('bill', { inputs: [Order], outputs: [Invoice], state: 0 }, async ({ text }, ctx) => {
    const n = await ctx.step('draft', () => ((drafts += 1), text.length), { ledger: true });
    ctx.spend({ tokens: 12, usd: 0.5 });
    if (text.startsWith('wait')) await ctx.waitForSignal('go');
    await ctx.sleep(1);
    const { cents } = await ctx.call(Quote, { n });
    ctx.setState(ctx.state + cents);
    ctx.emit(Invoice, { cents: (ctx.state + cents) * factor });
  });

async function open(options = {}) {
  flow = await fleet({
    name: 'shop',
    inputs: [Order],
    outputs: [Invoice],
    agents: [bill(), quote],
    ...options,
  }).open({ home });
}

async function close() {
  await flow?.close();
  flow = null;
}

async function order(key: string, text = 'tea', customer = 'acme') {
  const { id } = await flow.send(Order, { customer, text }, key);
  if (!text.startsWith('wait')) await flow.result(id);
  return id;
}

/** A time that separates what happened before from what happens after. */
async function cutoffTime() {
  await sleep(5);
  const now = Date.now();
  await sleep(5);
  return now;
}

it('with a retention, deletes old outputs and sweeps the user index, but keeps the outputs that keepOutputs asks for', async () => {
  const Visit = defineContract('visit', Type.Object({ who: Type.String() }), { user: 'who' });
  const desk = agent('desk', { offers: [Visit], outputs: [Invoice] }, (_, ctx) =>
    ctx.emit(Invoice, { cents: 1 }),
  );
  const options = {
    inputs: [Visit],
    agents: [desk],
    retention: { maxAgeMs: 1000 },
    keepResultsMs: 1000,
  };
  const links = () => flow.host.read('flow', { table: 'user', prefix: 'user/', limit: 10 });
  await open({ ...options, keepOutputs: 5 });
  await flow.call(Visit, { who: 'ann' });
  expect(await links()).not.toEqual([]);
  await eventually(
    async () =>
      expect(await flow.host.read('flow', { table: 'user', keys: ['swept'] })).toHaveLength(1),
    {
      interval: 200,
    },
  );
  expect(await flow.host.read('flow', { table: 'user', keys: ['output-marks'] })).toEqual([]);
  expect(await flow.outputs()).toHaveLength(1);
  await close();
  await open(options);
  await eventually(
    async () => {
      expect(await flow.outputs()).toEqual([]);
      expect(await links()).toEqual([]);
    },
    { interval: 200 },
  );
}, 180_000);

const places = () => repositoryPlaces(home, process.env, home);
const store = () => findLedgerStores(places(), []).stores.get('host/flow/shop')!;
const prune = async (before: number, dryRun = false) =>
  (await pruneHosts({ home, host: 'shop', before, dryRun })).value[0];
const explain = (subject: string) => explainMessage(findLedgerStores(places(), []).stores, subject);
const explainAsText = async (subject: string) =>
  (await explain(subject)).value.lines.map(({ what }) => what).join('\n');

it('explains a message by its id, its key or a message that it caused, with its steps, calls, usage and outputs', async () => {
  await open();
  const [id, other] = await Promise.all([order('order-1'), order('order-2', 'coffee', 'other')]);
  await flow.settled();
  const text = await explainAsText(id);
  expect(text).toMatch(
    /order\.v1.*reached flow[^]*step draft returned 3[^]*used 12 tokens and \$0\.5[^]*called shop\.intent\.quote\.v1[^]*agent quote completed[^]*emitted shop\.event\.invoice\.v1 \{"cents":300\}[^]*agent bill completed/,
  );
  expect(text).not.toMatch(new RegExp(`${other}|returned 6`));
  expect(await explainAsText('order-1')).toBe(text);
  expect(await explainAsText(/agent quote completed \S+ \(message (\w+)/.exec(text)![1]!)).toBe(
    text,
  );
  expect(await explain('order-3')).toMatchObject({
    ok: false,
    problem: { kind: 'missing', details: [] },
  });
});

it('replayFlow replays a time range from recorded results, even if its messages depend on state from before the range', async () => {
  await open();
  await order('a');
  const waiting = await order('w', 'wait', 'slow');
  await close();
  await open();
  const from = await cutoffTime();
  await flow.signal(waiting, 'go', null);
  await flow.result(waiting);
  await order('b', 'x'.repeat(400_000));
  const to = await cutoffTime();
  await order('c');
  const ran = drafts;
  const replay = (factor: number, range = {}) =>
    replayFlow({ home, name: 'shop', agents: [bill(factor)], ...range });
  expect(await replay(1)).toMatchObject({ messages: 4, differing: 0, missing: 0 });
  expect(await replay(1, { from: new Date(from), to })).toMatchObject({
    messages: 2,
    differing: 0,
    missing: 0,
  });
  expect(await replay(2, { from: to })).toMatchObject({
    messages: 1,
    differing: 1,
    first: { agent: 'bill' },
  });
  expect(drafts).toBe(ran);
  await expect(replay(1, { from: 'yesterday' })).rejects.toThrow('"from"');
  await expect(replay(1, { from: to, to: from })).rejects.toThrow('later than');
});

it.each(['running', 'stopped'])(
  'pruning a %s flow keeps its unfinished message, and reports what was removed',
  async (state) => {
    await open();
    const done = await order('old');
    const waiting = await order('open', 'wait', 'slow');
    await vi.waitFor(
      async () => expect(await explainAsText(waiting)).toContain('waits for signal go'),
      60_000,
    );
    await close();
    const { checkpoint } = verifyAllLedgers(places(), [], null).value;
    const before = await cutoffTime();
    await open();
    await order('new', 'tea', 'other');
    if (state === 'stopped') await close();

    const planned = await prune(before, true);
    expect(await explainAsText(done)).toContain('agent bill completed');
    const pruned = await prune(before);
    expect(pruned).toMatchObject({
      live: state === 'running',
      error: null,
      entries: planned.entries,
      keptOpen: planned.keptOpen,
    });
    expect(Math.min(pruned.entries, pruned.commits, pruned.keptOpen)).toBeGreaterThan(0);
    expect(await prune(before)).toMatchObject({ entries: 0, error: null });
    expect(verifyAllLedgers(places(), [], checkpoint).value).toMatchObject({ sound: true });
    expect(await explain('old')).toMatchObject({
      problem: {
        details: [expect.stringMatching(/^host\/flow\/shop: history before .* was pruned$/)],
      },
    });
    expect(await explainAsText('new')).not.toContain('pruned');
    expect(await explainAsText('open')).toContain('step draft returned 4');
    expect(await replayFlow({ home, name: 'shop', agents: [bill()] })).toMatchObject({
      messages: 1,
      differing: 0,
      prunedBefore: before,
    });

    if (state === 'stopped') await open();
    await flow.signal(waiting, 'go', null);
    await flow.result(waiting);
    await order('old');
    await order('newer');
    await flow.settled();
    expect((await flow.outputs()).map(({ message }) => message.data.cents)).toEqual([
      300, 300, 400, 600,
    ]);
  },
);

it('removes the blobs that only pruned history refers to', async () => {
  await open();
  await order('done', 'x'.repeat(400_000));
  const waiting = await order('open', 'wait'.repeat(100_000), 'slow');
  await close();
  const directory = join(store(), '../blobs');
  const blobs = () => readdirSync(directory, { recursive: true }).filter((name) => name.length > 2);
  for (const name of blobs()) utimesSync(join(directory, name), 1, 1);
  expect(await prune(2000)).toMatchObject({ blobs: 0 });
  const before = await cutoffTime();
  expect(await prune(before, true)).toMatchObject({ blobs: 1 });
  expect(blobs().length).toBe(2);
  expect(await prune(before)).toMatchObject({ blobs: 1 });
  expect(blobs().length).toBe(1);
  await open();
  await flow.signal(waiting, 'go', null);
  await flow.result(waiting);
});

it('prunes automatically only with a retention option', async ({ annotate }) => {
  await annotate('waits for the shortest retention to pass');
  await expect(open({ retention: { maxAge: 1000 } })).rejects.toThrow('maxAge');
  await open({ retention: { maxAgeMs: 1000 } });
  await order('old');
  await vi.waitFor(async () => expect((await explain('old')).ok).toBe(false), {
    timeout: 60_000,
    interval: 250,
  });
  await close();
  expect(verifyAllLedgers(places(), [], null).value).toMatchObject({ sound: true });
}, 90_000);

it('stores a message with three steps in under 5.4 kB, and frees most of that space when it is pruned', async ({
  annotate,
}) => {
  await annotate('needs enough items to fill several blocks');
  const Item = Type.Object({ n: Type.Integer(), text: Type.String() });
  const [A, B, C] = ['a', 'b', 'c'].map((name) => defineContract(`shop.event.${name}.v1`, Item));
  const pass = (name, from, to) =>
    agent(
      name,
      { inputs: [from], outputs: to ? [to] : [] },
      (item, ctx) => void (to && ctx.emit(to, item)),
    );
  await open({
    inputs: [A],
    outputs: [],
    agents: [pass('one', A, B), pass('two', B, C), pass('three', C)],
  });
  const count = 1500;
  await Promise.all(
    Array.from({ length: count }, (_, n) =>
      flow.send(A, { n, text: randomBytes(90).toString('base64') }, `item-${n}`),
    ),
  );
  await flow.settled();
  await close();
  const { size } = statSync(store());
  expect(size / count).toBeLessThan(5400);
  expect((await explainAsText('item-7')).match(/completed/g)).toHaveLength(3);
  await prune(await cutoffTime());
  expect(statSync(store()).size).toBeLessThan(size / 2);
  expect(existsSync(`${store()}-wal`) ? statSync(`${store()}-wal`).size : 0).toBe(0);
  expect(verifyAllLedgers(places(), [], null).value).toMatchObject({ sound: true });
}, 120_000);
