/**
 * CPU time of the pipeline's fleet while it has no work: embedded, under `skein up`, and as the
 * only node of a cluster.
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { chmodSync, mkdirSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Measurement } from '../../tools/bench/measurement.ts';
import { temporary } from '../../tools/bench/repositories.ts';
import { cpuSecondsOf } from './resources.ts';
import { type Server, startPostgres, startSkein } from './servers.ts';

const SETTLE_MS = 30_000; // V8 collects the garbage of the start in this time
const ROUNDS = 3;
const ROUND_MS = 20_000;
const EMBEDDED = `const { default: definition } = await import(${JSON.stringify(new URL('fleet.ts', import.meta.url).href)});
await definition.open({ home: process.argv[1] });
console.log('open');`;

export async function measureIdle(): Promise<Measurement[]> {
  const top = temporary('idle');
  chmodSync(top, 0o755); // PostgreSQL may run as another user
  const directory = (name: string): string => (mkdirSync(join(top, name)), join(top, name));
  const servers: Server[] = [];
  const keep = (server: Server): Server => (servers.push(server), server);
  try {
    const [port] = keep(await startPostgres(directory('postgres'))).ports;
    const store = `postgres://postgres@127.0.0.1:${port}/postgres`;
    const fleets = Object.entries({
      embedded: keep(await startEmbedded(directory('embedded'))),
      'under `skein up`': keep(await startSkein(directory('up'))),
      'cluster node': keep(await startSkein(directory('node'), ['--store', store])),
    }).map(([name, { pid }]) => ({ name, pid, samples: [] as number[] }));
    await sleep(SETTLE_MS);
    for (let round = 0; round < ROUNDS; round++) {
      const began = performance.now();
      const before = fleets.map(({ pid }) => cpuSecondsOf(pid));
      await sleep(ROUND_MS);
      const seconds = (performance.now() - began) / 1000;
      for (const [i, { pid, samples }] of fleets.entries()) {
        samples.push((100 * (cpuSecondsOf(pid) - before[i]!)) / seconds);
      }
    }
    return fleets.map(({ name, samples }) => ({
      name: `CPU of an idle fleet: ${name}`,
      unit: '% of a core',
      samples,
      target: { value: 1 },
    }));
  } finally {
    for (const server of servers.toReversed()) await server.stop();
    rmSync(top, { recursive: true, force: true });
  }
}

async function startEmbedded(home: string): Promise<Server> {
  const child = spawn(process.execPath, ['--input-type=module', '-e', EMBEDDED, home], {
    stdio: ['ignore', 'pipe', 'inherit'],
  });
  const exited = once(child, 'exit');
  await Promise.race([once(child.stdout, 'data'), exited]);
  if (child.exitCode !== null) throw new Error(`the embedded fleet exited with ${child.exitCode}`);
  return { ports: [], pid: child.pid!, stop: async () => void (child.kill(), await exited) };
}
