import { describe, expect, it } from 'vitest';
import {
  agent,
  connectFleet,
  defineContract,
  fleet,
  NonRetryableError,
  simulateFleet,
  Type,
} from '../../../src/entry/index.ts';
import { runCli } from './places.ts';
import { newHome, opened } from './running-fleets.ts';
import { Echo, Hold, Reply, shop, userNamespaceTests } from './user-namespaces.ts';

const fields = Type.Object({ from: Type.String(), text: Type.Optional(Type.String()) });

describe('an embedded fleet', () => {
  userNamespaceTests(async (definition, scenario) => scenario(await opened(definition)));

  it('keeps the order of a send and of signals that are not awaited', async () => {
    const app = await opened(shop());
    await app.call(Echo, {});
    const sent = [
      app.send(Hold, { from: 'ann' }, { id: 'x' }),
      app.signal('x', Reply.type, { from: 'ann', text: 'first' }),
      app.signal('x', Reply, { from: 'ann' }),
    ];
    expect((await Promise.all(sent)).slice(1)).toEqual([true, true]);
    expect(await app.result('x')).toEqual(['first', 'ann']);
  });

  it("exports and erases a user's state, and frees their ids", async () => {
    const Note = defineContract('note', fields, {
      user: 'from',
      statePerUser: true,
      result: Type.Any(),
    });
    const notes = agent('notes', { offers: [Note], state: '' }, ({ text = '' }, ctx) => {
      const all = ctx.state + text;
      ctx.setState(all);
      return all;
    });
    const app = await opened(fleet({ name: 'notes', agents: [notes] }));
    for (const from of ['ann', 'bob']) {
      await app.call(Note, { from, text: `secret of ${from}` }, { id: 'x' });
    }
    expect(JSON.stringify(await app.exportUser('ann'))).not.toContain('secret of bob');
    expect((await app.forgetUser('ann')).unreached).toEqual([]);
    expect(await app.result('x')).toBe('secret of bob');
    expect(await app.call(Note, { from: 'ann' })).toBe('');
    expect(await app.call(Note, { from: 'bob' })).toBe('secret of bob');
  });

  it('does not handle a message again if its id is resent after its user was erased', async () => {
    const app = await opened(shop());
    const send = (text) => app.send(Echo, { from: 'ann', text }, { id: 'x' });
    const { id } = await send('first');
    await app.result(id);
    await app.forgetUser('ann');
    expect(await send('first')).toEqual({ id });
    await expect(send('other')).rejects.toMatchObject({ code: 'idempotency-conflict' });
    await expect(app.describe(id)).rejects.toMatchObject({ code: 'not-found' });
  });

  it("returns a retried dead letter's new result, not its old failure, as soon as retry() has resolved", async () => {
    const home = newHome();
    const failing = agent('echo', { offers: [Echo] }, () =>
      Promise.reject(new NonRetryableError('not yet')),
    );
    const first = await fleet({ name: 'shop', agents: [failing] }).open({ home });
    const users = ['ann', 'bob', 'cat', 'dan'];
    for (const from of users) {
      await expect(first.call(Echo, { from }, { id: from })).rejects.toThrow('not yet');
    }
    await first.close();
    // After a restart, a retried message waits for the store, so it is not handled in the commit of
    // the command.
    const app = await fleet({
      name: 'shop',
      agents: [agent('echo', { offers: [Echo] }, ({ from }) => from)],
    }).open({ home });
    try {
      const results: string[] = [];
      for (const { key, resume } of await app.deadLetters()) {
        await app.retry(key);
        results.push(await app.result(resume.message));
      }
      expect(results.toSorted()).toEqual(users);
    } finally {
      await app.close();
    }
  });

  it('deduplicates a message that was stored before its contract had a user field', async () => {
    const home = newHome();
    const sendAll = async (terms, users) => {
      const Ask = defineContract('ask', fields, terms);
      const app = await fleet({
        name: 'desk',
        agents: [agent('desk', { offers: [Ask] }, () => {})],
      }).open({ home });
      const receipts = await Promise.all(
        users.flatMap((from) => ['key', { id: 'x' }].map((how) => app.send(Ask, { from }, how))),
      );
      await app.close();
      return receipts.map(({ id, conflict }) => conflict ?? id);
    };
    const [before, after] = [
      await sendAll({}, ['ann']),
      await sendAll({ user: 'from' }, ['ann', 'bob']),
    ];
    expect(after.slice(0, 2)).toEqual(before);
    expect(new Set(after).size).toBe(4);
    expect(after).not.toContain(true);
  });

  it('accepts queued messages of two users with the same id and idempotency key', async () => {
    const home = newHome();
    const client = await connectFleet({ home, name: 'shop', queueWhenDown: true });
    const queued = [];
    for (const from of ['ann', 'bob']) {
      for (const how of [{ id: 'x' }, 'key']) queued.push(await client.send(Echo, { from }, how));
    }
    expect(queued.map((receipt) => receipt.queued)).toEqual([true, true, true, true]);
    const app = await shop().open({ home });
    const results = [
      app.forUser('ann').result('x'),
      app.result(queued[1].id),
      app.forUser('bob').result('x'),
      app.result(queued[3].id),
    ];
    // oxlint-disable-next-line typescript/no-misused-promises -- `finally` awaits it
    expect(await Promise.all(results).finally(() => app.close())).toEqual([
      'ann',
      'ann',
      'bob',
      'bob',
    ]);
  });

  it("keeps each user's messages apart if forUser queued them while it was down, even if no contract has a user field", async () => {
    const [Ask, Once] = [{}, { idempotency: 'from' }].map((terms, i) =>
      defineContract(`ask${i}`, fields, { result: Type.Any(), ...terms }),
    );
    const home = newHome();
    const client = await connectFleet({ home, name: 'desk', queueWhenDown: true });
    const sendAll = async () => {
      const receipts = [];
      for (const user of ['ann', 'bob']) {
        for (const [type, key] of [[Ask], [Ask, 'key'], [Once]]) {
          receipts.push(await client.forUser(user).send(type, { from: 'x' }, key));
        }
      }
      return receipts.map(({ id }) => id);
    };
    const queued = await sendAll();
    let runs = 0;
    const desk = agent(
      'desk',
      { offers: [Ask, Once] },
      (_, ctx) => ((runs += 1), ctx.message.user),
    );
    const app = await fleet({ name: 'desk', agents: [desk] }).open({ home });
    try {
      for (const ids of [queued, await sendAll()]) {
        expect(await Promise.all(ids.map((id) => client.result(id)))).toEqual([
          'ann',
          'ann',
          'ann',
          'bob',
          'bob',
          'bob',
        ]);
      }
      expect(runs).toBe(8);
      expect(await client.forUser('ann').result(queued[1])).toBe('ann');
      await expect(client.forUser('bob').result(queued[1])).rejects.toMatchObject({
        code: 'not-found',
      });
      await expect(
        client.forUser('bob').send(Ask, { from: 'x' }, { id: queued[1] }),
      ).rejects.toThrow('a user can choose ids');
    } finally {
      await app.close();
    }
  });
});

it('the CLI refuses a message id that several users have, unless --user selects one', async () => {
  const app = await opened(shop());
  const skein = async (...args) => {
    const { code, out } = await runCli([...args, '--home', app.home], false);
    return { code, out };
  };
  const [ann, bob] = await Promise.all(
    ['ann', 'bob'].map((from) => app.send(Hold, { from }, { id: 'x' })),
  );
  for (const args of [
    ['explain', 'x'],
    ['signal', 'x', 'n'],
    ['cancel', 'x'],
  ]) {
    expect(await skein(...args)).toEqual({ code: 1, out: expect.stringContaining('--user') });
  }
  const { out } = await skein('explain', 'x', '--user', 'bob');
  expect(out.includes(bob.id)).toBe(true);
  expect(out.includes(ann.id)).toBe(false);
  expect((await skein('send', 'echo', '{"from":"ann"}', '--user', 'bob')).out).toContain(
    'another user',
  );
  expect((await skein('signal', 'x', 'n', '--user', 'ann')).code).toBe(0);
  expect((await skein('cancel', ann.id, '--user', 'bob')).code).toBe(1);
  expect((await skein('cancel', 'x', '--user', 'bob')).code).toBe(0);
  expect(JSON.parse((await skein('signal', 'x', '--status', '--user', 'ann')).out)).toMatchObject({
    id: ann.id,
    user: 'ann',
  });
  await app.call(Echo, { from: 'ann' }, 'only');
  expect((await skein('explain', 'only')).code).toBe(0);
});

it('the CLI routes a signal by the user in its data', async () => {
  const app = await opened(shop());
  const signal = async (from) =>
    (await runCli(['signal', 'x', 'reply', JSON.stringify({ from }), '--home', app.home], false))
      .code;
  await app.send(Hold, { from: 'ann' }, { id: 'x' });
  expect(await signal('eve')).toBe(1);
  await app.send(Hold, {}, { id: 'x' });
  for (const from of ['ann', 'eve', 'ann', 'bob']) expect(await signal(from)).toBe(0);
  expect(await app.forUser('ann').result('x')).toEqual(['ann', 'ann']);
});

it("debounce replaces only the same user's message on a shared ordering key", async () => {
  const Edit = defineContract(
    'edit',
    Type.Object({ from: Type.String(), room: Type.String(), n: Type.Number() }),
    {
      user: 'from',
      orderingKey: 'room',
    },
  );
  const handled = [];
  const saver = agent(
    'saver',
    { inputs: [Edit], debounce: { ms: 3_600_000 } },
    ({ n }) => void handled.push(n),
  );
  await simulateFleet(fleet({ name: 'rooms', agents: [saver] }), { seeds: 1 }, async (app) => {
    const ids = [];
    for (const [n, from] of ['ann', 'bob', '', 'ann', ''].entries()) {
      ids.push((await app.send(Edit, { from, room: 'r', n })).id);
    }
    await Promise.allSettled(ids.map((id) => app.result(id)));
  });
  expect(new Set(handled)).toEqual(new Set([1, 3, 4]));
});

describe('a client of the command socket', () => {
  userNamespaceTests(async (definition, scenario) =>
    scenario(await connectFleet({ home: (await opened(definition)).home })),
  );
});

describe('a simulation with faults', () => {
  userNamespaceTests((definition, scenario) => simulateFleet(definition, { seeds: 3 }, scenario));
});
