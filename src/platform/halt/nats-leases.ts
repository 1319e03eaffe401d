/**
 * Carries the halts and leases of `leases.ts` over NATS, encrypted. One machine, the primary,
 * serves them, and followers connect to it. All of them need the same key file, `realm.seed`, in
 * their state directories.
 */
import { randomBytes } from 'node:crypto';
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { type Duplex, PassThrough } from 'node:stream';
import { sha256Hex } from '../../core/kernel/index.ts';
import {
  type CommandStream,
  openCrypto,
  openOperator,
  type TwoWayStream,
} from '../../runtime/embedded/index.ts';
import { NatsClient, NatsLines } from '../../runtime/nats/index.ts';

/** The realm that namespaces the NATS subjects: `sk.skein-halts.>`. */
const REALM = 'skein-halts';

export type LeaseConnection = Pick<CommandStream, 'stream' | 'close'>;

export interface NatsLeases {
  /** Connects to the primary: the machine that serves leases. */
  readonly connect: () => LeaseConnection;
  close(): Promise<void>;
}

/**
 * Connects to NATS. On the primary, `grant` serves the stream of each follower and must not reject.
 * It is null on a follower.
 */
export async function openLeaseTransport(
  home: string,
  url: string,
  grant: ((stream: TwoWayStream) => Promise<void>) | null,
): Promise<NatsLeases> {
  const seed = join(home, 'realm.seed');
  if (grant === null && !existsSync(seed)) {
    throw new Error(`${seed} does not exist: copy it from the machine that runs skein lease serve`);
  }
  const { secret, publicKey } = openOperator(seed);
  const { crypto } = await openCrypto();
  const primary = sha256Hex(publicKey).slice(0, 12);
  const host = grant !== null ? primary : randomBytes(6).toString('hex');
  const client = await NatsClient.open(url);
  const lines = await NatsLines.open({ client, realm: REALM, host, secret, crypto }).catch(
    async (cause: unknown) => {
      await client.close();
      if (client.refused !== null) throw cause;
      throw new Error(
        'another process with this realm.seed already serves leases: stop it, or follow it',
        { cause },
      );
    },
  );
  const serve = (line: Duplex): void => {
    const { stream, close } = connectionOver(line);
    line.once('connect', () => void grant!(stream).then(close));
  };
  if (grant !== null) lines.listen({ line: serve, present() {} });
  return {
    connect: () => connectionOver(lines.dial(primary)),
    close: () => lines.close().then(() => client.close()),
  };
}

/**
 * Wraps a line (a duplex stream over NATS). An error only closes the stream, and `close` returns
 * its message.
 */
function connectionOver(line: Duplex): LeaseConnection {
  const readable = line.pipe(new PassThrough());
  let problem = '';
  line.on('error', (error: NodeJS.ErrnoException) => {
    problem =
      error.code === 'ECONNREFUSED'
        ? 'no machine with this realm.seed runs skein lease serve --nats'
        : error.message;
  });
  line.on('close', () => readable.destroy());
  return { stream: { readable, writable: line }, close: async () => (line.destroy(), problem) };
}
