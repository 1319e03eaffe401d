import { Type } from 'typebox';
import { expect, it } from 'vitest';
import { A, B, hostName, makeRealm, T0 } from '../../../../test/core/protocol/realm.ts';
import type { Id } from '../../kernel/index.ts';
import { openCrypto } from '../../../runtime/embedded/index.ts';
import { issueCertificate } from './certificate.ts';
import { defineContract } from '../schemas/contract.ts';
import { makeEnvelope } from '../transport/envelope.ts';
import { revokeKey } from './membership.ts';
import { SenderAuthenticator } from './sender-authentication.ts';

const Stop = defineContract('test.intent.stop.v1', Type.Object({ why: Type.String() }), {
  signing: 'each',
});

it('any receiver accepts a message signed by its author until its TTL plus clock skew has passed', async () => {
  const realm = makeRealm((await openCrypto()).crypto);
  const key = realm.member(hostName(A), 1);
  const speakers = (host: string): SenderAuthenticator =>
    new SenderAuthenticator({
      ring: realm.ring,
      host: hostName(host),
      contract: () => Stop,
      signer: () => key,
    });
  const spoken = {
    id: 'a'.repeat(32) as Id,
    source: hostName(A),
    time: T0,
    subject: '',
    audience: 'agent:test/x',
    ttl: 1000,
  };
  const from = speakers(A);
  const signed = from.sign(makeEnvelope(Stop, { why: 'drill' }, spoken), T0);
  if (!signed.ok) expect.unreachable();
  const signature = from.findSignature(signed.envelope)!;
  const brought = { ...signed.envelope, place: { host: hostName(B), epoch: 7 } };
  const heard = (at: number, what = brought): string | undefined =>
    speakers(B).checkSender(what, hostName(A), signature, false, at)?.reason;
  expect([T0 - 2001, T0 - 2000, T0 + 3000, T0 + 3001].map((at) => heard(at))).toEqual([
    'expired',
    undefined,
    undefined,
    'expired',
  ]);
  expect(heard(T0, { ...brought, audience: 'agent:test/y' })).toBe('bad-signature');
});

const AGENT = 'agent:test/ada';
const Note = defineContract('test.event.note.v1', Type.Null());

/** A third host, to which others show certificates of the agent, each under a key of its own. */
async function listener() {
  const realm = makeRealm((await openCrypto()).crypto);
  const speakers = new SenderAuthenticator({
    ring: realm.ring,
    host: hostName('cccccccccccc'),
    contract: () => Note,
    signer: () => realm.authority,
  });
  const note = makeEnvelope(Note, null, {
    id: 'a'.repeat(32) as Id,
    source: AGENT,
    time: T0,
    subject: '',
    audience: '',
  });
  return {
    ...realm,
    shown: (host: string, fill: number, until: number) => {
      const key = realm.member(AGENT, fill);
      const certificate = issueCertificate(
        { agent: AGENT, host: hostName(host), kinds: ['event'], from: T0, until },
        key,
      );
      expect(speakers.addCertificate(certificate, hostName(host), T0)).toBe(null);
      return key;
    },
    retried: (at: number) => speakers.verify(note, true, at)?.reason,
    heard: (host: string, at: number) =>
      speakers.checkSender(note, hostName(host), null, false, at)?.reason,
  };
}

it('a presented certificate expires with the key that signed it', async () => {
  const { ring, authority, shown, heard } = await listener();
  const key = shown(A, 1, T0 + 60_000);
  expect(ring.apply(revokeKey({ member: AGENT, from: T0 + 5, about: key.id }, authority), T0)).toBe(
    null,
  );
  expect(heard(A, T0 + 4)).toBeUndefined();
  expect(heard(A, T0 + 5)).toBe('bad-signature');
});

it('a dead letter cannot be resubmitted once its sender has no valid key', async () => {
  const { ring, authority, shown, retried } = await listener();
  for (const [n, key] of [shown(A, 1, T0 + 1000), shown(B, 2, T0 + 1000)].entries()) {
    ring.apply(revokeKey({ member: AGENT, from: T0 + 5 + n, about: key.id }, authority), T0);
  }
  expect(retried(T0 + 5)).toBeUndefined();
  expect(retried(T0 + 6)).toBe('bad-signature');
});

it("accepts messages of an agent that moved from both its old and new host, until that host's certificate expires", async () => {
  const { shown, heard } = await listener();
  shown(A, 1, T0 + 1000);
  shown(B, 2, T0 + 1000);
  shown(B, 3, T0 + 60_000);
  expect(heard(A, T0)).toBeUndefined();
  expect(heard(B, T0)).toBeUndefined();
  expect(heard('dddddddddddd', T0)).toBe('bad-signature');
  expect(heard(A, T0 + 3000)).toBe('expired');
  expect(heard(B, T0 + 3000)).toBeUndefined();
});
