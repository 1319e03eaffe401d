/** Which nodes a fleet admits. `released-upgrade.test.ts` runs the previous release itself. */
import { describe, expect, it, onTestFinished } from 'vitest';
import { checkCluster } from '../../src/features/fleet/cluster/checks.ts';
import { openDatabase } from '../../src/features/fleet/cluster/client.ts';
import { FORMAT, raiseFormat } from '../../src/features/fleet/cluster/format.ts';
import { isLive, readRoster } from '../../src/features/fleet/cluster/roster.ts';
import { ensureFleetSettings } from '../../src/features/fleet/cluster/settings.ts';
import { ANNOUNCEMENT } from '../../src/migrations/features/fleet/cluster/features.ts';
import {
  countLettersByAudience,
  migrate,
  migrateStore,
  readOldestLetters,
} from '../../src/runtime/postgres/index.ts';
import { until } from '../support/poll.ts';
import { hasCluster, useCluster } from './cluster.ts';

/** What the nodes of each release wrote into their rows. */
const ANNOUNCED = {
  '0.3.0': {},
  '0.6.0': { features: ANNOUNCEMENT.features.slice(0, 17) },
  '0.7.0': ANNOUNCEMENT,
};
const STOP_IT =
  /the node old \(process 7 on box\) runs a version of Skein that is too old .*: stop it first/;
const LOCKED_OUT = /the node old runs .*: upgrade Skein on this node/;

describe.skipIf(!hasCluster)(
  'with PostgreSQL and NATS, a rolling upgrade',
  { timeout: 120_000 },
  () => {
    const servers = useCluster();

    /**
     * A fleet that no node of this release has joined. `writeOld` adds or renews the row of another
     * node.
     */
    async function setUp() {
      const cluster = await servers.create();
      const database = await openDatabase(cluster.store, {});
      onTestFinished(() => database.close());
      await ensureFleetSettings(database, 'shop', cluster.settings);
      const writeOld = (announced, { where = database, lease = '1 hour', fleet = 'shop' } = {}) =>
        where.query(
          `INSERT INTO skein.cluster_node VALUES ($1, 'old', 's', now(), clock_timestamp() + $2::interval, $3)
         ON CONFLICT (fleet, name) DO UPDATE SET expires_at = excluded.expires_at, info = excluded.info`,
          [
            fleet,
            lease,
            {
              state: 'up',
              machine: 'box',
              pid: 7,
              labels: {},
              nats: 'down',
              accepts: [],
              refuses: {},
              ...announced,
            },
          ],
        );
      const names = async () =>
        (await readRoster(database, 'shop')).nodes.filter(isLive).map(({ name }) => name);
      return { cluster, database, writeOld, names };
    }

    it.each([
      ['0.3.0', 'down'],
      ['0.6.0', 'down'],
      ['0.6.0', 'none'],
    ])(
      'refuses to start beside a node of %s whose NATS is %s, and leaves that node running',
      async (release, nats) => {
        const { cluster, writeOld, names } = await setUp();
        const renew = () => writeOld({ ...ANNOUNCED[release], nats });
        await renew();
        let outcome;
        const joining = cluster.join('shop', nats === 'none' ? { nats: undefined } : {});
        joining.then(() => (outcome = 'joined')).catch((error) => (outcome = error));
        await until(() => renew().then(() => outcome));
        expect(outcome).toMatchObject({
          code: 'unsupported',
          message: expect.stringMatching(STOP_IT),
        });
        await renew();
        expect(await names()).toEqual(['old']);
      },
    );

    it('names such a node in the checks of a cluster, and in a request to it', async () => {
      const { cluster, writeOld } = await setUp();
      await writeOld(ANNOUNCED['0.6.0']);
      const checks = await checkCluster({ store: cluster.store, fleet: 'shop' });
      expect(checks).toContainEqual({
        name: 'roster',
        ok: false,
        detail: expect.stringMatching(STOP_IT),
      });
      await expect((await cluster.link()).ask({ node: 'old' }, { verb: 'ping' })).rejects.toThrow(
        STOP_IT,
      );
    });

    it.each(['0.3.0', '0.6.0'])(
      'waits for the lease of a killed node of %s, and then never admits it again',
      async (release) => {
        const { cluster, writeOld } = await setUp();
        await writeOld(ANNOUNCED[release], { lease: '1 second' });
        const node = await cluster.join('shop');
        await expect(writeOld(ANNOUNCED[release])).rejects.toThrow(LOCKED_OUT);
        await node.close();
        await expect(writeOld(ANNOUNCED[release])).rejects.toThrow(LOCKED_OUT);
      },
    );

    it('runs beside a node of 0.7.0, and enables the features that it checks', async () => {
      const { cluster, database, writeOld, names } = await setUp();
      await writeOld(ANNOUNCED['0.7.0']);
      await cluster.join('shop', { node: 'new' });
      await writeOld(ANNOUNCED['0.7.0']);
      expect(await names()).toEqual(['new', 'old']);
      expect(await database.query('SELECT features FROM skein.cluster_fleet')).toEqual([
        { features: ANNOUNCEMENT.features },
      ]);
    });

    it.each([
      ['with', {}],
      ['without', { nats: undefined }],
    ])(
      'waits, %s NATS, until a node of 0.7.0 without NATS has stopped, which then cannot return',
      async (_, options) => {
        const { cluster, writeOld, names } = await setUp();
        const old = { ...ANNOUNCED['0.7.0'], nats: 'none' };
        await writeOld(old);
        const stop = new AbortController();
        const stopped = cluster.join('shop', { ...options, signal: stop.signal });
        const joining = cluster.join('shop', { ...options, node: 'new' });
        await until(() => cluster.events.filter(({ change }) => change === 'waiting').length === 2);
        stop.abort();
        await expect(stopped).rejects.toMatchObject({ code: 'closed' });
        expect(await names()).toEqual(['old']);

        await writeOld(old, { lease: '0 seconds' });
        const node = await joining;
        await expect(writeOld(old)).rejects.toThrow('upgrade Skein on this node');
        await node.close();
        await writeOld(old);
      },
    );

    it('refuses to start without NATS beside a node of 0.7.0 that has it', async () => {
      const { cluster, writeOld } = await setUp();
      await writeOld(ANNOUNCED['0.7.0']);
      let outcome;
      cluster.join('shop', { nats: undefined }).catch((error) => (outcome = error));
      await until(() => writeOld(ANNOUNCED['0.7.0']).then(() => outcome));
      expect(outcome).toMatchObject({
        code: 'nats-required',
        message: expect.stringContaining('pass --nats'),
      });
    });

    it('runs beside the next format, and is refused once the fleet has left its own behind', async () => {
      const { cluster, database, writeOld } = await setUp();
      await writeOld({ ...ANNOUNCEMENT, format: FORMAT + 1 });
      await (await cluster.join('shop')).close();
      await database.query('UPDATE skein.cluster_format SET format = $1', [FORMAT + 1]);
      await expect(cluster.join('shop')).rejects.toThrow(
        'too old for the fleet shop: upgrade Skein on this node',
      );
      await expect(writeOld(ANNOUNCED['0.7.0'])).rejects.toThrow(LOCKED_OUT);
    });

    it('locks the commands of 0.4.0 out of the history, but not while another fleet runs such a node', async () => {
      const { cluster, database, writeOld } = await setUp();
      // 0.4.0 makes this check before it verifies, explains, searches or prunes, and when a node
      // starts.
      const openAsEarlier = () => migrate(database, 'history', [], undefined, 2);
      await writeOld(ANNOUNCED['0.3.0'], { fleet: 'other' });
      await expect(cluster.join('shop')).rejects.toThrow(
        /the node old of the fleet other .*: stop it first/,
      );
      await openAsEarlier();
      await writeOld(ANNOUNCED['0.6.0'], { fleet: 'other' });
      await cluster.join('shop');
      await expect(openAsEarlier()).rejects.toThrow(/have version 3, .*: use a newer Skein$/);
    });

    it('serializes a race between an outdated node joining and the format being raised', async () => {
      const { database, writeOld } = await setUp();
      /** Commits `first` only when `second` is waiting for it. */
      const race = async (first, second) => {
        const waiting = `SELECT 1 FROM pg_stat_activity WHERE datname = current_database() AND wait_event = 'advisory'`;
        const { outcome } = await database.transaction(async (transaction) => {
          await first(transaction);
          const started = database.transaction(second).catch(String);
          await until(async () => (await database.query(waiting)).length > 0);
          return { outcome: started };
        });
        return outcome;
      };
      const raise = (where) =>
        raiseFormat(where, 'shop', async () =>
          (await readRoster(where, 'shop')).nodes.filter(isLive),
        );
      const join = (where) => writeOld(ANNOUNCED['0.6.0'], { where });
      expect(await race(join, raise)).toBe(false);
      await database.query('DELETE FROM skein.cluster_node');
      expect(await race(raise, join)).toMatch(LOCKED_OUT);
    });

    it('lists the dead letters of 0.3.0 before and after their index is built', async () => {
      const { database } = await setUp();
      await migrateStore(database);
      await database.query(`DROP TABLE skein.letter_order; DROP FUNCTION skein.order_letter CASCADE;
      DELETE FROM skein.schema_version WHERE component = 'letters'`);
      const [{ id }] = await database.query(
        "INSERT INTO skein.host (realm, host, name, ledger_root) VALUES ('flow', 'h', 'shop', '') RETURNING id",
      );
      await database.query(
        `INSERT INTO skein.record SELECT $1, 'host', 'dead', ('own/' || n)::bytea, 1, '{"at":' || 50 - n || ',"audience":"a"}'
       FROM generate_series(1, 30) n`,
        [id],
      );
      const listing = async () => [
        await readOldestLetters(database, id, { at: 0, key: '' }, 2),
        await countLettersByAudience(database, id),
      ];
      const expected = [
        [30, 29].map((n) => ({ at: 50 - n, key: `own/${n}` })),
        new Map([['a', 30]]),
      ];
      expect(await listing()).toEqual(expected);
      await migrateStore(database);
      expect(await listing()).toEqual(expected);
    });
  },
);
