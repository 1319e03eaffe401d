/** These need thousands of operations, or many hosts, to reach the limits that they check. */
import { afterAll, describe, expect, it, vi } from 'vitest';
import { filled, scope, shown } from '../../../../test/fixtures/filled-memory-net.ts';
import { MemoryNet } from '../../../../test/fixtures/memory-net.ts';
import { memory } from '../../../core/contracts/index.ts';
import { seededRandom } from '../../../core/kernel/index.ts';
import { DEFAULT_RULES } from './entries/conflicts.ts';
import { Log } from './log/log.ts';

const DAY = 86_400_000;

describe('replicated writes', () => {
  it('fit the record size limit, even with many large concurrent revisions', async ({
    annotate,
  }) => {
    await annotate('eighteen hosts');
    const net = new MemoryNet(18, { conflicts: { ...DEFAULT_RULES, value: 'fork' } });
    const [a] = net.hosts;
    const replicas = net.hosts.map((_, n) => net.replica(n));
    for (const host of net.hosts) {
      host.say(host.address, memory.ReplicateIntent, { scope, replicas });
    }
    const { id } = a!.say('ann', memory.LearnIntent, { text: 'a page', scope }) as { id: string };
    net.run(1000);
    for (const [n, host] of net.hosts.entries()) {
      // A character that JSON needs six for.
      host.say('ann', memory.ReviseIntent, {
        id,
        text: `${n}`.padEnd(16_384, n % 2 === 0 ? '\u0001' : 'x'),
      });
    }
    net.run(10_000);
    const [entry] = a!.engrams();
    expect(entry!.contested).toBe(true);
    expect(entry!.text.length).toBe(16_384);
    expect(entry!.values.length).toBe(16);
    const sizes = [...a!.records.values()].map(({ text }) => text.length);
    expect(Math.max(...sizes)).toBeLessThan(256 * 1024);
  });
});

describe('a host that lost its disk after its peers compacted', () => {
  it('recovers their state and its own writes, even if it crashes during the transfer', async ({
    annotate,
  }) => {
    await annotate('dies forty times');
    const net = filled(2, 700, { retention: 0, syncEvery: DAY / 4 });
    const [a, b] = net.hosts;
    const { id } = a!.engrams()[0]!;
    for (let i = 0; i < 1500; i++) a!.say('ann', memory.ReviseIntent, { id, text: `again ${i}` });
    net.run(2 * DAY);
    a!.say('ann', memory.LearnIntent, { text: 'a new day' });
    net.run(DAY);
    expect(a!.measured.get('skein_memory_cut_operations_total')).toBeGreaterThan(1500);
    b!.records.clear();
    net.restart(1);
    b!.say('ann', memory.LearnIntent, { text: 'said before it heard of the others' });
    b!.say(b!.address, memory.ReplicateIntent, {
      scope,
      replicas: [0, 1].map((n) => net.replica(n)),
    });
    const random = seededRandom('arrivals');
    for (let deaths = 0; deaths < 40; deaths++) {
      net.run(60 + random.below(60)); // it asks after fifty
      net.restart(1);
    }
    net.run(DAY);
    expect(shown(net, 1)).toBe(shown(net, 0));
    expect(b!.engrams().map(({ text }) => text)).toContain('said before it heard of the others');
    const generations = [...b!.records.values()]
      .filter(({ table }) => table === 'log')
      .map(({ key }) => key.split('/')[0]);
    expect(new Set(generations).size).toBe(1);
    net.restart(1);
    expect(shown(net, 1)).toBe(shown(net, 0));
  });
});

describe("the memory actor's work per input", () => {
  /**
   * Operations that are read take a fraction of a microsecond each, bytes that are put a few
   * nanoseconds.
   */
  const READS_MAX = 1500;
  const BYTES_MAX = 1_000_000;
  const read = vi.spyOn(Log.prototype, 'read');
  afterAll(() => read.mockRestore());

  /** The largest inputs by what they were about. */
  function trackPeakWork(net: MemoryNet): {
    readonly most: Map<string, readonly [number, number]>;
  } {
    const most = new Map<string, readonly [number, number]>();
    for (const host of net.hosts) {
      const handle = host.room.handle.bind(host.room);
      host.room.handle = (input, ctx, out) => {
        read.mockClear();
        let bytes = 0;
        const put: typeof out.put = (table, key, value) => {
          bytes += JSON.stringify(value).length;
          out.put(table, key, value);
        };
        handle(input, ctx, { ...out, put });
        const name =
          input.kind === 'message'
            ? input.envelope.type
            : input.key.split('/').slice(0, 2).join('/');
        const [reads = 0, written = 0] = most.get(name) ?? [];
        most.set(name, [Math.max(reads, read.mock.calls.length), Math.max(written, bytes)]);
      };
    }
    return { most };
  }
  const tooMuch = ({ most }: ReturnType<typeof trackPeakWork>) =>
    [...most].filter(([, [operations, bytes]]) => operations > READS_MAX || bytes > BYTES_MAX);

  it('is bounded for any amount of ingestion, erasure or compaction', async ({ annotate }) => {
    await annotate('two thousand memories and as many revisions, on two hosts');
    const net = filled(2, 2000, { retention: 0, syncEvery: DAY / 4 });
    const all = trackPeakWork(net);
    net.run(5000);
    expect(shown(net, 1)).toBe(shown(net, 0));
    const [first, second] = net.hosts[0]!.engrams();
    const both = [first!.id, second!.id];
    for (let i = 0; i < 2000; i++) {
      net.hosts[1]!.say('ann', memory.ReviseIntent, {
        id: both[i % 16 === 0 ? 0 : 1]!,
        text: `again ${i}`,
      });
    }
    net.run(5000);
    expect(net.hosts[0]!.say('ann', memory.EraseIntent, { id: first!.id })).toMatchObject({
      ok: true,
    });
    net.run(DAY);
    net.hosts[0]!.say('ann', memory.LearnIntent, { text: 'a new day' });
    net.run(DAY);
    expect(net.hosts[0]!.measured.get('skein_memory_cut_operations_total')).toBeGreaterThan(2000);
    // One that begins anew gets all of it.
    const [, b] = net.hosts;
    b!.records.clear();
    net.restart(1);
    const later = trackPeakWork(net);
    b!.say(b!.address, memory.ReplicateIntent, {
      scope,
      replicas: [0, 1].map((n) => net.replica(n)),
    });
    net.run(DAY);
    expect(shown(net, 1)).toBe(shown(net, 0));
    expect([...tooMuch(all), ...tooMuch(later)]).toEqual([]);
  });

  it('is bounded for hundreds of conflicting, duplicate or derived memories', async ({
    annotate,
  }) => {
    await annotate('eight hundred memories');
    const net = new MemoryNet(1, { endsUndated: false });
    const [host] = net.hosts;
    const all = trackPeakWork(net);
    const learn = (said: object): string =>
      (host!.say('ann', memory.LearnIntent, { text: 'seen', ...said }) as { id: string }).id;
    for (let i = 0; i < 300; i++) {
      learn({ text: `build ${i}`, subject: 'the build', relation: 'is', object: `${i}` });
      host!.wait(1);
    }
    const [conflict] = host!.conflicts();
    expect(conflict!.sides.map(({ text }) => text)).toContain('299: build 299');
    for (let i = 0; i < 400; i++) learn({ text: 'the sky is blue' });
    host!.say('ann', memory.ConsolidateIntent, {});
    net.run(10_000);
    const blue = host!
      .engrams()
      .filter(({ text, archived }) => text === 'the sky is blue' && !archived);
    expect(blue.length).toBe(1);
    host!.say('ann', memory.EraseIntent, { id: blue[0]!.id });
    net.run(10_000);
    expect(host!.engrams().filter(({ text }) => text === 'the sky is blue')).toEqual([]);
    // Each follows from all of the level below it.
    let level = Array.from({ length: 30 }, (_, i) => learn({ text: `first ${i}` }));
    for (const depth of [1, 2, 3]) {
      level = level.map((_, i) => learn({ text: `level ${depth}, ${i}`, sources: level }));
    }
    net.run(1000);
    expect(tooMuch(all)).toEqual([]);
  });

  it('is bounded when a member with many memories is revoked', async ({ annotate }) => {
    await annotate('two thousand memories on three hosts');
    const net = new MemoryNet(3, { syncEvery: 1000 });
    const members = ['bob', 'cid'].map(
      (name) => ({ agent: `agent:test/${name}`, role: 'member', trust: 1000 }) as const,
    );
    const trust = { model: 'uniform', trust: 1000 } as const;
    const { id = '' } = net.hosts[0]!.say('ann', memory.FederateIntent, {
      name: 'x',
      members,
      trust,
    }) as { id?: string };
    net.run(100);
    for (const n of [1, 2]) {
      const via = net.hosts[0]!.address;
      net.hosts[n]!.say(members[n - 1]!.agent, memory.JoinIntent, {
        federation: id,
        role: 'member',
        via,
      });
    }
    net.run(2000);
    const learn = (n: number, agent: string, text: string) =>
      net.hosts[n]!.say(agent, memory.LearnIntent, { text, scope: `collective/${id}` });
    for (let i = 0; i < 2000; i++) learn(0, 'ann', `fact ${i}`);
    net.run(5000);
    const all = trackPeakWork(net);
    const texts = (begins: string): number =>
      net.hosts[2]!.engrams().filter(({ text }) => text.startsWith(begins)).length;
    for (const pair of ['0-1', '0-2']) net.cut.add(pair);
    net.hosts[0]!.say('ann', memory.GovernIntent, {
      federation: id,
      change: { revoke: 'agent:test/bob' },
    });
    for (let i = 0; i < 20; i++) learn(1, 'bob', `later ${i}`);
    net.run(2000);
    expect(texts('fact')).toBe(2000);
    expect(texts('later')).toBe(20);
    net.cut.clear();
    net.run(10_000);
    expect(texts('fact')).toBe(2000);
    expect(texts('later')).toBe(0);
    expect(tooMuch(all)).toEqual([]);
  });
});
