/**
 * The SQL with which a database tells that it may have the data of erased users. The views and the
 * commands that bypass the nodes share it. The tables that it reads exist only once a node has
 * created them.
 */
export const IDENTITY_SQL = {
  copy: `SELECT 'skein.schema_version'::regclass::oid || '/' || oid AS value FROM pg_database WHERE datname = current_database()`,
  server: 'SELECT system_identifier::text AS value FROM pg_control_system()',
  timeline: 'SELECT left(pg_walfile_name(pg_current_wal_lsn()), 8) AS value',
} as const;

const SUPPLY_LIST =
  'so what was erased or revoked after its backup may be back: ' +
  'run skein forget --apply FILE with the newest output of skein forget --list, or skein forget --none if there was nothing';
export const WAS_RESTORED: string = `was restored or copied, ${SUPPLY_LIST}`;
export const HAS_RESTARTED: string = `has restarted while no node was running and may be a restored snapshot, ${SUPPLY_LIST}`;
/** The SQLSTATE of the errors that these checks raise. */
export const RESTORE_SQLSTATE = 'SK001';

export function isRestoreError(error: unknown): error is Error & { readonly cause: Error } {
  return (
    error instanceof Error &&
    (error.cause as { code?: unknown } | undefined)?.code === RESTORE_SQLSTATE
  );
}

/** A text for a statement that cannot have parameters. */
export function textSql(text: string): string {
  return `convert_from(decode('${Buffer.from(text).toString('hex')}', 'hex'), 'UTF8')`;
}

/** Selects the keys of one kind in a fleet's user index. They are not encrypted. */
export function userKeysSql(fleet: string, kind: 'user' | 'erasure'): string {
  return `SELECT encode(substring(record.key FROM ${kind.length + 2}), 'escape') AS key
    FROM skein.host host JOIN skein.record record ON record.host = host.id
    WHERE host.realm = 'flow' AND split_part(host.name, '/', 1) = ${fleet} AND record.room = 'flow' AND record."table" = 'user'
      AND record.key > '${kind}/'::bytea AND record.key < '${kind}0'::bytea`;
}

const exists = (table: string): string => `to_regclass('skein.${table}') IS NOT NULL`;
/** A standby has no current timeline, and some managed services hide parts of the identity. */
const COMPARE_IDENTITY = Object.entries(IDENTITY_SQL).map(
  ([part, query]) => `BEGIN
    IF origin.${part} <> (${query}) THEN problem := '${WAS_RESTORED}'; END IF;
  EXCEPTION WHEN OTHERS THEN NULL; END;`,
);
const IS_PENDING = 'has erasures that the fleet has yet to repeat after a restore: start a node';

/**
 * A PL/pgSQL block that raises an error if the data of the fleet in the variable `given` must not
 * be read. A standby has a start time of its own, so it relies on `is_waiting`. A pending erasure
 * counts only until the user index shows it as done.
 */
export const CHECK_FLEET: string = `DECLARE problem text; origin record; BEGIN
  IF ${exists('erasure_head')} THEN
    SELECT CASE WHEN server_started <> pg_postmaster_start_time() AND NOT pg_is_in_recovery() THEN '${HAS_RESTARTED}'
      WHEN is_waiting THEN 'may have been restored, ${SUPPLY_LIST}' END INTO problem FROM skein.erasure_head WHERE fleet = given;
  END IF;
  IF ${exists('erasure_origin')} THEN
    SELECT * INTO origin FROM skein.erasure_origin WHERE fleet = given AND region = '';
    ${COMPARE_IDENTITY.join('\n')}
  END IF;
  IF problem IS NOT NULL THEN
    IF NOT EXISTS (${userKeysSql('given', 'user')}) THEN problem := NULL; END IF;
  END IF;
  IF problem IS NULL AND ${exists('erasure_log')} THEN
    SELECT '${IS_PENDING}' INTO problem FROM skein.erasure_log WHERE fleet = given AND is_pending;
  END IF;
  IF problem IS NULL AND ${exists('pending_erasure')} THEN
    SELECT '${IS_PENDING}' INTO problem FROM skein.pending_erasure WHERE fleet = given AND NOT EXISTS (
      SELECT FROM (${userKeysSql('given', 'erasure')} OFFSET 0) done
      WHERE split_part(key, '-', 2) = user_hash AND split_part(key, '-', 1)::numeric >= at);
  END IF;
  IF problem IS NOT NULL THEN RAISE 'the database of the fleet % %', given, problem USING ERRCODE = '${RESTORE_SQLSTATE}'; END IF;
END;`;

/**
 * `restore_problems` runs as its owner, so that a reader needs privileges on a view only. It
 * returns the problem of each fleet.
 */
export const RESTORE_FUNCTIONS: string = `
  CREATE FUNCTION skein.restore_problems() RETURNS jsonb LANGUAGE plpgsql STABLE
  SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
  DECLARE given text; problems jsonb := '{}';
  BEGIN
    FOR given IN SELECT DISTINCT split_part(name, '/', 1) FROM skein.host WHERE realm = 'flow' LOOP
      BEGIN ${CHECK_FLEET}
      EXCEPTION WHEN SQLSTATE '${RESTORE_SQLSTATE}' THEN problems := problems || jsonb_build_object(given, SQLERRM); END;
    END LOOP;
    RETURN problems;
  END $$;
  CREATE FUNCTION skein.refuse(problem text) RETURNS boolean LANGUAGE plpgsql STABLE STRICT AS $$
    BEGIN RAISE '%', problem USING ERRCODE = '${RESTORE_SQLSTATE}'; END $$;
  GRANT EXECUTE ON FUNCTION skein.restore_problems, skein.refuse TO PUBLIC`;
