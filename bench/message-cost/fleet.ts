/**
 * The pipeline of the `peers` benchmark, with an agent that reports what its process has allocated
 * and sent to the store.
 */
import { GCProfiler, getHeapStatistics } from 'node:v8';
import { Worker } from 'node:worker_threads';
import type * as Skein from '../../src/entry/fleet.ts';
import type { ToCommitThread } from '../../src/runtime/embedded/store/messages.ts';
import { pipeline } from '../peers/fleet.ts';

const { agent, defineContract, fleet, Type } = (await import(
  new URL('../../dist/entry/fleet.js', import.meta.url).href
)) as typeof Skein;

export interface Totals {
  readonly allocatedBytes: number;
  readonly transactions: number;
  /** The sequence number of the host's last commit. */
  readonly lastCommit: number;
}

let transactions = 0;
let lastCommit = 0;
// oxlint-disable-next-line typescript/unbound-method -- it is called with its worker
const { postMessage } = Worker.prototype;
Worker.prototype.postMessage = function (this: Worker, message: ToCommitThread, transfer) {
  if (message.kind === 'commit') {
    transactions += 1;
    lastCommit = message.last;
  }
  postMessage.call(this, message, transfer);
};

const profiler = new GCProfiler();
let collectedBytes = 0;
profiler.start();

function readTotals(): Totals {
  const heapBytes = getHeapStatistics().used_heap_size;
  for (const { beforeGC, afterGC } of profiler.stop().statistics) {
    collectedBytes += beforeGC.heapStatistics.usedHeapSize - afterGC.heapStatistics.usedHeapSize;
  }
  profiler.start();
  return { allocatedBytes: collectedBytes + heapBytes, transactions, lastCommit };
}

export const ReadTotals = defineContract('totals', Type.Object({}), { result: Type.Unknown() });

export default fleet({
  name: 'bench',
  agents: [pipeline, agent('probe', { offers: [ReadTotals] }, readTotals)],
});
