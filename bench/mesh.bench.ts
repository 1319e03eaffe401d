/**
 * A live mesh in one process: 30,000 agents that do no work, in two worker threads, with authenticated frames and real timers.
 * There is no baseline, so the timings are reported without a target.
 */
import { setTimeout as after } from 'node:timers/promises';
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { openMesh } from '../src/entry/index.ts';
import type { Measurement } from '../tools/bench/measurement.ts';

const AGENTS = 32_143; // 14 of 15 are no people
const INVITED = 30_000;
const ROUNDS = 60;
const THROUGHPUT_ROUNDS = 5;
const MESSAGES = 200_000;
/** After the operations that measure a new mesh: what they held is let go when their last word has come. */
const IDLE_MS = 2_000;
const SWEPT_MS = 100;
const PAYLOAD = 'market closed early today';

setFlagsFromString('--expose-gc');
const collect = runInNewContext('gc') as () => void;

/** Collections leave the sweeping of buffers to other threads, and what ends with a promise to the next turn: until nothing more goes. */
async function heldBytes(): Promise<number> {
  for (let before = Infinity; ;) {
    collect();
    await after(SWEPT_MS);
    const { heapUsed, arrayBuffers } = process.memoryUsage();
    const held = heapUsed + arrayBuffers;
    if (held > 0.99 * before) return held;
    before = held;
  }
}

/** In a function of its own, or the mesh is held for ever. */
async function heldBytesWithAgents(agents: number): Promise<number> {
  const mesh = await openMesh({ agents });
  await after(IDLE_MS);
  const held = await heldBytes();
  await mesh.close();
  return held;
}

/** Without what a mesh costs whatever its size, such as columns as long as it may grow. */
async function bytesOfAgent(): Promise<number> {
  const small = await heldBytesWithAgents(300);
  return Math.max(0, ((await heldBytesWithAgents(AGENTS)) - small) / AGENTS);
}

function cpuSeconds(since: NodeJS.CpuUsage): number {
  const { user, system } = process.cpuUsage(since);
  return (user + system) / 1e6;
}

export default async function meshBench(): Promise<readonly Measurement[]> {
  const timings = await measureOperations();
  // Last, because forced garbage collection slows down what follows it.
  return [
    ...timings,
    { name: 'Memory per idle agent, at the root', unit: 'B', samples: [await bytesOfAgent()], target: { value: 1024 } },
  ];
}

async function measureOperations(): Promise<readonly Measurement[]> {
  const mesh = await openMesh({ agents: AGENTS });
  const rounds: { readonly ms: number; readonly cpu: number; readonly onTime: number }[] = [];
  await mesh.figures();
  for (let round = 0; round < ROUNDS; round++) {
    const since = process.cpuUsage();
    const { result, picture } = await mesh.everybody(PAYLOAD);
    const onTime = (100 * (picture?.inWindow ?? 0)) / (picture?.invited ?? INVITED);
    rounds.push({ ms: result.took_ms, cpu: cpuSeconds(since) * 1000, onTime });
  }
  const throughput: number[] = [];
  for (let round = 0; round < THROUGHPUT_ROUNDS; round++) throughput.push((await mesh.traffic('answers', MESSAGES)).perSecond);
  await mesh.close();
  return [
    { name: 'Broadcast to 30,000 agents, until all have acknowledged', unit: 'ms', samples: rounds.map(({ ms }) => ms) },
    { name: 'CPU time of that broadcast, all threads', unit: 'ms', samples: rounds.map(({ cpu }) => cpu) },
    { name: 'Agents that commit inside the window', unit: '%', better: 'higher', samples: rounds.map(({ onTime }) => onTime) },
    { name: 'Authenticated messages from agents', unit: 'messages/s', better: 'higher', samples: throughput },
  ];
}
