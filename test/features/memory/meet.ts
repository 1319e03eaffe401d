/** Two memories over a unix socket, as two processes would have it. */
import { once } from 'node:events';
import { connect, createServer, type Socket } from 'node:net';
import { join } from 'node:path';
import { Transform } from 'node:stream';
import {
  type MemoryOptions,
  type Sharing,
  type StreamSync,
  syncOverStream,
} from '../../../src/entry/index.ts';
import { readFiles } from '../../support/stored-files.ts';

/** Every byte that went over a line of this process. */
export const transferredBytes: Buffer[] = [];

function both(socket: Socket) {
  const tap = new Transform({
    transform(chunk: Buffer, _, done) {
      transferredBytes.push(chunk);
      done(null, chunk);
    },
  });
  return { readable: socket.pipe(tap), writable: socket };
}

export async function syncReplicas(
  a: MemoryOptions,
  b: MemoryOptions,
  shares: readonly [readonly string[] | Sharing, readonly string[] | Sharing],
  hooks = { pair: a.agent === b.agent },
): Promise<StreamSync> {
  const path = join(a.home, 'line');
  const served = Promise.withResolvers<StreamSync>();
  const server = createServer((socket) =>
    served.resolve(syncOverStream(both(socket), b, shares[1], 'serves', hooks)),
  );
  server.listen(path);
  await once(server, 'listening');
  const asked = await syncOverStream(both(connect(path)), a, shares[0], 'asks', hooks);
  await served.promise;
  server.close();
  return asked;
}

/** Files below a directory that hold a text, as it is, in base 64 at any offset, or in any case. */
export function filesContaining(directory: string, text: string): readonly string[] {
  const forms = [0, 1, 2].map((by) => {
    const coded = Buffer.from(`${'.'.repeat(by)}${text}`)
      .toString('base64')
      .replace(/=+$/, '');
    return coded.slice(by === 0 ? 0 : by + 1, -2);
  });
  return readFiles(directory)
    .filter(({ bytes }) => {
      const content = bytes.toString('latin1');
      return content.toLowerCase().includes(text) || forms.some((each) => content.includes(each));
    })
    .map(({ path }) => path);
}
