// The scenarios that stop, kill or replace their fleet, or need one to themselves.
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { agent, defineContract, fleet, Type } from '../../../../src/entry/fleet.ts';
import { simulateFleet } from '../../../../src/entry/testing.ts';
import { runCli } from '../places.ts';
import { jsonLines, newHome } from '../running-fleets.ts';

const DAY = 86_400_000;
const KILLS = 6;
const FIELDS = Type.Object({ key: Type.Optional(Type.String()), n: Type.Optional(Type.Unknown()) });
const [Job, Race, Rounds, Count] = ['job', 'race', 'rounds', 'count'].map((name) =>
  defineContract(`apps.intent.${name}.v1`, FIELDS, { orderingKey: 'key' }),
);
const range = (length) => Array.from({ length }, (_, i) => i);
const apps = (handler, options = {}) =>
  fleet({ name: 'apps', agents: [agent('job', { offers: [Job], ...options }, handler)] });

const PRELUDE = `
  import { appendFileSync } from 'node:fs';
  import { setTimeout as sleep } from 'node:timers/promises';
  import { agent, defineContract, fleet, Type } from 'skein/fleet';
  const fields = Type.Object({ key: Type.Optional(Type.String()), n: Type.Optional(Type.Unknown()) });
  const contract = (name) => defineContract('apps.intent.' + name + '.v1', fields, { orderingKey: 'key' });
  const [Job, Race, Rounds, Count] = ['job', 'race', 'rounds', 'count'].map(contract);`;

/** Its steps give another value each time. Every run of a handler writes down what it has seen. */
const racingFleet = (log) => `${PRELUDE}
  const note = (key, seen) => appendFileSync(${JSON.stringify(log)}, JSON.stringify({ key, seen }) + '\\n');
  const random = () => sleep(Math.random() * 60, Math.random());
  const rivals = (ctx) => [ctx.step('rival', random), ctx.sleep(30).then(() => 'timer'), ctx.call(Job, {})];
  const racer = (name, offer, ways) =>
    agent(name, { offers: [offer], maxAttempts: Infinity }, async ({ key }, ctx) => {
      const seen = [];
      for (const way of ways) {
        seen.push(await Promise[way](rivals(ctx)));
        await ctx.step('decided', () => null);
        note(key, seen);
      }
      await ctx.waitForSignal('finish');
      return seen;
    });
  export default fleet({ name: 'apps', agents: [
    racer('race', Race, ['race', 'all', 'any']),
    racer('rounds', Rounds, Array(6).fill('race')),
    agent('job', { offers: [Job], maxAttempts: Infinity }, async (_, ctx) => ctx.step('random', random)),
    agent('count', { offers: [Count], state: 0, maxAttempts: Infinity }, async (_, ctx) => {
      await ctx.step('work', random);
      ctx.setState(ctx.state + 1);
      return ctx.state + 1;
    }),
  ] });`;

/** `newPlace` resolves with a place from `places.ts`. */
export function ownFleetScenarios(newPlace) {
  it('a cron schedule sends one message per tick', async () => {
    const ticks = [];
    const schedules = [
      {
        cron: '* * * * * *',
        contract: Job,
        data: (at) => ({ key: 'k', n: at.getTime() }),
        catchUp: 'all',
      },
    ];
    const definition = fleet({
      name: 'apps',
      agents: [agent('job', { inputs: [Job] }, ({ n }) => void ticks.push(n))],
      schedules,
    });
    await (await newPlace()).open(definition);
    await expect.poll(() => ticks.length).toBeGreaterThanOrEqual(2);
    expect(ticks[0] % 1000).toBe(0);
    expect(ticks[1] - ticks[0]).toBe(1000);
  });

  it('queued messages start in priority order', async () => {
    const gate = Promise.withResolvers();
    const order = [];
    const app = await (
      await newPlace()
    ).open(apps(async ({ n }) => (order.push(n), gate.promise), { concurrency: 1 }));
    await app.send(Job, { n: 'first' });
    await expect.poll(() => order).toHaveLength(1);
    for (const priority of [0, -1, 9, 3]) await app.send(Job, { n: priority }, { priority });
    gate.resolve();
    await app.settled();
    expect(order).toEqual(['first', 9, 3, 0, -1]);
  });

  it('messages sent while the fleet is down are handled in order when it starts', async () => {
    const place = await newPlace();
    const definition = apps(({ n }, ctx) => (ctx.setState(ctx.state + n), ctx.state + n), {
      state: '',
    });
    await (await place.open(definition)).close();
    const client = await place.connect({ name: 'apps', queueWhenDown: true });
    await client.send(Job, { key: 'k', n: 'a' });
    const { id, queued } = await client.send(Job, { key: 'k', n: 'b' });
    await place.open(definition);
    expect(queued).toBe(true);
    expect(await client.result(id)).toBe('ab');
  });

  it('a duplicate send on day 3 does not restart a waiting workflow', async () => {
    let starts = 0;
    const definition = apps(async (_, ctx) => {
      await ctx.step('welcome', () => (starts += 1));
      await ctx.sleep(14 * DAY);
    });
    const start = (app) =>
      Promise.all(['trial-1', { id: 'trial-2' }].map((how) => app.send(Job, {}, how)));
    const place = await newPlace();
    const first = await place.open(definition);
    const receipts = await start(first);
    for (const { id } of receipts) {
      await expect.poll(async () => (await first.describe(id)).state).toBe('waiting');
    }
    await first.close();
    expect(await start(await place.open(definition))).toEqual(receipts);
    expect(starts).toBe(2);
    // A key lasts for a day, which no option shortens, so the days pass in virtual time.
    await simulateFleet(definition, { faults: false }, async (app) => {
      starts = 0;
      const sent = await start(app);
      await app.advance(3 * DAY);
      expect(await start(app)).toEqual(sent);
      await app.settled();
      expect(starts).toBe(2);
    });
  });

  it('skein up --check detects a deploy that would break a waiting message', async () => {
    const source = (inserted) => `${PRELUDE}
      export default fleet({ name: 'apps', agents: [agent('job', { offers: [Job] }, async (_, ctx) => {
        ${inserted}
        await ctx.step('charge', () => 1);
        await ctx.waitForSignal('ship');
      })] });`;
    const place = await newPlace();
    const app = await place.open(
      apps(async (_, ctx) => (await ctx.step('charge', () => 1), ctx.waitForSignal('ship'))),
    );
    const { id } = await app.send(Job, {});
    await expect.poll(async () => (await app.describe(id)).state).toBe('waiting');
    const check = async (inserted) => {
      const { code, out } = await runCli([
        'up',
        place.write(source(inserted)),
        '--check',
        ...place.flags,
      ]);
      return { code, ...JSON.parse(out) };
    };
    const step = "await ctx.step('fraud-check', () => 1);";
    expect(await check(step)).toMatchObject({ code: 1, open: 1, failing: [{ message: id }] });
    expect(await check(`if (ctx.patched('fraud')) ${step}`)).toMatchObject({
      code: 0,
      open: 1,
      failing: [],
    });
  });

  it("checks the one state of an agent with order: 'all'", async () => {
    const place = await newPlace();
    const options = { state: { n: 0 }, order: 'all' };
    const app = await place.open(apps(({ n }, ctx) => ctx.setState({ n }), options));
    await app.call(Job, { key: 'ann', n: 1 });
    const source = `${PRELUDE}
      const job = agent('job', { offers: [Job], ...${JSON.stringify(options)} }, () => null);
      export default fleet({ name: 'apps', agents: [job] });`;

    const { out } = await runCli(['up', place.write(source), '--check', ...place.flags]);

    expect(JSON.parse(out).states).toEqual({ stored: 1, failing: [], lacking: [] });
  });

  it('gives stored state the fields that a deploy adds, and skein up --check reads it with the new schema', async () => {
    const place = await newPlace();
    const keep = ({ n }, ctx) => (n === undefined ? ctx.state : (ctx.setState(n), null));
    const before = await place.open(apps(keep, { state: { spent: 0, trial: true } }));
    await before.call(Job, { key: 'ann', n: { spent: 100 } });
    const check = async (spent) => {
      const source = `${PRELUDE}
        const stateSchema = Type.Object({ spent: Type.Number({ maximum: ${spent} }), limit: Type.Number() });
        const state = { spent: 0, trial: true, limit: 500 };
        export default fleet({ name: 'apps', agents: [agent('job', { offers: [Job], state, stateSchema }, () => null)] });`;
      const { code, out } = await runCli(['up', place.write(source), '--check', ...place.flags]);
      return { code, ...JSON.parse(out).states };
    };
    expect(await check(100)).toEqual({
      code: 0,
      stored: 1,
      failing: [],
      lacking: [{ agent: 'job', field: '/trial', states: 1 }],
    });
    expect(await check(99)).toMatchObject({
      code: 1,
      failing: [{ key: 'ann', error: expect.stringContaining('/spent') }],
    });
    await before.close();

    const after = await place.open(apps(keep, { state: { spent: 0, trial: true, limit: 500 } }));
    expect(await after.call(Job, { key: 'ann' })).toEqual({ spent: 100, limit: 500 });
  });

  it('skein up --check finds a stored call with other data, or with a result that the contract rejects', async () => {
    const place = await newPlace();
    const Quote = defineContract('quote', Type.String(), {
      result: Type.Object({ usd: Type.Number() }),
    });
    const buy = async (_, ctx) => [await ctx.call(Quote, 'tea'), await ctx.waitForSignal('ship')];
    const agents = [
      agent('job', { offers: [Job] }, buy),
      agent('quote', { offers: [Quote] }, () => ({ usd: 4 })),
    ];
    const app = await place.open(fleet({ name: 'apps', agents }));
    const { id } = await app.send(Job, {});
    await expect
      .poll(async () => (await app.describe(id)).waitsFor, { timeout: 30_000 })
      .toMatchObject([{ kind: 'signal' }]);
    const check = async (item, field) => {
      const source = `${PRELUDE}
        const Quote = defineContract('quote', Type.String(), { result: Type.Object({ ${field}: Type.Number() }) });
        const buy = async (_, ctx) => [await ctx.call(Quote, '${item}'), await ctx.waitForSignal('ship')];
        const agents = [agent('job', { offers: [Job] }, buy), agent('quote', { offers: [Quote] }, () => null)];
        export default fleet({ name: 'apps', agents });`;
      const { out } = await runCli(['up', place.write(source), '--check', ...place.flags]);
      return JSON.parse(out).failing.map(({ error }) => error);
    };
    expect(await check('tea', 'usd')).toEqual([]);
    expect(await check('pot', 'usd')).toEqual([expect.stringContaining('with other data')]);
    expect(await check('tea', 'amount')).toEqual([
      expect.stringContaining('the stored result of app.event.quote.v1 violates'),
    ]);
  });

  it("restores a listed error class, and does not let a caller catch its callee's mismatch", async () => {
    class Declined extends Error {}
    let runs = 0;
    const charge = async (_, ctx) => {
      runs += 1;
      const name = runs === 2 ? 'renamed' : 'charge';
      const decline = () => Promise.reject(new Declined());
      const isListed = await ctx
        .step(name, decline, { shouldRetry: () => false })
        .catch((error) => error instanceof Declined);
      await ctx.step('note', () => null);
      if (runs === 1) throw new Error('run again');
      return isListed;
    };
    const agents = [
      agent('job', { offers: [Job] }, (_, ctx) =>
        ctx.call(Count, { key: 'other' }).catch(() => 'caught'),
      ),
      agent('count', { offers: [Count] }, charge),
    ];
    const app = await (await newPlace()).open(fleet({ name: 'apps', agents, errors: [Declined] }));
    const { id } = await app.send(Job, { key: 'k' });
    await expect(app.result(id)).rejects.toThrow('was stored as step "charge"');

    await app.retry((await app.deadLetters()).find(({ type }) => type === Job.type).key);
    expect(await app.result(id)).toBe(true);
  });

  describe(`under ${KILLS} kill -9`, () => {
    let outcome = null;
    const killed = () => (outcome ??= runAndKill());
    async function runAndKill() {
      const [place, log] = [await newPlace(), join(newHome(), 'seen.jsonl')];
      let kill = await place.up(racingFleet(log));
      const client = await place.connect({ name: 'apps', timeoutMs: 100_000 });
      const [races, counts] = [[], []];
      for (const round of range(KILLS)) {
        for (const [contract, key] of [
          [Race, `race-${round}`],
          [Rounds, `rounds-${round}`],
        ]) {
          races.push((await client.send(contract, { key }, { id: key }), key));
        }
        const sent = await Promise.all(
          range(6).map((n) => client.send(Count, { key: `k${n % 2}` })),
        );
        counts.push(...sent.map(({ id }) => id));
        await Promise.race(sent.map(({ id }) => client.result(id).catch(() => {})));
        await kill();
        kill = await place.up(racingFleet(log));
      }
      for (const key of races) await client.signal(key, 'finish');
      const results = new Map(
        await Promise.all(races.map(async (key) => [key, await client.result(key)])),
      );
      const counted = await Promise.all(counts.map((id) => client.result(id)));
      return { results, counted, notes: jsonLines(readFileSync(log, 'utf8')) };
    }
    const expectConsistent = async (prefix, length) => {
      const { results, notes } = await killed();
      for (const key of range(KILLS).map((round) => `${prefix}-${round}`)) {
        const seen = notes.filter((note) => note.key === key).map((note) => note.seen);
        expect(results.get(key).length).toEqual(length);
        expect(seen.length > length).toBe(true);
        expect(seen).toEqual(seen.map((one) => results.get(key).slice(0, one.length)));
      }
    };

    it('Promise.race, all and any over steps, timers and calls give consistent results', () =>
      expectConsistent('race', 3));
    it('a race in a loop gives consistent results', () => expectConsistent('rounds', 6));
    it('a keyed counter counts each message exactly once', async () => {
      const { counted } = await killed();
      for (const key of [0, 1]) {
        expect(counted.filter((_, i) => i % 2 === key).toSorted((a, b) => a - b)).toEqual(
          range(3 * KILLS).map((n) => n + 1),
        );
      }
    });
  });
}
