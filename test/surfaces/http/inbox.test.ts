// The inbox, approvals, dead letters, memory conflicts and halts over HTTP, before a live fleet.
// The tests build on each other.
import { mkdirSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { haltsIn, operatorKey } from '../../../src/platform/index.ts';
import { CachedSource } from '../../../src/surfaces/http/routes/inbox/inbox-sources.ts';
import { type Api, startApi } from './fixture.ts';
import {
  disputedMemory,
  itemsOf,
  ledgerOf,
  letterPath,
  MARKUP,
  Order,
  till,
} from './inbox-fixture.ts';

const { state, definition } = till();
const [APPROVER, OPERATOR] = [{ as: 'approver' }, { as: 'operator' }];
const SIGNED_BY_ADA = /^ada \(operator:local\/\w{8}\)$/;
let api: Api;
beforeAll(async () => void (api = await startApi({ fleets: [definition] })));
afterAll(() => api.close());

const order = (cents, note) => api.fleets[0].send(Order, { cents, note });
const ledger = () => ledgerOf(api.home, 'host/flow/till');

test('an approval is bound to the displayed message, is given once, and records the approver', async () => {
  await order(9000, MARKUP);
  const [waiting] = await itemsOf(api, 'approval');
  expect(waiting).toMatchObject({
    fleet: 'till',
    agents: ['clerk'],
    reason: 'large orders need a person',
    data: { note: MARKUP },
  });
  expect((await api.get('/approvals?fleet=till')).body).toEqual({
    items: [waiting],
    next: null,
    unreadable: [],
  });
  const approve = (body) =>
    api.post(`/approvals/${encodeURIComponent(waiting.id)}/approve`, body, APPROVER);
  expect((await approve({ hash: '0'.repeat(64) })).body).toMatchObject({
    status: 409,
    code: 'changed',
  });
  expect(state.handled).toEqual([]);
  const { body } = await approve({ hash: waiting.hash, comment: 'fine \ud800' });
  expect(body).toMatchObject({ applied: 'now', by: expect.stringMatching(SIGNED_BY_ADA) });
  expect((await api.get('/approvals')).body.items).toEqual([]);
  expect((await approve({})).body).toMatchObject({ status: 409, code: 'not-waiting' });
  await expect.poll(() => state.handled).toEqual([MARKUP]);
  expect(ledger()).toContain(`"by":"${body.by}"`);
});

test('a large message is listed without its data, and its rejection is a dead letter that can be dropped', async () => {
  const note = 'x'.repeat(300_000);
  await order(9000, note);
  const [waiting] = await itemsOf(api, 'approval');
  expect(waiting).not.toHaveProperty('data');
  expect((await api.get(`/${waiting.id.replace('/', 's/')}`)).body.data).toEqual({
    cents: 9000,
    note,
  });
  const reject = (comment) =>
    api.post(`/approvals/${encodeURIComponent(waiting.id)}/reject`, { comment }, APPROVER);
  expect((await reject(' ')).status).toBe(422);
  expect((await reject('too long')).status).toBe(200);
  const [letter] = await itemsOf(api, 'dead-letter');
  expect(letter).toMatchObject({
    fleet: 'till',
    correlation: waiting.correlation,
    detail: expect.stringMatching(/by ada .*too long/),
  });
  expect((await api.get(letterPath(letter))).body.data).toEqual({ cents: 9000, note });
  expect((await api.post(`${letterPath(letter)}/drop`, {}, OPERATOR)).body.done).toBe('dropped');
  expect((await api.post(`${letterPath(letter)}/drop`)).status).toBe(404);
  expect(ledger()).toContain('"by":"ada","done":"dropped"');
});

test('the inbox is paged by urgency, and a store that cannot be read is its first item under every filter', async () => {
  state.isBroken = true;
  await Promise.all([order(1, 'failed'), order(9000, 'held')]);
  await (await disputedMemory(api.home)).close();
  const broken = join(api.home, 'hosts', 'broken');
  mkdirSync(broken);
  writeFileSync(join(broken, 'store.db'), 'this is not a database, and it is long enough to tell');
  for (const kind of ['dead-letter', 'approval', 'conflict', 'unreadable']) {
    await itemsOf(api, kind);
  }
  const first = (await api.get('/inbox?limit=2')).body;
  const second = (await api.get(`/inbox?limit=2&cursor=${first.next}`)).body;
  expect([...first.items, ...second.items].map(({ kind }) => kind)).toEqual([
    'unreadable',
    'approval',
    'dead-letter',
    'conflict',
  ]);
  expect(first.counts).toMatchObject({ unreadable: 1, approval: 1, halt: 0 });
  expect((await api.get('/inbox?kind=halt')).body.items).toMatchObject([
    { item: { detail: expect.stringContaining(broken) } },
  ]);
  expect((await api.get('/approvals/0123456789abcdef')).body).toMatchObject({
    status: 503,
    code: 'unreadable',
  });
  rmSync(broken, { recursive: true });
});

test('a retried dead letter is handled, and the ledger names the operator', async () => {
  state.isBroken = false;
  const [letter] = (await api.get('/dead-letters?host=host/flow/till')).body.items;
  expect((await api.get(letterPath(letter))).body.history.at(-1).detail).toContain(MARKUP);
  expect((await api.post(`${letterPath(letter)}/retry`, {}, OPERATOR)).body.done).toBe('handed-in');
  await expect.poll(() => state.handled).toContain('failed');
  expect(ledger()).toContain('"by":"ada","done":"retried"');
  expect((await api.get('/dead-letters/..%2F..%2Fx/key')).status).toBe(404);
});

test('a conflict in a closed memory is resolved once, and the ledger names the operator', async () => {
  const [conflict] = (await api.get('/memory-conflicts')).body.items;
  expect(conflict.sides.map(({ author }) => author).toSorted()).toEqual([
    'agent:memory/ann',
    'agent:memory/bob',
  ]);
  const resolve = (body) =>
    api.post(
      `/memory-conflicts/${encodeURIComponent(conflict.memory)}/${conflict.id}/resolve`,
      body,
      OPERATOR,
    );
  for (const [body, status] of [
    [{ text: ' ' }, 422],
    [{ side: 5 }, 409],
    [{ text: '3 days' }, 200],
    [{ side: 0 }, 404],
  ]) {
    expect((await resolve(body)).status, JSON.stringify(body)).toBe(status);
  }
  expect((await api.get('/memory-conflicts')).body.items).toEqual([]);
  expect(ledgerOf(api.home, conflict.memory)).toContain(`"by":"ada","conflict":"${conflict.id}"`);
});

test('a halt over HTTP can be previewed, lists its acknowledgements, and records the approver who lifts it', async () => {
  const plan = (await api.get('/halts/plan?scope=host/flow/till')).body;
  expect(plan).toMatchObject({
    cluster: false,
    participants: [{ name: 'host/flow/till' }],
    serverCanResume: true,
  });
  expect(plan.scopes).toEqual(['agent/till:clerk', 'host/flow/till']);
  for (const body of [{ scope: '--kill' }, { level: 'KILLED' }]) {
    expect((await api.post('/halts', body)).status).toBe(422);
  }
  const { status, body } = await api.post(
    '/halts',
    { scope: 'host/flow/till', reason: '--kill' },
    OPERATOR,
  );
  expect(status).toBe(201);
  expect(body).toMatchObject({
    level: 'HALTED',
    everybody: true,
    warnings: [],
    by: expect.stringMatching(SIGNED_BY_ADA),
  });
  expect(body.answers).toMatchObject([{ name: 'host/flow/till', state: 'acknowledged' }]);
  expect(await itemsOf(api, 'halt')).toMatchObject([
    { id: body.id, reason: '--kill', resumable: true },
  ]);
  const resume = () =>
    api.post(`/halts/${encodeURIComponent(body.id)}/resume`, { reason: 'fixed' }, APPROVER);
  expect((await resume()).body.over).toBe(true);
  expect((await resume()).status).toBe(404);
  const { lines } = (await haltsIn(api.home).explain(body.id)).value;
  expect(lines.find(({ kind }) => kind === 'resume').who).toMatch(SIGNED_BY_ADA);
});

test('with named operators, the server can halt, but no role lets it approve or resume', async () => {
  const signers = [{ role: 'risk', publicKey: operatorKey(join(api.cwd, 'risk.key')).value }];
  expect((await haltsIn(api.home).setOperators({ signers, resumeNeeds: 1 }, null)).ok).toBe(true);
  expect((await api.get('/halts/plan')).body).toMatchObject({
    roles: ['risk'],
    serverCanResume: false,
  });
  const [waiting] = await itemsOf(api, 'approval');
  const { id } = (await api.post('/halts', { reason: ' \0' })).body;
  expect(id).toMatch(/^halt\//);
  for (const path of [
    `/approvals/${encodeURIComponent(waiting.id)}/approve`,
    `/halts/${encodeURIComponent(id)}/resume`,
  ]) {
    expect((await api.post(path)).body).toMatchObject({
      status: 403,
      code: 'operator-key-required',
      next: expect.stringContaining('--key'),
    });
  }
  expect((await api.get('/halts')).body.total).toBe(1);
  expect(state.handled).not.toContain('held');
});

test('dead letters are paged oldest first and counted, in their own list and in the inbox', async () => {
  const broken = till();
  broken.state.isBroken = true;
  const own = await startApi({ fleets: [broken.definition] });
  onTestFinished(() => own.close());
  for (let cents = 0; cents < 7; cents++) await own.fleets[0].send(Order, { cents, note: 'fails' });
  await own.fleets[0].settled();
  const letters = (await own.fleets[0].deadLetters())
    .toSorted((a, b) => a.at - b.at)
    .map(({ key }) => key);
  expect((await own.get('/inbox?limit=1')).body.counts['dead-letter']).toBe(7);
  for (const path of ['/dead-letters?limit=4', '/inbox?kind=dead-letter&limit=4']) {
    const first = (await own.get(path)).body;
    const second = (await own.get(`${path}&cursor=${first.next}`)).body;
    expect([...first.items, ...second.items].map((one) => (one.item ?? one).key)).toEqual(letters);
    expect(second.next).toBeNull();
  }
});

test('inbox requests share one cached read of a data source until an action invalidates it, and a failed read is reported', async () => {
  let reads = 0;
  const source = new CachedSource('the tray', 3_600_000, async (_, reading) => {
    if (++reads > 1) throw new Error('it is jammed');
    reading.items.push('paper');
  });
  const context = {};
  await Promise.all([source.read(context), source.read(context)]);
  expect((await source.read(context)).items).toEqual(['paper']);
  expect(reads).toBe(1);
  await source.change(context, async () => {});
  expect((await source.read(context)).unreadable).toEqual([
    'the tray could not be read: it is jammed',
  ]);
});
