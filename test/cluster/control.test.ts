import { generateKeyPairSync } from 'node:crypto';
import { chmodSync, mkdirSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { importControl } from '../../src/features/fleet/cluster/control/import.ts';
import { CONTROL_CHANNEL } from '../../src/features/fleet/cluster/control/tables.ts';
import { NonRetryableError } from '../../src/entry/index.ts';
import { openHalts } from '../../src/platform/halt/leases.ts';
import { Database } from '../../src/runtime/postgres/index.ts';
import { relayTo } from '../runtime/postgres/relay.ts';
import { until } from '../support/poll.ts';
import { hasCluster, useCluster } from './cluster.ts';
import { desk, on, remote, sendTickets, skein, Ticket } from './control-fleet.ts';

const APPROVAL = `@approval("large") forbid (principal, action == Action::"desk.intent.ticket.v1", resource == Resource::"agent:desk/clerk")
  when { context.input.cents > 100 && context.input has note && context.input.note like "*end" };`;
const LONG_NOTE = `${'x'.repeat(100_000)}end`;

const states = ({ json }) => Object.fromEntries(json.nodes.map(({ node, state }) => [node, state]));
const clerkOf = async (app) => (await app.status()).agents.find(({ name }) => name === 'clerk');

describe.skipIf(!hasCluster)(
  'with PostgreSQL and NATS, the control plane',
  { timeout: 180_000 },
  () => {
    const servers = useCluster();
    /** A lease that a slow machine keeps. */
    const create = (options) => servers.create({ leaseMs: 20_000, partitions: 2, ...options });
    async function twoNodes(cluster, definition) {
      const a = await cluster.open(definition, { node: 'a' });
      const b = await cluster.open(definition, { node: 'b' });
      await cluster.balanced(2);
      return [a, b];
    }
    async function lose(cluster, app, node) {
      await app.close();
      rmSync(cluster.homeOf(node), { recursive: true });
    }
    /** Collects the reasons why handlers did not start. */
    const pauses = (cluster) => cluster.events.filter(({ kind }) => kind === 'paused');

    it('applies a halt to every node, including new and wiped ones, until any node resumes', async () => {
      const cluster = await create();
      let isBlocking = true;
      const handle = (_, { signal }) =>
        isBlocking && new Promise((_done, fail) => signal.addEventListener('abort', fail));
      const { definition, started } = desk({ handle });
      const [a, b] = await twoNodes(cluster, definition);
      await sendTickets(a, 6);
      await until(() => started.length === 6);

      const halted = await skein(cluster, [
        'halt',
        'fleet/desk',
        '--reason',
        'leak',
        ...on(cluster, 'a'),
      ]);
      expect(halted).toMatchObject({ code: 0, json: { id: 'halt/1', everybody: true } });
      expect(states(halted)).toEqual({ a: 'acknowledged', b: 'acknowledged' });
      expect(halted.json.nodes.flatMap(({ stopped }) => stopped)).toHaveLength(6);
      isBlocking = false;
      await lose(cluster, a, 'a');
      await lose(cluster, b, 'b');

      cluster.events.length = 0;
      const c = await cluster.open(definition, { node: 'c' });
      await until(() => /halt\/\d/.test(JSON.stringify(pauses(cluster))));
      // Not its number in the node's own record.
      expect(JSON.stringify(pauses(cluster))).toContain('(halt/1)');
      expect(await c.readiness()).toMatchObject({
        status: 'not-ready',
        reasons: [expect.stringMatching(/halt/i)],
      });
      expect(started).toHaveLength(6);
      expect(
        (await skein(cluster, ['halt', '--list', ...on(cluster, 'c')])).json.halts,
      ).toMatchObject([{ id: 'halt/1', reason: 'leak' }]);
      // Not confirmed.
      expect((await skein(cluster, ['resume', 'halt/1', '--store', cluster.store])).code).toBe(2);
      expect(
        (await skein(cluster, ['resume', 'halt/1', '--yes', '--store', cluster.store])).json.over,
      ).toBe(true);
      await c.settled();
      expect(await clerkOf(c)).toMatchObject({ done: 6, failed: 0, given_up: 0 });

      const typo = await skein(cluster, ['halt', 'agent/clark', '--store', cluster.store], {
        terminal: true,
      });
      expect(typo).toMatchObject({ code: 1, stdout: expect.stringContaining('agent/clerk') });
      const elsewhere = await skein(cluster, [
        'halt',
        '--store',
        await servers.postgres.createDatabase(),
      ]);
      expect(elsewhere).toMatchObject({
        code: 4,
        json: { what: expect.stringContaining('nothing was halted: no fleet has run') },
      });
    });

    it('announces every change of the halts and the policy, also to a listener that has reconnected', async () => {
      const cluster = await create();
      await cluster.open(desk().definition, { node: 'a' });
      const { database } = await cluster.link();
      const listener = await Database.open({ url: cluster.store, connections: 1 });
      const counts = { notified: 0, lost: 0 };
      try {
        listener.listen({
          channel: CONTROL_CHANNEL,
          onNotified: () => counts.notified++,
          onLost: () => counts.lost++,
        });
        for (const [index, table] of [
          'control_halt',
          'control_policy',
          'control_policy_file',
        ].entries()) {
          expect(listener.isListening).toBe(false);
          const [{ pid }] = await listener.query('SELECT pg_backend_pid() AS pid');
          expect(listener.isListening).toBe(true);
          await database.query(`DELETE FROM skein.${table} WHERE false`);
          await until(() => counts.notified > index);
          await database.query('SELECT pg_terminate_backend($1)', [pid]);
          await until(() => counts.lost > index);
        }
        expect(counts).toEqual({ notified: 3, lost: 3 });
      } finally {
        await listener.close();
      }
    });

    it('applies a halt locally on an isolated node and propagates it when the database is back', async () => {
      const cluster = await create({ leaseMs: 3000 });
      const url = new URL(cluster.store);
      const relay = await relayTo(Number(url.port));
      url.port = String(relay.port);
      const { definition, started } = desk();
      const a = await cluster.open(definition, { node: 'a', store: url.href });
      relay.repliesToLose = Infinity;
      await until(async () =>
        (await a.readiness()).reasons.some((reason) => reason.includes('no halt lease')),
      );
      const frozen = await skein(cluster, ['freeze', '--store', cluster.store]);
      expect(frozen).toMatchObject({
        code: 1,
        json: { everybody: false, nodes: [{ node: 'a', state: 'silent' }] },
      });
      expect((await skein(cluster, ['thaw', '--yes', '--store', cluster.store])).code).toBe(0);

      const local = await skein(cluster, ['halt', '--reason', 'offline', ...on(cluster, 'a')], {
        terminal: true,
      });
      expect(local).toMatchObject({
        code: 1,
        stdout: expect.stringContaining('this halt holds only in'),
      });
      relay.repliesToLose = 0;
      const listed = async () =>
        (await skein(cluster, ['halt', '--list', ...on(cluster, 'a')])).json.halts;
      await until(
        async () =>
          (await skein(cluster, ['halt', '--list', '--store', cluster.store])).json.halts.length >
          0,
      );
      await until(async () => (await listed()).length === 1);
      expect(await listed()).toMatchObject([{ id: 'halt/3', reason: 'offline' }]);
      await sendTickets(a, 4);
      await until(() => pauses(cluster).length > 0);
      expect(started).toEqual([]);
      await skein(cluster, ['resume', 'halt/3', '--yes', ...on(cluster, 'a')]);
      await a.settled();
      expect(await clerkOf(a)).toMatchObject({ done: 4, failed: 0, given_up: 0 });

      // The directory needs no lease once its node has stopped.
      await a.close();
      expect(
        (await skein(cluster, ['halt', '--list', '--local', ...on(cluster, 'a')])).json.halts,
      ).toEqual([]);
    });

    it('pauses work while the halt lease is expired, without using up a retry', async () => {
      const cluster = await create({ leaseMs: 3000 });
      const { definition, started } = desk({ options: { maxAttempts: 1 } });
      const a = await cluster.open(definition, { node: 'a' });
      const { database } = await cluster.link();
      // The node keeps its partitions.
      await database.query('ALTER TABLE skein.control_halt RENAME TO hidden');
      await until(async () =>
        (await a.readiness()).reasons.some((reason) => reason.includes('no halt lease')),
      );
      await sendTickets(a, 4);
      await until(() => pauses(cluster).length > 0);
      expect(started).toEqual([]);
      await database.query('ALTER TABLE skein.hidden RENAME TO control_halt');
      await a.settled();
      expect(await clerkOf(a)).toMatchObject({ done: 4, failed: 0, given_up: 0 });
    });

    it('keeps a halt that a restored database has lost', async () => {
      const cluster = await create();
      await cluster.open(desk().definition, { node: 'a' });
      await skein(cluster, ['halt', '--reason', 'kept', ...on(cluster, 'a')]);
      await (await cluster.link()).database.query('DELETE FROM skein.control_halt');
      const halts = await until(
        async () =>
          (await skein(cluster, ['halt', '--list', '--store', cluster.store])).json.halts[0],
      );
      expect(halts).toMatchObject({ scope: 'global', reason: 'kept' });
    });

    it('requests approval of a large message once, and requires a named operator after a takeover', async () => {
      const cluster = await create();
      const asked = [];
      const { definition, started } = desk({
        policy: APPROVAL,
        onApproval: (request) => void asked.push(request),
      });
      const a = await cluster.open(definition, { node: 'a' });
      for (const id of ['p', 'q', 'r', 's']) {
        await a.send(Ticket, { id, cents: 500, note: LONG_NOTE }, id);
      }
      await until(() => asked.length === 4);
      expect(asked[0]).toMatchObject({
        fleet: 'desk',
        agents: ['clerk'],
        data: { note: LONG_NOTE },
      });
      const b = await cluster.open(definition, { node: 'b' });
      await lose(cluster, a, 'a');
      await cluster.balanced(1);

      const { approvals } = (await skein(cluster, ['review', '--store', cluster.store])).json;
      expect(approvals.map(({ id }) => id).toSorted()).toEqual(
        asked.map(({ id }) => String(id)).toSorted(),
      );
      expect(approvals[0].data.note).toBe(LONG_NOTE);
      expect(await b.approvals()).toHaveLength(4);
      expect((await skein(cluster, ['approve', asked[0].id, ...remote(cluster)])).code).toBe(0);
      await until(() => started.length === 1);
      expect((await skein(cluster, ['approve', asked[0].id, ...remote(cluster)])).code).toBe(1);

      const key = join(cluster.directory, 'risk.key');
      const { publicKey } = (await skein(cluster, ['operators', 'key', key])).json;
      expect(
        (await skein(cluster, ['operators', 'set', `risk=${publicKey}`, ...on(cluster, 'b')])).code,
      ).toBe(0);
      expect(
        (await skein(cluster, ['operators', 'set', `me=${'1'.repeat(64)}`, ...on(cluster, 'b')]))
          .code,
      ).toBe(2);
      expect((await skein(cluster, ['approve', '--all', '--yes', ...on(cluster, 'b')])).code).toBe(
        3,
      );
      expect(
        (await skein(cluster, ['approve', '--all', '--yes', '--key', key, ...on(cluster, 'b')]))
          .json.approvals,
      ).toHaveLength(3);
      await b.settled();
      expect(started.map(String).toSorted()).toEqual(['p', 'q', 'r', 's']);
      expect(asked).toHaveLength(4);

      const { id } = (await skein(cluster, ['halt', '--store', cluster.store])).json;
      expect(
        (await skein(cluster, ['resume', id, '--yes', ...on(cluster, 'b')])).json.what,
      ).toContain('roles: risk');
      expect(
        (await skein(cluster, ['resume', id, '--key', key, '--store', cluster.store])).json.over,
      ).toBe(true);
    });

    it('imports the halts and registered operators of a state directory that joins the cluster', async () => {
      const cluster = await create();
      openHalts(cluster.homeOf('a')).register.close();
      await skein(cluster, ['operators', 'set', `risk=${'1'.repeat(64)}`, ...on(cluster, 'a')]);
      await skein(cluster, ['halt', '--reason', 'before', ...on(cluster, 'a')]);
      await cluster.open(desk().definition, { node: 'b' });
      await importControl((await cluster.link()).database, cluster.homeOf('a'));
      await cluster.open(desk().definition, { node: 'a' }); // passes on nothing twice
      expect(
        (await skein(cluster, ['operators', '--store', cluster.store])).json.operators[0].role,
      ).toBe('risk');
      expect(
        (await skein(cluster, ['halt', '--list', '--store', cluster.store])).json.halts,
      ).toMatchObject([{ reason: 'before' }]);
      const ambiguous = await skein(cluster, ['resume', 'halt/2', '--yes', ...on(cluster, 'a')]);
      expect(ambiguous.json.what).toBe('two halts are called halt/2');
    });

    it('applies a policy activation and rollback on every node, including one that joins later', async () => {
      const cluster = await create();
      const reviewers = ['alice', 'bob'].map((name) => {
        const { publicKey, privateKey } = generateKeyPairSync('ed25519');
        chmodSync(
          cluster.write(`${name}.pem`, privateKey.export({ type: 'pkcs8', format: 'pem' })),
          0o600,
        );
        return {
          name,
          key: publicKey.export({ type: 'spki', format: 'der' }).subarray(-32).toString('hex'),
        };
      });
      mkdirSync(join(cluster.directory, 'policy', 'tests'), { recursive: true });
      cluster.write('policy/reviewers.json', JSON.stringify(reviewers));
      cluster.write(
        'policy/desk.cedarschema',
        `entity Agent; entity Resource; action "desk.intent.ticket.v1" appliesTo { principal: Agent, resource: Resource,
        context: { input: { cents: Long }, at: datetime, retried: Bool, capable: Bool } };`,
      );
      const activate = async (limit, first, second) => {
        cluster.write(
          'policy/desk.cedar',
          `@id("cap") forbid (principal, action == Action::"${Ticket.type}", resource) when { context.input.cents > ${limit} };`,
        );
        const input = { cents: limit + 1 };
        const above = {
          name: 'above',
          kind: 'message',
          type: Ticket.type,
          principal: 'any',
          resource: 'any',
          input,
          expect: 'deny',
        };
        cluster.write('policy/tests/desk.json', JSON.stringify([above]));
        expect(
          (await skein(cluster, ['policy', 'activate', 'policy', '--key', 'alice.pem', ...first]))
            .json,
        ).toMatchObject({
          active: false,
        });
        const { json } = await skein(cluster, [
          'policy',
          'activate',
          'policy',
          '--key',
          'bob.pem',
          ...second,
        ]);
        expect(json).toMatchObject({ active: true });
        return json.policy;
      };
      const { definition, started } = desk();
      let round = 0;
      /** How many of eight tickets, which spread over the partitions, the policy lets start. */
      const admitted = async (app, cents) => {
        const prefix = `${(round += 1)}-`;
        for (let i = 0; i < 8; i++) await app.send(Ticket, { id: prefix + i, cents }, prefix + i);
        await app.settled();
        return started.filter((id) => id.startsWith(prefix)).length;
      };
      const lax = await activate(100, remote(cluster), remote(cluster));
      const [a, b] = await twoNodes(cluster, definition);
      expect(await admitted(a, 50)).toBe(8);
      expect(await admitted(a, 101)).toBe(0);
      await activate(10, on(cluster, 'a'), on(cluster, 'b'));
      await until(async () => (await admitted(a, 50)) === 0);
      await lose(cluster, a, 'a');
      await lose(cluster, b, 'b');
      const c = await cluster.open(definition, { node: 'c' });
      expect(await admitted(c, 50)).toBe(0);
      expect(
        (await skein(cluster, ['policy', 'rollback', '--key', 'bob.pem', '--store', cluster.store]))
          .json.policy,
      ).toBe(lax);
      await until(async () => (await admitted(c, 50)) === 8);
      expect((await skein(cluster, ['status', ...on(cluster, 'c')])).json.policy).toBe(lax);
    });

    it('enforces a budget across all partitions, also after a takeover', async () => {
      const cluster = await create({ partitions: 6 });
      const { definition, started } = desk({
        handle: (_, ctx) => ctx.spend({ usd: 1 }),
        options: { concurrency: 1 },
        budget: { usd: 10 },
      });
      const [a, b] = await twoNodes(cluster, definition);
      await sendTickets(a, 60);
      await until(async () => (await a.status()).budget.exhausted);
      await a.drain();
      rmSync(cluster.homeOf('a'), { recursive: true });
      await b.drain();
      const spent = started.length;
      expect(spent).toBeGreaterThanOrEqual(10);
      // The other node's share, and one running handler on each.
      expect(spent).toBeLessThanOrEqual(10 + 5 + 2);

      const c = await cluster.open(definition, { node: 'c' });
      await until(async () => (await c.metrics()).includes('skein_cluster_budgets_exhausted 1'));
      await sendTickets(c, 12, 'later');
      const { stdout } = await skein(cluster, ['status', ...on(cluster, 'c')], { terminal: true });
      expect(stdout).toContain(`${spent} of 10 USD`);
      expect(stdout).toContain('budget exhausted');
      expect(started).toHaveLength(spent);
    });

    it("resumes work that an exhausted budget has paused when the budget's next time window begins", async () => {
      const cluster = await create({ partitions: 4 });
      const budget = { usd: 3, perMs: 400 };
      const { definition } = desk({
        handle: (_, ctx) => ctx.spend({ usd: 1 }),
        options: { concurrency: 1, budget },
      });
      const a = await cluster.open(definition, { node: 'a' });
      await sendTickets(a, 10);
      await a.settled();
      expect((await clerkOf(a)).budget.total.usd).toBe(10);
    });

    it('shows status, dead letters, logs and metrics of all nodes, and names what did not answer', async () => {
      const cluster = await create();
      let isBroken = true;
      const { definition } = desk({
        handle: () => isBroken && Promise.reject(new NonRetryableError('printer jam')),
      });
      const [a, b] = await twoNodes(cluster, definition);
      await sendTickets(a, 8);
      await a.settled();

      const { json: status } = await skein(cluster, ['status', ...on(cluster, 'b')]);
      expect(
        status.nodes.map(({ name, answered, partitions }) => [name, answered, partitions.length]),
      ).toEqual([
        ['a', true, 1],
        ['b', true, 1],
      ]);
      expect(status.attention).toContainEqual(expect.objectContaining({ what: '8 dead letters' }));
      const { json: withoutNats } = await skein(cluster, [
        'status',
        'desk',
        '--store',
        cluster.store,
      ]);
      expect(withoutNats.nodes).toMatchObject([{ answered: true }, { answered: true }]);
      expect(withoutNats.flows[0].agents[0]).toMatchObject({ name: 'clerk', dead_letters: 8 });

      const { letters } = (await skein(cluster, ['dlq', '--store', cluster.store])).json;
      expect(new Set(letters.map(({ run }) => run))).toEqual(
        new Set(['host/flow/desk', 'host/flow/desk/1']),
      );
      isBroken = false;
      expect(
        (await skein(cluster, ['dlq', 'drop', letters[0].key, ...remote(cluster)])).json.done,
      ).toBe('dropped');
      expect(
        (await skein(cluster, ['dlq', 'retry', '--all', '--yes', ...on(cluster, 'a')])).json
          .retried,
      ).toHaveLength(7);
      await until(
        async () =>
          (await skein(cluster, ['flow', 'show', 'desk', ...on(cluster, 'a')])).json.agents[0]
            .done === 7,
      );

      const { events } = (await skein(cluster, ['logs', 'desk', 'clerk', '--store', cluster.store]))
        .json;
      expect(events.filter(({ event }) => event === 'completed')).toHaveLength(7);
      const { stdout } = await skein(cluster, ['metrics', ...remote(cluster)]);
      for (const node of ['a', 'b']) {
        expect(stdout).toContain(`skein_cluster_halt_lease_held{node="${node}"} 1`);
      }

      const series = stdout.split('\n').flatMap((line) => /^\w+\{.*\}/.exec(line) ?? []);
      expect(series.filter((one, at) => series.indexOf(one) !== at)).toEqual([]);

      await Promise.all([a.close(), b.close()]);
      const stopped = await skein(cluster, ['status', ...on(cluster, 'a')], { terminal: true });
      expect(stopped.stdout).toContain('no node is running');
    });
  },
);
