/** What Skein knows of each kind of server: its images, its programs, and the shell lines that create and start one. */
import type { work } from '../../../../../core/contracts/index.ts';
import { singleQuoted as quoted } from '../../../../../core/kernel/shell-quote.ts';

export type ServiceKind = Exclude<work.PrivateService['kind'], 'command'>;
type Settings = Pick<work.PrivateService, 'user' | 'password' | 'rootPassword' | 'database'>;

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
  /** Reads the variables of its official image, and of Bitnami's. */
  settings(variable: (...names: string[]) => string | undefined): Settings;
  /** The variables with which its clients find it if they are told nothing else. `port` is a placeholder. */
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

const DEFAULT_NAME = 'app';
const HOMEBREW = ['/opt/homebrew/opt', '/usr/local/opt'];
const inHomebrew = (formula: string): string[] => HOMEBREW.map((prefix) => `${prefix}/${formula}*/bin`);
const beside = (program: string, name: string): string => quoted(program.replace(/[^/]+$/, name));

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
  settings(variable) {
    const user = variable('POSTGRES_USER', 'POSTGRESQL_USERNAME') ?? 'postgres';
    return { user, database: variable('POSTGRES_DB', 'POSTGRESQL_DATABASE') ?? user };
  },
  clientVariables: (port) => ({ PGHOST: '127.0.0.1', PGPORT: port }),
  defaultVariables: ({ user = 'postgres', database = user }, port) => ({
    DATABASE_URL: `postgresql://${encodeURIComponent(user)}:postgres@127.0.0.1:${port}/${encodeURIComponent(database)}`,
    PGUSER: user,
    PGDATABASE: database,
  }),
  create({ service: { user = 'postgres', database = user }, program, directory }) {
    const data = quoted(`${directory}/data`);
    const init = `skein_as_user ${beside(program, 'initdb')} -D ${data} -U ${quoted(user)} -A trust -E UTF8 -N --wal-segsize=1`;
    const sql = database === 'postgres' ? '' : `CREATE DATABASE "${database.replaceAll('"', '""')}"`;
    return [
      // The official image has the first locale.
      `{ ${['en_US.UTF-8', 'C.UTF-8', 'C'].map((locale) => `${init} --locale=${locale}`).join(' || ')}; }`,
      `printf '%s\\n' ${quoted(sql)} | skein_as_user ${quoted(program)} --single -F -c exit_on_error=on -D ${data} postgres`,
    ].join(' && ');
  },
  start({ program, directory, port }) {
    const settings = [
      'listen_addresses=localhost',
      'unix_socket_directories=',
      'dynamic_shared_memory_type=mmap',
      'full_page_writes=off',
      'shared_buffers=32MB',
      'lc_messages=C',
    ];
    const options = settings.map((setting) => `-c ${setting}`).join(' ');
    return `skein_as_user ${quoted(program)} -D ${quoted(`${directory}/data`)} -F -p ${port} ${options}`;
  },
  ready: 'ready to accept connections',
  // A killed server would leave its System V segment behind, and macOS allows only 32. This one goes with its last process.
  afterStart: ({ directory }) => `ipcrm -m "$(awk 'NR == 7 { print $2 }' ${quoted(`${directory}/data/postmaster.pid`)})"`,
};

const redis: ServiceType = {
  title: 'Redis',
  port: 6379,
  image: /^(?:redis|valkey|redis-stack(?:-server)?)$/,
  schemes: /^(?:redis|valkey)$/,
  programs: ['redis-server', 'valkey-server'],
  directories: [...inHomebrew('redis'), ...inHomebrew('valkey')],
  install: { debian: 'redis-server', homebrew: 'valkey' },
  // The official image ignores this variable, but its clients then cannot send a password either.
  settings: (variable) => defined({ password: variable('REDIS_PASSWORD', 'VALKEY_PASSWORD') }),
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
  directories: ['/usr/sbin', '/usr/libexec', '/usr/local/mysql/bin', ...inHomebrew('mysql'), ...inHomebrew('mariadb')],
  install: { debian: 'default-mysql-server', homebrew: 'mysql' },
  settings(variable) {
    const read = (name: string): string | undefined => variable(`MYSQL_${name}`, `MARIADB_${name}`);
    return defined({
      user: read('USER'),
      password: read('PASSWORD'),
      rootPassword: read('ROOT_PASSWORD'),
      database: read('DATABASE'),
    });
  },
  clientVariables: (port) => ({ MYSQL_HOST: '127.0.0.1', MYSQL_TCP_PORT: port }),
  defaultVariables: ({ rootPassword = '', database = DEFAULT_NAME }, port) => ({
    DATABASE_URL: `mysql://root:${encodeURIComponent(rootPassword)}@127.0.0.1:${port}/${encodeURIComponent(database)}`,
  }),
  create(instance) {
    const { program, isMariaDb } = instance;
    if (!isMariaDb) return `${quoted(program)} ${mysqlOptions(instance)} --initialize-insecure`;
    const prefix = program.replace(/\/[^/]+\/[^/]+$/, '');
    const installer = `PATH=${quoted(`${prefix}/bin:${prefix}/scripts`)}:$PATH mariadb-install-db`;
    return `${installer} ${mysqlOptions(instance)} --auth-root-authentication-method=normal --skip-test-db`;
  },
  start(instance) {
    const { service, program, directory, port } = instance;
    const { user = 'root', password = '', rootPassword = '', database = DEFAULT_NAME } = service;
    const text = (value: string): string => `'${value.replaceAll(/['\\]/g, '\\$&').replaceAll('\n', '\\n')}'`;
    const name = `\`${database.replaceAll('`', '``')}\``;
    const accounts =
      user === 'root'
        ? [['root', rootPassword]]
        : [
            ['root', rootPassword],
            [user, password],
          ];
    const statements = accounts.flatMap(([who = '', secret = '']) => [
      `CREATE USER IF NOT EXISTS ${text(who)}@'localhost';`,
      `ALTER USER ${text(who)}@'localhost' IDENTIFIED BY ${text(secret)};`,
      `GRANT ALL ON ${who === 'root' ? '*' : name}.* TO ${text(who)}@'localhost';`,
    ]);
    const file = quoted(`${directory}/init.sql`);
    const sql = [`CREATE DATABASE ${name};`, ...statements].map(quoted).join(' ');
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

function mysqlOptions({ directory, isMariaDb }: Instance): string {
  const log = isMariaDb ? '--innodb-log-file-size=4M' : '--loose-innodb-redo-log-capacity=8M --skip-log-bin';
  const user = process.getuid?.() === 0 ? ' --user=root' : '';
  return `--no-defaults --datadir=${quoted(`${directory}/data`)} --tmpdir=${quoted(directory)} ${log} --innodb-flush-log-at-trx-commit=0${user}`;
}

function defined(settings: Readonly<Record<string, string | undefined>>): Settings {
  return Object.fromEntries(Object.entries(settings).filter(([, value]) => value !== undefined));
}
