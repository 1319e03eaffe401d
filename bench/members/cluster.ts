/**
 * A root and six cluster nodes, each behind a relay and with its own clock offset. Needs PostgreSQL
 * and `nats-server`.
 */
import { type ChildProcess, fork } from 'node:child_process';
import { once } from 'node:events';
import { chmodSync, mkdirSync, mkdtempSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { startNats, startPostgres } from '../peers/servers.ts';
import type { Orders } from './node.ts';
import { type Relay, startRelay } from './relay.ts';
import type { NodeSettings } from './workload.ts';

export const MEMBERS = Number(process.env.BENCH_MEMBERS ?? 30_000);
export const LINKS = [
  { delayMs: 5, offsetMs: 1700 },
  { delayMs: 25, offsetMs: -40 },
  { delayMs: 80, offsetMs: 300 },
  { delayMs: 170, offsetMs: -2500 },
  { delayMs: 320, offsetMs: 90 },
  { delayMs: 500, offsetMs: -700 },
];
const jitterOf = (delayMs: number): number => 2 + delayMs / 20;
export const LINK_MS_MAX = Math.max(...LINKS.map(({ delayMs }) => delayMs + jitterOf(delayMs)));
export const SETTLE_MS = 5000; // for the pings that measure the clocks

export interface Cluster {
  readonly root: ChildProcess;
  readonly nodes: readonly ChildProcess[];
  readonly relays: readonly Relay[];
}

export async function withCluster<T>(
  members: number,
  use: (cluster: Cluster) => Promise<T>,
  rootMembers = 0,
): Promise<T> {
  const { machineMs } = await import('./workload.ts');
  const top = mkdtempSync(join(process.env.BENCH_DIRECTORY ?? '/var/tmp', 'skein-members-'));
  chmodSync(top, 0o755); // PostgreSQL may run as another user
  mkdirSync(join(top, 'data'));
  const postgres = await startPostgres(join(top, 'data'));
  const broker = await startNats(join(top, 'nats'));
  const store = `postgres://postgres@127.0.0.1:${postgres.ports[0]}/postgres`;
  const epochMs = Date.now() - machineMs();
  const children: ChildProcess[] = [];
  const relays: Relay[] = [];
  const start = async (
    name: string,
    port: number,
    count: number,
    offsetMs: number,
  ): Promise<ChildProcess> => {
    const nats = `nats://127.0.0.1:${port}`;
    const settings: NodeSettings = {
      name,
      home: join(top, name),
      store,
      nats,
      members: count,
      clockMs: epochMs + offsetMs,
    };
    const child = fork(join(import.meta.dirname, 'node.ts'), [JSON.stringify(settings)], {
      execArgv: ['--expose-gc'],
      serialization: 'advanced',
    });
    children.push(child);
    await replyOf(child);
    return child;
  };
  try {
    const root = await start('root', broker.ports[0]!, rootMembers, 0);
    const nodes = await Promise.all(
      LINKS.map(async ({ delayMs, offsetMs }, index) => {
        const relay = await startRelay(broker.ports[0]!, delayMs, jitterOf(delayMs));
        relays.push(relay);
        return start(`node${index}`, relay.port, members, offsetMs);
      }),
    );
    while ((await order(root, 'members')) < rootMembers + members * LINKS.length) await sleep(1000);
    await sleep(SETTLE_MS);
    return await use({ root, nodes, relays });
  } finally {
    await Promise.all(
      children.filter((child) => child.kill('SIGKILL')).map((child) => once(child, 'exit')),
    );
    for (const relay of relays) relay.close();
    await Promise.all([postgres.stop(), broker.stop()]);
    rmSync(top, { recursive: true, force: true });
  }
}

function replyOf(child: ChildProcess): Promise<unknown> {
  return new Promise((resolve, reject) => {
    const ended = (): void => reject(new Error('a node has ended'));
    child
      .once('exit', ended)
      .once('message', (message) => (child.off('exit', ended), resolve(message)));
  });
}

export function order<K extends keyof Orders>(
  child: ChildProcess,
  name: K,
  ...[argument]: Parameters<Orders[K]>
): Promise<Awaited<ReturnType<Orders[K]>>> {
  child.send({ order: name, argument });
  return replyOf(child) as Promise<Awaited<ReturnType<Orders[K]>>>;
}
