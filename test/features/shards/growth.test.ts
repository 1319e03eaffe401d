/** A fleet that grows and shrinks by itself. */
import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { beforeEach, describe, expect, it } from 'vitest';
import { openShard, type WorkHandler } from '../../../src/entry/index.ts';
import { until } from '../../support/poll.ts';
import { temporaryDirectory } from '../../support/temporary.ts';

const POLLING = { interval: 5 };

let home = '';
beforeEach(() => {
  home = temporaryDirectory('fleet');
});

/** A shard with one place that may get one helper. `seen`: who was there, with what roles. `alone`: closes it once it is. */
async function openWatchedShard(work: Readonly<Record<string, WorkHandler>>, fullMs: number) {
  const growth = { fullMs, idleMs: 400, coolMs: 400, helpersMax: 1 };
  const app = await openShard({ home, name: 'app', work, concurrency: 1, growth, timing: { beatMs: 50 } });
  const seen = new Set<string>();
  let names: readonly string[] = [];
  const look = async (): Promise<void> => {
    const { shards } = await app.status();
    for (const { kind, capabilities } of shards) seen.add([kind, ...capabilities].join(' '));
    names = shards.map(({ name }) => name);
  };
  let looked = Promise.resolve();
  const looking = setInterval(() => void (looked = looked.then(look)), 20);
  const alone = async (): Promise<void> => {
    await until(() => names.length === 1, POLLING);
    clearInterval(looking);
    expect(names).toEqual(['app']);
    await looked; // closing would reject it
    await app.close();
  };
  return { app, seen, alone };
}

describe('shards', () => {
  it('start a helper shard for an overloaded role, and stop it when idle', async ({ annotate }) => {
    await annotate('opens a host for the helper');
    let begun = 0;
    // The first piece fills the shard until a helper has begun another one, and has its role.
    const plan = async (): Promise<void> => {
      if ((begun += 1) === 1) await until(() => begun > 1 && seen.has('domain self_healing'), POLLING);
    };
    const { app, seen, alone } = await openWatchedShard({ self_healing: () => {}, capacity_planner: plan }, 200);
    const planned = await Promise.all(Array.from({ length: 6 }, () => app.need('capacity_planner')));
    expect(planned.every(({ ok }) => ok)).toBe(true);
    expect(new Set(planned.map((each) => each.ok && each.by)).size).toBe(2);
    expect(seen).toContain('replica capacity_planner');
    await alone();
  });

  it('start a helper shard for an incident while busy, and stop it when idle', async ({ annotate }) => {
    await annotate('opens a host for the helper');
    const busy = Promise.withResolvers<void>();
    const heal = async (): Promise<void> => {
      busy.resolve();
      await until(() => seen.has('swat self_healing'), POLLING);
    };
    const { app, seen, alone } = await openWatchedShard({ self_healing: heal, capacity_planner: () => {} }, 600_000);
    const first = app.need('self_healing');
    await busy.promise;
    expect(await app.need('self_healing', null, { urgency: 'critical' })).toMatchObject({ ok: true });
    expect(await first).toMatchObject({ ok: true });
    await alone();
  });

  it('stop a helper shard that is still starting when they close', async ({ annotate }) => {
    await annotate('opens a host for the helper, twice');
    const work = { self_healing: () => new Promise(() => {}) };
    const app = await openShard({ home, name: 'app', work, concurrency: 1, growth: { fullMs: 0 }, timing: { beatMs: 50 } });
    for (const n of [1, 2]) void app.need('self_healing', n).catch(() => {});
    await until(() => readdirSync(join(home, 'hosts')).length === 2, POLLING);
    await app.close();
    const again = await openShard({ home, name: 'helper-1', origin: app.address }); // rejects while somebody has its store
    expect(readdirSync(join(home, 'hosts'))).toHaveLength(2);
    await again.close();
  });
});
