/**
 * The checks that every Skein HTTP server applies before it handles a request: Host, Origin, size,
 * rate and timeouts.
 */
import type { IncomingMessage, Server, ServerResponse } from 'node:http';
import type { Duplex } from 'node:stream';
import { Clients } from './http-guard-clients.ts';

export interface GuardOptions {
  /** The address that the server listens on. */
  readonly host: string;
  /** The URL under which other machines reach it. */
  readonly publicUrl?: string | null;
  /** Certificate and key in PEM. If set, the server uses HTTPS. */
  readonly tls?: { readonly cert: string; readonly key: string } | null;
  /** Whether a proxy appends the client's address to `X-Forwarded-For`. */
  readonly behindProxy?: boolean;
  /**
   * The largest request body. Only `Content-Length` is checked, so a listener that reads a body
   * must also count its bytes. Default: 1 MiB.
   */
  readonly bodyBytesMax?: number;
  /** Time limit for receiving a request, not for answering it. Default: 30 s. */
  readonly requestMsMax?: number;
  /** The rate limit for anonymous requests, per client address. Default: 500. */
  readonly requestsPerSecond?: number;
  /**
   * Requests with valid credentials have a rate limit of their own, which anonymous requests cannot
   * exhaust.
   */
  readonly isAuthenticated?: (request: IncomingMessage) => boolean;
  /**
   * Extracts a request's credential, so that failed sign-ins can be limited. A sign-in has failed
   * if such a request gets a 401. Default: the `Authorization` header.
   */
  readonly credentialOf?: (request: IncomingMessage) => string | undefined;
  /**
   * Exempts a request from the Host check. By default all are exempt if the server is not on
   * loopback and has no `publicUrl`.
   */
  readonly anyHost?: (request: IncomingMessage) => boolean;
  /**
   * The CORS headers for a request from another site's page, or null to refuse it. Default: all are
   * refused.
   */
  readonly cors?: (request: IncomingMessage) => Readonly<Record<string, string>> | null;
  /** Writes an error. Default: `{"error": message}`. */
  readonly refuse?: (response: ServerResponse, status: number, message: string) => void;
  /**
   * Takes over the connections of the upgrade requests that it `accepts`, once they have passed the
   * checks.
   */
  readonly upgrade?: {
    accepts(request: IncomingMessage): boolean;
    handle(request: IncomingMessage, socket: Duplex, head: Buffer): void;
  };
  /** Receives what the listener throws. The client gets a 500 without details. */
  readonly onError?: (error: unknown) => void;
}

const AUTHENTICATED_PER_SECOND = 20_000;
const HEADERS_MS_MAX = 10_000;
const CONNECTIONS_MAX = 4_096;

export function createGuardedServer(
  options: GuardOptions,
  listener: (request: IncomingMessage, response: ServerResponse) => unknown,
): Server {
  const {
    host,
    tls = null,
    bodyBytesMax = 2 ** 20,
    requestMsMax = 30_000,
    requestsPerSecond = 500,
    refuse = refuseInJson,
  } = options;
  const publicUrl = URL.parse(options.publicUrl ?? '');
  const { anyHost = () => publicUrl === null && !isLoopback(host) } = options;
  const { credentialOf = ({ headers }) => headers.authorization } = options;
  const listening = host.includes(':') ? `[${host}]` : host.toLowerCase();
  const allowedHostNames = new Set([
    publicUrl?.hostname ?? listening,
    listening,
    'localhost',
    '127.0.0.1',
    '[::1]',
  ]);
  const clients = new Clients(requestsPerSecond, AUTHENTICATED_PER_SECOND);

  // Returns the status and message with which to reject a request, or null if it may proceed.
  function checkRequest(
    request: IncomingMessage,
    response: ServerResponse,
  ): readonly [number, string] | null {
    const { origin, 'content-length': length } = request.headers;
    const authority = (request.headers.host ?? '').toLowerCase();
    // DNS rebinding: a site whose name was pointed at this address still sends its own name as the
    // Host.
    if (!allowedHostNames.has(authority.replace(/:\d+$/, '')) && !anyHost(request)) {
      return [
        421,
        `the Host header must be ${publicUrl === null ? '127.0.0.1 or localhost' : 'that of the public URL'}`,
      ];
    }
    const ownOrigin =
      authority === publicUrl?.host
        ? publicUrl.origin
        : `${tls === null ? 'http' : 'https'}://${authority}`;
    if (origin !== undefined && origin !== ownOrigin && origin !== publicUrl?.origin) {
      const headers = options.cors?.(request) ?? null;
      if (headers === null) return [403, 'requests from the pages of other sites are not allowed'];
      for (const [name, value] of Object.entries(headers)) response.setHeader(name, value);
    }
    const client = clients.get(clientAddress(request, options.behindProxy === true));
    const credential = credentialOf(request);
    if (credential !== undefined) {
      const recordSignInResult = client.attempt(credential);
      if (recordSignInResult === null) {
        return [429, 'too many failed sign-ins from this address; try again in a few seconds'];
      }
      response.once('close', () => recordSignInResult(response.statusCode));
    }
    const isAuthenticated = options.isAuthenticated?.(request) === true;
    // Counts the request against this client's rate limit.
    if (!client.take(isAuthenticated)) {
      return [
        429,
        `more than ${isAuthenticated ? AUTHENTICATED_PER_SECOND : requestsPerSecond} requests per second from this address`,
      ];
    }
    return Number(length) > bodyBytesMax
      ? [413, `the request is too large; the limit is ${bodyBytesMax / 2 ** 20} MiB`]
      : null;
  }

  async function handleRequest(request: IncomingMessage, response: ServerResponse): Promise<void> {
    try {
      const refusal = checkRequest(request, response);
      if (refusal === null) return void (await listener(request, response));
      if (refusal[0] === 429) response.setHeader('retry-after', '2');
      refuse(response, ...refusal);
    } catch (error) {
      options.onError?.(error);
      if (response.headersSent) response.destroy();
      else refuse(response, 500, 'internal error');
    }
  }

  const headersTimeout = Math.min(HEADERS_MS_MAX, requestMsMax);
  const { upgrade } = options;
  const settings = {
    ...(upgrade && { IncomingMessage: upgradingOnly((request) => upgrade.accepts(request)) }),
    requestTimeout: requestMsMax,
    headersTimeout,
    connectionsCheckingInterval: Math.ceil(headersTimeout / 2),
  };
  // Loaded lazily: a static import of node:http would add 50 ms to every startup.
  const server =
    tls === null
      ? process.getBuiltinModule('node:http').createServer(settings)
      : process
          .getBuiltinModule('node:https')
          .createServer({ ...settings, ...tls, handshakeTimeout: headersTimeout });
  server.maxConnections = CONNECTIONS_MAX;
  server.on(
    'request',
    (request: IncomingMessage, response: ServerResponse) => void handleRequest(request, response),
  );
  if (upgrade !== undefined) {
    server.on('upgrade', (request: IncomingMessage, socket: Duplex, head: Buffer) => {
      socket.on('error', () => socket.destroy());
      // The checks need a response for their headers and its end. It is never sent.
      const response = new (process.getBuiltinModule('node:http').ServerResponse)(request);
      const refusal = checkRequest(request, response);
      response.statusCode = refusal?.[0] ?? 101;
      response.emit('close');
      if (refusal === null) upgrade.handle(request, socket, head);
      else refuseUpgrade(socket, ...refusal);
    });
  }
  return server;
}

export function refuseUpgrade(socket: Duplex, status: number, error: string): void {
  const body = `${JSON.stringify({ error })}\n`;
  const headers = `connection: close\r\ncontent-type: application/json\r\ncontent-length: ${Buffer.byteLength(body)}`;
  const reason = process.getBuiltinModule('node:http').STATUS_CODES[status];
  socket.end(`HTTP/1.1 ${status} ${reason}\r\n${headers}\r\n\r\n${body}`, () => socket.destroy());
}

/**
 * A request class whose `upgrade` is true only for the accepted requests. Once a server listens for
 * upgrades, Node otherwise stops serving every request with an `Upgrade` header, and some HTTP
 * clients offer `h2c` in all of theirs. Node 22 has no `shouldUpgradeCallback`.
 */
function upgradingOnly(accepts: (request: IncomingMessage) => boolean): typeof IncomingMessage {
  return class extends process.getBuiltinModule('node:http').IncomingMessage {
    // Not a real field, because the base class sets `upgrade` before fields are initialized.
    declare offersUpgrade: boolean | null;

    get upgrade(): boolean {
      return this.offersUpgrade === true && (this.method === 'CONNECT' || accepts(this));
    }

    set upgrade(value: boolean | null) {
      this.offersUpgrade = value;
    }
  };
}

/** Takes an IP address or a host name. */
export function isLoopback(host: string): boolean {
  return /^(?:localhost|\[?::1\]?|(?:::ffff:)?127(?:\.\d+){3})$/i.test(host);
}

export function refuseInJson(response: ServerResponse, status: number, error: string): void {
  response
    .writeHead(status, { 'content-type': 'application/json' })
    .end(`${JSON.stringify({ error })}\n`);
}

function clientAddress({ headers, socket }: IncomingMessage, behindProxy: boolean): string {
  // Use the last entry, which the proxy appended. The client can forge the earlier ones.
  const forwarded = behindProxy
    ? String(headers['x-forwarded-for'] ?? '')
        .split(',')
        .at(-1)!
    : '';
  const address = forwarded.trim().slice(0, 64) || (socket.remoteAddress ?? '');
  if (address.includes('.')) return address.replace(/:\d+$/, '');
  // Group IPv6 addresses by /64 prefix, because one subscriber has a whole /64.
  const [head = [], tail = []] = address.split('::').map((part) => part.split(':').filter(Boolean));
  return [...head, ...Array.from({ length: 8 - head.length - tail.length }, () => '0'), ...tail]
    .slice(0, 4)
    .join(':');
}
