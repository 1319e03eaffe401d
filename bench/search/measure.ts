/**
 * The search benchmark for one deployment.
 *
 * Latency: a million real messages would take too long, so synthetic commits are passed through the
 * real indexer's batches into the real index of a fleet. Searches are the whole operation, and
 * return as many rows at both sizes.
 *
 * Throughput: one fleet is saturated with real messages whose handlers do nothing, which is the
 * worst case. Its indexer works in every second window, and is blocked by a lock in the others. It
 * gives way to a busy fleet, so the work that it defers is measured too.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import type { MessageFilter, OpenFleetOptions } from '../../src/features/fleet/index.ts';
import type { PartitionReader } from '../../src/features/fleet/inspect/source.ts';
import { IndexBatch } from '../../src/features/fleet/search/batch.ts';
import type { Entry, Secret } from '../../src/features/fleet/search/entry.ts';
import { agent, defineContract, fleet, Type } from '../../src/entry/fleet.ts';
import { Deployments, requireFleet, searchMessages } from '../../src/operations/index.ts';
import { openRuns } from '../../src/entry/runs.ts';
import type { Measurement } from '../../tools/bench/measurement.ts';

export interface Setting {
  readonly open: OpenFleetOptions & { readonly home: string };
  /** Runs `work` while nobody can write to the index of the fleet `busy`. */
  readonly whileLocked: (work: () => Promise<number>) => Promise<number>;
}

const SMALL = 10_000;
const LARGE = Number(process.env.BENCH_MESSAGES ?? 1_000_000);
const SEARCHES = 25;
const WINDOWS = 5;
const WINDOW_MS = 3000;
const IN_FLIGHT = 128;
const PER_BATCH = 2000;
const PER_USER = 10;

const Order = defineContract('order', Type.Object({ email: Type.String(), cart: Type.String() }), {
  orderingKey: 'cart',
  user: 'email',
});
const define = (name: string) =>
  fleet({ name, agents: [agent('ship', { inputs: [Order], concurrency: IN_FLIGHT }, () => {})] });
const messageId = (n: number): string => n.toString(16).padStart(32, '0');

/** `n` is a message, and `size` the number of all. */
const FILTERS: Readonly<Record<string, (n: number, size: number, start: number) => MessageFilter>> =
  {
    'Free text (an address)': (n, size) => ({ q: `user${n % (size / PER_USER)}@example.com` }),
    'Message id': (n) => ({ id: messageId(n) }),
    'Key, agent and state': (n) => ({ key: `cart-${n}`, agent: 'ship', state: 'completed' }),
    'Words of an error': () => ({ error: 'courier answered 503' }),
    'Attribute and time': (n, _, start) => ({ attributes: [['plan', 'pro']], until: start + n }),
  };

export async function measureSearch(setting: Setting): Promise<readonly Measurement[]> {
  const { home, store } = setting.open;
  const deployments = new Deployments({
    cwd: home,
    env: {},
    home,
    hasRuns: false,
    openRepository: openRuns,
    cluster: store === undefined ? {} : { store },
  });
  try {
    const cost = await measureCost(setting, deployments);
    return [...(await measureLatency(setting, deployments)), ...cost];
  } finally {
    await deployments.close();
  }
}

async function measureLatency({ open }: Setting, deployments: Deployments): Promise<Measurement[]> {
  const start = Date.now() + 600_000; // after the real commits
  const prepare = async (name: string, size: number) => {
    await (await define(name).open(open)).close();
    const deployment = await deployments.forFleet(name);
    await searchMessages(deployment, name, {}, { limit: 1 });
    await fill((await requireFleet(deployment, name)).source.partitions[0]!, size, start);
    return async (filter: (typeof FILTERS)[string], round: number): Promise<number> => {
      const n = (size / SEARCHES) * round + 201;
      const started = performance.now();
      const { items, notes } = await searchMessages(deployment, name, filter(n, size, start), {
        limit: 50,
      });
      if (items.length === 0 || notes.length > 0) {
        throw new Error(`the search for message ${n} failed: ${notes.join()}`);
      }
      return performance.now() - started;
    };
  };
  const small = await prepare('small', SMALL);
  const large = await prepare('large', LARGE);
  const measurements: Measurement[] = [];
  for (const [name, filter] of Object.entries(FILTERS)) {
    const few: number[] = [];
    const samples: number[] = [];
    for (let round = 0; round < SEARCHES; round++) {
      few.push(await small(filter, round));
      samples.push(await large(filter, round));
    }
    const baseline = { name: 'among 10,000', samples: few };
    measurements.push({
      name: `${name} among ${LARGE.toLocaleString('en')}`,
      unit: 'ms',
      samples,
      baseline,
      target: { ratio: 2 },
    });
  }
  return measurements;
}

/**
 * One message in each millisecond. One in a hundred has had an error, and a user's messages are
 * spread over the whole time.
 */
async function fill(partition: PartitionReader, size: number, start: number): Promise<void> {
  const tables = partition.openSearch();
  for (let from = 0; from < size; from += PER_BATCH) {
    const { revision, at, state } = await tables.head();
    const batch = new IndexBatch([], 0);
    for (let n = from; n < from + PER_BATCH; n++) {
      const item = `ship/${messageId(n)}`;
      const user = `user${n % (size / PER_USER)}@example.com`;
      const labels = { key: `cart-${n}`, user, attributes: { plan: n % 3 === 0 ? 'pro' : 'free' } };
      const error = n % 100 === 0 ? `courier answered 503 for ${user}` : undefined;
      const entry: Entry = { agent: 'ship', type: Order.type, state: 'running', ...labels, error };
      batch.apply({
        at: start + n,
        items: [
          [item, entry],
          [item, null],
        ],
        letters: [],
        returned: new Set([item]),
        views: new Map(),
      });
    }
    const { secret } = JSON.parse(state!) as { secret: Secret };
    if (!(await tables.write({ revision, at, state: state!, ...batch.changes(secret, 0) }))) {
      throw new Error('the index was changed');
    }
  }
  tables.close();
}

async function measureCost(
  { open, whileLocked }: Setting,
  deployments: Deployments,
): Promise<Measurement[]> {
  const app = await define('busy').open(open);
  const deployment = await deployments.forFleet('busy');
  const search = (): Promise<unknown> => searchMessages(deployment, 'busy', {}, { limit: 1 });
  await search();
  const load = { sent: 0, isOver: false };
  const senders = Array.from({ length: IN_FLIGHT }, async () => {
    while (!load.isOver) {
      const n = (load.sent += 1);
      const { id } = await app.send(
        Order,
        { email: `user${n % 5000}@example.com`, cart: `cart-${n}` },
        { attributes: { plan: 'pro' } },
      );
      await app.result(id);
    }
  });
  const window = async (): Promise<number> => {
    const before = load.sent;
    const started = performance.now();
    await sleep(WINDOW_MS);
    return ((load.sent - before) * 1000) / (performance.now() - started);
  };
  await sleep(3 * WINDOW_MS); // until the indexer has started
  const blocked: number[] = [];
  const working: number[] = [];
  for (let round = 0; round < WINDOWS; round++) {
    blocked.push(await whileLocked(window));
    await sleep(2000); // the indexer takes the wait for work, and rests
    working.push(await window());
  }
  load.isOver = true;
  await Promise.all(senders);
  await app.close();

  const tables = (await requireFleet(deployment, 'busy')).source.partitions[0]!.openSearch();
  const { revision, state } = await tables.head();
  // An index that has not reached the time of a pruning is emptied.
  await tables.write({ revision, at: 0, state: state!, removed: [], added: [] });
  await tables.prune(1);
  tables.close();
  const started = performance.now();
  await search();
  const rebuilt = (load.sent * 1000) / (performance.now() - started);
  const rate = { unit: 'messages/s', better: 'higher' } as const;
  return [
    {
      name: 'Throughput while indexing',
      ...rate,
      samples: working,
      baseline: { name: 'indexer blocked', samples: blocked },
      target: { ratio: 0.9 },
    },
    {
      name: 'Indexing from the journal at full speed',
      ...rate,
      samples: [rebuilt],
      baseline: { name: 'handling them', samples: blocked },
    },
  ];
}
