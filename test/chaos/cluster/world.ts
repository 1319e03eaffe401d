/** Everything that a fault test runs: the network, PostgreSQL, NATS, the nodes and the clients. */
import {
  appendFileSync,
  chmodSync,
  cpSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { Databases } from './databases.ts';
import { History, now } from './history.ts';
import { Network } from './network.ts';
import { BIN, FROM_SOURCE, SOURCE_BIN } from '../../support/cli.ts';
import { temporaryDirectory } from '../../support/temporary.ts';

export const LEASE_MS = 4000;
export const PARTITIONS = 6;
/** The limit for one condition. It only turns a hang into a report. */
const PATIENCE_MS = Number(process.env.SKEIN_CHAOS_PATIENCE_MS ?? 180_000);

export class World {
  readonly directory = temporaryDirectory('faults');
  readonly history = new History(join(this.directory, 'history.log'));
  readonly network = new Network();
  readonly databases = new Databases(this.network, join(this.directory, 'postgres'), (...args) =>
    this.until(...args),
  );
  readonly nodes = [];
  nats;
  #client;
  readonly #answers = new Map();
  #orders = 0;
  #failure = null;
  readonly #settings;

  constructor({
    fleet = join(import.meta.dirname, 'fleet.ts'),
    client = join(import.meta.dirname, 'client.ts'),
    hasJetStream = false,
    leaseMs = LEASE_MS,
    partitions = PARTITIONS,
    env = {},
  } = {}) {
    this.#settings = { fleet, client, hasJetStream, leaseMs, partitions, env };
  }

  /**
   * Starts PostgreSQL and NATS, and adds the nodes' machines. `nodeOptions` are options of Node
   * itself, one list for each node.
   */
  async startServers(nodeOptions) {
    chmodSync(this.directory, 0o711); // PostgreSQL runs as another user
    await this.network.open();
    this.nats = { machine: await this.network.addMachine('nats') };
    await Promise.all([this.databases.start(), this.startNats()]);
    for (const [index, options] of nodeOptions.entries()) {
      const name = `node${index + 1}`;
      this.nodes.push({
        name,
        options,
        machine: await this.network.addMachine(name),
        home: join(this.directory, name),
      });
    }
  }

  async start(nodeOptions) {
    await this.startServers(nodeOptions);
    await Promise.all(this.nodes.map((node) => this.startNode(node)));
    const stdio = ['ignore', 'pipe', 'pipe', 'ipc'];
    this.#client = this.#spawn(
      'client',
      this.network.hub,
      [process.execPath, this.#settings.client],
      { stdio },
    );
    this.#client.on('message', (answer) => this.#answers.set(answer.number, answer));
    await this.until('the clients have connected', () => this.#answers.has(0));
  }

  async startNats() {
    const flags = this.#settings.hasJetStream ? ['--jetstream', '--store_dir', this.directory] : [];
    const child = (this.nats.process = this.#spawn('nats', this.nats.machine, [
      'nats-server',
      ...flags,
    ]));
    await this.until('NATS has started', () => child.output.includes('Server is ready'));
  }

  async startNode(node) {
    const { name, machine, home, options, flags: more = [] } = node;
    const { fleet, leaseMs, partitions } = this.#settings;
    const flags = [
      '--node',
      name,
      '--home',
      home,
      '--lease-seconds',
      `${leaseMs / 1000}`,
      '--partitions',
      `${partitions}`,
    ];
    const bin = options.includes(FROM_SOURCE) ? SOURCE_BIN : BIN;
    const child = this.#spawn(name, machine, [
      process.execPath,
      ...options,
      bin,
      'up',
      fleet,
      ...flags,
      ...more,
    ]);
    node.process = child;
    await this.until(`${name} has started`, () => child.output.includes('"event":"started"'));
  }

  /**
   * Ends a node or NATS, and returns its exit code. A process that ends in any other way fails the
   * test.
   */
  async stop({ process: child }, signal) {
    child.isStopping = true;
    child.kill(signal);
    await this.until(
      `a process has ended after ${signal}`,
      () => child.exitCode !== null || child.signalCode !== null,
    );
    return child.ended;
  }

  /** Has the clients carry out one of the orders in their module. */
  async order(order, argument) {
    const number = (this.#orders += 1);
    // `until` reports a client that has ended.
    this.#client.send({ number, order, argument }, () => {});
    return (
      await this.until(`the clients have finished the order "${order}"`, () =>
        this.#answers.get(number),
      )
    ).value;
  }

  /** Runs the CLI on a node's machine, and returns what it printed. */
  async skein({ name, machine, home }, ...args) {
    const options = { cwd: this.directory, env: { ...this.#environment(name), SKEIN_HOME: home } };
    const { code, stdout, stderr } = await this.network.run(
      machine,
      [process.execPath, BIN, ...args],
      options,
    );
    if (code !== 0) {
      throw new Error(`skein ${args.join(' ')} ended with ${code} on ${name}:\n${stdout}${stderr}`);
    }
    return stdout;
  }

  /** Resolves when every node holds its share of the partitions, so that none is about to move. */
  async balanced() {
    const shares = this.nodes.map(() => this.#settings.partitions / this.nodes.length).join('\n');
    const held =
      'SELECT count(*) FROM skein.cluster_lease WHERE session IS NOT NULL GROUP BY session';
    await this.until(
      'the partitions are balanced',
      async () => (await this.databases.query(held)) === shares,
    );
  }

  async until(what, condition) {
    for (const deadline = now() + PATIENCE_MS; ; await sleep(40)) {
      if (this.#failure !== null) throw new Error(this.#failure);
      const value = await condition();
      if (value) return value;
      if (now() > deadline) throw new Error(`gave up waiting until ${what}`);
    }
  }

  /** The end of each process's log. */
  logs() {
    const tail = (name) =>
      readFileSync(join(this.directory, name), 'utf8').split('\n').slice(-15).join('\n');
    return this.#logNames()
      .map((name) => `--- ${name}\n${tail(name)}`)
      .join('\n');
  }

  /**
   * Copies the history and the logs to SKEIN_CHAOS_LOGS or a new directory, and returns its path.
   */
  keepLogs() {
    const kept = process.env.SKEIN_CHAOS_LOGS ?? mkdtempSync(join(tmpdir(), 'skein-chaos-logs-'));
    for (const name of this.#logNames()) cpSync(join(this.directory, name), join(kept, name));
    return kept;
  }

  async close() {
    this.#failure ??= 'the test has ended';
    await this.network.close();
    this.history.close();
    if (process.env.SKEIN_CHAOS_LOGS !== undefined) this.keepLogs();
    rmSync(this.directory, { recursive: true, force: true, maxRetries: 5 });
  }

  #logNames() {
    return readdirSync(this.directory).filter((name) => name.endsWith('.log'));
  }

  #spawn(name, machine, argv, options = {}) {
    const child = this.network.spawn(machine, argv, {
      cwd: this.directory,
      env: this.#environment(name),
      ...options,
    });
    child.output = '';
    for (const stream of [child.stdout, child.stderr]) {
      stream.on('data', (data) => {
        child.output += data;
        appendFileSync(join(this.directory, `${name}.log`), data);
      });
    }
    void child.ended.then((code) => {
      if (!child.isStopping) {
        this.#failure ??= `${name} ended by itself, with ${code ?? child.signalCode}: ${child.output.slice(-1000)}`;
      }
    });
    return child;
  }

  #environment(name) {
    const { PATH, NODE_COMPILE_CACHE } = process.env;
    const servers = {
      SKEIN_STORE: this.databases.url,
      SKEIN_NATS: `nats://${this.nats.machine.address}:4222`,
    };
    const own = {
      CHAOS_HISTORY: join(this.directory, 'history.log'),
      CHAOS_NODE: name,
      CHAOS_HUB: this.network.hub.address,
    };
    return {
      PATH,
      NODE_COMPILE_CACHE,
      HOME: this.directory,
      TMPDIR: this.directory,
      ...servers,
      ...own,
      ...this.#settings.env,
    };
  }
}
