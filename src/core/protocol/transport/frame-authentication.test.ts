import { describe, expect, it } from 'vitest';
import { orderNumber, TABLE } from '../../../../test/fixtures/envelopes.ts';
import {
  A,
  B,
  connect,
  hostName,
  makeRealm,
  type Realm,
  selfOf,
  T0,
  flipBit,
} from '../../../../test/core/protocol/realm.ts';
import { concat, utf8 } from '../../kernel/index.ts';
import { openCrypto } from '../../../runtime/embedded/index.ts';
import { encodeFrame, type FrameHeader, openFrame } from './frame.ts';
import type { Signer } from '../identity/keys.ts';
import { revokeKey } from '../identity/membership.ts';
import {
  FrameAuthenticator,
  type FrameSeal,
  sealInSession,
  sealSigned,
} from './frame-authentication.ts';
import { PeerSession } from './session.ts';

const { crypto } = await openCrypto();
const MINUTE = 60_000;

interface Sent {
  readonly claims: FrameHeader;
  readonly bytes: Uint8Array;
  readonly tag: Uint8Array;
}

/**
 * What the codec does with a seal: the header with all claims in it, then the content, then the tag
 * over both.
 */
function send(seal: FrameSeal, change: Partial<FrameHeader> = {}): Sent {
  const { authentication, key, sequence, signedAt } = seal;
  const claims = {
    authentication,
    key,
    sequence,
    from: A,
    to: B,
    incarnation: 1,
    signedAt,
    ...change,
  };
  const bytes = concat(utf8(JSON.stringify({ ...claims, key: [...claims.key] })), utf8('content'));
  return { claims, bytes, tag: seal.seal(bytes) };
}

function setUp(): Realm & {
  readonly a: Signer;
  readonly b: Signer;
  readonly door: FrameAuthenticator;
} {
  const realm = makeRealm(crypto);
  const [a, b] = [realm.member(hostName(A), 1), realm.member(hostName(B), 2)];
  return {
    ...realm,
    a,
    b,
    door: new FrameAuthenticator({ ring: realm.ring, realm: 'test', host: B, since: T0 - MINUTE }),
  };
}

const authenticate = (
  door: FrameAuthenticator,
  { claims, bytes, tag }: Sent,
  now = T0,
): string | null => door.unseal(claims, bytes, tag, now)?.reason ?? null;

describe('a frame signed with a host key', () => {
  it('is accepted once, in any order within the replay window', () => {
    const { a, door } = setUp();
    const frames = [3, 1, 2].map((sequence) => send(sealSigned(a, sequence, T0)));
    for (const frame of frames) expect(authenticate(door, frame)).toBe(null);
    for (const frame of frames) expect(authenticate(door, frame)).toBe('duplicate');
  });

  it('is rejected if a bit is flipped, without using up its sequence number', () => {
    const { a, door } = setUp();
    const frame = send(sealSigned(a, 1, T0));
    for (let bit = 0; bit < frame.bytes.length * 8; bit += 7) {
      expect(authenticate(door, { ...frame, bytes: flipBit(frame.bytes, bit) })).toBe(
        'bad-signature',
      );
    }
    for (let bit = 0; bit < 512; bit += 5) {
      expect(authenticate(door, { ...frame, tag: flipBit(frame.tag, bit) })).toBe('bad-signature');
    }
    expect(authenticate(door, frame)).toBe(null);
  });

  it('is rejected for a foreign, unknown or revoked key, or another recipient', () => {
    const { a, b, ring, authority, door } = setUp();
    expect(authenticate(door, send(sealSigned(b, 1, T0)))).toBe('bad-signature');
    expect(authenticate(door, send({ ...sealSigned(a, 1, T0), key: new Uint8Array(16) }))).toBe(
      'bad-signature',
    );
    expect(authenticate(door, send(sealSigned(a, 1, T0), { to: 'cccccccccccc' }))).toBe(
      'not-for-me',
    );
    expect(authenticate(door, send(sealSigned(a, 1, T0), { authentication: 'stub' }))).toBe(
      'bad-signature',
    );
    expect(
      ring.apply(revokeKey({ member: hostName(A), from: T0 + 5, about: a.id }, authority), T0 + 5),
    ).toBe(null);
    expect(authenticate(door, send(sealSigned(a, 1, T0)), T0 + 4)).toBe(null);
    expect(authenticate(door, send(sealSigned(a, 2, T0)), T0 + 5)).toBe('bad-signature');
  });

  it('is numbered separately per incarnation and for broadcasts, and rejected from a past incarnation', () => {
    const { a, door } = setUp();
    const frame = (incarnation: number, to: string | null = B): Sent =>
      send(sealSigned(a, 1, T0), { incarnation, to });
    expect([1, 2, 2, 1, 3].map((incarnation) => authenticate(door, frame(incarnation)))).toEqual([
      null,
      null,
      'duplicate',
      'duplicate',
      null,
    ]);
    expect([1, 2, 3].map((incarnation) => authenticate(door, frame(incarnation)))).toEqual([
      'duplicate',
      'duplicate',
      'duplicate',
    ]);
    expect(authenticate(door, frame(3, null))).toBeNull();
    expect(authenticate(door, frame(3, null))).toBe('duplicate');
  });
});

describe("a frame replayed from before the host's restart", () => {
  it("is rejected even if the sender's clock is ahead, while a newer one is accepted", () => {
    const { a, ring, door } = setUp();
    const ahead = T0 + 1999;
    const frames = [send(sealSigned(a, 1, T0)), send(sealSigned(a, 2, ahead))];
    expect(frames.map((frame) => authenticate(door, frame))).toEqual([null, null]);
    const again = new FrameAuthenticator({ ring, realm: 'test', host: B, since: T0 + 1 });
    expect(frames.map((frame) => authenticate(again, frame, T0 + 5000))).toEqual([
      'unavailable',
      'unavailable',
    ]);
    expect(authenticate(again, send(sealSigned(a, 3, T0 + 4000)), T0 + 4000)).toBe(null);
    expect(authenticate(again, send(sealSigned(a, 4, T0 + 9000)), T0 + 4000)).toBe('invalid');
  });
});

describe('a frame in a session', () => {
  const sessions = (
    realm: ReturnType<typeof setUp>,
    fills: [number, number] = [10, 11],
  ): ReturnType<typeof connect> =>
    connect(selfOf(realm, A, realm.a), selfOf(realm, B, realm.b), T0, fills);

  it('is accepted once, and only by the authenticator that has the session', () => {
    const realm = setUp();
    const [left, right] = sessions(realm);
    const frame = send(sealInSession(left, T0)!);
    expect(authenticate(realm.door, frame)).toBe('unavailable');
    expect(realm.door.add(right)).toBe(null);
    expect(authenticate(realm.door, frame)).toBeNull();
    expect(authenticate(realm.door, frame)).toBe('duplicate');
  });

  it('is rejected if it comes from another host, is broadcast or is reflected to its sender', () => {
    const realm = setUp();
    const [left, right] = sessions(realm);
    realm.door.add(right);
    const other = new FrameAuthenticator({
      ring: realm.ring,
      realm: 'test',
      host: A,
      since: T0 - MINUTE,
    });
    other.add(left);
    expect(authenticate(realm.door, send(sealInSession(left, T0)!, { from: 'cccccccccccc' }))).toBe(
      'bad-signature',
    );
    expect(authenticate(realm.door, send(sealInSession(left, T0)!, { to: null }))).toBe(
      'bad-signature',
    );
    expect(authenticate(other, send(sealInSession(left, T0)!, { from: B, to: A }))).toBe(
      'bad-signature',
    );
  });

  it('stays valid across one further handshake, but not two', () => {
    const realm = setUp();
    const pairs = [10, 20, 30].map((fill) => sessions(realm, [fill, fill + 1]));
    const frames = pairs.map(([left]) => send(sealInSession(left, T0)!));
    realm.door.add(pairs[0]![1]);
    realm.door.add(pairs[1]![1]);
    expect(authenticate(realm.door, frames[0]!)).toBe(null);
    realm.door.add(pairs[2]![1]);
    expect(authenticate(realm.door, send(sealInSession(pairs[0]![0], T0)!))).toBe('unavailable');
    expect(authenticate(realm.door, frames[1]!)).toBeNull();
    expect(authenticate(realm.door, frames[2]!)).toBeNull();
  });

  it('can come from at most 4,096 hosts at a time, not counting expired sessions', () => {
    const { a, b, door } = setUp();
    const meets = (host: number, since: number): string | undefined => {
      const id = new Uint8Array(Uint32Array.of(host, 0).buffer);
      const keys = {
        sendKey: a.publicKey.slice(),
        receiveKey: b.publicKey.slice(),
        peerKeyId: a.id,
      };
      return door.add(
        new PeerSession(
          { ...keys, id, peer: hostName(String(host)), peerContracts: id, version: 2, since },
          crypto,
        ),
      )?.reason;
    };
    for (let host = 0; host < 4096; host++) meets(host, T0);
    // All but one are still there.
    for (let host = 1; host < 4096; host++) meets(host, T0 + 45 * MINUTE);
    const over = T0 + 61 * MINUTE;
    expect(meets(4096, over - 1)).toBe('overloaded');
    expect(meets(4096, over)).toBeUndefined();
    expect(meets(4097, over)).toBe('overloaded');
  });

  it("is rejected as soon as its sender's key is revoked", () => {
    const realm = setUp();
    const [left, right] = sessions(realm);
    realm.door.add(right);
    expect(authenticate(realm.door, send(sealInSession(left, T0)!))).toBe(null);
    const record = revokeKey({ member: hostName(A), from: T0, about: realm.a.id }, realm.authority);
    expect(realm.ring.apply(record, T0)).toBe(null);
    expect(authenticate(realm.door, send(sealInSession(left, T0)!))).toBe('bad-signature');
  });
});

describe('an encoded frame', () => {
  it('authenticates by signature or session, unless corrupted or truncated', () => {
    const realm = setUp();
    const [left, right] = connect(
      selfOf(realm, A, realm.a),
      selfOf(realm, B, realm.b),
      T0,
      [10, 11],
    );
    realm.door.add(right);
    const messages = Array.from({ length: 20 }, (_, i) => orderNumber(i));
    for (const { seal, ...signed } of [sealSigned(realm.a, 1, T0), sealInSession(left, T0)!]) {
      const made = encodeFrame(
        { ...signed, from: A, to: B, incarnation: 1 },
        messages,
        TABLE,
        seal,
      );
      if (!made.ok) throw new Error(made.refusal.detail);
      const frame = made.value;
      const opened = (bytes: Uint8Array) =>
        openFrame(bytes, TABLE, (header, covered, tag) =>
          realm.door.unseal(header, covered, tag, T0),
        );
      for (let bit = 0; bit < 64 * 8; bit++) expect(opened(flipBit(frame, bit)).ok).toBe(false);
      for (let bit = 64 * 8; bit < frame.length * 8; bit += 97) {
        expect(opened(flipBit(frame, bit)).ok).toBe(false);
      }
      for (let length = 0; length < frame.length; length += 61) {
        expect(opened(frame.subarray(0, length)).ok).toBe(false);
      }
      expect(opened(frame)).toMatchObject({ ok: true, value: { messages: { length: 20 } } });
      expect(opened(frame)).toMatchObject({ ok: false, refusal: { reason: 'duplicate' } });
    }
  });
});
