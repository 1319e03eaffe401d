import { expect, it } from 'vitest';
import { AgentQueue } from './agent-queue.ts';
import type { FlowAgent } from '../plan.ts';

const agent = { name: 'a', concurrency: 3, timeoutMs: 1_000, retry: { triesMax: 1 } } as FlowAgent;
const createQueue = (lanes: readonly string[]): AgentQueue => {
  const made = new AgentQueue(agent);
  for (const [n, lane] of lanes.entries()) made.add(`${n}`, lane, 'waiting', 0);
  return made;
};
const startReady = (of: AgentQueue, now: number): string[] => {
  const keys: string[] = [];
  for (let key = of.begin(now, false); key !== null; key = of.begin(now, false)) keys.push(key);
  return keys;
};

it('runs one message per ordering key, up to the concurrency limit', () => {
  const made = createQueue(['x', 'x', 'y', 'z', 'w']);
  expect(startReady(made, 0)).toEqual(['0', '2', '3']);
  made.end('0', 'worked', 1);
  made.remove('x');
  expect(startReady(made, 1)).toEqual(['4']); // it waited longer than the second of x
  made.end('2', 'worked', 1);
  made.remove('y');
  expect(startReady(made, 1)).toEqual(['1']);
  expect(made.running).toBe(3);
  expect(made.size).toBe(3);
});

it('a halted agent retries one message at a time with backoff, and starts the others once one succeeds', () => {
  const made = createQueue(['x', 'y', 'z']);
  const looks: number[] = [];
  for (const key of startReady(made, 0)) {
    made.end(key, 'halted', 1);
    made.requeue(key);
  }
  for (let now = 2; now < 20_000; now++) {
    const [key, ...more] = startReady(made, now);
    if (key === undefined) continue;
    looks.push(now);
    expect(more).toEqual([]);
    made.end(key, 'halted', now);
    made.requeue(key);
  }
  expect(looks).toEqual([501, 1_501, 3_501, 7_501, 12_501, 17_501]);
  const [key] = startReady(made, 30_000);
  made.end(key!, 'worked', 30_001);
  expect(startReady(made, 30_001)).toHaveLength(2);
});

it("a new agent version starts messages at once, although the previous version's failures opened the circuit breaker", () => {
  const made = createQueue(Array.from({ length: 20 }, (_, n) => `${n}`));
  for (let n = 0; n < 10; n++) made.end(made.begin(n, false)!, 'failed', n);
  expect(made.begin(10, false)).toBeNull();
  expect(made.wakesAt(10)).toBe(1_009);
  made.onVersionChange(11);
  expect(made.wakesAt(11)).toBe(0);
  expect(startReady(made, 11)).toEqual(['10', '11', '12']);
});

it.each([
  ['worked', 3],
  ['unclear', 1],
  ['halted', 1],
  ['failed', 0],
] as const)(
  "when the circuit breaker's trial message ends as %s, %i messages start without waiting for the trial's timeout",
  (how, count) => {
    const made = createQueue(Array.from({ length: 20 }, (_, n) => `${n}`));
    for (let n = 0; n < 10; n++) made.end(made.begin(0, false)!, 'failed', 0);
    expect(startReady(made, 1_000)).toEqual(['19']);
    made.end('19', how, 1_001);
    expect(startReady(made, 1_501)).toHaveLength(count);
  },
);
