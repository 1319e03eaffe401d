import { describe, expect, it } from 'vitest';
import { MemoryHost, START } from '../../../../test/fixtures/memory-host.ts';
import { MemoryNet } from '../../../../test/fixtures/memory-net.ts';
import { memory } from '../../../core/contracts/index.ts';

function learned(host: MemoryHost, agent: string, data: Parameters<MemoryHost['say']>[2]): string {
  const answer = host.say(agent, memory.LearnIntent, data as { text: string });
  if (!answer.ok) throw new Error(answer.message);
  return answer.id!;
}

describe('a learned memory', () => {
  it('is stored in the scope for its type, with its author and confidence', () => {
    const host = new MemoryHost();
    const id = learned(host, 'ann', {
      text: 'the build needs node 24',
      tags: ['build'],
      confidence: 900,
    });
    expect(host.engram(id)).toMatchObject({
      scope: 'agent/ann',
      type: 'semantic',
      text: 'the build needs node 24',
      author: 'agent:test/ann',
      status: 'observed',
      confidence: 900,
      authority: 1000,
      tags: ['build'],
      at: START,
    });
    const own = learned(host, 'ann', {
      text: 'I was asked about the build',
      type: 'episodic',
      instance: 'chat-7',
    });
    expect(host.engram(own)!.scope).toBe('instance/ann/chat-7');
  });

  it('survives a crash and can still be revised', () => {
    const host = new MemoryHost();
    const ids = Array.from({ length: 40 }, (_, i) => learned(host, 'ann', { text: `fact ${i}` }));
    host.say('ann', memory.RetractIntent, { id: ids[3]! });
    host.say('ann', memory.ReviseIntent, { id: ids[4]!, text: 'fact four', confidence: 10 });
    const before = host.engrams();
    host.restart();
    expect(ids.map((id) => host.engram(id)).filter((each) => each !== null)).toEqual(
      before.toSorted((a, b) => ids.indexOf(a.id) - ids.indexOf(b.id)),
    );
    expect(host.say('ann', memory.ReviseIntent, { id: ids[5]!, text: 'later' })).toMatchObject({
      ok: true,
    });
    expect(host.engram(ids[5]!)!.text).toBe('later');
    expect(host.engram(ids[3]!)).toBeNull();
  });

  it('has the time of its creation, however often the host has restarted', () => {
    const host = new MemoryHost();
    const ids = Array.from({ length: 10 }, (_, i) => {
      host.restart();
      return learned(host, 'ann', { text: `fact ${i}` });
    });
    expect(ids.map((id) => host.engram(id)!.changed)).toEqual(ids.map(() => START));
  });

  it('is trusted no more than the least trusted memory that it was derived from', () => {
    const host = new MemoryHost(0, {
      config: {
        ceilings: { 'agent:test/rumour': 200 },
        defaultScopes: {
          instant: 'instance',
          episodic: 'agent',
          semantic: 'universal',
          procedural: 'agent',
        },
      },
    });
    const heard = learned(host, 'rumour', { text: 'the service is down' });
    const seen = learned(host, 'ann', { text: 'it does not answer me' });
    const summary = learned(host, 'ann', {
      text: 'it is down for everybody',
      sources: [heard, seen],
    });
    const again = learned(host, 'ann', {
      text: 'there is an outage',
      sources: [summary],
      confidence: 1000,
    });
    expect([summary, again].map((id) => host.engram(id)!.authority)).toEqual([200, 200]);
    expect(host.engram(again)!.status).toBe('inferred');
  });

  it('can be verified only by another agent, which counts as evidence', () => {
    const host = new MemoryHost(0, {
      config: {
        defaultScopes: {
          instant: 'instance',
          episodic: 'agent',
          semantic: 'universal',
          procedural: 'agent',
        },
      },
    });
    expect(host.say('ann', memory.LearnIntent, { text: 'x', status: 'verified' })).toMatchObject({
      ok: false,
      reason: 'invalid',
    });
    const id = learned(host, 'ann', { text: 'the port is 80' });
    expect(
      host.say('ann', memory.VerifyIntent, { id, holds: true, check: 'I say so' }),
    ).toMatchObject({ reason: 'denied' });
    host.say('bob', memory.VerifyIntent, { id, holds: true, check: 'ss -ltn' });
    expect(host.engram(id)!.status).toBe('verified');
  });

  it('is verified only for the text that was checked, despite concurrent revisions', () => {
    const net = new MemoryNet(2);
    for (const [n, host] of net.hosts.entries()) {
      host.say(host.address, memory.ReplicateIntent, {
        scope: 'universal',
        replicas: [net.replica(1 - n)],
      });
    }
    const [here, there] = [net.hosts[0]!, net.hosts[1]!];
    const id = learned(here, 'ann', { text: 'port 80 is open', scope: 'universal' });
    const status = (): readonly string[] => net.hosts.map((host) => host.engram(id)!.status);
    net.run(2000);
    there.say('ben', memory.VerifyIntent, { id, holds: true, check: 'nmap' });
    here.say('ann', memory.ReviseIntent, { id, confidence: 900 });
    net.run(2000);
    expect(status()).toEqual(['verified', 'verified']);
    here.say('ann', memory.ReviseIntent, { id, subject: 'port 22' });
    expect(here.engram(id)!.status).toBe('observed');
    net.run(2000);
    net.cut.add('0-1');
    here.say('ann', memory.ReviseIntent, { id, text: 'port 22 is open to the world' });
    net.run(10);
    // He has not heard of it.
    there.say('ben', memory.VerifyIntent, { id, holds: true, check: 'nmap' });
    expect(there.engram(id)!.status).toBe('verified');
    net.cut.clear();
    net.run(70_000);
    expect(status()).toEqual(['observed', 'observed']);
  });
});

describe('a long episode', () => {
  it('keeps accepting events and shows the latest ones', () => {
    const host = new MemoryHost();
    const events = (hour: number) =>
      Array.from({ length: 32 }, (_, i) => ({
        id: `${hour}/${i}`,
        at: hour * 100 + i,
        text: 'x'.repeat(4096),
      }));
    const { id = '' } = host.say('ann', memory.ExperienceIntent, { events: events(0) }) as {
      readonly id?: string;
    };
    for (const hour of [1, 2, 3]) {
      expect(
        host.say('ann', memory.ExperienceIntent, { episode: id, events: events(hour) }).ok,
      ).toBe(true);
    }
    const shown = host.engram(id)!.events;
    expect(shown.at(-1)!.id).toBe('3/31');
    expect(shown.length).toBeGreaterThan(32);
    const longest = Math.max(...[...host.records.values()].map(({ text }) => text.length));
    expect(longest, 'what a record may have').toBeLessThan(262_144);
  });
});

describe('scopes', () => {
  it('isolate instances and agents, and deny access that no rule allows', () => {
    const host = new MemoryHost();
    const id = learned(host, 'ann', { text: 'secret', scope: 'instance', instance: 'a' });
    const of = (agent: string, instance?: string) =>
      host.say(agent, memory.ReviseIntent, {
        id,
        text: 'x',
        ...(instance === undefined ? {} : { instance }),
      });
    expect([of('ann', 'b'), of('bob', 'a')].map((each) => each.ok || each.reason)).toEqual([
      'not-found',
      'not-found',
    ]);
    expect(of('ann', 'a').ok).toBe(true);
    for (const scope of ['agent/bob', 'instance/bob/a', 'collective/x', 'control/x']) {
      expect(host.say('ann', memory.LearnIntent, { text: 'x', scope }), scope).toMatchObject({
        ok: false,
        reason: 'denied',
      });
    }
  });

  it('promotion to a wider scope copies every field of a memory', () => {
    const host = new MemoryHost();
    const why = learned(host, 'ann', { text: 'the disk was full' });
    const events = [{ id: 'e1', at: START, text: 'it fell over' }];
    const said = { links: [{ kind: 'because', to: why }], validTo: START + 5 };
    const document = 'AAEC';
    const { id = '' } = host.say('ann', memory.ExperienceIntent, {
      text: 'outage',
      events,
      ...said,
    }) as { id?: string };
    const note = learned(host, 'ann', { text: 'a note', document });
    const copies = [id, note].map((each) =>
      host.say('ann', memory.PromoteIntent, { id: each, scope: 'universal' }),
    );
    expect(copies.map((copy) => host.engram((copy as { id: string }).id))).toMatchObject([
      { ...said, events: [{ ...events[0], author: 'agent:test/ann' }] },
      { text: 'a note', document },
    ]);
  });

  it('promotion to a wider scope keeps the original and names it in the copy', () => {
    const host = new MemoryHost();
    const id = learned(host, 'ann', { text: 'it was a race', type: 'episodic' });
    const copy = host.say('ann', memory.PromoteIntent, { id, scope: 'agent' });
    expect(copy).toMatchObject({ ok: true, scope: 'agent/ann' });
    expect(host.engram((copy as { id: string }).id)).toMatchObject({
      text: 'it was a race',
      origin: id,
      sources: [id],
    });
    expect(host.engram(id)!.scope).toBe('instance/ann/main');
  });
});

describe('repeated memories', () => {
  it('are consolidated into one with the same validity, apart from those of other periods', () => {
    const host = new MemoryHost();
    const closed = { text: 'the office is closed', validTo: START - 1 };
    for (const more of [closed, closed, { text: 'the office is closed' }]) {
      learned(host, 'ann', more);
    }
    host.say('ann', memory.ConsolidateIntent, {});
    host.wait(1000);
    const left = host.engrams().filter(({ archived }) => !archived);
    expect(left.map(({ validTo, sources }) => [validTo, sources.length])).toEqual([
      [null, 0],
      [START - 1, 2],
    ]);
  });
});

describe('working memory', () => {
  it('expires automatically, also across a crash', () => {
    const host = new MemoryHost();
    host.say('ann', memory.AttendIntent, { text: 'look at the tests', keep: 60_000 });
    host.wait(30_000);
    host.restart();
    expect(host.engrams()).toHaveLength(1);
    host.wait(31_000);
    expect(host.engrams()).toHaveLength(0);
  });
});

describe('forgetting', () => {
  it('also erases the sources of a consolidated memory, unless they are in use', () => {
    const host = new MemoryHost();
    const code = { text: 'the door code is 1234' };
    const [first] = Array.from({ length: 20 }, () => learned(host, 'ann', code));
    const consolidated = (): string => {
      host.say('ann', memory.ConsolidateIntent, {});
      host.wait(1000);
      return host.engrams().find(({ archived }) => !archived)!.id;
    };
    expect(host.say('ann', memory.EraseIntent, { id: consolidated() })).not.toHaveProperty('kept');
    host.restart();
    host.wait(10);
    expect([...host.records.values()].filter(({ text }) => text.includes('1234'))).toEqual([]);
    expect(host.engram(first!)).toBeNull();

    const [used] = [learned(host, 'ann', code), learned(host, 'ann', code)];
    const again = consolidated();
    const follows = learned(host, 'ann', { text: 'the door has a code', sources: [used] });
    expect(host.say('ann', memory.EraseIntent, { id: again })).toMatchObject({
      ok: true,
      kept: [used],
    });
    host.wait(10);
    expect(
      host
        .engrams()
        .map(({ id }) => id)
        .toSorted(),
    ).toEqual([used, follows].toSorted());
  });

  it('erases every revision, also on disk', () => {
    const host = new MemoryHost();
    const id = learned(host, 'ann', { text: 'first wording' });
    for (const text of ['second wording', 'third wording']) {
      host.say('ann', memory.ReviseIntent, { id, text });
    }
    expect(host.say('ann', memory.EraseIntent, { id })).toMatchObject({ ok: true });
    const texts = [...host.records.values()].map(
      ({ text }) => text + Buffer.from(text, 'base64').toString('latin1'),
    );
    expect(texts.join()).not.toContain('wording');
  });

  it("erases all of an instance's working memory, whatever its size", () => {
    const host = new MemoryHost(0, { config: { retention: 0 } });
    const bytes = (): number =>
      [...host.records.values()].reduce((sum, { text }) => sum + text.length, 0);
    for (let i = 0; i < 1100; i++) {
      host.say('ann', memory.RetractIntent, {
        id: learned(host, 'ann', { text: `thought ${i}`, scope: 'instance' }),
      });
    }
    host.wait(1000);
    expect(bytes()).toBeLessThan(1200);
    host.restart();
    expect(
      host.engram(learned(host, 'ann', { text: 'another one', scope: 'instance' }))!.text,
    ).toBe('another one');
  });
});

describe('skills', () => {
  it('are used in their newest version until it fails where the older one did not', () => {
    const host = new MemoryHost();
    const first = learned(host, 'ann', {
      type: 'procedural',
      text: 'restart the service',
      subject: 'outage',
    });
    for (let i = 0; i < 5; i++) {
      host.say('ann', memory.TriedIntent, { skill: first, succeeded: true });
    }
    const answer = host.say('ann', memory.RefineIntent, { skill: first, text: 'restart the host' });
    const second = (answer as { id: string }).id;
    const current = (): readonly string[] =>
      host
        .engrams()
        .filter(({ archived }) => !archived)
        .map(({ text }) => text);
    expect(current()).toEqual(['restart the host']);
    host.say('ann', memory.TriedIntent, { skill: second, succeeded: false });
    expect(current()).toEqual(['restart the service']);
    expect(host.engram(first)!.succeeded).toBe(5);
  });
});
