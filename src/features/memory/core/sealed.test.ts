import { describe, expect, it } from 'vitest';
import { MemoryNet } from '../../../../test/fixtures/memory-net.ts';
import {
  cheapCrypto,
  emptyScope,
  keysOf,
  TERMS,
  writerOf,
} from '../../../../test/fixtures/memory-replica.ts';
import { memory } from '../../../core/contracts/index.ts';
import { GroupKeys } from './sharing/group-keys.ts';

const trust = { model: 'uniform', trust: 1000 } as const;
const WORDS = /kelp|anemone|urchin|limpet/;

/**
 * ann founds it on host 0, ben lives on host 1, and the relay on host 2 is the only one that both
 * hear.
 */
function sealedFederation(sealed: 'all' | 'later', others: readonly string[] = []) {
  const agents = ['ann', 'ben', 'buoy', ...others];
  const net = new MemoryNet(agents.length, { syncEvery: 1000 });
  const members = agents.slice(1).map(
    (agent) =>
      ({
        agent: `agent:test/${agent}`,
        role: agent === 'buoy' ? 'relay' : 'member',
        trust: 1000,
      }) as const,
  );
  const founded = net.hosts[0]!.say('ann', memory.FederateIntent, {
    name: 'harbour',
    members,
    trust,
    sealed,
  });
  if (!founded.ok) throw new Error(founded.message);
  const id = founded.id!;
  net.run(100);
  const join = (n: number): void => {
    net.hosts[n]!.say(agents[n]!, memory.JoinIntent, {
      federation: id,
      role: 'member',
      via: net.hosts[0]!.address,
    });
    net.run(3000);
  };
  join(1);
  join(2);
  net.cut.add('0-1');
  const scope = `collective/${id}`;
  const texts = (n: number): readonly string[] =>
    net.hosts[n]!.engrams()
      .filter((each) => each.scope === scope)
      .map(({ text }) => text)
      .toSorted();
  const learn = (n: number, text: string) =>
    net.hosts[n]!.say(agents[n]!, memory.LearnIntent, { text, scope, tags: [text] });
  const govern = (change: Parameters<typeof memory.GovernIntent.check>[0]) =>
    net.hosts[0]!.say('ann', memory.GovernIntent, { federation: id, change } as never);
  return { net, id, scope, join, texts, learn, govern };
}

/** Every byte that a host ever wrote or heard, base 64 opened too. */
function bytesOf(net: MemoryNet, n: number): string {
  const opened = (text: string): string =>
    text.replaceAll(
      /[A-Za-z0-9+/]{16,}={0,2}/g,
      (each) => each + Buffer.from(each, 'base64').toString('latin1'),
    );
  return (
    opened(JSON.stringify([...net.hosts[n]!.records])) +
    net.wire.map(({ text }) => opened(text)).join('\n')
  );
}

describe('an encrypted federation', () => {
  it('syncs through a relay that stores the data but cannot read it', () => {
    const { net, scope, texts, learn } = sealedFederation('all');
    expect(learn(0, 'kelp at quay 4')).toMatchObject({ ok: true });
    expect(learn(1, 'anemone at quay 5')).toMatchObject({ ok: true });
    net.run(5000);
    expect(texts(0)).toEqual(['anemone at quay 5', 'kelp at quay 4']);
    expect(texts(1)).toEqual(['anemone at quay 5', 'kelp at quay 4']);
    expect(texts(2)).toEqual([]);
    expect(
      [...net.hosts[2]!.records.keys()].filter((key) => key.startsWith('log/')).length,
    ).toBeGreaterThan(2);
    expect(bytesOf(net, 2)).not.toMatch(WORDS);
    // Whoever runs the relay cannot write either.
    expect(net.hosts[2]!.say('buoy', memory.LearnIntent, { text: 'x', scope })).toMatchObject({
      ok: false,
      reason: 'denied',
    });
    net.restart(0);
    net.restart(1);
    net.restart(2);
    expect(learn(1, 'urchin at quay 6')).toMatchObject({ ok: true });
    net.run(5000);
    expect(texts(0)).toEqual(['anemone at quay 5', 'kelp at quay 4', 'urchin at quay 6']);
    expect(bytesOf(net, 2)).not.toMatch(WORDS);
  });

  it('keeps later writes unreadable for a revoked member', () => {
    const { net, scope, texts, learn, govern, id } = sealedFederation('all', ['cid']);
    net.hosts[3]!.say('cid', memory.JoinIntent, {
      federation: id,
      role: 'member',
      via: net.hosts[0]!.address,
    });
    net.run(3000);
    const before = learn(0, 'kelp') as { id: string };
    net.run(5000);
    expect(texts(3)).toEqual(['kelp']);
    expect(govern({ revoke: 'agent:test/cid' })).toMatchObject({ ok: true });
    const after = learn(0, 'urchin') as { id: string };
    net.run(5000);
    expect(texts(1)).toEqual(['kelp', 'urchin']);
    // The relay is on his side: he has his own records, and all of the relay's.
    for (const [key, record] of net.hosts[2]!.records) {
      if (key.startsWith('log/')) net.hosts[3]!.records.set(key, record);
    }
    net.restart(3);
    expect(net.hosts[3]!.room.query({ ask: 'scopes' })).toContain(scope);
    expect([before, after].map(({ id: each }) => net.hosts[3]!.engram(each)?.text)).toEqual([
      'kelp',
      undefined,
    ]);
  });

  it('lets a new member read either the whole history or only later writes', () => {
    for (const sealed of ['all', 'later'] as const) {
      const { net, texts, learn, join } = sealedFederation(sealed, ['dora']);
      learn(0, 'kelp');
      net.run(5000);
      join(3);
      learn(1, 'limpet');
      net.run(8000);
      expect(texts(3), `sealed ${sealed}`).toEqual(
        sealed === 'all' ? ['kelp', 'limpet'] : ['limpet'],
      );
      expect(texts(0), `sealed ${sealed}`).toEqual(['kelp', 'limpet']);
    }
  });

  it('supports conflict detection and erasure, including on the relay', () => {
    const { net, texts, scope } = sealedFederation('all');
    const depth = { subject: 'quay 4', relation: 'is', scope };
    const first = net.hosts[0]!.say('ann', memory.LearnIntent, {
      text: 'kelp'.repeat(3000),
      ...depth,
      object: '7 m',
    }) as {
      id: string;
    };
    net.hosts[1]!.say('ben', memory.LearnIntent, { text: 'limpet', ...depth, object: '5 m' });
    net.run(5000);
    expect(net.hosts.map((host) => host.conflicts().length)).toEqual([1, 1, 0]);
    const held = (): number =>
      [...net.hosts[2]!.records].reduce(
        (sum, [key, { text }]) => sum + (key.startsWith('log/') ? text.length : 0),
        0,
      );
    const before = held();
    expect(net.hosts[0]!.say('ann', memory.EraseIntent, { id: first.id })).toMatchObject({
      ok: true,
    });
    net.run(5000);
    expect(texts(0)).toEqual(['limpet']);
    expect(texts(1)).toEqual(['limpet']);
    expect(before - held()).toBeGreaterThan(12_000);
  });

  it('decrypts operations that arrived before their key once the key arrives', () => {
    const { net, texts, learn, govern } = sealedFederation('all');
    const { room } = net.hosts[1]!;
    const handle = room.handle.bind(room);
    let withheld = true;
    room.handle = (input, ...rest) => {
      const said =
        input.kind === 'message'
          ? (input.envelope.data as { readonly bytes?: string }).bytes
          : undefined;
      if (withheld && said !== undefined && Buffer.from(said, 'base64').includes('control/')) {
        return;
      }
      handle(input, ...rest);
    };
    govern({ rekey: true });
    learn(0, 'kelp');
    net.run(4000);
    expect(texts(1)).toEqual([]);
    withheld = false;
    net.run(30_000);
    expect(texts(1)).toEqual(['kelp']);
  });

  it('distributes a new key to hundreds of hosts although its founder crashes repeatedly', () => {
    const { net, id, govern } = sealedFederation('all');
    const [founder] = net.hosts;
    const crowd = Array.from({ length: 100 }, (_, i) => ({
      agent: `agent:test/m${i}`,
      key: i.toString(16).padStart(64, 'a'),
    }));
    for (const { agent, key } of crowd) {
      const host = `host:test/${agent.slice(11)}`;
      govern({ admit: { agent, key, host, box: key, role: 'member', trust: 500, region: null } });
    }
    net.run(1000);
    const keyed = (number: number): readonly string[] =>
      founder!.engrams().flatMap(({ scope, subject }) => {
        const [of, key = ''] = subject?.split(' ') ?? [];
        return scope === `control/${id}` && of === `${number}` && key.startsWith('aaa')
          ? [key]
          : [];
      });
    expect(keyed(1).length).toBe(100);
    expect(govern({ revoke: crowd[7]!.agent })).toMatchObject({ ok: true });
    let deaths = 0;
    for (; keyed(2).length < 99; deaths++) {
      net.run(2);
      net.restart(0);
    }
    net.run(1000);
    expect(deaths).toBeGreaterThan(1);
    expect(keyed(2).toSorted()).toEqual(
      keyed(1)
        .filter((key) => key !== crowd[7]!.key)
        .toSorted(),
    );
  });

  it('rejects unencrypted operations from any signer', () => {
    const crypto = cheapCrypto();
    const terms = { ...TERMS, sealed: true };
    const keys = new GroupKeys(crypto);
    keys.latest = 1;
    const sealed = emptyScope(crypto, terms, { keys });
    const author = keysOf(crypto, 1);
    expect(
      writerOf(sealed, author, 0).create([{ field: 'text', set: 'kelp' }], 1000),
    ).toMatchObject({
      ok: false,
      reason: 'sealed',
    });
    // A host that does not keep to it: same scope, same author, and values as they are.
    const careless = emptyScope(crypto, TERMS);
    careless.hash.set(sealed.hash);
    const writer = writerOf(careless, author, 0);
    writer.create([{ field: 'text', set: 'kelp' }], 1000);
    writer.sign();
    expect(sealed.take(careless.logs[0]!.segment(0, Infinity)!, 2000)).toMatchObject({
      ok: false,
      reason: 'bytes',
    });
  });
});
