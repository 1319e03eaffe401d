// Sending while the fleet is down, for any place of a fleet.
import { expect, it, onTestFinished, vi } from 'vitest';
import { agent, defineContract, fleet, Type } from '../../../src/entry/fleet.ts';
import { Backlog } from '../../../src/features/fleet/backlog/table.ts';
import { ClosedError } from '../../../src/core/kernel/index.ts';
import { FleetConnection } from '../../../src/features/fleet/client/connection.ts';
import { runCli } from './places.ts';

const fields = Type.Object({ key: Type.Optional(Type.String()), n: Type.Unknown() });
export const Job = defineContract('shop.intent.job.v1', fields, { orderingKey: 'key' });
const Pay = defineContract('shop.intent.pay.v1', Type.Object({ n: Type.String() }), {
  idempotency: 'n',
});
const Later = defineContract('shop.intent.later.v1', fields);
const range = (length) => Array.from({ length }, (_, i) => i);

export function shop(handled = [], { offers = [Job, Pay], ...options } = {}) {
  const clerk = agent('clerk', { offers, ...options }, async ({ n }, ctx) => {
    await ctx.step('note', () => void handled.push(n));
    await ctx.write(`got ${String(n)}`);
    return n === 'wait' ? ctx.waitForSignal('go') : n;
  });
  return fleet({ name: 'shop', agents: [clerk] });
}

function spy(...args) {
  const mock = vi.spyOn(...args);
  onTestFinished(() => mock.mockRestore());
  return mock;
}

/** `newPlace` resolves with a place from `places.ts`. */
export function backlogTests(newPlace) {
  const stopped = async () => {
    const place = await newPlace();
    await (await place.open(shop())).close();
    return { place, client: await place.connect({ name: 'shop', queueWhenDown: true }) };
  };

  it('handles messages that were queued during downtime first, with delays counted from the send', async () => {
    const { place, client } = await stopped();
    const receipts = [];
    for (const n of range(12)) receipts.push(await client.send(Job, { key: 'k', n }));
    expect(receipts).toEqual(range(12).map(() => ({ id: expect.any(String), queued: true })));
    const before = Date.now();
    await client.send(
      Job,
      { n: 'late' },
      { id: 'late', delayMs: 3_600_000, attributes: { customer: 'acme' } },
    );
    const after = Date.now();
    await expect(client.send(Pay, { n: 1 })).rejects.toMatchObject({ code: 'invalid-data' });

    const handled = [];
    const opening = place.open(shop(handled));
    for (const n of range(12)) receipts.push(await client.send(Job, { key: 'k', n: 12 + n }));
    const app = await opening;
    expect(
      await Promise.all(receipts.map(({ id }, n) => (n % 2 ? app : client).result(id))),
    ).toEqual(range(24));
    expect(await client.send(Job, { key: 'k', n: 24 })).not.toHaveProperty('queued');
    await expect.poll(() => handled).toEqual(range(25));
    await expect
      .poll(() => client.describe('late'))
      .toMatchObject({ state: 'delayed', attributes: { customer: 'acme' } });
    const [{ until }] = (await client.describe('late')).waitsFor;
    expect(until >= before + 3_600_000).toBe(true);
    expect(until <= after + 3_600_000).toBe(true);
  });

  it('handles a queued message once despite a lost acknowledgement, a duplicate or a shutdown', async () => {
    const { place, client } = await stopped();
    const handled = [];
    const first = await place.open(shop(handled));
    await first.call(Job, { n: 'plain' }, 'shared');
    const request = Reflect.get(FleetConnection.prototype, 'request');
    const losing = spy(FleetConnection.prototype, 'request').mockImplementation(async function (
      ...args
    ) {
      await request.apply(this, args);
      await first.settled();
      throw new ClosedError('the acknowledgement was lost');
    });
    const failing = spy(Backlog.prototype, 'remove').mockRejectedValue(
      new ClosedError('stopped before the rows were removed'),
    );
    spy(process, 'emitWarning').mockImplementation(() => {});
    const lost = await client.send(Job, { n: 'lost' });
    expect(lost.queued).toBe(true);
    losing.mockRestore();
    await first.close();

    const sends = [
      [Job, { n: 'id' }, { id: 'one' }],
      [Job, { n: 'key' }, 'two'],
      [Pay, { n: 'field' }],
    ];
    const receipts = [];
    for (const args of sends) {
      receipts.push(await client.send(...args));
      expect(await client.send(...args)).toEqual(receipts.at(-1));
    }
    await expect(client.send(Job, { n: 'other' }, { id: 'one' })).rejects.toMatchObject({
      code: 'idempotency-conflict',
    });
    await client.send(Job, { n: 'plain' }, 'shared');
    const second = await place.open(shop(handled));
    await expect
      .poll(() => Promise.all(receipts.map(({ id }) => second.result(id))))
      .toEqual(['id', 'key', 'field']);
    await second.close();
    failing.mockRestore();

    const third = await place.open(shop(handled));
    for (const args of sends) await client.send(...args);
    await third.settled();
    expect(await client.result(lost.id)).toBe('lost');
    expect(handled.map(String).toSorted()).toEqual(['field', 'id', 'key', 'lost', 'plain']);
  });

  it('picks up a message that was queued just after the fleet read its backlog', async () => {
    const { place, client } = await stopped();
    const handled = [];
    const app = await place.open(shop(handled));
    const queue = async (id, n) => {
      const down = spy(FleetConnection.prototype, 'request').mockRejectedValueOnce(
        new ClosedError('not up yet'),
      );
      expect(await client.send(Job, { n }, { id })).toEqual({ id, queued: true });
      down.mockRestore();
      return id;
    };
    for (const [i, handle] of [app, client].entries()) {
      expect(await handle.describe(await queue(`d${i}`, 1))).toMatchObject({
        name: `d${i}`,
        type: Job.type,
      });
      expect(await handle.result(await queue(`r${i}`, 2))).toBe(2);
      expect(await handle.stream(await queue(`s${i}`, 3)).text()).toBe('got 3');
      expect(await handle.cancel(await queue(`c${i}`, 'wait'))).toBe(true);
      const id = await queue(`${i}`.repeat(32), 'wait');
      expect(await handle.signal(id, 'go', 4, 'once')).toBe(true);
      expect(await handle.signal(id, 'go', 4, 'once')).toBe(true);
      expect(await handle.result(id)).toBe(4);
      const { id: own } = await handle.send(Job, { n: 'wait' }, { id: `${i}a`.repeat(16) });
      const early = handle.result(`${i}a`.repeat(16));
      await expect.poll(() => handle.describe(own)).toMatchObject({ state: 'waiting' });
      await handle.signal(own, 'go', 5);
      expect(await early).toBe(5);
      await expect(handle.result('unknown')).rejects.toMatchObject({ code: 'not-found' });
    }
    await queue('unasked', 'unasked');
    await expect.poll(() => handled).toContain('unasked');
  });

  it("opens with a backlog that exceeds its agents' queue capacity", async () => {
    const { place, client } = await stopped();
    for (const n of ['wait', ...range(30)]) {
      await client.send(Job, { key: 'k', n }, { id: `m-${n}` });
    }
    const app = await place.open(shop([], { waitingMax: 4 }));
    expect(await app.describe('m-29')).toMatchObject({ state: 'queued' });
    const last = client.result('m-29');
    await app.signal('m-wait', 'go');
    expect(await last).toBe(29);
  });

  it('makes a dead letter of a message that the fleet refuses, whose retry delivers it under its id', async () => {
    const { place, client } = await stopped();
    const logged = [];
    spy(process, 'emitWarning').mockImplementation((text) => logged.push(text));
    await client.send(Later, { n: 'early' }, { id: 'early', attributes: { customer: 'acme' } });
    await client.send(Job, { n: 'fine' }, { id: 'fine' });
    const app = await place.open(shop(), { onEvent: ({ detail }) => logged.push(detail) });
    expect(await client.result('fine')).toBe('fine');
    await expect(client.result('early')).rejects.toMatchObject({ code: 'message-failed' });
    await expect(client.stream('early').text()).rejects.toThrow('is not an input');
    expect(await client.describe('early')).toMatchObject({
      state: 'failed',
      error: expect.stringContaining('is not an input'),
    });
    expect(logged).toContainEqual(expect.stringMatching(/"early" was refused: .*is not an input/));
    const { attention } = JSON.parse((await runCli(['status', ...place.flags])).out);
    expect(attention).toContainEqual(expect.objectContaining({ kind: 'dead-letters' }));
    expect((await runCli(['dlq', ...place.flags], true)).out).toContain('"early" was refused');
    await app.retry((await app.deadLetters())[0].key);
    await app.settled();
    expect(await app.deadLetters()).toHaveLength(1);
    await app.close();

    const handled = [];
    const next = await place.open(shop(handled, { offers: [Job, Pay, Later] }));
    await next.retry((await next.deadLetters())[0].key);
    expect(await next.result('early')).toBe('early');
    expect(await next.describe('early')).toMatchObject({
      state: 'completed',
      attributes: { customer: 'acme' },
    });
    await next.settled();
    expect(await next.deadLetters()).toEqual([]);
    expect(handled).toEqual(['early']);
  });

  it('makes a dead letter of each message that reuses an id with other data', async () => {
    const { place, client } = await stopped();
    spy(process, 'emitWarning').mockImplementation(() => {});
    for (const [earlier, n] of ['first', 'second', 'third'].entries()) {
      await client.send(Job, { n }, { id: 'reused' });
      const app = await place.open(shop());
      await app.settled();
      expect(await app.result('reused')).toBe('first');
      expect(await app.deadLetters()).toHaveLength(earlier);
      await app.close();
    }
  });

  it("erases a refused message's dead letter with its user", async () => {
    const place = await newPlace();
    const order = (n) =>
      defineContract('order', Type.Object({ who: Type.String(), n }), { user: 'who' });
    const strict = () => shop([], { offers: [order(Type.Number())] });
    await (await place.open(strict())).close();
    spy(process, 'emitWarning').mockImplementation(() => {});
    const client = await place.connect({ name: 'shop', queueWhenDown: true });
    for (const who of ['ann', 'bob']) {
      await client.send(order(Type.String()), { who, n: `from ${who}` }, { id: 'order' });
    }
    const app = await place.open(strict());
    await app.settled();
    expect(await app.forUser('ann').describe('order')).toMatchObject({ state: 'failed' });
    await expect(app.describe('order')).rejects.toThrow('several users have the id "order"');
    expect((await app.forgetUser('ann')).unreached).toEqual([]);
    expect((await app.deadLetters()).map(({ bytes }) => bytes)).toEqual([
      expect.stringContaining('from bob'),
    ]);
  });

  it('needs attention while messages wait for a stopped fleet', async () => {
    const { place, client } = await stopped();
    await client.send(Job, { n: 1 });
    const { attention } = JSON.parse((await runCli(['status', ...place.flags])).out);
    expect(attention).toMatchObject([{ next: 'skein up' }]);
  });

  it('the CLI queues a message while the fleet is down', async () => {
    const { place } = await stopped();
    const args = ['send', 'job', '{"n":7}', '--queue', '--id', 'seven', ...place.flags];
    expect(await runCli(args)).toMatchObject({
      code: 2,
      out: expect.stringContaining('--queue needs the name'),
    });
    expect(JSON.parse((await runCli([...args, '--fleet', 'shop'])).out)).toMatchObject({
      id: 'seven',
      queued: true,
    });
    const notes = [];
    const inText = { stderr: { write: (text) => void notes.push(text), isTTY: false } };
    expect((await runCli([...args, '--fleet', 'shop'], true, inText)).out).toBe('seven\n');
    expect(notes).toEqual(['queued until the fleet shop starts\n']);
    const app = await place.open(shop());
    expect(await app.result('seven')).toBe(7);
    const again = JSON.parse((await runCli([...args, '--fleet', 'shop'])).out);
    expect(again.id).toEqual((await app.describe('seven')).id);
    expect(again.queued).toBeUndefined();
  });
}
