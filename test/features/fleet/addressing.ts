// Chosen ids, status, streams, callbacks, approvals and flow control, for any way to open a fleet.
import { setTimeout as sleep } from 'node:timers/promises';
import { expect, it } from 'vitest';
import { agent, defineContract, fleet, NonRetryableError, Type } from '../../../src/entry/fleet.ts';

const fields = Type.Object({
  key: Type.Optional(Type.String()),
  user: Type.Optional(Type.String()),
  n: Type.Optional(Type.Unknown()),
});
export const [Job, Ask] = ['job', 'ask'].map((name) =>
  defineContract(name, fields, { orderingKey: 'key' }),
);
const range = (length) => Array.from({ length }, (_, i) => i);
const shop = (agents, options = {}) => fleet({ name: 'shop', agents, ...options });
const stateOf = (app, id) => expect.poll(async () => (await app.describe(id)).state);

/** `open` resolves with the handle that sends, and one that is as far from it as possible. */
export function addressingTests(open) {
  it('addresses a message by a chosen id, and shows its status while it waits', async () => {
    let runs = 0;
    const [app, other] = await open(
      shop([
        agent('order', { offers: [Job] }, async ({ n }, ctx) => {
          ctx.setStatus({ stage: 'charging' });
          await ctx.step('charge', () => (runs += 1));
          ctx.setStatus({ stage: 'waiting', n });
          ctx.setAttributes({ paid: true, draft: null });
          return [n, await ctx.waitForSignal('ship', { timeoutMs: 3_600_000 })];
        }),
      ]),
    );
    const ids = ['order 17/ä', 'f'.repeat(32), ...range(6).map((i) => `order-${i}`)];
    for (const [n, id] of ids.entries()) {
      const receipt = await app.send(
        Job,
        { key: `k${n}`, n },
        { id, attributes: { customer: `c${n % 2}`, draft: true } },
      );
      expect(await other.send(Job, { key: `k${n}`, n }, { id })).toEqual(receipt);
      expect(await other.send(Job, { key: 'other', n }, { id, onConflict: 'first' })).toEqual({
        ...receipt,
        conflict: true,
      });
      await stateOf(other, id).toBe('waiting');
      expect(await other.describe(id)).toEqual({
        id: receipt.id,
        name: id,
        type: Job.type,
        state: 'waiting',
        status: { stage: 'waiting', n },
        attributes: { customer: `c${n % 2}`, paid: true },
        waitsFor: [{ kind: 'signal', name: 'ship', until: expect.any(Number) }],
      });
    }
    const first = await other.find({ attributes: { customer: 'c0', paid: true }, limit: 3 });
    const second = await other.find({
      attributes: { customer: 'c0', paid: true },
      limit: 3,
      cursor: first.next,
    });
    expect([...first.messages, ...second.messages].map(({ name }) => name)).toEqual([
      ids[6],
      ids[4],
      ids[2],
      ids[0],
    ]);
    expect(second.next).toBeNull();
    expect((await other.find({ attributes: { draft: true } })).messages).toEqual([]);
    await expect(other.find({ attributes: { customer: undefined, paid: true } })).rejects.toThrow(
      'a value for each',
    );

    expect(await other.cancel(ids[2])).toBe(true);
    await expect(app.result(ids[2])).rejects.toMatchObject({ code: 'cancelled' });
    for (const [n, id] of ids.entries()) {
      expect(await other.signal(id, 'ship', 'by sea')).toBe(n !== 2);
      if (n !== 2) expect(await other.result(id)).toEqual([n, 'by sea']);
      expect(await app.describe(id)).toMatchObject({
        state: n === 2 ? 'cancelled' : 'completed',
        status: { stage: 'waiting' },
      });
      await expect(app.send(Job, { key: 'other' }, { id })).rejects.toMatchObject({
        code: 'idempotency-conflict',
      });
    }
    expect(
      (await other.find({ attributes: { paid: true }, state: 'cancelled' })).messages,
    ).toMatchObject([{ name: ids[2] }]);
    expect(runs).toBe(ids.length);
    await expect(other.describe('nothing')).rejects.toMatchObject({ code: 'not-found' });
    expect(await other.signal('nothing', 'ship')).toBe(false);
  });

  it('streams chunks live and resumably, discarding those of a failed step', async () => {
    const gate = Promise.withResolvers();
    const attempts = new Map();
    const [app, other] = await open(
      shop([
        agent('chat', { offers: [Job] }, async (_, ctx) => {
          await ctx.write('<');
          const answer = async () => {
            const attempt = attempts
              .set(ctx.message.id, (attempts.get(ctx.message.id) ?? 0) + 1)
              .get(ctx.message.id);
            await ctx.write(attempt === 1 ? 'wrong' : 'right');
            await gate.promise;
            if (attempt === 1) throw new Error('the connection broke');
            await ctx.write({ big: 'x'.repeat(200_000) });
          };
          await ctx.step('answer', answer, { backoff: { initialMs: 1 } });
          await ctx.write('|');
          await ctx.sleep(5);
          await ctx.write('\0\ud800>');
        }),
      ]),
    );
    const ids = await Promise.all(
      range(6).map(
        async (i) => (await app.send(Job, { key: `k${i}` }, i % 2 ? { id: `c${i}` } : {})).id,
      ),
    );
    const readers = ids.map((id) => other.stream(id).texts()[Symbol.asyncIterator]());
    for (const reader of readers) {
      expect((await reader.next()).value).toBe('<');
      expect((await reader.next()).value).toBe('<wrong');
    }
    gate.resolve();
    for (const reader of readers) {
      expect(await Array.fromAsync({ [Symbol.asyncIterator]: () => reader })).toEqual([
        '<',
        '<right',
        '<right|',
        '<right|\0\ud800>',
      ]);
    }
    for (const id of [ids[0], 'c1']) {
      const events = await Array.fromAsync(other.stream(id));
      expect(events.map(({ type }) => type).join()).toBe(
        'chunk,chunk,discard,chunk,chunk,chunk,chunk,end',
      );
      for (const [index, { cursor }] of events.slice(0, -1).entries()) {
        expect(await Array.fromAsync(app.stream(id, { after: cursor }))).toEqual(
          events.slice(index + 1),
        );
      }
      expect((await other.stream(id).chunks())[2]).toEqual({ big: 'x'.repeat(200_000) });
    }
    await expect(other.stream('c1', { after: '999.0' }).text()).rejects.toThrow('not a cursor');
    await expect(other.stream('nothing').text()).rejects.toMatchObject({ code: 'not-found' });
  });

  it("ends a message's output stream when the message ends, and continues the stream when its dead letter is retried", async () => {
    let isFixed = false;
    const [app, other] = await open(
      shop([
        agent('chat', { offers: [Job] }, async ({ n }, ctx) => {
          await ctx.write('a');
          await ctx.step('first', () => ctx.write('b'));
          await ctx.write('c');
          if (n === 'hang') {
            await ctx.step('hang', ({ signal }) =>
              ctx.write('partial').then(() => sleep(60_000, null, { signal })),
            );
          }
          await ctx.step('second', async () => {
            await ctx.write('d');
            if (!isFixed) throw new NonRetryableError('broken');
          });
        }),
      ]),
    );
    for (const options of [undefined, { from: 'first' }, { restart: true }]) {
      isFixed = false;
      const { id } = await app.send(Job, {});
      await expect(other.stream(id).text()).rejects.toThrow('broken');
      isFixed = true;
      await app.retry((await app.deadLetters())[0].key, options);
      await stateOf(other, id).toBe('completed');
      expect(await other.stream(id).text()).toBe('abcd');
    }
    await app.send(Job, { n: 'hang' }, { id: 'hang' });
    const seen = [];
    for await (const event of other.stream('hang')) {
      if (seen.push(event.data ?? event.state) === 4) await app.cancel('hang');
    }
    expect(seen).toEqual(['a', 'b', 'c', 'partial', 'cancelled']);

    await app.send(Job, { n: 'hang' }, { id: 'left' });
    await expect(
      other.stream('left', { signal: AbortSignal.timeout(50) }).text(),
    ).rejects.toMatchObject({
      name: 'TimeoutError',
    });
  });

  it('starts a detached child once, which outlives its cancelled parent', async () => {
    const started = [];
    const [app, other] = await open(
      shop([
        agent('parent', { offers: [Job] }, async ({ key }, ctx) => {
          const { id } = await ctx.start(
            Ask,
            { key: `child-${key}` },
            { attributes: { parent: key } },
          );
          await ctx.sleep(1);
          ctx.setStatus(id);
          await ctx.waitForSignal('never');
        }),
        agent('child', { offers: [Ask] }, async ({ key }, ctx) => {
          await ctx.step('note', () => started.push(key));
          return ctx.waitForSignal('go');
        }),
      ]),
    );
    for (const key of ['a', 'b', 'c', 'd']) {
      await app.send(Job, { key }, { id: key });
      await expect.poll(async () => (await other.describe(key)).status).not.toBeNull();
      const { status: child } = await other.describe(key);
      await app.cancel(key);
      await expect
        .poll(async () => (await other.find({ attributes: { parent: key } })).messages)
        .toMatchObject([{ id: child }]);
      expect(await other.signal(child, 'go', key)).toBe(true);
      expect(await other.result(child)).toBe(key);
    }
    expect(started).toEqual(['child-a', 'child-b', 'child-c', 'child-d']);
  });

  it("completes a handler's ctx.callback only once, and only with the right token", async () => {
    const tokens = new Map();
    let isFixed = true;
    const [app, other] = await open(
      shop([
        agent('job', { offers: [Job] }, async ({ key, n }, ctx) => {
          const { token, result } = await ctx.callback({ timeoutMs: n ?? 3_600_000 });
          await ctx.step('submit', () => {
            tokens.set(key, token);
            if (!isFixed) throw new NonRetryableError('broken');
          });
          return result;
        }),
      ]),
    );
    for (const key of ['a', 'b', 'c', 'd']) {
      isFixed = key !== 'd';
      await app.send(Job, { key }, { id: key });
      await stateOf(other, key).toBe(isFixed ? 'waiting' : 'failed');
      const token = tokens.get(key);
      if (!isFixed) {
        await expect(other.callback(token, 'early')).rejects.toMatchObject({
          code: 'unavailable',
          retryable: true,
        });
        isFixed = true;
        await app.retry((await app.deadLetters())[0].key);
        await stateOf(other, key).toBe('waiting');
      }
      for (const wrong of [token.slice(0, 32) + '0'.repeat(64), '', token.slice(1)]) {
        expect(await other.callback(wrong, 1)).toBe(false);
      }
      const answers = await Promise.all([
        other.callback(token, { key }),
        app.callback(token, { key }),
      ]);
      expect(answers.filter(Boolean)).toHaveLength(1);
      expect(await app.result(key)).toEqual({ key });
    }
    expect(await app.call(Job, { key: 'late', n: 1 })).toBeNull();
    expect(await other.callback(tokens.get('late'))).toBe(false);
  });

  it('checks tool calls against the policy and approvals without creating dead letters', async () => {
    const policy = `
      forbid (principal, action == Action::"skein.intent.tool.v1", resource) when { context.input.tool == "delete" };
      @approval("mail needs a person")
      forbid (principal == Agent::"agent:shop/chat", action == Action::"skein.intent.tool.v1", resource) when { context.input.tool == "mail" };
      @approval("asks need a person") forbid (principal, action == Action::"${Ask.type}", resource);`;
    const chat = agent('chat', { offers: [Job] }, ({ key, n }, ctx) =>
      key.startsWith('call')
        ? ctx.call(Ask, { key: `${key}!` }).catch(({ message }) => message)
        : ctx.authorize(key, { cents: 5 }, { approval: n }),
    );
    const [app, other] = await open(
      shop([chat, agent('asked', { offers: [Ask] }, () => 'asked')], { policy }),
    );
    const decide = async (data, how, options) => {
      const { id } = await app.send(Job, data);
      await expect.poll(() => other.approvals()).toHaveLength(1);
      const [request] = await other.approvals();
      await other[how](request.id, options);
      await expect(other[how](request.id)).rejects.toMatchObject({ code: 'not-found' });
      return [request, await app.result(id)];
    };
    expect(await app.call(Job, { key: 'read' })).toEqual({ allowed: true });
    expect(await app.call(Job, { key: 'delete', n: 'sure?' })).toEqual({
      allowed: false,
      reason: expect.stringContaining('forbid'),
    });
    expect(await decide({ key: 'mail' }, 'approve')).toMatchObject([
      { reason: 'mail needs a person', agents: [], data: { tool: 'mail', input: { cents: 5 } } },
      { allowed: true },
    ]);
    expect(
      await decide({ key: 'refund', n: 'refunds need a person' }, 'reject', {
        by: 'support',
        comment: 'too late',
      }),
    ).toMatchObject([
      { reason: 'refunds need a person' },
      { allowed: false, reason: 'rejected by a reviewer' },
    ]);
    for (const key of ['call1', 'call2', 'call3']) {
      expect((await decide({ key }, 'reject', { comment: 'no' }))[1]).toMatch(
        /rejected by a reviewer$/,
      );
    }
    expect(await app.deadLetters()).toEqual([]);
  });

  it('a delayed message does not block its ordering key, and debounce handles only the last message of a burst', async () => {
    const handled = [];
    const [app, other] = await open(
      shop([
        agent('job', { offers: [Job] }, ({ n }, ctx) => (handled.push(n), ctx.now)),
        agent('search', { offers: [Ask], debounce: { ms: 1500 } }, ({ n }) => n),
      ]),
    );
    const at = Date.now() + 1500;
    await app.send(Job, { key: 'k', n: 'never' }, { id: 'never', delayMs: 3_600_000 });
    await app.send(Job, { key: 'k', n: 'later' }, { id: 'later', at: new Date(at) });
    await app.call(Job, { key: 'k', n: 'now' });
    expect(await other.describe('never')).toMatchObject({
      state: 'delayed',
      waitsFor: [{ kind: 'delay' }],
    });
    const burst = await Promise.all(
      range(6).map((n) => app.send(Ask, { key: `k${n % 2}`, n }, { id: `s${n}` })),
    );
    const results = await Promise.all(
      burst.map(({ id }) => other.result(id).catch(({ code }) => code)),
    );
    expect(results).toEqual([...range(4).map(() => 'cancelled'), 4, 5]);
    expect(await other.result('later')).toBeGreaterThanOrEqual(at);
    expect((await app.status()).agents[0]).toMatchObject({ suspended: 1, waiting: 0 });
    await other.cancel('never');
    await app.settled();
    expect(handled.toSorted((a, b) => a.localeCompare(b))).toEqual(['later', 'now']);
    expect((await app.status()).open).toBe(0);
  });

  it('limits concurrency and rate for each key, without holding up other keys', async () => {
    const gate = Promise.withResolvers();
    const [running, most, starts] = [new Map(), new Map(), []];
    const [app, other] = await open(
      shop([
        agent(
          'job',
          { offers: [Job], perKey: { key: 'user', concurrency: 2 } },
          async ({ user }, ctx) => {
            for (const name of ['first', 'second']) {
              await ctx.step(name, async () => {
                most.set(
                  user,
                  Math.max(
                    most.get(user) ?? 0,
                    running.set(user, (running.get(user) ?? 0) + 1).get(user),
                  ),
                );
                await (user === 'greedy' ? gate.promise.then(() => sleep(2)) : null);
                running.set(user, running.get(user) - 1);
              });
              await ctx.sleep(1);
            }
          },
        ),
        agent(
          'ask',
          {
            offers: [Ask],
            perKey: { key: 'user', rateLimit: { max: 1, perMs: 3_600_000, burst: 2 } },
          },
          ({ user }) => starts.push(user),
        ),
      ]),
    );
    const greedy = await Promise.all(
      range(20).map((i) => app.send(Job, { key: `k${i}`, user: 'greedy' })),
    );
    await expect.poll(() => running.get('greedy')).toBe(2);
    await other.call(Job, { key: 'own', user: 'modest' });
    const waits = async () =>
      (await Promise.all(greedy.map(({ id }) => other.describe(id)))).filter(
        ({ waitsFor }) => waitsFor[0]?.kind === 'limit',
      );
    await expect.poll(waits).toHaveLength(18);
    await app.cancel((await waits())[0].id);
    gate.resolve();
    await app.settled();
    expect(most.get('greedy')).toBe(2);
    expect((await app.status()).agents[0]).toMatchObject({ done: 20, suspended: 0 });

    await Promise.all(range(12).map((i) => app.send(Ask, { key: `k${i}`, user: `u${i % 2}` })));
    await expect
      .poll(async () => (await app.status()).agents[1])
      .toMatchObject({ done: 4, suspended: 8 });
    expect(starts.toSorted((a, b) => a.localeCompare(b))).toEqual(['u0', 'u0', 'u1', 'u1']);
  });
}

/** On one node: each node has its own concurrency. */
export function priorityTest(open) {
  it('starts queued messages by priority', async () => {
    const gate = Promise.withResolvers();
    const order = [];
    const job = agent(
      'job',
      { offers: [Job], concurrency: 1 },
      async ({ n }) => (order.push(n), gate.promise),
    );
    const app = await open(shop([job]));
    await app.send(Job, { n: 'first' });
    await expect.poll(() => order).toHaveLength(1);
    const priorities = [0, -5, 3, 9, 0, 7, -1, 3, 8, 1];
    for (const [i, priority] of priorities.entries()) {
      await app.send(Job, { key: `k${i}`, n: priority }, { priority });
    }
    gate.resolve();
    await app.settled();
    expect(order).toEqual(['first', ...priorities.toSorted((a, b) => b - a)]);
  });
}
