/**
 * Two memories at the ends of any stream: a pipe, a socket, `ssh`. They say who they are in a line of JSON each, and in a second one
 * what they have for each other. From then on the line is a bus between the two hosts, every message behind its length; a length of
 * nothing says `ready`, and a second one that all is said: who asked waits for that of the other. Messages of the sync protocol go as the bytes that they are, all others as CloudEvents: what is shared, told
 * and asked, and snapshots of logs that were cut. What is durable waits on its host until there is a line, and is sent until it
 * is acknowledged. Who can start a program here, or reach what it serves, is let in: the stream is the credential. What they tell
 * each other is signed by its authors all the same, and who a memory says that it answers to is believed.
 */
import { randomBytes } from 'node:crypto';
import type { Readable, Writable } from 'node:stream';
import { memory, memorySync } from '../../contracts/index.ts';
import { base64, checkArgument, fromBase64, hex, type Id, is } from '../../kernel/index.ts';
import type { Bus, Membership, Receive } from '../../ports/index.ts';
import type { PeerState } from './core/index.ts';
import { type Envelope, makeEnvelope, readCloudEvent, writeCloudEvent } from '../../protocol/index.ts';
import { inProcessBus } from '../../runtime/embedded/index.ts';
import { agentOf } from './names.ts';
import type { Memory } from './client.ts';
import { openMemory } from './open.ts';
import type { Met, Sharing } from './sharing.ts';
import { memoryIdentity, shareSecret } from './keys.ts';
import { MemoryRefused } from './errors.ts';
import { checkedMemoryOptions, type MemoryOptions } from './options.ts';

const aStream = is.rule('{ readable, writable } with Node streams', (value) => {
  const { readable, writable } = (value ?? {}) as Partial<ByteStream>;
  return typeof readable?.on === 'function' && typeof writable?.write === 'function';
});

const PROTOCOL = 'skein-memory/5';
const GREETING_BYTES_MAX = 65_536;
const PATIENCE_MS = 20_000; // for the greeting, and for the other side to be ready
const MESSAGE_BYTES_MAX = 262_144;
const ADMITTED_TRIES = 40;
const UNEQUAL_TRIES = 5;
const AGAIN_MS = 50;
const PRESSED_BYTES = 4_194_304; // waits in the stream: senders go slower

interface Greeting extends Met {
  readonly protocol: string;
  readonly secret: string;
}

/** What one would like to be equal. The two are put together, unless one says that it is all. */
type Wishes = ReturnType<Sharing>;

export interface StreamSync {
  readonly peer: string;
  /** Who the other memory answers to. */
  readonly agent: string;
  readonly results: readonly memorySync.Synced[];
  readonly sentBytes: number;
  readonly receivedBytes: number;
}

/** Both directions: a socket is both, a child has one of each. */
export interface ByteStream {
  readonly readable: Readable;
  readonly writable: Writable;
}

/**
 * Syncs a memory, which must not be open, with the peer at the other end of a stream. One end `asks` and ends the stream; the
 * other `serves`. `settles` may resolve conflicts and returns whether it did. The peer is not authenticated: secure the
 * transport.
 */
export async function syncOverStream(
  stream: ByteStream,
  options: MemoryOptions,
  scopes: readonly string[] | Sharing,
  role: 'asks' | 'serves',
  settles: (opened: Memory) => Promise<boolean> = async () => false,
): Promise<StreamSync> {
  const plan = checkedMemoryOptions(options, 'syncOverStream');
  checkArgument('syncOverStream', 'stream', stream, aStream);
  checkArgument('syncOverStream', 'scopes', scopes, typeof scopes === 'function' ? is.function : is.listOf(is.string));
  checkArgument('syncOverStream', 'role', role, is.oneOf('asks', 'serves'));
  checkArgument('syncOverStream', 'settles', settles, is.function);
  const identity = await memoryIdentity(plan);
  const line = new Line(stream);
  const own: Greeting = {
    protocol: PROTOCOL,
    address: identity.address,
    key: hex(identity.keys.publicKey),
    agent: agentOf(plan),
    region: plan.config?.region ?? null,
    secret: hex(identity.secret),
  };
  stream.writable.write(`${JSON.stringify(own)}\n`);
  const other = (await within(line.greeting, 'did not respond')) as Greeting;
  if (other.protocol !== PROTOCOL)
    throw new Error(`the peer uses protocol ${other.protocol}, not ${PROTOCOL}: install the same Skein version on both sides`);
  if (other.address === identity.address) throw new Error('the peer is this same memory, or a copy of its directory');
  const mine: Wishes = typeof scopes === 'function' ? scopes(other) : { scopes, only: false };
  stream.writable.write(`${JSON.stringify(mine)}\n`);
  const theirs = (await within(line.wishes, 'did not list its scopes')) as Wishes;
  if (other.secret < own.secret) shareSecret(plan.home, other.secret); // both end up with the smaller one
  const opened = await openMemory({ ...plan, brief: true, bus: streamBus(line, identity.address, other.address) });
  try {
    const wished = mine.only ? mine.scopes : theirs.only ? theirs.scopes : [...mine.scopes, ...theirs.scopes];
    // What an agent knows for itself nobody gets by asking for it: both have to say so, or answer to the same one.
    const isOpen = (scope: string): boolean =>
      !scope.startsWith('agent/') || other.agent === own.agent || (mine.scopes.includes(scope) && theirs.scopes.includes(scope));
    // Who is in a federation is known first, and decides who may have its other scope.
    const isControl = (scope: string): boolean => scope.startsWith('control/');
    const all = [...new Set(wished)]
      .filter((each) => !each.startsWith('instance/') && isOpen(each))
      .toSorted((a, b) => Number(isControl(b)) - Number(isControl(a)) || (a < b ? -1 : 1));
    const before = await opened.peers();
    const known = new Set((await opened.federations()).map(({ id }) => `control/${id}`));
    await opened.meet(other);
    const refused: memorySync.Synced[] = [];
    for (const scope of all) {
      if (known.has(scope) || scope.startsWith('collective/')) continue;
      const from = { authors: theirs.authors?.[scope] ?? [], region: theirs.regions?.[scope] ?? null };
      // oxlint-disable-next-line no-await-in-loop -- each is one commit
      await opened.letHold(scope, other, from).catch((error: unknown) => {
        if (!(error instanceof MemoryRefused) || error.reason !== 'region') throw error;
        const nothing = { received: 0, sent: 0, conflicts: 0, took: 0 };
        refused.push({ peer: other.address, scope, outcome: 'refused', detail: error.message, ...nothing });
      });
    }
    const both = all.filter((each) => !refused.some(({ scope }) => scope === each));
    line.send(new Uint8Array(0));
    await within(line.ready, 'was not ready');
    let results: readonly memorySync.Synced[] = [];
    const sync = async (): Promise<readonly memorySync.Synced[]> => {
      const ended: memorySync.Synced[] = [];
      // oxlint-disable-next-line no-await-in-loop -- one after another, so that each says how it ended
      for (const scope of both) ended.push(...(await synced(opened, scope, other.address)));
      await opened.settled();
      const [troubles, open] = [await opened.troubles(), await opened.conflicts()];
      return ended.map((result) => {
        const each = { ...result, conflicts: open.filter(({ scope }) => scope === result.scope).length };
        const trouble = troubles.find(({ scope, who }) => scope === each.scope && who === other.address);
        return each.detail === '' || trouble === undefined ? each : { ...each, detail: `it ${trouble.what}` };
      });
    };
    if (role === 'serves') {
      await Promise.race([line.said, line.ended]);
      await Promise.race([opened.delivered(other.address), line.ended]);
      line.send(new Uint8Array(0));
      await line.ended;
      await opened.settled();
    } else {
      results = await sync();
      if (await settles(opened)) results = await sync();
      await Promise.race([opened.delivered(other.address), line.ended]);
      line.send(new Uint8Array(0));
      await Promise.race([line.said, line.ended]);
    }
    results = [...since(before, await opened.peers(), results), ...refused];
    return { peer: other.address, agent: other.agent, results, sentBytes: line.sent, receivedBytes: line.received };
  } finally {
    await opened.close();
    stream.writable.end();
  }
}

/** The hosts may have begun by themselves before they were asked to: what went over the stream is the difference to before it. */
function since(
  before: readonly PeerState[],
  now: readonly PeerState[],
  results: readonly memorySync.Synced[],
): readonly memorySync.Synced[] {
  return results.map((result) => {
    const of = (all: readonly PeerState[]) => all.find(({ peer, scope }) => peer === result.peer && scope === result.scope);
    const [old, state] = [of(before), of(now)];
    if (state === undefined || result.detail !== '') return result;
    const [received, sent] = [state.received - (old?.received ?? 0), state.sent - (old?.sent ?? 0)];
    return { ...result, received, sent, outcome: received > 0 && sent > 0 ? 'merged' : 'clean' };
  });
}

/**
 * A host that has just heard of a federation holds its scope a moment later, and one that missed what was cut has a snapshot a moment
 * later; who withholds something does so every time. Nothing where the peer is not in the federation.
 */
async function synced(opened: Memory, scope: string, peer: string): Promise<readonly memorySync.Synced[]> {
  let unequal = 0;
  for (let left = scope.startsWith('collective/') ? ADMITTED_TRIES : 0; ; left--) {
    // oxlint-disable-next-line no-await-in-loop -- one try after another
    const result = await opened.sync(scope, peer).catch((error: unknown) => {
      if (error instanceof MemoryRefused && error.reason === 'not-found') return null;
      throw error;
    });
    const again =
      result?.outcome === 'unequal'
        ? (unequal += 1) < UNEQUAL_TRIES
        : left > 0 && result?.outcome !== 'clean' && result?.outcome !== 'merged';
    if (!again) return result === null ? [] : [result];
    // oxlint-disable-next-line no-await-in-loop
    await new Promise((resolve) => setTimeout(resolve, AGAIN_MS));
  }
}

class Line {
  readonly #out: Writable;
  readonly greeting: Promise<unknown>;
  readonly wishes: Promise<unknown>;
  readonly ready: Promise<void>;
  /** The other one owes nothing any more. */
  readonly said: Promise<void>;
  readonly ended: Promise<void>;
  /** Bytes of messages, their lengths included. */
  sent = 0;
  received = 0;
  onMessage: (bytes: Uint8Array) => void = () => {};

  constructor({ readable, writable }: ByteStream) {
    this.#out = writable;
    const lines = [Promise.withResolvers<unknown>(), Promise.withResolvers<unknown>()] as const;
    const [ready, all, ended] = [Promise.withResolvers<void>(), Promise.withResolvers<void>(), Promise.withResolvers<void>()];
    let isReady = false;
    this.greeting = lines[0].promise;
    this.wishes = lines[1].promise;
    this.ready = ready.promise;
    this.said = all.promise;
    this.ended = ended.promise;
    for (const each of [...lines, ready]) each.promise.catch(() => {});
    let rest: Uint8Array = new Uint8Array(0);
    let said = 0;
    const over = (): void => {
      const error = new Error('the peer closed the connection');
      for (const each of [...lines, ready]) each.reject(error);
      ended.resolve();
    };
    writable.on('error', () => {}); // the other side is gone, which its end says too
    for (const event of ['error', 'end', 'close']) readable.on(event, over);
    if (readable.readableEnded || readable.closed) over(); // a program that ends at once does so before anybody listens
    readable.on('data', (chunk: Uint8Array) => {
      rest = rest.length === 0 ? chunk : Buffer.concat([rest, chunk]);
      for (; said < lines.length; said++) {
        const end = rest.indexOf(10);
        if (end === -1 && rest.length <= GREETING_BYTES_MAX) return;
        try {
          lines[said]!.resolve(JSON.parse(Buffer.from(rest.subarray(0, end)).toString()) as unknown);
        } catch {
          const words = Buffer.from(rest.subarray(0, 200)).toString().trim();
          lines[said]!.reject(new Error(`the peer is not a Skein memory; it sent: ${words}`));
          return void readable.destroy();
        }
        rest = rest.subarray(end + 1);
      }
      for (;;) {
        const [length, at] = readLength(rest);
        if (at === 0 || rest.length < at + length) return;
        if (length > MESSAGE_BYTES_MAX) return void readable.destroy();
        this.received += at + length;
        const bytes = rest.subarray(at, at + length);
        rest = rest.subarray(at + length);
        if (length > 0) this.onMessage(bytes);
        else if (isReady) all.resolve();
        else ready.resolve();
        isReady ||= length === 0;
      }
    });
  }

  get pressed(): boolean {
    return this.#out.writableLength > PRESSED_BYTES;
  }

  send(bytes: Uint8Array): void {
    if (!this.#out.writable) return;
    const length: number[] = [];
    for (let left = bytes.length; ; left >>>= 7) {
      length.push(left > 127 ? (left & 127) | 128 : left);
      if (left <= 127) break;
    }
    this.sent += length.length + bytes.length;
    this.#out.write(Buffer.concat([Uint8Array.from(length), bytes]));
  }
}

/** The length and where the message begins; 0 where not all of it is here. */
function readLength(bytes: Uint8Array): readonly [number, number] {
  let length = 0;
  for (let i = 0; i < Math.min(4, bytes.length); i++) {
    length += (bytes[i]! & 127) * 128 ** i;
    if (bytes[i]! < 128) return [length, i + 1];
  }
  return [0, 0];
}

const EVENT = 0x7b; // what a CloudEvent begins with, and no message of a session

/** A bus on which the peer is one address more. */
function streamBus(line: Line, own: string, peer: string): NonNullable<MemoryOptions['bus']> {
  const inner: Bus & Membership = inProcessBus({ now: () => Date.now(), onUndelivered: () => {} });
  const isAt = (name: string, host: string): boolean => name === host || name.startsWith(`${host}/`);
  line.onMessage = (bytes) => {
    if (bytes[0] === EVENT) {
      const read = readCloudEvent(bytes, Date.now());
      if (read.ok && isAt(read.value.source, peer) && isAt(read.value.audience, own)) inner.send(read.value);
      return;
    }
    const id = randomBytes(16).toString('hex') as Id;
    const spoken = { id, source: peer, time: Date.now(), subject: memory.MEMORY_ROOM, audience: own };
    inner.send(makeEnvelope(memorySync.SessionEvent, { bytes: base64(bytes) }, spoken));
  };
  return {
    send(envelope: Envelope) {
      if (!isAt(envelope.audience, peer)) return inner.send(envelope);
      const event = envelope.type === memorySync.SessionEvent.type ? null : writeCloudEvent(envelope);
      const bytes =
        event === null ? fromBase64((envelope.data as { readonly bytes: string }).bytes) : event.ok ? event.value : null;
      // What a host owes it says as soon as it is open, and the other one may not be.
      if (bytes !== null) line.ready.then(() => line.send(bytes)).catch(() => {});
    },
    pressured: (audience) => (audience === peer ? line.pressed : inner.pressured(audience)),
    attach: (address: string, receive: Receive) => inner.attach(address, receive),
    detach: (address) => inner.detach(address),
    resume: (address) => inner.resume(address),
    join: (address, to) => inner.join(address, to),
    leave: (address, from) => inner.leave(address, from),
    verify: () => null,
  };
}

async function within<T>(promise: Promise<T>, what: string): Promise<T> {
  let timer: NodeJS.Timeout | undefined;
  const late = new Promise<never>((_, reject) => {
    timer = setTimeout(() => reject(new Error(`the peer ${what} within ${PATIENCE_MS / 1000} s`)), PATIENCE_MS);
  });
  try {
    return await Promise.race([promise, late]);
  } finally {
    clearTimeout(timer);
  }
}
