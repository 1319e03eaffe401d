/**
 * The WebSocket endpoint through which remote members join a fleet's mesh. It relays lines to the
 * fleet's member socket, where the token is checked, so it also works if the fleet runs in another
 * process. It limits what a client can cost before it is admitted, and what it can leave unread.
 */
import type { IncomingMessage, Server, ServerResponse } from 'node:http';
import { connect, type Socket } from 'node:net';
import type { Duplex } from 'node:stream';
import type { WebSocket, WebSocketServer } from 'ws';
import { parseJson } from '../../core/kernel/parse-json.ts';
import { isPlainObject } from '../../core/kernel/index.ts';
import { fleetOfMemberToken, LINE_BYTES_MAX } from '../../features/fleet/index.ts';
import { findMemberSocket, listMemberFleets } from '../../features/fleet/mesh/members/socket.ts';
import { isLoopback, refuseUpgrade } from '../../platform/index.ts';
import type { Access } from './access/index.ts';
import { withoutBasePath } from './access/transport.ts';
import { API_PREFIX } from './route.ts';

const PATH = `${API_PREFIX}/members/connect`;
const ADMISSION_MS = 10_000;
const ADMISSION_BYTES_MAX = 16_384;
const WAITING_MAX = 1_024;
const CONNECTIONS_MAX = 20_000;
/** The incomplete messages of all clients together. Above it, only small messages are taken. */
const INCOMING_BYTES_MAX = 16 * LINE_BYTES_MAX;
/** A client may exceed the smaller limit only briefly, as when it is sent a large payload. */
const UNREAD_BYTES = 2 ** 20;
const UNREAD_MS = 5_000;
const UNREAD_BYTES_MAX = 2 * LINE_BYTES_MAX;
/** How long a client has to read the error with which its connection ends. */
const LINGER_MS = 2_000;
const NEWLINE = 10;
const NO_UPGRADE =
  'this route needs a WebSocket upgrade: a proxy must pass on the Upgrade and Connection headers';
/** A key, and those that were rotated to it. */
const KEYS_MAX = 13;

export class MemberEndpoint {
  readonly #home: string;
  readonly #access: Access;
  readonly #server: () => Server;
  readonly #onError: (error: unknown) => void;
  readonly #sockets = new Set<Duplex>();
  /** The sockets that are not admitted yet, oldest first. */
  readonly #waiting = new Set<Duplex>();
  #webSockets: Promise<WebSocketServer> | undefined;
  #incomingBytes = 0;
  #isClosed = false;

  constructor(
    home: string,
    access: Access,
    server: () => Server,
    onError: (error: unknown) => void,
  ) {
    this.#home = home;
    this.#access = access;
    this.#server = server;
    this.#onError = onError;
  }

  hasPath({ url = '' }: IncomingMessage): boolean {
    return withoutBasePath(url, this.#access.guard) === PATH;
  }

  accepts(request: IncomingMessage): boolean {
    return this.hasPath(request) && request.headers.upgrade?.toLowerCase() === 'websocket';
  }

  /** The headers for a page of an allowed origin, or null. */
  cors(request: IncomingMessage): Record<string, string> | null {
    const { origin = '' } = request.headers;
    return this.hasPath(request) && this.#access.origins.includes(origin)
      ? { 'access-control-allow-origin': origin, vary: 'origin' }
      : null;
  }

  /**
   * Answers a request without an upgrade. Clients take 426 to mean that only the upgrade was
   * missing.
   */
  refusePlain(request: IncomingMessage, response: ServerResponse): void {
    const [status, error] = this.#refusal(request) ?? [426, NO_UPGRADE];
    // There is no `Upgrade` header, because a proxy may copy it into an HTTP/2 response, which
    // makes that invalid.
    response
      .writeHead(status, { 'content-type': 'application/json' })
      .end(`${JSON.stringify({ error })}\n`);
  }

  handle(request: IncomingMessage, socket: Duplex, head: Buffer): void {
    const refusal = this.#refusal(request);
    if (refusal !== null) return refuseUpgrade(socket, ...refusal);
    // Refusing the new connection instead would let clients without a token keep every member out.
    const [oldest] = this.#waiting;
    if (this.#waiting.size >= WAITING_MAX || this.#sockets.size >= CONNECTIONS_MAX) {
      this.#displace(oldest!);
    }
    let isAdmitted = false;
    const deadline = setTimeout(() => socket.destroy(), ADMISSION_MS);
    this.#sockets.add(socket);
    this.#waiting.add(socket);
    socket.once('close', () => {
      clearTimeout(deadline);
      this.#sockets.delete(socket);
      this.#waiting.delete(socket);
      if (isAdmitted) this.#server().maxConnections -= 1;
    });
    const onAdmitted = (): void => {
      clearTimeout(deadline);
      // Members must not use up the connections of the API.
      isAdmitted = this.#waiting.delete(socket);
      if (isAdmitted) this.#server().maxConnections += 1;
    };
    const relay = (client: WebSocket): void => {
      this.#limitIncoming(socket, client);
      new Relay(client, onAdmitted).start(this.#home);
    };
    this.#webSockets ??= import('ws').then(
      (ws) =>
        new ws.WebSocketServer({
          noServer: true,
          clientTracking: false,
          maxPayload: LINE_BYTES_MAX,
        }),
    );
    this.#webSockets
      .then((webSockets) => webSockets.handleUpgrade(request, socket, head, relay))
      .catch((error: unknown) => {
        this.#onError(error);
        socket.destroy();
      });
  }

  /** The HTTP server does not close upgraded connections, and would wait for them. */
  close(): void {
    this.#isClosed = true;
    for (const socket of this.#sockets) socket.destroy();
  }

  #refusal(request: IncomingMessage): readonly [status: number, error: string] | null {
    if (this.#access.guard.publicUrl === null && !isLoopback(request.socket.remoteAddress ?? '')) {
      return [403, 'this server does not answer other machines in plain HTTP'];
    }
    const isFull = this.#sockets.size - this.#waiting.size >= CONNECTIONS_MAX;
    return this.#isClosed || isFull ? [503, 'this server takes no more members now'] : null;
  }

  /** Frees the socket's place at once, because its `close` event comes later. */
  #displace(socket: Duplex): void {
    this.#waiting.delete(socket);
    this.#sockets.delete(socket);
    socket.destroy();
  }

  /**
   * Counts the bytes of the message that `ws` is assembling. Its own limit knows neither the
   * admission nor other connections.
   */
  #limitIncoming(socket: Duplex, client: WebSocket): void {
    let bytes = 0;
    const reset = (): void => {
      this.#incomingBytes -= bytes;
      bytes = 0;
    };
    client.on('message', reset).once('close', reset);
    socket.prependListener('data', (chunk: Buffer) => {
      bytes += chunk.length;
      this.#incomingBytes += chunk.length;
      const isLimited = this.#waiting.has(socket) || this.#incomingBytes > INCOMING_BYTES_MAX;
      if (isLimited && bytes > ADMISSION_BYTES_MAX) socket.destroy();
    });
  }
}

/** Carries the lines of one client to its fleet and back. */
class Relay {
  readonly #client: WebSocket;
  readonly #onAdmitted: () => void;
  #fleet: Socket | null = null;
  /** The start of a line from the fleet. */
  #partial: Buffer[] = [];
  #state: 'waiting' | 'admitted' | 'closed' = 'waiting';
  #unreadTimer: NodeJS.Timeout | undefined;
  #lingerTimer: NodeJS.Timeout | undefined;

  constructor(client: WebSocket, onAdmitted: () => void) {
    this.#client = client;
    this.#onAdmitted = onAdmitted;
  }

  start(home: string): void {
    const client = this.#client;
    client.on('error', () => client.terminate());
    client.once('close', () => {
      this.#state = 'closed';
      clearTimeout(this.#unreadTimer);
      clearTimeout(this.#lingerTimer);
      this.#fleet?.destroySoon();
    });
    // `ws` answers each ping frame, which also adds to what is unread.
    client.on('ping', () => this.#limitUnread());
    client.on('message', (data: Buffer) => {
      if (this.#state === 'admitted') this.#toFleet(data);
      else if (this.#state === 'waiting' && this.#fleet === null) this.#admit(home, data);
      else this.#refuse('invalid-line', 'nothing may be sent between admit and admitted');
    });
  }

  /**
   * The fleet trusts a connection that does not begin with `admit`. So that line is written here,
   * and nothing else is passed on until the fleet has answered with `admitted`.
   */
  #admit(home: string, data: Buffer): void {
    const line = parseJson(data.toString(), null);
    if (
      !isPlainObject(line) ||
      line['type'] !== 'admit' ||
      (line['token'] ?? line['keys']) === undefined
    ) {
      return this.#refuse(
        'invalid-line',
        'the first message must be {"type":"admit","token":"..."}',
      );
    }
    const { token, keys = [] } = line;
    if (
      !Array.isArray(keys) ||
      keys.length > KEYS_MAX ||
      !keys.every((key) => typeof key === 'string' && key !== '')
    ) {
      return this.#refuse(
        'invalid-line',
        `"keys" must be a list of at most ${KEYS_MAX} public keys`,
      );
    }
    let name = typeof token === 'string' ? fleetOfMemberToken(token) : null;
    if (name === null && token !== undefined) {
      return this.#refuse('unauthenticated', 'the token is not a member token');
    }
    const refuse = (): void =>
      this.#refuse('unavailable', `the fleet ${name ?? 'of this key'} is not running on this node`);
    let fleet: Socket;
    try {
      const names = name === null ? listMemberFleets(home) : [name];
      if (names.length > 1) {
        return this.#refuse(
          'unauthenticated',
          'this server has several fleets: pass the token, which names one even if it has expired',
        );
      }
      name = names[0] ?? null;
      if (name === null) return refuse();
      fleet = this.#fleet = connect(findMemberSocket(home, name));
    } catch {
      return refuse();
    }
    fleet
      .on('error', () => fleet.destroy())
      .once('close', () => (this.#state === 'admitted' ? this.#close() : refuse()));
    fleet
      .on('data', (chunk: Buffer) => this.#toClient(chunk))
      .on('drain', () => this.#client.resume());
    fleet.write(
      `${JSON.stringify({ type: 'admit', token: token ?? 'none', keys: line['keys'] })}\n`,
    );
  }

  #toFleet(data: Buffer): void {
    if (!this.#fleet!.write(Buffer.concat([data, Buffer.of(NEWLINE)]))) this.#client.pause();
  }

  #toClient(chunk: Buffer): void {
    if (this.#state === 'closed') return;
    const end = chunk.lastIndexOf(NEWLINE) + 1;
    if (end === 0) return void this.#partial.push(chunk);
    const lines = Buffer.concat([...this.#partial, chunk.subarray(0, end)]);
    this.#partial = end === chunk.length ? [] : [chunk.subarray(end)];
    this.#client.send(lines, { binary: false }, () => this.#limitUnread());
    this.#limitUnread();
    if (this.#state !== 'waiting') return;
    if (!lines.toString().startsWith('{"type":"admitted"')) return this.#close();
    this.#state = 'admitted';
    this.#onAdmitted();
  }

  #limitUnread(): void {
    const client = this.#client;
    if (client.bufferedAmount > UNREAD_BYTES_MAX) return client.terminate();
    if (client.bufferedAmount > UNREAD_BYTES && this.#state !== 'closed') {
      return void (this.#unreadTimer ??= setTimeout(() => client.terminate(), UNREAD_MS));
    }
    clearTimeout(this.#unreadTimer);
    this.#unreadTimer = undefined;
  }

  #refuse(code: string, message: string): void {
    if (this.#state === 'closed') return;
    this.#client.send(`${JSON.stringify({ type: 'error', code, message })}\n`);
    this.#close();
  }

  #close(): void {
    this.#state = 'closed';
    this.#fleet?.destroy();
    this.#client.close();
    this.#lingerTimer = setTimeout(() => this.#client.terminate(), LINGER_MS);
  }
}
