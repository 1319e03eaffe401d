/** Carries the halt leases of `leases.ts` over NATS, encrypted, between the state directories that share a `realm.seed`. */
import { randomBytes } from 'node:crypto';
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { type Duplex, PassThrough } from 'node:stream';
import { messageOf, sha256Hex } from '../../core/kernel/index.ts';
import { openCrypto, openOperator } from '../../runtime/embedded/index.ts';
import { NatsClient, NatsLines } from '../../runtime/nats/index.ts';
import { type LeaseConnection, serveLeases } from './leases.ts';

/** Its subjects are `sk.skein-halts.>`. */
const REALM = 'skein-halts';

export interface NatsLeases {
  /** Connects to the machine that serves. */
  readonly connect: () => LeaseConnection;
  close(): Promise<void>;
}

/** With `serve`, grants leases until it is closed, and `onError` gets why a follower lost its connection. */
export async function openNatsLeases(
  home: string,
  url: string,
  role: 'serve' | 'follow',
  onError: (detail: string) => void,
): Promise<NatsLeases> {
  const seed = join(home, 'realm.seed');
  if (role === 'follow' && !existsSync(seed))
    throw new Error(`${seed} does not exist: copy it from the machine that runs skein lease serve`);
  const { secret, publicKey } = openOperator(seed);
  const { crypto } = await openCrypto();
  const primary = sha256Hex(publicKey).slice(0, 12);
  const host = role === 'serve' ? primary : randomBytes(6).toString('hex');
  const client = await NatsClient.open(url);
  const lines = await NatsLines.open({ client, realm: REALM, host, secret, crypto }).catch(async (cause: unknown) => {
    await client.close();
    if (client.refused !== null) throw cause;
    throw new Error('another process with this realm.seed already serves leases: stop it, or follow it', { cause });
  });
  const serve = (line: Duplex): void => {
    const { stream, close } = connectionOver(line);
    line.once(
      'connect',
      () =>
        void serveLeases(home, stream)
          .catch((error: unknown) => onError(messageOf(error)))
          .finally(close),
    );
  };
  if (role === 'serve') lines.listen({ line: serve, present() {} });
  return { connect: () => connectionOver(lines.dial(primary)), close: () => lines.close().finally(() => client.close()) };
}

/** A broken line only closes the stream, as a command that exits does. */
function connectionOver(line: Duplex): LeaseConnection {
  const readable = line.pipe(new PassThrough());
  let problem = '';
  line.on('error', (error: NodeJS.ErrnoException) => {
    problem = error.code === 'ECONNREFUSED' ? 'no machine with this realm.seed runs skein lease serve --nats' : error.message;
  });
  line.on('close', () => readable.destroy());
  return { stream: { readable, writable: line }, close: async () => (line.destroy(), problem) };
}
