/**
 * Three nodes share open tickets. One is killed and its disk deleted, and the other two finish its
 * tickets.
 */
import { rmSync } from 'node:fs';
import { constants } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { connectFleet, SkeinError } from 'skein/fleet';
import { Resolved, Ticket } from './fleet.ts';
import { type Child, Workspace } from './processes.ts';
import { missingServers, startNats, startPostgres } from './servers.ts';

const TICKETS = 30;
const PARTITIONS = 12; // divides evenly among 2, 3, 4 and 6 nodes
const LEASE_SECONDS = 4;
const PATIENCE_MS = 900_000; // only ends a demonstration that hangs
const SKEIN = [...process.execArgv, fileURLToPath(import.meta.resolve('skein/bin'))];
const FLEET = fileURLToPath(new URL('fleet.ts', import.meta.url));

interface Node extends Child {
  readonly name: string;
  readonly home: string;
}

if (missingServers.length > 0) {
  const names = missingServers.join(' ');
  console.error(`This demo needs ${missingServers.join(' and ')}. Install with one of:`);
  console.error(`  sudo apt-get install ${names}\n  brew install ${names}`);
  process.exit(1);
}

const workspace = new Workspace();
const interrupted = new Promise<number>((resolve) => {
  for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const) {
    process.on(signal, () => resolve(128 + constants.signals[signal]));
  }
  process.stdout.on('error', () => resolve(1));
});
const timedOut = sleep(PATIENCE_MS).then(() =>
  Promise.reject(new Error(`no result after ${PATIENCE_MS / 1000} s`)),
);
let result = '';
const code = await Promise.race([demonstrate(), interrupted, timedOut]).catch((error: Error) => {
  console.error(`The demo failed: ${error.message}`);
  return 1;
});
await workspace.cleanUp();
console.log(`Stopped every process and removed ${workspace.directory}`);
if (result !== '') console.log(`\nResult: ${result}`);
process.exit(code);

async function demonstrate(): Promise<number> {
  console.log(
    'Notice that the tickets opened on the killed node are resolved on the others, each exactly once.',
  );
  console.log(`Starting PostgreSQL and NATS on 127.0.0.1, in ${workspace.directory}`);
  const [store, nats] = await Promise.all([startPostgres(workspace), startNats(workspace)]);

  console.log(
    `\nStarting three nodes: skein up fleet.ts --partitions ${PARTITIONS} --lease-seconds ${LEASE_SECONDS}`,
  );
  const nodes = await Promise.all(['a', 'b', 'c'].map((name) => startNode(name, store, nats)));
  await untilBalanced(nodes);

  const desk = await connectFleet({ store, nats });
  const tickets = Array.from({ length: TICKETS }, (_, index) => `ticket-${index + 1}`);
  const messages = await Promise.all(tickets.map((id) => desk.send(Ticket, { id }, id)));
  await until(async () =>
    (await desk.status()).agents.some(({ suspended }) => suspended === TICKETS),
  );
  console.log(
    `\nSent ${TICKETS} tickets. Each has stored its first step and waits for the customer's reply.`,
  );

  const victim = nodes[0]!;
  const survivors = nodes.slice(1);
  victim.process.kill('SIGKILL');
  await victim.ended;
  rmSync(victim.home, { recursive: true });
  const killedAt = performance.now();
  console.log(
    `\nKilled node ${victim.name} with SIGKILL and deleted its disk. Waiting for its lease to expire.`,
  );
  await untilBalanced(survivors);
  const takeoverSeconds = (performance.now() - killedAt) / 1000;

  console.log('\nThe customers reply.');
  await Promise.all(messages.map(({ id }) => desk.signal(id, 'reply', {})));
  await until(async () => (await desk.status()).open === 0);
  const resolved: string[] = [];
  const routes: string[] = [];
  await desk.subscribe(
    { name: 'demo', contracts: [Resolved], follow: false },
    ({ id, openedOn, resolvedOn }) => {
      resolved.push(id);
      routes.push(`opened on ${openedOn}, resolved on ${resolvedOn}`);
    },
  );
  for (const route of new Set(routes.toSorted())) {
    console.log(`  ${String(routes.filter((one) => one === route).length).padStart(2)} ${route}`);
  }
  const lost = tickets.filter((id) => !resolved.includes(id)).length;
  const repeated = resolved.length - new Set(resolved).size;
  result = `${TICKETS - lost} of ${TICKETS} tickets finished: ${lost} lost, ${repeated} finished twice. The takeover took ${takeoverSeconds.toFixed(1)} s.`;
  return lost + repeated === 0 ? 0 : 1;
}

async function startNode(name: string, store: string, nats: string): Promise<Node> {
  const home = join(workspace.directory, name);
  const { PATH, TMPDIR } = process.env;
  const env = {
    PATH,
    TMPDIR,
    HOME: workspace.directory,
    SKEIN_STORE: store,
    SKEIN_NATS: nats,
    SKEIN_NODE: name,
  };
  const flags = [
    '--home',
    home,
    '--partitions',
    `${PARTITIONS}`,
    '--lease-seconds',
    `${LEASE_SECONDS}`,
  ];
  const child = workspace.start(process.execPath, [...SKEIN, 'up', FLEET, ...flags], { env });
  await child.waitFor(/"event":"started"/);
  return { ...child, name, home };
}

async function untilBalanced(nodes: readonly Node[]): Promise<void> {
  await until(() => nodes.every((node) => partitionsOf(node).length === PARTITIONS / nodes.length));
  for (const node of nodes) {
    console.log(`  node ${node.name} holds ${partitionsOf(node).join(', ')}`);
  }
}

/** From the node's log. */
function partitionsOf({ lines }: Node): string[] {
  const held = new Set<string>();
  for (const line of lines.filter((one) => one.includes('"event":"cluster"'))) {
    const { change, host } = JSON.parse(line);
    if (change === 'acquired') held.add(host);
    if (change === 'released') held.delete(host);
    if (change === 'lease-lost') held.clear();
  }
  return [...held].toSorted();
}

/**
 * On a busy machine a node can lose its short lease, and its partitions are then unreachable for a
 * while.
 */
async function until(condition: () => boolean | Promise<boolean>): Promise<void> {
  for (;;) {
    try {
      if (await condition()) return;
    } catch (error) {
      if (!(error instanceof SkeinError && error.code === 'unreachable')) throw error;
    }
    await sleep(100);
  }
}
