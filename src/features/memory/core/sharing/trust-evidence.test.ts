/** Who is believed, by what others found when they checked. */
import { describe, expect, it } from 'vitest';
import { MemoryHost, START } from '../../../../../test/fixtures/memory-host.ts';
import { cheapCrypto, emptyScope, keysOf } from '../../../../../test/fixtures/memory-replica.ts';
import { memory } from '../../../../core/contracts/index.ts';
import { DEFAULT_RULES } from '../entries/conflicts.ts';
import { ENTRY_FIELDS } from '../entries/entry-derivation.ts';
import { EntryScope } from '../entries/entry-scope.ts';
import { TRUST_FAILS, TRUST_HOLDS } from '../entries/entry-requests.ts';
import { TrustEvidence } from './trust-evidence.ts';

const trust = {
  model: 'reputation',
  initial: 500,
  decay: 900,
  boost: 50,
  penalty: 200,
  bucket: 86_400_000,
} as const;
const config = { trust };
const ben = 'agent:test/ben';

function learned(host: MemoryHost, agent: string, data: memory.LearnRequest): string {
  const answer = host.say(agent, memory.LearnIntent, data);
  if (!answer.ok) throw new Error(answer.message);
  return answer.id!;
}

/** In thousandths, as the question to the index says it. */
function trustIn(author: string, host: MemoryHost, viewer = 'ann'): number {
  host.performed.clear();
  host.say(viewer, memory.RecallIntent, { text: 'x' });
  const [search] = [...host.performed.values()].map(
    ({ payload }) => payload as memory.RecallSearch,
  );
  return search!.trust[author] ?? search!.trust['*']!;
}

describe('reputation', () => {
  it('changes only through the verification of a claim', () => {
    const host = new MemoryHost(0, { config });
    const claim = learned(host, 'ben', { text: 'the lease ends in May', scope: 'universal' });
    for (const relation of [TRUST_FAILS, TRUST_HOLDS]) {
      const made = { text: 'no', subject: ben, relation, object: claim };
      expect(host.say('mal', memory.LearnIntent, made)).toMatchObject({
        ok: false,
        reason: 'invalid',
      });
      const id = learned(host, 'mal', {
        text: 'no',
        subject: ben,
        relation: 'says',
        object: claim,
      });
      expect(host.say('mal', memory.ReviseIntent, { id, relation })).toMatchObject({
        ok: false,
        reason: 'invalid',
      });
    }
    expect(trustIn(ben, host)).toBe(500);
    const verdict = host.say('cid', memory.VerifyIntent, {
      id: claim,
      holds: false,
      check: 'read the lease',
    });
    expect(trustIn(ben, host)).toBe(300);
    const { id = '' } = verdict as { readonly id?: string };
    expect(host.say('mal', memory.ReviseIntent, { id, subject: 'agent:test/cid' })).toMatchObject({
      reason: 'invalid',
    });
    host.restart();
    expect(trustIn(ben, host)).toBe(300);
    // Nor is it washed off.
    expect(host.say('ben', memory.ArchiveIntent, { id })).toMatchObject({ ok: true });
    expect(host.say('ben', memory.RetractIntent, { id })).toMatchObject({ reason: 'denied' });
    expect(host.say('ben', memory.EraseIntent, { id: claim })).toMatchObject({ ok: true });
    expect(trustIn(ben, host)).toBe(300);
    host.restart();
    expect(trustIn(ben, host)).toBe(300);
    host.say('cid', memory.RetractIntent, { id });
    expect(trustIn(ben, host)).toBe(500);
  });

  it('goes to the author of the verified text, not to a later reviser', () => {
    const host = new MemoryHost(0, { config });
    const claim = learned(host, 'ben', { text: 'the lease ends in May', scope: 'universal' });
    host.say('cid', memory.VerifyIntent, { id: claim, holds: false, check: 'read the lease' });
    host.say('ann', memory.ReviseIntent, { id: claim, text: 'the lease ends in June' });
    for (const restarted of [false, true]) {
      if (restarted) host.restart();
      expect(host.engram(claim)).toMatchObject({ author: 'agent:test/ann', status: 'observed' });
      expect(trustIn(ben, host)).toBe(300);
      expect(trustIn('agent:test/ann', host, 'cid')).toBe(500);
    }
  });

  it('credits a revised memory to the agent that created it, not to another agent on the same host', () => {
    const crypto = cheapCrypto();
    const rules = {
      conflicts: DEFAULT_RULES,
      functional: new Set<string>(),
      certified: () => true,
      ceiling: () => 1000,
    };
    const universal = emptyScope(crypto, { name: 'universal', fields: ENTRY_FIELDS });
    const scope = new EntryScope(universal, keysOf(crypto, 0), {
      ...rules,
      speaker: (_, named) => named,
    });
    const written = scope.create({ author: ben, text: 'the lease ends in May' }, START);
    const id = written.ok ? scope.entryId(written.record) : '';
    scope.update(id, { author: 'agent:test/ann', text: 'the lease ends in June' }, START);
    expect([ben, 'agent:test/cid'].map((author) => scope.wasCreatedBy(id, author))).toEqual([
      true,
      false,
    ]);
  });

  it('accepts remote evidence only for an existing claim by that author, in either arrival order', () => {
    const book = createEvidence();
    const claim = memoryRecord({ id: 'c', author: 'dan' });
    const made = [
      memoryRecord({
        id: 'v1',
        author: 'mal',
        subject: ben,
        relation: TRUST_FAILS,
        object: 'made-up',
      }),
      memoryRecord({ id: 'v2', author: 'mal', subject: ben, relation: TRUST_FAILS, object: 'c' }),
      memoryRecord({
        id: 'v3',
        author: 'mal',
        subject: 'dan',
        relation: TRUST_FAILS,
        object: 'c',
        scope: 'agent/mal',
      }),
      memoryRecord({ id: 'v4', author: 'cid', subject: 'dan', relation: TRUST_FAILS, object: 'c' }),
    ];
    book.changed({ engrams: made, gone: [] });
    expect(book.tableFor('ann', START)).toEqual({ '*': 500, ann: 1000 });
    book.changed({ engrams: [claim], gone: [] });
    expect(book.tableFor('ann', START)).toEqual({ '*': 500, ann: 1000, dan: 300 });
    book.changed({ engrams: [], gone: ['c'] });
    expect(book.tableFor('ann', START)).toEqual({ '*': 500, ann: 1000 });
  });

  it('is computed for each reader from the evidence that the reader may see', () => {
    const members = ['ann', 'dan', 'cid'].map(
      (agent) => ({ agent, role: 'member', trust: 1000 }) as memory.FederationMember,
    );
    const book = createEvidence(members);
    const scope = 'collective/alpha';
    const verdict = {
      id: 'v',
      author: 'cid',
      subject: 'dan',
      relation: TRUST_FAILS,
      object: 'c',
      scope: `${scope}|semantic`,
    };
    book.changed({
      engrams: [memoryRecord({ id: 'c', author: 'dan', scope }), memoryRecord(verdict)],
      gone: [],
    });
    expect(book.tableFor('ann', START).dan).toBe(300);
    expect(book.tableFor('eve', START).dan).toBeUndefined();
  });
});

describe('EigenTrust', () => {
  it('can be chosen by a federation, and distrusts a group that only endorses itself', () => {
    const host = new MemoryHost();
    const members = ['ben', 'cid', 'mal', 'max'].map(
      (name) => ({ agent: `agent:test/${name}`, role: 'member', trust: 1000 }) as const,
    );
    const rules = { model: 'eigen-trust', pretrusted: ['agent:test/ann'] } as const;
    const founded = host.say('ann', memory.FederateIntent, {
      name: 'alpha',
      members,
      trust: { ...rules, pretrusted: [...rules.pretrusted] },
    });
    const { id: federation = '' } = founded as { readonly id?: string };
    host.wait(100);
    for (const { agent } of members) {
      const admit = {
        agent,
        host: host.address,
        key: 'ab'.repeat(32),
        role: 'member',
        trust: 1000,
        region: null,
      } as const;
      host.say('ann', memory.GovernIntent, { federation, change: { admit } });
    }
    host.wait(100);
    const vouch = (by: string, of: string) =>
      learned(host, by, {
        text: 'I know him',
        scope: 'universal',
        subject: `agent:test/${of}`,
        relation: 'trust:vouch',
        object: '900',
      });
    for (const [by, of] of [
      ['ann', 'ben'],
      ['ben', 'cid'],
      ['mal', 'max'],
      ['max', 'mal'],
    ] as const) {
      vouch(by, of);
    }
    const [inBen, inCid, inMal] = ['ben', 'cid', 'mal'].map((name) =>
      trustIn(`agent:test/${name}`, host),
    );
    expect(inBen).toBeGreaterThan(500);
    expect(inCid).toBeGreaterThan(300);
    expect(inMal).toBe(0);
  });
});

function createEvidence(members: readonly memory.FederationMember[] = []): TrustEvidence {
  return new TrustEvidence(
    { trust },
    { federationsFor: () => [], members: () => members },
    { findByEntryId: () => null },
  );
}

/** As another host says it. */
function memoryRecord(more: Partial<memory.EngramRecord>): memory.EngramRecord {
  const fact = { subject: null, relation: null, object: null, archived: false };
  return { scope: 'universal', changed: START, ...fact, ...more } as memory.EngramRecord;
}
