import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { openDatabase, pushPolicy } from '../../../src/features/fleet/index.ts';
import { searchLedgers } from '../../../src/operations/ledger/index.ts';
import { openMemory } from '../../../src/entry/index.ts';
import { policyFiles } from '../../../src/platform/index.ts';
import { encodeLedgerHeader } from '../../../src/core/protocol/ledger.ts';
import { processSurface } from '../../../src/surfaces/cli/index.ts';
import { openContext } from '../../../src/surfaces/http/context.ts';
import { hasCluster, useCluster } from '../../cluster/cluster.ts';
import { type Api, startApi } from './fixture.ts';
import { activatePolicy, MARKUP, sendRefunds, SHOP, shop, tamper } from './records-fleet.ts';

async function read(api: Api, path: string) {
  const { status, body } = await api.get(path, { as: 'viewer' });
  expect(status, JSON.stringify(body)).toBe(200);
  return body;
}

async function everyPage(api: Api, path: string, cursor = '') {
  const { items, next } = await read(api, path + cursor);
  return next === null ? items : [...items, ...(await everyPage(api, path, `&cursor=${next}`))];
}

async function expectDecisions(api: Api) {
  const all = (await everyPage(api, `/policy/decisions?ledger=${SHOP}&limit=1`)).filter(
    ({ agent }) => agent === 'pay',
  );
  expect(all.toSorted((a, b) => a.verdict.localeCompare(b.verdict))).toMatchObject([
    { verdict: 'allowed', action: 'flow.pay' },
    {
      verdict: 'denied',
      action: 'shop.intent.refund.v1',
      reason: 'forbidden',
      rules: ['ask', 'too-much'],
    },
    { verdict: 'held', reason: 'a <b>person</b> decides' },
  ]);
  const { items } = await read(api, `/policy/decisions?ledger=${SHOP}&verdict=denied`);
  expect(items).toHaveLength(1);
  return read(api, `/ledgers/${encodeURIComponent(items[0].ledger)}/entries/${items[0].index}`);
}

describe('the records of a state directory', () => {
  let api: Api;
  let ids: string[];
  beforeAll(async () => {
    api = await startApi({ fleets: [shop()] });
    ids = await sendRefunds(api.fleets[0]);
  }, 120_000);
  afterAll(() => api.close());

  it('has the decisions with their rules, and the active policy', async () => {
    const entry = await expectDecisions(api);
    expect(entry).toMatchObject({
      cause: ids[1],
      body: { gave_up: 'denied' },
      proof: { index: entry.index },
    });
    expect(JSON.parse(Buffer.from(entry.proof.body, 'hex').toString())).toEqual(entry.body);
    expect(await read(api, '/policy')).toMatchObject({ active: null, rules: [] });
    await activatePolicy(api.cwd);
    expect(await read(api, '/policy')).toMatchObject({
      rules: [{ id: 'no-agents' }],
      history: [{ by: ['alice', 'bob'] }],
    });
  });

  it('searches a ledger, newest first', async () => {
    const entries = `/ledgers/${SHOP}/entries`;
    const indexes = (await everyPage(api, `${entries}?limit=3`)).map(({ index }) => index);
    expect(indexes).toEqual(indexes.map((_, i) => indexes.length - 1 - i));
    expect(indexes.length).toBeGreaterThan(6);
    expect((await read(api, `${entries}?q=TOO-MUCH&kind=decision`)).items).toMatchObject([
      { cause: ids[1] },
    ]);
    const { items } = await read(api, `${entries}?kind=decision&correlation=${ids[2]}`);
    expect(items).toMatchObject([{ summary: expect.stringContaining('waits for approval') }]);
    for (const path of [
      `${entries}/99999`,
      '/ledgers/..%2Fpolicy/entries',
      '/policy/decisions?ledger=x',
      '/memories/search?memory=..',
    ]) {
      expect((await api.get(path)).status, path).toBe(404);
    }
    for (const query of ['cursor=x', 'kind=x', 'correlation=x']) {
      expect((await api.get(`${entries}?${query}`)).status).toBe(400);
    }
  });

  it('searches memories with provenance, and shows private scopes only to operators', async () => {
    const found = () =>
      api.get('/memories/search?memory=fleet-shop&q=kettles').then(({ body }) => body.items);
    await expect.poll(found).toMatchObject([{ text: MARKUP, author: 'agent:shop/pay' }]);
    const other = await openMemory({ home: api.home, agent: 'agent:memory/other' });
    await other.learn({ text: 'a private harbour' });
    const source = await other.learn({ text: 'a tide table', scope: 'universal' });
    await other.learn({
      text: 'a public harbour',
      scope: 'universal',
      sources: [source],
      tags: ['sea'],
    });
    await other.close();
    const { items } = await read(api, '/memories/search?q=harbour');
    expect(items.find(({ text }) => text === 'a public harbour')).toMatchObject({
      sources: [source],
      tags: ['sea'],
    });
    expect(JSON.stringify(items)).not.toContain('a private harbour');
    expect((await api.get('/memories/search?scope=agent/other', { as: 'viewer' })).status).toBe(
      403,
    );
    const all = (await api.get('/memories/search?q=harbour', { as: 'operator' })).body.items;
    expect(all.map(({ text }) => text)).toContain('a private harbour');
    const { found: shown } = await openContext({
      surface: { ...processSurface(), cwd: api.cwd },
      home: api.home,
    }).command({ name: 'ada' }, ['memory', 'recall', 'harbour']);
    expect(all.map(({ text }) => text)).toEqual(
      shown.filter(({ host }) => host === undefined).map(({ text }) => text),
    );
  });

  it('keeps an encrypted memory closed without its passphrase', async () => {
    const secret = await openMemory({
      home: api.home,
      host: 'vault',
      passphrase: 'correct horse battery',
    });
    await secret.learn({ text: 'the combination is 1234' });
    const search = () => api.get('/memories/search?memory=vault');
    expect(await search()).toMatchObject({
      status: 403,
      body: { detail: expect.stringContaining('SKEIN_MEMORY_KEY') },
    });
    await secret.close();
    expect((await search()).body.detail).toContain('SKEIN_MEMORY_KEY');
    const { ledger, encrypted } = (await read(api, '/memories')).items.find(
      ({ name }) => name === 'vault',
    );
    expect(encrypted).toBe(true);
    const { items } = await read(api, `/ledgers/${encodeURIComponent(ledger)}/entries`);
    expect(items[0].summary).toContain('encrypted');
  });

  it('verifies once for concurrent requests, and reports tampering', async () => {
    const [first, second] = await Promise.all([
      read(api, '/verification'),
      read(api, '/verification'),
    ]);
    // Only the encrypted memory of the previous test cannot be checked.
    const unchecked = [expect.stringMatching(/vault: its records were not checked/)];
    expect(first).toMatchObject({
      result: 'incomplete',
      unchecked,
      findings: [],
      startedAt: second.startedAt,
    });
    expect(first.ledgers.filter(({ sound }) => !sound)).toEqual([]);
    const names = ({ ledgers, items = ledgers }) => new Set(items.map(({ name }) => name));
    expect(names(first)).toEqual(names(await read(api, '/ledgers')));
    await api.fleets[0].close();
    tamper(api.home);
    const { result, ledgers } = await read(api, '/verification');
    expect(result).toBe('failed');
    expect(ledgers.filter(({ sound }) => !sound)).toMatchObject([{ name: 'host/flow/shop' }]);
  });
});

it('a search reads a bounded part of merged ledgers, and passes over pruned entries', async () => {
  const fields = {
    kind: 'cost',
    bodyLength: 0,
    commit: 1,
    incarnation: 1,
    id: '1'.repeat(32),
    causation: null,
    host: '2'.repeat(12),
  };
  const source = (name, offset) => ({
    name,
    length: () => 6000,
    read: async (from, count) =>
      Array.from({ length: count }, (_, i) => from + i)
        .filter((index) => index < 1000 || index >= 4000)
        .map((index) => ({
          index,
          body: null,
          header: encodeLedgerHeader({
            ...fields,
            index,
            time: 2 * index + offset,
            realmHash: new Uint8Array(16),
          }),
        })),
  });
  const pages = [];
  for (let position; position !== null; position = pages.at(-1).next) {
    pages.push(
      await searchLedgers([source('a', 0), source('b', 1)], position, 50, ({ index, at }) =>
        index % 1000 === 0 ? at : null,
      ),
    );
  }
  expect(pages.flatMap(({ items }) => items)).toEqual([10_001, 10_000, 8001, 8000, 1, 0]);
  expect(pages.reduce((sum, { scanned }) => sum + scanned, 0)).toBe(12_000);
  expect(pages).toHaveLength(3);
});

describe.skipIf(!hasCluster)('with PostgreSQL and NATS, the records', () => {
  const servers = useCluster();

  it('are readable from a machine outside the cluster', async () => {
    const cluster = await servers.create({ partitions: 2, leaseMs: 30_000 });
    await sendRefunds(await cluster.open(shop(), { node: 'a' }));
    const api = await startApi({ cluster: { store: cluster.store, nats: cluster.nats } });
    onTestFinished(() => api.close());
    expect((await read(api, '/ledgers')).items).toMatchObject([
      { name: 'host/flow/shop', cluster: true },
      { name: 'host/flow/shop/1' },
    ]);
    expect(await expectDecisions(api)).toMatchObject({ proof: { schema: 'skein.proof.v1' } });
    expect(await read(api, '/verification')).toMatchObject({
      result: 'verified',
      ledgers: [{ sound: true }, { sound: true }],
    });
    const database = await openDatabase(cluster.store, {});
    onTestFinished(() => database.close());
    await activatePolicy(api.cwd);
    expect((await read(api, '/policy')).active).toBeNull();
    await pushPolicy(database, policyFiles(api.cwd), new Map());
    expect((await read(api, '/policy')).rules).toMatchObject([{ id: 'no-agents' }]);
    await database.query("UPDATE skein.ledger_entry SET body = '{}' WHERE index = 0");
    expect((await read(api, '/verification')).result).toBe('failed');
  });
});
