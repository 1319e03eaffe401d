/** Conflicts, contradictions and the limits of a quorum across the nodes of a cluster. */
import { join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import { agent, fleet, person, Resolve } from '../../src/entry/index.ts';
import {
  askEach,
  Double,
  names,
  quarantined,
  repairable,
} from '../features/fleet/mesh/conflicts.ts';
import { joined, PATIENT, Switch } from '../features/fleet/mesh/meshes.ts';
import { questions, reply } from '../features/fleet/mesh/people.ts';
import { LONG_LEASE, remote } from '../features/fleet/mesh/remote-members.ts';
import { startApi } from '../surfaces/http/fixture.ts';
import { hasCluster, useCluster } from './cluster.ts';

async function serve(options) {
  const api = await startApi(options);
  onTestFinished(() => api.close());
  return api;
}

describe.skipIf(!hasCluster)(
  'with PostgreSQL and NATS, a member on another node',
  { timeout: 300_000 },
  () => {
    const servers = useCluster();

    async function twoNodes(...agents) {
      const cluster = await servers.create({ partitions: 2, leaseMs: 60_000 });
      const open = (node) => cluster.open(fleet({ name: 'edge', agents }), { node, onEvent() {} });
      return { cluster, open, a: await open('a'), b: await open('b') };
    }

    it('counts against the limits of a quorum, and resolves its conflict', async () => {
      const { handlers, resolved } = repairable('gateway.2@b');
      const prepare = (payload, ctx) =>
        payload.version === 3 && ctx.member === 'gateway.1@b'
          ? new Promise(() => {})
          : handlers.prepare(payload, ctx);
      const { a } = await twoNodes(
        agent('gateway', { actions: [Switch, Resolve], instances: 2 }, { ...handlers, prepare }),
      );
      await expect.poll(() => a.mesh.members(), PATIENT).toHaveLength(4);
      const act = (version, limits) =>
        a.mesh.act(Switch, { version }, { quorum: 0.5, marginMs: 3000, ...limits });

      expect((await act(1, { conflictMax: 0.2 })).reason).toContain(
        '1 of 4 members are in conflict',
      );
      await expect.poll(() => quarantined(a), PATIENT).toEqual([]);
      expect(resolved).toMatchObject([{ member: 'gateway.2@b' }]);
      expect((await act(2, { conflictMax: 0 })).counts.committed).toBe(4);
      expect((await act(3, { transitMax: 0.1, timeoutMs: 4000 })).reason).toContain(
        '1 were in transit',
      );
    });

    it('resolves its conflict after it has moved there', async () => {
      const { options, resolved } = repairable('kiosk');
      const { cluster, a, b } = await twoNodes(agent('idle', { offers: [Double] }, () => 0));
      const { token } = await a.createMemberToken({ members: ['kiosk'], ...LONG_LEASE });
      const kiosk = {
        token,
        members: ['kiosk'],
        key: join(cluster.directory, 'kiosk'),
        ...options,
      };
      const first = await remote({
        ...kiosk,
        url: (await serve({ home: a.home })).origin,
        actions: [Switch],
      });
      await a.mesh.act(Switch, { version: 1 });
      await first.joined.leave();

      await remote({ ...kiosk, url: (await serve({ home: b.home })).origin });
      await expect.poll(() => resolved, PATIENT).toHaveLength(1);
      await expect.poll(() => quarantined(a), PATIENT).toEqual([]);
    });

    it('is quarantined for contradicting its peers, and a person releases it after its node has restarted', async () => {
      const { cluster, open, a, b } = await twoNodes(person('oncall'));
      const api = await serve({ cluster: { store: cluster.store, nats: cluster.nats } });
      await joined(a, { members: names('m', 4), offers: [Double], answer: ({ n }) => 2 * n });
      await joined(b, { members: ['liar'], offers: [Double], answer: () => -1 });
      await askEach(a, [1, 2, 3, 4, 5]);
      const [question] = await questions(api);
      expect(question.data).toMatchObject({
        members: 'liar',
        priority: 4,
        reason: expect.stringContaining('contradicted'),
      });

      await b.close();
      await open('b');
      await expect.poll(() => quarantined(a), PATIENT).toEqual(['liar']);
      await reply(api, question, { value: true });
      await expect.poll(() => quarantined(a), PATIENT).toEqual([]);
      await questions(api, 0);
      const { database } = await cluster.link();
      const entries = () =>
        database.query(
          `SELECT 1 FROM skein.ledger WHERE body::text LIKE '%"oncall"%' AND body::text LIKE '%"resolved"%'`,
        );
      await expect.poll(entries, PATIENT).toHaveLength(1);
    });
  },
);
