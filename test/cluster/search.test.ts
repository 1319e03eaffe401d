// The search and the bulk actions of a cluster, from a server that has only the addresses of
// PostgreSQL and NATS.
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { withDeployment } from '../../src/operations/index.ts';
import { noChromium, openConsole } from '../surfaces/console/harness.ts';
import { searchJourneys, sendOrders } from '../surfaces/console/search-journeys.ts';
import { startApi } from '../surfaces/http/fixture.ts';
import { searchCases } from '../surfaces/http/search-cases.ts';
import { order, PATIENT, shop } from '../surfaces/http/search-shop.ts';
import { hasCluster, useCluster } from './cluster.ts';
import { on, remote, skein } from './control-fleet.ts';

describe.skipIf(!hasCluster)(
  'with PostgreSQL and NATS, the message search of an encrypted cluster',
  { timeout: 180_000 },
  () => {
    const servers = useCluster({ ownServers: true });
    const { world, definition } = shop({ encrypts: true });
    let settings, database, app, api;
    beforeAll(async () => {
      const cluster = await servers.create({ partitions: 3, leaseMs: 30_000, keep: true });
      const key = join(cluster.directory, 'key');
      writeFileSync(key, 'ab'.repeat(32), { mode: 0o600 });
      settings = {
        store: cluster.store,
        nats: cluster.nats,
        security: { keySource: `file:${key}` },
      };
      app = await cluster.open(definition, { node: 'a', security: settings.security });
      ({ database } = await cluster.link());
      api = await startApi({ cluster: settings });
    }, 240_000);
    afterAll(() => api?.close());

    const prune = (before) =>
      withDeployment(
        { cwd: api.cwd, env: {}, home: api.home, cluster: settings },
        { reach: 'fleet', subject: null },
        (one) => one.prune({ host: null, before, dryRun: false }),
      );
    const storedIndex = async () => {
      const orphans =
        'SELECT * FROM skein.search_term WHERE (host, position) NOT IN (SELECT host, position FROM skein.search_message)';
      expect(await database.query(orphans)).toEqual([]);
      return JSON.stringify(
        await database.query(
          'SELECT * FROM skein.search_message JOIN skein.search_head USING (host)',
        ),
      );
    };
    searchCases(() => ({ api, app, world, prune, storedIndex }));
  },
);

describe.skipIf(!hasCluster || noChromium)(
  'with PostgreSQL, NATS and Chromium, the message search on three nodes',
  { timeout: 180_000 },
  () => {
    const servers = useCluster({ ownServers: true });
    const { world, definition } = shop();
    let cluster, app, api, ui;
    beforeAll(async () => {
      cluster = await servers.create({ partitions: 3, leaseMs: 30_000, keep: true });
      for (const node of ['a', 'b', 'c']) app = await cluster.open(definition, { node });
      await cluster.balanced(3);
      await sendOrders(app);
      api = await startApi({ cluster: { store: cluster.store, nats: cluster.nats } });
      ui = await openConsole(api.urlAs('operator'));
    }, 240_000);
    afterAll(async () => {
      try {
        await ui?.close();
      } finally {
        await api?.close();
      }
    });

    searchJourneys(() => ({ ui, world }));

    it('keeps no data of an erased user in its index', async () => {
      const { database } = await cluster.link();
      const stored = JSON.stringify(await database.query('SELECT * FROM skein.search_message'));
      expect(
        ['ann@example.com', 'cart-a', 'cart-c'].filter((text) => stored.includes(text)),
      ).toEqual(['cart-c']);
    });

    it('falls back to reading the journal for a read-only database user, and says so', async () => {
      const { database } = await cluster.link();
      await database.query(
        "CREATE ROLE search_reader LOGIN PASSWORD 'reader' IN ROLE pg_read_all_data",
      );
      const id = await order(app, 'cart-r');
      // Gives every partition a row to lock.
      await skein(cluster, ['messages', id, ...remote(cluster)]);
      const store = Object.assign(new URL(cluster.store), {
        username: 'search_reader',
        password: 'reader',
      }).href;
      await database.transaction(async (transaction) => {
        // No node can index it first.
        await transaction.query(
          'SET LOCAL idle_in_transaction_session_timeout = 0; SELECT FROM skein.search_head FOR UPDATE',
        );
        await order(app, 'cart-r', 'lose');
        // In this process, the search would queue behind a node's indexer that waits for the lock.
        const { stdout } = await cluster.skein(['messages', id, '--store', store]);
        const notes = [expect.stringMatching(/history was read instead.*denied a permission/)];
        expect(JSON.parse(stdout)).toMatchObject({ messages: [{ id }], notes });
      });
    });

    it('offers its filters in the CLI too', async () => {
      const id = await order(app, 'cart-e', 'wait');
      for (const where of [remote(cluster), on(cluster, 'a')]) {
        await expect
          .poll(
            async () => (await skein(cluster, ['messages', 'cart-e', ...where])).json.messages,
            PATIENT,
          )
          .toMatchObject([{ id }]);
      }
      const all = ['--all', '--yes', ...remote(cluster)];
      expect((await skein(cluster, ['cancel', '--key', 'cart-e', ...all])).json).toMatchObject({
        cancelled: [id],
      });
      expect(
        (await skein(cluster, ['dlq', 'retry', '--key', 'cart-c', ...all])).json.retried,
      ).toHaveLength(1);
    });
  },
);
