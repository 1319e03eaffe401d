/**
 * Who is let on the socket bus, what he may say there, and that one who is cut costs the others
 * nothing.
 */
import { once } from 'node:events';
import { connect, createServer, type Socket } from 'node:net';
import { join } from 'node:path';
import { duplexPair } from 'node:stream';
import { setImmediate as turn } from 'node:timers/promises';
import { Type } from 'typebox';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import {
  admitMember,
  ContractRegistry,
  type Crypto,
  defineContract,
  type Envelope,
  issueCertificate,
  makeEnvelope,
  type Refusal,
} from '../../../src/core/protocol/index.ts';
import {
  type SocketBusOptions,
  SocketHub,
  type SocketIdentity,
  SocketSpoke,
} from '../../../src/runtime/embedded/index.ts';
import { SocketTrust } from '../../../src/runtime/embedded/bus/socket-trust.ts';
import { until } from '../../support/poll.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import {
  AGENT,
  CHILD,
  HUB,
  type Member,
  member,
  nameOf,
  newId,
  OTHER,
  root,
  testEnvelope,
  SayMore,
  Stop,
  STRANGER,
} from './terms.ts';

const POLLING = { interval: 2 };

let directory = '';
let path = '';
let hub: SocketHub;
let spokes: SocketSpoke[] = [];
let heard: Envelope[] = [];
let broken: { readonly refusal: Refusal; readonly peer: string | null }[] = [];
let undelivered: Refusal[] = [];
let projected: string[] = [];
let verdicts: (Refusal | null)[] = [];
/** As the last one came. */
let whole: unknown;

beforeEach(async () => {
  directory = temporaryDirectory('refused');
  path = join(directory, 'bus.sock');
  [spokes, heard, broken, undelivered, projected, verdicts] = [[], [], [], [], [], []];
  hub = new SocketHub({
    identity: member(HUB).identity,
    path,
    now: Date.now,
    onUndelivered: () => {},
    onBroken: (refusal, peer) => broken.push({ refusal, peer }),
    onProjected: (type, dropped) => projected.push(`${type} ${dropped.join()}`),
  });
  await hub.listen();
  hub.attach(nameOf(HUB), (envelope, _pull, received) => {
    verdicts.push(hub.verify(envelope, false), hub.verify(received!, false));
    whole = received!.data;
    return heard.push(envelope) > 0;
  });
});

afterEach(async () => {
  for (const spoke of spokes) spoke.close();
  await hub.close();
});

function connectSpoke(
  of: Member,
  more: Partial<SocketBusOptions & { hub: string }> = {},
): SocketSpoke {
  const spoke = new SocketSpoke({
    identity: of.identity,
    hub: nameOf(HUB),
    path,
    now: Date.now,
    onUndelivered: (_, refusal) => undelivered.push(refusal),
    ...more,
  });
  spokes.push(spoke);
  return spoke;
}

function withContracts(
  ...contracts: readonly Parameters<ContractRegistry['add']>[0][]
): Partial<SocketIdentity> {
  const registry = new ContractRegistry();
  for (const each of contracts) registry.add(each);
  return { contracts: registry };
}

const stop = (source: string): Envelope =>
  makeEnvelope(
    Stop,
    { why: 'test' },
    { id: newId(), source, time: Date.now(), subject: 'test', audience: nameOf(HUB) },
  );

describe('the hub of a socket bus', () => {
  it('refuses a host that was not admitted, reporting the reason on both sides', async () => {
    const why: Refusal[] = [];
    connectSpoke(member(STRANGER), { onBroken: (refusal) => why.push(refusal) }).send(
      testEnvelope(nameOf(STRANGER), nameOf(HUB), 1),
    );
    const good = connectSpoke(member(CHILD));
    good.send(testEnvelope(nameOf(CHILD), nameOf(HUB), 2));
    await until(() => heard.length === 1 && why.length > 0, POLLING);
    expect(broken[0]!.refusal).toMatchObject({
      reason: 'bad-signature',
      detail: expect.stringContaining('an unknown host'),
    });
    expect(why[0]!.detail).toContain('the other host reported');
    expect(heard.map(({ source }) => source)).toEqual([nameOf(CHILD)]);
  });

  it('refuses a host that defines the same contract version differently', async () => {
    const fields = Type.Object(
      { n: Type.String(), text: Type.String() },
      { additionalProperties: false },
    );
    const changed = defineContract('test.event.say.v1', fields, { durability: 'ephemeral' });
    connectSpoke(member(CHILD, withContracts(changed, Stop)));
    await until(() => broken.length > 0, POLLING);
    expect(broken[0]!.refusal.detail).toMatch(/test\.event\.say\.v1 minor 0 has hash/);
  });

  it('gives no session to a spoke that expects a different hub', async () => {
    connectSpoke(member(CHILD), { hub: nameOf(OTHER) });
    await until(() => broken.length > 0, POLLING);
    expect(broken[0]!.refusal.reason).toBe('not-for-me');
  });

  it('strips and counts unknown fields from a newer minor version', async () => {
    const newer = connectSpoke(member(CHILD, withContracts(SayMore, Stop)));
    const spoken = {
      id: newId(),
      source: nameOf(CHILD),
      time: Date.now(),
      subject: 'test',
      audience: nameOf(HUB),
    };
    newer.send(makeEnvelope(SayMore, { n: 5, text: 'x', loud: true }, spoken));
    await until(() => heard.length === 1, POLLING);
    expect(heard[0]!.data).toEqual({ n: 5, text: 'x' });
    expect(projected).toEqual(['test.event.say.v1 /loud']);
    expect(whole).toEqual({ n: 5, text: 'x', loud: true });
    expect(verdicts).toEqual([null, null]);
    // Handed in from elsewhere.
    expect(hub.verify(heard[0]!, false)).toMatchObject({ reason: 'bad-signature' });
  });

  it('tells a spoke why it closes the connection after the handshake', async () => {
    const [here, there] = duplexPair().map((end) => Object.assign(end, { bytesRead: 0 }));
    const options = { path, now: Date.now, onUndelivered() {} };
    const on = { onFirstHandshake() {}, onKeyRenewed() {}, onFrame() {} };
    new SocketTrust({ ...options, identity: member(HUB).identity }, false).link(here!, null, {
      ...on,
      onFirstHandshake: (link) => link.closeWithError({ reason: 'overloaded', detail: 'no place' }),
    });
    const why = await new Promise((resolve) => {
      const onBroken = (...said: unknown[]): void => resolve(said);
      new SocketTrust({ ...options, identity: member(CHILD).identity, onBroken }, true)
        .link(there!, nameOf(HUB), on)
        .startHandshake();
    });
    expect(why).toEqual([
      { reason: 'overloaded', detail: 'the other host reported: no place' },
      nameOf(HUB),
      true,
    ]);
  });

  it('refuses messages with a spoofed sender, and disconnects a host that keeps sending them', async () => {
    const liar = connectSpoke(member(CHILD));
    const honest = connectSpoke(member(OTHER));
    for (let n = 0; n < 20; n++) liar.send(testEnvelope(nameOf(OTHER), nameOf(HUB), n));
    await until(() => broken.length > 0 && undelivered.length > 0, POLLING);
    expect(broken[0]).toMatchObject({ peer: nameOf(CHILD), refusal: { reason: 'bad-signature' } });
    expect(broken[0]!.refusal.detail).toContain('16 messages were rejected');
    honest.send(testEnvelope(nameOf(OTHER), nameOf(HUB), 100));
    await until(() => heard.length === 1, POLLING);
    expect(heard[0]!.data).toMatchObject({ n: 100 });
  });

  it('lets a host send on behalf of an agent only with its certificate', async () => {
    const without = connectSpoke(member(CHILD));
    without.send(testEnvelope(AGENT, nameOf(HUB), 1));
    await until(() => undelivered.length === 1, POLLING);
    expect(undelivered[0]!.detail).toContain('presented no certificate');
    without.close();
    const own = member(CHILD);
    const from = Date.now() - 1000;
    const delegation = {
      agent: AGENT,
      host: nameOf(CHILD),
      kinds: ['event'],
      from,
      until: from + 60_000,
    } as const;
    const certificate = issueCertificate(delegation, own.keys.signer(AGENT, Date.now()));
    connectSpoke({ ...own, identity: { ...own.identity, certificates: () => [certificate] } }).send(
      testEnvelope(AGENT, nameOf(HUB), 2),
    );
    await until(() => heard.length === 1, POLLING);
    expect(heard[0]).toMatchObject({ source: AGENT, data: { n: 2 } });
  });

  it('accepts an agent whose certificate arrives before its admission record', async () => {
    const [own, { identity, ring }] = [member(CHILD), member(HUB)];
    const [agent, from] = [`${AGENT}-new`, Date.now() - 1000];
    const key = own.keys.signer(agent, from);
    const delegation = {
      agent,
      host: nameOf(CHILD),
      kinds: ['event'],
      from,
      until: from + 60_000,
    } as const;
    const [log, certificates]: [Uint8Array[], Uint8Array[]] = [[], []];
    const refresh = async (): Promise<void> => {
      await turn(); // a server has the log
      for (const record of log.splice(0)) ring.apply(record, from);
    };
    await hub.close();
    hub = new SocketHub({
      identity: { ...identity, refresh },
      path,
      now: Date.now,
      onUndelivered: () => {},
    });
    await hub.listen();
    hub.attach(nameOf(HUB), (envelope) => heard.push(envelope) > 0);
    const spoke = connectSpoke({
      ...own,
      identity: { ...own.identity, certificates: () => certificates },
    });
    await until(() => spoke.connected, POLLING);
    log.push(admitMember({ member: agent, from, until: from + 60_000, key }, root));
    certificates.push(issueCertificate(delegation, key));
    spoke.certify();
    const numbers = Array.from({ length: 300 }, (_, n) => n); // two frames
    for (const n of numbers) spoke.send(testEnvelope(agent, nameOf(HUB), n));
    await until(() => heard.length + undelivered.length >= numbers.length, POLLING);
    expect(undelivered[0]).toBeUndefined();
    expect(heard).toMatchObject(numbers.map((n) => ({ data: { n } })));
  });

  it('accepts a message that the agent must sign itself, and passes the signature to the receiver', async () => {
    const far: Envelope[] = [];
    const receiver = connectSpoke(member(OTHER));
    receiver.attach(
      nameOf(OTHER),
      (envelope) => receiver.verify(envelope, false) === null && far.push(envelope) > 0,
    );
    const sender = connectSpoke(member(CHILD));
    sender.send(stop(AGENT));
    sender.send({ ...stop(AGENT), audience: nameOf(OTHER) });
    await until(() => heard.length === 1 && far.length === 1, POLLING);
    expect(far[0]!.keyId).toHaveLength(32);
    const mute = member(CHILD);
    const wrong = {
      ...mute.identity,
      signer: (name: string, at: number) =>
        mute.keys.signer(name === AGENT ? nameOf(CHILD) : name, at),
    };
    sender.close();
    connectSpoke({ ...mute, identity: wrong }).send(stop(AGENT));
    await until(() => undelivered.length > 0, POLLING);
    expect(undelivered[0]!.detail).toContain(`${nameOf(CHILD)} signed a message of ${AGENT}`);
  });

  it('closes a connection that replays a frame, even across a restart, or sends one before the handshake', async () => {
    let ahead = 0;
    const now = (): number => Date.now() + ahead;
    const restartHub = async (): Promise<void> => {
      await hub.close();
      const identity = member(HUB).identity;
      hub = new SocketHub({
        identity,
        path,
        now,
        onUndelivered: () => {},
        onBroken: (refusal, peer) => broken.push({ refusal, peer }),
      });
      await hub.listen();
      hub.attach(nameOf(HUB), (envelope) => heard.push(envelope) > 0);
      ahead += 5000; // in its first seconds a host believes no signed frame
    };
    const recorded: Buffer[] = [];
    let line: Socket | null = null;
    const between = createServer((socket) => {
      line = connect(path);
      socket.on('data', (chunk: Buffer) => {
        recorded.push(chunk);
        line!.write(chunk);
      });
      line.on('data', (chunk: Buffer) => void socket.write(chunk));
      for (const each of [socket, line]) each.on('error', () => {});
      line.on('close', () => socket.destroy());
    });
    const other = join(directory, 'between.sock');
    between.listen(other);
    await once(between, 'listening');
    await restartHub();
    const spoke = connectSpoke(member(CHILD, { frames: 'signature' }), { path: other, now });
    let told = 0;
    const deliverNext = async (): Promise<void> => {
      const n = ++told;
      spoke.send({ ...testEnvelope(nameOf(CHILD), nameOf(HUB), n), time: now() });
      await until(() => heard.some(({ data }) => (data as { n: number }).n === n), POLLING);
    };
    let over: Socket | null = null;
    /** The bytes of one message on a new connection, after what a connection says of itself. */
    const deliverAfterReconnect = async (): Promise<Buffer> => {
      await until(() => line !== over && spoke.connected, POLLING);
      over = line;
      await deliverNext();
      recorded.length = 0;
      await deliverNext();
      return Buffer.concat(recorded);
    };
    const frame = await deliverAfterReconnect();
    line!.write(frame);
    await until(() => broken.length === 1, POLLING);
    expect(broken[0]!.refusal.reason).toBe('duplicate');
    await restartHub();
    await deliverAfterReconnect();
    line!.write(frame);
    await until(() => broken.length === 2, POLLING);
    expect(broken[1]!.refusal).toMatchObject({
      reason: 'unavailable',
      detail: expect.stringContaining('before or just after this host started'),
    });
    between.close();
    spoke.close();
    const before = heard.length;
    const early = connect(path);
    early.resume();
    early.write(frame);
    await once(early, 'close');
    expect(broken.at(-1)!.refusal).toMatchObject({
      reason: 'denied',
      detail: expect.stringContaining('a frame before the handshake'),
    });
    expect(heard).toHaveLength(before);
  });

  it('renews a session before it expires, and closes a connection that never starts the handshake', async ({
    annotate,
  }) => {
    await annotate('waits for the second in which sessions are looked at');
    await hub.close();
    let ahead = 0;
    const now = (): number => Date.now() + ahead;
    hub = new SocketHub({
      identity: member(HUB).identity,
      path,
      now,
      onUndelivered: () => {},
      onBroken: (refusal, peer) => broken.push({ refusal, peer }),
    });
    await hub.listen();
    hub.attach(nameOf(HUB), (envelope) => heard.push(envelope) > 0);
    const { identity } = member(CHILD);
    const silent = connect(path);
    silent.resume();
    const closed = once(silent, 'close');
    let handshakes = 0;
    const counted: Crypto = {
      ...identity.crypto,
      // At the reply: what is said after it arrives behind the end of the handshake, so no clock
      // jumps in the middle of one.
      agree: (secretKey, publicKey) => (
        (handshakes += 1),
        identity.crypto.agree(secretKey, publicKey)
      ),
    };
    const spoke = connectSpoke(
      { ...member(CHILD), identity: { ...identity, crypto: counted } },
      { now },
    );
    for (let round = 1; round <= 2; round++) {
      await until(() => handshakes === round, POLLING);
      spoke.send({ ...testEnvelope(nameOf(CHILD), nameOf(HUB), round), time: now() });
      await until(() => heard.length === round, POLLING);
      ahead += 46 * 60_000; // three quarters of a session and a minute
    }
    await closed;
    await until(() => handshakes === 3, POLLING);
    spoke.send({ ...testEnvelope(nameOf(CHILD), nameOf(HUB), 3), time: now() });
    await until(() => heard.length === 3, POLLING);
    expect(heard.map(({ data }) => (data as { n: number }).n)).toEqual([1, 2, 3]);
    expect(broken).toMatchObject([{ peer: null, refusal: { reason: 'timed-out' } }]);
  });
});
