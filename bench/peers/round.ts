/** Runs one round of one system, in a fresh directory and with a fresh server. */
import { execFileSync, spawn } from 'node:child_process';
import { chmodSync, existsSync, mkdirSync, mkdtempSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { diskBytes } from './resources.ts';
import type { Server } from './servers.ts';
import { SMALL, type WorkerResult, type Workload } from './workload.ts';

export interface System {
  readonly name: string;
  readonly module: string;
  readonly startServer?: (directory: string) => Promise<Server>;
  /** Write-ahead logs that are recycled, and diagnostics: they do not grow with the items. */
  readonly notCounted?: readonly string[];
}

export type Round = WorkerResult & { readonly diskKb: number };

const TIMEOUT_MS = 900_000;
const HERE = import.meta.dirname;

export function requirePeers(): void {
  if (!existsSync(join(HERE, 'node_modules'))) {
    throw new Error('install the peers first: npm ci --ignore-scripts --prefix bench/peers');
  }
}

export async function measure(
  { name, module, startServer, notCounted = [] }: System,
  workload: Workload = SMALL,
): Promise<Round> {
  // Not the temporary directory, which may be in memory, where fsync costs nothing.
  const top = mkdtempSync(join(process.env.BENCH_DIRECTORY ?? '/var/tmp', 'skein-peers-'));
  const directory = join(top, 'data');
  try {
    chmodSync(top, 0o755); // PostgreSQL may run as another user
    mkdirSync(directory);
    // Or this system's syncs would also wait for the previous round's deletions.
    execFileSync('sync', ['--file-system', top]);
    const server = await startServer?.(directory);
    const before = diskBytes(directory, notCounted);
    const env = {
      PATH: process.env.PATH,
      HOME: top,
      NODE_ENV: 'production',
      RESTATE_LOGGING: 'ERROR',
      LANGSMITH_TRACING: 'false',
    };
    const args = [
      join(HERE, 'worker.ts'),
      module,
      directory,
      JSON.stringify(workload),
      ...(server?.ports ?? []).map(String),
    ];
    const worker = spawn(process.execPath, args, {
      env,
      cwd: top,
      stdio: ['ignore', 'pipe', 'inherit'],
      timeout: TIMEOUT_MS,
    });
    const printed = /^RESULT (.*)/m.exec(await text(worker.stdout))?.[1];
    await server?.stop();
    if (printed === undefined) throw new Error(`${name} failed or timed out`);
    const result = JSON.parse(printed) as WorkerResult;
    return { ...result, diskKb: (diskBytes(directory, notCounted) - before) / result.items / 1000 };
  } finally {
    rmSync(top, { recursive: true, force: true });
  }
}
