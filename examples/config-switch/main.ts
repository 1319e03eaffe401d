/**
 * Four gateway processes switch their configuration at the same instant, and then refuse one that a
 * gateway cannot use. A fifth starts later, and gets the current configuration.
 *
 * It needs no server. With SKEIN_STORE and SKEIN_NATS, the gateways join through the two nodes of a
 * cluster instead.
 */
import { mkdtempSync, rmSync } from 'node:fs';
import { constants, tmpdir } from 'node:os';
import { join } from 'node:path';
import type { ActResult } from 'skein/mesh';
import { connectFleet } from 'skein/fleet';
import { Switch } from './fleet.ts';
import { pathOf, start, stopAll } from './processes.ts';

const GATEWAYS = [
  { name: 'gateway-1', warmUpMs: 10, upstreams: ['green', 'canary'] },
  { name: 'gateway-2', warmUpMs: 100, upstreams: ['green', 'canary'] },
  { name: 'gateway-3', warmUpMs: 250, upstreams: ['green', 'canary'] },
  { name: 'gateway-4', warmUpMs: 500, upstreams: ['green'] },
];
const MARGIN_MS = 500; // for the decision to reach every process
const MARGIN_MS_MAX = 32_000;
const NODES = process.env['SKEIN_STORE'] && process.env['SKEIN_NATS'] ? 2 : 1;

const directory = mkdtempSync(join(tmpdir(), 'skein-demo-'));
const interrupted = new Promise<number>((resolve) => {
  for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const) {
    process.on(signal, () => resolve(128 + constants.signals[signal]));
  }
  process.stdout.on('error', () => resolve(1));
});
const code = await Promise.race([demonstrate(), interrupted]).catch((error: Error) => {
  console.error(`The demo failed: ${error.message}`);
  return 1;
});
await stopAll();
rmSync(directory, { recursive: true, force: true });
process.exit(code);

async function demonstrate(): Promise<number> {
  console.log(
    'Notice that slow and fast gateways switch together, and that none switches if one cannot.',
  );
  const homes = Array.from({ length: NODES }, (_, index) => join(directory, `node-${index + 1}`));
  const nodes = homes.map((home) =>
    start('skein/bin', ['up', pathOf('./fleet.ts'), '--home', home]),
  );
  await Promise.all(nodes.map((node) => node.waitFor(/"event":"started"/)));
  const gateways = GATEWAYS.map(({ name, warmUpMs, upstreams }, index) =>
    Object.assign(
      start('./gateway.ts', [name, homes[index % NODES]!, `${warmUpMs}`, ...upstreams]),
      { name },
    ),
  );
  await Promise.all(gateways.map((gateway) => gateway.waitFor(/^joined$/)));
  const { mesh } = await connectFleet({ home: homes[0]! });
  console.log(`Members: ${(await mesh.members()).map(({ name }) => name).join(', ')}`);

  console.log('\nSwitching to version 2. The gateways need between 10 and 500 ms to prepare.');
  const switched = await untilAllCommit((marginMs) =>
    mesh.act(Switch, { version: 2, upstream: 'green' }, { keep: true, marginMs }),
  );
  const logged = new RegExp(`^switched to version 2 in action ${switched.id} at (\\d+)$`);
  const lines = await Promise.all(gateways.map((gateway) => gateway.waitFor(logged)));
  const times = lines.map(([, nanoseconds]) => Number(nanoseconds) / 1e6);
  const spreadMs = Math.max(...times) - Math.min(...times);
  console.log(`By their own logs, ${times.length} gateways switched.`);

  console.log('\nSwitching to version 3, whose upstream one gateway cannot reach.');
  const refused = await mesh.act(
    Switch,
    { version: 3, upstream: 'canary' },
    { keep: true, marginMs: MARGIN_MS },
  );
  show(refused);
  const strays = gateways.filter((gateway) =>
    gateway.lines.some((line) => line.startsWith('switched to version 3')),
  );
  console.log(`By their own logs, ${strays.length} gateways switched.`);
  if (switched.kept !== true || refused.decision !== 'abort' || strays.length > 0) return 1;

  console.log('\nStarting gateway-5, which has missed both.');
  const late = start('./gateway.ts', ['gateway-5', homes.at(-1)!, '10', 'green', 'canary']);
  const [, version] = await late.waitFor(/^switched to version (\d+)/);
  console.log(`By its own log, it switched to version ${version}.`);
  console.log(
    `\nResult: ${times.length} gateways switched within ${spreadMs.toFixed(2)} ms of each other, and ${strays.length} took the bad configuration.`,
  );
  return version === '2' ? 0 : 1;
}

/**
 * On a busy machine the decision can reach a member after the target time. The action is then
 * repeated with twice the margin.
 */
async function untilAllCommit(act: (marginMs: number) => Promise<ActResult>): Promise<ActResult> {
  for (let marginMs = MARGIN_MS; marginMs <= MARGIN_MS_MAX; marginMs *= 2) {
    const result = await act(marginMs);
    show(result);
    if (result.counts.committed === result.counts.invited) return result;
    console.log(`Not every member switched with a margin of ${marginMs} ms.`);
  }
  throw new Error('the members did not switch together');
}

function show({ decision, counts, members }: ActResult): void {
  console.log(`Decision: ${decision}. ${counts.committed} of ${counts.invited} members committed.`);
  for (const { name, outcome, lateMs, reason } of members) {
    console.log(
      `  ${name}: ${outcome}${lateMs === undefined ? ` (${reason})` : ` at T ${lateMs < 0 ? '' : '+'}${lateMs.toFixed(2)} ms`}`,
    );
  }
}
