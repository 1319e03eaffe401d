/** Sends in one PostgreSQL transaction, to a fleet in this process. Its handler returns at once. */
import { mkdtempSync } from 'node:fs';
import { join } from 'node:path';
import pg from 'pg';
import { agent, defineContract, fleet, Type } from '../../src/entry/fleet.ts';
import type { Measurement } from '../../tools/bench/measurement.ts';
import { withPostgres } from '../peers/servers.ts';

const Order = defineContract('order', Type.Object({ n: Type.Number() }));
const FEW = 1000;
const MANY = 10_000;
const ROUNDS = 3;

export async function measureTransactions(): Promise<Measurement[]> {
  const few: number[] = [];
  const many: number[] = [];
  await cpuMsPerMessage(FEW); // compiles the code
  for (let round = 0; round < ROUNDS; round++) {
    few.push(await cpuMsPerMessage(FEW));
    many.push(await cpuMsPerMessage(MANY));
  }
  const name = 'CPU time per message, 10,000 sent in a transaction';
  return [
    {
      name,
      unit: 'ms',
      samples: many,
      baseline: { name: '1,000', samples: few },
      target: { ratio: 1.2 },
    },
  ];
}

/** The time of this process, from the first send until all messages are handled. */
function cpuMsPerMessage(count: number): Promise<number> {
  return withPostgres(async (store, directory) => {
    const home = mkdtempSync(join(directory, 'home-'));
    const app = await fleet({
      name: 'shop',
      agents: [agent('ship', { inputs: [Order] }, () => {})],
    }).open({ home, store });
    const transaction = new pg.Client(store);
    try {
      await transaction.connect();
      const start = process.cpuUsage();
      await transaction.query('BEGIN');
      for (let n = 0; n < count; n++) await app.send(Order, { n }, { transaction });
      await transaction.query('COMMIT');
      await app.settled();
      const { user, system } = process.cpuUsage(start);
      const { done } = (await app.status()).agents[0]!;
      if (done !== count) throw new Error(`${done} of ${count} messages were handled`);
      return (user + system) / 1000 / count;
    } finally {
      await transaction.end();
      await app.close();
    }
  });
}
