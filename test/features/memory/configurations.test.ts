/** Agents on hosts of their own that share a home: real stores, keys, sockets, register and DNS. */
import { setServers } from 'node:dns';
import { afterEach, describe, expect, it } from 'vitest';
import { type Memory, type MemoryOptions, openMemory } from '../../../src/entry/index.ts';
import { memoryIdentity } from '../../../src/features/memory/open.ts';
import { memory } from '../../../src/core/contracts/index.ts';
import { hex } from '../../../src/core/kernel/index.ts';
import { until } from '../../support/poll.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import { nameServer } from './name-server.ts';

const opened: { close(): unknown }[] = [];
afterEach(async () => {
  for (const each of opened.splice(0).toReversed()) await each.close();
});

async function open(
  home: string,
  host: string,
  agent: string,
  more: Partial<MemoryOptions> = {},
): Promise<Memory> {
  const one = await openMemory({
    home,
    host,
    agent: `agent:memory/${agent}`,
    peers: 'machine',
    ...more,
  });
  opened.push(one);
  return one;
}

const findByText = (of: Memory, text: string) =>
  of.engrams().find((each) => each.text === text && !each.archived);

describe('one agent with many instances', () => {
  it('propagates what one instance learns to all others immediately', async ({ annotate }) => {
    await annotate('opens two hosts');
    const home = temporaryDirectory('instances');
    const config = { syncEvery: 30_000 };
    const all = [
      await open(home, 'one', 'ann', { config }),
      await open(home, 'two', 'ann', { config }),
    ];
    for (const each of all) {
      await each.replicate(
        'agent/ann',
        all.map(({ identity }) => identity),
      );
    }
    await all[0]!.learn({ text: 'tests need a database' });
    await all[0]!.learn({ text: 'asked in this conversation', type: 'episodic' });
    await until(() => findByText(all[1]!, 'tests need a database'));
    expect(findByText(all[1]!, 'asked in this conversation')).toBeUndefined();
    expect(all[1]!.metrics()['skein_memory_received_bytes_total']).toBeGreaterThan(0);
    const { text, tokens } = await all[1]!.buildContext({ tokens: 64, text: 'database' });
    expect(text).toMatch(
      /^Known\n- tests need a database \(agent:memory\/ann, observed, \d+ %\)\n$/,
    );
    expect(tokens).toBeLessThanOrEqual(64);
  });
});

describe('a scope replicated on several hosts', () => {
  it('refuses replicas outside its region, and accepts writes only on its primary, which gets replication acknowledgements', async ({
    annotate,
  }) => {
    await annotate('opens two hosts');
    const home = temporaryDirectory('placed');
    const more = { config: { region: 'eu' } };
    const all = [await open(home, 'one', 'ann', more), await open(home, 'two', 'ann', more)];
    const placing = { region: 'eu', strategy: 'primary', partition: { by: 'type' } } as const;
    const identities = all.map(({ identity: { address, keys } }) => ({
      address,
      keys,
      region: 'eu',
    }));
    for (const each of all) {
      expect(await each.replicate('agent/ann', identities, placing)).toMatchObject({ ok: true });
    }
    const learn = async (each: Memory) => ({
      each,
      answer: await each.say(memory.LearnIntent, { text: 'the disk is full' }),
    });
    const { each: writer, answer } = await until(async () => {
      const tried = await Promise.all(all.map(learn));
      return tried.find((one) => one.answer.ok) ?? false;
    });
    expect(answer).toMatchObject({ scope: 'agent/ann|semantic' });
    const { id = '' } = answer as { readonly id?: string };
    expect(await writer.held(id, 'all')).toEqual({ token: id, reached: true, held: 2, of: 2 });
    const other = all.find((each) => each !== writer)!;
    // Held is in its log; what follows from it is worked out in steps.
    expect((await until(() => findByText(other, 'the disk is full'))).id).toBe(id);
    await expect(other.learn({ text: 'x' })).rejects.toThrow('send writes to that host');
    const elsewhere = identities.map((each) => ({ ...each, region: 'us' }));
    expect(await writer.replicate('agent/ann', elsewhere, placing)).toMatchObject({
      ok: false,
      reason: 'region',
    });
    await expect(writer.federate('far', [], undefined, { region: 'us' })).rejects.toThrow(
      'would be restricted to region us',
    );
  });
});

describe('a federation of agents', () => {
  it.each([
    ['the configured trust', { trust: { model: 'uniform', trust: 100 } }, undefined, 100],
    [
      'a trust argument over the configuration',
      { trust: { model: 'uniform', trust: 100 } },
      { model: 'uniform', trust: 500 },
      500,
    ],
    ['full trust if none is configured', {}, undefined, 1000],
  ])(
    "weights the confidence of another member's memory by %s",
    async (_, config, trust, confidence) => {
      const home = temporaryDirectory('federation');
      const ann = await open(home, 'one', 'ann', { config });
      const ben = await open(home, 'two', 'ben');
      const { id, scope } = await ann.federate('project', [ben.agent], trust);
      await ben.join(id, ann.identity.address);
      await ben.learn({ text: 'the cache is warm', scope });
      await until(() => findByText(ann, 'the cache is warm'));
      expect((await ann.recall({ text: 'cache', scopes: [scope] })).found[0].confidence).toBe(
        confidence,
      );
    },
  );

  it('discovers members by DNS, who exchange memories weighted by reputation', async ({
    annotate,
  }) => {
    await annotate('opens two hosts and a name server');
    const home = temporaryDirectory('federation');
    const ann = await open(home, 'one', 'ann');
    const dns = await nameServer('agents.internal', [
      'v=spf1 -all',
      `skein-host=${ann.identity.address}`,
    ]);
    opened.push(dns);
    setServers([dns.at]);
    const config = { discovery: { domain: 'agents.internal' }, syncEvery: 60_000 };
    const ben = await open(home, 'two', 'ben', {
      config,
      onAsked: (from, question) => `${question} Node 24, ${from.slice(-3)}`,
    });
    const { id, scope } = await ann.federate('project-agents', [ben.agent], {
      model: 'reputation',
      initial: 666,
      decay: 977,
      boost: 20,
      penalty: 200,
      bucket: 86_400_000,
    });
    const cid = await open(home, 'two-b', 'cid', { config });
    await expect(cid.join(id)).rejects.toThrow('agent:memory/cid is not invited');
    await ben.join(id);

    const claim = await ann.learn({ text: 'the cache is always warm', scope });
    await until(() => findByText(ben, 'the cache is always warm'));
    const worth = async (): Promise<number> =>
      (await ben.recall({ text: 'cache', scopes: [scope] })).found[0]!.confidence;
    expect(await worth()).toBe(666);
    await ben.say(memory.VerifyIntent, { id: claim, holds: false, check: 'curl -I, twice' });
    expect(await worth()).toBe(466);

    expect(await ann.ask(ben.agent, 'Which Node?')).toBe('Which Node? Node 24, ann');
    expect(await ben.ask(ann.agent, 'And why?', 50)).toBeNull();
    await ann.tell(ben.agent, 'the build moved');
    await ann.broadcast(id, 'freeze at noon');
    await until(() => findByText(ben, 'the build moved') && findByText(ben, 'freeze at noon'));

    const secret = await ann.learn({ text: 'ask zoe@example.org for the key' });
    await ann.share([secret], ben.agent, { transform: { personal: true } });
    const [offer] = await until(async () => (await ben.offers()).length > 0 && ben.offers());
    await ben.accept(offer, 300);
    expect(findByText(ben, 'ask [redacted] for the key')).toMatchObject({
      status: 'reported',
      authority: 300,
      author: ben.agent,
    });
    await expect(ann.share([secret], 'agent:memory/dan')).rejects.toThrow(
      'the host of agent:memory/dan is unknown',
    );
  });
});

describe('hosts that share a coordination store', () => {
  it('agree by quorum on one of two conflicting facts in the scope that all share, and only one host calls onConflict', async ({
    annotate,
  }) => {
    await annotate('opens three hosts');
    const home = temporaryDirectory('register');
    const names = ['one', 'two', 'three'];
    const identities = await Promise.all(names.map((host) => memoryIdentity({ home, host })));
    const voters = identities.map(({ keys }) => hex(keys.publicKey));
    const asked: string[] = [];
    const resolved: string[] = [];
    const all: Memory[] = [];
    for (const host of names) {
      const onConflict = ({ about }: memory.Conflict) => {
        asked.push(about);
        return { take: 'highest-confidence' } as const;
      };
      all.push(
        await open(home, host, 'ann', {
          config: { voters, quorum: 2 },
          onConflict,
          onResolved: ({ how }) => void resolved.push(how),
        }),
      );
    }
    for (const each of all) await each.replicate('universal', identities);
    const policy = { scope: 'universal', subject: 'deploys at night', relation: 'are' };
    const ids = [
      await all[0]!.learn({ ...policy, text: 'never' }),
      await all[1]!.learn({ ...policy, text: 'always' }),
    ];
    const states = (each: Memory) =>
      ids.map((id) => each.engrams().find((one) => one.id === id)?.proposed);
    await until(() =>
      all.every((each) => new Set(states(each)).size === 2 && !states(each).includes(undefined)),
    );
    expect(new Set(all.map((each) => states(each).join())).size).toBe(1);

    const fact = {
      scope: 'universal',
      subject: 'node version',
      relation: 'is',
      text: 'as measured',
    };
    await Promise.all([
      all[0]!.learn({ ...fact, object: '24', confidence: 900 }),
      all[1]!.learn({ ...fact, object: '22', confidence: 300 }),
    ]);
    const holds = (each: Memory) =>
      each.engrams().filter(({ subject, archived }) => subject === 'node version' && !archived);
    await until(
      async () =>
        (await Promise.all(all.map((each) => each.conflicts()))).flat().length === 0 &&
        asked.length > 0 &&
        all.every(
          (each) => holds(each).every(({ object }) => object === '24') && holds(each).length === 1,
        ),
    );
    expect(asked).toEqual(['node version is']);
    await until(() => resolved.includes('highest-confidence'));
  });
});
