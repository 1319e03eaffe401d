/**
 * Syncs two memories over any byte stream: a pipe, a socket or `ssh`. In the handshake, each side
 * sends a greeting, proves that it holds its key, and lists the scopes that it offers. From then on
 * the stream acts as a message bus between the two hosts, and `Transfer` drives the sync.
 *
 * Only the peer's key is proved, so the agent name in its greeting gives it no private scope. Each
 * operation that it sends carries its author's signature.
 */
import { createHash } from 'node:crypto';
import { readFileSync, realpathSync, statSync } from 'node:fs';
import { hostname } from 'node:os';
import type { memorySync } from '../../../core/contracts/index.ts';
import {
  checkArgument,
  checkOptions,
  hex,
  is,
  type OptionRule,
  TimeoutError,
} from '../../../core/kernel/index.ts';
import type { TraceContext } from '../../../core/ports/trace-context.ts';
import { offerWithoutPairing } from '../../../migrations/features/memory/sync/unpaired-peers.ts';
import { guarded } from '../../../platform/callbacks.ts';
import { inProcessBus } from '../../../runtime/embedded/bus/in-process-bus.ts';
import { openCrypto } from '../../../runtime/embedded/crypto/index.ts';
import { readCard } from './card.ts';
import type { Memory } from '../client/client.ts';
import type { PeerState } from '../core/index.ts';
import { MemoryRefused } from '../errors.ts';
import { memoryIdentity, shareSecret } from '../keys.ts';
import { operatingAgent, privateScope } from '../names.ts';
import { openMemory } from '../open.ts';
import { checkedMemoryOptions, type MemoryOptions } from '../options.ts';
import { isPaired, refuseBorrowedAddress } from './pairing.ts';
import {
  agreedScopes,
  readScopeSettings,
  type SyncPeer,
  type Offered,
  type Sharing,
} from './sharing.ts';
import type { StreamAuth } from './stream-auth.ts';
import type { Route } from './stream-bus.ts';
import { connectPeer, type Endpoint, findServed, type SyncedMemory } from './stream-endpoint.ts';
import { type ByteStream, FramedStream } from './stream-framing.ts';
import { type SyncProgress, Transfer } from './stream-transfer.ts';

export type { ByteStream, SyncProgress };

const PROTOCOL = 'skein-memory/6';
const HANDSHAKE_MS = 120_000; // ssh may ask for a password first
const KEY = /^[0-9a-f]{64}$/;
/**
 * Replicas compare digests that are salted with a shared secret. To arrive at the same secret, both
 * keep the smaller of their two after a sync.
 *
 * If only trusted peers may learn the secret, the greeting has this placeholder instead, and the
 * real secret follows after authentication. The placeholder is the largest value, so no replica
 * adopts it.
 */
const WITHHELD = 'f'.repeat(64);

const aCard = is.rule(
  'a card from skein memory card',
  (value) => typeof value === 'string' && readCard(value) !== null,
);
const aTrust: OptionRule = (value, name) =>
  value === 'any' ? null : is.listOf(aCard)(value, name);
const aStream = is.rule('{ readable, writable } with Node streams', (value) => {
  const { readable, writable } = (value ?? {}) as Partial<ByteStream>;
  return typeof readable?.on === 'function' && typeof writable?.write === 'function';
});

interface Greeting extends Omit<SyncPeer, 'isPaired'>, TraceContext {
  readonly protocol: string;
  readonly secret: string;
  /** A fingerprint that distinguishes a state directory from its copies. */
  readonly location: string;
  /** An ephemeral public key for authenticating the stream. */
  readonly ephemeral: string;
  /** Whether this side syncs a private scope only after pairing. */
  readonly pairs?: boolean;
}

/**
 * The result of the handshake. `other` is the peer's greeting, and `mine` and `theirs` are the
 * scopes that each side offers.
 */
interface Handshake {
  readonly other: Greeting;
  readonly route: Route;
  readonly mine: Offered;
  readonly theirs: Offered;
  readonly agreed: readonly string[];
}

/** The result of `syncOverStream`. */
export interface StreamSync {
  /**
   * The address of the other memory. A peer with this memory's own address, such as a copy, gets an
   * alias.
   */
  readonly peer: string;
  /** The agent that operates the other memory. */
  readonly agent: string;
  /** The public key of the other memory: 64 hexadecimal digits. */
  readonly key: string;
  /** Always true: a peer that does not prove that it holds `key` is refused. */
  readonly authenticated: boolean;
  /**
   * Whether each side has paired with the other. Otherwise, their agent's private scope is not
   * synced unless both name it.
   */
  readonly paired: boolean;
  /** The outcome for each scope. The serving side lists only the scopes that it refused. */
  readonly results: readonly memorySync.Synced[];
  /** Bytes sent over the stream. */
  readonly sentBytes: number;
  /** Bytes received over the stream. */
  readonly receivedBytes: number;
}

/** The callbacks and settings of `syncOverStream`. */
export interface SyncHooks {
  /**
   * The cards (see `Memory.card`) of the peers to accept. The peer must prove that it holds the key
   * of one of them.
   *
   * The default is `any`, except on a socket to another machine without a verified TLS certificate.
   * There, the default accepts only the replicas and federation members that this memory knows.
   */
  readonly trust?: readonly string[] | 'any';
  /**
   * Declares that the peer is another replica of this memory's agent, so that they sync its private
   * scope. Set it on both sides. They remember each other's keys, so later syncs do not need it.
   * Default: false.
   */
  readonly pair?: boolean;
  /** Called for each scope, and up to ten times a second while data is moving. */
  readonly onProgress?: (progress: SyncProgress) => void;
  /**
   * Called on the asking side after the transfer. It may resolve conflicts, and returns true to
   * sync those resolutions too.
   */
  readonly onSynced?: (memory: Pick<Memory, 'conflicts' | 'resolve'>) => boolean | Promise<boolean>;
}

/**
 * Syncs a memory with the peer at the other end of a stream. One end `asks` and ends the stream;
 * the other `serves`. The memory may be closed, or open in any program. Received data is stored as
 * it arrives, so an interrupted sync resumes. The stream is authenticated but not encrypted. Set
 * `trust` unless the transport decides who may connect.
 *
 * `hooks` may also be a function. It works like `onSynced` but gets the whole memory, which must
 * then be closed.
 *
 * @throws Error if the peer is incompatible, or closes the connection before the asking side has
 *   finished.
 * @throws MemoryRefused if a key is not trusted or not proved, or data was changed in transit.
 * @throws TimeoutError if the peer sends nothing for five minutes.
 * @example
 * const options = { home: '.skein' };
 * await syncOverStream({ readable: socket, writable: socket }, options, sharing(options), 'asks', { onProgress: console.log });
 */
export async function syncOverStream(
  stream: ByteStream,
  options: MemoryOptions,
  scopes: readonly string[] | Sharing,
  role: 'asks' | 'serves',
  hooks: SyncHooks | ((opened: Memory) => Promise<boolean>) = {},
): Promise<StreamSync> {
  const checked = checkedMemoryOptions(options, 'syncOverStream');
  checkArgument('syncOverStream', 'stream', stream, aStream);
  checkArgument(
    'syncOverStream',
    'scopes',
    scopes,
    typeof scopes === 'function' ? is.function : is.listOf(is.string),
  );
  checkArgument('syncOverStream', 'role', role, is.oneOf('asks', 'serves'));
  if (typeof hooks !== 'function') {
    checkArgument('syncOverStream', 'hooks', hooks, is.object);
    checkOptions<SyncHooks>('syncOverStream', hooks, {
      onProgress: is.function,
      onSynced: is.function,
      trust: aTrust,
      pair: is.boolean,
    });
  }
  const {
    onProgress,
    onSynced,
    trust,
    pair = false,
  }: SyncHooks = typeof hooks === 'function' ? {} : hooks;
  // Three lines of JSON precede the frames: the greeting, the signature and the offered scopes.
  const channel = new FramedStream(stream, 3);
  const [{ StreamAuth }, { SyncTrace }, { trustedPeers }] = await Promise.all([
    import('./stream-auth.ts'),
    import('./stream-trace.ts'),
    import('./stream-trust.ts'),
  ]);
  const trace = new SyncTrace(role);
  let transfer: Transfer | null = null;
  let opened: Memory | null = null;
  let endpoint: Endpoint | null = null;
  try {
    const identity = await memoryIdentity(checked);
    // `served` is the memory in another program that has it open. If it is null, the memory is
    // opened here.
    const served = typeof hooks === 'function' ? null : await findServed(checked);
    const trusted = await trustedPeers(stream, checked, trust);
    const auth = new StreamAuth((await openCrypto()).crypto, identity.keys, trusted);
    const secret = hex(identity.secret);
    const own: Greeting = {
      protocol: PROTOCOL,
      address: identity.address,
      key: hex(identity.keys.publicKey),
      agent: operatingAgent(checked),
      region: served === null ? (checked.config?.region ?? null) : served.region,
      secret: trusted === undefined ? secret : WITHHELD,
      location: directoryFingerprint(checked.home),
      ephemeral: auth.ephemeral,
      pairs: true,
      ...trace.context,
    };
    const stored = readScopeSettings(checked);
    const offer = (to: Greeting): Offered =>
      offerScopes(scopes, { ...to, isPaired: isPaired(stored, own, to, pair) }, pair);
    const { other, route, mine, theirs, agreed } = await handshake(
      channel,
      auth,
      own,
      secret,
      offer,
    );
    refuseBorrowedAddress(stored, other, agreed);
    const paired = mine.isUnpaired !== true && theirs.isUnpaired !== true;
    const peer = { peer: other.address, agent: other.agent, key: other.key, authenticated: true };
    trace.join(other);
    trace.set(peer);
    transfer = new Transfer(
      channel,
      other.address,
      guarded('onProgress of syncOverStream', onProgress),
    );
    // Both replicas end up with the smaller secret.
    if (other.secret < secret) shareSecret(checked.home, other.secret);
    if (served === null) {
      // Open the memory for this sync only (`brief`), on a private bus and without NATS, so that it
      // talks to this peer alone.
      const bus = {
        ...inProcessBus({ now: () => Date.now(), onUndelivered: () => {} }),
        verify: () => null,
      };
      const { nats: _, ...offline } = checked;
      opened = await openMemory({
        ...offline,
        ...(checked.nats === undefined ? {} : { peers: 'none' }),
        brief: true,
        bus,
      });
      endpoint = await connectPeer(opened, route, transfer);
    } else {
      endpoint = await served.connect(route, transfer, (reason) => channel.abort(reason));
    }
    const { memory } = endpoint;
    const before = await memory.peers();
    const refused = await addPeerAsReplica(memory, other, agreed, theirs);
    const accepted = agreed.filter((each) => !refused.some(({ scope }) => scope === each));
    await transfer.start(endpoint, accepted.length);
    let results: readonly memorySync.Synced[] = [];
    // Each side counts the operations that were new to it, and the serving side reports its counts
    // at the end. A count by the sender would include operations that the receiver already had.
    const received = async (): Promise<readonly number[]> => {
      const after = await memory.peers();
      return agreed.map(
        (scope) =>
          receivedIn(after, other.address, scope) - receivedIn(before, other.address, scope),
      );
    };
    if (role === 'serves') {
      await transfer.serve(async () => (await received()).join(' '));
    } else {
      results = await transfer.sync(accepted);
      if (await (typeof hooks === 'function' ? hooks(opened!) : onSynced?.(memory))) {
        results = await transfer.sync(accepted);
      }
      const sentCounts = (await transfer.finish()).split(' ').map(Number);
      const receivedCounts = await received();
      results = results.map((each) => {
        const i = agreed.indexOf(each.scope);
        return {
          ...each,
          received: receivedCounts[i]!,
          sent: Number.isSafeInteger(sentCounts[i]) ? sentCounts[i]! : 0,
        };
      });
    }
    results = [...(await withDiagnostics(memory, results)), ...refused];
    if (role === 'asks' && typeof scopes !== 'function') {
      const detail =
        'a private scope is synced only between paired replicas, or if both sides name it';
      const withheld = [...new Set(scopes)].filter(
        (scope) => scope.startsWith('agent/') && !agreed.includes(scope),
      );
      results = [
        ...results,
        ...withheld.map((scope) => refusedResult(other.address, scope, detail)),
      ];
    }
    const failed = results.filter(({ detail }) => detail !== '').length;
    trace.set({ scopes: agreed.length });
    if (failed > 0) {
      trace.fail(new Error(`${failed} of ${agreed.length} scopes were refused or still differ`));
    }
    return { ...peer, paired, results, sentBytes: channel.sent, receivedBytes: channel.received };
  } catch (error) {
    trace.fail(error);
    if (transfer === null) channel.startFrames(); // discards whatever a rejected peer still sends
    throw error;
  } finally {
    trace.set({ sent_bytes: channel.sent, received_bytes: channel.received });
    trace.end();
    transfer?.stop();
    try {
      await endpoint?.close();
      await opened?.close();
    } finally {
      stream.writable.end();
    }
  }
}

async function handshake(
  channel: FramedStream,
  auth: StreamAuth,
  own: Greeting,
  secret: string,
  offer: (peer: Greeting) => Offered,
): Promise<Handshake> {
  const timer = setTimeout(
    () =>
      channel.abort(new TimeoutError(`the peer did not respond within ${HANDSHAKE_MS / 1000} s`)),
    HANDSHAKE_MS,
  );
  try {
    channel.sendLine(own);
    const greeting = checkedGreeting(await channel.readLine(0));
    const isAlias = greeting.address === own.address;
    if (isAlias && greeting.location === own.location && greeting.key === own.key) {
      throw new Error('the peer is this same memory');
    }
    const exchange = await auth.authenticate(channel, own, greeting);
    const other = isAlias ? { ...greeting, address: peerAlias(greeting) } : greeting;
    const mine = offer(other);
    // The greeting may have withheld the secret until the peer was authenticated.
    const send = (offered: Offered): void => exchange.send({ ...offered, secret });
    const sendsLast =
      greeting.pairs !== true && mine.isUnpaired === true && other.agent === own.agent;
    if (!sendsLast) send(mine);
    const theirs = (await exchange.receive()) as (Offered & Pick<Greeting, 'secret'>) | null;
    if (
      !Array.isArray(theirs?.scopes) ||
      !theirs.scopes.every((each) => typeof each === 'string')
    ) {
      throw new Error('the peer sent an invalid list of scopes');
    }
    const agreed = agreedScopes({ ...mine, agent: own.agent }, { ...theirs, agent: other.agent });
    if (sendsLast) send(offerWithoutPairing(mine, theirs, agreed));
    return {
      other: matches(theirs.secret, KEY) ? { ...other, secret: theirs.secret } : other,
      route: { own: own.address, peer: other.address, isAlias },
      mine,
      theirs,
      agreed,
    };
  } finally {
    clearTimeout(timer);
  }
}

function offerScopes(
  scopes: readonly string[] | Sharing,
  peer: SyncPeer,
  isPairing: boolean,
): Offered {
  const offered: Offered =
    typeof scopes === 'function' ? scopes(peer) : { scopes, only: false, isList: true };
  if (!peer.isPaired) return { ...offered, isUnpaired: true };
  if (!isPairing || offered.only) return offered;

  // The private scope stores the pairing, so it is synced even if it has no memories yet.
  return { ...offered, scopes: [...new Set([...offered.scopes, privateScope(peer.agent)])] };
}

function checkedGreeting(value: unknown): Greeting {
  const { protocol, address, key, agent, region, secret } = (value ?? {}) as Record<
    string,
    unknown
  >;
  if (typeof protocol !== 'string') {
    throw new Error(
      `the peer is not a Skein memory; it sent: ${JSON.stringify(value).slice(0, 200)}`,
    );
  }
  if (protocol !== PROTOCOL) {
    throw new Error(
      `the peer uses protocol ${protocol}, not ${PROTOCOL}: install the same Skein version on both sides`,
    );
  }
  const isValid =
    matches(address, /^host:[^\s/]+\/[0-9a-f]{12}$/) &&
    matches(key, KEY) &&
    matches(secret, KEY) &&
    typeof agent === 'string' &&
    (region === null || typeof region === 'string');
  if (!isValid) throw new Error('the peer sent an invalid greeting');
  return value as Greeting;
}

function matches(value: unknown, pattern: RegExp): boolean {
  return typeof value === 'string' && pattern.test(value);
}

/**
 * Returns an alias for a peer that has this memory's own address. It depends on the key and not on
 * the location, so it stays the same when the peer is moved or restarted.
 */
function peerAlias({ address, key }: Greeting): string {
  return (
    address.slice(0, -12) +
    createHash('sha256').update(`${address} ${key}`).digest('hex').slice(0, 12)
  );
}

function directoryFingerprint(home: string): string {
  const { dev, ino } = statSync(home);
  let boot = '';
  try {
    // Tells clones of a virtual machine apart.
    boot = readFileSync('/proc/sys/kernel/random/boot_id', 'utf8');
  } catch {
    // Only Linux has a boot id.
  }
  return createHash('sha256')
    .update(JSON.stringify([hostname(), boot, realpathSync(home), dev, ino]))
    .digest('hex');
}

/**
 * Adds the peer as a replica of the scopes. Returns a `refused` result for each scope that a region
 * restriction keeps from it.
 */
async function addPeerAsReplica(
  memory: SyncedMemory,
  other: Greeting,
  scopes: readonly string[],
  theirs: Offered,
): Promise<readonly memorySync.Synced[]> {
  const { address, key, agent, region } = other;
  const known = new Set((await memory.federations()).map(({ id }) => `control/${id}`));
  // Route the messages for the peer's agent to this peer.
  await memory.meet({ address, agent });
  const refused: memorySync.Synced[] = [];
  for (const scope of scopes) {
    // Access to the scopes of a known federation follows from its membership, so they need no
    // replica entry.
    if (known.has(scope) || scope.startsWith('collective/')) continue;
    // `authors` are the keys of the hosts whose operations the peer will forward. It includes the
    // peer's own key, because the address does not identify the peer: two peers with the same host
    // name have the same address.
    const from = {
      authors: [key, ...(theirs.authors?.[scope] ?? [])],
      region: theirs.regions?.[scope] ?? null,
    };
    await memory.letHold(scope, { address, key, region }, from).catch((error: unknown) => {
      if (!(error instanceof MemoryRefused) || error.reason !== 'region') throw error;
      refused.push(refusedResult(address, scope, error.message));
    });
  }
  return refused;
}

function refusedResult(peer: string, scope: string, detail: string): memorySync.Synced {
  return { peer, scope, outcome: 'refused', detail, received: 0, sent: 0, conflicts: 0, took: 0 };
}

function receivedIn(states: readonly PeerState[], peer: string, scope: string): number {
  return states.find((each) => each.peer === peer && each.scope === scope)?.received ?? 0;
}

/** Completes the results with the number of open conflicts and the cause of any failure. */
async function withDiagnostics(
  memory: SyncedMemory,
  results: readonly memorySync.Synced[],
): Promise<readonly memorySync.Synced[]> {
  if (results.length === 0) return results;
  const problems = await memory.troubles();
  const openConflicts = await memory.conflicts();
  return results.map((result) => {
    const { peer, scope, received, sent } = result;
    const withConflicts = {
      ...result,
      conflicts: openConflicts.filter((each) => each.scope === scope).length,
    };
    // A fork means that an author signed two different histories. A problem reads as a sentence:
    // `who` is the subject, and `what` the rest.
    const fork = problems.find((each) => each.scope === scope && each.kind === 'forked');
    if (fork !== undefined) {
      return { ...withConflicts, outcome: 'unequal', detail: `${fork.who} ${fork.what}` };
    }
    // An empty `detail` means that the scope synced successfully.
    if (result.detail === '') {
      return { ...withConflicts, outcome: received > 0 && sent > 0 ? 'merged' : 'clean' };
    }
    const problem = problems.find((each) => each.scope === scope && each.who === peer);
    return problem === undefined
      ? withConflicts
      : { ...withConflicts, detail: `it ${problem.what}` };
  });
}
