// What the search and the bulk actions do on every deployment. The fleet is
// `shop({ encrypts: true })`, with a key.
import { expect, it } from 'vitest';
import { order, PATIENT } from './search-shop.ts';

const query = (filter) => new URLSearchParams(filter).toString();

/** `storedIndex` returns every byte of the index as text. */
export function searchCases(setting: () => { api; app; world; prune; storedIndex }) {
  const read = async (path, filter = {}) => {
    const { status, body } = await setting().api.get(`${path}?${query(filter)}`, { as: 'viewer' });
    expect(status, body.detail).toBe(200);
    expect((body.notes ?? []).filter((note) => !note.includes('pruned'))).toEqual([]);
    return body;
  };
  const find = async (filter) => (await read('/fleets/shop/messages', filter)).items;
  const carts = async (filter) =>
    (await find(filter)).map(({ key }) => key).toSorted((a, b) => a.localeCompare(b));
  const users = async (limit, cursor?) => {
    const { items, next } = await read('/fleets/shop/users', { limit, ...(cursor && { cursor }) });
    return [...items.map(({ user }) => user), ...(next === null ? [] : await users(limit, next))];
  };
  const act = async (path, body) => (await setting().api.post(path, body, { as: 'operator' })).body;
  const many = (prefix, count, does, options = {}) =>
    Promise.all(
      Array.from({ length: count }, (_, i) => order(setting().app, `${prefix}${i}`, does, options)),
    );

  it('finds a message by each of its values, and by free text', async () => {
    const { app } = setting();
    const email = 'Ann.Ünal@example.com';
    const id = await order(app, 'red', 'fail', {
      email,
      key: 'invoice 7',
      attributes: { plan: 'pro', seats: 3 },
    });
    await order(app, 'blue', 'ship', { id: 'order/9', attributes: { plan: 'free' } });
    const filters = [
      { id },
      { key: 'red' },
      { key: 'invoice 7' },
      { user: email },
      { attribute: 'seats=3' },
      { error: 'Answered 503' },
      { state: 'failed', agent: 'ship', type: 'order' },
    ];
    const texts = [
      id,
      'RED',
      'invoice 7',
      email.toLowerCase(),
      'pro',
      'plan=pro',
      'answered 503',
      'book courier',
      'failed',
    ];
    for (const filter of [...filters, ...texts.map((q) => ({ q }))]) {
      expect(await carts(filter), query(filter)).toEqual(['red']);
    }
    for (const filter of [
      { id: 'order/9' },
      { q: 'order/9' },
      { attribute: 'parcel=P-blue' },
      { state: 'completed' },
    ]) {
      expect(await carts(filter), query(filter)).toEqual(['blue']);
    }
    for (const filter of [
      { user: 'red' },
      { key: 'RED' },
      { attribute: 'seats=pro' },
      { error: '503 answered' },
      { q: 'pro', key: 'blue' },
      { user: '' },
      { error: '' },
      { q: `"*' OR \0` },
      { until: '1h' },
    ]) {
      expect(await find(filter), query(filter)).toEqual([]);
    }
    const [row] = (await read('/messages', { q: 'invoice 7', since: '1h' })).items;
    expect(row).toMatchObject({
      fleet: 'shop',
      id,
      user: email,
      idempotencyKey: 'invoice 7',
      attributes: { plan: 'pro', seats: 3 },
      step: 'book courier',
      errorClass: 'NonRetryableError',
    });
    expect(await carts({ id, since: row.at, until: new Date(row.at + 1).toISOString() })).toEqual([
      'red',
    ]);
    expect(await find({ key: 'red', since: row.at + 1 })).toEqual([]);
    expect(await find({ key: 'red', until: row.at })).toEqual([]);
    for (const bad of ['since=yesterday', 'until=2026-02-30', 'attribute=plan', 'cursor=e30']) {
      expect((await setting().api.get(`/messages?${bad}`)).status, bad).toBe(400);
    }
  });

  it('finds any idempotency key and any odd value, whichever partition has handled the message', async () => {
    for (const text of ['a', 'b', 'c', '東京 \0', `'"%_\\`, 'x'.repeat(700)]) {
      const id = await order(setting().app, `odd ${text.slice(0, 9)}`, 'ship', {
        email: `u${text}`,
        key: `k${text}`,
      });
      for (const filter of [
        { key: `k${text}` },
        { q: `k${text}` },
        { user: `u${text}` },
        { q: `u${text}` },
      ]) {
        expect(await find(filter), query(filter)).toMatchObject([{ id }]);
      }
    }
  });

  it('returns full pages, in order and without gaps', async () => {
    await Promise.all([
      many('fine', 40, 'ship'),
      many('down', 12, 'fail'),
      many('lost', 3, 'lose'),
    ]);
    const pages = [await read('/messages', { state: 'failed', limit: 4 })];
    while (pages.at(-1).next !== null) {
      pages.push(await read('/messages', { state: 'failed', limit: 4, cursor: pages.at(-1).next }));
    }
    expect(pages.map(({ items }) => items.length)).toEqual([4, 4, 4, 4]);
    expect(pages.flatMap(({ items }) => items)).toEqual(
      (await find({ state: 'failed' })).toSorted((a, b) => b.at - a.at),
    );
  });

  it('neither shows nor matches an attribute that has the name of an encrypted field, and stores no plain text', async () => {
    const id = await order(setting().app, 'paid', 'ship', { card: 'visa-4242' });
    expect(await find({ id })).toMatchObject([{ attributes: { card: '[encrypted]' } }]);
    for (const filter of [
      { q: 'visa-4242' },
      { q: 'card=visa-4242' },
      { attribute: 'card=visa-4242' },
    ]) {
      expect(await find(filter)).toEqual([]);
    }
    const stored = await setting().storedIndex();
    expect(
      [id, 'visa-4242', 'example.com', 'courier'].filter((text) => stored.includes(text)),
    ).toEqual([id]);
  });

  it('groups dead letters by cause, and a bulk retry covers only those that its preview listed', async () => {
    const { app, world } = setting();
    const { items: groups } = await read('/dead-letters/groups');
    expect(groups).toMatchObject([
      {
        count: 13,
        users: 13,
        agent: 'ship',
        step: 'book courier',
        pattern: expect.stringContaining('answered 503 for * after * ms'),
      },
      { count: 3, pattern: expect.stringContaining('no address in "*"') },
    ]);
    for (const filter of [{ attribute: 'plan=pro' }, { key: 'invoice 7' }]) {
      expect((await read('/dead-letters/messages', filter)).items).toMatchObject([{ key: 'red' }]);
    }
    const { letters, effects } = await read('/dead-letters/plan', { cause: groups[0].id });
    expect(effects).toMatchObject([
      { repeats: false, summary: expect.stringMatching(/at "book courier".*keeps "charge card"/) },
    ]);
    await order(app, 'late', 'fail');
    await act('/dead-letters/drop', { letters: letters.slice(-1) });
    const [charged, booked] = [world.charged.length, world.booked.length];
    world.isDown = false;
    const result = await act('/dead-letters/retry', {
      letters: [{ host: 'host/flow/other', key: 'own/1' }, ...letters],
    });
    expect(result).toMatchObject({
      settled: letters.slice(0, -1),
      gone: letters.slice(-1),
      failed: [{ key: 'own/1' }],
    });
    await expect.poll(() => world.booked.length, PATIENT).toBe(booked + 12);
    await expect.poll(() => find({ state: 'open' }), PATIENT).toEqual([]);
    expect(world.charged).toHaveLength(charged);
    expect(await find({ key: 'invoice 7' })).toMatchObject([
      { state: 'completed', deadLetter: null, attributes: { plan: 'pro' } },
    ]);
    expect((await read('/dead-letters/messages', { cause: groups[0].id })).items).toMatchObject([
      { key: 'late' },
    ]);
    expect(JSON.stringify(await read(`/fleets/shop/messages/invoice 7/timeline`))).toMatch(
      /\bby ada/,
    );
  });

  it('reports that a halt has refused a retry, and keeps the dead letter', async () => {
    const { api, world } = setting();
    const halt = (await api.post('/halts', { level: 'HALTED' })).body;
    const { letters } = await read('/dead-letters/plan', { key: 'late' });
    expect(await act('/dead-letters/retry', { letters })).toMatchObject({
      settled: [],
      failed: [{ error: expect.stringContaining('HALTED') }],
    });
    expect(world.booked).not.toContain('late');
    expect((await api.post(`/halts/${encodeURIComponent(halt.id)}/resume`, {})).status).toBe(200);
    await expect
      .poll(() => act('/dead-letters/retry', { letters }), PATIENT)
      .toMatchObject({ settled: letters });
    await expect.poll(() => find({ key: 'late' }), PATIENT).toMatchObject([{ state: 'completed' }]);
  });

  it('a bulk cancellation covers only the messages that its preview listed, including those that an agent emitted', async () => {
    const { app, api } = setting();
    const email = 'bob@example.com';
    await Promise.all([
      many('held', 4, 'wait', { email }),
      many('note', 4, 'mail', { email }),
      order(app, 'other', 'wait'),
    ]);
    await expect.poll(() => find({ state: 'waiting' }), PATIENT).toHaveLength(9);
    const { ids } = await read('/fleets/shop/cancel-plan', { user: email });
    await order(app, 'newer', 'wait', { email });
    await app.cancel(ids[0]);
    await expect.poll(() => find({ state: 'cancelled' }), PATIENT).toHaveLength(1);
    expect(await act('/fleets/shop/cancel', { ids })).toMatchObject({
      cancelled: { length: 7 },
      gone: [ids[0]],
      failed: [],
    });
    await expect.poll(() => carts({ state: 'open' }), PATIENT).toEqual(['newer', 'other']);
    expect(await find({ state: 'cancelled', user: email })).toHaveLength(8);
    expect(JSON.stringify(await read(`/fleets/shop/messages/${ids[1]}/timeline`))).toMatch(
      /\bby ada/,
    );
    expect((await api.get('/fleets/shop/cancel-plan?state=failed')).status).toBe(400);
  });

  it('lists each user once, in the order of their messages, on pages of any size', async () => {
    const messages = await find({ limit: 500 });
    const expected = [...new Set(messages.flatMap(({ user }) => user ?? []))];
    expect(expected).toContain('bob@example.com');
    expect(expected.length).toBeLessThan(messages.length);
    for (const limit of [500, 3]) expect(await users(limit)).toEqual(expected);
  });

  it('forgets an erased user, whether their messages were indexed or not', async () => {
    const { app, storedIndex } = setting();
    const user = 'bob@example.com';
    const ids = [
      ...(await find({ user })).map(({ id }) => id),
      await order(app, 'unseen', 'ship', { email: user }),
    ];
    expect(await act('/fleets/shop/users/forget', { user })).toMatchObject({ unreached: [] });
    const before = await storedIndex();
    expect(await users(500)).not.toContain(user);
    expect(await find({ q: user })).toEqual([]);
    expect(await carts({ state: 'open' })).toEqual(['other']);
    const stored = before + (await storedIndex());
    expect(ids.filter((id) => stored.includes(id))).toEqual([]);
  });

  it('keeps only open messages and dead letters from before a pruning', async () => {
    const { app, prune, storedIndex } = setting();
    const [{ id, at }] = await find({ state: 'completed', limit: 1 });
    const left = ['lost0', 'lost1', 'lost2', 'other'];
    await order(app, 'recent');
    await find({});
    await prune(at + 1);
    expect((await storedIndex()).includes(id)).toBe(false);
    expect(await carts({})).toEqual([...left, 'recent']);
    // The index has not seen this one end, and the pruning removes the commit that says so.
    const waiting = await order(app, 'behind', 'wait');
    await expect.poll(() => carts({ state: 'waiting' }), PATIENT).toContain('behind');
    await app.signal(waiting, 'go');
    await app.result(waiting);
    const ended = Date.now();
    await expect.poll(() => Date.now()).toBeGreaterThan(ended + 50);
    await prune(Date.now());
    expect(await carts({})).toEqual(left);
  });
}
