/** A PostgreSQL server that one test may restart, restore and promote. */
import { execFileSync } from 'node:child_process';
import { renameSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { onTestFinished } from 'vitest';
import { newHome, opened } from '../features/fleet/running-fleets.ts';
import { PostgresServer } from '../runtime/postgres/server.ts';

export async function ownServer() {
  const postgres = await PostgresServer.start(['fsync = off']);
  onTestFinished(() => postgres.stop());
  const store = await postgres.createDatabase();
  const home = newHome();
  const stop = () => postgres.program('pg_ctl', 'stop', '-m', 'fast', '-D', postgres.data);
  return {
    postgres,
    store,
    stop,
    flags: ['--home', home, '--store', store],
    open: (definition, options) =>
      opened(definition, { home, store, partitions: 1, leaseMs: 4000, ...options }),
    restart: () => stop().then(() => postgres.run()),
    /**
     * Copies the server's files, if `isCold` after a clean stop. Returns the function that puts
     * them back.
     */
    async snapshot({ isCold = false } = {}) {
      if (isCold) {
        await stop();
        execFileSync('cp', ['-a', postgres.data, `${postgres.data}.saved`]);
        await postgres.run();
      } else {
        await postgres.program(
          'pg_basebackup',
          '-d',
          store,
          '-D',
          `${postgres.data}.saved`,
          '-N',
          '-c',
          'fast',
        );
      }
      return async () => {
        await postgres.kill();
        rmSync(postgres.data, { recursive: true });
        renameSync(`${postgres.data}.saved`, postgres.data);
        await postgres.run();
      };
    },
    async promote() {
      writeFileSync(join(postgres.data, 'standby.signal'), '');
      await postgres.run();
      await postgres.program('pg_ctl', 'promote', '-w', '-D', postgres.data);
    },
  };
}
