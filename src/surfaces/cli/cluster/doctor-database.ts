/**
 * The PostgreSQL checks of `skein doctor`: whether the database accepts a commit, and whether its
 * settings preserve acknowledged work through a crash and a failover. A finding's state is `fit`
 * (passed), `less` (warning) or `missing` (failed).
 */
import { checkCommit } from '../../../features/fleet/cluster/commit-check.ts';
import type { Finding } from '../../../operations/repo/index.ts';
import { showsTimeline } from '../../../features/fleet/cluster/users/restore-notice.ts';

export type DatabaseSettings = {
  readonly commit: string;
  readonly fsync: string;
  /** The setting `synchronous_standby_names`. */
  readonly names: string;
  /**
   * The connected replication clients. A logical subscriber or a backup is no standby, because it
   * cannot be promoted.
   */
  readonly receivers: readonly { readonly name: string; readonly isStandby: boolean }[];
};

// It reads `application_name`, because `sync_state` is hidden from a role without `pg_monitor`.
const DATABASE_SETTINGS = `
  SELECT current_setting('synchronous_commit') AS commit, current_setting('fsync') AS fsync,
    current_setting('synchronous_standby_names') AS names,
    ARRAY(SELECT json_build_object('name', application_name,
        'isStandby', datid IS NULL AND application_name NOT IN ('pg_basebackup', 'pg_receivewal'))
      FROM pg_stat_activity WHERE pid IN (SELECT pid FROM pg_stat_replication) ORDER BY application_name) AS receivers`;

const TURN_ON = 'ALTER ROLE CURRENT_USER SET synchronous_commit = on';

export async function examineDatabase(
  database: Parameters<typeof checkCommit>[0],
): Promise<Finding[]> {
  const [settings] = await database.query<DatabaseSettings>(DATABASE_SETTINGS);
  const findings = [
    ...databaseFindings(settings!, database.serverCount),
    ...(await restoreFindings(database)),
  ];
  // Skip the test commit, which would block forever without the synchronous standby.
  if (findings.some(({ about, state }) => about === 'standby' && state === 'missing')) {
    return findings;
  }
  const { name, ok, detail } = await checkCommit(database);
  return [{ about: name, state: ok ? 'fit' : 'missing', what: detail, next: '' }, ...findings];
}

async function restoreFindings(database: Parameters<typeof checkCommit>[0]): Promise<Finding[]> {
  if (await showsTimeline(database)) return [];

  const what =
    'PostgreSQL shows no usable timeline, so a restore can look like a restart, and erased users could return';
  const next =
    'set SKEIN_TRUST_RESTARTS=false on every node, or run skein forget --apply FILE after every restore';
  return [{ about: 'restores', state: 'less', what, next }];
}

export function databaseFindings(settings: DatabaseSettings, serverCount: number): Finding[] {
  return [durabilityFinding(settings), standbyFinding(settings, serverCount)];
}

function durabilityFinding({ commit, fsync }: DatabaseSettings): Finding {
  const finding = (state: Finding['state'], what: string, next = ''): Finding => ({
    about: 'durability',
    state,
    what,
    next,
  });
  if (commit === 'off') {
    return finding(
      'missing',
      'synchronous_commit is off, so a crash would lose acknowledged work, and nodes refuse it',
      TURN_ON,
    );
  }
  if (fsync === 'off') {
    return finding(
      'less',
      'fsync is off, so a power failure can corrupt the database',
      'set fsync = on in postgresql.conf',
    );
  }
  return finding('fit', `synchronous_commit is ${commit}, and fsync is on`);
}

function standbyFinding(
  { commit, names, receivers }: DatabaseSettings,
  serverCount: number,
): Finding {
  const finding = (state: Finding['state'], what: string, next = ''): Finding => ({
    about: 'standby',
    state,
    what,
    next,
  });
  const asynchronous = (why: string, next: string): Finding =>
    finding(
      'less',
      `replication is asynchronous, so a failover can lose acknowledged work: ${why}`,
      next,
    );
  const { required, listed } = parseStandbyNames(names);
  const synchronous = receivers.filter(
    ({ name }) => listed.includes('*') || listed.includes(name.toLowerCase()),
  );
  const others = receivers
    .filter((receiver) => receiver.isStandby && !synchronous.includes(receiver))
    .map(({ name }) => name);

  if (listed.length === 0) {
    const next =
      'name a standby in synchronous_standby_names, unless your provider replicates the storage';
    if (others.length > 0 || serverCount > 1) {
      return asynchronous('synchronous_standby_names is empty', next);
    }
    return finding(
      'less',
      'PostgreSQL has no synchronous standby, so losing its disk loses everything since the last backup',
      next,
    );
  }
  if (commit === 'off' || commit === 'local') {
    return asynchronous(`synchronous_commit is ${commit}`, TURN_ON);
  }
  if (synchronous.length < required) {
    return finding(
      'missing',
      `commits are blocked: synchronous_standby_names (${names}) requires ${required}, and ${synchronous.length} of them are connected`,
      'start the standby, or change synchronous_standby_names',
    );
  }

  const next = 'promote only a synchronous standby';
  if (others.length > 0) {
    return asynchronous(`synchronous_standby_names (${names}) omits ${others.join(', ')}`, next);
  }
  if (serverCount - 1 > synchronous.length) {
    return asynchronous(
      `commits wait for at most ${synchronous.length} of the ${serverCount - 1} standbys in the URL`,
      next,
    );
  }
  return finding('fit', `commits wait for a synchronous standby (${names})`);
}

/**
 * A commit waits for N standbys with `N (...)`, `FIRST N (...)` or `ANY N (...)`, and otherwise for
 * one. Names ignore case.
 */
function parseStandbyNames(names: string): {
  readonly required: number;
  readonly listed: readonly string[];
} {
  const [, count = 1, list = names] =
    /^\s*(?:(?:first|any)\s+)?(\d+)\s*\((.*)\)/is.exec(names) ?? [];
  const words = list.toLowerCase().match(/(?:"[^"]*")+|[^\s,]+/g) ?? [];
  return {
    required: Number(count),
    listed: words.map((word) => word.replaceAll(/^"|"$/g, '').replaceAll('""', '"')),
  };
}
