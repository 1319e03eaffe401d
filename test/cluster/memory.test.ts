import { rmSync } from 'node:fs';
import { describe, expect, it, onTestFinished } from 'vitest';
import { importMemory, startMemory } from '../../src/features/fleet/cluster/memory/memory.ts';
import { userHash } from '../../src/core/protocol/index.ts';
import { agent, defineContract, fleet, Type } from '../../src/entry/index.ts';
import { filesHolding } from '../features/memory/erased-text.ts';
import { until } from '../support/poll.ts';
import { hasCluster, useCluster } from './cluster.ts';

const text = Type.Object({ text: Type.String() });
const Note = defineContract('notes.intent.note.v1', text);
const Find = defineContract('notes.intent.find.v1', text);
const writer = agent('writer', { offers: [Note] }, (note, ctx) => {
  ctx.learn(note.text);
  ctx.learn({ text: `${note.text} private`, scope: 'agent' });
});
const finder = agent('finder', { offers: [Find] }, async (query, ctx) =>
  (await ctx.recall(query.text)).map((one) => one.text),
);
const notes = fleet({ name: 'notes', agents: [writer, finder] });

const { signal } = new AbortController();
const caller = (idempotencyKey) => ({
  agent: 'agent:notes/writer',
  correlation: 'a'.repeat(32),
  idempotencyKey,
  signal,
});
const textsOf = (memory) =>
  memory
    .engrams()
    .map((one) => one.text)
    .toSorted();
const count = async (database, from) =>
  Number((await database.query(`SELECT count(*) FROM skein.${from}`))[0].count);

describe.skipIf(!hasCluster)(
  "with PostgreSQL and NATS, a fleet's memory",
  { timeout: 120_000 },
  () => {
    const servers = useCluster();

    /**
     * The memory of a node that runs no agents. While `isCutOff`, its writes to the database fail.
     */
    async function replica(cluster, name, node = null) {
      node ??= await cluster.join('notes', { node: name });
      const one = { node, isCutOff: false };
      const database = {
        name: node.database.name,
        query: (...args) => node.database.query(...args),
        transaction: (work) =>
          one.isCutOff ? Promise.reject(new Error('cut off')) : node.database.transaction(work),
      };
      const seen = {
        database,
        fleet: node.fleet,
        home: node.home,
        cipher: () => node.cipher(),
        report() {},
        monitor() {},
      };
      Object.defineProperty(seen, 'view', { get: () => node.view });
      Object.assign(seen, { serve: (handlers) => node.serve(handlers) });
      const store = await startMemory(seen, notes, signal);
      onTestFinished(() => store.close());
      return Object.assign(one, { store, memory: await store.open() });
    }

    it('reports an uncommitted learn request that still holds an erased text, and deletes it when its partition opens', async () => {
      const cluster = await servers.create({ partitions: 1 });
      const { node, store, memory } = await replica(cluster, 'a');
      await store.pending.put('c'.repeat(64), { text: 'the xylophone code' });
      const id = await memory.learn({ text: 'the xylophone code' });
      expect((await memory.forget([id])).kept).toEqual([
        { id, reason: 'pending', message: expect.stringContaining('skein.memory_pending') },
      ]);
      await cluster.open(notes);
      await until(async () => (await count(node.database, 'memory_pending')) === 0);
    });

    it("gives every node a user's memories with their metadata and history", async () => {
      const cluster = await servers.create({ partitions: 1 });
      const [a, b] = [await replica(cluster, 'a'), await replica(cluster, 'b')].map(({ memory }) =>
        memory.forUser('ann'),
      );
      const [{ id }] = await a.add('likes tea', { metadata: { stars: 4 } });
      expect((await b.list({ filter: { stars: 4 } })).memories).toMatchObject([{ id }]);
      await b.update(id, 'likes coffee');
      expect((await a.history(id)).map((one) => one.text)).toEqual(['likes tea', 'likes coffee']);
      await a.delete(id);
      expect(await b.get(id)).toBeNull();
    });

    it('deduplicates a learn request that a 0.3.0 node stored, for the same user only', async () => {
      const cluster = await servers.create({ partitions: 1 });
      const [a, b] = [await replica(cluster, 'a'), await replica(cluster, 'b')].map(
        ({ memory }) => memory,
      );
      const sender = { agent: 'agent:notes/writer', idempotencyKey: 'k' };
      // With `userKey`, the key is used as given, as in 0.3.0.
      const id = await a.learn({ text: 'tea' }, { ...sender, userKey: 'ann' });
      expect(await b.learn({ text: 'tea' }, { ...sender, user: 'ann' })).toBe(id);
      expect(await b.learn({ text: 'tea' }, { ...sender, user: 'bob' })).not.toBe(id);
      expect(textsOf(b)).toEqual(['tea', 'tea']);
    });

    it("reads the scope of a user's request as 0.7.0 stored it, and links a repeated shared memory to its user", async () => {
      const cluster = await servers.create({ partitions: 1 });
      const { node, store, memory } = await replica(cluster, 'a');
      const [key, user] = ['c'.repeat(64), userHash('ann')];
      const own = `instance/~user/${user}`;
      const scopeAfter = async (scope, change = (stored) => stored) => {
        await store.pending.remove(key);
        await store.pending.put(key, { text: 'tea', scope, user });
        const [{ request }] = await node.database.query('SELECT request FROM skein.memory_pending');
        await node.database.query('UPDATE skein.memory_pending SET request = $1', [
          Buffer.from(change(String(request))),
        ]);
        return (await store.pending.get(key)).scope;
      };
      expect(await scopeAfter('agent')).toBe('agent');
      expect(await scopeAfter(own)).toBe('instance');
      expect(
        await scopeAfter('instance', (stored) => stored.replace('"instance"', `"${own}"`)),
      ).toBe('agent');
      // Without a user, the memory is shared and the key is used as given, as in 0.3.0.
      const [request, sender] = [
        { text: 'coffee', scope: 'agent' },
        { agent: 'agent:notes/writer', idempotencyKey: 'k' },
      ];
      const id = await memory.learn(request, sender);
      expect(await memory.learn(request, { ...sender, user: 'ann' })).toBe(id);
      expect((await memory.forgetUser('ann')).common).toEqual([id]);
    });

    it('survives the loss of its only node, so that a handler recalls the same results after a takeover', async () => {
      const cluster = await servers.create({ partitions: 1 });
      const seen = [];
      const waiter = agent('waiter', { offers: [Find] }, async (query, ctx) => {
        seen.push((await ctx.recall(query.text)).map((one) => `${one.author} ${one.text}`));
        await ctx.waitForSignal('go');
      });
      const definition = fleet({ name: 'notes', agents: [writer, waiter] });
      const a = await cluster.open(definition, { node: 'a', nats: undefined });
      await a.call(Note, { text: 'the kettle leaks' });
      const { id } = await a.send(Find, { text: 'kettle' });
      await until(() => seen.length >= 1);
      await (await a.memory()).learn({ text: 'the kettle is new' });
      await a.close();
      rmSync(cluster.homeOf('a'), { recursive: true });

      const b = await cluster.open(definition, { node: 'b', nats: undefined });
      expect(textsOf(await b.memory())).toEqual([
        'the kettle is new',
        'the kettle leaks',
        'the kettle leaks private',
      ]);
      await b.signal(id, 'go');
      await b.result(id);
      expect(seen.length).toBeGreaterThan(1);
      expect(new Set(seen.map(String))).toEqual(new Set(['agent:notes/writer the kettle leaks']));
    });

    it('is read and erased from any node, also with the CLI, and leaves no erased text in the database', async () => {
      const cluster = await servers.create();
      const [a, b] = [await replica(cluster, 'a'), await replica(cluster, 'b')];
      await a.store.pending.put('k', { text: 'the xylophone code' });
      const id = await b.store.learn(b.store.pending.get('k'), caller('k'), 0);
      await b.store.pending.remove('k');
      expect(await a.store.search({ text: 'xylophone' }, caller('r'))).toMatchObject([{ id }]);
      const holding = () =>
        count(a.node.database, "memory_row WHERE position('xylophone'::bytea IN bytes) > 0");
      expect(await holding()).toBe(1);

      expect(await cluster.skein(['memory', 'forget', id, '--home', a.node.home])).toMatchObject({
        code: 0,
      });
      expect(await holding()).toBe(0);
      expect(await count(a.node.database, 'memory_pending')).toBe(0);
      await until(
        () => b.store.read(id) === null && filesHolding(b.node.home, 'xylophone').length === 0,
      );
      expect(
        await cluster.skein(['memory', 'learn', 'from the shell', '--home', a.node.home]),
      ).toMatchObject({ code: 0 });
      expect(textsOf((await replica(cluster, 'c')).memory)).toEqual(['from the shell']);
    });

    it('stores a learn request once if two nodes race to store it, or a disconnected node returns with its own copy', async () => {
      const cluster = await servers.create();
      const [a, b] = [await replica(cluster, 'a'), await replica(cluster, 'b')];
      const facts = Array.from({ length: 20 }, (_, i) => `fact ${i + 10}`);
      const learnAll = ({ store }) =>
        Promise.all(facts.map((fact) => store.learn({ text: fact }, caller(fact), 0)));
      const [ofA, ofB] = await Promise.all([learnAll(a), learnAll(b)]);
      expect(ofA).toEqual(ofB);

      a.isCutOff = true;
      await expect(a.store.learn({ text: 'late' }, caller('late'), 0)).rejects.toThrow('cut off');
      expect(textsOf(a.memory)).toContain('late');
      await a.store.close();
      const id = await b.store.learn({ text: 'late' }, caller('late'), 0);
      for (const { memory } of [await replica(cluster, 'a', a.node), await replica(cluster, 'c')]) {
        expect(textsOf(memory)).toEqual([...facts, 'late']);
        expect(memory.get(id)?.text).toBe('late');
      }
    });

    it('takes over the memory of an embedded fleet', async () => {
      const cluster = await servers.create();
      const home = cluster.homeOf('embedded');
      const embedded = await notes.open({ home });
      await embedded.call(Note, { text: 'kettle' });
      await embedded.call(Find, { text: 'kettle' });
      await embedded.close();
      const { node, store, memory } = await replica(cluster, 'a');
      for (let i = 0; i < 2; i++) await importMemory(node.database, node.fleet, home);
      await store.catchUp(signal);
      expect(textsOf(memory)).toEqual(['kettle', 'kettle private']);
    });
  },
);
