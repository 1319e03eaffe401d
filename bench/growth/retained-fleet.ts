/**
 * A fleet with a retention, in a process of its own. It handles COUNT messages, and then sets its
 * clock ahead until their keys, results and history have expired. With a count of 0 it only opens.
 * Prints its memory as JSON.
 */
import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { DatabaseSync } from 'node:sqlite';
import { setTimeout as sleep } from 'node:timers/promises';
import type * as Skein from '../../src/entry/index.ts';

export interface RetainedMemory {
  readonly rssMb: number;
  /** The heap and buffers that a garbage collection leaves. */
  readonly liveMb: number;
}

const IN_FLIGHT = 256;
const USER_EVERY = 20;
/** Longer than keys and results are kept by default, with the delay of their sweep. */
const EXPIRED_MS = 2 * 24 * 3_600_000;
/** A few entries always remain, because each pruning writes some. */
const LEFT_MAX = 40;
const EXPIRY_MS_MAX = 3_600_000;

const home = process.argv[2]!;
const count = Number(process.argv[3]);
const realNow = Date.now;
let aheadMs = count === 0 ? EXPIRED_MS : 0;
Date.now = () => realNow() + aheadMs;

const { agent, defineContract, fleet, Type } = (await import(
  new URL('../../dist/entry/index.js', import.meta.url).href
)) as typeof Skein;
const schema = Type.Object({ n: Type.Integer(), text: Type.String() });
const Work = defineContract('work', schema);
const Visit = defineContract('visit', schema, { user: 'n', orderingKey: 'n' });
const agents = [
  agent('work', { inputs: [Work], concurrency: IN_FLIGHT }, ({ n }, ctx) =>
    ctx.step('double', () => 2 * n),
  ),
  agent('visit', { inputs: [Visit], concurrency: IN_FLIGHT, state: '' }, ({ text }, ctx) =>
    ctx.setState(text),
  ),
];
const app = await fleet({
  name: 'growth',
  agents,
  retention: { maxAgeMs: 1000, idleStateMs: 1000 },
}).open({ home });

let next = 0;
const lane = async (): Promise<void> => {
  while (next < count) {
    const n = next++;
    await app.send(
      n % USER_EVERY === 0 ? Visit : Work,
      { n, text: `order ${n} `.padEnd(100, 'of some ordinary words ') },
      `item-${n}`,
    );
  }
};
await Promise.all(Array.from({ length: IN_FLIGHT }, lane));
await app.settled();
aheadMs = EXPIRED_MS;
const hasExpired = (): boolean => count === 0 || leftRows() <= LEFT_MAX;
for (const deadline = performance.now() + EXPIRY_MS_MAX; !hasExpired(); await sleep(1000)) {
  if (performance.now() > deadline) throw new Error(`${leftRows()} rows have not expired`);
}
gc!();
const { rss, heapUsed, arrayBuffers } = process.memoryUsage();
await app.close();
process.stdout.write(
  JSON.stringify({
    rssMb: rss / 1e6,
    liveMb: (heapUsed + arrayBuffers) / 1e6,
  } satisfies RetainedMemory),
);

/**
 * Counts the records about messages, users and keys, the ledger entries that are not pruned, and
 * the journal's kilobytes.
 */
function leftRows(): number {
  const query = `SELECT (SELECT count(*) FROM record WHERE "table" IN ('seen', 'result', 'state', 'user'))
    + (SELECT total(live) FROM archive WHERE kind = 0) + (SELECT total(count) FROM segment)
    + (SELECT total(bytes) / 1000 FROM archive WHERE kind > 0) + (SELECT total(length(inputs) + length(writes)) / 1000 FROM journal)
    + (SELECT count(*) * 1000 FROM pruning WHERE done = 0) AS rows`;
  return readdirSync(join(home, 'hosts')).reduce((sum, id) => {
    using database = new DatabaseSync(join(home, 'hosts', id, 'store.db'), {
      readOnly: true,
      timeout: 5000,
    });
    return sum + Number(database.prepare(query).get()!['rows']);
  }, 0);
}
