/**
 * One phase of the schedules benchmark in a process of its own: `set COUNT AT`, or `tick COUNT`,
 * which waits until that many ticks are in the file `ticks`, or `idle`. Prints its figure in
 * milliseconds.
 */
import { appendFileSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import type * as Skein from '../../src/entry/index.ts';

const IN_FLIGHT = 256;
const WARM_UP_MS = 15_000;
const IDLE_MS = 30_000;

const { agent, defineContract, fleet, Type } = (await import(
  new URL('../../dist/entry/index.js', import.meta.url).href
)) as typeof Skein;
const [home, phase, count, at] = process.argv.slice(2) as [string, string, string?, string?];
const file = join(home, 'ticks');
const Due = defineContract('due', Type.Integer());
const recorder = agent('recorder', { inputs: [Due], concurrency: IN_FLIGHT }, (n) =>
  appendFileSync(file, `${n}\n`),
);
const app = await fleet({ name: 'schedules', agents: [recorder] }).open({ home });

async function setAll(): Promise<void> {
  // Once a day, at the second `at`.
  const time = new Date(Number(at));
  const cron = `${time.getUTCSeconds()} ${time.getUTCMinutes()} ${time.getUTCHours()} * * *`;
  let next = 0;
  const lane = async (): Promise<void> => {
    for (let n = next++; n < Number(count); n = next++) {
      await app.forUser(`user-${n}`).setSchedule({ name: 'daily', cron, contract: Due, data: n });
    }
  };
  await Promise.all(Array.from({ length: IN_FLIGHT }, lane));
}

async function awaitTicks(): Promise<void> {
  while (readFileSync(file, { encoding: 'utf8', flag: 'a+' }).split('\n').length <= Number(count)) {
    await sleep(100);
  }
}

let figure = performance.now();
if (phase === 'idle') {
  await sleep(WARM_UP_MS);
  const before = process.cpuUsage();
  await sleep(IDLE_MS);
  const { user, system } = process.cpuUsage(before);
  figure = (user + system) / 1000;
} else {
  await (phase === 'set' ? setAll() : awaitTicks());
  figure = performance.now() - figure;
}
await app.drain();
process.stdout.write(String(figure));
