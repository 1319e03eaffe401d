/** A PostgreSQL server on a free loopback port: the one that all test files share, or a test's own. */
import { execFile, execFileSync } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { chownSync, existsSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { delimiter, join } from 'node:path';
import { promisify } from 'node:util';
import { afterAll, beforeAll } from 'vitest';
import { freePort } from '../nats/server.ts';
import { sharedServer } from '../../support/shared-servers.ts';
import { temporaryDirectory } from '../../support/temporary.ts';

export const PASSWORD = 'a-password-of-tests';

const DEBIAN = '/usr/lib/postgresql';
const versions = existsSync(DEBIAN) ? readdirSync(DEBIAN).map((version) => join(DEBIAN, version, 'bin')) : [];
const programs = [...versions, ...(process.env.PATH ?? '').split(delimiter)].find((one) => existsSync(join(one, 'initdb')));
export const hasPostgres = programs !== undefined;
export const postgresProgram = (name) => join(programs, name);

/** PostgreSQL refuses to run as root. */
function serverUser() {
  const id = (flag) => Number(execFileSync('id', [flag, 'nobody'], { encoding: 'utf8' }));
  return process.getuid() === 0 ? { uid: id('-u'), gid: id('-g') } : null;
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
    const own = [`port = ${server.port}`, "listen_addresses = '127.0.0.1'", "unix_socket_directories = ''"];
    writeFileSync(join(data, 'postgresql.conf'), `${[...own, ...settings].join('\n')}\n`, { flag: 'a' });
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
    const env = { PATH: process.env.PATH, HOME: this.directory, LC_ALL: 'C' };
    return promisify(execFile)(postgresProgram(name), args, { cwd: this.directory, env, ...this.user });
  }

  /** Starts it, again on the same port with the same data. */
  async run() {
    await this.program('pg_ctl', 'start', '-w', '-D', this.data, '-l', join(this.directory, 'log'));
  }

  /** Without a checkpoint, so that the next start recovers from the write-ahead log. */
  async kill() {
    if (this.#isShared) throw new Error('a test that kills PostgreSQL needs its own server');
    if (existsSync(join(this.data, 'postmaster.pid'))) await this.program('pg_ctl', 'stop', '-m', 'immediate', '-D', this.data);
  }

  async stop() {
    const drops = this.#databases.flatMap((name) => ['-c', `DROP DATABASE IF EXISTS ${name} WITH (FORCE)`]);
    if (!this.#isShared) await this.kill();
    else if (drops.length > 0) await this.program('psql', this.urlOf('postgres'), '-X', ...drops);
    rmSync(this.directory, { recursive: true, force: true });
  }
}

/** One server for the tests of the enclosing `describe`. */
export function usePostgres(settings = []) {
  let server;
  beforeAll(async () => void (server = await PostgresServer.start(settings)), 120_000);
  afterAll(() => server?.stop(), 120_000);
  return () => server;
}
