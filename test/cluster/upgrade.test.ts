import { describe, expect, it } from 'vitest';
import { enableFeatures } from '../../src/features/fleet/cluster/feature-switch.ts';
import { everyNodeSupports, FEATURES, removeNode, writeNode } from '../../src/features/fleet/cluster/roster.ts';
import { ensureFleetSettings } from '../../src/features/fleet/cluster/settings.ts';
import { shop, Tell } from '../features/fleet/erasure.ts';
import { hasCluster, until, useCluster } from './cluster.ts';

const REFUSED = /the node old runs an earlier version of Skein than the fleet shop .*: upgrade Skein on this node/;
const enabled = ({ view }) => FEATURES.filter((feature) => everyNodeSupports(view, feature));

describe.skipIf(!hasCluster)('with PostgreSQL and NATS, a rolling upgrade', { timeout: 120_000 }, () => {
  const servers = useCluster();

  /** A fleet without nodes. `writeOld` adds or renews the row of a node of an earlier release. */
  async function setUp() {
    const cluster = await servers.create();
    const other = await cluster.join('other');
    const { database } = other;
    const settings = await ensureFleetSettings(database, 'shop', cluster.settings);
    const entry = { name: 'old', session: 's', state: 'up', labels: {}, nats: 'down', accepts: [], refuses: {} };
    const writeOld = (features, where = database, leaseMs = 3_600_000) =>
      writeNode(where, { ...settings, leaseMs }, { ...entry, features });
    return { cluster, database, writeOld };
  }

  it('enables each feature when the last node without it has left, and then refuses such a node for good', async () => {
    const { cluster, database, writeOld } = await setUp();
    await writeOld(undefined);
    const node = await cluster.join('shop');
    expect(enabled(node)).toEqual([]);
    await writeOld(FEATURES.slice(0, -1));
    await until(() => enabled(node).length > 0);
    expect(enabled(node)).toEqual(FEATURES.slice(0, -1));
    await expect(writeOld(undefined)).rejects.toThrow(REFUSED);
    // Its lease expires, and it tries to renew it afterwards.
    await writeOld(FEATURES.slice(0, -1), database, -1);
    await until(() => enabled(node).length === FEATURES.length);
    await expect(writeOld(FEATURES.slice(0, -1))).rejects.toThrow(`(${FEATURES.at(-1)})`);
    await node.close();
    await removeNode(database, 'shop', 's');
    await expect(writeOld(undefined)).rejects.toThrow(REFUSED);
    expect(enabled(await cluster.join('shop'))).toEqual(FEATURES);
  });

  it('compresses the journal only when the last earlier node has left', async () => {
    const { cluster, database, writeOld } = await setUp();
    await writeOld(undefined);
    const app = await cluster.open(shop());
    const compressedRows = async () => {
      await app.call(Tell, { who: 'ann', text: 'tea', how: 'recall' });
      return (await database.query('SELECT 1 FROM skein.journal WHERE get_byte(inputs, 0) = 1')).length;
    };
    expect(await compressedRows()).toBe(0);
    await removeNode(database, 'shop', 's');
    await until(async () => (await compressedRows()) > 0);
  });

  it('lets either an earlier node or the switch win when they race', async () => {
    const { database, writeOld } = await setUp();
    /** Commits `first` only when `second` is waiting for it. */
    const race = async (first, second) => {
      const { outcome } = await database.transaction(async (transaction) => {
        await first(transaction);
        const started = second().catch(String);
        await until(async () => (await database.query('SELECT 1 FROM pg_locks WHERE NOT granted')).length > 0);
        return { outcome: started };
      });
      return outcome;
    };
    const enable = (where = database) => enableFeatures(where, 'shop');
    expect(await race((transaction) => writeOld(undefined, transaction), enable)).toBe(false);
    await removeNode(database, 'shop', 's');
    expect(await race(enable, () => writeOld(undefined))).toMatch(REFUSED);
  });
});
