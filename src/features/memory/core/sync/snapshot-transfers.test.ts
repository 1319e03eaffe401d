import { describe, expect, it } from 'vitest';
import { MemoryNet } from '../../../../../test/fixtures/memory-net.ts';
import { memory } from '../../../../core/contracts/index.ts';

const SCOPE = 'agent/ann';
const CUTS_AT_ONCE = { retention: -86_400_000 };

const count = (host) => host.engrams().length;
const transfers = (host) => host.room.query({ ask: 'transfers' });
const storedParts = (host) =>
  [...host.records.values()].filter(({ table }) => table === 'snapshot').length;
const partsSent = (net) => net.wire.filter(({ text }) => text.includes('"of":')).length;
const logBytes = (host) =>
  [...host.records.values()]
    .flatMap(({ table, text }) =>
      table === 'log' ? Buffer.from(text, 'base64').toString('latin1') : [],
    )
    .join();

function introduce(net, numbers) {
  const replicas = numbers.map((n) => net.replica(n));
  for (const n of numbers) {
    net.hosts[n].say(net.hosts[n].address, memory.ReplicateIntent, { scope: SCOPE, replicas });
  }
}

/** Writes enough for the host to compact, and returns the id of the one memory that this adds. */
function age(net, n) {
  const host = net.hosts[n];
  const { id } = host.say('ann', memory.LearnIntent, { text: 'count 0' });
  for (let i = 1; i < 1030; i++) host.say('ann', memory.ReviseIntent, { id, text: `count ${i}` });
  net.run(1000);
  expect(host.measured.get('skein_memory_cut_operations_total')).toBeGreaterThan(1000);
  return id;
}

/**
 * Host 0 has a snapshot of several parts, of which host 1 has received three when the line is cut.
 */
function interrupted() {
  const net = new MemoryNet(2, CUTS_AT_ONCE);
  const pages = Array.from({ length: 30 }, (_, i) =>
    net.hosts[0].say('ann', memory.LearnIntent, { text: `page ${i} ${'x'.repeat(15_000)}` }),
  );
  age(net, 0);
  introduce(net, [0, 1]);
  for (let left = 1000; left > 0 && storedParts(net.hosts[1]) < 3; left--) net.run(1);
  net.cut.add('0-1');
  expect(transfers(net.hosts[1])).toMatchObject([
    { phase: 'receiving', scope: SCOPE, bytes: 3 * 65_536 },
  ]);
  net.run(10);
  return { net, pages };
}

describe('replicas that compacted before their first sync', () => {
  it('merge in both directions, despite lost and duplicated messages', () => {
    const net = new MemoryNet(3, { ...CUTS_AT_ONCE, syncEvery: 2000 });
    const ids = [0, 1, 2].map((n) => age(net, n));
    net.faults = { loss: 0.15, doubled: 0.1, delayMsMax: 30 };
    introduce(net, [0, 1, 2]);
    net.run(120_000);
    for (const [n, host] of net.hosts.entries()) {
      net.restart(n);
      expect(ids.map((id) => host.engram(id)?.text)).toEqual(ids.map(() => 'count 1029'));
      expect(count(host)).toBe(3);
    }
  });

  it('take over erasures, retractions and resolutions that the other one has compacted', () => {
    const conflicts = { value: 'fork', belief: 'fork', episodic: 'merge', skill: 'newest' };
    const net = new MemoryNet(2, { ...CUTS_AT_ONCE, conflicts });
    const [a, b] = net.hosts;
    introduce(net, [0, 1]);
    const [secret, wrong, port] = ['a secret', 'a mistake', 'port 80'].map(
      (text) => a.say('ann', memory.LearnIntent, { text }).id,
    );
    net.run(1000);
    for (const n of [0, 1]) {
      net.hosts[n].say('ann', memory.ReviseIntent, { id: port, text: `port 8${n + 1}` });
    }
    net.run(1000);
    for (const n of [0, 1]) introduce(net, [n]);
    a.say('ann', memory.EraseIntent, { id: secret });
    a.say('ann', memory.RetractIntent, { id: wrong });
    a.say('ann', memory.ResolveIntent, {
      conflict: b.conflicts()[0].id,
      verdict: { text: 'port 83' },
    });
    for (const n of [0, 1]) age(net, n);
    expect(logBytes(b)).toContain('a secret');
    introduce(net, [0, 1]);
    net.run(5000);
    for (const host of net.hosts) {
      const texts = host.engrams().map(({ text }) => text);
      expect(texts.toSorted()).toEqual(['count 1029', 'count 1029', 'port 83']);
      expect(logBytes(host)).not.toContain('a secret');
      expect(host.conflicts()).toEqual([]);
      expect(transfers(host)).toEqual([]);
      expect(host.room.query({ ask: 'troubles' })).toEqual([]);
      expect([...host.records.values()].some(({ table }) => table === memory.ERASED_TABLE)).toBe(
        true,
      );
    }
  });
});

describe('an interrupted snapshot', () => {
  it('resumes after both hosts have restarted', () => {
    const { net } = interrupted();
    for (const n of [0, 1]) net.restart(n);
    const before = partsSent(net);
    net.cut.clear();
    net.run(5000);
    expect(count(net.hosts[1])).toBe(31);
    expect(storedParts(net.hosts[1])).toBe(0);
    expect(partsSent(net) - before).toBe(Math.ceil((30 * 15_100) / 65_536) - 3);
  });

  it('starts again if the sender has erased something that the stored parts hold', () => {
    const { net, pages } = interrupted();
    for (const n of [0, 1]) net.restart(n);
    for (const { id } of pages.slice(0, 20)) net.hosts[0].say('ann', memory.EraseIntent, { id });
    net.cut.clear();
    net.run(5000);
    expect(count(net.hosts[1])).toBe(11);
    expect(storedParts(net.hosts[1])).toBe(0);
    expect(logBytes(net.hosts[1])).not.toContain('page 1 ');
  });
});

describe('a snapshot beyond the quota', () => {
  it('is refused with a problem report that names the quota', () => {
    const net = new MemoryNet(2, (n) => ({
      ...CUTS_AT_ONCE,
      ...(n === 1 ? { quota: { operations: 10, bytes: 1000 } } : {}),
    }));
    for (let i = 0; i < 10; i++) {
      net.hosts[0].say('ann', memory.LearnIntent, { text: `${i}`.repeat(15_000) });
    }
    age(net, 0);
    introduce(net, [0, 1]);
    net.run(1000);
    const troubles = net.hosts[1].room.query({ ask: 'troubles' });
    expect(troubles).toContainEqual(
      expect.objectContaining({
        kind: 'over-quota',
        what: expect.stringContaining('config.quota'),
      }),
    );
  });
});
