/**
 * Connects a sync stream, and so a remote peer, to an open memory.
 *
 * - If the memory is open in this process, `connectPeer` connects it directly.
 * - If another program has it open, `findServed` reaches it through two sockets. Method calls go
 *   over that program's command socket, where `syncCommands` handles them. The peer's frames go
 *   over a temporary socket, which only the same operating system user can reach.
 */
import { createHash, randomBytes, timingSafeEqual } from 'node:crypto';
import { once } from 'node:events';
import { connect, createServer, type Socket } from 'node:net';
import { dirname, join } from 'node:path';
import { memorySync } from '../../../core/contracts/index.ts';
import { errorMessage, TimeoutError } from '../../../core/kernel/index.ts';
import { askHost, type HostCommands } from '../../../platform/host-commands.ts';
import { ensurePrivateDirectory } from '../../../runtime/embedded/control/server.ts';
import { socketHome } from '../../../runtime/embedded/places.ts';
import type { Memory } from '../client/client.ts';
import { unlockClusterKey } from '../cluster-key.ts';
import { MemoryRefused } from '../errors.ts';
import { resolvePassphrase } from '../names.ts';
import type { MemoryOptions } from '../options.ts';
import { memoryStorePath } from '../remote.ts';
import type { FrameSink, Route, StreamBus } from './stream-bus.ts';
import { FramedStream } from './stream-framing.ts';

const COMMAND = 'memory-sync';
// Very long, because merging a large memory is slow and a crash closes the socket anyway.
const CALL_MS = 86_400_000;
const DETECT_MS = 30_000;

/** The methods of `Memory` that a sync calls. Their arguments and results are JSON. */
const METHODS = [
  'peers',
  'federations',
  'troubles',
  'conflicts',
  'resolve',
  'meet',
  'letHold',
  'sync',
  'settled',
  'delivered',
] as const;

/** The part of a memory that a sync needs. */
export type SyncedMemory = Pick<Memory, (typeof METHODS)[number]>;

/** A memory with one peer connected. */
export interface Endpoint {
  readonly memory: SyncedMemory;
  /** Handles a frame from the peer. */
  receive(bytes: Uint8Array): void;
  close(): Promise<void>;
}

/** A memory that another program has open. */
export interface ServedMemory {
  readonly region: string | null;
  /** `onLost` is called if the program closes the memory or exits. */
  connect(route: Route, sink: FrameSink, onLost: (reason: Error) => void): Promise<Endpoint>;
}

const buses: WeakMap<Memory, StreamBus> = new WeakMap();

/** Makes an open memory available to `connectPeer`. */
export function acceptStreams(opened: Memory, bus: StreamBus): void {
  buses.set(opened, bus);
}

/**
 * Connects a peer to a memory in this process, and tells the memory actor when the connection opens
 * and closes. `route` has both addresses, and `sink` sends frames to the peer.
 */
export async function connectPeer(
  opened: Memory,
  route: Route,
  sink: FrameSink,
): Promise<Endpoint> {
  const connection = buses.get(opened)!.connect(route, sink);
  const report = (state: 'opened' | 'closed'): Promise<unknown> =>
    // `govern` sends the request as the host's operator.
    opened.govern(memorySync.SyncIntent, { peer: route.peer, connection: state });
  await report('opened').catch((error: unknown) => {
    connection.close();
    throw error;
  });
  return {
    memory: opened,
    receive: (bytes) => connection.receive(bytes),
    async close() {
      connection.close();
      await report('closed').catch(() => {}); // a closed memory has no session to end
    },
  };
}

/**
 * Returns the command handlers through which `skein memory sync` and `skein memory serve` use this
 * program's open memory. For an encrypted memory, each request must carry a hash of the passphrase
 * (`proof`).
 */
export function syncCommands(
  ready: Promise<Memory>,
  passphrase: string,
  region: string | null,
): HostCommands {
  const call = async (method: unknown, args: readonly unknown[]): Promise<unknown> => {
    const opened = await ready;
    if (method === 'region') return region;
    if (method === 'connect') return serveFrames(opened, String(args[0]), args[1] as Route);
    const name = METHODS.find((one) => one === method);
    if (name === undefined) {
      throw new Error(`the program that has this memory open does not support "${String(method)}"`);
    }
    return (opened[name] as (...given: readonly unknown[]) => unknown)(...args);
  };
  return {
    [COMMAND]: async ({ method, args, proof }) => {
      try {
        if (
          passphrase !== '' &&
          !timingSafeEqual(digest(String(proof)), digest(passphraseProof(passphrase)))
        ) {
          throw new MemoryRefused(
            'denied',
            'this memory is encrypted: set SKEIN_MEMORY_KEY to its passphrase',
          );
        }
        return { ok: true, value: await call(method, Array.isArray(args) ? args : []) };
      } catch (error) {
        const reason = error instanceof MemoryRefused ? error.reason : null;
        return {
          ok: true,
          error: { message: errorMessage(error), reason, isTimeout: error instanceof TimeoutError },
        };
      }
    },
  };
}

/**
 * Runs in the program that has the memory open. Connects to the temporary socket at `path`, and
 * treats it as the peer.
 */
async function serveFrames(opened: Memory, path: string, route: Route): Promise<void> {
  const socket = connect({ path, allowHalfOpen: true });
  await once(socket, 'connect');
  // 0: no lines of JSON precede the frames, because the handshake happens on the peer's own stream.
  const channel = new FramedStream({ readable: socket, writable: socket }, 0);
  const endpoint = await connectPeer(opened, route, channel).catch((error: unknown) => {
    socket.destroy();
    throw error;
  });
  channel.onMessage = (bytes) => endpoint.receive(bytes);
  const cancel = buses.get(opened)!.onClose(() => socket.destroy());
  void channel.ended
    .then(() => endpoint.close())
    .finally(() => {
      cancel();
      socket.destroy();
    });
}

/**
 * Returns access to the memory in the program that has it open, or null if no program serves it.
 */
export async function findServed(options: MemoryOptions): Promise<ServedMemory | null> {
  const store = memoryStorePath(options);
  await unlockClusterKey(options);
  const proof = passphraseProof(resolvePassphrase(options));
  // Asking for the region also shows whether any program serves the memory.
  const first = await askHost(store, { verb: COMMAND, method: 'region', proof }, DETECT_MS);
  if (typeof first === 'string' || !first.ok) return null;
  const call = async (method: string, ...args: readonly unknown[]): Promise<unknown> =>
    unwrapAnswer(await askHost(store, { verb: COMMAND, method, args, proof }, CALL_MS));
  const remote = Object.fromEntries(
    METHODS.map((method) => [method, (...args: unknown[]) => call(method, ...args)]),
  );
  return {
    region: unwrapAnswer(first) as string | null,
    async connect(route, sink, onLost) {
      const socket = await acceptOne((path) => call('connect', path, route));
      const channel = new FramedStream({ readable: socket, writable: socket }, 0);
      let isClosing = false;
      channel.onMessage = (bytes) => sink.send(bytes);
      void channel.ended.then(
        () => isClosing || onLost(new Error('the program that had this memory open has closed it')),
      );
      return {
        memory: remote as unknown as SyncedMemory,
        receive: (bytes) => channel.send(bytes),
        async close() {
          isClosing = true;
          socket.end();
          await channel.ended;
        },
      };
    },
  };
}

/** Listens on a private socket, passes its path to `invite`, and returns the first connection. */
async function acceptOne(invite: (path: string) => Promise<unknown>): Promise<Socket> {
  const path = join(socketHome(), `${randomBytes(8).toString('hex')}.sock`);
  ensurePrivateDirectory(dirname(path));
  const accepted = Promise.withResolvers<Socket>();
  const server = createServer((socket) => accepted.resolve(socket.on('error', () => {})));
  await once(server.listen(path), 'listening');
  try {
    await invite(path);
    return await accepted.promise;
  } catch (error) {
    void accepted.promise.then((socket) => socket.destroy());
    throw error;
  } finally {
    server.close();
  }
}

interface RemoteError {
  readonly message: string;
  readonly reason: MemoryRefused['reason'] | null;
  readonly isTimeout: boolean;
}

/**
 * Returns the value of a remote call, or throws its error. A string `answer` describes why the
 * socket gave no answer.
 */
function unwrapAnswer(answer: Awaited<ReturnType<typeof askHost>>): unknown {
  if (typeof answer === 'string') {
    throw new MemoryRefused('unavailable', `the program that has this memory open ${answer}`);
  }
  if (!answer.ok) throw new Error(answer.detail);
  const error = answer['error'] as RemoteError | undefined;
  if (error === undefined) return answer['value'];
  if (error.reason !== null) throw new MemoryRefused(error.reason, error.message);
  throw error.isTimeout ? new TimeoutError(error.message) : new Error(error.message);
}

function passphraseProof(passphrase: string): string {
  return digest(`skein memory sync\n${passphrase}`).toString('hex');
}

function digest(text: string): Buffer {
  return createHash('sha256').update(text).digest();
}
