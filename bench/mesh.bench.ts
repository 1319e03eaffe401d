/**
 * An embedded fleet with 30,000 joined members that do no work, all in one process. There is no
 * baseline, so the timings are reported without a target.
 */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import {
  agent,
  Broadcast,
  defineContract,
  fleet,
  joinMesh,
  type RunningFleet,
  Type,
} from '../src/entry/index.ts';
import type { Measurement } from '../tools/bench/measurement.ts';

const MEMBERS = 30_000;
const WARM_UP_ROUNDS = 2;
const ROUNDS = 20;
const TEXT = 'market closed early today';

export default async function meshBench(): Promise<readonly Measurement[]> {
  const home = mkdtempSync(join(tmpdir(), 'skein-bench-mesh-'));
  const desk = agent('desk', { offers: [defineContract('ping', Type.Null())] }, () => null);
  const app = await fleet({ name: 'bench', agents: [desk] }).open({ home, onEvent() {} });
  try {
    const members = Array.from({ length: MEMBERS }, (_, i) => `member-${i}`);
    const joined = await joinMesh({
      home,
      members,
      offers: [Broadcast],
      answer: () => true,
      actions: [Broadcast],
      commit() {},
    });
    try {
      return await measureRounds(app);
    } finally {
      await joined.leave();
    }
  } finally {
    await app.close();
    rmSync(home, { recursive: true, force: true });
  }
}

async function measureRounds({
  mesh,
}: Pick<RunningFleet, 'mesh'>): Promise<readonly Measurement[]> {
  const durations: number[] = [];
  const cpuTimes: number[] = [];
  const onTime: number[] = [];
  for (let round = -WARM_UP_ROUNDS; round < ROUNDS; round++) {
    const startedAt = performance.now();
    const cpuBefore = process.cpuUsage();
    const { acknowledged } = await mesh.broadcast(TEXT);
    const durationMs = performance.now() - startedAt;
    const { user, system } = process.cpuUsage(cpuBefore);
    if (acknowledged !== MEMBERS) {
      throw new Error(`only ${acknowledged} of ${MEMBERS} members acknowledged`);
    }

    const { counts } = await mesh.act(
      Broadcast,
      { text: TEXT, from: 'bench' },
      { outcomes: 'exceptions' },
    );
    if (round < 0) continue;
    durations.push(durationMs);
    cpuTimes.push((user + system) / 1000);
    onTime.push((100 * counts.insideWindow) / MEMBERS);
  }
  return [
    {
      name: 'Broadcast to 30,000 members, until all have acknowledged',
      unit: 'ms',
      samples: durations,
    },
    { name: 'CPU time of that broadcast, all threads', unit: 'ms', samples: cpuTimes },
    {
      name: 'Members that commit an action inside the window',
      unit: '%',
      better: 'higher',
      samples: onTime,
    },
  ];
}
