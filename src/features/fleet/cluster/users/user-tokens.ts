/** What a node needs in order to create and check the user tokens of its cluster. */
import type { Partitions } from '../../partition/start.ts';
import type { TokenSource } from '../../users/tokens.ts';
import type { Keyring } from '../security/keyring.ts';
import { readMessageKey } from '../security/message-key.ts';
import type { ClusterNode } from '../types.ts';

const SECRET_MS = 2_000;
const ERASURES_MS = 10_000;

export function clusterTokenSource(
  node: ClusterNode,
  { users: partitions }: Partitions,
): NonNullable<TokenSource['cluster']> {
  // The key of the nodes' messages is protected by the master key, and is replaced when a node is
  // revoked. Tokens need both.
  const readKey = cached(SECRET_MS, async () =>
    readMessageKey(node.database, node.fleet.name, (await node.cipher()) as Keyring | null),
  );
  return {
    secret: async () => (await readKey()).key,
    // A node is told of each erasure before it begins. This covers those for which it was down or
    // unreachable.
    erasures: cached(ERASURES_MS, async () => await partitions()[0]!.ask({ do: 'erasures' })),
  };
}

/** Reuses a successful result of `read` for `ms` milliseconds. */
function cached<T>(ms: number, read: () => Promise<T>): () => Promise<T> {
  let value: Promise<T> | null = null;
  let until: number = 0;
  return () => {
    if (value !== null && performance.now() < until) return value;
    value = read();
    until = Infinity;
    value.then(
      () => (until = performance.now() + ms),
      () => (until = 0),
    );
    return value;
  };
}
