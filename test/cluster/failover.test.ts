import { describe, expect, it } from 'vitest';
import { agent, connectFleet, defineContract, fleet, Type } from '../../src/entry/index.ts';
import { until } from '../support/poll.ts';
import { hasCluster, useCluster } from './cluster.ts';

const Job = defineContract('job', Type.Object({ n: Type.Number() }));
const POISONED = `
import { existsSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { agent, defineContract, fleet, Type } from 'skein';
const Job = defineContract('job', Type.Object({ n: Type.Number() }));
const work = agent('work', { inputs: [Job], maxAttempts: 1 }, async ({ n }) => {
  while (!existsSync('go')) await sleep(20);
  await sleep(n === 0 ? 100 : 500);
  return n === 0 ? process.exit(3) : n;
});
export default fleet({ name: 'jobs', agents: [work] });
`;

describe.skipIf(!hasCluster)('with PostgreSQL and NATS, a takeover', { timeout: 240_000 }, () => {
  const servers = useCluster();
  const blocked = () => {
    const [go, started] = [Promise.withResolvers(), []];
    const work = agent(
      'work',
      { inputs: [Job], maxAttempts: 1 },
      async ({ n }) => (started.push(n), await go.promise, n),
    );
    return { go: go.resolve, started, definition: fleet({ name: 'jobs', agents: [work] }) };
  };

  it('never counts as a failed attempt of the message that was running', async () => {
    const cluster = await servers.create({ partitions: 1 });
    const { go, started, definition } = blocked();
    const jobs = await cluster.open(definition);
    const { database } = await cluster.link();
    const { id } = await jobs.send(Job, { n: 1 });
    for (const runs of [1, 2, 3]) {
      await until(() => started.length >= runs);
      await database.query("UPDATE skein.cluster_lease SET session = 'dead', isolating = false");
    }
    await until(() => started.length >= 4);
    go();
    expect(await jobs.result(id)).toBe(1);
  });

  it('counts as a failed attempt only for the message that crashed the node', async () => {
    const cluster = await servers.create();
    const file = cluster.write('fleet.ts', POISONED);
    const first = await cluster.up(file, { node: 'a' });
    const client = await connectFleet({ home: first.home, timeoutMs: 200_000 });
    const ids = await Promise.all(
      [0, 1, 2, 3].map(async (n) => (await client.send(Job, { n }, `k${n}`)).id),
    );
    cluster.write('go', '');
    let isDone = false;
    const results = Promise.allSettled(ids.map((id) => client.result(id))).finally(
      () => (isDone = true),
    );
    await first.ended;
    const restart = async () => {
      try {
        const node = await cluster.up(file, { node: 'a' });
        await Promise.race([node.ended, results]);
      } catch (error) {
        // The message can kill the node before it reports that it has started.
        expect(error.message).toMatch(/has ended/);
      }
    };
    await until(async () => (await restart(), isDone));
    expect((await results).map(({ value, reason }) => value ?? reason.code)).toEqual([
      'message-failed',
      1,
      2,
      3,
    ]);
  });

  it('after a drain moves idle partitions at once, and lets a running handler finish', async () => {
    const cluster = await servers.create({ leaseMs: 60_000 });
    const { go, started, definition } = blocked();
    const a = await cluster.open(definition, { node: 'a' });
    const { id } = await a.send(Job, { n: 1 });
    await until(() => started.length === 1);
    const draining = a.drain({ timeoutMs: Infinity });
    const b = await cluster.open(definition, { node: 'b' });
    await until(async () => /^skein_cluster_partitions_held 3$/m.test(await b.metrics()));
    expect((await a.readiness()).status).toBe('not-ready');
    expect((await b.readiness()).status).toBe('ready');
    go();
    expect(await draining).toEqual({ unfinished: 0 });
    expect(await b.result(id)).toBe(1);
    expect(started).toEqual([1]);
  });

  it('by code that lacks an agent is refused, and the messages wait for code that has it', async () => {
    const cluster = await servers.create({ partitions: 1, leaseMs: 60_000 });
    const Other = defineContract('other', Type.Object({}));
    const waits = agent('waits', { inputs: [Job] }, (_, ctx) => ctx.waitForSignal('go'));
    const other = agent('other', { inputs: [Other] }, () => {});
    const [before, after] = [[waits, other], [other]].map((agents) =>
      fleet({ name: 'jobs', agents }),
    );
    const a = await cluster.open(before, { node: 'a' });
    const { id } = await a.send(Job, { n: 1 });
    const b = await cluster.open(after, { node: 'b' });
    await a.drain();
    await until(async () =>
      (await b.readiness()).reasons.some((reason) =>
        /no node can hold the partition jobs.*waits/.test(reason),
      ),
    );
    const c = await cluster.open(before, { node: 'c' });
    expect(await c.signal(id, 'go', 7)).toBe(true);
    expect(await c.result(id)).toBe(7);
  });
});
