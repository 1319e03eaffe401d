import { once } from 'node:events';
import { request } from 'node:http';
import { Socket } from 'node:net';
import { json } from 'node:stream/consumers';
import { CloudEvent, emitterFor, httpTransport, Mode } from 'cloudevents';
import { afterAll, beforeAll, expect, onTestFinished, test, vi } from 'vitest';
import { agent, fleet } from '../../../src/entry/index.ts';
import { Calls } from '../../../src/surfaces/shared/calls.ts';
import { type Api, startApi } from './fixture.ts';
import { Note, Order, shop, take } from './shop.ts';

let api: Api;
beforeAll(async () => void (api = await startApi({ fleets: [shop({ keepOutputs: 20 })] })));
afterAll(() => api.close());

const order = (item, query = '', headers = {}) =>
  api.post(
    `/fleets/shop/messages${query}`,
    { contract: 'order', data: { item } },
    { as: 'operator', headers },
  );
const at = (id, rest) => `/fleets/shop/messages/${id}/${rest}`;
const resultOf = async (id) => (await api.get(at(id, 'result?wait=300'))).body;

test("a fleet's contracts come with their schemas", async () => {
  const { items } = (await api.get('/fleets/shop/contracts')).body;
  expect(items.map(({ name, roles }) => `${name} ${roles}`).join()).toBe(
    'note input,noted output,sold output,order offer,reprice action',
  );
  expect(items[3]).toMatchObject({
    schema: { required: ['item'] },
    resultSchema: { type: 'string' },
  });
});

test('an idempotency key sends once, also beside other clients, and is refused for different data', async () => {
  const first = await order('kettle', '', { 'idempotency-key': 'k1' });
  const { id } = first.body;
  expect(first.status).toBe(202);
  expect(first.headers.get('location')).toBe(`/api/v1${at(id, 'result')}`);
  const done = { status: 200, body: { id, state: 'completed', result: 'one kettle' } };
  expect(await order('kettle', '?wait=300', { 'idempotency-key': '"k1"' })).toMatchObject(done);
  expect(await api.get(at(id, 'result'))).toMatchObject(done);
  expect((await order('toaster', '', { 'idempotency-key': 'k1' })).body).toMatchObject({
    status: 422,
    code: 'idempotency-conflict',
  });
  const sent = await api.fleets[0].send(Note, 'shared', 'k2');
  const again = await api.post(
    '/fleets/shop/messages',
    { contract: Note.type, data: 'shared' },
    { headers: { 'idempotency-key': 'k2' } },
  );
  expect(again.body.id).toBe(sent.id);
});

test("invalid requests get specific errors, and a handler's failure is returned as a result", async () => {
  const unknown = '0'.repeat(32);
  const deep = JSON.parse('['.repeat(2000) + ']'.repeat(2000));
  for (const [answer, status, text] of [
    [await order(7), 422, '/item'],
    [await order(deep), 422, 'deep'],
    [
      await api.post('/fleets/shop/messages', { contract: 'ordr', data: {} }),
      422,
      'did you mean order',
    ],
    [await api.post('/fleets/shop/messages', { contract: 'order' }), 422, 'data'],
    [await api.get('/fleets/nothing/contracts'), 404, 'no fleet "nothing"'],
    [await api.get('/fleets/..%2Fshop/contracts'), 404, 'no fleet'],
    [await api.get(at('7'.repeat(201), 'result')), 400, '/id'],
    [await api.get(at('7', 'result')), 404, 'no result'],
    [await api.get(at(unknown, 'result?wait=300')), 404, 'no result'],
    [await api.post(at(unknown, 'cancel')), 409, 'no such open message'],
    [await api.post(at(unknown, 'signals/colour')), 409, 'no such open message'],
  ] as const) {
    expect(answer.body).toMatchObject({ status, detail: expect.stringContaining(text) });
  }
  expect(await order('unicorn', '?wait=300')).toMatchObject({
    status: 200,
    body: { state: 'failed', error: { message: expect.stringContaining('no unicorns') } },
  });
});

test('repeating a failed message answers with its state', async () => {
  const headers = { 'idempotency-key': 'failed-before' };
  const { id } = (await order('unicorn', '?wait=300', headers)).body;
  expect(await order('unicorn', '', headers)).toMatchObject({
    status: 202,
    body: { id, state: 'failed' },
  });
});

test('a waiting message is pending until it is signalled or cancelled', async () => {
  const [signalled, cancelled] = [
    await order('custom hat', '?wait=0.01'),
    await order('custom cap'),
  ];
  expect(signalled).toMatchObject({ status: 202, body: { state: 'pending' } });
  const results = Promise.all([resultOf(signalled.body.id), resultOf(cancelled.body.id)]);
  expect((await api.post(at(signalled.body.id, 'signals/size'))).body.received).toBe(false);
  expect((await api.post(at(signalled.body.id, 'signals/colour'), { data: 'in red' })).status).toBe(
    200,
  );
  expect((await api.post(at(cancelled.body.id, 'cancel'))).status).toBe(200);
  expect(await results).toMatchObject([
    { result: 'one custom hat in red' },
    { state: 'cancelled' },
  ]);
});

test('the ledger names who sent, signalled and cancelled a message', async () => {
  const { id } = (await order('custom belt')).body;
  await api.post(at(id, 'signals/size'), {}, { as: 'operator' });
  await api.post(at(id, 'cancel'), undefined, { as: 'operator' });
  const explained = await new Calls(api.cwd).start(['explain', id, `--home=${api.home}`]).document;
  for (const text of ['was sent by ada', 'the signal size from ada', 'was cancelled by ada']) {
    expect(explained).toContain(text);
  }
});

test('more clients can wait than the fleet has connections, and each gets its own result', async () => {
  const ids = await Promise.all(
    Array.from({ length: 70 }, async (_, i) => (await order(`custom ${i}`)).body.id),
  );
  const results = Promise.all(ids.map(resultOf));
  expect((await order('spoon', '?wait=300')).body.result).toBe('one spoon');
  await Promise.all(ids.map((id) => api.fleets[0].signal(id, 'colour', 'blue')));
  expect((await results).map(({ result }) => result)).toEqual(
    ids.map((_, i) => `one custom ${i} blue`),
  );
});

test('outputs resume after Last-Event-ID, can be filtered, and a gap is an error', async () => {
  await api.fleets[0].settled();
  const { last } = (await api.fleets[0].status()).outputs;
  const onlyNew = await fetch(`${api.origin}/api/v1/fleets/shop/outputs`, {
    headers: { authorization: 'Bearer as:viewer' },
  });
  for await (const chunk of onlyNew.body) {
    expect(Buffer.from(chunk).toString()).toBe(`id: ${last}\n\n`);
    break;
  }
  const following = take(api.events(`/fleets/shop/outputs?after=${last}&contract=noted`), 1);
  await order('fork', '?wait=300');
  const { id } = await api.fleets[0].send(Note, 'two\nlines');
  expect(await following).toMatchObject([
    { id: `${last + 2}`, data: { data: 'two\nlines', correlation: id } },
  ]);
  const resumed = api.events('/fleets/shop/outputs?after=0', {
    headers: { 'last-event-id': `${last}` },
  });
  expect(await take(resumed, 2)).toMatchObject([
    { data: { data: { item: 'fork' } } },
    { id: `${last + 2}` },
  ]);
  expect((await api.get('/fleets/shop/outputs?after=1')).body).toMatchObject({
    status: 410,
    code: 'outputs-expired',
  });
  const [earliest] = await take(api.events('/fleets/shop/outputs?after=0'), 1);
  expect(earliest.data.number).toBe((await api.fleets[0].status()).outputs.first);
});

const event = (id, more = {}) =>
  new CloudEvent({ id, source: '/web', type: 'shop.intent.order.v1', data: { item: id }, ...more });
async function emit(mode, one) {
  const emitter = emitterFor(httpTransport(`${api.origin}/api/v1/fleets/shop/events`), { mode });
  return JSON.parse(
    (await emitter(one, { headers: { authorization: `Bearer ${api.token}` } })).body,
  );
}

test('CloudEvents of the official SDK are deduplicated by source and id, in whichever mode they come', async () => {
  const { ids } = await emit(Mode.BINARY, event('mug'));
  expect((await resultOf(ids[0])).result).toBe('one mug');
  expect(await emit(Mode.STRUCTURED, event('mug'))).toEqual({ ids });
  expect(
    await emit(
      Mode.STRUCTURED,
      event('mug', { data: Buffer.from('{"item":"mug"}'), datacontenttype: 'application/json' }),
    ),
  ).toEqual({ ids });
  const other = await emit(Mode.BINARY, event('mug', { source: '/app' }));
  expect(other.ids).toEqual([expect.not.stringMatching(ids[0])]);
  const text = await emit(
    Mode.BINARY,
    event('text', { type: 'note', data: 'plain', datacontenttype: 'text/plain' }),
  );
  expect((await resultOf(text.ids[0])).state).toBe('completed');
  expect(
    (
      await emit(
        Mode.BINARY,
        event('png', { data: Buffer.from('x'), datacontenttype: 'image/png' }),
      )
    ).status,
  ).toBe(415);
});

test('a message continues the trace of its request, or of its event', async () => {
  const [ofRequest, ofEvent] = ['a', 'b'].map(
    (digit) => `00-${digit.repeat(32)}-${digit.repeat(16)}-01`,
  );
  expect((await order('trace', '?wait=300', { traceparent: ofRequest })).body.result).toContain(
    'a'.repeat(32),
  );
  expect((await order('trace', '?wait=300', { traceparent: 'invalid' })).body.state).toBe(
    'completed',
  );
  const { ids } = await emit(Mode.BINARY, event('trace', { traceparent: ofEvent }));
  expect((await resultOf(ids[0])).result).toContain('b'.repeat(32));
});

test('a batch names the events that it refuses, and can be sent again', async () => {
  const send = async (...events) =>
    (
      await api.post('/fleets/shop/events', events, {
        headers: { 'content-type': 'application/cloudevents-batch+json' },
      })
    ).body;
  const refused = await send(event('cup'), event('bad', { data: { item: 1 } }), event('plate'));
  expect(refused).toMatchObject({ status: 422, details: [expect.stringMatching(/^\/1 .*\/item/)] });
  expect((await send(event('plate', { data: { item: 'changed' } }))).details[0]).toContain(
    'same idempotency key',
  );
  const { ids } = await send(event('cup'), event('plate'));
  expect(await Promise.all(ids.map(resultOf))).toMatchObject([
    { result: 'one cup' },
    { result: 'one plate' },
  ]);
  expect(await send({ id: '1' })).toMatchObject({
    status: 400,
    detail: expect.stringContaining('specversion'),
  });
});

test('the members of a fleet can be listed, act and answer', async () => {
  expect((await api.get('/fleets/shop/members')).body.items).toContainEqual(
    expect.objectContaining({ name: 'till' }),
  );
  const act = (factor) =>
    api.post(
      '/fleets/shop/actions',
      { contract: 'reprice', data: { factor } },
      { headers: { 'idempotency-key': 'a' } },
    );
  expect((await act(1.1)).body).toMatchObject({
    id: 'a',
    counts: { invited: 1 },
    members: [{ name: 'till' }],
  });
  expect((await act(2)).body).toMatchObject({ status: 409, code: 'conflict' });
  const gathered = await api.post('/fleets/shop/gathers', {
    contract: 'order',
    data: { item: 'pan' },
    timeoutMs: 300_000,
  });
  expect(gathered.body).toMatchObject({
    reached: true,
    answers: [{ member: 'seller', value: 'one pan' }],
  });
});

test('a member can be quarantined and healed', async () => {
  const health = async () => (await api.get('/fleets/shop/mesh')).body;
  expect((await api.post('/fleets/shop/mesh/quarantine', { members: ['till'] })).body).toEqual({
    members: ['till'],
  });
  expect(await health()).toMatchObject({ mode: 'EMERGENCY', sectors: [{ quarantined: 1 }] });
  const refused = await api.post('/fleets/shop/gathers', {
    contract: 'order',
    data: { item: 'pan' },
    priority: 1,
  });
  expect(refused.body).toMatchObject({ status: 409, code: 'degraded' });
  expect((await api.post('/fleets/shop/mesh/heal', {})).body).toEqual({ members: ['till'] });
  expect(await health()).toMatchObject({ mode: 'FULL', conflicts: [] });
});

test('a fleet in the same process is called without its socket, also after it has been reopened', async () => {
  const own = await startApi({ fleets: [shop()] });
  onTestFinished(() => own.close());
  const connect = vi.spyOn(Socket.prototype, 'connect');
  onTestFinished(() => connect.mockRestore());
  const call = async (item) =>
    (await own.post('/fleets/shop/messages?wait=300', { contract: 'order', data: { item } })).body;
  const items = Array.from({ length: 20 }, (_, i) => `cup ${i}`);
  expect(await Promise.all(items.map(call))).toMatchObject(
    items.map((item) => ({ result: `one ${item}` })),
  );
  // The arguments are normalized to an array that starts with the options. A Unix socket has a
  // `path`, and no port.
  const targets = connect.mock.calls.map((args) => args.flat()[0]);
  expect(new Set(targets.map(({ port }) => Number(port)))).toEqual(
    new Set([Number(new URL(own.origin).port)]),
  );

  const { id } = (
    await own.post('/fleets/shop/messages', { contract: 'order', data: { item: 'custom hat' } })
  ).body;
  const result = own.get(at(id, 'result?wait=300'));
  await own.get(at(id, 'result?wait=0.01'));
  await own.fleets[0].close();
  own.fleets[0] = await shop().open({ home: own.home });
  await own.post(at(id, 'signals/colour'), { data: 'in red' });
  // On a slow machine, the fleet may stay away for longer than a request waits for it.
  const answer =
    (await result).status === 503 ? await own.get(at(id, 'result?wait=300')) : await result;
  expect(answer.body).toEqual({ id, state: 'completed', result: 'one custom hat in red' });

  await own.fleets[0].close();
  own.fleets[0] = await fleet({
    name: 'shop',
    agents: [agent('clerk', { inputs: [Note] }, () => {})],
  }).open({ home: own.home });
  expect(await call('cup')).toMatchObject({ status: 422, code: 'unknown-contract' });
});

test('a server that stops answers the requests that wait for a result', async () => {
  const started = Promise.withResolvers();
  const waiter = agent('waiter', { offers: [Order] }, async (_, ctx) => {
    started.resolve(ctx.message.id);
    return String(await ctx.waitForSignal('never'));
  });
  const own = await startApi({ fleets: [fleet({ name: 'shop', agents: [waiter] })] });
  const sent = own.post(
    '/fleets/shop/messages?wait=300',
    { contract: 'order', data: { item: 'vase' } },
    { as: 'operator' },
  );
  const id = await started.promise;

  const [answer] = await Promise.all([sent, own.close()]);
  expect(answer).toMatchObject({ status: 202, body: { id, state: 'pending' } });
  expect(answer.headers.get('connection')).toBe('close');
});

test('a server that stops gives the result of a message that has ended', async () => {
  const own = await startApi({
    fleets: [fleet({ name: 'shop', agents: [agent('clerk', { offers: [Order] }, () => 'sold')] })],
  });
  const vase = { contract: 'order', data: { item: 'vase' }, id: 'one' };
  const { body: first } = await own.post('/fleets/shop/messages?wait=300', vase);
  const headers = { authorization: `Bearer ${own.token}`, 'content-type': 'application/json' };
  const repeated = request(`${own.origin}/api/v1/fleets/shop/messages?wait=300`, {
    method: 'POST',
    headers,
  });
  repeated.flushHeaders();
  await once(own.server, 'request');

  const closed = own.close();
  const [answer] = await once(repeated.end(JSON.stringify(vase)), 'response');
  expect(await json(answer)).toEqual({ id: first.id, state: 'completed', result: 'sold' });
  await closed;
});
