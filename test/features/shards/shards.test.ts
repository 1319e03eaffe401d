/** Shards of one home: real hosts with stores, keys and sockets of their own, that find each other and share work. */
import { basename, join } from 'node:path';
import { setTimeout as after } from 'node:timers/promises';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { type Entity, openShard, type Shard, type ShardOptions, type ShardWork } from '../../../src/entry/index.ts';
import { changeStored } from '../../../src/platform/host-commands.ts';
import { temporaryDirectory } from '../../support/temporary.ts';

const TIMING = { beatMs: 50, leaseMs: 1500, offerMs: 100, drainMs: 1500 };
let home = '';
let open: Shard[] = [];

beforeEach(() => {
  home = temporaryDirectory('fleet');
  open = [];
});
afterEach(async () => {
  for (const each of open) await each.close();
});

async function shard(name: string, work: ShardOptions['work'] = {}, atOnce = 4): Promise<Shard> {
  const opened = await openShard({ home, name, work, concurrency: atOnce, timing: TIMING });
  open.push(opened);
  return opened;
}

/** Begins and does not end by itself; `begun` says when. */
function endless(): { readonly work: () => Promise<never>; readonly begun: Promise<void> } {
  const { promise, resolve } = Promise.withResolvers<void>();
  return {
    work: () => {
      resolve();
      return new Promise(() => {});
    },
    begun: promise,
  };
}

describe('shards in one state directory', () => {
  it('handle a request once per idempotency key', async () => {
    let calls = 0;
    const app = await shard('app', { capacity_planner: () => (calls += 1) });
    const ask = (): Promise<unknown> => app.need('capacity_planner', null, { key: 'incident 7' });
    expect(await ask()).toEqual({ ok: true, result: 1, by: app.address });
    expect(await ask()).toEqual({ ok: true, result: 1, by: app.address });
    expect(calls).toBe(1);
  });

  it('resolve close() only when closed, even if another caller began closing', async () => {
    const app = await shard('app');
    void app.close(); // as a helper does that had nothing to do
    await app.close();
    expect(await Promise.race([app.closed, Promise.resolve('still closing')])).toBeUndefined();
  });

  it('report that the result for an idempotency key is no longer stored', async () => {
    const app = await shard('app', { capacity_planner: () => 1 });
    await app.need('capacity_planner', null, { key: 'incident 7' });
    await app.close();
    // As a thousand later pieces do.
    await changeStored(join(home, 'hosts', basename(app.address), 'store.db'), (records) => {
      return { write: { ...records.find(({ table }) => table === 'need')!, value: null }, body: {}, causation: null };
    });
    expect(await (await shard('app')).need('capacity_planner', null, { key: 'incident 7' })).toMatchObject({
      ok: false,
      detail: expect.stringContaining('no longer kept'),
    });
  });

  it('handle a request once if its idempotency key was refused earlier', async () => {
    const [begun, done] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
    const old = await shard('app', {
      self_healing() {
        begun.resolve();
        return done.promise;
      },
    });
    void old.need('self_healing');
    await begun.promise;
    const retired = old.retire();
    const ask = (whom: Shard): Promise<unknown> => whom.need('self_healing', null, { key: 'incident 7' });
    for (let n = 0; n < 2; n++) expect(await ask(old)).toEqual({ ok: false, code: 'closed', detail: 'app is retiring' });
    done.resolve();
    await retired;
    let calls = 0;
    const app = await shard('app', { self_healing: () => (calls += 1) });
    expect(await ask(app)).toMatchObject({ result: 1 });
    expect(await ask(app)).toMatchObject({ result: 1 });
  });

  it("take over a dead shard's work with a higher fencing token", async ({ annotate }) => {
    await annotate('waits until a lease is over');
    const hung = endless();
    const first = await shard('first', { self_healing: hung.work });
    const app = await shard('app');
    const answer = app.need('self_healing');
    await hung.begun;
    const second = await shard('second', { self_healing: ({ fence }) => fence });
    await first.close();
    expect(await answer).toEqual({ ok: true, result: 2, by: second.address });
  });

  it("take over a retiring shard's running and queued requests", async ({ annotate }) => {
    await annotate('gives what runs its time to end');
    const hung = endless();
    const old = await shard('old', { self_healing: hung.work }, 1);
    const first = old.need('self_healing', 1);
    await hung.begun;
    const waits = old.need('self_healing', 2);
    const next = await shard('next', { self_healing: ({ input }) => `next did ${input as number}` });
    await old.retire();
    expect([await first, await waits]).toEqual([1, 2].map((n) => ({ ok: true, result: `next did ${n}`, by: next.address })));
    // A need that waits long enough also brings a helper.
    expect((await next.status()).shards.map(({ name }) => name).filter((name) => !name.startsWith('helper-'))).toEqual(['next']);
    expect(await old.need('self_healing')).toEqual({
      ok: false,
      code: 'closed',
      detail: 'old is closed: reopen it, or use another shard',
    });
  });

  it("complete a retired shard's unassigned request once a handler appears", async ({ annotate }) => {
    await annotate('waits for somebody who can, and then gives it away');
    const old = await shard('old');
    await shard('heir');
    const asked = old.need('capacity_planner', 7);
    await old.retire();
    expect(await asked).toEqual({ ok: false, code: 'failed', detail: 'this shard retired: heir took over the request' });
    const { promise: done, resolve } = Promise.withResolvers<unknown>();
    await shard('planner', { capacity_planner: ({ input }) => resolve(input) });
    expect(await done).toBe(7);
  });

  it('fall back to the next shard after a failure, and list the candidates if none succeeds', async () => {
    const app = await shard('app', { self_healing: () => Promise.reject(new Error('no playbook')) });
    let withinMs = 150; // grows until the handler has had the time to fail
    const failure = async () => (await app.need('self_healing', null, { withinMs: (withinMs *= 2) })).detail;
    await expect
      .poll(failure)
      .toMatch(/^no shard completed self_healing by round \d; shards with a handler: app \(1 running\); app failed: no playbook/);
    const unknown = await app.need('cost_optimizer', null, { withinMs: 300 });
    expect((unknown as { detail: string }).detail).toMatch(
      /shards with a handler: none \(1 running\); open a shard with a handler for cost_optimizer$/,
    );
    const second = await shard('second', { self_healing: () => 'healed' });
    expect(await app.need('self_healing')).toEqual({ ok: true, result: 'healed', by: second.address });
  });

  it('act on an entity one at a time and converge on its state', async ({ annotate }) => {
    await annotate('three hosts take turns, twice each');
    let acting = 0;
    const names = ['first', 'second', 'third'];
    const shards: Shard[] = [];
    for (const [n, name] of names.entries()) {
      const scale = async ({ entity, fence }: ShardWork): Promise<number> => {
        acting += 1;
        await after(20);
        await shards[n]!.share(entity!, { workers: fence });
        expect(acting).toBe(1);
        acting -= 1;
        return fence;
      };
      shards.push(await shard(name, { capacity_planner: scale }));
    }
    const answers = await Promise.all(
      [...shards, ...shards].map((each) => each.need('capacity_planner', null, { entity: 'api-service' })),
    );
    const fences = answers.map((answer) => (answer as { result: number }).result).toSorted((a, b) => a - b);
    expect(new Set(fences).size).toBe(6);
    const said = (): unknown[] => shards.map((each) => each.entity('api-service'));
    while (said().some((each) => (each as Entity | null)?.values['workers'] !== fences.at(-1))) await after(10);
    expect(said()).toEqual(
      shards.map(() => ({ id: 'api-service', type: 'entity', values: { workers: fences.at(-1) }, conflicts: {} })),
    );
  });
});
