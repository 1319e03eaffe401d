/**
 * What one item of the `peers` pipeline costs the fleet's process, when it is called in that
 * process and over HTTP. The allocations are those of the main thread. Commits and records are
 * counted in the journal.
 */
import { globSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { readJournal } from '../src/runtime/embedded/store/history/journal.ts';
import { compiled } from '../tools/bench/command.ts';
import type { Measurement } from '../tools/bench/measurement.ts';
import type { Totals } from './message-cost/fleet.ts';
import { post } from './peers/http.ts';
import { startSkein } from './peers/servers.ts';
import { CONCURRENCY, createItem, type Item, SMALL } from './peers/workload.ts';

const ROUNDS = Number(process.env.ROUNDS ?? 3);
const WARM_UP_ITEMS = 2000;
const ITEMS = 3000;

interface Client {
  run(item: Item): Promise<unknown>;
  readTotals(): Promise<unknown>;
  close(): Promise<void>;
}

const FIGURES = {
  allocatedKb: { name: 'Allocated', unit: 'kB' },
  records: { name: 'Records written or deleted', unit: '' },
  inputs: { name: 'Inputs to the actor', unit: '' },
  commits: { name: 'Turns that commit', unit: '' },
  transactions: { name: 'SQLite transactions', unit: '' },
} as const;

type Cost = Record<keyof typeof FIGURES, number>;

export default async function messageCostBench(): Promise<readonly Measurement[]> {
  compiled();
  const inProcess: Cost[] = [];
  const overHttp: Cost[] = [];
  for (let round = 0; round < ROUNDS; round++) {
    inProcess.push(await measure(openInProcess));
    overHttp.push(await measure(openOverHttp));
  }

  return (Object.keys(FIGURES) as (keyof Cost)[]).map((key) => ({
    name: `${FIGURES[key].name} per item: over HTTP`,
    unit: FIGURES[key].unit,
    samples: overHttp.map((cost) => cost[key]),
    baseline: { name: 'in process', samples: inProcess.map((cost) => cost[key]) },
  }));
}

async function measure(open: (home: string) => Promise<Client>): Promise<Cost> {
  const home = mkdtempSync(join(process.env.BENCH_DIRECTORY ?? '/var/tmp', 'skein-message-cost-'));
  try {
    const client = await open(home);
    await runItems(client, 0, WARM_UP_ITEMS);
    const before = (await client.readTotals()) as Totals;
    await runItems(client, WARM_UP_ITEMS, ITEMS);
    const after = (await client.readTotals()) as Totals;
    await client.close();

    const commits = globSync(join(home, 'hosts/*/store.db'))
      .flatMap((path) => readJournal(path).flatMap((incarnation) => incarnation.commits))
      .filter(({ sequence }) => sequence > before.lastCommit && sequence <= after.lastCommit);
    return {
      allocatedKb: (after.allocatedBytes - before.allocatedBytes) / 1000 / ITEMS,
      records: commits.flatMap(({ writes }) => writes).length / ITEMS,
      inputs: commits.flatMap(({ inputs }) => inputs).length / ITEMS,
      commits: commits.length / ITEMS,
      transactions: (after.transactions - before.transactions) / ITEMS,
    };
  } finally {
    rmSync(home, { recursive: true, force: true });
  }
}

async function runItems(client: Client, first: number, count: number): Promise<void> {
  let next = first;
  const lane = async (): Promise<void> => {
    while (next < first + count) await client.run(createItem(next++, SMALL.textChars));
  };
  await Promise.all(Array.from({ length: CONCURRENCY }, lane));
}

async function openInProcess(home: string): Promise<Client> {
  const { Process } = await import('./peers/fleet.ts');
  const { default: definition, ReadTotals } = await import('./message-cost/fleet.ts');
  const app = await definition.open({ home });
  return {
    run: (item) => app.call(Process, item, item.id),
    readTotals: () => app.call(ReadTotals, {}),
    close: () => app.close(),
  };
}

async function openOverHttp(home: string): Promise<Client> {
  const server = await startSkein(home, [], {
    module: join(import.meta.dirname, 'message-cost/fleet.ts'),
  });
  const authorization = `Bearer ${readFileSync(join(home, 'api.token'), 'utf8').trim()}`;
  const call = async (contract: string, data: unknown, headers = {}): Promise<unknown> => {
    const path = '/api/v1/fleets/bench/messages?wait=60';
    const reply = (await post(
      server.ports[0]!,
      path,
      { contract, data },
      { authorization, ...headers },
    )) as { result?: unknown };
    if (reply.result === undefined) {
      throw new Error(`${contract} has no result: ${JSON.stringify(reply)}`);
    }
    return reply.result;
  };
  return {
    run: (item) => call('process', item, { 'idempotency-key': item.id }),
    readTotals: () => call('totals', {}),
    close: () => server.stop(),
  };
}
