// More dead letters than stay in memory: none is lost, and each continues at its failed step.
import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { describe, expect, it } from 'vitest';
import { DropDead } from '../../../src/core/contracts/host.ts';
import { InvalidRecord } from '../../../src/features/fleet/compose.ts';
import { HOT_INPUTS_MAX } from '../../../src/features/fleet/engine/core/index.ts';
import { agent, defineContract, fleet, NonRetryableError, Type } from '../../../src/entry/index.ts';
import {
  countByAudience,
  queryHostRecords,
  retryOrDropLetters,
} from '../../../src/platform/dead-letters.ts';
import { readStore } from '../../../src/runtime/embedded/store/reading.ts';
import { until } from '../../support/poll.ts';
import { cli } from './erasure.ts';
import { openPartitions } from './partition/partitions.ts';
import { newHome, opened } from './running-fleets.ts';

const POLLING = { interval: 300 };

const fields = Type.Object({ key: Type.String(), part: Type.Optional(Type.String()) });
const [Job, Part] = ['job', 'part'].map((name) =>
  defineContract(name, fields, { orderingKey: 'key' }),
);
const Child = defineContract('child', Type.String());
const FILLER = HOT_INPUTS_MAX + 300;

function shop(options = {}) {
  const state = { isDown: true, log: [] };
  const finish = (name) => {
    if (state.isDown) throw new NonRetryableError('the depot is closed');
    state.log.push(name);
  };
  const job = agent(
    'job',
    { offers: [Job], breaker: false, concurrency: 64 },
    async ({ key, part }, ctx) => {
      if (key.startsWith('filler')) return finish(key);
      await ctx.step('charge', () => state.log.push(`charge ${key}`));
      const child = key === 'parent' ? await ctx.start(Child, 'x') : null;
      if (part !== undefined) await ctx.call(Part, { key: part });
      await ctx.step('ship', () => finish(`ship ${key}`));
      return child === null ? 'done' : ctx.result(child.id);
    },
  );
  const callee = agent('part', { offers: [Part], breaker: false }, async (_, ctx) => {
    await ctx.step('reserve', () => state.log.push('reserve'));
    finish('pack');
  });
  const agents = [job, callee, agent('child', { offers: [Child] }, () => 'of the child')];
  return { state, definition: fleet({ name: 'shop', agents, ...options }) };
}

async function fail(app, data, options) {
  const { id } = await app.send(Job, data, options);
  await expect(app.result(id)).rejects.toMatchObject({ code: 'message-failed' });
  return id;
}

async function sendMany(app, count, send) {
  for (let start = 0; start < count; start += 250) {
    await Promise.all(
      Array.from({ length: Math.min(250, count - start) }, (_, i) => send(start + i)),
    );
  }
  await app.settled();
}

async function allLetters(app) {
  const all = [];
  for (
    let page = await app.deadLetters();
    page.length > 0;
    page = await app.deadLetters(page.at(-1).key)
  ) {
    all.push(...page);
  }
  return all;
}

const letterOf = (letters, id) => letters.find(({ resume }) => resume?.message === id).key;

function storeOf(home) {
  const stores = readdirSync(join(home, 'hosts')).map((host) =>
    join(home, 'hosts', host, 'store.db'),
  );
  const store = stores.find((path) => readStore(path, []).realm === 'flow');
  const keys = (table, id = '', actor = 'flow') =>
    readStore(store, [[actor, table]]).records.flatMap(({ key }) =>
      key.includes(id) ? [key] : [],
    );
  return { store, keys };
}

describe('dead letters whose step results were evicted from memory', { timeout: 600_000 }, () => {
  it('are retried, dropped and erased, while the fleet runs and while it is stopped', async () => {
    const [home, { state, definition }] = [newHome(), shop({ keepResultsMs: 1000 })];
    let app = await opened(definition, { home });
    const ids = {};
    for (const key of ['live', 'stopped', 'dropped', 'dropped-stopped', 'parent']) {
      ids[key] = await fail(app, { key });
    }
    ids.caller = await fail(app, { key: 'caller', part: 'p' });
    ids.erased = await fail(app, { key: 'erased' }, { user: 'ada' });
    await sendMany(app, FILLER, (i) => app.send(Job, { key: `filler ${i}` }));
    const { store, keys } = storeOf(home);
    await until(
      () => Object.values(ids).every((id) => keys('retained-cold', id).length > 0),
      POLLING,
    );
    expect(keys('retained').length).toBeLessThan(FILLER);
    const letters = await allLetters(app);
    expect(new Set(letters.map(({ key }) => key)).size).toBe(FILLER + 8);
    expect([...countByAudience(store).values()].toSorted((a, b) => a - b)).toEqual([1, FILLER + 7]);
    const listed = JSON.parse(
      (await cli({ flags: ['--home', home] }, 'dlq', '--json')).out,
    ).letters;
    expect(listed.map(({ key }) => key)).toEqual(
      letters.toSorted((a, b) => a.at - b.at).map(({ key }) => key),
    );
    // The results of all fillers expire, but not that of the child, which its parent will ask for.
    await until(() => keys('result').length <= 1, POLLING);
    expect(keys('result')).toHaveLength(1);

    Object.assign(state, { isDown: false, log: [] });
    for (const name of ['live', 'caller', 'parent']) {
      await app.retry(letterOf(letters, ids[name]));
      await app.settled();
    }
    expect(state.log).toEqual(['ship live', 'pack', 'ship caller', 'ship parent']);
    expect(await app.forgetUser('ada')).toMatchObject({ unreached: [] });
    const settle = (name, action) =>
      retryOrDropLetters({ run: 'shop', store }, [letterOf(letters, ids[name]), 'own/none'], {
        action,
      });
    expect(await settle('dropped', 'drop')).toMatchObject([{ value: 'dropped' }, { ok: false }]);
    await app.close();

    expect(await settle('stopped', 'retry')).toMatchObject([{ value: 'noted' }, { ok: false }]);
    expect(await settle('dropped-stopped', 'drop')).toMatchObject([
      { value: 'dropped' },
      { ok: false },
    ]);
    state.log = [];
    app = await opened(definition, { home });
    await app.settled();
    expect(state.log).toEqual(['ship stopped']);
    expect(await allLetters(app)).toHaveLength(FILLER);
    const tables = ['step', 'retained', 'retained-cold', 'retained-cold-key'];
    await until(
      () => Object.values(ids).every((id) => tables.every((table) => keys(table, id).length === 0)),
      POLLING,
    );
    expect(keys('dead-mark', '', 'host')).toEqual([]);
  });

  it('resume a cross-partition call after both partitions have changed owner', async () => {
    const { state, definition } = shop();
    const app = await openPartitions(definition, { count: 2 });
    const id = await fail(app, { key: app.keyIn(0), part: app.keyIn(1) });
    await sendMany(app, 2 * FILLER + 200, (i) => app.send(Job, { key: `filler ${i}` }));
    await until(
      async () =>
        (await app.records('retained-cold')).filter(({ key }) => key.startsWith(id)).length === 2,
      POLLING,
    );
    for (const number of [0, 1]) await app.stop(number).then(() => app.start(number));
    const letters = await allLetters(app);
    expect(letters).toHaveLength(2 * FILLER + 202);
    Object.assign(state, { isDown: false, log: [] });
    await app.retry(letterOf(letters, id));
    await app.settled();
    expect(await app.result(id)).toBe('done');
    expect(state.log).toEqual(['pack', `ship ${app.keyIn(0)}`]);
    expect(await allLetters(app)).toHaveLength(2 * FILLER + 200);
  });
});

describe('a page of dead letters', () => {
  it.each([1, 2])(
    'holds 100 large dead letters, and paging skips none with %i partitions',
    async (count) => {
      const { definition } = shop();
      const app =
        count === 1
          ? await opened(definition, { home: newHome() })
          : await openPartitions(definition, { count });
      await sendMany(app, 120, (i) =>
        app.send(Job, { key: `filler ${i}`, part: '"'.repeat(3500) }),
      );
      expect(await app.deadLetters()).toHaveLength(100);
      expect(new Set((await allLetters(app)).map(({ key }) => key)).size).toBe(120);
    },
  );
});

describe('dropping a dead letter', { timeout: 600_000 }, () => {
  it('deletes its step results even if they are moved to a cold table at the same moment', async () => {
    const [home, { definition }] = [newHome(), shop()];
    const app = await opened(definition, { home });
    const id = await fail(app, { key: 'dropped' });
    const key = letterOf(await app.deadLetters(), id);
    // Enough to exceed what stays in memory, and too few for the fleet to start a move by itself.
    await sendMany(app, HOT_INPUTS_MAX + 10, (i) => app.send(Job, { key: `filler ${i}` }));
    const { keys } = storeOf(home);
    await Promise.all([
      app.host.say(DropDead, { key }, { priority: 0 }),
      ...Array.from({ length: 20 }, async (_, turns) => {
        for (let turn = 0; turn < turns; turn++) await nextTurn();
        if (turns > 0) await app.host.submit('flow', [{ do: 'offload', key: '', run: 0 }]);
      }),
    ]);
    expect(keys('retained-cold').length).toBeGreaterThan(0);
    expect(
      ['step', 'retained', 'retained-cold', 'retained-cold-key'].flatMap((table) =>
        keys(table, id),
      ),
    ).toEqual([]);
  });
});

describe('dead letters for invalid records read from a topic', { timeout: 600_000 }, () => {
  it('are all kept, also across a restart, and do not grow the index in memory', async () => {
    const [home, { definition }] = [
      newHome(),
      shop({ sources: [{ contract: Job, fleet: 'other' }] }),
    ];
    let app = await opened(definition, { home, topics: false });
    const report = (problem) => app.send(InvalidRecord, { type: Job.type, problem, text: '' });
    await sendMany(app, 3, (i) => report(`old record ${i} is invalid: it is empty`));
    await app.close();
    app = await opened(definition, { home, topics: false });
    await sendMany(app, 4200, (i) => report(`new record ${i} is invalid: it is empty`));

    const letters = await allLetters(app);
    const count = (text) => letters.filter(({ detail }) => detail.includes(text)).length;
    expect(count('old record')).toBe(3);
    expect(count('new record')).toBe(4200);
    expect(
      queryHostRecords(storeOf(home).store, { table: 'dead-index', prefix: '', limit: 10 }),
    ).toEqual([{ invalidDropped: 0 }]);
  });
});
