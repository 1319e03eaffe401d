/**
 * Alert rules, from what happens to a host until somebody is told: every number is one that the
 * host measured itself. That of agents over their limits is in
 * test/features/runs/pains/pains.test.ts, that of a halt which is not acknowledged in
 * test/chaos/halt.test.ts.
 */
import { join } from 'node:path';
import { setTimeout as after } from 'node:timers/promises';
import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { openHost } from '../../../src/platform/open-host.ts';
import { HostAlerts } from '../../../src/platform/host-alerts.ts';
import { type Alert, ALERT_INTERVAL } from '../../../src/core/governance/index.ts';
import { FLOOD } from '../../../src/core/host/index.ts';
import type { Id } from '../../../src/core/kernel/index.ts';
import type { Actor } from '../../../src/core/ports/index.ts';
import { type Contract, makeEnvelope } from '../../../src/core/protocol/index.ts';
import { formatPrometheus, Metrics, readLedger } from '../../../src/runtime/embedded/index.ts';
import { Note, Say } from '../../runtime/bus/terms.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import { Go, Order, type SmallHost, SmallWorld } from '../host/world.ts';

const A = 'aaaaaaaaaaaa';
const data = { to: A, account: 'order/1', n: 1 };
let world: SmallWorld;
let host: SmallHost;
let metrics: Metrics;
let watch: HostAlerts;
let told: Alert[];
let turnMs: number;

beforeEach(() => {
  vi.useFakeTimers({ toFake: ['setInterval', 'clearInterval'] });
  [world, metrics, told, turnMs] = [new SmallWorld(), new Metrics(), [], 0];
  const schedule = (turn: () => void): void => world.after(turnMs, turn);
  host = world.host(A, { telemetry: metrics, flood: FLOOD, schedule });
  world.pass(20);
  watch = new HostAlerts({
    metrics,
    contracts: [Order],
    silent: () => 0,
    isAway: () => world.isAway,
    say: (alert) => void told.push(alert),
  });
});
afterEach(() => {
  watch.close();
  vi.useRealTimers();
});

const interval = (): string[] => {
  const before = told.length;
  world.pass(100);
  vi.advanceTimersByTime(ALERT_INTERVAL);
  return told.slice(before).map(({ rule, state }) => `${rule} ${state}`);
};
const orders = (count: number, over = {}): void => {
  for (let n = 0; n < count; n++) host.host!.deliver(world.say(host, Order, data, over));
};

it('fires the latency SLO alert after three slow intervals and resolves it on recovery', () => {
  const said = [30, 30, 30, 30, 0].map((late) => {
    turnMs = late;
    orders(20);
    return interval();
  });
  expect(said).toEqual([
    [],
    [],
    ['message-slo-missed firing'],
    [],
    ['message-slo-missed resolved'],
  ]);
  expect(told[0]!.detail).toMatch(/test\.intent\.order\.v1.* is 3\d ms, above the target of 10 ms/);
});

it('fires an alert during a sustained bus outage and resolves it on reconnection', () => {
  const said = [true, false, true, true, false].map((isAway) => {
    world.isAway = isAway;
    return interval();
  });
  expect(said).toEqual([[], [], [], ['hosts-unreachable firing'], ['hosts-unreachable resolved']]);
});

it.each([0, 2500, 5000, 7500])(
  'fires an alert for a halt acknowledgement that is overdue for only 5 s, starting %i ms into an alert interval',
  (offsetMs) => {
    let silent = 0;
    watch.close();
    watch = new HostAlerts({
      metrics: new Metrics(),
      contracts: [],
      silent: () => silent,
      isAway: () => false,
      say: (alert) => void told.push(alert),
    });
    vi.advanceTimersByTime(offsetMs);
    silent = 1;
    vi.advanceTimersByTime(5000);
    expect(watch.firing).toMatchObject([{ rule: 'halt-not-acknowledged' }]);
    silent = 0;
    vi.advanceTimersByTime(ALERT_INTERVAL);
    expect(told.map(({ state }) => state)).toEqual(['firing', 'resolved']);
  },
);

it('fires alerts for a failing actor and for dead letters', () => {
  host.react = () => {
    throw new Error('it cannot bear this');
  };
  for (let n = 0; n < 5; n++) {
    const said = world.say(host, Order, data);
    for (let again = 0; again < 2; again++) {
      host.host!.deliver(said);
      world.pass(20);
    }
  }
  expect(interval()).toEqual(['dead-letters firing', 'room-failed firing']);
  expect(host.letters()).toHaveLength(5);
});

it('reports how many messages were shed under overload, while control messages get through', () => {
  host.react = (_, out) => out.answer(null);
  orders(3 * FLOOD.messagesMin, { priority: 3 });
  const control = host.tell(world.say(host, Go, data, { priority: 0 }));
  const shed = metrics.sums()['skein_host_shed_messages_total']!;
  expect(shed).toBe(2 * FLOOD.messagesMin);
  expect(formatPrometheus(metrics.read())).toContain(`skein_host_shed_messages_total ${shed}\n`);
  expect(interval()).toEqual(['flood firing']);
  expect(told[0]!.detail).toContain(`${shed} low-priority messages were shed`);
  expect(control.refusal).toBeNull();
  expect(interval()).toEqual(['flood resolved']);
});

it('a real host raises overload, dead-letter and latency alerts by default', async () => {
  let [heard, slowMs] = [0, 0];
  const handle: Actor['handle'] = (input) => {
    heard += 1;
    if (input.kind === 'message' && input.envelope.subject === 'bad') {
      throw new Error('it cannot bear this');
    }
    for (const until = performance.now() + slowMs; performance.now() < until;);
  };
  const contracts: readonly Contract[] = [Say, Note];
  const actor: Actor = {
    name: 'notes',
    recordVersion: 1,
    contracts,
    load() {},
    handle,
    query: () => null,
  };
  const counted = new Metrics();
  const said: string[] = [];
  const onAlert = ({ rule, labels, state }: Alert): void =>
    void said.push(`${rule}${labels} ${state}`);
  const home = temporaryDirectory('alerts');
  const real = await openHost({
    realm: 'r',
    name: 'a',
    home,
    peers: 'none',
    rooms: [() => actor],
    telemetry: counted,
    onAlert,
  });
  const nextAlerts = (): string[] => {
    vi.advanceTimersByTime(ALERT_INTERVAL);
    return said.splice(0);
  };
  const spoken = {
    id: 'f'.repeat(32) as Id,
    source: 'agent:r/loud',
    subject: '',
    audience: real.address,
  };
  const bulk = makeEnvelope(
    Say,
    { n: 1, text: 'me' },
    { ...spoken, time: Date.now(), priority: 3 },
  );
  for (let n = 0; n < 10 * FLOOD.messagesMin; n++) real.deliver(bulk);
  await real.say(Note, { n: 1 }, { priority: 0 });
  expect(heard).toBeGreaterThan(0);
  const shed = /^skein_host_shed_messages_total (\d+)$/m.exec(formatPrometheus(counted.read()));
  expect(Number(shed?.[1])).toBeGreaterThan(FLOOD.messagesMin);
  expect(nextAlerts()).toContain('flood firing');
  expect(real.alerts.map(({ rule }) => rule)).toContain('flood');

  for (let n = 0; n < 12; n++) {
    const id = String(n >> 1).repeat(32) as Id; // each twice: what fails a second time is given up
    const bad = makeEnvelope(
      Note,
      { n },
      { ...spoken, id, time: Date.now(), subject: 'bad', priority: 0 },
    );
    const { promise, resolve } = Promise.withResolvers<unknown>();
    while (!real.deliver(bad, resolve).ok) await after(2); // its actors are being loaded again
    await promise;
  }
  expect(nextAlerts()).toEqual(
    expect.arrayContaining(['flood resolved', 'dead-letters firing', 'room-failed firing']),
  );

  slowMs = 3 * Note.p95;
  const late = `message-slo-missed{contract="${Note.type}"} firing`;
  const slow: boolean[] = [];
  for (let n = 0; n < 3; n++) {
    await real.say(Note, { n }, { priority: 0 });
    slow.push(nextAlerts().includes(late));
  }
  expect(slow).toContain(true); // what came before may have been slow, too
  await real.say(Note, { n: 9 }, { priority: 0 });
  await real.close();
  const page = readLedger(join(home, 'hosts', real.address.slice(-12), 'store.db'), 1000);
  expect(JSON.stringify(page)).toContain('"alert":"dead-letters"');
});
