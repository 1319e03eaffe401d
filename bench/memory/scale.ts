/**
 * One phase of the memory scale benchmark in a process of its own: `fill FROM TO` or `open`. Prints
 * its figures as JSON.
 */
import type * as Skein from '../../src/entry/index.ts';
import { sentence } from './sentences.ts';

export interface PhaseResult {
  /** CPU time of all threads. */
  readonly openMs: number;
  readonly learnMs: number;
  /** After opening, one recall, one `get` and the learning. */
  readonly rssMb: number;
  readonly textBytes: number;
}

const IN_FLIGHT = 100;

const { openMemory } = (await import(
  new URL('../../dist/entry/index.js', import.meta.url).href
)) as typeof Skein;
const [home, phase, ...numbers] = process.argv.slice(2) as [string, string, ...string[]];
const cpuMs = (): number => (process.cpuUsage().user + process.cpuUsage().system) / 1000;

const began = cpuMs();
const memory = await openMemory({ home });
const openMs = cpuMs() - began;
if (phase === 'open') {
  const { found } = await memory.recall({ text: sentence(0) });
  if (memory.get(found[0]?.id ?? '')?.text !== sentence(0)) {
    throw new Error('recall did not find the first memory');
  }
}
const [from = 1, to = 2] = numbers.map(Number);
let next = from;
let textBytes = 0;
const lane = async (): Promise<void> => {
  while (next < to) {
    const text = sentence(next++);
    textBytes += Buffer.byteLength(text);
    await memory.learn({ text });
  }
};
const learning = cpuMs();
await Promise.all(Array.from({ length: IN_FLIGHT }, lane));
const result: PhaseResult = {
  openMs,
  learnMs: cpuMs() - learning,
  rssMb: process.memoryUsage.rss() / 1e6,
  textBytes,
};
await memory.close();
process.stdout.write(JSON.stringify(result));
