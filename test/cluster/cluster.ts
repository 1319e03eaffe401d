/**
 * A cluster of a test's own on loopback: a database and its nodes, on the PostgreSQL and NATS
 * servers that all files share.
 *
 *     describe.skipIf(!hasCluster)('with PostgreSQL and NATS, ...', () => {
 *       const servers = useCluster();
 *       it('...', async () => {
 *         const cluster = await servers.create({ partitions: 4 });
 *         const fleet = await cluster.open(definition, { node: 'a' });       // in this process
 *         const b = await cluster.up(cluster.write('fleet.ts', source));     // `skein up`
 *         await cluster.balanced(2);
 *         await b.kill('SIGKILL');
 *
 * Nodes, links and homes go when the test ends. With `servers.create({ keep: true })`, for
 * `beforeAll`, they go with the servers.
 */
import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { fileURLToPath } from 'node:url';
import { afterAll, beforeAll, onTestFinished } from 'vitest';
import { assignHosts } from '../../src/features/fleet/cluster/assignment.ts';
import { connectCluster } from '../../src/features/fleet/cluster/client.ts';
import { joinCluster } from '../../src/features/fleet/cluster/join.ts';
import { hasNats, NatsServer } from '../runtime/nats/server.ts';
import { hasPostgres, PostgresServer } from '../runtime/postgres/server.ts';
import { BIN } from '../support/cli.ts';
import { until } from '../support/poll.ts';
import { sharedServer } from '../support/shared-servers.ts';
import { temporaryDirectory } from '../support/temporary.ts';

const CHECKOUT = fileURLToPath(new URL('../..', import.meta.url));
export const SKEIN = [BIN];

export const hasCluster = hasPostgres && hasNats;

/**
 * A file needs `ownServers` if it stops them, or uses what all databases share, such as roles,
 * settings, sessions or streams.
 */
export function useCluster({ ownServers = false } = {}) {
  const kept = [];
  const servers = {
    postgres: null,
    nats: null,
    async create({ leaseMs = 4000, partitions = 4, keep = false } = {}) {
      const store = await servers.postgres.createDatabase();
      const cluster = new TestCluster({ store, nats: servers.nats.url, leaseMs, partitions });
      if (keep) kept.push(cluster);
      else onTestFinished(() => cluster.close(), 120_000);
      return cluster;
    },
  };
  beforeAll(async () => {
    [servers.postgres, servers.nats] = await Promise.all(
      ownServers
        ? [PostgresServer.start(['fsync = off']), NatsServer.start()]
        : [PostgresServer.shared(), sharedServer('nats')],
    );
  }, 120_000);
  afterAll(async () => {
    for (const cluster of kept) await cluster.close();
    await Promise.all([servers.postgres?.stop(), ownServers && servers.nats?.stop()]);
  }, 120_000);
  return servers;
}

export class TestCluster {
  /** A project in which `skein` is importable. */
  readonly directory = temporaryDirectory('cluster');
  /** The events of the nodes in this process. */
  readonly events = [];
  readonly settings;
  readonly store;
  readonly nats;
  readonly #closers = [];
  #nodes = 0;
  #link = null;

  constructor(settings) {
    [this.settings, this.store, this.nats] = [settings, settings.store, settings.nats];
    mkdirSync(join(this.directory, 'node_modules'));
    symlinkSync(CHECKOUT, join(this.directory, 'node_modules', 'skein'));
    this.write('package.json', '{ "type": "module" }');
  }

  /** Returns the file's path. */
  write(name, text) {
    writeFileSync(join(this.directory, name), text);
    return join(this.directory, name);
  }

  homeOf(node) {
    return join(this.directory, `home-${node}`);
  }

  /** A node in this process. `options` are those of `definition.open`. */
  async open(definition, options = {}) {
    return this.#keep(await definition.open(this.#optionsOf(options)));
  }

  /** A node in this process that runs no fleet: a bare `ClusterNode`. */
  async join(fleet, options = {}) {
    return this.#keep(await joinCluster({ fleet, ...this.#optionsOf(options) }));
  }

  /** A link without leases. */
  async link(options = {}) {
    return this.#keep(await connectCluster({ store: this.store, nats: this.nats, ...options }));
  }

  /** A `skein up` process, once it has started. `events` are its JSON lines. */
  async up(
    file,
    { node = this.#nextName(), home = this.homeOf(node), args = [], env = {}, cli = SKEIN } = {},
  ) {
    const { leaseMs, partitions } = this.settings;
    const flags = [
      '--node',
      node,
      '--home',
      home,
      '--lease-seconds',
      `${leaseMs / 1000}`,
      '--partitions',
      `${partitions}`,
    ];
    const child = spawn(process.execPath, [...cli, 'up', file, ...flags, ...args], {
      cwd: this.directory,
      env: this.#environment({ SKEIN_STORE: this.store, SKEIN_NATS: this.nats, ...env }),
      stdio: ['ignore', 'pipe', 'pipe'],
    });
    let isEnded = false;
    const ended = once(child, 'close').then(([code]) => ((isEnded = true), code));
    const running = {
      node,
      home,
      pid: child.pid,
      events: [],
      output: '',
      ended,
      /** Resolves with the exit code, or at once for SIGSTOP and SIGCONT. */
      kill: (signal = 'SIGTERM') => (
        child.kill(signal),
        ['SIGSTOP', 'SIGCONT'].includes(signal) ? null : ended
      ),
      /** The first event that matches. Throws if the process ends first. */
      waitFor: (matches) =>
        until(() => {
          const event = running.events.find(matches);
          if (event === undefined && isEnded) {
            throw new Error(`the node ${node} has ended:\n${running.output}`);
          }
          return event;
        }),
    };
    child.stderr.on('data', (data) => (running.output += data));
    createInterface({ input: child.stdout }).on('line', (line) => {
      running.output += `${line}\n`;
      if (line.startsWith('{"time"')) running.events.push(JSON.parse(line));
    });
    this.#closers.push(() => running.kill('SIGKILL'));
    await running.waitFor(({ event }) => event === 'started');
    return running;
  }

  /**
   * Runs the CLI. It knows the cluster only through `args`, such as `--home` or `--store`, and
   * `env`.
   */
  skein(args, env = {}) {
    return new Promise((resolve) => {
      const options = { cwd: this.directory, env: this.#environment(env) };
      const child = execFile(
        process.execPath,
        [...SKEIN, ...args],
        options,
        (_error, stdout, stderr) => resolve({ code: child.exitCode, stdout, stderr }),
      );
      this.#closers.push(() => child.kill('SIGKILL'));
    });
  }

  /**
   * Waits until every host is where it will stay, with `count` live nodes if that is given. Returns
   * the owners.
   */
  async balanced(count) {
    const link = await (this.#link ??= this.link({
      store: `${this.store}${this.store.includes('?') ? '&' : '?'}application_name=test`,
    }));
    return until(async () => {
      const [nodes, owners] = await Promise.all([link.nodes(), link.owners()]).catch(() => [
        [],
        [],
      ]);
      const live = nodes.filter(({ state }) => state !== 'dead');
      const hasOffered = ({ accepts, refuses }) => accepts.length + Object.keys(refuses).length > 0;
      if (live.length === 0 || live.length !== (count ?? live.length) || !live.every(hasOffered)) {
        return null;
      }
      const plan = assignHosts(nodes, owners);
      return owners.every(({ host, node }) => plan.get(host) === node) && owners;
    });
  }

  async close() {
    await Promise.allSettled(this.#closers.splice(0).map((close) => close()));
    rmSync(this.directory, { recursive: true, force: true });
  }

  #optionsOf({ node = this.#nextName(), onEvent, ...options }) {
    const record = (event) => (this.events.push(event), onEvent?.(event));
    return { ...this.settings, node, home: this.homeOf(node), onEvent: record, ...options };
  }

  #nextName() {
    return `n${(this.#nodes += 1)}`;
  }

  #environment(more) {
    const { PATH, TMPDIR, XDG_RUNTIME_DIR, NODE_COMPILE_CACHE } = process.env;
    return { PATH, TMPDIR, XDG_RUNTIME_DIR, NODE_COMPILE_CACHE, HOME: this.directory, ...more };
  }

  #keep(part) {
    this.#closers.push(() => part.close());
    return part;
  }
}
