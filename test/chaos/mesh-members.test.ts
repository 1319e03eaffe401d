/**
 * Members on three nodes, whose clocks differ, act while nodes and NATS are killed. The members'
 * own logs judge each result. Each node runs an acting agent, and this process joins two more
 * members through it.
 */
import { appendFileSync, readFileSync } from 'node:fs';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { connectFleet, defineContract, joinMesh, Type } from '../../src/entry/index.ts';
import { hasCluster, useCluster } from '../cluster/cluster.ts';
import { until } from '../support/poll.ts';

const Switch = defineContract('edge.intent.switch.v1', Type.Object({}));
const NODE_OFFSETS = { a: 0, b: 3000, c: -3000 }; // a node may be five seconds from the database
const JOINED_OFFSETS = { a: 3_600_000, b: -86_400_000, c: 777 };
const NODES = Object.keys(NODE_OFFSETS);
const SLACK_MS = 50; // a clock starts from two readings, between which the process may be preempted
const FLEET = `
import { appendFileSync } from 'node:fs';
import { agent, defineContract, fleet, Type } from 'skein';
const { now } = Date;
Date.now = () => now() + Number(process.env.OFFSET);
const Switch = defineContract('edge.intent.switch.v1', Type.Object({}));
const commit = (_payload, _prepared, { member, idempotencyKey: id }) =>
  appendFileSync('commits.log', JSON.stringify({ id, member, at: now() }) + '\\n');
export default fleet({ name: 'edge', agents: [agent('gateway', { actions: [Switch] }, { commit })] });
`;

const nodeOf = (member) => member.at(-1);
const names = (list) => list.map(({ name }) => name).toSorted();

describe.skipIf(!hasCluster)(
  'with PostgreSQL and NATS, members on three nodes',
  { timeout: 300_000 },
  () => {
    const servers = useCluster({ ownServers: true });
    const [nodes, killed, joined] = [{}, [], []];
    /**
     * What the joined members wait for in the present operation. A gate gets the name of their
     * node.
     */
    let gates = {};
    let cluster, database, mesh, file, log;
    let operations = 0;

    const start = async (node) =>
      void (nodes[node] = await cluster.up(file, {
        node,
        env: { OFFSET: `${NODE_OFFSETS[node]}` },
      }));
    const whole = () => until(async () => (await mesh.members()).length === 9);
    const rootNode = () =>
      until(async () => {
        const query =
          'SELECT name FROM skein.mesh_root JOIN skein.cluster_node USING (session) WHERE expires_at > now()';
        return (await database.query(query))[0]?.name;
      });
    const storedDecision = async (id) => {
      const [row] = await database.query(
        'SELECT decision FROM skein.mesh_operation WHERE id = $1',
        [JSON.stringify({ id })],
      );
      return JSON.parse(row?.decision ?? 'null');
    };
    const commitsOf = (id) =>
      readFileSync(log, 'utf8')
        .split('\n')
        .flatMap((line) => (line.endsWith('}') ? [JSON.parse(line)] : []))
        .filter((commit) => commit.id === id);
    /** The lease is long, so that no slow machine loses it. This stands in for its expiry. */
    const expire = (node) =>
      database.query('UPDATE skein.cluster_node SET expires_at = now() WHERE name = $1', [node]);
    const crash = (node) => (killed.push(node), nodes[node].kill('SIGKILL'));
    const kill = async (node) => (await crash(node), expire(node));
    const once = (task) => {
      let running;
      return () => (running ??= task());
    };

    beforeAll(async () => {
      cluster = await servers.create({ leaseMs: 120_000, partitions: 1, keep: true });
      [file, log] = [cluster.write('fleet.ts', FLEET), cluster.write('commits.log', '')];
      await Promise.all(NODES.map(start));
      ({ database } = await cluster.link());
      for (const node of NODES) {
        const offset = Date.now() - performance.now() + JOINED_OFFSETS[node];
        const members = await joinMesh({
          home: nodes[node].home,
          members: [`first-${node}`, `second-${node}`],
          actions: [Switch],
          clock: () => performance.now() + offset,
          onError() {},
          prepare: () => gates.prepare?.(node),
          commit(_payload, _prepared, { member, idempotencyKey: id }) {
            appendFileSync(log, `${JSON.stringify({ id, member, at: Date.now() })}\n`);
            return gates.commit?.(node);
          },
        });
        joined.push(members);
      }
      ({ mesh } = await connectFleet({
        store: cluster.store,
        nats: cluster.nats,
        home: cluster.directory,
        timeoutMs: 200_000,
      }));
    }, 300_000);
    afterAll(() => Promise.all(joined.map((members) => members.leave())));

    /**
     * No member commits twice or without a stored decision to commit, none commits before T, and no
     * count is false.
     */
    async function check(result, root) {
      const { id, counts, members, at } = result;
      const commits = commitsOf(id);
      const logged = commits.map(({ member }) => member);
      expect(new Set(logged).size).toBe(logged.length);
      expect(result.decision).toBe((await storedDecision(id)).decision);
      if (result.decision === 'abort') expect(logged).toEqual([]);
      const having = (outcome) => names(members.filter((member) => member.outcome === outcome));
      for (const outcome of ['committed', 'aborted', 'missed', 'failed']) {
        expect(counts[outcome]).toBe(having(outcome).length);
      }
      expect(
        counts.committed + counts.aborted + counts.missed + counts.failed + counts.unknown,
      ).toBe(counts.invited);
      expect(logged).toEqual(expect.arrayContaining(having('committed')));
      const unreported = logged.filter((member) => !having('committed').includes(member));
      expect(unreported.length).toBeLessThanOrEqual(counts.unknown);
      for (const member of unreported) {
        expect(members.find(({ name }) => name === member)?.outcome ?? 'unknown').toBe('unknown');
      }
      for (const { name, lateMs, clockBoundMs } of members.filter(
        ({ outcome }) => outcome === 'committed',
      )) {
        const measuredMs =
          commits.find(({ member }) => member === name).at - (at - NODE_OFFSETS[root]);
        expect(measuredMs, name).toBeGreaterThanOrEqual(
          Math.max(0, lateMs) - clockBoundMs - SLACK_MS,
        );
      }
      return logged;
    }

    /**
     * Runs an operation through a node that survives, with the gates and the `meanwhile` that
     * `script` returns. On a slow machine a fault may miss its moment, so it is repeated with a
     * wider margin until `hasHit`. Every attempt is checked.
     */
    async function operate(script, marginMs = 300) {
      for (; ; marginMs *= 2) {
        await Promise.all(killed.splice(0).map(start));
        await whole();
        const [root, idempotencyKey] = [await rootNode(), `operation-${(operations += 1)}`];
        const [caller, third] = NODES.filter((node) => node !== root);
        const {
          meanwhile,
          hasHit,
          quorum = 1,
          ...own
        } = script({ root, caller, third, id: idempotencyKey });
        gates = own;
        const options = { idempotencyKey, quorum, marginMs, timeoutMs: 200_000 };
        const through = await connectFleet({ home: nodes[caller].home, timeoutMs: 200_000 });
        const [result] = await Promise.all([through.mesh.act(Switch, {}, options), meanwhile?.()]);
        gates = {};
        expect(await mesh.act(Switch, {}, options)).toEqual(result);
        const logged = await check(result, root);
        if (hasHit(result, logged)) return { result, logged, firstRoot: root, other: third };
      }
    }

    it('measure their clock offsets and all commit an action', async () => {
      const { logged, firstRoot } = await operate(() => ({
        hasHit: ({ counts }) => counts.committed === 9,
      }));
      expect(logged).toHaveLength(9);
      for (const { name, kind, clockOffsetMs, clockBoundMs } of await mesh.members()) {
        const offset =
          (kind === 'agent' ? NODE_OFFSETS : JOINED_OFFSETS)[nodeOf(name)] -
          NODE_OFFSETS[firstRoot];
        expect(Math.abs(clockOffsetMs - offset), name).toBeLessThanOrEqual(clockBoundMs + SLACK_MS);
      }
    });

    it('finish an action under a new root node if the root is killed before the decision', async () => {
      const { result, firstRoot } = await operate(({ root }) => {
        const strike = once(() => kill(root));
        const hasHit = ({ counts }) => counts.invited === 9 && counts.committed === 6;
        // No joined member prepares before the kill, so the first root cannot have a quorum.
        return { quorum: 0.6, prepare: strike, hasHit };
      });
      expect(result).toMatchObject({ decision: 'commit', unreachable: [firstRoot] });
    });

    it('commit if the root node is killed between the decision and the target time', async () => {
      const { result, firstRoot } = await operate(({ root, id }) => {
        let [killedAt, decision] = [0, null];
        return {
          async meanwhile() {
            decision = await until(() => storedDecision(id));
            await until(() => Date.now() + NODE_OFFSETS[root] > decision.at - 250);
            await crash(root);
            killedAt = Date.now() + NODE_OFFSETS[root];
            await until(() => Date.now() + NODE_OFFSETS[root] > decision.at + 100);
            await expire(root); // only now can there be a new root
          },
          hasHit: ({ counts }) => killedAt < decision.at && counts.committed === 6,
        };
      }, 600);
      expect(result.counts.unknown).toBe(3);
      expect(commitsOf(result.id).map(({ member }) => member)).not.toContain(
        `gateway@${firstRoot}`,
      );
    });

    it('report to the new root node if the root is killed after the target time', async () => {
      const { result, firstRoot } = await operate(({ root, caller }) => {
        const strike = once(() => kill(root));
        return {
          commit: (node) => node === caller && strike(),
          hasHit: ({ counts }) => counts.committed === 6,
        };
      });
      expect(result.counts.unknown).toBe(3);
      expect(result.unreachable).toEqual([firstRoot]);
    });

    it('continue with a quorum if a node other than the root is killed', async () => {
      const { result, other } = await operate(({ third }) => {
        const strike = once(() => kill(third));
        const hasHit = ({ counts }, logged) =>
          counts.invited === 9 && counts.committed === 6 && logged.length === 6;
        return { quorum: 0.6, prepare: (node) => node === third && strike(), hasHit };
      });
      expect(result.decision).toBe('commit');
      expect(result.unreachable).toEqual([other]);
    });

    it('all commit although NATS is restarted while they prepare', async () => {
      const { logged } = await operate(() => ({
        prepare: once(async () => (await servers.nats.kill(), servers.nats.run())),
        hasHit: ({ counts }) => counts.committed === 9,
      }));
      expect(logged).toHaveLength(9);
    });
  },
);
