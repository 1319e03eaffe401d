import { describe, expect, it } from 'vitest';
import { MemoryNet } from '../../../../../test/fixtures/memory-net.ts';
import type { MemoryHost } from '../../../../../test/fixtures/memory-host.ts';
import { memory } from '../../../../core/contracts/index.ts';
import type { Json } from '../../../../core/kernel/index.ts';

/** Hosts on which instances of one agent run. */
function oneAgent(
  count: number,
  config: ConstructorParameters<typeof MemoryNet>[1] = {},
  seed = 'net',
): MemoryNet {
  const net = new MemoryNet(count, config, seed);
  const replicas = net.hosts.map((_, n) => net.replica(n));
  for (const host of net.hosts) {
    host.say(host.address, memory.ReplicateIntent, { scope: 'agent/ann', replicas });
  }
  net.run(100);
  return net;
}

const texts = (host: MemoryHost): readonly string[] =>
  host
    .engrams()
    .map(({ text }) => text)
    .toSorted();

/** The register that the hosts of a net share; `without`: a host that does not reach it. */
function registerOf(net: MemoryNet) {
  const held = new Map<string, string>();
  const work = (answer: Json, without: number | null = null): void => {
    for (const [n, host] of net.hosts.entries()) {
      const under = [...host.performed]; // what an outcome causes waits for the next round
      for (const [key, { name, payload }] of under) {
        const { key: entry = '', value = null } = payload as {
          key?: string;
          value?: string | null;
        };
        if (n === without) {
          host.finish(key, { status: 'timed-out', detail: 'nobody answered' });
          continue;
        }
        if (name === 'memory.register' && value === null) held.delete(entry);
        else if (name === 'memory.register' && !held.has(entry)) held.set(entry, value!);
        host.finish(key, {
          status: 'done',
          value: name === 'memory.register' ? (held.get(entry) ?? null) : answer,
        });
      }
    }
  };
  return { held, work };
}

describe('instances of one agent on several hosts', () => {
  it('promptly share new memories, except those private to an instance', () => {
    const net = oneAgent(3);
    net.hosts[0]!.say('ann', memory.LearnIntent, { text: 'the build needs node 24' });
    net.hosts[0]!.say('ann', memory.LearnIntent, {
      text: 'my own business',
      scope: 'instance',
      instance: 'a',
    });
    net.run(200);
    expect(net.hosts.map(texts)).toEqual([
      ['my own business', 'the build needs node 24'],
      ['the build needs node 24'],
      ['the build needs node 24'],
    ]);
    expect(net.hosts[2]!.engrams()[0]).toEqual(
      net.hosts[0]!.engrams().find(({ scope }) => scope === 'agent/ann'),
    );
  });

  it('converge after a partition in which both sides wrote, and find the same conflict under the same id', () => {
    const net = oneAgent(3, {
      conflicts: { value: 'fork', belief: 'fork', episodic: 'merge', skill: 'highest-confidence' },
    });
    const learned = net.hosts[0]!.say('ann', memory.LearnIntent, { text: 'port 80' }) as {
      id: string;
    };
    net.run(200);
    for (const pair of ['0-1', '0-2']) net.cut.add(pair);
    net.hosts[0]!.say('ann', memory.ReviseIntent, { id: learned.id, text: 'port 81' });
    net.hosts[1]!.say('ann', memory.ReviseIntent, { id: learned.id, text: 'port 82' });
    net.run(1000);
    expect(net.hosts.map((host) => host.engram(learned.id)!.text)).toEqual([
      'port 81',
      'port 82',
      'port 82',
    ]);
    net.cut.clear();
    net.run(61_000);
    expect(new Set(net.hosts.map((host) => JSON.stringify(host.engram(learned.id))))).toHaveLength(
      1,
    );
    expect(net.hosts[2]!.engram(learned.id)).toMatchObject({ contested: true });
    const ids = net.hosts.map((host) => host.conflicts().map(({ id }) => id));
    expect(ids[0]).toHaveLength(1);
    expect(ids).toEqual([ids[0], ids[0], ids[0]]);
    net.hosts[2]!.say('ann', memory.ResolveIntent, {
      conflict: ids[0]![0]!,
      verdict: { text: 'port 83' },
    });
    net.run(1000);
    expect(
      net.hosts.map((host) => [host.engram(learned.id)!.text, host.conflicts().length]),
    ).toEqual(net.hosts.map(() => ['port 83', 0]));
  });

  it('report whether a write has reached enough replicas', () => {
    const net = oneAgent(3);
    const { token } = net.hosts[0]!.say('ann', memory.LearnIntent, { text: 'x' }) as {
      token: string;
    };
    net.hosts[0]!.say('ann', memory.AwaitIntent, { token, level: 'quorum' });
    net.run(200);
    expect(net.heard.at(-1)).toMatchObject({
      audience: 'agent:test/ann',
      data: { token, reached: true, held: 2, of: 3 },
    });
    net.run(60_000);
    net.cut.add('0-1');
    const later = net.hosts[0]!.say('ann', memory.LearnIntent, { text: 'y' }) as { token: string };
    net.hosts[0]!.say('ann', memory.AwaitIntent, {
      token: later.token,
      level: 'all',
      within: 5000,
    });
    net.run(6000);
    expect(net.heard.at(-1)).toMatchObject({
      data: { token: later.token, reached: false, held: 2, of: 3 },
    });
    net.hosts[0]!.say('ann', memory.AwaitIntent, { token, level: 'all', within: 5000 });
    net.run(6000);
    expect(net.heard.at(-1), 'who is away has it all the same').toMatchObject({
      data: { token, reached: true, held: 3, of: 3 },
    });
  });

  it('read their own writes on another host with a consistency token', () => {
    const net = oneAgent(2);
    net.cut.add('0-1');
    const { token } = net.hosts[0]!.say('ann', memory.LearnIntent, { text: 'x' }) as {
      token: string;
    };
    net.hosts[1]!.say('ann', memory.RecallIntent, { text: 'x', after: token });
    net.run(1000);
    expect(net.hosts[1]!.performed.size).toBe(0);
    net.cut.clear();
    net.run(20_000);
    net.hosts[0]!.say('ann', memory.LearnIntent, { text: 'y' });
    net.run(1000);
    expect([...net.hosts[1]!.performed.values()].map(({ name }) => name)).toEqual([
      'memory.recall',
    ]);
  });

  it('each hold part of a partitioned scope, and read across all parts', () => {
    const net = new MemoryNet(3);
    const replicas = net.hosts.map((_, n) => net.replica(n));
    const partition = { by: 'hash', count: 8 } as const;
    for (const host of net.hosts) {
      host.say(host.address, memory.ReplicateIntent, {
        scope: 'agent/ann',
        replicas,
        partition,
        factor: 2,
      });
    }
    for (let i = 0; i < 24; i++) {
      net.hosts[i % 3]!.say('ann', memory.LearnIntent, {
        text: `fact ${i}`,
        subject: `thing ${i}`,
      });
    }
    net.run(2000);
    const held = new Map<string, number>();
    for (const host of net.hosts) {
      for (const { text } of host.engrams()) held.set(text, (held.get(text) ?? 0) + 1);
    }
    expect([...held.values()].every((count) => count >= 2)).toBe(true);
    expect(net.hosts.some((host) => host.engrams().length < 24)).toBe(true);
    net.hosts[0]!.say('ann', memory.RecallIntent, { text: 'fact' });
    const [search] = [...net.hosts[0]!.performed.values()].map(
      ({ payload }) => payload as memory.RecallSearch,
    );
    expect(search!.scopes.filter((each) => each.startsWith('agent/ann|')).length).toBeGreaterThan(
      4,
    );
  });

  it("write on the scope's primary, and fail over when it is down", () => {
    const net = new MemoryNet(3);
    const replicas = net.hosts.map((_, n) => net.replica(n));
    for (const host of net.hosts) {
      host.say(host.address, memory.ReplicateIntent, {
        scope: 'agent/ann',
        replicas,
        strategy: 'primary',
      });
    }
    net.run(1000);
    const writers = (): readonly number[] =>
      net.hosts.flatMap((host, n) =>
        host.say('ann', memory.LearnIntent, { text: `by ${n}` }).ok ? [n] : [],
      );
    const [first, ...others] = writers();
    expect(others).toEqual([]);
    for (const n of [0, 1, 2]) if (n !== first) net.cut.add(`${n}-${first!}`);
    net.run(150_000);
    // The one that is cut off, and one of those that no longer hear it.
    expect(writers()).toHaveLength(2);
    net.cut.clear();
    net.run(61_000);
    expect(writers()).toEqual([first]);
    net.run(1000);
    expect(new Set(net.hosts.map((host) => texts(host).join())).size).toBe(1);
  });

  it('have one writer per term despite partitions from the coordination store, and fail over promptly', () => {
    const net = new MemoryNet(3, { arbiter: 'register' });
    const { work } = registerOf(net);
    const replicas = net.hosts.map((_, n) => net.replica(n));
    const say = (host: MemoryHost) =>
      host.say(host.address, memory.ReplicateIntent, {
        scope: 'agent/ann',
        replicas,
        strategy: 'primary',
      });
    for (const host of net.hosts) say(host);
    const writers = (): readonly number[] =>
      net.hosts.flatMap((host, n) =>
        host.say('ann', memory.LearnIntent, { text: `by ${n}` }).ok ? [n] : [],
      );
    expect(writers()).toEqual([]); // nobody has asked the register yet
    const pass = (ms: number, without: number | null): ReadonlySet<number> => {
      const seen = new Set<number>();
      for (let left = ms; left > 0; left -= 5000) {
        net.run(5000);
        work(null, without);
        const now = writers();
        expect(now.length).toBeLessThan(2);
        for (const each of now) seen.add(each);
      }
      return seen;
    };
    const [first, ...others] = pass(400_000, null);
    expect(others).toEqual([]);
    const after = [...pass(400_000, first!)];
    expect(after).toHaveLength(2); // until its term was over, and from then on one of the others
    expect([...pass(300_000, null)]).toEqual([after[1]]);
  });

  it('consolidate repeated memories into one and archive the originals', () => {
    const net = oneAgent(2);
    for (const text of ['The port is 80', 'the  port is 80', 'the port is 80', 'something else']) {
      net.hosts[0]!.say('ann', memory.LearnIntent, { text });
    }
    net.hosts[0]!.say('ann', memory.ConsolidateIntent, {});
    net.run(1000);
    const shown = net.hosts[1]!.engrams().filter(({ archived }) => !archived);
    expect(shown.map(({ text, sources }) => [text, sources.length])).toEqual(
      expect.arrayContaining([
        ['something else', 0],
        ['The port is 80', 3],
      ]),
    );
    expect(shown).toHaveLength(2);
  });

  it('compact fully replicated operations, and start a new host from the snapshot', () => {
    const day = 86_400_000;
    const net = oneAgent(3, { retention: 0, syncEvery: day / 4 });
    const { id } = net.hosts[0]!.say('ann', memory.LearnIntent, { text: 'count 0' }) as {
      id: string;
    };
    for (let i = 1; i < 2000; i++) {
      net.hosts[0]!.say('ann', memory.ReviseIntent, { id, text: `count ${i}` });
    }
    const size = (n: number): number =>
      [...net.hosts[n]!.records.values()]
        .filter(({ table }) => table === 'log')
        .reduce((sum, { text }) => sum + text.length, 0);
    const before = size(0);
    net.run(day);
    net.hosts[0]!.say('ann', memory.LearnIntent, { text: 'a new day' });
    net.run(10_000);
    expect(size(0)).toBeLessThan(before / 3);
    // A host whose disk is gone.
    net.hosts[2]!.records.clear();
    net.restart(2);
    net.hosts[2]!.say('ann', memory.LearnIntent, { text: 'said before it heard of the others' });
    const replicas = [0, 1].map((n) => net.replica(n));
    net.hosts[2]!.say(net.hosts[2]!.address, memory.ReplicateIntent, {
      scope: 'agent/ann',
      replicas,
    });
    net.run(10_000);
    expect(net.hosts.map(texts)).toEqual(
      net.hosts.map(() => ['a new day', 'count 1999', 'said before it heard of the others']),
    );
    net.restart(2);
    expect(texts(net.hosts[2]!)).toEqual(texts(net.hosts[0]!));
    expect(net.hosts[2]!.engram(id)).toEqual(net.hosts[0]!.engram(id));
  });

  it('keep a received snapshot across a restart, even without later writes', () => {
    const day = 86_400_000;
    const net = oneAgent(3, { retention: 0, syncEvery: day / 4 });
    const { id } = net.hosts[0]!.say('ann', memory.LearnIntent, { text: 'count 0' }) as {
      id: string;
    };
    for (let i = 1; i < 1500; i++) {
      net.hosts[0]!.say('ann', memory.ReviseIntent, { id, text: `count ${i}` });
    }
    net.run(day);
    net.hosts[1]!.say('ann', memory.LearnIntent, { text: 'a new day' });
    net.run(10_000);
    expect([...net.hosts[0]!.records.keys()].filter((key) => key.includes('/cut.'))).toHaveLength(
      1,
    );
    net.hosts[2]!.records.clear();
    net.restart(2);
    const replicas = [0, 1].map((n) => net.replica(n));
    net.hosts[2]!.say(net.hosts[2]!.address, memory.ReplicateIntent, {
      scope: 'agent/ann',
      replicas,
    });
    net.run(10_000);
    net.restart(2);
    expect(net.hosts[2]!.engram(id)?.text).toBe('count 1499');
  });

  it('compact previously synced operations after a restart, without a new sync', () => {
    const day = 86_400_000;
    const net = oneAgent(2, { retention: 0 });
    const { id } = net.hosts[0]!.say('ann', memory.LearnIntent, { text: 'count 0' }) as {
      id: string;
    };
    for (let i = 1; i < 1500; i++) {
      net.hosts[0]!.say('ann', memory.ReviseIntent, { id, text: `count ${i}` });
    }
    net.run(1000);
    net.cut.add('0-1');
    net.restart(0);
    const size = (): number =>
      [...net.hosts[0]!.records.values()]
        .filter(({ table }) => table === 'log')
        .reduce((sum, { text }) => sum + text.length, 0);
    const before = size();
    net.hosts[0]!.wait(day);
    net.hosts[0]!.say('ann', memory.LearnIntent, { text: 'a new day' });
    net.hosts[0]!.wait(1000);
    expect(size()).toBeLessThan(before / 3);
    expect(net.hosts[0]!.engram(id)!.text).toBe('count 1499');
  });

  it('replicate an erasure despite concurrent revisions', () => {
    const net = oneAgent(2);
    const { id } = net.hosts[0]!.say('ann', memory.LearnIntent, { text: 'a secret' }) as {
      id: string;
    };
    net.run(1000);
    net.cut.add('0-1');
    net.hosts[0]!.say('ann', memory.EraseIntent, { id });
    net.hosts[1]!.say('ann', memory.ReviseIntent, { id, text: 'the same secret' });
    net.cut.clear();
    net.run(70_000);
    expect(net.hosts.map(texts)).toEqual([[], []]);
  });

  it('stop waiting for a long-absent host, which catches up on return and keeps its own writes', () => {
    const day = 86_400_000;
    const net = oneAgent(3, { retention: 0, syncEvery: day / 4, evictAfter: 3 * day });
    const [a, , c] = net.hosts as [MemoryHost, MemoryHost, MemoryHost];
    const { id } = a.say('ann', memory.LearnIntent, { text: 'count 0' }) as { id: string };
    const { id: gone } = a.say('ann', memory.LearnIntent, { text: 'soon taken back' }) as {
      id: string;
    };
    net.run(1000);
    for (const pair of ['0-2', '1-2']) net.cut.add(pair);
    c.say('ann', memory.LearnIntent, { text: 'said while away' });
    c.say('ann', memory.ReviseIntent, { id: gone, text: 'changed while away' });
    a.say('ann', memory.RetractIntent, { id: gone });
    for (let i = 1; i < 2000; i++) a.say('ann', memory.ReviseIntent, { id, text: `count ${i}` });
    const size = (): number =>
      [...a.records.values()]
        .filter(({ table }) => table === 'log')
        .reduce((sum, { text }) => sum + text.length, 0);
    const before = size();
    net.run(2 * day);
    a.say('ann', memory.LearnIntent, { text: 'the second day' });
    net.run(10_000);
    expect(size(), 'waits for the third one').toBeGreaterThan(before);
    net.run(2 * day);
    a.say('ann', memory.LearnIntent, { text: 'the fourth day' });
    net.run(10_000);
    expect(size()).toBeLessThan(before / 3);
    expect(a.audits).toContainEqual({ memory: 'evicted', scope: 'agent/ann', host: c.address });
    net.cut.clear();
    net.run(day);
    const all = ['count 1999', 'said while away', 'the fourth day', 'the second day'];
    expect(net.hosts.map(texts)).toEqual([all, all, all]);
    net.restart(2);
    c.say('ann', memory.ReviseIntent, { id, text: 'count 2000' });
    net.run(1000);
    expect(net.hosts.map((host) => host.engram(id)!.text)).toEqual([
      'count 2000',
      'count 2000',
      'count 2000',
    ]);
  });
});

describe('a conflict rule', () => {
  const rules = { value: 'newest', belief: 'fork', episodic: 'merge', skill: 'newest' } as const;

  it('can be a custom function that gives the same result on every replica', () => {
    const custom = (answers: readonly { readonly text: string }[]) =>
      answers
        .map(({ text }) => text)
        .toSorted()
        .join(' or ');
    const net = oneAgent(2, { conflicts: { ...rules, value: { custom } } });
    const { id } = net.hosts[0]!.say('ann', memory.LearnIntent, { text: 'port 80' }) as {
      id: string;
    };
    net.run(1000);
    for (const n of [0, 1]) {
      net.hosts[n]!.say('ann', memory.ReviseIntent, { id, text: `port ${82 - n}` });
    }
    net.run(1000);
    expect(net.hosts.map((host) => host.engram(id)!.text)).toEqual([
      'port 81 or port 82',
      'port 81 or port 82',
    ]);
  });

  it('is rejected if replicas would never converge under it', () => {
    for (const rule of ['local', 'remote']) {
      const conflicts = { ...rules, value: rule as 'newest' };
      expect(() => oneAgent(1, { conflicts })).toThrow(
        `${rule} cannot be a rule, because replicas would never converge`,
      );
    }
  });
});

describe('a conflict that is escalated to a user', () => {
  const conflicts = {
    value: 'escalate',
    belief: 'escalate',
    episodic: 'merge',
    skill: 'newest',
  } as const;
  /** Two hosts that say different things about one question. */
  const contradicting = (
    config: object,
  ): { net: MemoryNet; question: (n: number) => memory.Conflict['question'] } => {
    const net = oneAgent(2, { conflicts, askFor: 60_000, ...config });
    for (const n of [0, 1]) {
      net.hosts[n]!.say('ann', memory.LearnIntent, {
        text: 'x',
        subject: 'port',
        relation: 'is',
        object: `${n}`,
      });
    }
    net.run(1000);
    return { net, question: (n) => net.hosts[n]!.conflicts()[0]!.question };
  };

  it('is raised on one host at a time, and keeps both values if nobody answers', () => {
    const { net, question } = contradicting({});
    const first = question(0) === null ? 1 : 0;
    expect(question(first)).toMatchObject({ options: ['Local', 'Remote', 'Both'] });
    expect(question(1 - first)).toBeNull();
    net.run(61_000);
    expect(question(first)).toBeNull();
    expect(question(1 - first)).toEqual(
      expect.objectContaining({ text: expect.any(String) as string }),
    );
    net.run(61_000);
    expect(question(0)).toBeNull();
    expect(question(1)).toBeNull();
    expect(net.hosts[0]!.engrams().map(({ contested }) => contested)).toEqual([true, true]);
  });

  it('takes the later of two concurrent resolutions', () => {
    const { net } = contradicting({});
    net.cut.add('0-1');
    const { id } = net.hosts[0]!.conflicts()[0]!;
    for (const host of net.hosts) {
      host.say('ann', memory.ResolveIntent, { conflict: id, verdict: { take: 'local' } });
      net.run(1000);
    }
    net.cut.clear();
    net.run(61_000);
    for (const host of net.hosts) {
      expect(host.engrams().flatMap(({ object, archived }) => (archived ? [] : [object]))).toEqual([
        '1',
      ]);
      expect(host.conflicts()).toEqual([]);
    }
  });

  it('can be resolved with a new text, which becomes the fact', () => {
    const { net } = contradicting({});
    const [a, b] = net.hosts as [MemoryHost, MemoryHost];
    a.say('ann', memory.ResolveIntent, {
      conflict: a.conflicts()[0]!.id,
      verdict: { text: '2, since Monday' },
    });
    net.run(1000);
    const [left, ...others] = b.engrams().filter(({ archived }) => !archived);
    expect(left).toEqual(
      expect.objectContaining({ text: '2, since Monday', object: '2, since Monday' }),
    );
    expect(others).toEqual([]);
    // The same where two revised one fact.
    net.cut.add('0-1');
    for (const host of net.hosts) {
      host.say('ann', memory.ReviseIntent, { id: left!.id, object: host.address });
    }
    net.cut.clear();
    net.run(61_000);
    b.say('ann', memory.ResolveIntent, {
      conflict: b.conflicts()[0]!.id,
      verdict: { take: 'merge' },
    });
    net.run(1000);
    expect(net.hosts.map((host) => [host.conflicts(), host.engram(left!.id)!.contested])).toEqual(
      net.hosts.map(() => [[], false]),
    );
  });

  it('is raised by the host that the coordination store picks, where a handler may phrase or answer the question', () => {
    const { net, question } = contradicting({ arbiter: 'register', handler: true });
    const { held, work } = registerOf(net);
    work(null);
    expect([...net.hosts].filter(({ performed }) => performed.size > 0)).toHaveLength(1);
    work({ ask: 'Which port did you open?' });
    expect([question(0)?.text, question(1)?.text].filter(Boolean)).toEqual([
      'Which port did you open?',
    ]);
    const { id } = net.hosts[1]!.conflicts()[0]!;
    net.hosts[1]!.say('ann', memory.ResolveIntent, { conflict: id, verdict: { take: 'local' } });
    net.run(1000);
    work(null);
    expect(net.hosts.map((host) => host.conflicts())).toEqual([[], []]);
    expect(net.hosts[0]!.engrams().find(({ archived }) => !archived)!.object).toBe('1');
    net.run(61_000);
    work(null);
    expect(held.size).toBe(0);
  });
});
