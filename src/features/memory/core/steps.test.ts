import { describe, expect, it } from 'vitest';
import { filled, shown } from '../../../../test/fixtures/filled-memory-net.ts';
import { MemoryNet } from '../../../../test/fixtures/memory-net.ts';
import { memory } from '../../../core/contracts/index.ts';

describe('replicated writes', () => {
  it('become visible in batches, while local writes are visible at once', () => {
    const net = filled(2, 600);
    const [, b] = net.hosts;
    while (b!.engrams().length === 0) net.run(1);
    expect(b!.engrams().length).toBeLessThan(300);
    const { id } = b!.say('ann', memory.LearnIntent, { text: 'said here' }) as { id: string };
    expect(b!.engrams().some((each) => each.id === id)).toBe(true);
    net.run(2000);
    expect(shown(net, 1)).toBe(shown(net, 0));
  });

  it('are not starved by continuous local writes', () => {
    const net = filled(2, 300);
    const [, b] = net.hosts;
    const known = (): number => b!.engrams().filter(({ text }) => text.startsWith('fact')).length;
    for (let i = 0; i < 3000 && known() < 300; i++) {
      b!.say('ann', memory.AttendIntent, { text: 'still here' });
      net.run(1);
    }
    expect(known()).toBe(300);
  });

  it('lose trust when a memory that they indirectly derive from loses trust, also after a restart', () => {
    const net = new MemoryNet(2, { ceilings: { 'agent:test/rumour': 200 } });
    const [a] = net.hosts;
    const replicas = [0, 1].map((n) => net.replica(n));
    for (const host of net.hosts) {
      host.say(host.address, memory.ReplicateIntent, { scope: 'universal', replicas });
    }
    const chain: string[] = [];
    for (let i = 0; i < 100; i++) {
      const said = { scope: 'universal', text: `so ${i}`, sources: chain.slice(-2) };
      chain.push((a!.say('ann', memory.LearnIntent, said) as { id: string }).id);
    }
    const authorities = (n: number): readonly number[] =>
      net.hosts[n]!.engrams().map(({ authority }) => authority);
    net.run(1000);
    expect([0, 1].map((n) => new Set(authorities(n)))).toEqual([new Set([1000]), new Set([1000])]);
    a!.say('rumour', memory.ReviseIntent, { id: chain[0]!, text: 'it is said' });
    net.run(1000);
    net.restart(1);
    net.run(1000);
    expect([0, 1].map(authorities)).toEqual([chain.map(() => 200), chain.map(() => 200)]);
    expect(shown(net, 1)).toBe(shown(net, 0));
  });

  it('all become visible despite repeated crashes between batches', () => {
    const net = filled(2, 300);
    const [, b] = net.hosts;
    let deaths = 0;
    const behind = (): boolean => [...b!.records.keys()].some((key) => key.startsWith('unshown'));
    while (b!.engrams().length < 300) {
      for (let left = 6000; left > 0 && !behind(); left--) net.run(2);
      for (; behind(); deaths++) {
        net.restart(1); // which ends the sync, and leaves what it brought
        net.run(deaths % 20);
      }
    }
    expect(deaths).toBeGreaterThan(8);
    net.run(60_000);
    expect(shown(net, 1)).toBe(shown(net, 0));
    expect([...b!.records.keys()].filter((key) => key.startsWith('unshown'))).toEqual([]);
  });

  it('resolve a conflict even if the host crashes between receiving and reporting the resolution', () => {
    const net = filled(2, 1);
    net.run(1000);
    const port = (n: number) => ({ text: 'seen', subject: 'port', relation: 'is', object: `${n}` });
    for (const n of [0, 1]) net.hosts[n]!.say('ann', memory.LearnIntent, port(n));
    net.run(1000);
    const [a, b] = net.hosts;
    const [conflict] = b!.conflicts();
    net.cut.add('0-1');
    for (let i = 0; i < 100; i++) a!.say('ann', memory.LearnIntent, { text: `fact ${i}` });
    expect(
      a!.say('ann', memory.ResolveIntent, { conflict: conflict!.id, verdict: { take: 'newest' } }),
    ).toMatchObject({
      ok: true,
    });
    net.cut.clear();
    while (b!.engrams().length < 10) net.run(1);
    expect(b!.conflicts()).toHaveLength(1);
    net.cut.add('0-1');
    net.restart(1);
    net.run(1000);
    expect(b!.conflicts()).toEqual([]);
    expect(b!.engrams().length).toEqual(a!.engrams().length);
  });

  it('with a future timestamp become visible at that time, also on a host that was down', () => {
    for (const dies of [false, true]) {
      const net = filled(2, 1);
      net.run(1000);
      const [a, b] = net.hosts;
      a!.now += 60_000;
      a!.say('ann', memory.LearnIntent, { text: 'from tomorrow' });
      a!.now -= 60_000;
      net.run(40_000);
      expect(b!.engrams()).toHaveLength(1);
      if (dies) {
        net.cut.add('0-1');
        b!.timers.clear();
        b!.now += 30_000;
        net.restart(1);
      }
      net.run(31_000);
      expect(b!.engrams()).toHaveLength(2);
    }
  });
});
