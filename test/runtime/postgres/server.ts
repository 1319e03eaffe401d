/**
 * A PostgreSQL server on a free loopback port: the one that all test files share, or a test's own.
 */
import { execFile, execFileSync, spawn } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import {
  chownSync,
  closeSync,
  existsSync,
  openSync,
  readdirSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { delimiter, join } from 'node:path';
import { promisify } from 'node:util';
import { afterAll, beforeAll, onTestFinished } from 'vitest';
import { freePort } from '../nats/server.ts';
import { until } from '../../support/poll.ts';
import { sharedServer } from '../../support/shared-servers.ts';
import { temporaryDirectory } from '../../support/temporary.ts';

export const PASSWORD = 'a-password-of-tests';

const DEBIAN = '/usr/lib/postgresql';
const versions = existsSync(DEBIAN)
  ? readdirSync(DEBIAN).map((version) => join(DEBIAN, version, 'bin'))
  : [];
const programs = [...versions, ...(process.env.PATH ?? '').split(delimiter)].find((one) =>
  existsSync(join(one, 'initdb')),
);
export const hasPostgres = programs !== undefined;
export const postgresProgram = (name) => join(programs, name);

/** PostgreSQL refuses to run as root. */
function serverUser() {
  const id = (flag) => Number(execFileSync('id', [flag, 'nobody'], { encoding: 'utf8' }));
  return process.getuid() === 0 ? { uid: id('-u'), gid: id('-g') } : null;
}

/**
 * As in `pg_ctl start`: the first line of the lock file is the server's pid, and the eighth is its
 * status.
 */
function hasStarted(data, pid) {
  const file = join(data, 'postmaster.pid');
  try {
    const lines = readFileSync(file, 'utf8').split('\n');
    return lines[0] === String(pid) && /^(?:ready|standby)/.test(lines[7] ?? '');
  } catch (error) {
    if (error.code === 'ENOENT') return false;
    throw error;
  }
}

export class PostgresServer {
  readonly directory = temporaryDirectory('postgres');
  readonly data = join(this.directory, 'data');
  readonly user = serverUser();
  port = 0;
  #databases: string[] = [];
  #isShared = false;

  constructor() {
    if (this.user !== null) chownSync(this.directory, this.user.uid, this.user.gid);
  }

  /** For tests that stay in their own databases. `stop` drops those. */
  static async shared() {
    const server = new PostgresServer();
    server.#isShared = true;
    server.port = (await sharedServer('postgres')).port;
    return server;
  }

  /** `settings` are lines of postgresql.conf. */
  static async start(settings = []) {
    const server = new PostgresServer();
    const { directory, data } = server;
    writeFileSync(join(directory, 'password'), PASSWORD, { mode: 0o644 });
    await server.program(
      'initdb',
      '-D',
      data,
      '-U',
      'skein',
      '-A',
      'password',
      '--pwfile=password',
      '-EUTF8',
      '--no-locale',
      '-N',
    );
    server.port = await freePort();
    const own = [
      `port = ${server.port}`,
      "listen_addresses = '127.0.0.1'",
      "unix_socket_directories = ''",
    ];
    writeFileSync(join(data, 'postgresql.conf'), `${[...own, ...settings].join('\n')}\n`, {
      flag: 'a',
    });
    await server.run();
    // With SCRAM, checking the password is a third of the cost of a connection.
    const cheapPassword = `SET password_encryption = md5; ALTER ROLE skein PASSWORD '${PASSWORD}'`;
    await server.program('psql', server.urlOf('postgres'), '-Xc', cheapPassword);
    return server;
  }

  urlOf(database) {
    return `postgres://skein:${PASSWORD}@127.0.0.1:${this.port}/${database}`;
  }

  /** The URL of a new, empty database. */
  async createDatabase() {
    const name = `test${this.#isShared ? randomUUID().slice(0, 8) : this.#databases.length + 1}`;
    this.#databases.push(name);
    await this.program('psql', this.urlOf('postgres'), '-Xc', `CREATE DATABASE ${name}`);
    return this.urlOf(name);
  }

  /** Runs one of PostgreSQL's programs as the server's user. */
  program(name, ...args) {
    return promisify(execFile)(postgresProgram(name), args, this.#spawnOptions());
  }

  /** Starts it, again on the same port with the same data. */
  async run() {
    await this.#serve(this.data);
  }

  /**
   * Starts a streaming replica that runs until the test ends, and resolves with its port. `setting`
   * is `NAME=VALUE`.
   */
  async startReplica(setting) {
    const port = await freePort();
    const data = `${this.data}.${port}`;
    await this.program(
      'pg_basebackup',
      '-d',
      this.urlOf('postgres'),
      '-D',
      data,
      '-RN',
      '-c',
      'fast',
    );
    await this.#serve(data, '-p', String(port), '-c', setting);
    onTestFinished(() => this.program('pg_ctl', 'stop', '-m', 'immediate', '-D', data));
    return port;
  }

  /** Without a checkpoint, so that the next start recovers from the write-ahead log. */
  async kill() {
    if (this.#isShared) throw new Error('a test that kills PostgreSQL needs its own server');
    if (existsSync(join(this.data, 'postmaster.pid'))) {
      await this.program('pg_ctl', 'stop', '-m', 'immediate', '-D', this.data);
    }
  }

  async stop() {
    const drops = this.#databases.flatMap((name) => [
      '-c',
      `DROP DATABASE IF EXISTS ${name} WITH (FORCE)`,
    ]);
    if (!this.#isShared) await this.kill();
    else if (drops.length > 0) await this.program('psql', this.urlOf('postgres'), '-X', ...drops);
    rmSync(this.directory, { recursive: true, force: true });
  }

  /**
   * `pg_ctl start` would move the server out of the run's process group, where it would outlive a
   * Ctrl-C.
   */
  async #serve(data, ...args) {
    const logFile = `${data}.log`;
    const log = openSync(logFile, 'a');
    const server = spawn(postgresProgram('postgres'), ['-D', data, ...args], {
      ...this.#spawnOptions(),
      stdio: ['ignore', log, log],
    });
    closeSync(log);
    server.unref();

    const hasExited = () => server.exitCode !== null || server.signalCode !== null;
    await until(() => hasExited() || hasStarted(data, server.pid), {
      what: 'PostgreSQL has started',
    });
    if (hasExited()) throw new Error(`PostgreSQL did not start:\n${readFileSync(logFile, 'utf8')}`);
  }

  #spawnOptions() {
    return {
      cwd: this.directory,
      env: { PATH: process.env.PATH, HOME: this.directory, LC_ALL: 'C' },
      ...this.user,
    };
  }
}

/** One server for the tests of the enclosing `describe`. */
export function usePostgres(settings = []) {
  let server;
  beforeAll(async () => void (server = await PostgresServer.start(settings)), 120_000);
  afterAll(() => server?.stop(), 120_000);
  return () => server;
}
