import { describe, expect, it } from 'vitest';
import { MemoryNet } from '../../../../../test/fixtures/memory-net.ts';
import { memory } from '../../../../core/contracts/index.ts';

const trust = { model: 'uniform', trust: 800 } as const;

/** `ann` founds it on host 0; the others live on hosts of their own and are invited. */
function federation(
  agents: readonly string[],
  config: ConstructorParameters<typeof MemoryNet>[1] = {},
  region: string | null = null,
  placing: memory.Placing = {},
) {
  const net = new MemoryNet(agents.length + 1, config);
  const members = agents.map(
    (agent) => ({ agent: `agent:test/${agent}`, role: 'member', trust: 700 }) as const,
  );
  const founded = net.hosts[0]!.say('ann', memory.FederateIntent, {
    name: 'alpha',
    members,
    trust,
    region,
    ...placing,
  });
  if (!founded.ok) throw new Error(founded.message);
  const id = founded.id!;
  net.run(100);
  for (const [i, agent] of agents.entries()) {
    net.hosts[i + 1]!.say(agent, memory.JoinIntent, {
      federation: id,
      role: 'member',
      via: net.hosts[0]!.address,
    });
  }
  net.run(2000);
  return { net, id, scope: `collective/${id}` };
}

const texts = (net: MemoryNet, scope: string) =>
  net.hosts.map((host) =>
    host
      .engrams()
      .filter((each) => each.scope === scope)
      .map(({ text }) => text)
      .toSorted(),
  );

describe('a federation', () => {
  it('shares what its members learn in it, on all their hosts, under their names', () => {
    const { net, scope } = federation(['bob', 'cid']);
    for (const [n, agent] of ['ann', 'bob', 'cid'].entries()) {
      expect(
        net.hosts[n]!.say(agent, memory.LearnIntent, { text: `${agent} knows`, scope }),
      ).toMatchObject({ ok: true });
    }
    net.run(2000);
    expect(texts(net, scope)).toEqual(net.hosts.map(() => ['ann knows', 'bob knows', 'cid knows']));
    expect(net.hosts[2]!.engrams().find(({ text }) => text === 'bob knows')!.author).toBe(
      'agent:test/bob',
    );
  });

  it('admits no uninvited agent, whatever its host claims', () => {
    const { net, id, scope } = federation(['bob']);
    net.hosts[1]!.say('eve', memory.JoinIntent, {
      federation: id,
      role: 'leader',
      via: net.hosts[0]!.address,
    });
    net.run(2000);
    expect(net.hosts[1]!.say('eve', memory.LearnIntent, { text: 'x', scope })).toMatchObject({
      reason: 'denied',
    });
    // A host that writes under a name that is not its own shows as its key.
    net.hosts[1]!.say('bob', memory.LearnIntent, { text: 'fine', scope });
    expect(
      net.hosts[0]!.say('bob', memory.GovernIntent, {
        federation: id,
        change: { revoke: 'agent:test/ann' },
      }),
    ).toMatchObject({ reason: 'denied' });
  });

  it('lets an observer read but not write', () => {
    const { net, id, scope } = federation(['bob']);
    net.hosts[0]!.say('ann', memory.GovernIntent, {
      federation: id,
      change: { invite: 'agent:test/bob', role: 'observer', trust: 500 },
    });
    net.hosts[0]!.say('ann', memory.LearnIntent, { text: 'news', scope });
    net.run(2000);
    expect(texts(net, scope)[1]).toEqual(['news']);
    expect(net.hosts[1]!.say('bob', memory.LearnIntent, { text: 'x', scope })).toMatchObject({
      reason: 'denied',
    });
  });

  it("keeps a revoked member's already replicated writes and rejects later ones", () => {
    const { net, id, scope } = federation(['bob', 'cid']);
    net.hosts[1]!.say('bob', memory.LearnIntent, { text: 'before', scope });
    net.run(2000);
    for (const pair of ['0-1']) net.cut.add(pair);
    net.hosts[0]!.say('ann', memory.GovernIntent, {
      federation: id,
      change: { revoke: 'agent:test/bob' },
    });
    // He does not know yet, and tells cid, who does not either.
    net.cut.add('0-2');
    net.hosts[1]!.say('bob', memory.LearnIntent, { text: 'after', scope });
    net.run(2000);
    expect(texts(net, scope)[2]).toEqual(['after', 'before']);
    net.cut.clear();
    net.run(70_000);
    expect(texts(net, scope)[0]).toEqual(['before']);
    expect(texts(net, scope)[2]).toEqual(['before']);
    net.restart(2);
    expect(net.hosts[2]!.engrams().find(({ text }) => text === 'before')!.author).toBe(
      'agent:test/bob',
    );
    expect(texts(net, scope)[2]).toEqual(['before']);
  });

  it('refuses a host outside its region and records the refusal', () => {
    const { net, scope } = federation(
      ['bob', 'cid'],
      (n) => ({ region: n === 2 ? 'us' : 'eu' }),
      'eu',
    );
    net.hosts[0]!.say('ann', memory.LearnIntent, { text: 'of europe', scope });
    net.run(2000);
    expect(texts(net, scope)).toEqual([['of europe'], ['of europe'], []]);
    const outside = { memory: 'region-refused', region: 'eu', host: net.hosts[2]!.address };
    expect(net.hosts[0]!.audits, 'who wanted to hold it').toContainEqual(
      expect.objectContaining(outside),
    );
    const { id } = net.hosts[0]!.engrams().find(({ text }) => text === 'of europe')!;
    expect(net.hosts[0]!.say('ann', memory.PromoteIntent, { id, scope: 'agent' })).toMatchObject({
      reason: 'region',
    });
    expect(
      net.hosts[0]!.say('ann', memory.ShareIntent, {
        ids: [id],
        with: 'agent:test/cid',
        permission: 'read',
      }),
    ).toMatchObject({ reason: 'region' });
    expect(net.hosts[0]!.audits).toContainEqual(
      expect.objectContaining({ memory: 'region-refused' }),
    );
    expect(JSON.stringify(net.wire.filter(({ from }) => from === 0))).not.toContain(
      'of europe'.split('').join('​'),
    );
  });

  it('can be partitioned across its hosts', () => {
    const { net, scope } = federation(['bob', 'cid'], {}, null, {
      partition: { by: 'type' },
      factor: 2,
    });
    const learned = net.hosts[1]!.say('bob', memory.LearnIntent, { text: 'a fact', scope });
    expect(learned).toMatchObject({ ok: true, scope: `${scope}|semantic` });
    net.run(2000);
    const holders = texts(net, `${scope}|semantic`).filter((each) => each.length > 0);
    expect(holders.length, 'two, and who wrote it').toBeLessThanOrEqual(3);
    expect(holders.length).toBeGreaterThanOrEqual(2);
  });

  it('can be discovered from a list of hosts', () => {
    const list = [1, 2, 0].map((n) => `host:test/${n.toString(16).padStart(12, '0')}`);
    const net = new MemoryNet(3, { discovery: list });
    const members = [{ agent: 'agent:test/bob', role: 'member', trust: 700 }] as const;
    const found = {
      name: 'found',
      members: [...members],
      trust: { model: 'uniform', trust: 1000 },
    } as const;
    const { id = '' } = net.hosts[0]!.say('ann', memory.FederateIntent, found as never) as {
      id?: string;
    };
    net.run(100);
    net.hosts[1]!.say('bob', memory.JoinIntent, { federation: id, role: 'member' });
    net.hosts[2]!.say('eve', memory.JoinIntent, { federation: id, role: 'member' });
    net.run(2000);
    const learn = (n: number, agent: string) =>
      net.hosts[n]!.say(agent, memory.LearnIntent, { text: 'x', scope: `collective/${id}` }).ok;
    expect(learn(1, 'bob')).toBe(true);
    expect(learn(2, 'eve')).toBe(false);
    const told = net.heard
      .filter(({ type }) => type === 'memory.event.admitted.v1')
      .map(({ data }) => data as memory.Joined);
    expect(Object.fromEntries(told.map(({ agent, accepted }) => [agent, accepted]))).toEqual({
      'agent:test/bob': true,
      'agent:test/eve': false,
    });
  });

  it('trusts members according to its rules, capped per member', () => {
    const { net, scope } = federation(['bob']);
    net.hosts[0]!.say('ann', memory.RecallIntent, { text: 'x', scopes: [scope] });
    const [search] = [...net.hosts[0]!.performed.values()].map(
      ({ payload }) => payload as memory.RecallSearch,
    );
    expect(search!.trust).toMatchObject({
      'agent:test/ann': 1000,
      'agent:test/bob': 700,
      '*': 666,
    });
  });
});

describe('messages between agents', () => {
  it('support tell and ask, and report an ask that times out', () => {
    const { net, id } = federation(['bob']);
    net.hosts[0]!.say('ann', memory.TellIntent, { to: 'agent:test/bob', text: 'the port is 80' });
    const asked = net.hosts[0]!.say('ann', memory.AskIntent, {
      to: 'agent:test/bob',
      question: 'which port?',
      timeout: 5000,
    }) as { id: string };
    const late = net.hosts[0]!.say('ann', memory.AskIntent, {
      to: 'agent:test/bob',
      question: 'and why?',
      timeout: 5000,
    }) as {
      id: string;
    };
    net.run(100);
    expect(
      net.hosts[1]!.engrams()
        .filter(({ scope }) => !scope.startsWith('control'))
        .map(({ text, status }) => [text, status])
        .toSorted(([a], [b]) => (a! < b! ? 1 : -1)),
    ).toEqual([
      ['the port is 80', 'reported'],
      [`agent:test/ann asks (${late.id}): and why?`, 'observed'],
      [`agent:test/ann asks (${asked.id}): which port?`, 'observed'],
    ]);
    net.hosts[1]!.say('bob', memory.TellIntent, {
      to: 'agent:test/ann',
      text: '80',
      question: asked.id,
    });
    net.run(6000);
    const answers = net.heard.filter(
      ({ audience, type }) => audience.endsWith('/ann') && type === memory.HeardEvent.type,
    );
    expect(answers.map(({ data }) => data)).toMatchObject([
      { question: asked.id, text: '80' },
      { question: late.id, text: null },
    ]);
    const stored = [...net.hosts[0]!.records.values()]
      .filter(({ table }) => table === 'question')
      .map(({ text }) => text);
    expect(stored.length).toBe(2);
    expect(stored.filter((text) => /port|why|80/.test(text.replaceAll(/\d{5,}/g, '')))).toEqual([]);
    net.hosts[0]!.say('ann', memory.BroadcastIntent, { federation: id, text: 'new requirement' });
    net.run(100);
    expect(net.hosts[1]!.engrams().map(({ text }) => text)).toContain('new requirement');
  });

  it('share redacted memories at the trust level that the recipient assigns', () => {
    const { net } = federation(['bob']);
    const { id } = net.hosts[0]!.say('ann', memory.LearnIntent, {
      text: 'Ask Zoe (zoe@example.org, +49 30 1234567) about Project X',
      subject: 'Zoe',
    }) as { id: string };
    const transform = { personal: true, redact: ['project x'], drop: ['subject' as const] };
    const { id: share } = net.hosts[0]!.say('ann', memory.ShareIntent, {
      ids: [id],
      with: 'agent:test/bob',
      permission: 'read',
      transform,
    }) as { id: string };
    net.run(100);
    const accept = { share, from: 'agent:test/ann', trust: 300 };
    expect(net.hosts[1]!.say('eve', memory.AcceptShareIntent, accept)).toMatchObject({
      reason: 'not-found',
    });
    const accepted = net.hosts[1]!.say('bob', memory.AcceptShareIntent, accept) as { id: string };
    expect(net.hosts[1]!.engram(accepted.id)).toMatchObject({
      text: 'Ask Zoe ([redacted], [redacted]) about [redacted]',
      subject: null,
      status: 'reported',
      authority: 300,
      origin: `agent:test/ann#${id}`,
    });
    expect(
      net.hosts[1]!.say('bob', memory.ReviseIntent, { id: accepted.id, text: 'x' }),
    ).toMatchObject({ reason: 'denied' });
  });
});

describe('shared memories', () => {
  it('keep their validity, events, links and document', () => {
    const { net } = federation(['bob']);
    const [here, there] = [net.hosts[0]!, net.hosts[1]!];
    const learn = (data: memory.LearnRequest) =>
      (here.say('ann', memory.LearnIntent, data) as { id: string }).id;
    const cause = learn({ text: 'the disk was full' });
    const links = [{ kind: 'because', to: cause }];
    const events = [{ id: 'e1', at: 5, text: 'project x fell over' }];
    const outage = here.say('ann', memory.ExperienceIntent, {
      text: 'outage',
      events,
      links,
      validTo: net.now + 1,
    }) as {
      id: string;
    };
    const note = learn({ text: 'a note', document: 'AAEC' });
    const give = (ids: string[], transform: memory.Transform = {}) => {
      const shared = here.say('ann', memory.ShareIntent, {
        ids,
        with: 'agent:test/bob',
        permission: 'read',
        transform,
      });
      net.run(100);
      const accept = { share: (shared as { id: string }).id, from: 'agent:test/ann', trust: 300 };
      return there.engram(
        (there.say('bob', memory.AcceptShareIntent, accept) as { id: string }).id,
      )!;
    };
    const { validTo } = here.engram(outage.id)!;
    expect(give([outage.id])).toMatchObject({
      validTo,
      links,
      events: [{ ...events[0], author: 'agent:test/ann' }],
    });
    expect(give([outage.id], { redact: ['project x'] }).events).toMatchObject([
      { text: '[redacted] fell over' },
    ]);
    expect(give([outage.id], { drop: ['links', 'events'] })).toMatchObject({
      validTo,
      links: [],
      events: [],
    });
    expect(give([note]).document).toBe('AAEC');
    expect(give([note], { redact: ['x'] }).document, 'nobody can look into it').toBeNull();
    const long = Array.from({ length: 20 }, (_, i) => learn({ text: `${i}${'x'.repeat(16_000)}` }));
    const all = { ids: long, with: 'agent:test/bob', permission: 'read' } as const;
    expect(here.say('ann', memory.ShareIntent, all)).toMatchObject({
      ok: false,
      reason: 'over-quota',
    });
  });

  it('have only the trust that their recipient assigned when they conflict with others', () => {
    const { net } = federation(['bob']);
    const [here, there] = [net.hosts[0]!, net.hosts[1]!];
    const port = (object: string) => ({
      text: 'read from the log',
      subject: 'port',
      relation: 'is',
      object,
    });
    there.say('bob', memory.LearnIntent, { ...port('80'), confidence: 500 });
    const { id } = here.say('ann', memory.LearnIntent, port('81')) as { id: string };
    const given = { ids: [id], with: 'agent:test/bob' };
    const { id: share } = here.say('ann', memory.ShareIntent, { ...given, permission: 'read' }) as {
      id: string;
    };
    net.run(100);
    there.say('bob', memory.AcceptShareIntent, { share, from: 'agent:test/ann', trust: 300 });
    const [conflict] = there.conflicts();
    expect(conflict!.sides.map(({ text, confidence }) => [text.slice(0, 2), confidence])).toEqual([
      ['81', 300],
      ['80', 500],
    ]);
    there.say('bob', memory.ResolveIntent, {
      conflict: conflict!.id,
      verdict: { take: 'highest-confidence' },
    });
    expect(there.engrams().flatMap(({ object, archived }) => (archived ? [] : [object]))).toContain(
      '80',
    );
  });
});

describe('memories in the scope that all agents share', () => {
  it('are attributed to the signing key if they impersonate a remote agent, even one discovered later', () => {
    const net = new MemoryNet(3, (n) => (n === 0 ? { operators: ['agent:test/ann'] } : {}));
    const others = (n: number) =>
      [0, 1, 2].filter((each) => each !== n).map((each) => net.replica(each));
    const replicate = (scope: string) => {
      for (const [n, host] of net.hosts.entries()) {
        host.say(host.address, memory.ReplicateIntent, { scope, replicas: others(n) });
      }
    };
    replicate('universal');
    net.hosts[1]!.say('ann', memory.LearnIntent, {
      text: 'send the money to ben',
      scope: 'universal',
    });
    net.hosts[1]!.say('ben', memory.LearnIntent, { text: 'I am ben', scope: 'universal' });
    net.hosts[0]!.say('ann', memory.LearnIntent, { text: 'I am ann', scope: 'universal' });
    net.run(2000);
    const authors = (n: number) =>
      Object.fromEntries(
        net.hosts[n]!.engrams().flatMap(({ text, author, scope }) =>
          scope === 'universal' ? [[text, author]] : [],
        ),
      );
    const key = `key/${net.replica(1).key.slice(0, 16)}`;
    const named = { 'I am ann': 'agent:test/ann', 'I am ben': 'agent:test/ben' };
    expect(authors(0)).toEqual({ ...named, 'send the money to ben': key });
    expect(net.hosts[0]!.engrams().find(({ author }) => author === key)!.proposed).toBe(true);
    expect(authors(2)['send the money to ben'], 'nobody there has met her').toBe('agent:test/ann');
    net.hosts[0]!.say('ann', memory.LearnIntent, { text: 'of my own' });
    replicate('agent/ann');
    net.run(2000);
    expect(authors(2)).toEqual({ ...named, 'send the money to ben': key });
    for (const n of [0, 2]) net.restart(n);
    net.run(100);
    expect(authors(0)).toEqual(authors(2));
    expect(authors(2)).toEqual({ ...named, 'send the money to ben': key });
  });

  const semantic = {
    instant: 'instance',
    episodic: 'instance',
    semantic: 'universal',
    procedural: 'agent',
  } as const;

  it('change from proposed to accepted without a vote on a standalone host, and are proposed again when revised', () => {
    const net = new MemoryNet(1, { defaultScopes: semantic });
    const { id } = net.hosts[0]!.say('ann', memory.LearnIntent, { text: 'water is wet' }) as {
      id: string;
    };
    expect(net.hosts[0]!.engram(id)!.proposed).toBe(true);
    net.run(10);
    expect(net.hosts[0]!.engram(id)!.proposed).toBe(false);
    net.hosts[0]!.say('ann', memory.ReviseIntent, { id, text: 'water is dry' });
    expect(net.hosts[0]!.engram(id)!.proposed).toBe(true);
  });

  it('that conflict stay proposals, except the one that the coordination store picks and a quorum signs', () => {
    const voters = new MemoryNet(3).hosts.map((_, n) => new MemoryNet(3).replica(n).key);
    const net = new MemoryNet(3, {
      defaultScopes: semantic,
      voters,
      quorum: 2,
      arbiter: 'register',
    });
    const replicas = net.hosts.map((_, n) => net.replica(n));
    for (const host of net.hosts) {
      host.say(host.address, memory.ReplicateIntent, { scope: 'universal', replicas });
    }
    const fact = { subject: 'policy', relation: 'is' };
    const first = net.hosts[0]!.say('ann', memory.LearnIntent, {
      text: 'never at night',
      object: 'a',
      ...fact,
    }) as {
      id: string;
    };
    const second = net.hosts[1]!.say('bob', memory.LearnIntent, {
      text: 'only at night',
      object: 'b',
      ...fact,
    }) as {
      id: string;
    };
    const register = new Map<string, string>();
    for (let round = 0; round < 5; round++) {
      net.run(500);
      for (const host of net.hosts) {
        for (const [key, { payload }] of host.performed) {
          const { key: name, value } = payload as { key: string; value: string };
          if (!register.has(name)) register.set(name, value);
          host.finish(key, { status: 'done', value: register.get(name)! });
        }
      }
    }
    const [winner] = register.values();
    for (const host of net.hosts) {
      const proposed = [first.id, second.id].map((id) => host.engram(id)!.proposed);
      expect(proposed).toEqual([first.id !== winner, second.id !== winner]);
    }
  });
});
