import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { partitionDirectory } from '../../../src/features/fleet/names.ts';
import { pruneHosts } from '../../../src/operations/ledger/index.ts';
import { agent, defineContract, fleet, Type } from '../../../src/entry/index.ts';
import { type Api, startApi } from './fixture.ts';
import { allPages, desk, outlineOf, reachesState, timelinePath } from './fleets-desk.ts';

const { Ticket, bank, definition } = desk();
const LONG_KEY = `order/${'7'.repeat(2000)}`;
const ids = {};
let api: Api;

const timeline = async (id, name?) => (await api.get(timelinePath(id, name))).body;
const reaches = (id, state) => reachesState(api, id, state);
const list = async (query = '') => (await api.get(`/fleets/desk/messages?${query}`)).body.items;
async function send(text: string, state: string, key?: string) {
  const { id } = await api.fleets[0].send(Ticket, { customer: text.slice(0, 20), text }, key);
  await reaches(id, state);
  return id;
}

beforeAll(async () => {
  api = await startApi({ fleets: [definition] });
  ids.done = await send('a plain ticket', 'completed', LONG_KEY);
  ids.failed = await send('fail now', 'failed');
  ids.held = await send('a large one', 'approval');
  ids.waiting = await send('wait here', 'waiting', 'order 7/b');
  ids.queued = await send('wait here', 'queued');
}, 120_000);
afterAll(() => api.close());

describe('a running fleet', () => {
  it('has agents with their contracts, queues, costs, budgets and canaries', async () => {
    const { body } = await api.get('/fleets/desk');
    const totals = {
      name: 'desk',
      kind: 'fleet',
      state: 'running',
      queued: 1,
      waiting: 1,
      approval: 1,
      completed: 7,
      failed: 1,
    };
    expect(body).toMatchObject({
      ...totals,
      outputs: ['desk.event.paid.v1'],
      budget: { limit: { usd: 100 }, used: { usd: 1 } },
    });
    expect(body.agents).toMatchObject([
      {
        name: 'triage',
        inputs: [Ticket.type],
        outputs: ['desk.intent.refund.v1'],
        completed: 3,
        budget: { total: { tokens: 400 } },
      },
      {
        name: 'quote',
        p95Ms: expect.any(Number),
        canary: { version: expect.stringMatching(/^2 /), state: 'trying', percent: 5 },
      },
      { name: 'pay', approval: 1, failed: 1, budget: { limit: { usd: 5 } } },
    ]);
    expect((await api.get('/fleets')).body).toMatchObject({ items: [totals], notes: [] });
  });

  it('lists unfinished and then finished messages, newest first, and filters them', async () => {
    const rows = await list();
    expect(rows.map(({ agent: name, state }) => `${name} ${state}`)).toEqual([
      'triage queued',
      'triage waiting',
      'pay approval',
      'triage completed',
      'quote completed',
      'pay failed',
      'triage completed',
      'quote completed',
      'pay completed',
      'triage completed',
      'quote completed',
    ]);
    expect(await list('state=failed')).toMatchObject([
      { agent: 'pay', error: expect.stringContaining('the bank declined fail now') },
    ]);
    expect(await list('state=waiting')).toMatchObject([{ id: ids.waiting }]);
    expect(await list('agent=pay')).toEqual(rows.filter((row) => row.agent === 'pay'));
    expect(await list(`type=${Ticket.type}&state=completed`)).toMatchObject(
      [ids.held, ids.failed, ids.done].map((id) => ({ id })),
    );
    expect(await list('agent=nobody%00')).toEqual([]);
    for (const limit of [1, 3, 4]) {
      expect(await allPages(api, `/fleets/desk/messages?limit=${limit}`)).toEqual(rows);
    }
  });

  it('shows everything that an input caused, with values, costs and ledger entries', async () => {
    const history = await timeline(ids.done);
    // Whether the caller is suspended before the answer comes depends on the machine.
    const lines = outlineOf(history).filter((line) => !line.includes('continued'));
    expect(lines).toEqual([
      '- message desk.event.ticket.v1: received',
      expect.stringMatching(/^triage attempt attempt 1: (suspended|completed)$/),
      'triage step draft: completed',
      'triage call desk.intent.quote.v1: completed',
      'triage message desk.intent.quote.v1: sent',
      'quote attempt attempt 1: completed',
      'triage message desk.intent.refund.v1: sent',
      'pay attempt attempt 1: completed',
      'pay message desk.event.paid.v1: sent',
    ]);
    const text = 'a plain ticket';
    expect(history.items.flatMap(({ value }) => (value === null ? [] : [value.json]))).toEqual([
      { customer: text, text },
      { text, card: 'none' },
      5,
      { id: text },
      5,
      { text, amount: 5 },
      { amount: 5 },
    ]);
    const attempts = history.items.filter(({ kind }) => kind === 'attempt');
    expect(attempts.findLast((one) => one.agent === 'triage').usage).toEqual({
      tokens: 100,
      usd: 0.25,
    });
    for (const one of attempts) {
      expect(one).toMatchObject({
        durationMs: expect.any(Number),
        ledger: 'host/flow/desk',
        entry: expect.any(Number),
      });
    }
    expect(await allPages(api, `${timelinePath(ids.done)}?limit=4`)).toEqual(history.items);
  });

  it('finds an input by an idempotency key and by any message that it caused', async () => {
    const [{ id: refund }] = await list('state=failed');
    const [{ id: held }] = await list('state=approval');
    const found = await Promise.all(
      [LONG_KEY, 'order 7/b', refund, held].map((id) => timeline(id)),
    );
    expect(found.map(({ correlation }) => correlation)).toEqual([
      ids.done,
      ids.waiting,
      ids.failed,
      ids.held,
    ]);
    expect(found[1]).toMatchObject({ idempotencyKey: 'order 7/b', awaited: ['go'] });
    expect(found[3].items.at(-1)).toMatchObject({
      kind: 'approval',
      status: 'waiting',
      detail: 'large refunds need a person',
    });
  });

  it('refuses requests for unknown resources', async () => {
    const paths = [
      '/fleets/other',
      '/fleets/..%2F..',
      '/fleets/other/messages',
      timelinePath('0'.repeat(32)),
      timelinePath("' OR 1"),
    ];
    for (const path of [...paths, `/fleets/desk/messages/${ids.done}/value?event=x`]) {
      expect((await api.get(path)).status, path).toBe(404);
    }
    for (const query of ['state=lost', 'cursor=e30', 'limit=0']) {
      expect((await api.get(`/fleets/desk/messages?${query}`)).status).toBe(400);
    }
  });

  it("shows a retry, a signal and a cancellation in a message's timeline, with who requested them", async () => {
    const { deadLetters } = await timeline(ids.failed);
    expect(deadLetters).toMatchObject([
      { ledger: 'host/flow/desk', agent: 'pay', type: 'desk.intent.refund.v1' },
    ]);
    bank.isDown = false;
    await api.fleets[0].retry(deadLetters[0].key);
    await reaches(ids.failed, 'completed');
    expect(outlineOf(await timeline(ids.failed)).slice(-6)).toEqual([
      'pay attempt attempt 1: failed',
      'pay dead-letter desk.intent.refund.v1: failed',
      '- dead-letter own: retried',
      'pay message desk.intent.refund.v1: resumed',
      'pay attempt attempt 1, continued: completed',
      'pay message desk.event.paid.v1: sent',
    ]);
    await api.post(
      `/fleets/desk/messages/${ids.waiting}/signals/go`,
      { data: { ok: 1 } },
      { as: 'operator' },
    );
    await reaches(ids.waiting, 'completed');
    expect(
      (await timeline(ids.waiting)).items.filter(({ kind }) => kind === 'signal'),
    ).toMatchObject([
      {
        agent: 'triage',
        name: 'go',
        status: 'completed',
        durationMs: expect.any(Number),
        value: { json: { ok: 1 } },
      },
      { status: 'received', detail: 'by ada', value: { json: { ok: 1 } } },
    ]);
    await reaches(ids.queued, 'waiting');
    await api.post(`/fleets/desk/messages/${ids.queued}/cancel`, {}, { as: 'operator' });
    const cancelled = await timeline(ids.queued);
    expect(cancelled).toMatchObject({ state: 'cancelled', awaited: [] });
    expect(outlineOf(cancelled).slice(-2)).toEqual([
      'triage signal go: abandoned',
      '- cancel : cancelled',
    ]);
    expect(await list('state=cancelled')).toMatchObject([{ id: ids.queued }]);
  });

  it('shows who approved a message, and how long it waited', async () => {
    const id = await send('large too', 'approval');
    const approvals = async () =>
      (await timeline(id)).items.filter(({ kind }) => kind === 'approval');
    const [{ name }] = await approvals();
    const answer = await api.post(
      `/approvals/${encodeURIComponent(name)}/approve`,
      { comment: 'fine' },
      { as: 'approver' },
    );
    expect(answer.status, answer.body.detail).toBe(200);
    await reaches(id, 'completed');
    expect(await approvals()).toMatchObject([
      { status: 'decided', durationMs: expect.any(Number) },
      { status: 'approved', detail: expect.stringMatching(/^by ada.*: fine$/) },
    ]);
  });

  it('gives a large value whole on demand, and says when it is gone', async () => {
    const load = async (id, event) =>
      (await api.get(`/fleets/desk/messages/${id}/value?event=${encodeURIComponent(event.id)}`))
        .body;
    for (const size of [10_000, 300_000]) {
      const text = 'é'.repeat(size);
      const id = await send(text, 'completed');
      const [input, , step] = (await timeline(id)).items;
      for (const event of [input, step]) {
        expect(event.value).toEqual({
          state: 'large',
          bytes: expect.toSatisfy((bytes) => bytes > 2 * size),
        });
        expect((await load(id, event)).json.text).toBe(text);
      }
      rmSync(join(partitionDirectory(api.home, 'desk', 0), 'blobs'), {
        recursive: true,
        force: true,
      });
      expect((await load(id, input)).state).toBe(size === 10_000 ? 'shown' : 'missing');
    }
  });
});

describe('a stopped fleet', () => {
  it('shows the same data as when running, and notes pruned messages', async () => {
    const read = async () => [
      (await api.get('/fleets/desk')).body.agents,
      await list(),
      await timeline(ids.done),
    ];
    const before = await read();
    await api.fleets[0].close();
    expect((await api.get('/fleets/desk')).body.state).toBe('stopped');
    expect(await read()).toEqual(before);
    expect(
      (await pruneHosts({ home: api.home, host: 'desk', before: Date.now() + 1, dryRun: false }))
        .ok,
    ).toBe(true);
    expect((await api.get('/fleets/desk/messages')).body.notes).toEqual([
      'Older messages were pruned.',
    ]);
    expect((await api.get(timelinePath(ids.done))).body.detail).toMatch('may have been pruned');
    expect(await timeline(ids.held)).toMatchObject({ state: 'approval' });
  });
});

it('shows a fleet that a program opened', async () => {
  const Tick = defineContract('tick', Type.Object({}));
  const flow = await fleet({
    name: 'clock',
    inputs: [Tick],
    agents: [agent('nap', { inputs: [Tick] }, (_, ctx) => ctx.sleep(1))],
  }).open({ home: api.home });
  onTestFinished(() => flow.close());
  const { id } = await flow.send(Tick, {});
  await flow.settled();
  expect((await api.get('/fleets')).body.items[0]).toMatchObject({
    name: 'clock',
    kind: 'fleet',
    state: 'running',
    completed: 1,
  });
  expect(outlineOf(await timeline(id, 'clock'))).toContain('nap sleep : completed');
});

it('shows the final state of an input whose call was withdrawn or whose message the policy denied', async () => {
  const [Start, Ask] = ['start', 'ask'].map((name) =>
    defineContract(name, Type.Object({ pays: Type.Boolean() })),
  );
  const Pay = defineContract('race.intent.pay.v1', Type.Object({}), { risk: 'gated' });
  const agents = [
    agent('caller', { inputs: [Start], outputs: [Pay] }, async (data, ctx) => {
      await Promise.race([ctx.call(Ask, data), ctx.sleep(1)]);
      if (data.pays) ctx.emit(Pay, {});
    }),
    agent('silent', { offers: [Ask] }, (_, ctx) => ctx.waitForSignal('never')),
    agent('payer', { inputs: [Pay] }, () => {}),
  ];
  const flow = await fleet({ name: 'race', inputs: [Start], agents }).open({ home: api.home });
  onTestFinished(() => flow.close());
  const sent = [await flow.send(Start, { pays: false }), await flow.send(Start, { pays: true })];
  await flow.settled();
  const [withdrawn, refused] = await Promise.all(sent.map(({ id }) => timeline(id, 'race')));
  expect(withdrawn).toMatchObject({ state: 'completed', awaited: [] });
  expect(refused).toMatchObject({ state: 'failed', deadLetters: [{ type: Pay.type }] });
  expect(outlineOf(refused)).toContain('- dead-letter race.intent.pay.v1: failed');
});
