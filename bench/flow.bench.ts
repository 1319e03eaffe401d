/**
 * Throughput of a flow of two agents, durable and ordered over 100 keys. Baseline in each round:
 * the same handlers called by hand, with their messages validated and one SQLite transaction for
 * each step.
 */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { DatabaseSync } from 'node:sqlite';
import {
  agent,
  type Agent,
  type Contract,
  defineContract,
  fleet,
  type Flow,
  Type,
} from '../src/entry/index.ts';
import type { Id, Json } from '../src/core/kernel/index.ts';
import type { Measurement } from '../tools/bench/measurement.ts';

const ROUNDS = 7;
const MESSAGES = 4_000; // in each round
const SENDERS = 512; // concurrent
const KEYS = 100;
const BASELINE_MESSAGES = 500; // by hand in transactions
const STEPS = 2; // for each message

const closed = { additionalProperties: false };
const terms = { orderingKey: 'symbol' };
const Bar = defineContract(
  'bench.event.bar.v1',
  Type.Object({ symbol: Type.String(), close: Type.Integer() }, closed),
  terms,
);
const Turned = defineContract(
  'bench.event.turned.v1',
  Type.Object({ symbol: Type.String(), up: Type.Boolean() }, closed),
  terms,
);
const Note = defineContract('bench.event.note.v1', Type.Object({ text: Type.String() }, closed));

const watch = agent(
  'watch',
  { inputs: [Bar], outputs: [Turned], state: 0 },
  (bar, { emit, state, setState }) => {
    emit(Turned, { symbol: bar.symbol, up: bar.close > state });
    setState(bar.close);
  },
);
const write = agent('write', { inputs: [Turned], outputs: [Note] }, ({ symbol, up }, { emit }) => {
  emit(Note, { text: `${symbol} goes ${up ? 'up' : 'down'}` });
});

let serial = 0;
const bar = (): { symbol: string; close: number } => ({
  symbol: `S${(serial += 1) % KEYS}`,
  close: (serial * 7) % 11,
});

interface Measured {
  /** Steps a second. */
  readonly rate: number;
  /** us of all threads for a step. */
  readonly cpu: number;
}

async function measure(steps: number, work: () => Promise<unknown>): Promise<Measured> {
  const began = performance.now();
  const before = process.cpuUsage();
  await work();
  const { user, system } = process.cpuUsage(before);
  return { rate: (steps * 1000) / (performance.now() - began), cpu: (user + system) / steps };
}

async function runThroughFlow(flow: Flow): Promise<void> {
  let sent = 0;
  const sendMessages = async (): Promise<void> => {
    while ((sent += 1) <= MESSAGES) await flow.send(Bar, bar(), `bar ${serial}`);
  };
  await Promise.all(Array.from({ length: SENDERS }, sendMessages));
  await flow.settled();
}

/** The chain by hand: `keep` is all that happens to what an agent leaves. */
async function runHandlersDirectly(
  count: number,
  keep: (key: string, value: string) => void,
): Promise<void> {
  const memories = new Map<string, Json>();
  const io = { idempotencyKey: '', signal: new AbortController().signal };
  const step = async (
    { run, plan }: Agent,
    contract: Contract,
    text: string,
  ): Promise<string[]> => {
    const data = JSON.parse(text) as Readonly<Record<string, Json>>;
    if (!contract.check(data)) throw new Error(contract.explain(data).join('; '));
    const key = `${plan.name}/${data['symbol'] as string}`;
    const message = {
      id: '' as Id,
      type: contract.type,
      data,
      source: '',
      time: 0,
      correlation: '' as Id,
      causation: null,
    };
    const { said, memory } = await run(
      {
        message: { ...message, approvals: [] },
        memory: memories.get(key) ?? null,
        now: 0,
        attempt: 1,
      },
      io,
    );
    if (memory !== undefined) memories.set(key, memory);
    const texts = said.map((one) => JSON.stringify(one.data));
    keep(key, JSON.stringify({ memory, texts }));
    return texts;
  };
  for (let n = 0; n < count; n++) {
    const [turned] = await step(watch, Bar, JSON.stringify(bar()));
    await step(write, Turned, turned!);
  }
}

async function inTransactions(path: string): Promise<Measured> {
  const database = new DatabaseSync(path);
  database.exec(
    'PRAGMA journal_mode = WAL; PRAGMA synchronous = FULL; CREATE TABLE record (key TEXT PRIMARY KEY, value TEXT)',
  );
  const put = database.prepare('INSERT OR REPLACE INTO record VALUES (?, ?)');
  const keep = (key: string, value: string): void => {
    database.exec('BEGIN IMMEDIATE');
    put.run(key, value);
    database.exec('COMMIT');
  };
  const result = await measure(BASELINE_MESSAGES * STEPS, () =>
    runHandlersDirectly(BASELINE_MESSAGES, keep),
  );
  database.close();
  return result;
}

export default async function flowBench(): Promise<readonly Measurement[]> {
  const home = mkdtempSync(join(tmpdir(), 'skein-bench-flow-'));
  try {
    const flow = await fleet({
      name: 'desk',
      inputs: [Bar],
      outputs: [Note],
      agents: [watch, write],
    }).open({ home });
    await runThroughFlow(flow); // warm-up
    const ours: Measured[] = [];
    const plain: Measured[] = [];
    for (let round = 0; round < ROUNDS; round++) {
      ours.push(await measure(MESSAGES * STEPS, () => runThroughFlow(flow)));
      plain.push(await inTransactions(join(home, `baseline-${round}.db`)));
    }
    await flow.close();
    const name = 'a transaction per step';
    return [
      {
        name: 'Throughput',
        unit: 'steps/s',
        better: 'higher',
        samples: ours.map(({ rate }) => rate),
        baseline: { name, samples: plain.map(({ rate }) => rate) },
        target: { ratio: 2 },
      },
      {
        name: 'CPU time per step, all threads',
        unit: 'µs',
        samples: ours.map(({ cpu }) => cpu),
        baseline: { name, samples: plain.map(({ cpu }) => cpu) },
      },
    ];
  } finally {
    rmSync(home, { recursive: true, force: true });
  }
}
