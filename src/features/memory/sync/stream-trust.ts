/** Decides which peers a memory sync over a stream accepts. */
import { parseRecordValue } from '../../../core/ports/tables.ts';
import { SCOPE_TABLE } from '../core/sharing/access.ts';
import { Socket } from 'node:net';
import { readCard } from './card.ts';
import { committedRecords } from '../maintenance.ts';
import type { MemoryOptions } from '../options.ts';
import type { ByteStream } from './stream-framing.ts';

const LOOPBACK = /^(?:(?:::ffff:)?127\.|::1$)/;

/** A trusted public key. Without `host`, it is accepted at any address. */
export interface TrustedPeer {
  readonly key: string;
  readonly host?: string;
}

/**
 * Returns the peers to accept, or undefined to accept any. `trust` lists cards, the identity
 * strings that `skein memory card` prints. Without `trust`, any peer is accepted on a local
 * connection, over SSH, or with a verified certificate. On other network connections, only known
 * replicas and federation members are accepted.
 */
export async function trustedPeers(
  stream: ByteStream,
  options: MemoryOptions,
  trust: readonly string[] | 'any' | undefined,
): Promise<readonly TrustedPeer[] | undefined> {
  if (trust !== undefined) {
    return trust === 'any' ? undefined : trust.map((card) => readCard(card)!);
  }
  if (!(await isFromNetwork(stream))) return undefined;
  return [...committedRecords(options)].flatMap(({ table, value }) => {
    if (table !== SCOPE_TABLE) return [];
    const { replicas, members } = parseRecordValue(SCOPE_TABLE, value);
    return [...replicas, ...(members ?? [])].map(({ key }) => ({ key }));
  });
}

/**
 * Whether the stream is a connection to another machine that no verified certificate vouches for.
 */
async function isFromNetwork({ readable, writable }: ByteStream): Promise<boolean> {
  // An HTTP request or response has its socket in the `socket` property.
  const ends = [readable, writable].flatMap((end) => [(end as { socket?: unknown }).socket, end]);
  const socket = ends.find((end) => end instanceof Socket);
  if (socket === undefined) return false;
  if (socket.connecting) {
    await new Promise((resolve) =>
      socket
        .once('encrypted' in socket ? 'secureConnect' : 'connect', resolve)
        .once('close', resolve),
    );
  }
  if (socket.destroyed) return true; // its address is no longer known, so assume that it is remote
  const isVerified = 'authorized' in socket && socket.authorized === true;
  return socket.remoteAddress !== undefined && !LOOPBACK.test(socket.remoteAddress) && !isVerified;
}
