/**
 * Whether the console's views of a fleet depend on its history: the requests of each view over
 * 1,000,000 messages, against the same over 10,000. A real fleet writes both stores, which takes
 * minutes, so they are kept in `skein-console-bench` for the next run.
 */
import { type ChildProcess, spawn } from 'node:child_process';
import { existsSync, mkdirSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { compiled, run } from '../tools/bench/command.ts';
import type { Measurement } from '../tools/bench/measurement.ts';

type Get = (path: string) => Promise<{ readonly items: readonly unknown[] }>;
type View = (get: Get, key: string) => Promise<unknown>;

const ROUNDS = 7;
const OPENS_PER_ROUND = 10;
const FLEET = join(import.meta.dirname, 'growth/fleet.ts');

const VIEWS: Readonly<Record<string, View>> = {
  async 'The messages view'(get) {
    const [{ items }] = await Promise.all([get('/messages'), get('')]);
    if (items.length !== 50) throw new Error(`the first page has ${items.length} messages`);
  },
  'A filter that matches nothing': (get) => Promise.all([get('/messages?state=failed'), get('')]),
  'A timeline, by idempotency key': (get, key) =>
    Promise.all([get(`/messages/${key}/timeline`), get('')]),
};

export default function consoleBench(): Promise<readonly Measurement[]> {
  return compareViews(10_000, 1_000_000);
}

export async function compareViews(small: number, large: number): Promise<Measurement[]> {
  const bin = compiled();
  const homes = [await populatedHome(small), await populatedHome(large)];
  const servers = homes.map((home) =>
    spawn(process.execPath, [bin, 'console', '--home', home, '--json'], {
      stdio: ['ignore', 'pipe', 'inherit'],
    }),
  );
  try {
    const [getSmall, getLarge] = (await Promise.all(servers.map(clientOf))) as [Get, Get];
    const measurements: Measurement[] = [];
    for (const [name, view] of Object.entries(VIEWS)) {
      const samples: number[] = [];
      const baseline: number[] = [];
      // The first round warms up.
      for (let round = 0; round <= ROUNDS; round++) {
        baseline.push(await meanMs(view, getSmall, small));
        samples.push(await meanMs(view, getLarge, large));
      }
      measurements.push({
        name: `${name} over ${large.toLocaleString('en')} messages`,
        unit: 'ms',
        samples: samples.slice(1),
        baseline: { name: `over ${small.toLocaleString('en')}`, samples: baseline.slice(1) },
        target: { ratio: 2 },
      });
    }
    return measurements;
  } finally {
    for (const server of servers) server.kill();
  }
}

/** The state directory of a stopped fleet that has completed this many messages. */
async function populatedHome(count: number): Promise<string> {
  const top = join(process.env.BENCH_DIRECTORY ?? '/var/tmp', 'skein-console-bench', String(count));
  const home = join(top, '.skein');
  const marker = join(top, 'filled');
  if (existsSync(marker)) return home;
  rmSync(top, { recursive: true, force: true });
  mkdirSync(top, { recursive: true });
  const { exitCode, stderr } = await run(
    [process.execPath, FLEET, home, 'fill', '0', String(count)],
    top,
    process.env,
  );
  if (exitCode !== 0) throw new Error(`filling ${home} exited with ${exitCode}: ${stderr}`);
  writeFileSync(marker, '');
  return home;
}

export async function urlOf(server: ChildProcess): Promise<URL> {
  for await (const line of createInterface({ input: server.stdout! })) {
    const url = /"url": ?"(.+?)"/.exec(line)?.[1];
    if (url !== undefined) return new URL(url);
  }
  throw new Error('skein console ended without printing its URL');
}

async function clientOf(server: ChildProcess): Promise<Get> {
  const { origin, hash } = await urlOf(server);
  const headers = { authorization: `Bearer ${hash.slice('#k='.length)}` };
  return async (path) => {
    const response = await fetch(`${origin}/api/v1/fleets/growth${path}`, { headers });
    if (!response.ok) throw new Error(`${path}: ${await response.text()}`);
    return response.json() as ReturnType<Get>;
  };
}

/** The keys are spread over the whole history. */
async function meanMs(view: View, get: Get, count: number): Promise<number> {
  const began = performance.now();
  for (let i = 0; i < OPENS_PER_ROUND; i++) {
    await view(get, `item-${Math.floor((count * i) / OPENS_PER_ROUND)}`);
  }
  return (performance.now() - began) / OPENS_PER_ROUND;
}
