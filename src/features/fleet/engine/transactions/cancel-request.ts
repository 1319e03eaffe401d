/**
 * Asks the server to cancel the statement that a `pg` client is running. The protocol's
 * `CancelRequest` takes neither a client of the pool nor one of the server's connections, and a
 * pooler forwards it to the right backend.
 */
import type { EventEmitter } from 'node:events';
import type { Duplex } from 'node:stream';

/**
 * The class `Connection` of `pg`. `Client.cancel` uses it too, but without TLS, and does not say
 * when it is done.
 */
interface Connection extends EventEmitter {
  readonly stream: Duplex;
  connect(portOrPath: number | string, host?: string): void;
  requestSsl(): void;
  cancel(processId: number, secretKey: unknown): void;
}

interface DriverClient {
  readonly connection?: { readonly constructor: new (options: object) => Connection };
  readonly processID?: number | null;
  readonly secretKey: unknown;
  readonly host: string;
  readonly port: number;
  readonly ssl: unknown;
  readonly sslNegotiation?: string;
}

/**
 * Resolves when the server has passed the request on, or after `timeoutMs`. The server does not say
 * whether it had an effect. `stream` is the pool's option of that name.
 */
export async function requestCancel(
  client: object,
  stream: unknown,
  timeoutMs: number,
): Promise<void> {
  const {
    connection: used,
    processID,
    secretKey,
    host,
    port,
    ssl,
    sslNegotiation,
  } = client as DriverClient;
  if (used === undefined || typeof processID !== 'number') return;

  const connection = new used.constructor({
    ssl,
    sslNegotiation,
    stream: typeof stream === 'function' ? stream : undefined,
  });
  const { promise: ended, resolve } = Promise.withResolvers<unknown>();
  const timer = setTimeout(resolve, timeoutMs);
  connection.on('error', resolve).on('end', resolve);
  connection.on(ssl ? 'sslconnect' : 'connect', () => connection.cancel(processID, secretKey));
  if (ssl && sslNegotiation !== 'direct') connection.on('connect', () => connection.requestSsl());
  if (host.startsWith('/')) connection.connect(`${host}/.s.PGSQL.${port}`);
  else connection.connect(port, host);

  // PgBouncer drops the request if its sender hangs up first.
  await ended;
  clearTimeout(timer);
  connection.stream.destroy();
}
