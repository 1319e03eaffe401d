/**
 * Runs the fleet of this folder in `skein up` processes, on a PostgreSQL and a NATS server of their
 * own.
 */
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { chmodSync, mkdirSync, mkdtempSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { setTimeout as sleep } from 'node:timers/promises';
import { startNats, startPostgres } from '../peers/servers.ts';

export interface ClusterUrls {
  readonly store: string;
  readonly nats?: string;
}

interface RunningNode {
  readonly child: ChildProcess;
  readonly partitions: Set<string>;
  lastLine: string;
}

const PARTITIONS = 12; // the default
const START_MS_MAX = 180_000;

/** Calls `measure` once each of the `count` nodes holds its share of the partitions. */
export async function withNodes<T>(
  bin: string,
  count: number,
  measure: (cluster: ClusterUrls, count: number) => Promise<T>,
  { hasNats = true } = {},
): Promise<T> {
  const top = mkdtempSync(join(process.env.BENCH_DIRECTORY ?? '/var/tmp', 'skein-cluster-'));
  chmodSync(top, 0o755); // PostgreSQL may run as another user
  mkdirSync(join(top, 'data'));
  const postgres = await startPostgres(join(top, 'data'));
  const broker = await startNats(join(top, 'nats'));
  const store = `postgres://postgres@127.0.0.1:${postgres.ports[0]}/postgres`;
  const nats = `nats://127.0.0.1:${broker.ports[0]}`;
  const args = [
    bin,
    'up',
    join(import.meta.dirname, 'fleet.ts'),
    '--store',
    store,
    ...(hasNats ? ['--nats', nats] : []),
  ];
  const nodes = Array.from({ length: count }, (_, index) =>
    startNode([...args, '--home', join(top, `node${index}`)]),
  );
  try {
    const deadline = performance.now() + START_MS_MAX;
    while (nodes.some(({ partitions }) => partitions.size < Math.floor(PARTITIONS / count))) {
      const ended = nodes.find(({ child }) => child.exitCode !== null);
      if (ended !== undefined) throw new Error(`a node ended: ${ended.lastLine}`);
      if (performance.now() > deadline) {
        throw new Error(`the partitions did not spread over ${count} nodes`);
      }
      await sleep(100);
    }
    return await measure(hasNats ? { store, nats } : { store }, count);
  } finally {
    await Promise.all(
      nodes.filter(({ child }) => child.kill('SIGKILL')).map(({ child }) => once(child, 'exit')),
    );
    await Promise.all([postgres.stop(), broker.stop()]);
    rmSync(top, { recursive: true, force: true });
  }
}

function startNode(args: readonly string[]): RunningNode {
  const child = spawn(process.execPath, args, { stdio: ['ignore', 'pipe', 'inherit'] });
  const node = { child, partitions: new Set<string>(), lastLine: '' };
  createInterface(child.stdout).on('line', (line) => {
    node.lastLine = line;
    if (!line.includes('"change"')) return;
    const { change, host } = JSON.parse(line) as { change: string; host: string };
    if (change === 'acquired') node.partitions.add(host);
    if (change === 'released') node.partitions.delete(host);
  });
  return node;
}
