/**
 * A connection to Redis or Valkey that is opened by the first command, and reopened after it failed
 * or the server closed it.
 */
import { errorMessage } from '../../core/kernel/index.ts';
import { StoreError } from '../../core/ports/index.ts';

const CONNECT_MS = 5000;
const COMMAND_MS = 30_000;
const REFUSED = /^(WRONGPASS|NOAUTH|NOPERM|WRONGTYPE|OOM|ERR)\b/;

interface Connection {
  send(command: readonly (string | Buffer)[]): Promise<unknown>;
  destroy(): void;
}

export class RedisServer {
  /** The server's address without credentials, for messages. */
  readonly name: string;
  readonly #url: string;
  #connection: Promise<Connection> | null = null;

  constructor(url: string) {
    this.#url = url;
    this.name = `Redis at ${new URL(url).host}`;
  }

  /** Sends a command. Strings in the reply are returned as buffers. @throws StoreError */
  async send(command: readonly (string | Buffer)[]): Promise<unknown> {
    // A server closes idle connections. The next command must open a new one instead of failing.
    const forget = (): void => {
      if (this.#connection === connecting) this.close();
    };
    const connecting = (this.#connection ??= this.#connect(forget));
    const late = Promise.withResolvers<never>();
    const timer = setTimeout(
      () => late.reject(new Error(`no answer within ${COMMAND_MS / 1000} s`)),
      COMMAND_MS,
    );
    try {
      return await Promise.race([
        connecting.then((connection) => connection.send(command)),
        late.promise,
      ]);
    } catch (cause) {
      forget();
      if (cause instanceof StoreError) throw cause;
      const why = errorMessage(cause) || String((cause as NodeJS.ErrnoException).code);
      if (REFUSED.test(why)) {
        throw new StoreError('failed', `${this.name} refused the request: ${why}`, { cause });
      }
      throw new StoreError('busy', `${this.name} is unavailable: ${why}`, { cause });
    } finally {
      clearTimeout(timer);
    }
  }

  close(): void {
    // The connection never opened.
    void this.#connection?.then((connection) => connection.destroy()).catch(() => {});
    this.#connection = null;
  }

  async #connect(onLost: () => void): Promise<Connection> {
    const { createClient, RESP_TYPES } = await import('@redis/client').catch((cause: unknown) => {
      throw new StoreError(
        'failed',
        'syncing through Redis requires an optional package: run npm install @redis/client',
        {
          cause,
        },
      );
    });
    const client = createClient({
      url: this.#url,
      RESP: 2,
      socket: { connectTimeout: CONNECT_MS, reconnectStrategy: false },
    });
    client.on('error', onLost); // a pending command reports the cause
    await client.connect();
    client.unref(); // a pending command's timer keeps the process alive instead
    return {
      send: (command) =>
        client.sendCommand(command, { typeMapping: { [RESP_TYPES.BLOB_STRING]: Buffer } }),
      destroy: () => client.destroy(),
    };
  }
}
