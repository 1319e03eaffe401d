/**
 * One host's connection to a NATS server, which reconnects automatically and notifies listeners
 * when it goes down or comes back. The two optional NATS packages are loaded here, on first use.
 */
import { readFileSync } from 'node:fs';
import { isIP } from 'node:net';
import { checkServerIdentity, type PeerCertificate } from 'node:tls';
import type { JetStreamClient, JetStreamManager } from '@nats-io/jetstream';
import type * as Transport from '@nats-io/transport-node';
import type { ConnectionOptions, NatsConnection } from '@nats-io/transport-node';
import { type NatsPlace, RegisterError } from '../../core/ports/index.ts';

const CONNECT_MS = 5000;
const REQUEST_MS = 5000; // a JetStream leader election takes two or three seconds
const PING_MS = 5000; // detects a hung server after 15 s
// The smallest usable `max_payload`; it fits the coordination store's largest value.
const PAYLOAD_BYTES_MIN: number = 512 * 1024;
const RETRY_MS = 100;
const JITTER_MS = 400; // keeps a machine's hosts from all reconnecting at the same moment
const OPENSSL_ERROR = /^.*:SSL routines:[^:]*:([^:]+):.*$/s;
const TRANSPORT = '@nats-io/transport-node@3.4.0';
const PACKAGES = `${TRANSPORT} @nats-io/jetstream@3.4.0`;

/**
 * Connects to NATS, without JetStream, and reconnects until closed. `place` gives the servers and
 * credentials. `startCommand` is suggested in the error if no server responds.
 *
 * In the result, `name` is the servers' addresses without credentials, and `copies` is the number
 * of replicas configured for the coordination store. Rejects with `RegisterError`, the error class
 * of the coordination store.
 */
export async function connectNats(
  place: string | NatsPlace,
  startCommand = 'nats-server',
  pingMs: number = PING_MS,
): Promise<{
  readonly connection: NatsConnection;
  readonly name: string;
  readonly copies: number;
}> {
  const given = typeof place === 'string' ? { servers: place } : place;
  const { options, name, copies } = readPlace(given);
  const transport = await loadPackage(import('@nats-io/transport-node'), TRANSPORT);
  const connection = await transport
    .connect({ ...options, pingInterval: Math.min(PING_MS, pingMs), ...keyLogin(given, transport) })
    .catch((cause: unknown) => {
      const reason = errorMessage(cause).replace(OPENSSL_ERROR, '$1');
      // In TLS 1.3 a server rejects a client certificate after the handshake, so the client sees
      // only a timeout.
      const fix = /certificate|tls|ssl/i.test(reason)
        ? 'check its TLS settings, and the certificates on both sides'
        : options.tls !== undefined && /timeout|closed/i.test(reason)
          ? "check that it accepts this client's certificate, and its address"
          : `start one with "${startCommand}", or check the address and credentials`;
      const why = `cannot connect to the NATS server at ${name} (${reason}): ${fix}`;
      throw new RegisterError('unavailable', why, { cause });
    });
  return { connection, name, copies };
}

export class NatsClient {
  readonly connection: NatsConnection;
  /** Manages JetStream's streams. `records` publishes to them and consumes from them. */
  readonly streams: JetStreamManager;
  readonly records: JetStreamClient;
  /** The server addresses without credentials, for use in error messages. */
  readonly name: string;
  readonly copies: number;
  /** The server's last permission violation for this host, or null if there was none. */
  refused: string | null = null;
  readonly #listeners = new Set<(isUp: boolean) => void>();
  #isUp = true;

  private constructor(
    connection: NatsConnection,
    streams: JetStreamManager,
    records: JetStreamClient,
    { name, copies }: { readonly name: string; readonly copies: number },
  ) {
    this.connection = connection;
    this.streams = streams;
    this.records = records;
    this.name = name;
    this.copies = copies;
    void this.#watchStatus();
  }

  /** Rejects with the install command if a package is missing. */
  static async checkInstalled(): Promise<void> {
    await loadPackage(
      Promise.all([import('@nats-io/jetstream'), import('@nats-io/transport-node')]),
      PACKAGES,
    );
  }

  /**
   * Connects and checks that JetStream is available. Rejects with a `RegisterError` that names the
   * remedy.
   */
  static async open(place: string | NatsPlace): Promise<NatsClient> {
    const { jetstream, jetstreamManager } = await loadPackage(
      import('@nats-io/jetstream'),
      PACKAGES,
    );
    const { connection, name, copies } = await connectNats(place, 'nats-server -js');
    const bytes = connection.info?.max_payload ?? PAYLOAD_BYTES_MIN;
    if (bytes < PAYLOAD_BYTES_MIN) {
      await connection.close();
      const why = `the NATS server at ${name} limits messages to ${bytes} bytes: set its max_payload to 1MB, the default`;
      throw new RegisterError('failed', why);
    }
    try {
      const streams = await jetstreamManager(connection, { timeout: REQUEST_MS });
      return new NatsClient(connection, streams, jetstream(connection, { timeout: REQUEST_MS }), {
        name,
        copies,
      });
    } catch (cause) {
      await connection.close();
      const why = `JetStream is not available on the NATS server at ${name} (${errorMessage(cause)}): start it with "nats-server -js -sd DIRECTORY"`;
      throw new RegisterError('unavailable', why, { cause });
    }
  }

  get isUp(): boolean {
    return this.#isUp;
  }

  /**
   * Calls the listener with false when the connection is lost, and true when it is back. Returns a
   * function that unsubscribes.
   */
  follow(onChange: (isUp: boolean) => void): () => void {
    this.#listeners.add(onChange);
    return () => void this.#listeners.delete(onChange);
  }

  async close(): Promise<void> {
    this.#listeners.clear();
    await this.connection.close();
  }

  async #watchStatus(): Promise<void> {
    for await (const status of this.connection.status()) {
      const { type } = status;
      if (type === 'error' && status.error.name === 'PermissionViolationError') {
        this.refused = status.error.message;
      }
      const isUp =
        type === 'reconnect'
          ? true
          : type === 'disconnect' || type === 'close'
            ? false
            : this.#isUp;
      if (isUp === this.#isUp) continue;
      this.#isUp = isUp;
      for (const listener of this.#listeners) listener(isUp);
    }
  }
}

export function errorMessage(cause: unknown): string {
  return cause instanceof Error ? cause.message : String(cause);
}

/**
 * Converts Skein's connection settings to those of the NATS client. In the first URL, a user name
 * without a password is a token.
 */
function readPlace(place: NatsPlace): {
  readonly options: ConnectionOptions;
  readonly name: string;
  readonly copies: number;
} {
  const urls = place.servers.split(',').map((text) => {
    const url = URL.parse(text.includes('://') ? text.trim() : `nats://${text.trim()}`);
    if (
      url === null ||
      url.hostname === '' ||
      /@/.test(url.pathname + url.search + url.hash) ||
      !['nats:', 'tls:'].includes(url.protocol)
    ) {
      throw new RegisterError(
        'failed',
        `"${place.servers.replace(/^(\w+:\/\/)?.*@/s, '$1…@')}" is not a valid NATS server address: expected a URL such as nats://10.0.0.5:4222`,
      );
    }
    return url;
  });
  const { username, password } = urls[0]!;
  const { token = password === '' ? decodeURIComponent(username) : '' } = place;
  const user = place.user ?? (password === '' ? '' : decodeURIComponent(username));
  const { ca, certificate, key, minVersion } = place.tls ?? {};
  const usesTls = place.tls !== undefined || urls.some(({ protocol }) => protocol === 'tls:');
  const files = {
    ...(ca === undefined ? {} : { caFile: ca }),
    ...(certificate === undefined ? {} : { certFile: certificate }),
    ...(key === undefined ? {} : { keyFile: key }),
    ...(minVersion === undefined ? {} : { minVersion }),
    checkServerIdentity: identityCheck(urls, minVersion === undefined),
  };
  const servers = urls.map(({ hostname, port }) => `${hostname}:${port === '' ? 4222 : port}`);
  const options: ConnectionOptions = {
    servers,
    ...(token === '' ? {} : { token }),
    ...(user === '' ? {} : { user, pass: place.password ?? decodeURIComponent(password) }),
    ...(usesTls ? { tls: files } : {}),
    timeout: CONNECT_MS,
    maxPingOut: 2,
    maxReconnectAttempts: -1,
    reconnectTimeWait: RETRY_MS,
    reconnectJitter: JITTER_MS,
    reconnectJitterTLS: JITTER_MS,
    // Keep retrying, since the server's password may be in the middle of a change.
    ignoreAuthErrorAbort: true,
    noAsyncTraces: true,
  };
  return { options, name: servers.join(', '), copies: place.copies ?? 1 };
}

/**
 * Returns the TLS host name check. When the NATS client connects by IP address, it passes
 * `localhost` as the host name instead of the address. In that case the certificate is checked
 * against all configured IP addresses. Users may have worked around this with a certificate for
 * `localhost`, which is accepted too if `allowsLocalhost` is true.
 */
function identityCheck(urls: readonly URL[], allowsLocalhost: boolean): typeof checkServerIdentity {
  const hosts = urls.map(({ hostname }) => hostname.replace(/^\[(.*)\]$/, '$1'));
  const addresses = hosts.filter((host) => isIP(host) !== 0);
  return (host: string, certificate: PeerCertificate) => {
    if (host !== 'localhost' || addresses.length === 0) {
      return checkServerIdentity(host, certificate);
    }
    const names = allowsLocalhost || hosts.includes(host) ? [...addresses, host] : addresses;
    const errors = names.map((name) => checkServerIdentity(name, certificate));
    return errors.includes(undefined) ? undefined : errors[0];
  };
}

/**
 * Returns the option for logging in with a credentials file or an NKey seed. The file is tried once
 * now, to report errors early.
 */
function keyLogin(
  { creds, nkey }: NatsPlace,
  packages: typeof Transport,
): Pick<ConnectionOptions, 'authenticator'> {
  const path = creds ?? nkey;
  if (path === undefined) return {};
  if (creds !== undefined && nkey !== undefined) {
    throw new RegisterError('failed', 'pass either `creds` or `nkey` for NATS, not both');
  }
  const read = (): Uint8Array =>
    Buffer.from(`${readFileSync(path, 'utf8').trim()}${creds === undefined ? '' : '\n'}`);
  const authenticator = (
    creds === undefined ? packages.nkeyAuthenticator : packages.credsAuthenticator
  )(read);
  try {
    authenticator('trial');
  } catch (cause) {
    const what = creds === undefined ? 'an NKey seed' : 'NATS credentials';
    throw new RegisterError('failed', `cannot read ${what} from ${path}: ${errorMessage(cause)}`, {
      cause,
    });
  }
  return { authenticator };
}

function loadPackage<T>(loading: Promise<T>, install: string): Promise<T> {
  return loading.catch((cause: unknown) => {
    const what = install === PACKAGES ? 'two optional packages' : 'an optional package';
    throw new RegisterError(
      'unavailable',
      `connecting to NATS requires ${what}: run npm install ${install}`,
      { cause },
    );
  });
}
