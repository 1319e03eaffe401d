/**
 * Writes the shell code that describes a job's databases, and that packs their files. It runs in
 * the job's sandbox and only prints, so Skein opens no path that a step could have replaced.
 *
 * A description has a line `OBJECT<tab>DETAIL` for each part of the schema, and these lines for
 * what is no part of it:
 * - `#table<tab>ID`: an identifier that a table loses when it is dropped and created again.
 * - `#created<tab>COUNT`: how many tables the server has created, also those that are gone.
 */
import { singleQuoted as quoted } from '../../../../../core/kernel/shell-quote.ts';
import { beside, type Instance, mysqlClient } from './service-table.ts';

export interface Database {
  /** The name of its archive. */
  readonly name: string;
  readonly describe: string;
  /** Stops the server, and prints the archive. */
  readonly pack: string;
}

const POSTGRES_SCHEMA = String.raw`
with spaces as (select oid, current_database() || '.' || nspname || '.' as prefix from pg_namespace where nspname !~ '^(pg_|information_schema$)'),
relations as (select c.oid, prefix || relname as name, relkind, relrowsecurity from pg_class c join spaces s on s.oid = relnamespace where relkind in ('r', 'p', 'v', 'm', 'f', 'S', 'c')),
parts(object, detail) as (
  select name, case relkind when 'S' then 'sequence' when 'c' then 'type' when 'v' then 'view ' || pg_get_viewdef(oid) when 'm' then 'materialized view ' || pg_get_viewdef(oid) else 'table' end from relations
  union all select name, 'row-level security' from relations where relrowsecurity
  union all select name, concat('column ', attname, ' ', format_type(atttypid, atttypmod), case when attnotnull then ' not null' end, case when attidentity <> '' then ' identity' end, ' default ' || pg_get_expr(adbin, adrelid))
    from relations r join pg_attribute on attrelid = r.oid left join pg_attrdef on (adrelid, adnum) = (attrelid, attnum) where attnum > 0 and not attisdropped and relkind <> 'S'
  union all select name, concat('constraint ', conname, ' ', pg_get_constraintdef(c.oid)) from relations r join pg_constraint c on conrelid = r.oid
  union all select name, pg_get_indexdef(indexrelid) from relations r join pg_index on indrelid = r.oid
  union all select name, pg_get_triggerdef(t.oid) from relations r join pg_trigger t on tgrelid = r.oid where not tgisinternal
  union all select name, concat('policy ', polname, ' ', pg_get_expr(polqual, polrelid), ' ', pg_get_expr(polwithcheck, polrelid)) from relations r join pg_policy on polrelid = r.oid
  union all select prefix || typname, 'enum value ' || enumlabel from pg_enum join pg_type t on t.oid = enumtypid join spaces s on s.oid = typnamespace
  union all select prefix || typname, 'domain ' || format_type(typbasetype, typtypmod) from pg_type join spaces s on s.oid = typnamespace where typtype = 'd'
  union all select prefix || proname, concat('function (', pg_get_function_arguments(p.oid), ') with the body ', md5(prosrc)) from pg_proc p join spaces s on s.oid = pronamespace
  union all select prefix || extname, 'extension' from pg_extension join spaces s on s.oid = extnamespace
  union all select '#table', current_database() || oid from relations where relkind = 'r')
select regexp_replace(object, '\s', ' ', 'g') || chr(9) || regexp_replace(detail, '\s+', ' ', 'g') from parts`;

/**
 * Each entry has a view of `information_schema`, its columns for the database and the object, and
 * the detail.
 */
const MYSQL_PARTS = [
  ['tables', 'table_schema', 'table_name', 'lower(table_type)'],
  [
    'columns',
    'table_schema',
    'table_name',
    "'column', column_name, column_type, collation_name, if(is_nullable = 'NO', 'not null', null), concat('default ', column_default), nullif(extra, '')",
  ],
  [
    'statistics',
    'table_schema',
    'table_name',
    "if(non_unique, 'index', 'unique index'), index_name, seq_in_index, column_name",
  ],
  [
    'table_constraints',
    'table_schema',
    'table_name',
    "'constraint', constraint_name, constraint_type",
  ],
  [
    'referential_constraints',
    'constraint_schema',
    'table_name',
    'constraint_name, referenced_table_name, update_rule, delete_rule',
  ],
  ['views', 'table_schema', 'table_name', "'view', view_definition"],
  [
    'triggers',
    'trigger_schema',
    'event_object_table',
    "'trigger', trigger_name, action_timing, event_manipulation, action_statement",
  ],
  [
    'routines',
    'routine_schema',
    'routine_name',
    "lower(routine_type), 'with the body', md5(routine_definition)",
  ],
] as const;

/** Hidden directories hold the caches of tools, some of which are SQLite files. */
const LIST_SQLITE = `git ls-files -z --others -x node_modules -x '.*' -- '*.db' '*.sqlite' '*.sqlite3'`;
const DESCRIBE_SQLITE = String.raw`for (const file of fs.readFileSync(0, 'utf8').split('\0').filter(Boolean)) {
  const query = "select tbl_name, sql from sqlite_master where sql is not null and name not like 'sqlite!_%' escape '!'";
  let rows = [];
  try { rows = new (require('node:sqlite').DatabaseSync)(file).prepare(query).all(); }
  catch (error) { if (!/not a database/.test(error.message)) throw error; }
  for (const row of rows) console.log(file + '.' + row.tbl_name + '\t' + row.sql.replace(/\s+/g, ' '));
  const { ino, birthtimeMs } = fs.statSync(file);
  if (rows.length > 0) console.log('#table\t' + ino + ' ' + birthtimeMs);
}`;
/** No service can have this name. */
const SQLITE = '_sqlite';

/**
 * Returns the job's database servers, or without one its untracked SQLite files. The code runs at
 * the top of the checkout.
 */
export function databasesOf(instances: readonly Instance[]): Database[] {
  const servers = instances.flatMap((instance) => {
    if (instance.service.kind === 'postgres') return postgres(instance);
    return instance.service.kind === 'mysql' ? mysql(instance) : [];
  });
  if (servers.length > 0) return servers;

  const describe = `${LIST_SQLITE} | ${quoted(process.execPath)} --no-warnings -e ${quoted(DESCRIBE_SQLITE)}`;
  return [
    {
      name: SQLITE,
      describe,
      pack: `${LIST_SQLITE} '*.db-wal' '*.sqlite-wal' '*.sqlite3-wal' | tar -czf - --null -T -`,
    },
  ];
}

/** `archives` is the directory of the archives. A server unpacks its own when it starts. */
export function unpackSqlite(archives: string): string {
  const archive = quoted(`${archives}/${SQLITE}.tgz`);
  return `[ ! -e ${archive} ] || tar -xozf ${archive}`;
}

function postgres(instance: Instance): Database {
  const { service, program, directory, port } = instance;
  const login = `PGUSER=${quoted(service.user ?? 'postgres')} PGPASSWORD=${quoted(service.password ?? '')}`;
  const psql = (database: string, sql: string): string =>
    `env -i ${login} PGDATABASE=${database} ${beside(program, 'psql')} -XAtqw -h 127.0.0.1 -p ${port} -c ${quoted(sql)}`;
  const describe = String.raw`names=$(${psql('template1', 'select datname from pg_database where datallowconn and not datistemplate')}) &&
printf '#created\t%s\n' "$(grep -ci 'create table' ${quoted(`${directory}/log`)})" &&
printf '%s\n' "$names" | while IFS= read -r name; do ${psql('"$name"', POSTGRES_SCHEMA)} </dev/null || exit; done`;
  return {
    name: service.name,
    describe,
    pack: packData(instance, 'kill -INT "$(head -n 1 data/postmaster.pid)"'),
  };
}

function mysql(instance: Instance): Database {
  const { service, directory, isMariaDb } = instance;
  const queries = [
    ...MYSQL_PARTS.map(
      ([view, database, object, detail]) =>
        `select concat(${database}, '.', ${object}), concat_ws(' ', ${detail}) from information_schema.${view} ` +
        `where ${database} not in ('mysql', 'sys', 'information_schema', 'performance_schema')`,
    ),
    `select '#table', table_id from information_schema.innodb_${isMariaDb ? 'sys_' : ''}tables where name like '%/%' and name not regexp '^(mysql|sys)/'`,
    `select '#created', variable_value from ${isMariaDb ? 'information' : 'performance'}_schema.global_status where variable_name = 'Com_create_table'`,
  ];
  const client = `MYSQL_PWD=${quoted(service.rootPassword ?? '')} ${mysqlClient(instance)} --user=root --protocol=socket`;
  const describe = `${client} --socket=${quoted(`${directory}/socket`)} --batch --skip-column-names -e ${quoted(queries.join('; '))}`;
  return { name: service.name, describe, pack: packData(instance, 'kill "$(cat pid)"') };
}

/**
 * The files are copied, because a schema that is restored from a dump can be spelled differently.
 */
function packData({ directory }: Instance, stop: string): string {
  return `cd ${quoted(directory)} && ${stop} && until [ -e ended ]; do sleep 0.05; done && tar -cf - data | gzip -1`;
}
