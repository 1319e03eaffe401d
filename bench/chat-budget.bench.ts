/**
 * The throughput of chats under an ample budget, against the same fleet without one, embedded and
 * on one node with PostgreSQL, which must be installed. The model answers at once, so nothing hides
 * the cost of a reservation. The two fleets take turns.
 */
import { randomUUID } from 'node:crypto';
import { chmodSync, mkdirSync, mkdtempSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { chatAgent } from 'skein/ai-sdk';
import { fleet, type OpenFleetOptions } from 'skein/fleet';
import type { Measurement } from '../tools/bench/measurement.ts';
import { scriptedModel } from './chat/model.ts';
import { startPostgres } from './peers/servers.ts';

const CHATS = 100;
const TURNS = 2;
const ROUNDS = 9;
const price = { inputPerMillion: 3, outputPerMillion: 15 };

interface Desk {
  /** Resolves with the turns per second of one round. */
  measure(): Promise<number>;
  close(): Promise<unknown>;
}

export default async function chatBudgetBench(): Promise<readonly Measurement[]> {
  const top = mkdtempSync(join(process.env.BENCH_DIRECTORY ?? '/var/tmp', 'skein-budget-'));
  chmodSync(top, 0o755); // PostgreSQL may run as another user
  mkdirSync(join(top, 'data'));
  const postgres = await startPostgres(join(top, 'data'));
  const store = `postgres://postgres@127.0.0.1:${postgres.ports[0]}/postgres`;
  try {
    return [
      await compare('embedded', top, {}),
      await compare('with PostgreSQL', top, { store, partitions: 2 }),
    ];
  } finally {
    await postgres.stop();
    rmSync(top, { recursive: true, force: true });
  }
}

async function compare(
  place: string,
  top: string,
  options: OpenFleetOptions,
): Promise<Measurement> {
  const desks: Desk[] = [];
  const samples: number[][] = [[], []];
  try {
    for (const hasBudget of [true, false]) {
      desks.push(await openDesk(hasBudget, { ...options, home: mkdtempSync(join(top, 'h')) }));
    }
    for (const desk of desks) await desk.measure(); // warm-up
    for (let round = 0; round < ROUNDS; round++) {
      for (const index of round % 2 === 0 ? [0, 1] : [1, 0]) {
        samples[index]!.push(await desks[index]!.measure());
      }
    }
  } finally {
    await Promise.all(desks.map((desk) => desk.close()));
  }
  return {
    name: `${CHATS} chats under a budget, ${place}`,
    unit: 'turns/s',
    better: 'higher',
    samples: samples[0]!,
    baseline: { name: 'without a budget', samples: samples[1]! },
    target: { ratio: 0.9 },
  };
}

async function openDesk(hasBudget: boolean, options: OpenFleetOptions): Promise<Desk> {
  const support = chatAgent(
    'support',
    { model: scriptedModel() },
    { price, ...(hasBudget && { budget: { usd: 1000 } }) },
  );
  const app = await fleet({ name: hasBudget ? 'limited' : 'unlimited', agents: [support] }).open(
    options,
  );
  const talk = async (): Promise<void> => {
    const user = app.forUser(randomUUID());
    for (let turn = 0; turn < TURNS; turn++) {
      await user.call(support.contract, { chat: 'main', text: '60 tokens' });
    }
  };
  return {
    async measure() {
      const began = performance.now();
      await Promise.all(Array.from({ length: CHATS }, talk));
      return (CHATS * TURNS * 1000) / (performance.now() - began);
    },
    close: () => app.close(),
  };
}
