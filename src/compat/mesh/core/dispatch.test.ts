import { expect, test } from 'vitest';
import { mesh } from '../../../core/contracts/index.ts';
import { base64 } from '../../../core/kernel/index.ts';
import type { Effects } from '../../../core/ports/index.ts';
import { Coordinator } from './coordinator.ts';
import { MeshPlacement } from './placement.ts';

const HOST = 'host:mesh/1';
const STEP = 'operation/o#0';
const ORDER: mesh.Instruct = {
  operation: 'o#0',
  epoch: 0,
  target: 20_500,
  window_ms: 50,
  tau: 970,
  weight: 0,
  tokens: 0,
  verb: 'act',
  payload: null,
  where: {},
  priority: 1,
};

test('an operation still reports all agents as ready if a late commit arrives while latency estimates are updated', () => {
  const shape = { sectors: 2, clustersPerSector: 1, agentsPerCluster: 5 };
  const places = new MeshPlacement({ shape, classCounts: [10, 0, 0, 0, 0, 0], root: HOST, regions: [HOST], hosts: [HOST] });
  const coordinator = new Coordinator(places, 0, () => false);
  const tallies: mesh.Tally[] = [];
  const timers = new Map<string, number | null>();
  const nothing = (): void => {};
  const out: Effects = {
    put: nothing,
    perform: nothing,
    cancel: nothing,
    audit: nothing,
    bury: nothing,
    measure: nothing,
    answer: nothing,
    timer: (key, at) => void timers.set(key, at),
    send: ({ contract, data }) => void (contract.type === mesh.TallyEvent.type && tallies.push(data as unknown as mesh.Tally)),
  };
  const everybody = Array.from({ length: 10 }, (_, agent) => agent);
  const beat = { host: 0, sequence: 1, at: 20_000, beat_at: 20_000, beat_heard: 20_000, agents: 10, wake_late_us: 0 };
  const rows = { alive: base64(Uint8Array.of(0xff, 0x03)), index: [], depth: [], age_ms: [], context: [] };
  coordinator.hostState({ ...beat, ...rows }, HOST, 20_000, out);
  const committed = (agents: readonly number[], now: number): void => {
    const data = { operation: 'o#0', epoch: 0, agents: [...agents], off_us: agents.map(() => 100) };
    coordinator.committed(data, HOST, now, out);
  };

  coordinator.instruct(ORDER, HOST, 20_000, out);
  const zeros = everybody.map(() => 0);
  const ready = {
    operation: 'o#0',
    epoch: 0,
    agents: everybody,
    forward_us: zeros,
    bound_us: 0,
    wait_us: zeros,
    service_us: zeros,
  };
  coordinator.prepared(ready, HOST, 20_010, out);
  committed(everybody.slice(1), 20_501);
  let [now, late] = [20_501, 0];
  for (let due = timers.get(STEP); due !== null && due !== undefined; due = timers.get(STEP)) {
    now = Math.max(now + 1, due);
    // Said by a host that was busy for four seconds: the step before this one began to learn.
    if (now > 24_500 && (late += 1) === 2) committed([0], now);
    coordinator.timer(STEP, { now } as never, out);
  }
  expect(tallies.at(-1)).toMatchObject({ invited: 10, ready: 10 });
  expect(tallies.every(({ invited }) => invited === 10)).toBe(true);
});
