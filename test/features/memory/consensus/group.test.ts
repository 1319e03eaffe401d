/** Consensus groups through the public API, with members that share a state directory. */
import { rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import { MemoryRefused, openMemory } from '../../../../src/entry/index.ts';
import { temporaryDirectory } from '../../../support/temporary.ts';

const PATIENT = { timeoutMs: 60_000 };
// The default is as long as a poll, so one missed push would fail a test.
const config = { syncEvery: 2000 };
const limit = (object) => ({
  text: `refunds stop at ${object}`,
  subject: 'Refund limit',
  relation: 'is',
  object,
});
const recalled = async (memory, text = 'refunds') =>
  (await memory.recall({ text })).found.map((each) => each.text);
const refusal = (promise) =>
  promise.then(
    () => expect.unreachable(),
    (error) => error,
  );

async function group(protocol, names, before = async () => {}) {
  const home = temporaryDirectory('group');
  const plain = async (host, more = {}) => {
    const memory = await openMemory({ home, host, agent: `agent:memory/${host}`, config, ...more });
    onTestFinished(() => memory.close());
    return memory;
  };
  const members = [];
  for (const host of names) {
    const memory = await plain(host);
    await before(memory);
    members.push(memory.card);
    await memory.close();
  }
  return {
    home,
    members,
    plain,
    open: (host, more) => plain(host, { consensus: { protocol, members }, ...more }),
  };
}

describe.for([
  ['paxos', ['a', 'b', 'c']],
  ['pbft', ['a', 'b', 'c', 'd']],
])('a %s group', ([protocol, names]) => {
  it('agrees on one of competing facts and its replacement, including a member that was down', async () => {
    const { open } = await group(protocol, names);
    const running = await Promise.all(names.slice(0, -1).map((host) => open(host)));
    const [a, b] = running;
    const results = await Promise.allSettled([
      a.learnWithConsensus(limit('100'), PATIENT),
      b.learnWithConsensus({ ...limit('200'), subject: 'refund LIMIT' }, PATIENT),
    ]);
    const first = results.find(({ status }) => status === 'fulfilled').value;
    const { reason } = results.find(({ status }) => status === 'rejected');
    expect(reason).toBeInstanceOf(MemoryRefused);
    expect(reason).toMatchObject({
      reason: 'denied',
      retryable: false,
      agreement: { status: 'lost', winner: first },
    });
    for (const each of running) {
      await expect
        .poll(async () => (await each.recall({ text: 'refunds' })).found)
        .toMatchObject([{ id: first, contested: false }]);
      expect(await each.conflicts()).toEqual([]);
    }
    await expect(a.revise(first, { text: 'refunds never stop' })).rejects.toThrow(
      'propose a memory that replaces it',
    );
    await expect(
      a.learnWithConsensus(limit('1'), { replaces: reason.agreement.id }),
    ).rejects.toMatchObject({
      reason: 'not-found',
    });

    const second = await b.learnWithConsensus(limit('300'), { ...PATIENT, replaces: first });
    expect(await recalled(b)).toEqual(['refunds stop at 300']);
    const stale = await refusal(
      b.learnWithConsensus(limit('400'), { ...PATIENT, replaces: first }),
    );
    expect(stale.agreement).toMatchObject({ status: 'lost', winner: second });
    expect(
      (await Array.fromAsync(b.entries()))
        .filter(({ archived }) => !archived)
        .map(({ object }) => object),
    ).toEqual(['300']);

    // It has to learn of the erased memory's decision before it can sign the replacement.
    await (a.get(first).author === a.agent ? a : b).erase(first);
    for (const each of running) await expect.poll(() => each.get(first)).toBeNull();
    const late = await open(names.at(-1));
    await expect.poll(() => recalled(late)).toEqual(['refunds stop at 300']);
    await expect.poll(async () => (await late.agreement(second)).signers.length).toBe(names.length);
  });

  it('leaves a fact proposed without a quorum, and decides it when members return', async () => {
    const { open, plain } = await group(protocol, names);
    const alone = await open('a');
    const options = { timeoutMs: 50, idempotencyKey: 'limit' };
    const error = await refusal(alone.learnWithConsensus(limit('100'), options));
    expect(error).toMatchObject({
      reason: 'unavailable',
      agreement: { status: 'proposed', signers: [] },
    });
    expect(error.message).toMatch(/no quorum within 50 ms.*may still be agreed/);
    await alone.close();

    const offline = await plain('a', { peers: 'none' });
    expect(await offline.recall({ text: 'refunds' })).toEqual({
      found: [],
      gaps: ['1 more memory matches but is not agreed'],
    });
    expect((await offline.buildContext({ tokens: 100, text: 'refunds' })).text).toBe('');
    await expect(offline.learnWithConsensus(limit('5'))).rejects.toThrow(
      'not connected to the other members',
    );
    await offline.close();

    const [a] = await Promise.all([plain('a'), ...names.slice(2).map((host) => open(host))]);
    expect(await a.learnWithConsensus(limit('100'), { ...options, ...PATIENT })).toBe(
      error.agreement.id,
    );
    expect(await recalled(a)).toEqual(['refunds stop at 100']);
  });

  it('agrees on all pending memories, even more than it runs concurrently and those learned before the group existed', async () => {
    const earlier = (memory) =>
      Promise.all(
        Array.from({ length: 3 }, (_, i) =>
          memory.learn({ scope: 'universal', text: `note ${i} of ${memory.agent}` }),
        ),
      );
    const { open } = await group(protocol, names, earlier);
    const a = await open('a');
    expect(await recalled(a, 'note')).toEqual([]);
    const all = [a, ...(await Promise.all(names.slice(1).map((host) => open(host))))];
    const agreed = (memory) => memory.engrams().filter(({ proposed }) => !proposed).length;
    await expect
      .poll(() => all.map(agreed), { timeout: 90_000 })
      .toEqual(all.map(() => 3 * names.length));
  });
});

describe('a consensus group', () => {
  it('rejects invalid definitions and requests', async () => {
    const { home, members, plain, open } = await group('paxos', ['a', 'b', 'c']);
    const joining = (consensus) =>
      plain('a', { consensus: { protocol: 'paxos', members, ...consensus } });
    await expect(joining({ protocol: 'pbft' })).rejects.toThrow('pbft needs at least 4 members');
    await expect(joining({ quorum: 1 })).rejects.toThrow('must be from 2 to 3, got 1');
    await expect(joining({ members: members.slice(1) })).rejects.toThrow(
      'do not include this memory',
    );
    await expect(joining({ members: [...members, members[1]] })).rejects.toThrow(
      'list each memory once',
    );
    await expect(joining({ members: ['b'] })).rejects.toThrow('must be a card');
    await expect((await plain('b')).learnWithConsensus(limit('1'))).rejects.toThrow(
      'has no consensus group',
    );

    const a = await open('a');
    await expect(a.learnWithConsensus({ text: 'x', scope: 'agent' })).rejects.toThrow(
      '"scope" must be one of "universal"',
    );
    await expect(a.learnWithConsensus({ text: 'x' }, { timeoutMs: -1 })).rejects.toThrow(
      'timeoutMs',
    );
    await expect(a.agreement(await a.learn({ text: 'private' }))).rejects.toMatchObject({
      reason: 'not-found',
    });
    await a.close();
    await expect(joining({ quorum: 3 })).rejects.toThrow(
      'already belongs to another consensus group',
    );
    await (await joining({ members: members.toReversed() })).close();

    rmSync(join(home, 'memory', 'a', 'author.seed'));
    const keyless = await plain('a', { peers: 'none' });
    await expect(keyless.learnWithConsensus(limit('1'))).rejects.toThrow(
      'lacks the address or signing key of a member',
    );
    await keyless.close();
    writeFileSync(join(home, 'memory', 'a.group'), '{');
    await expect(plain('a')).rejects.toThrow('cannot read the consensus group');
  });

  it('takes over the current facts of another group by export and import', async () => {
    const [before, after] = [
      await (await group('paxos', ['a'])).open('a'),
      await (await group('paxos', ['b'])).open('b'),
    ];
    const replaces = await before.learnWithConsensus(limit('100'), PATIENT);
    await before.learnWithConsensus(limit('200'), { ...PATIENT, replaces });
    await refusal(before.learnWithConsensus(limit('300'), PATIENT));
    expect(await after.import(await Array.fromAsync(before.entries()))).toMatchObject({
      imported: 2,
    });
    await expect.poll(() => recalled(after)).toEqual(['refunds stop at 200']);
  });

  it('keeps one current fact through consolidation, links and the restoring of a replaced fact', async () => {
    const { open, plain } = await group('paxos', ['a']);
    const a = await open('a');
    const replaces = await a.learnWithConsensus(limit('100'), PATIENT);
    const current = await a.learnWithConsensus(limit('200'), { ...PATIENT, replaces });
    await refusal(a.learnWithConsensus(limit('200'), PATIENT));
    await expect(a.consolidate('universal')).rejects.toThrow('cannot be consolidated');
    await expect(a.archive(replaces, false)).rejects.toThrow('has replaced');
    await expect(
      a.revise(current, { links: [{ kind: 'consensus:replaces', to: current }] }),
    ).rejects.toThrow('group decides');

    const outsider = await plain('x', { agent: a.agent, peers: 'machine' });
    await expect.poll(() => outsider.get(replaces)?.archived).toBe(true);
    await outsider.archive(replaces, false);
    await outsider.revise(replaces, { tags: ['restored'] });
    await expect.poll(() => a.get(replaces)).toMatchObject({ tags: ['restored'], archived: true });
    expect(await recalled(a)).toEqual(['refunds stop at 200']);
  });

  it('recovers a decision from its signatures when no member has stored it', async () => {
    const { open, plain } = await group('paxos', ['a', 'b', 'c']);
    const agent = 'agent:memory/owner';
    const [a, b] = [await open('a', { agent }), await open('b', { agent })];
    const carrier = await plain('x', { agent, peers: 'machine' });
    const id = await a.learnWithConsensus(limit('100'), PATIENT);
    // A replica's operations arrive in order, so these come after the signatures.
    for (const each of [a, b]) {
      await each.learn({ scope: 'universal', text: `note of ${each.identity.name}` });
    }
    await expect.poll(() => carrier.engrams().length).toBe(3);
    await Promise.all([a.close(), b.close()]);

    const c = await open('c', { agent });
    await expect.poll(() => c.get(id)?.proposed).toBe(false);
    expect((await refusal(c.learnWithConsensus(limit('200'), PATIENT))).agreement).toMatchObject({
      status: 'lost',
      winner: id,
    });
  });

  it("reports a member whose definition of the group differs from the others'", async () => {
    const { members, plain, open } = await group('paxos', ['a', 'b', 'c']);
    const [a, b] = [
      await open('a'),
      await plain('b', { consensus: { protocol: 'paxos', members, quorum: 3 } }),
    ];
    const { agreement } = await refusal(a.learnWithConsensus(limit('1'), { timeoutMs: 0 }));
    const detail = async () => (await a.agreement(agreement.id, { timeoutMs: 0 })).detail;
    await expect
      .poll(detail)
      .toContain(`${b.identity.address} has a different protocol, members or quorum`);
  });
});
