/** A fleet that grows and shrinks by itself, and the example of the reference as a program. */
import { execFileSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as after } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { openShard } from '../../src/assembly/index.ts';

let home = '';
beforeEach(() => {
  home = mkdtempSync(join(tmpdir(), 'skein-fleet-'));
});
afterEach(() => rmSync(home, { recursive: true }));

describe('shards', () => {
  it('find each other, and one does what another needs, as the reference shows', async ({ annotate }) => {
    await annotate('runs the example as a program');
    const page = readFileSync(new URL('../../docs/reference/fleet.md', import.meta.url), 'utf8');
    writeFileSync(join(home, 'shards.mts'), /```ts shards\.ts\n([^]*?)```/.exec(page)![1]!);
    mkdirSync(join(home, 'node_modules'));
    symlinkSync(fileURLToPath(new URL('../..', import.meta.url)), join(home, 'node_modules', 'skein'));
    const argv = ['--conditions=skein-source', 'shards.mts'];
    expect(execFileSync(process.execPath, argv, { cwd: home, encoding: 'utf8' })).toBe('{ workers: 9 }\n');
  });

  it('get help when one has more than it can do, for a role or an incident, and end it when it idles', async ({ annotate }) => {
    await annotate('opens a host for each helper');
    const seen = new Set<string>();
    /** Work that is not done before such a shard was there. */
    const until = (helper: string) => async (): Promise<void> => {
      while (!seen.has(helper)) await after(20);
      await after(100);
    };
    let begun = 0;
    const helped = Promise.withResolvers<void>();
    /** Each shard has one place: the second piece that begins is the helper's. */
    const plan = async (): Promise<void> => {
      if ((begun += 1) === 2) helped.resolve();
      await helped.promise;
      await until('replica capacity_planner')();
    };
    const work = { self_healing: until('swat self_healing'), capacity_planner: plan };
    const growth = { fullMs: 200, idleMs: 400, coolMs: 400, helpersMax: 2 };
    const timing = { beatMs: 50, offerMs: 100, drainMs: 1500 };
    const app = await openShard({ home, name: 'app', work, atOnce: 1, growth, timing });
    let names: readonly string[] = [];
    const look = async (): Promise<void> => {
      const { shards } = await app.status();
      for (const { kind, capabilities } of shards) seen.add([kind, ...capabilities].join(' '));
      names = shards.map(({ name }) => name);
    };
    const looking = setInterval(() => void look(), 20);
    const planned = await Promise.all(Array.from({ length: 6 }, () => app.need('capacity_planner')));
    expect(new Set(planned.map((each) => each.ok && each.by)).size).toBe(2);
    while (names.length > 1) await after(20);
    expect(seen).toContain('domain self_healing'); // its other role had moved
    await Promise.all([app.need('self_healing'), app.need('self_healing', null, { urgency: 'critical' })]);
    while (names.length > 1) await after(20);
    clearInterval(looking);
    expect(names).toEqual(['app']);
    await app.close();
  });
});
