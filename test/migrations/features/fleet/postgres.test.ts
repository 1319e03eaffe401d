import { execFileSync } from 'node:child_process';
import { describe, expect, it, onTestFinished } from 'vitest';
import { runCli } from '../../../features/fleet/places.ts';
import { RELEASES } from '../../../releases.ts';
import { hasPostgres, postgresProgram, PostgresServer } from '../../../runtime/postgres/server.ts';
import { temporaryDirectory } from '../../../support/temporary.ts';
import {
  expectErasure,
  expectLetterRetries,
  expectStatesContinue,
  expectUsersStayApart,
  expectWorkFinishes,
  hasUsers,
  openShop,
  readFixture,
} from './stored-shop.ts';

/** 0.1.0 had no clusters. */
const VERSIONS = Object.keys(RELEASES).slice(1);

/**
 * Returns the URL of a new database with the dump. The recording node's lease ends, whatever the
 * date is today.
 */
async function loadDump({ files }) {
  const server = await PostgresServer.shared();
  onTestFinished(() => server.stop());
  const store = await server.createDatabase();
  const input = Buffer.from(
    `${files['dump.sql']} UPDATE skein.cluster_node SET expires_at = now() - interval '1 hour';`,
    'latin1',
  );
  execFileSync(postgresProgram('psql'), [store, '-Xq', '-v', 'ON_ERROR_STOP=1'], { input });
  return store;
}

describe.skipIf(!hasPostgres)('with PostgreSQL', { timeout: 120_000 }, () => {
  it.each(VERSIONS)(
    'a killed cluster of %s finishes its work, keeps its data, and verifies',
    async (version) => {
      const fixture = readFixture(version, 'postgres');
      const store = await loadDump(fixture);
      const home = temporaryDirectory('node');
      const place = ['--store', store, '--home', home];
      // A dump counts as a restore, after which a fleet with users waits for the list of erasures.
      expect(await runCli(['forget', '--none', ...place])).toMatchObject({ code: 0 });

      const shop = await openShop({ store, home });
      await expectWorkFinishes(fixture, shop);
      await expectLetterRetries(fixture, shop);
      await expectStatesContinue(shop);
      if (hasUsers(version)) {
        await expectUsersStayApart(fixture, shop);
        await expectErasure(shop);
      }
      await shop.app.close();
      expect(await runCli(['verify', ...place])).toMatchObject({ code: 0 });
    },
  );
});
