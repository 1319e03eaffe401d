/** The instances of a shard in an embedded fleet and in a simulation. */
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { defineContract, fleet, simulateFleet, Type } from '../../../../src/entry/index.ts';
import { IncidentStatus, shard } from '../../../../src/entry/shards.ts';
import { until } from '../../../support/poll.ts';
import { runCommand } from '../../../support/run-command.ts';
import { temporaryDirectory } from '../../../support/temporary.ts';

const POLLING = { interval: 5 };

const text = Type.Optional(Type.String());
const Fix = defineContract(
  'fix',
  Type.Object({ incident: text, service: text, n: Type.Optional(Type.Integer()) }),
  {
    orderingKey: 'service',
  },
);
let home;
beforeEach(() => {
  home = join(temporaryDirectory('shards'), '.skein');
});
const opened = [];
const open = async (agents, options = {}) => {
  opened.push(await fleet({ name: 'ops', agents, ...options }).open({ home }));
  return opened.at(-1);
};
const skein = (...args) => runCommand(home, ...args).ended;
const instances = async () =>
  JSON.parse((await skein('shards', '--json')).output).fleetShards[0].instances;

/** A shard whose handlers hold their slots until `release` is called. */
function held(limits, options = {}) {
  const [log, running, gate] = [[], [], Promise.withResolvers()];
  const hooks = {
    start: ({ name }) => (log.push(`start ${name}`), `pool of ${name}`),
    stop: (one) => log.push(`stop ${one}`),
  };
  const definition = shard(
    'fix',
    { offers: [Fix], concurrency: 1, instances: { ...hooks, ...limits }, ...options },
    (_, ctx) =>
      ctx.step('work', async () => {
        running.push(ctx.instance.name);
        ctx.spend({ usd: 1 });
        await gate.promise;
        return ctx.instance.resource;
      }),
  );
  return { definition, log, running, release: () => gate.resolve(0) };
}

describe('the instances of a shard', () => {
  afterEach(() => Promise.all(opened.splice(0).map((app) => app.close())));

  it('grow to their maximum under a backlog, and retire when it is gone', async () => {
    const { definition, log, running, release } = held({
      max: 3,
      growAfterMs: 20,
      retireAfterMs: 20,
    });
    const app = await open([definition]);
    const sent = await Promise.all(Array.from({ length: 5 }, () => app.send(Fix, {})));
    await until(() => running.length === 3 && log.length === 3, POLLING);
    expect(running.toSorted((a, b) => a.localeCompare(b))).toEqual(['fix-1', 'fix-2', 'fix-3']);
    expect(await skein('shards', 'spawn', 'fix')).toMatchObject({
      output: expect.stringContaining('its maximum of 3'),
    });
    expect((await skein('shards')).output).toMatch(
      /fix-1, fix-2, fix-3\n.*spawn fix-3: work has waited for 20 ms/,
    );
    expect(running).toHaveLength(3);
    release();
    expect(new Set(await Promise.all(sent.map(({ id }) => app.result(id)))).size).toBe(3);
    await until(() => log.length === 5, POLLING);
    expect(await instances()).toMatchObject({
      active: [expect.any(String)],
      lastDecision: { reason: 'load was low for 20 ms' },
    });
    expect((await skein('explain', sent[0].id)).output).toMatch(/on the instance fix-\d/);
    await opened.pop().close();
    expect(log.filter((line) => line.startsWith('stop'))).toHaveLength(3);
  });

  it('are added and drained by an operator, and survive a restart', async () => {
    const { definition, log, running, release } = held({ max: 2 });
    const app = await open([definition]);
    expect((await skein('shards', 'retire', 'fix')).output).toContain('its minimum of 1');
    expect(await skein('shards', 'spawn', 'ops/fix', '--reason', 'sale')).toMatchObject({
      code: 0,
    });
    const results = [app.call(Fix, {}), app.call(Fix, {})];
    await until(() => running.length === 2, POLLING);
    expect((await skein('shards', 'retire', 'fix')).output).toContain('fix-2 takes no more work');
    expect(await instances()).toMatchObject({ active: ['fix-1'], draining: ['fix-2'] });
    expect(log.length).toBe(2);
    release();
    expect(await Promise.all(results)).toContain('pool of fix-2');
    await until(() => log.includes('stop pool of fix-2'), POLLING);
    await skein('shards', 'spawn', 'fix');
    await opened.pop().close();
    expect((await skein('shards', 'spawn', 'fix')).output).toContain('it is stopped');
    const again = await open([definition]);
    expect(await again.call(Fix, {})).toBe('pool of fix-1');
    expect(await again.call(Fix, {})).toBe('pool of fix-3');
    expect((await skein('logs', 'ops')).output).toContain('spawns fix-2: sale');
  });

  it('scale with incidents unless the shard is halted', async () => {
    const { definition, log, release } = held({ min: 0, max: 2 }, { kind: 'swat' });
    const events = [];
    const app = await fleet({ name: 'ops', agents: [definition] }).open({
      home,
      onEvent: (one) => events.push(one),
    });
    opened.push(app);
    await app.call(IncidentStatus, { incident: 'a', status: 'open' });
    await until(() => log.includes('start fix-1'), POLLING);
    await skein('halt', 'agent/fix', '--reason', 'drill');
    await app.call(IncidentStatus, { incident: 'b', status: 'open' });
    await until(() => events.some(({ kind }) => kind === 'paused'), POLLING);
    expect((await skein('shards', 'spawn', 'fix')).output).toContain('it is halted');
    expect((await instances()).active).toEqual(['fix-1']);
    await skein('resume', 'halt/1', '--yes');
    await until(() => log.includes('start fix-2'), POLLING);
    for (const incident of ['a', 'b']) {
      await app.call(IncidentStatus, { incident, status: 'resolved' });
    }
    await until(() => log.length === 4, POLLING);
    expect(await instances()).toMatchObject({
      active: [],
      lastDecision: { reason: 'an incident was resolved' },
    });
    await app.call(IncidentStatus, { incident: 'c', status: 'open' });
    release();
    expect(await app.call(Fix, { incident: 'c' })).toBe('pool of fix-3');
    await opened.pop().close();
    const replayed = await fleet({ name: 'ops', agents: [definition] }).replay({ home });
    expect(replayed).toMatchObject({ differing: 0, first: null });
  });

  it('do not grow while the budget is exhausted', async () => {
    const { definition, release } = held({ max: 3 });
    const app = await open([definition], { budget: { usd: 1 } });
    release();
    await app.call(Fix, {});
    expect((await skein('shards', 'spawn', 'fix')).output).toContain('is exhausted');
    expect((await instances()).active).toEqual(['fix-1']);
  });

  it('do not grow for an incident while the budget is exhausted, and do once it is raised', async () => {
    const [{ definition, log, release }, raised] = [1, 10].map((usd) =>
      held({ max: 3 }, { kind: 'swat', budget: { usd } }),
    );
    const app = await open([definition]);
    release();
    await app.call(IncidentStatus, { incident: 'a', status: 'open' });
    await until(() => log.includes('start fix-2'), POLLING);
    await app.call(Fix, { incident: 'a' });
    await app.call(IncidentStatus, { incident: 'b', status: 'open' });
    // The scaler takes its messages in order, so it has seen the incident when it answers.
    expect((await skein('shards', 'spawn', 'fix')).output).toContain('is exhausted');
    expect((await instances()).active).toEqual(['fix-1', 'fix-2']);
    await opened.pop().close();
    await open([raised.definition]);
    await until(() => raised.log.includes('start fix-3'), POLLING);
  });

  it('can be turned off in a deploy while requests and scaling events are queued, and turned on again', async () => {
    const { definition, running, release } = held(
      { max: 3, growAfterMs: 600_000, retireAfterMs: 600_000 },
      { kind: 'swat' },
    );
    const app = await open([definition]);
    await app.call(IncidentStatus, { incident: 'a', status: 'open' });
    const sent = await Promise.all([1, 2, 3].map(() => app.send(Fix, { incident: 'a' })));
    await until(() => running.length === 2, POLLING);
    await skein('halt', 'agent/fix', '--reason', 'drill');
    // Its notice stays queued for the scaler.
    await app.call(IncidentStatus, { incident: 'b', status: 'open' });
    release();
    await opened.pop().close();
    const without = held({}, { kind: 'swat', instances: undefined });
    without.release();
    const fixed = await open([without.definition]);
    await skein('resume', 'halt/1', '--yes');
    for (const { id } of sent) await fixed.result(id);
    for (const incident of ['a', 'b']) {
      await fixed.call(IncidentStatus, { incident, status: 'resolved' });
    }
    expect(await fixed.deadLetters()).toEqual([]);
    await opened.pop().close();
    await open([definition]);
    expect((await skein('shards', 'retire', 'fix')).output).toContain('has 1 instance');
  });

  it('call their start() hook again after it fails, and after the resource that it started is lost', async () => {
    let [starts, lose] = [0, () => {}];
    const start = ({ lost }) => {
      lose = lost;
      if (++starts === 1) throw new Error('refused');
      return starts;
    };
    const app = await open([
      shard(
        'fix',
        { offers: [Fix], instances: { max: 1, start } },
        (_, ctx) => ctx.instance.resource,
      ),
    ]);
    expect(await app.call(Fix, {})).toBe(2);
    expect(await app.call(Fix, {})).toBe(2);
    lose();
    expect(await app.call(Fix, {})).toBe(3);
  });

  it.for([1, 2, 3])(
    'keep the order of a key and lose nothing through crashes, with the seed %i',
    async (seed) => {
      const names = new Set();
      const options = {
        offers: [Fix],
        state: [],
        concurrency: 1,
        instances: { min: 0, max: 3, growAfterMs: 1, retireAfterMs: 5 },
      };
      const fix = shard('fix', options, async ({ n }, ctx) => {
        await ctx.step('before', () => void names.add(ctx.instance.name));
        await ctx.sleep(60_000);
        await ctx.step('after', () => void names.add(ctx.instance.name));
        ctx.setState([...ctx.state, n]);
        return [...ctx.state, n];
      });
      await simulateFleet(
        fleet({ name: 'ops', agents: [fix], strictReplay: true }),
        { seed, faults: { crashes: 3, delays: true } },
        async (app) => {
          const ids = [];
          for (let n = 0; n < 6; n++) {
            ids.push((await app.send(Fix, { service: `s${n % 3}`, n })).id);
          }
          for (const [n, id] of ids.entries()) {
            expect(await app.result(id)).toEqual(n < 3 ? [n] : [n - 3, n]);
          }
          expect(names.size).toBeGreaterThan(2);
        },
      );
    },
  );

  it.for([
    [{ instances: {} }, 'max'],
    [{ instances: { min: 3, max: 2 } }, 'must not exceed'],
    [{ instances: { max: 2 }, perKey: { concurrency: 1 } }, 'perKey'],
  ])('refuse the invalid options %j', ([options, message]) => {
    expect(() => shard('fix', { offers: [Fix], ...options }, () => null)).toThrow(message);
  });
});
