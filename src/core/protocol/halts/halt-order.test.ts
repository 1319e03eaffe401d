import { createHash, createPrivateKey, createPublicKey, sign, verify } from 'node:crypto';
import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import type { Crypto } from '../identity/crypto.ts';
import { HaltLog } from './halt-log.ts';
import {
  authorityProblem,
  type HaltAuthority,
  type HaltOrder,
  HALTS_ONLY,
  isHaltScope,
  orderProblem,
  RESUME_LIFE,
  signHaltOrder,
  type SignedHaltOrder,
  withAncestors,
} from './halt-order.ts';
import { SeedSigner } from '../identity/keys.ts';
import { hex } from '../../kernel/index.ts';

const PRIVATE = Buffer.from('302e020100300506032b657004220420', 'hex');
const PUBLIC = Buffer.from('302a300506032b6570032100', 'hex');
const never = (): never => {
  throw new Error('not needed here');
};
const secret = (seed: Uint8Array): ReturnType<typeof createPrivateKey> =>
  createPrivateKey({ key: Buffer.concat([PRIVATE, seed]), format: 'der', type: 'pkcs8' });
const primitives: Crypto = {
  hash: (bytes) => new Uint8Array(createHash('sha256').update(bytes).digest()),
  mac: never,
  keyPair: (seed) => ({
    publicKey: new Uint8Array(
      createPublicKey(secret(seed)).export({ format: 'der', type: 'spki' }).subarray(-32),
    ),
    secretKey: seed,
  }),
  sign: (key, bytes) => new Uint8Array(sign(null, bytes, secret(key))),
  verify: (key, bytes, proof) =>
    verify(
      null,
      bytes,
      createPublicKey({ key: Buffer.concat([PUBLIC, key]), format: 'der', type: 'spki' }),
      proof,
    ),
  agreementKeyPair: never,
  agree: never,
  derive: never,
  boxKey: never,
  seal: never,
  unseal: never,
};

const signer = (n: number): SeedSigner => new SeedSigner(new Uint8Array(32).fill(n), primitives);
const [risk, compliance, machine, stranger] = [signer(1), signer(2), signer(3), signer(9)];
const TWO: HaltAuthority = {
  signers: [
    { role: 'risk', publicKey: hex(risk.publicKey) },
    { role: 'compliance', publicKey: hex(compliance.publicKey) },
    // One person with both roles is still one.
    { role: 'compliance', publicKey: hex(risk.publicKey) },
    { role: HALTS_ONLY, publicKey: hex(machine.publicKey) },
  ],
  resumeNeeds: 2,
};
const AT = 1_000_000;

const halt = (epoch: number, scope = 'run/1', level: HaltOrder['level'] = 'HALTED'): HaltOrder => ({
  epoch,
  scope,
  kind: 'halt',
  level,
  names: null,
  share: 0,
  by: 'operator:r/ann',
  reason: 'drill',
  at: AT,
});
const resume = (epoch: number, names: number, scope = 'run/1'): HaltOrder => ({
  ...halt(epoch, scope),
  kind: 'resume',
  level: null,
  names,
  share: 10,
});
const stage = (epoch: number, names: number, share: number): HaltOrder => ({
  ...resume(epoch, names),
  kind: 'stage',
  share,
});
const by = (order: HaltOrder, ...who: (readonly [string, SeedSigner])[]): SignedHaltOrder => ({
  order,
  signatures: who.map(([role, key]) => signHaltOrder(order, role, key)),
});
const both = (order: HaltOrder): SignedHaltOrder =>
  by(order, ['risk', risk], ['compliance', compliance]);
const one = (order: HaltOrder): SignedHaltOrder => by(order, ['risk', risk]);
const halted = (): HaltLog => {
  const log = new HaltLog(TWO, primitives);
  expect(log.admit(one(halt(1)), AT)).toBe(null);
  return log;
};

describe('halt and resume orders', () => {
  it('a halt needs the signature of any one authorised signer', () => {
    const log = halted();
    expect(log.inForce(['run/1']).map(({ level }) => level)).toEqual(['HALTED']);
    expect(log.admit(by(halt(2), ['risk', stranger]), AT)).toMatchObject({
      reason: 'bad-signature',
    });
    expect(log.admit({ order: halt(2), signatures: [] }, AT)).toMatchObject({
      reason: 'bad-signature',
    });
    const [signed] = one(halt(2)).signatures;
    expect(log.admit({ order: halt(2, 'global'), signatures: [signed!] }, AT)).toMatchObject({
      reason: 'bad-signature',
    });
  });

  it('a resume needs a quorum of signers with different roles before the first signature expires', () => {
    const log = halted();
    expect(log.admit(one(resume(2, 1)), AT)).toBe(null);
    // The same person in another role.
    expect(log.admit(by(resume(3, 1), ['compliance', risk]), AT)).toBe(null);
    expect(log.confirmed(1, AT)).toEqual({
      roles: ['compliance'],
      needs: 2,
      until: AT + RESUME_LIFE,
    });
    expect(log.admit(by(resume(4, 1), ['halt', machine]), AT)).toMatchObject({ reason: 'denied' });
    expect(log.admit(both(resume(4, 1)), AT + RESUME_LIFE + 1)).toMatchObject({
      reason: 'expired',
    });
    expect(log.inForce(['run/1'])).toHaveLength(1);
    const later = AT + RESUME_LIFE + 1;
    // What was confirmed before it has lapsed.
    expect(log.admit(one({ ...resume(4, 1), at: later }), later)).toBe(null);
    expect(log.endedBy(1)).toBe(null);
    expect(log.admit(by({ ...resume(5, 1), at: later }, ['compliance', compliance]), later)).toBe(
      null,
    );
    expect(log.inForce(['run/1'])).toEqual([]);
    expect(log.endedBy(1)).toBe(5);
    expect(log.admit(both({ ...resume(6, 1), at: later }), later)).toMatchObject({
      reason: 'duplicate',
    });
  });

  it('only the user who ordered a freeze can lift it alone', () => {
    const log = new HaltLog(TWO, primitives);
    const thaw = (epoch: number): HaltOrder => ({ ...resume(epoch, 1), share: 100 });
    expect(log.admit(one(halt(1, 'run/1', 'FROZEN')), AT)).toBe(null);
    expect(log.admit(by(thaw(2), ['compliance', compliance]), AT)).toBe(null);
    expect(log.inForce(['run/1'])).toHaveLength(1);
    const other = new HaltLog(TWO, primitives);
    other.admit(one(halt(1, 'run/1', 'FROZEN')), AT);
    expect(other.admit(one(thaw(2)), AT)).toBe(null);
    expect(other.inForce(['run/1'])).toEqual([]);
    // A machine's own key pauses and goes on, but ends no freeze of a rule, whatever it calls
    // itself.
    const byMachine = (order: HaltOrder): SignedHaltOrder => by(order, [HALTS_ONLY, machine]);
    const pause = { ...halt(3, 'run/1', 'FROZEN'), by: 'machine' };
    const again = { ...thaw(4), names: 3, by: 'machine' };
    for (const order of [pause, again]) expect(other.admit(byMachine(order), AT)).toBe(null);
    expect(other.admit(byMachine({ ...pause, epoch: 5, by: 'rule command-rate' }), AT)).toBe(null);
    const forged = { ...again, epoch: 6, names: 5, by: 'rule command-rate' };
    expect(other.admit(byMachine(forged), AT)).toMatchObject({ reason: 'denied' });
    expect(other.inForce(['run/1'])).toHaveLength(1);
  });

  it('changing the operators needs the resume quorum, and discards partial confirmations', () => {
    const log = halted();
    const authority: HaltAuthority = {
      signers: [{ role: 'operator', publicKey: hex(stranger.publicKey) }],
      resumeNeeds: 1,
    };
    const change = (epoch: number): HaltOrder => ({
      ...halt(epoch, 'global'),
      kind: 'operators',
      level: null,
      authority,
    });
    expect(log.admit(one(resume(2, 1)), AT)).toBe(null);
    expect(log.admit(one(change(3)), AT)).toBe(null);
    expect(log.authority).toBe(TWO);
    expect(log.admit(by(change(4), ['compliance', compliance]), AT)).toBe(null);
    expect(log.authority).toEqual(authority);
    expect(log.confirmed(1, AT).roles).toEqual([]);
    expect(log.admit(one(halt(5)), AT)).toMatchObject({ reason: 'bad-signature' });
    expect(log.admit(by(resume(5, 1), ['operator', stranger]), AT)).toBe(null);
    expect(log.inForce(null)).toEqual([]);
  });

  it('rejects a set of operators that could never reach the resume quorum', () => {
    const [a, b, c] = [signer(1), signer(2), signer(3)].map(({ publicKey }) => hex(publicKey)) as [
      string,
      string,
      string,
    ];
    const of = (resumeNeeds: number, ...signers: (readonly [string, string])[]): string | null =>
      authorityProblem({
        resumeNeeds,
        signers: signers.map(([role, publicKey]) => ({ role, publicKey })),
      });
    expect(of(1, ['operator', a])).toBe(null);
    expect(of(1, [HALTS_ONLY, a])).toContain('can provide at most 0');
    expect(of(2, ['risk', a], ['compliance', a])).toContain('can provide at most 1');
    expect(of(2, ['risk', a], ['risk', b], ['compliance', a])).toBe(null);
    expect(of(3, ['risk', a], ['ops', a], ['law', a], ['risk', b], ['risk', c])).toContain(
      'can provide at most 2',
    );
    expect(of(1, ['Risk', a])).toContain('lower-case role');
  });

  it('a resume must name an existing halt of the same scope that is not a kill', () => {
    const log = halted();
    expect(log.admit(both(resume(2, 1, 'global')), AT)).toMatchObject({ reason: 'denied' });
    expect(log.admit(both(resume(2, 7)), AT)).toMatchObject({ reason: 'not-found' });
    expect(log.admit(one(halt(2, 'run/1', 'KILLED')), AT)).toBe(null);
    expect(log.admit(both(resume(3, 2)), AT)).toMatchObject({
      reason: 'denied',
      detail: expect.stringContaining('cannot be undone'),
    });
  });

  it('rejects a replayed resume order', () => {
    const log = halted();
    const old = both(resume(2, 1));
    expect(log.admit(old, AT)).toBe(null);
    expect(log.admit(one(halt(3)), AT)).toBe(null);
    expect(log.admit(old, AT)).toMatchObject({ reason: 'conflict' });
    expect(log.inForce(['run/1'])).toHaveLength(1);
  });

  it('halting an agent covers its sub-agents and no others', () => {
    expect(withAncestors(['global', 'run/1', 'agent/a/b/c']).toSorted()).toEqual(
      ['agent/a', 'agent/a/b', 'agent/a/b/c', 'global', 'run/1'].toSorted(),
    );
    expect(withAncestors(['agent/ab'])).toEqual(['agent/ab']);
  });

  it('a resume ramps up through 10, 50 and 100 % in order, with one signer per stage', () => {
    const log = halted();
    expect(log.admit(one(stage(2, 1, 50)), AT)).toMatchObject({ reason: 'denied' });
    expect(log.admit(both(resume(2, 1)), AT)).toBe(null);
    expect(log.stage(['run/1'])).toEqual({ share: 10, names: 1 });
    expect(log.admit(one(stage(3, 1, 100)), AT)).toMatchObject({ reason: 'denied' });
    expect(log.admit(one(stage(3, 1, 50)), AT)).toBe(null);
    expect(log.admit(one(stage(4, 1, 100)), AT)).toBe(null);
    expect(log.stage(['run/1'])).toEqual({ share: 100, names: null });
  });

  it('after two halts are resumed, work returns in one ramp of 10, 50 and 100 %, even if a freeze is lifted meanwhile', () => {
    const log = halted();
    const orders = [
      halt(2),
      resume(3, 1),
      resume(4, 2),
      halt(5, 'run/1', 'FROZEN'),
      { ...resume(6, 5), share: 100 },
    ];
    for (const order of orders) expect(log.admit(both(order), AT)).toBe(null);
    expect(log.stage(['run/1'])).toEqual({ share: 10, names: 2 });
    for (const order of [stage(7, 2, 50), stage(8, 2, 100)]) {
      expect(log.admit(one(order), AT)).toBe(null);
    }
    expect(log.stage(['run/1'])).toEqual({ share: 100, names: null });
  });

  it('halts everything when an order fails verification', () => {
    const log = new HaltLog(TWO, primitives);
    log.distrust(1, 'row 1 was changed', AT);
    expect(log.inForce(['global'])).toMatchObject([
      { level: 'HALTED', order: { by: 'the halt record' } },
    ]);
  });

  it('a halt stays in force until a valid resume names it, for any sequence of orders', () => {
    const step = fc.record({
      kind: fc.constantFrom('halt', 'halt', 'one', 'both'),
      scope: fc.constantFrom('global', 'run/1'),
      names: fc.integer({ min: 1, max: 6 }),
      skew: fc.constantFrom(0, 0, 0, -1, 1),
    });
    fc.assert(
      fc.property(fc.array(step, { maxLength: 12 }), (steps) => {
        const log = new HaltLog(TWO, primitives);
        const live = new Map<number, string>();
        for (const { kind, scope, names, skew } of steps) {
          const epoch = log.epoch + 1 + skew;
          if (kind === 'halt') {
            const taken = log.admit(one(halt(epoch, scope)), AT) === null;
            expect(taken).toBe(skew === 0);
            if (taken) live.set(epoch, scope);
          } else {
            const order = resume(epoch, names, scope);
            const taken = log.admit(kind === 'both' ? both(order) : one(order), AT) === null;
            expect(taken).toBe(skew === 0 && live.get(names) === scope);
            if (taken && kind === 'both') live.delete(names);
          }
          const held = log.inForce(['global', 'run/1']).map(({ order }) => order.epoch);
          expect(held.toSorted((a, b) => a - b)).toEqual(
            [...live.keys()].toSorted((a, b) => a - b),
          );
        }
      }),
      { numRuns: 60, seed: 5 },
    );
  });
});

describe('a halt log that follows another machine', () => {
  const plain = { level: null, names: null, share: 0, scope: 'global' } as const;
  const follow = (epoch: number, authority?: HaltAuthority): HaltOrder => ({
    ...halt(epoch),
    ...plain,
    kind: 'follow',
    ...(authority === undefined ? {} : { authority }),
  });
  const relay = (epoch: number, relayed: SignedHaltOrder): SignedHaltOrder =>
    by({ ...halt(epoch), ...plain, kind: 'relay', relayed }, [HALTS_ONLY, machine]);
  const there: HaltAuthority = {
    signers: [{ role: 'boss', publicKey: hex(stranger.publicKey) }],
    resumeNeeds: 1,
  };
  const boss = (order: HaltOrder): SignedHaltOrder => by(order, ['boss', stranger]);
  const following = (): HaltLog => {
    const log = new HaltLog(TWO, primitives);
    expect(log.admit(by(follow(1, there), [HALTS_ONLY, machine]), AT)).toBeNull();
    return log;
  };

  it('after a remote resume, throttles only work that began before the resume arrived, whatever the remote clock says', () => {
    const log = following();
    expect(log.admit(relay(2, boss(halt(1, 'global'))), AT)).toBeNull();
    expect(
      log.admit(relay(3, boss({ ...resume(2, 1, 'global'), at: AT + 60_000 })), AT),
    ).toBeNull();
    expect(log.stage(['global'], AT)).toEqual({ share: 10, names: 2 });
    expect(log.stage(['global'], AT + 1)).toEqual({ share: 100, names: null });
  });

  it('applies a remote halt, which only a remotely signed resume ends', () => {
    const log = following();
    expect(log.admit(relay(2, boss(halt(1, 'global'))), AT)).toBeNull();
    expect(log.inForce(null)).toMatchObject([
      { level: 'HALTED', order: { epoch: 2, scope: 'global' } },
    ]);
    expect(log.admit(both(resume(3, 2, 'global')), AT)).toMatchObject({ reason: 'denied' });
    expect(log.admit(relay(3, both(resume(2, 1, 'global'))), AT)).toMatchObject({
      reason: 'bad-signature',
    });
    const smuggled = { ...resume(3, 2, 'global'), relayed: boss(resume(2, 1, 'global')) };
    expect(log.admit(by(smuggled, [HALTS_ONLY, machine]), AT)).toMatchObject({ reason: 'invalid' });
    expect(log.admit(relay(3, boss(resume(2, 1, 'global'))), AT)).toBeNull();
    expect(log.inForce(null)).toEqual([]);
    expect(log.stage(['global'])).toEqual({ share: 10, names: 2 });
    // Of run/1, not of all.
    expect(log.admit(both(stage(4, 2, 50)), AT)).toMatchObject({ reason: 'denied' });
    // Each machine goes back in its own stages.
    expect(log.admit(both({ ...stage(4, 2, 50), scope: 'global' }), AT)).toBeNull();
  });

  it('keeps remote and local runs with the same number apart', () => {
    const log = following();
    expect(log.admit(relay(2, boss(halt(1, 'run/1'))), AT)).toBeNull();
    expect(log.inForce(null)).toEqual([]);
    expect(log.admit(both(halt(3, 'run/1')), AT)).toBeNull();
    expect(log.admit(relay(4, boss(resume(2, 1, 'run/1'))), AT)).toBeNull();
    expect(log.inForce(null)).toHaveLength(1);
  });

  it('needs the resume quorum to stop following, after which remote halts can be ended locally', () => {
    const log = following();
    expect(log.admit(relay(2, boss(halt(1, 'global'))), AT)).toBeNull();
    expect(log.admit(by(follow(3), ['risk', risk]), AT)).toBeNull();
    expect(log.followed).not.toBeNull();
    expect(log.admit(by(follow(4), ['compliance', compliance]), AT)).toBeNull();
    expect(log.followed).toBeNull();
    expect(log.inForce(null)).toHaveLength(1);
    expect(log.admit(both(resume(5, 2, 'global')), AT)).toBeNull();
    expect(log.inForce(null)).toEqual([]);
  });
});

it('refuses an incomplete halt scope such as "agents", but still accepts a stored order that has one', () => {
  expect(
    ['global', 'mesh', 'agent/s', 'agents', 'runs', 'hosts', 'agent', 'agent/'].filter(isHaltScope),
  ).toEqual(['global', 'agent/s']);
  expect(orderProblem(halt(1, 'agents'))).toBeNull();
  expect(orderProblem(resume(2, 1, 'agents'))).toBeNull();
  expect(orderProblem(halt(1, 'mesh'))).toBeNull();
  expect(orderProblem(resume(2, 1, 'mesh'))).toBeNull();
});
