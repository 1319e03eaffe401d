import { afterEach, expect, test, vi } from 'vitest';
import { Type } from 'typebox';
import { ClosedError, InvalidOptionError, SkeinError, StorageError } from '../core/kernel/index.ts';
import { StoreError } from '../core/ports/index.ts';
import { defineContract } from '../core/protocol/index.ts';
import { CannotStart, openHost } from './open-host.ts';

const Note = defineContract(
  'demo.intent.note.v1',
  Type.Object({ items: Type.Array(Type.Unknown()) }, { additionalProperties: false }),
);
const actor = () => ({
  name: 'notes',
  recordVersion: 1,
  contracts: [Note],
  load() {},
  handle(input, _context, out) {
    if (input.kind === 'activity') return out.put('outcome', 'last', input.outcome.status);
    if (input.kind !== 'message') return;
    const { items } = input.envelope.data;
    if (items[0] === 'act') {
      out.perform('one', {
        name: 'notes.act',
        kind: 'idempotent',
        payload: null,
        fence: 1,
        attempt: 1,
        deadline: null,
      });
    }
    out.put('count', 'last', items.length);
    out.answer(items.length);
  },
  query: () => null,
});
const base = { realm: 'demo', name: 'one', rooms: [actor] };
const opened = [];
const open = async (more = {}) => (
  opened.push(await openHost({ ...base, ...more })),
  opened.at(-1)
);
const warnings = () => vi.spyOn(process, 'emitWarning').mockImplementation(() => {});
const boom = () => {
  throw new Error('boom');
};

afterEach(async () => {
  for (const host of opened.splice(0)) await host.close();
  vi.restoreAllMocks();
});

test.each([
  [{ onFaild: () => {} }, 'unknown option "onFaild"; did you mean "onFailed"?'],
  [{ rooms: undefined }, '"rooms" must be an array'],
  [{ rooms: [actor()] }, '"rooms[0]" must be a function'],
  [{ home: 7 }, '"home" must be a path, got 7'],
  [{ peers: 'all' }, '"peers" must be one of'],
  [{ idempotencyKeysMax: Number.NaN }, '"idempotencyKeysMax" must be an integer'],
  [{ rules: [{ kind: 'effect' }] }, '"rules[0].name" is required'],
])(
  'opening a host with the invalid options %j fails with an error that names the option',
  async (wrong, message) => {
    const error = await open(wrong).catch((thrown) => thrown);
    expect(error).toBeInstanceOf(InvalidOptionError);
    expect(error.message).toContain(message);
  },
);

test('treats a null option as absent, and throws CannotStart for an invalid name', async () => {
  expect(
    await (await open({ onAlert: null, nats: null, policy: null })).say(Note, { items: [] }),
  ).toBe(0);
  const error = await open({ name: 1n }).catch((thrown) => thrown);
  expect(error instanceof CannotStart).toBe(true);
  expect(error instanceof SkeinError).toBe(true);
  expect(error.code).toBe('cannot-start');
});

test('sending a message with host.say() copies its data, and rejects unserialisable values with an error code', async () => {
  const host = await open();
  const data = { items: [19.99] };
  const answer = host.say(Note, data);
  data.items.push(2);
  expect(await answer).toBe(1);
  const cycle = [];
  cycle.push(cycle);
  for (const items of [[1n], [new Date()], [Number.NaN], cycle, 'text']) {
    await expect(host.say(Note, { items })).rejects.toMatchObject({ code: 'invalid-data' });
  }
  expect(await host.say(Note, { items: Array(25).fill('x'.repeat(200_000)) })).toBe(25);
  await expect(
    host.say(Note, { items: Array(400).fill('x'.repeat(200_000)) }),
  ).rejects.toMatchObject({
    code: 'payload-too-large',
  });
  await expect(host.say(undefined, {})).rejects.toMatchObject({ code: 'invalid-option' });
  for (const spoken of [
    { approvals: 1 },
    { source: 1 },
    { priority: 9 },
    { id: 'x' },
    { correlation: 'x' },
    { time: Number.NaN },
  ]) {
    await expect(host.say(Note, { items: [] }, spoken)).rejects.toBeInstanceOf(SkeinError);
  }
  expect(await host.say(Note, { items: [] })).toBe(0);
});

test("a host's callback that throws causes a warning, and a permission callback that throws denies the activity", async () => {
  const warned = warnings();
  const act = vi.fn();
  const host = await open({
    onCommitted: async () => boom(),
    telemetry: { measure: boom },
    permit: boom,
    rules: [{ kind: 'effect', name: 'notes.*' }],
    activities: { table: { 'notes.act': act } },
  });
  expect(await host.say(Note, { items: ['act'] })).toBe(1);
  await vi.waitFor(
    async () =>
      expect(await host.read('notes', { table: 'outcome', keys: ['last'] })).toMatchObject([
        { value: 'refused' },
      ]),
    20_000,
  );
  expect(act).not.toHaveBeenCalled();
  expect(
    warned.mock.calls
      .map(([text]) => String(text))
      .filter((text) => text.includes('boom'))
      .toSorted(),
  ).toEqual(['onCommitted of host demo/one threw: boom', 'telemetry of host demo/one threw: boom']);
});

test('without onFailed, a store that fails for good rejects the waiting call and later ones', async () => {
  const warned = warnings();
  let isFull = false;
  const full = (done) => setImmediate(() => done(new StoreError('full', 'the disk is full'), null));
  const seal = (store) =>
    new Proxy(store, {
      get(target, key) {
        if (isFull && key === 'commit') return (_commit, done) => full(done);
        if (isFull && key === 'open') return full;
        return typeof target[key] === 'function' ? target[key].bind(target) : target[key];
      },
    });
  const host = await open({ seal, waitsForSpace: false });
  isFull = true;
  const error = await host.say(Note, { items: [] }).catch((thrown) => thrown);
  expect(error instanceof StorageError).toBe(true);
  expect(error.code).toBe('disk-full');
  await expect(host.ask('notes', null)).rejects.toBe(error);
  await expect(host.say(Note, { items: [] })).rejects.toBe(error);
  expect(warned).toHaveBeenCalledWith(
    'host demo/one has stopped: the disk is full',
    'SkeinWarning',
  );
});

/** Opens a host whose store has `error` from now until `recover` is called. */
async function openFailing(error, onStoreFailed = () => {}) {
  warnings();
  let isFailing = false;
  const fail = (done) => setImmediate(() => (done(error, null), onStoreFailed()));
  const seal = (store) =>
    new Proxy(store, {
      get(target, key) {
        if (isFailing && key === 'commit') return (_commit, done) => fail(done);
        if (isFailing && key === 'open') return fail;
        return typeof target[key] === 'function' ? target[key].bind(target) : target[key];
      },
    });
  const host = await open({ seal });
  isFailing = true;
  return { host, recover: () => (isFailing = false) };
}

test("a full disk rejects calls with disk-full, whatever the store's message is", async () => {
  const { host, recover } = await openFailing(new StoreError('full', 'no space'));
  const diskFull = { code: 'disk-full', message: 'no space' };
  await expect(host.say(Note, { items: [] })).rejects.toMatchObject(diskFull);
  await expect(host.say(Note, { items: [] })).rejects.toMatchObject(diskFull);
  recover();
});

test('a call is retried while a database server has no space', async () => {
  const full = Object.assign(new StoreError('full', 'no space'), { isFromServer: true });
  const { host, recover } = await openFailing(full, () => recover());
  expect(await host.say(Note, { items: [1] })).toBe(1);
});

test("a host's methods throw InvalidOptionError for an unknown actor or an argument of the wrong type", async () => {
  const host = await open();
  for (const call of [
    host.ask('nobody', null),
    host.read('nobody', { table: 'count', keys: [] }),
    host.adopt(1),
  ]) {
    await expect(call).rejects.toBeInstanceOf(InvalidOptionError);
  }
  expect(() => host.deliver(null)).toThrow(InvalidOptionError);
  expect(await host.say(Note, { items: [] }, { subject: undefined })).toBe(0);
});

test('calls to a closed host reject with ClosedError', async () => {
  const host = await open();
  await host.close();
  for (const call of [
    host.say(Note, { items: [] }),
    host.ask('notes', null),
    host.read('notes', { table: 'count', keys: [] }),
  ]) {
    await expect(call).rejects.toBeInstanceOf(ClosedError);
  }
});
