import { expect, it, onTestFinished, vi } from 'vitest';
import type { Id, Priority } from '../../../core/kernel/index.ts';
import type { Envelope } from '../../../core/protocol/index.ts';
import { inProcessBus } from './in-process-bus.ts';

const turn = (): Promise<void> => new Promise((resolve) => setImmediate(resolve));

function message(sequence: number, priority: Priority = 2): Envelope {
  // The bus reads the audience, the priority and the life time; the rest is the host's.
  return {
    id: String(sequence) as Id,
    audience: 'a',
    place: null,
    type: 'work.event.done.v1',
    priority,
    sequence,
    time: 0,
    ttl: 1000,
  } as Envelope;
}

it('refuses a second receiver for an address', () => {
  const bus = inProcessBus({ now: () => 0, onUndelivered: () => expect.unreachable() });
  bus.attach('a', () => true);
  expect(() => bus.attach('a', () => true)).toThrow(/already has a receiver/);
});

it('delivers at most 256 messages per recipient in a turn, so that timers and I/O are not starved', async () => {
  const bus = inProcessBus({ now: () => 0, onUndelivered: () => expect.unreachable() });
  let got = 0;
  bus.attach('a', () => (got += 1) > 0);
  for (let n = 0; n < 1000; n++) bus.send(message(n));
  await turn();
  expect(got).toBe(256);
  for (let n = 0; n < 4; n++) await turn();
  expect(got).toBe(1000);
});

it('reports an expired undelivered message within a second, even if it is queued behind a long-lived one or was resent', () => {
  vi.useFakeTimers({ now: 0 });
  onTestFinished(() => void vi.useRealTimers());
  const told: number[] = [];
  const bus = inProcessBus({
    now: Date.now,
    onUndelivered() {
      if (told.push(Date.now()) === 1) bus.send({ ...message(3), time: Date.now() });
    },
  });
  bus.send({ ...message(1), ttl: 600_000 });
  bus.send(message(2));
  vi.advanceTimersByTime(120_000);
  expect(told).toEqual([4000, 8000]); // a life of one second, and two for the skew
});
