import { describe, expect, it } from 'vitest';
import { cheapCrypto, keysOf } from '../../../../../test/fixtures/memory-replica.ts';
import { MemoryHost } from '../../../../../test/fixtures/memory-host.ts';
import { memory, memorySync } from '../../../../core/contracts/index.ts';
import { hex } from '../../../../core/kernel/index.ts';
import { syncHealth, type PeerState } from './peer-sync.ts';

const SCOPE = 'agent/ann';
const crypto = cheapCrypto();

function hosts(count: number, regions: readonly (string | null)[] = []) {
  const all = Array.from({ length: count }, (_, n) => new MemoryHost(n, {}, crypto));
  const replicas = all.map(({ address: host }, n) => ({
    host,
    key: hex(keysOf(crypto, n).publicKey),
    region: regions[n] ?? null,
  }));
  return { all, replicas };
}

/** Carries what hosts say to each other while time passes. */
function pass(
  all: readonly MemoryHost[],
  ms: number,
  cut: (from: MemoryHost, to: MemoryHost) => boolean = () => false,
): number {
  let carried = 0;
  for (let step = 0; step < 20; step++) {
    for (const host of all) host.wait(ms / 20);
    for (let busy = true; busy;) {
      busy = false;
      for (const from of all) {
        for (const { contract, data, audience } of from.sent.splice(0)) {
          const to = all.find(({ address }) => address === audience);
          if (to === undefined || cut(from, to)) continue;
          busy = true;
          carried += 1;
          to.say(from.address, contract, data);
        }
      }
    }
  }
  return carried;
}

const peers = (host: MemoryHost): readonly PeerState[] => host.room.query({ ask: 'peers' });

describe('hosts that hold the same scope', () => {
  it('replicate a new memory promptly, also after a network partition', () => {
    const { all, replicas } = hosts(3);
    const [a, b, c] = all as [MemoryHost, MemoryHost, MemoryHost];
    for (const each of all) {
      expect(
        each.say(each.address, memory.ReplicateIntent, { scope: SCOPE, replicas }),
      ).toMatchObject({ ok: true });
    }
    const first = a.say('ann', memory.LearnIntent, { text: 'the build needs node 24' });
    pass(all, 1000);
    const texts = (host: MemoryHost): string[] =>
      host
        .engrams()
        .map(({ text }) => text)
        .toSorted();
    expect(texts(b)).toEqual(['the build needs node 24']);
    expect(texts(c)).toEqual(['the build needs node 24']);
    const apart = (from: MemoryHost, to: MemoryHost): boolean => (from === c) !== (to === c);
    if (first.ok) {
      b.say('ann', memory.ReviseIntent, { id: first.id!, text: 'the build needs node 22' });
    }
    c.say('ann', memory.LearnIntent, { text: 'tests take four minutes' });
    pass(all, 1000, apart);
    expect(texts(a)).toEqual(['the build needs node 22']);
    expect(texts(c)).toEqual(['tests take four minutes', 'the build needs node 24']);
    c.restart();
    pass(all, 40_000);
    for (const each of all) {
      expect(texts(each)).toEqual(['tests take four minutes', 'the build needs node 22']);
    }
    expect(syncHealth(peers(a), a.now, 30_000).status).toBe('healthy');
  });

  it('measure sync cost, latency and replication lag', () => {
    const { all, replicas } = hosts(2);
    const [a, b] = all as [MemoryHost, MemoryHost];
    for (const each of all) {
      each.say(each.address, memory.ReplicateIntent, { scope: SCOPE, replicas });
    }
    b.say('ann', memory.LearnIntent, { text: 'the build needs node 24' });
    pass(all, 300_000);
    for (const name of [
      'syncs_total',
      'synced_operations_total',
      'sent_bytes_total',
      'received_bytes_total',
    ]) {
      expect(a.measured.get(`skein_memory_${name}`), name).toBeGreaterThan(0);
    }
    expect(a.measured.has('skein_memory_round_trip_ms')).toBe(true);
    const lag = (cut: boolean): number => {
      a.measured.delete('skein_memory_replication_lag_ms');
      pass(all, 60_000, () => cut);
      return a.measured.get('skein_memory_replication_lag_ms')!;
    };
    expect(lag(false)).toBeLessThan(100_000);
    pass(all, 600_000, () => true);
    expect(lag(true)).toBeGreaterThan(600_000);
  });

  it('report the result of a sync to its requester, and stay quiet when idle', () => {
    const { all, replicas } = hosts(2);
    const [a, b] = all as [MemoryHost, MemoryHost];
    for (const each of all) {
      each.say(each.address, memory.ReplicateIntent, { scope: SCOPE, replicas });
    }
    a.say('ann', memory.LearnIntent, { text: 'one' });
    b.say('ann', memory.LearnIntent, { text: 'two' });
    expect(a.say(a.address, memorySync.SyncIntent, {})).toEqual({ ok: true });
    const heard: unknown[] = [];
    const say = a.say.bind(a);
    a.say = (agent, contract, data) => {
      if (contract.type === memorySync.SyncedEvent.type) heard.push(data);
      return contract.type === memorySync.SyncedEvent.type
        ? { ok: true }
        : say(agent, contract, data);
    };
    pass(all, 1000);
    expect(heard).toMatchObject([
      { peer: b.address, scope: SCOPE, outcome: 'merged', conflicts: 0 },
    ]);
    const records = JSON.stringify([...a.records]);
    // Heads and ack, from both, every half minute.
    expect(pass(all, 300_000)).toBeLessThanOrEqual(2 * 2 * 11);
    expect(JSON.stringify([...a.records])).toBe(records);
  });

  it('send no data to a host that is not a replica', () => {
    const { all, replicas } = hosts(2);
    const [a, b] = all as [MemoryHost, MemoryHost];
    a.say('ann', memory.LearnIntent, { text: 'a secret' });
    a.say('ann', memory.LearnIntent, { text: 'of this conversation', scope: 'instance' });
    b.say(b.address, memory.ReplicateIntent, { scope: SCOPE, replicas });
    expect(a.say('ann', memory.ReplicateIntent, { scope: SCOPE, replicas })).toMatchObject({
      reason: 'denied',
    });
    expect(
      a.say(a.address, memory.ReplicateIntent, { scope: 'instance/ann/main', replicas }),
    ).toMatchObject({
      reason: 'denied',
    });
    pass(all, 60_000);
    expect(b.engrams()).toEqual([]);
    expect(peers(b)).toMatchObject([{ outcome: 'refused' }]);
    expect(syncHealth(peers(b), b.now, 30_000)).toMatchObject({ status: 'unhealthy' });
  });
});
