import { describe, expect, it, onTestFinished } from 'vitest';
import { openDatabase } from '../../src/features/fleet/cluster/client.ts';
import { watchEvictions } from '../../src/features/fleet/cluster/evicted-letters.ts';
import { enableFeatures } from '../../src/features/fleet/cluster/feature-switch.ts';
import { everyNodeSupports, FEATURES, removeNode, writeNode } from '../../src/features/fleet/cluster/roster.ts';
import { ensureFleetSettings } from '../../src/features/fleet/cluster/settings.ts';
import {
  countLettersByAudience,
  migrate,
  migrateHistory,
  migrateStore,
  readOldestLetters,
} from '../../src/runtime/postgres/index.ts';
import { Ask, fleet, person } from '../../src/entry/index.ts';
import { shard } from '../../src/entry/shards.ts';
import { shop, Tell } from '../features/fleet/erasure.ts';
import { until } from '../support/poll.ts';
import { hasCluster, ignoreLoadedAdapters, useCluster } from './cluster.ts';

const REFUSED = /the node old runs an earlier version of Skein than the fleet shop .*: upgrade Skein on this node/;
const enabled = ({ view }) => FEATURES.filter((feature) => everyNodeSupports(view, feature));

describe.skipIf(!hasCluster)('with PostgreSQL and NATS, a rolling upgrade', { timeout: 120_000 }, () => {
  const servers = useCluster({ ownServers: true });

  /** A fleet without nodes. `writeOld` adds or renews the row of a node of an earlier release. */
  async function setUp() {
    ignoreLoadedAdapters();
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

  it('refuses a node with shard instances or a human member until the last older node has left', async () => {
    const { cluster, database, writeOld } = await setUp();
    await writeOld(undefined);
    const agents = [shard('fix', { offers: [Tell], instances: { max: 2 } }, () => null), person('desk', { offers: [Ask] })];
    for (const one of agents) {
      await expect(cluster.open(fleet({ name: 'shop', agents: [one] }))).rejects.toThrow(
        new RegExp(`${one.plan.name} .*: upgrade every node first`),
      );
    }
    expect(await database.query("SELECT name FROM skein.cluster_node WHERE fleet = 'shop'")).toEqual([{ name: 'old' }]);
    await removeNode(database, 'shop', 's');
    const app = await cluster.open(fleet({ name: 'shop', agents }));
    expect((await app.mesh.members()).map(({ name }) => name)).toContain('desk');
  });

  it('lists dead letters from old and new nodes, warns before the dead-letter limit of 0.3.0, and reports evictions', async () => {
    const { cluster, database, writeOld } = await setUp();
    await writeOld(undefined);
    const [node, reports] = [await cluster.join('shop'), []];
    await migrateStore(database);
    const [{ id }] = await database.query(
      "INSERT INTO skein.host (realm, host, name, ledger_root) VALUES ('flow', 'h', 'shop', '') RETURNING id",
    );
    const head = { id, name: 'shop', database, length: 0 };
    const check = watchEvictions(
      { nodes: () => node.nodes(), cipher: async () => null, report: (...report) => reports.push(report) },
      async () => [head],
    );
    await database.query(
      `INSERT INTO skein.record SELECT $1, 'host', 'dead', ('own/' || n)::bytea, 1, '{"at":' || 5000 - n || ',"audience":"a"}'
       FROM generate_series(1, 3001) n`,
      [id],
    );
    await database.query("DELETE FROM skein.record WHERE key = 'own/3001'");
    const listing = async () => [
      await readOldestLetters(database, id, { at: 0, key: '' }, 2),
      await countLettersByAudience(database, id),
    ];
    const expected = [[3000, 2999].map((n) => ({ at: 5000 - n, key: `own/${n}` })), new Map([['a', 3000]])];
    expect(await listing()).toEqual(expected);
    await check();
    const body = '{"detail":"evicted to make space for newer dead letters","letter":"own/3001","reason":"overloaded"}';
    await database.query("INSERT INTO skein.ledger_entry VALUES ($1, 0, '\\x0103', '', $2, '', '')", [id, Buffer.from(body)]);
    head.length = 1;
    await removeNode(database, 'shop', 's');
    await until(() => enabled(node).length > 0);
    await check();
    await check();
    expect(reports).toEqual([
      ['warn', expect.stringContaining('shop has 3000 dead letters or more')],
      ['error', expect.stringContaining('dead letters of shop were lost (1)')],
    ]);
    // A database that no upgraded node has opened yet.
    await database.query('DROP TABLE skein.letter_order');
    expect(await listing()).toEqual(expected);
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

  it('compresses the journal only after every fleet in the database is upgraded and 0.3.0 commands are locked out', async () => {
    const cluster = await servers.create();
    const database = await openDatabase(cluster.store, {});
    onTestFinished(() => database.close());
    await ensureFleetSettings(database, 'stopped', cluster.settings);
    const app = await cluster.open(shop());
    const compressedRows = async () => {
      await app.call(Tell, { who: 'ann', text: 'tea', how: 'recall' });
      return (await database.query('SELECT 1 FROM skein.journal WHERE get_byte(inputs, 0) = 1')).length;
    };
    // 0.3.0 makes this check before it verifies, explains, searches or prunes, and when a node starts.
    const openAsEarlier = () => migrate(database, 'history', ['its only step']);
    expect(await compressedRows()).toBe(0);
    await openAsEarlier();
    await cluster.join('stopped');
    await until(async () => (await compressedRows()) > 0);
    await migrateHistory(database);
    await expect(openAsEarlier()).rejects.toThrow(/have version 3, .*: use a newer Skein$/);
  });

  it('serializes a race between an older node joining and new features being enabled', async () => {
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
