/** Starts the peers' servers on loopback, each with fsync on and telemetry off. */
import { execFileSync, spawn, type SpawnOptions } from 'node:child_process';
import { once } from 'node:events';
import {
  chmodSync,
  chownSync,
  globSync,
  mkdirSync,
  mkdtempSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { type AddressInfo, connect, createServer } from 'node:net';
import { dirname, join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';

export interface Server {
  readonly ports: readonly number[];
  readonly pid: number;
  stop(): Promise<void>;
}

const HOST = '127.0.0.1';
const START_MS_MAX = 60_000;
const NOBODY = 65_534;

export async function startRedis(directory: string): Promise<Server> {
  const ports = await freePorts(1);
  const durable = ['--appendonly', 'yes', '--appendfsync', 'always', '--save', ''];
  return start(
    'redis-server',
    ['--bind', HOST, '--port', String(ports[0]), '--dir', directory, ...durable],
    ports,
    directory,
  );
}

export async function startNats(directory: string): Promise<Server> {
  const ports = await freePorts(1);
  return start('nats-server', ['-a', HOST, '-p', String(ports[0])], ports, directory);
}

export async function startPostgres(directory: string): Promise<Server> {
  const ports = await freePorts(1);
  const bin = globSync('/usr/lib/postgresql/*/bin')[0] ?? ''; // Debian keeps the server off PATH
  // It refuses to run as root.
  const account = process.getuid?.() === 0 ? { uid: NOBODY, gid: NOBODY } : {};
  if (account.uid !== undefined) chownSync(directory, NOBODY, NOBODY);
  execFileSync(
    join(bin, 'initdb'),
    ['-D', directory, '-U', 'postgres', '-A', 'trust', '-E', 'UTF8', '--no-sync'],
    {
      ...account,
      cwd: directory,
    },
  );
  const args = [
    '-D',
    directory,
    '-p',
    String(ports[0]),
    '-h',
    HOST,
    '-k',
    '',
    '-c',
    'fsync=on',
    '-c',
    'synchronous_commit=on',
  ];
  return start(join(bin, 'postgres'), args, ports, directory, account, 'ready to accept');
}

/**
 * Runs `use` with the URL of a new PostgreSQL server and a directory for other files, and removes
 * both afterwards.
 */
export async function withPostgres<T>(
  use: (store: string, directory: string) => T | Promise<T>,
): Promise<T> {
  const top = mkdtempSync(join(process.env.BENCH_DIRECTORY ?? '/var/tmp', 'skein-bench-postgres-'));
  chmodSync(top, 0o755); // PostgreSQL may run as another user
  mkdirSync(join(top, 'data'));
  const postgres = await startPostgres(join(top, 'data'));
  try {
    return await use(`postgres://postgres@${HOST}:${postgres.ports[0]}/postgres`, top);
  } finally {
    await postgres.stop();
    rmSync(top, { recursive: true, force: true });
  }
}

/** A fleet in `skein up`, by default the pipeline's, with its HTTP API. */
export async function startSkein(
  directory: string,
  flags: readonly string[] = [],
  {
    module = join(import.meta.dirname, 'fleet.ts'),
    nodeFlags = [],
  }: { readonly module?: string; readonly nodeFlags?: readonly string[] } = {},
): Promise<Server> {
  const ports = await freePorts(1);
  const bin = join(import.meta.dirname, '../../dist/surfaces/cli/bin.js');
  const args = [
    ...nodeFlags,
    bin,
    'up',
    module,
    '--home',
    directory,
    '--listen',
    String(ports[0]),
    ...flags,
  ];
  const server = await start(process.execPath, args, ports, directory);
  const deadline = performance.now() + START_MS_MAX;
  while (!(await fetch(`http://${HOST}:${ports[0]}/readyz`)).ok) {
    if (performance.now() > deadline) {
      await server.stop();
      throw new Error('skein up did not become ready');
    }
    await sleep(25);
  }
  return server;
}

/** Its ports are the ingress and the admin API. */
export async function startRestate(directory: string): Promise<Server> {
  const [ingress, admin, node] = (await freePorts(3)) as [number, number, number];
  const config = join(dirname(directory), 'restate.toml');
  writeFileSync(
    config,
    `base-dir = ${JSON.stringify(directory)}
node-name = "bench"
disable-telemetry = true
log-filter = "warn"
listen-mode = "tcp"
bind-address = "${HOST}:${node}"
advertised-address = "http://${HOST}:${node}"
default-num-partitions = 2
[admin]
bind-address = "${HOST}:${admin}"
[ingress]
bind-address = "${HOST}:${ingress}"
`,
  );
  const [program = 'restate-server'] = globSync(
    join(import.meta.dirname, 'node_modules/@restatedev/restate-server-*/bin/restate-server'),
  );
  return start(program, ['-c', config, '--no-logo'], [ingress, admin], directory);
}

/** Resolves when all ports accept connections and the log contains `readyText`. */
async function start(
  program: string,
  args: readonly string[],
  ports: readonly number[],
  directory: string,
  options: SpawnOptions = {},
  readyText = '',
): Promise<Server> {
  const env = { PATH: process.env.PATH, HOME: dirname(directory), DO_NOT_TRACK: '1' };
  const child = spawn(program, args, {
    ...options,
    env,
    cwd: dirname(directory),
    stdio: ['ignore', 'pipe', 'pipe'],
  });
  let log = '';
  for (const stream of [child.stdout, child.stderr]) {
    stream.on('data', (chunk: Buffer) => (log += chunk.toString()));
  }
  await once(child, 'spawn');
  const exited = once(child, 'exit');
  const stop = async (): Promise<void> => {
    child.kill('SIGINT');
    await exited;
  };
  const deadline = performance.now() + START_MS_MAX;
  while (!log.includes(readyText) || (await Promise.all(ports.map(isListening))).includes(false)) {
    if (child.exitCode !== null || performance.now() > deadline) {
      await stop();
      throw new Error(`${program} did not start:\n${log}`);
    }
    await sleep(25);
  }
  return { ports, pid: child.pid!, stop };
}

function isListening(port: number): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = connect(port, HOST, () => {
      socket.destroy();
      resolve(true);
    }).on('error', () => resolve(false));
  });
}

async function freePorts(count: number): Promise<number[]> {
  const servers = Array.from({ length: count }, () => createServer().listen(0, HOST));
  await Promise.all(servers.map((server) => once(server, 'listening')));
  const ports = servers.map((server) => (server.address() as AddressInfo).port);
  await Promise.all(servers.map((server) => once(server.close(), 'close')));
  return ports;
}
