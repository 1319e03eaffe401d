/**
 * What Skein knows of each kind of server: its images, its programs, and the shell lines that
 * create and start one.
 */
import type { work } from '../../../contracts/index.ts';
import { singleQuoted as quoted } from '../../../../../core/kernel/shell-quote.ts';

export type ServiceKind = Exclude<work.PrivateService['kind'], 'command'>;
type Settings = Pick<
  work.PrivateService,
  'user' | 'password' | 'rootPassword' | 'database' | 'timezone' | 'collation'
>;

/** A service's container, as CI or a Compose file defines it. */
export interface Container {
  readonly image: string;
  /** The command that replaces the image's own, or ''. */
  readonly command: string;
  /** Returns the first of these variables that has a value. */
  readonly variable: (...names: string[]) => string | undefined;
}

/** One start of a server. `directory` is its own, and has the copy of its template as `data`. */
export interface Instance {
  readonly service: work.PrivateService;
  readonly program: string;
  readonly isMariaDb: boolean;
  readonly directory: string;
  readonly port: number;
}

export interface ServiceType {
  readonly title: string;
  readonly port: number;
  /** Matches the last part of an image's name. */
  readonly image: RegExp;
  readonly schemes: RegExp;
  readonly programs: readonly string[];
  /** Where packages put them off the PATH. A `*` stands for a version. */
  readonly directories: readonly string[];
  readonly install: Readonly<Record<'debian' | 'homebrew', string>>;
  /** Reads what its official image would, or Bitnami's. */
  settings(container: Container): Settings;
  /**
   * The variables with which its clients find it if they are told nothing else. `port` is a
   * placeholder.
   */
  clientVariables(port: string): Record<string, string>;
  /** The variables for a project whose CI states none. */
  defaultVariables(service: work.PrivateService, port: string): Record<string, string>;
  /** Creates the template in `data`. */
  create?(instance: Instance): string;
  start(instance: Instance): string;
  /** What its log says once it accepts connections. */
  readonly ready: string;
  /** Runs once it is ready. */
  afterStart?(instance: Instance): string;
}

export const ZONEINFO = '/usr/share/zoneinfo';
const DEFAULT_NAME = 'app';
const HOMEBREW = ['/opt/homebrew/opt', '/usr/local/opt'];
const inHomebrew = (formula: string): string[] =>
  HOMEBREW.map((prefix) => `${prefix}/${formula}*/bin`);
export const beside = (program: string, name: string): string =>
  quoted(program.replace(/[^/]+$/, name));

const postgres: ServiceType = {
  title: 'PostgreSQL',
  port: 5432,
  image: /^(?:postgres(?:ql)?|postgis|pgvector|timescaledb(?:-ha)?)$/,
  schemes: /^postg(?:res|is)/,
  programs: ['postgres'],
  directories: [
    '/usr/lib/postgresql/*/bin',
    '/usr/pgsql-*/bin',
    '/usr/libexec/postgresql*',
    ...inHomebrew('postgresql'),
    '/Applications/Postgres.app/Contents/Versions/*/bin',
  ],
  install: { debian: 'postgresql', homebrew: 'postgresql@17' },
  settings({ variable }) {
    const user = variable('POSTGRES_USER', 'POSTGRESQL_USERNAME') ?? 'postgres';
    const isTrusting = variable('POSTGRES_HOST_AUTH_METHOD') === 'trust';
    const initOptions = (variable('POSTGRES_INITDB_ARGS', 'POSTGRESQL_INITDB_ARGS') ?? '').replace(
      '--no-locale',
      '--locale=C',
    );
    return defined({
      user,
      password: isTrusting ? undefined : variable('POSTGRES_PASSWORD', 'POSTGRESQL_PASSWORD'),
      database: variable('POSTGRES_DB', 'POSTGRESQL_DATABASE') ?? user,
      timezone: variable('TZ'),
      collation:
        optionValue(initOptions, '--lc-collate') ??
        optionValue(initOptions, '--locale') ??
        variable('LC_COLLATE', 'LANG'),
    });
  },
  clientVariables: (port) => ({ PGHOST: '127.0.0.1', PGPORT: port }),
  defaultVariables: ({ user = 'postgres', password, database = user }, port) => ({
    DATABASE_URL: `postgresql://${encodeURIComponent(user)}:${encodeURIComponent(password ?? 'postgres')}@127.0.0.1:${port}/${encodeURIComponent(database)}`,
    PGUSER: user,
    ...(password !== undefined && { PGPASSWORD: password }),
    PGDATABASE: database,
  }),
  create({ service, program, directory }) {
    const { user = 'postgres', password, database = user } = service;
    const data = quoted(`${directory}/data`);
    const login = password === undefined ? '-A trust' : '-A scram-sha-256 --pwfile=password';
    const init = `skein_as_user ${beside(program, 'initdb')} -D ${data} -U ${quoted(user)} ${login} -E UTF8 -N --wal-segsize=1`;
    const attempts = localeChoices(service).map((options) => `${init} ${options}`);
    const sql =
      database === 'postgres' ? '' : `CREATE DATABASE "${database.replaceAll('"', '""')}"`;
    return [
      `printf '%s\\n' ${quoted(password ?? '')} >password`,
      `{ ${attempts.join(' || ')}; }`,
      `printf '%s\\n' ${quoted(sql)} | skein_as_user ${quoted(program)} --single -F -c exit_on_error=on -D ${data} postgres`,
    ].join(' && ');
  },
  start({ service: { timezone = 'UTC' }, program, directory, port }) {
    const settings = [
      'listen_addresses=localhost',
      'unix_socket_directories=',
      'dynamic_shared_memory_type=mmap',
      'full_page_writes=off',
      'shared_buffers=32MB',
      'lc_messages=C',
      // The log then shows that a step created tables, even if it dropped them again.
      'log_statement=ddl',
      `timezone=${quoted(timezone)}`,
    ];
    const options = settings.map((setting) => `-c ${setting}`).join(' ');
    return `skein_as_user ${quoted(program)} -D ${quoted(`${directory}/data`)} -F -p ${port} ${options}`;
  },
  ready: 'ready to accept connections',
  // A killed server would leave its System V segment behind, and macOS allows only 32. This one
  // goes with its last process.
  afterStart: ({ directory }) =>
    `ipcrm -m "$(awk 'NR == 7 { print $2 }' ${quoted(`${directory}/data/postmaster.pid`)})"`,
};

const redis: ServiceType = {
  title: 'Redis',
  port: 6379,
  image: /^(?:redis|valkey|redis-stack(?:-server)?)$/,
  schemes: /^(?:redis|valkey)$/,
  programs: ['redis-server', 'valkey-server'],
  directories: [...inHomebrew('redis'), ...inHomebrew('valkey')],
  install: { debian: 'redis-server', homebrew: 'valkey' },
  settings({ image, command, variable }) {
    const flags = image.includes('redis-stack')
      ? variable('REDIS_ARGS')
      : variable('VALKEY_EXTRA_FLAGS');
    const given = optionValue(`${command} ${flags ?? ''}`, '--requirepass');
    // A command that names a variable runs in a shell.
    const [, name] = /^\$\{?(\w+)\}?$/.exec(given ?? '') ?? [];
    // The official images ignore these variables.
    const ofBitnami = image.includes('bitnami')
      ? variable('REDIS_PASSWORD', 'VALKEY_PASSWORD')
      : undefined;
    return defined({ password: (name === undefined ? given : variable(name)) ?? ofBitnami });
  },
  clientVariables: () => ({}),
  defaultVariables: ({ password }, port) => ({
    REDIS_URL: `redis://${password === undefined ? '' : `:${encodeURIComponent(password)}@`}127.0.0.1:${port}`,
  }),
  start: ({ service: { password }, program, directory, port }) =>
    `${quoted(program)} --port ${port} --bind 127.0.0.1 -::1 --save '' --dir ${quoted(directory)} --requirepass ${quoted(password ?? '')}`,
  ready: 'Ready to accept connections',
};

const mysql: ServiceType = {
  title: 'MySQL',
  port: 3306,
  image: /^(?:mysql(?:-server)?|mariadb|percona(?:-server)?)$/,
  schemes: /^(?:mysql|mariadb|trilogy)/,
  programs: ['mysqld', 'mariadbd'],
  directories: [
    '/usr/sbin',
    '/usr/libexec',
    '/usr/local/mysql/bin',
    ...inHomebrew('mysql'),
    ...inHomebrew('mariadb'),
  ],
  install: { debian: 'default-mysql-server', homebrew: 'mysql' },
  settings({ variable }) {
    const read = (name: string): string | undefined => variable(`MYSQL_${name}`, `MARIADB_${name}`);
    return defined({
      user: read('USER'),
      password: read('PASSWORD'),
      rootPassword: read('ROOT_PASSWORD'),
      database: read('DATABASE'),
      timezone: variable('TZ'),
    });
  },
  clientVariables: (port) => ({ MYSQL_HOST: '127.0.0.1', MYSQL_TCP_PORT: port }),
  defaultVariables: ({ rootPassword = '', database = DEFAULT_NAME }, port) => ({
    DATABASE_URL: `mysql://root:${encodeURIComponent(rootPassword)}@127.0.0.1:${port}/${encodeURIComponent(database)}`,
  }),
  create(instance) {
    const { program, isMariaDb } = instance;
    const initialize = isMariaDb
      ? `${mysqlPath(program)} mariadb-install-db ${mysqlOptions(instance)} --auth-root-authentication-method=normal --skip-test-db`
      : `${quoted(program)} ${mysqlOptions(instance)} --initialize-insecure`;
    return `${initialize} && ${loadTimeZones(instance)}`;
  },
  start(instance) {
    const { service, program, directory, port } = instance;
    const { user = 'root', password = '', rootPassword = '', database = DEFAULT_NAME } = service;
    const text = (value: string): string =>
      `'${value.replaceAll(/['\\]/g, '\\$&').replaceAll('\n', '\\n')}'`;
    const name = `\`${database.replaceAll('`', '``')}\``;
    const account = (who: string, secret: string, grant: string): string[] => [
      `CREATE USER IF NOT EXISTS ${who};`,
      `ALTER USER ${who} IDENTIFIED BY ${text(secret)};`,
      `GRANT ALL ON ${grant};`,
    ];
    const statements = [
      // MariaDB's installer creates these without a password.
      "DROP USER IF EXISTS root@'127.0.0.1', root@'::1';",
      ...["root@'localhost'", "root@'%'"].flatMap((root) =>
        account(root, rootPassword, `*.* TO ${root} WITH GRANT OPTION`),
      ),
      ...(user === 'root'
        ? []
        : account(`${text(user)}@'%'`, password, `${name}.* TO ${text(user)}@'%'`)),
    ];
    const file = quoted(`${directory}/init.sql`);
    const sql = [`CREATE DATABASE IF NOT EXISTS ${name};`, ...statements].map(quoted).join(' ');
    const network = `--port=${port} --bind-address=127.0.0.1 --socket=${quoted(`${directory}/socket`)} --loose-mysqlx=OFF`;
    const files = `--pid-file=${quoted(`${directory}/pid`)} --init-file=${file}`;
    return `printf '%s\\n' ${sql} >${file} && ${quoted(program)} ${mysqlOptions(instance)} ${network} ${files} --character-set-server=utf8mb4`;
  },
  ready: 'ready for connections',
};

export const SERVICE_TYPES: Readonly<Record<ServiceKind, ServiceType>> = { postgres, redis, mysql };

export function findKind(matches: (type: ServiceType) => boolean): ServiceKind | undefined {
  return (Object.keys(SERVICE_TYPES) as ServiceKind[]).find((kind) => matches(SERVICE_TYPES[kind]));
}

export function serviceTitle({ kind, name }: work.PrivateService): string {
  return kind === 'command' ? name : SERVICE_TYPES[kind].title;
}

/** The placeholder that a start replaces with the service's port. */
export function portOf({ name }: Pick<work.PrivateService, 'name'>): string {
  return `{port:${name}}`;
}

/**
 * The image sorts by `en_US.UTF-8`, except that Alpine's C library sorts every locale by code
 * point.
 */
export function postgresCollation({ image = '', collation }: work.PrivateService): string {
  const locale = (collation ?? 'en_US.UTF-8').replace(/\.utf-?8$/i, '.UTF-8');
  return image.includes('alpine') || /^(?:C|POSIX)\b/.test(locale) ? 'C.UTF-8' : locale;
}

/**
 * The options of `initdb`, closest to the image first. ICU needs no installed locale, but
 * PostgreSQL 15.
 */
function localeChoices(service: work.PrivateService): string[] {
  const locale = postgresCollation(service);
  const plain = ['--locale=C.UTF-8', '--lc-collate=C --locale=en_US.UTF-8', '--locale=C'];
  if (locale === 'C.UTF-8') return plain;

  const tag = quoted(locale.replace(/\..*/, '').replace('_', '-'));
  const icu = plain.map((options) => `--locale-provider=icu --icu-locale=${tag} ${options}`);
  const installed = `--locale=${quoted(locale)}`;
  // The locales of macOS do not sort as those of Linux do.
  return process.platform === 'linux'
    ? [installed, ...icu, ...plain]
    : [...icu, installed, ...plain];
}

/**
 * Loads the named time zones through a server that has only a socket. A machine without them still
 * gets its template.
 */
function loadTimeZones(instance: Instance): string {
  const { program, isMariaDb, directory } = instance;
  const socket = `--socket=${quoted(`${directory}/socket`)}`;
  const client = `${mysqlClient(instance)} ${socket} --user=root`;
  const converter = `${mysqlPath(program)} ${isMariaDb ? 'mariadb-tzinfo-to-sql' : 'mysql_tzinfo_to_sql'}`;
  return `{ ${quoted(program)} ${mysqlOptions(instance)} ${socket} --skip-networking --loose-mysqlx=OFF & server=$!
until ${client} -e 'DO 0' 2>/dev/null; do kill -0 $server && ${mysqlClient(instance)} --version >/dev/null || break; sleep 0.1; done
${converter} ${ZONEINFO} 2>/dev/null | ${client} --force mysql
kill $server; wait $server; }`;
}

/** The start of a command line that runs the client which belongs to the server. */
export function mysqlClient({ program, isMariaDb }: Instance): string {
  return `${mysqlPath(program)} ${isMariaDb ? 'mariadb' : 'mysql'} --no-defaults`;
}

function mysqlPath(program: string): string {
  const prefix = program.replace(/\/[^/]+\/[^/]+$/, '');
  return `PATH=${quoted(`${prefix}/bin:${prefix}/scripts`)}:$PATH`;
}

function optionValue(line: string, option: string): string | undefined {
  const [, ...forms] =
    new RegExp(String.raw`${option}[ =]+(?:"([^"]*)"|'([^']*)'|([^\s"']+))`).exec(line) ?? [];
  return forms.find(Boolean);
}

function mysqlOptions({ directory, isMariaDb }: Instance): string {
  const log = isMariaDb
    ? '--innodb-log-file-size=4M'
    : '--loose-innodb-redo-log-capacity=8M --skip-log-bin';
  const user = process.getuid?.() === 0 ? ' --user=root' : '';
  return `--no-defaults --datadir=${quoted(`${directory}/data`)} --tmpdir=${quoted(directory)} ${log} --skip-name-resolve --innodb-flush-log-at-trx-commit=0${user}`;
}

function defined(settings: Readonly<Record<string, string | undefined>>): Settings {
  return Object.fromEntries(Object.entries(settings).filter(([, value]) => value !== undefined));
}
