/**
 * A PostgreSQL primary and its standby, which is synchronous unless it is made to lag. Promotions
 * move them around three machines.
 */
import { execFileSync } from 'node:child_process';
import {
  appendFileSync,
  chownSync,
  existsSync,
  mkdirSync,
  openSync,
  closeSync,
  readdirSync,
  rmSync,
} from 'node:fs';
import { join } from 'node:path';

const DEBIAN = '/usr/lib/postgresql';
const PSQL = ['psql', '-h', '127.0.0.1', '-d', 'postgres', '-XAt', '-v', 'ON_ERROR_STOP=1'];
const SETTINGS = `
listen_addresses = '*'
unix_socket_directories = ''
synchronous_standby_names = 'walreceiver'
wal_retrieve_retry_interval = 100ms
wal_keep_size = 256MB
shared_buffers = 32MB
fsync = off # processes are killed, but the machine keeps its page cache
`;

export class Databases {
  readonly #network;
  readonly #directory;
  readonly #until;
  readonly #options;
  readonly #servers = new Map();
  #endLag = null;
  /** The primary, the standby, and a machine without a server. */
  machines = [];

  constructor(network, directory, until) {
    [this.#network, this.#directory, this.#until] = [network, directory, until];
    const id = (flag) => Number(execFileSync('id', [flag, 'nobody'], { encoding: 'utf8' }));
    const debian = existsSync(DEBIAN)
      ? readdirSync(DEBIAN).map((version) => join(DEBIAN, version, 'bin'))
      : [];
    const env = {
      PATH: [...debian, process.env.PATH].join(':'),
      HOME: directory,
      LC_ALL: 'C',
      PGUSER: 'skein',
    };
    this.#options = { user: { uid: id('-u'), gid: id('-g') }, cwd: directory, env };
  }

  get url() {
    const servers = this.machines.map(({ address }) => `${String(address)}:5432`).toSorted();
    return `postgres://skein@${servers.join(',')}/postgres`;
  }

  async start() {
    mkdirSync(this.#directory);
    chownSync(this.#directory, this.#options.user.uid, this.#options.user.gid);
    for (const name of ['pg1', 'pg2', 'pg3']) {
      this.machines.push(await this.#network.addMachine(name));
    }
    const [primary] = this.machines;
    const data = this.#dataOf(primary);
    await this.#program(
      primary,
      'initdb',
      '-D',
      data,
      '-U',
      'skein',
      '-A',
      'trust',
      '-EUTF8',
      '--no-locale',
      '-N',
    );
    appendFileSync(join(data, 'postgresql.conf'), SETTINGS);
    appendFileSync(join(data, 'pg_hba.conf'), 'host all,replication all samenet trust\n');
    await this.#run(primary);
    await this.#buildStandby();
  }

  /**
   * `fast` is a clean shutdown. After `immediate`, the next start recovers from the write-ahead
   * log.
   */
  async stopPrimary(mode) {
    const server = this.#servers.get(this.machines[0]);
    server.kill(mode === 'fast' ? 'SIGINT' : 'SIGQUIT');
    await server.ended;
  }

  async startPrimary() {
    await this.#run(this.machines[0]);
    await this.#replicating();
  }

  /**
   * Makes replication asynchronous, and drops its packets. Until its promotion, the standby
   * receives no further commit.
   */
  async lagStandby() {
    const [primary, standby] = this.machines;
    await this.#alterSystem("SET synchronous_standby_names = ''");
    this.#endLag = await this.#network.drop(primary, [standby]);
  }

  /**
   * The primary's machine vanishes with its disk, without closing a connection. Unless `isSilent`,
   * only the server and its disk do.
   */
  async losePrimary({ isSilent = true } = {}) {
    if (isSilent) await this.#network.unplug(this.machines[0]);
    await this.stopPrimary('immediate');
    rmSync(this.#dataOf(this.machines[0]), { recursive: true });
  }

  async promoteStandby() {
    this.machines.push(this.machines.shift());
    await this.#program(
      this.machines[0],
      'pg_ctl',
      'promote',
      '-w',
      '-D',
      this.#dataOf(this.machines[0]),
    );
    await this.#buildStandby();
  }

  /** The rows of a query on the primary, a line each. */
  async query(text) {
    return (await this.#program(this.machines[0], ...PSQL, '-c', text)).trim();
  }

  async #alterSystem(change) {
    const commands = ['-c', `ALTER SYSTEM ${change}`, '-c', 'SELECT pg_reload_conf()'];
    await Promise.all(
      this.machines.slice(0, 2).map((machine) => this.#program(machine, ...PSQL, ...commands)),
    );
  }

  async #buildStandby() {
    const [primary, standby] = this.machines;
    await this.#network.plug(standby);
    await this.#program(
      standby,
      'pg_basebackup',
      '-h',
      primary.address,
      '-D',
      this.#dataOf(standby),
      '-RN',
      '-c',
      'fast',
    );
    await this.#run(standby);
    if (this.#endLag !== null) {
      await this.#endLag();
      this.#endLag = null;
      await this.#alterSystem('RESET synchronous_standby_names');
    }
    await this.#replicating();
  }

  #replicating() {
    const state = () => this.query('SELECT sync_state FROM pg_stat_replication');
    return this.#until('the standby is synchronous', async () => (await state()) === 'sync');
  }

  async #run(machine) {
    const log = openSync(join(this.#directory, '..', `${machine.name}.log`), 'a');
    const options = { ...this.#options, stopSignal: 'SIGQUIT', stdio: ['ignore', log, log] };
    this.#servers.set(
      machine,
      this.#network.spawn(machine, ['postgres', '-D', this.#dataOf(machine)], options),
    );
    closeSync(log);
    const ask = () =>
      this.#network.run(
        machine,
        ['pg_isready', '-h', '127.0.0.1', '-d', 'postgres'],
        this.#options,
      );
    await this.#until(
      `PostgreSQL has started on ${machine.name}`,
      async () => (await ask()).code === 0,
    );
  }

  async #program(machine, ...argv) {
    const { code, stdout, stderr } = await this.#network.run(machine, argv, this.#options);
    if (code !== 0) throw new Error(`${argv[0]} failed on ${machine.name}: ${stderr}`);
    return stdout;
  }

  #dataOf({ name }) {
    return join(this.#directory, name);
  }
}
