import { describe, expect, it } from 'vitest';
import { importFleet } from '../../src/features/fleet/cluster/import.ts';
import { fleet } from '../../src/entry/index.ts';
import {
  disconnect,
  keyHolder,
  memberNamed,
  newKey,
  joinWithKey,
  signedAnswer,
} from '../features/fleet/mesh/key-holders.ts';
import { checkSender } from '../features/fleet/mesh/member-proofs.ts';
import { idle, PATIENT, Vote } from '../features/fleet/mesh/meshes.ts';
import { hasCluster, useCluster } from './cluster.ts';
import { remote, skein } from './control-fleet.ts';

describe.skipIf(!hasCluster)(
  "with PostgreSQL and NATS, members' keys",
  { timeout: 180_000 },
  () => {
    const servers = useCluster();
    const definition = fleet({ name: 'edge', agents: [idle] });

    it('are registered, quarantined and revoked on every node, and stay revoked in a restored database', async () => {
      const cluster = await servers.create({ leaseMs: 60_000, partitions: 1 });
      const a = await cluster.open(definition, { node: 'a' });
      const b = await cluster.open(definition, { node: 'b' });
      const key = newKey();
      const answer = async (client, ...values) => {
        const gathering = a.mesh.gather(Vote, {});
        const ask = await client.next('ask');
        for (const value of values) client.send(signedAnswer(key, ask, value));
        return (await gathering).id;
      };
      const becomes = (state) =>
        expect.poll(async () => (await memberNamed(a, 'gate')).state, PATIENT).toBe(state);

      let client = await keyHolder(b, key, 'gate');
      const rival = await joinWithKey(a, newKey(), 'gate');
      await rival.next('identified');
      expect(await rival.next('error')).toMatchObject({ code: 'key-mismatch' });

      // Only the caller on the other node has the contract.
      for (const value of [1, 2, 3]) await answer(client, value);
      await becomes('quarantined');
      await disconnect(a, client, 'gate');
      client = await keyHolder(a, key, 'gate');
      await becomes('quarantined');
      expect(await b.mesh.heal(['gate'])).toEqual(['gate']);
      await disconnect(a, client, 'gate');
      client = await keyHolder(b, key, 'gate');
      await becomes('up');

      await a.mesh.quarantine(['gate']);
      await disconnect(a, client, 'gate');
      client = await keyHolder(a, key, 'gate');
      await becomes('quarantined');
      expect(await a.mesh.heal(['gate'])).toEqual(['gate']);
      await disconnect(a, client, 'gate');
      client = await keyHolder(b, key, 'gate');

      const id = await answer(client, 'yes');
      await a.mesh.revoke(['gate']);
      expect(await client.next('error')).toMatchObject({ code: 'key-revoked' });
      const prove = async () => (await skein(cluster, ['proof', id, ...remote(cluster)])).json;
      await expect.poll(async () => (await prove()).revocations?.length, PATIENT).toBe(1);
      expect((await checkSender(await prove(), 'gate', '--answer', '"yes"')).sent).toMatchObject([
        { memberSignatures: [{ key: key.key, claimedRevokedAt: expect.any(Number) }] },
      ]);

      await b.close();
      const { database } = await cluster.link();
      await database.query("DELETE FROM skein.member_key WHERE id LIKE 'key/%'");
      const restarted = await cluster.open(definition, { node: 'b' });
      expect(await (await joinWithKey(restarted, key, 'gate')).next('error')).toMatchObject({
        code: 'key-revoked',
      });
    });

    it('move with an embedded fleet that is migrated', async () => {
      const cluster = await servers.create({ leaseMs: 60_000, partitions: 1 });
      const [home, key] = [cluster.homeOf('embedded'), newKey()];
      const embedded = await definition.open({ home });
      await keyHolder(embedded, key, 'gate');
      await embedded.close();
      await importFleet({ home, fleet: 'edge', store: cluster.store });
      const node = await cluster.open(definition, { node: 'a' });
      const rival = await joinWithKey(node, newKey(), 'gate');
      await rival.next('identified');
      expect(await rival.next('error')).toMatchObject({ code: 'key-mismatch' });
      await keyHolder(node, key, 'gate');
    });
  },
);
