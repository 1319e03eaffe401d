/**
 * The PostgreSQL checks of `skein doctor`: whether the database accepts a commit, and whether its settings preserve acknowledged
 * work through a crash and a failover. A finding's state is `fit` (passed), `less` (warning) or `missing` (failed).
 */
import { checkCommit } from '../../../features/fleet/cluster/commit-check.ts';
import type { Finding } from '../../../operations/repo/index.ts';

export type DatabaseSettings = {
  readonly commit: string;
  readonly fsync: string;
  /** The setting `synchronous_standby_names`. */
  readonly names: string;
  /** The `sync_state` of each connected standby. The state is null if the database user lacks `pg_monitor`. */
  readonly standbys: readonly (string | null)[];
};

const DATABASE_SETTINGS = `
  SELECT current_setting('synchronous_commit') AS commit, current_setting('fsync') AS fsync,
    current_setting('synchronous_standby_names') AS names, ARRAY(SELECT sync_state FROM pg_stat_replication) AS standbys`;

const TURN_ON = 'ALTER ROLE CURRENT_USER SET synchronous_commit = on';

export async function examineDatabase(database: Parameters<typeof checkCommit>[0]): Promise<Finding[]> {
  const [settings] = await database.query<DatabaseSettings>(DATABASE_SETTINGS);
  const findings = databaseFindings(settings!);
  // Skip the test commit, which would block forever without the synchronous standby.
  if (findings.some(({ about, state }) => about === 'standby' && state === 'missing')) return findings;
  const { name, ok, detail } = await checkCommit(database);
  return [{ about: name, state: ok ? 'fit' : 'missing', what: detail, next: '' }, ...findings];
}

export function databaseFindings(settings: DatabaseSettings): Finding[] {
  return [durabilityFinding(settings), standbyFinding(settings)];
}

function durabilityFinding({ commit, fsync }: DatabaseSettings): Finding {
  const finding = (state: Finding['state'], what: string, next = ''): Finding => ({ about: 'durability', state, what, next });
  if (commit === 'off')
    return finding('missing', 'synchronous_commit is off, so a crash would lose acknowledged work, and nodes refuse it', TURN_ON);
  if (fsync === 'off')
    return finding('less', 'fsync is off, so a power failure can corrupt the database', 'set fsync = on in postgresql.conf');
  return finding('fit', `synchronous_commit is ${commit}, and fsync is on`);
}

function standbyFinding({ commit, names, standbys }: DatabaseSettings): Finding {
  const finding = (state: Finding['state'], what: string, next = ''): Finding => ({ about: 'standby', state, what, next });
  if (names.trim() === '')
    return finding(
      'less',
      standbys.length === 0
        ? 'PostgreSQL has no synchronous standby, so losing its disk loses everything since the last backup'
        : 'PostgreSQL has only asynchronous standbys, and promoting one loses acknowledged work',
      'name a standby in synchronous_standby_names, unless your provider replicates the storage',
    );
  if (commit === 'off' || commit === 'local')
    return finding('less', `synchronous_commit is ${commit}, so commits do not wait for a standby`, TURN_ON);
  // The number of standbys that a commit waits for: N in `N (...)`, `FIRST N (...)` or `ANY N (...)`, and otherwise 1.
  const required = Number(/^\s*(?:(?:first|any)\s+)?(\d+)\s*\(/i.exec(names)?.[1] ?? 1);
  const candidates = standbys.filter((state) => state !== 'async');
  if (candidates.length < required)
    return finding(
      'missing',
      `commits are blocked: synchronous_standby_names (${names}) requires ${required}, and ${candidates.length} of them are connected`,
      'start the standby, or change synchronous_standby_names',
    );
  const hidden = standbys.includes(null) ? '; grant pg_monitor to check that the connected standbys are the named ones' : '';
  return finding('fit', `commits wait for a synchronous standby (${names})${hidden}`);
}
