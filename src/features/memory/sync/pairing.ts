/**
 * Decides whether a peer is another replica of this memory's own agent. The agent's name cannot
 * show that: the peer states it, and it defaults to a login name that many people have, such as
 * `root`. So two memories *pair* once, on request. That makes each a replica of the other's private
 * scope, whose settings then remember the key.
 */
import type { ScopeSettings } from '../core/sharing/access.ts';
import { MemoryRefused } from '../errors.ts';
import { privateScope } from '../names.ts';

interface Side {
  readonly address: string;
  readonly key: string;
  readonly agent: string;
}

type StoredScopes = ReadonlyMap<string, ScopeSettings>;

/** `isRequested` pairs them now. A copy of this memory has its key, and so needs no pairing. */
export function isPaired(
  scopes: StoredScopes,
  own: Side,
  peer: Side,
  isRequested: boolean,
): boolean {
  if (peer.agent === own.agent) {
    return (
      isRequested || peer.key === own.key || hasKey(scopes.get(privateScope(own.agent)), peer.key)
    );
  }
  if (!isRequested) return false;

  throw new MemoryRefused(
    'denied',
    `only replicas of one agent can pair, but this is ${own.agent} and the peer is ${peer.agent}: to give it a copy, name the scope ${privateScope(own.agent)} on both ends`,
  );
}

/**
 * Throws if the peer has the address of a replica of a private scope that it must not get. The
 * memory knows a connected peer only by its address, and would sync that scope with it.
 */
export function refuseBorrowedAddress(
  scopes: StoredScopes,
  peer: Side,
  agreed: readonly string[],
): void {
  for (const [name, settings] of scopes) {
    if (!name.startsWith('agent/') || agreed.includes(name) || hasKey(settings, peer.key)) continue;
    if (settings.replicas.some(({ host }) => host === peer.address)) {
      throw new MemoryRefused(
        'denied',
        `the peer has the address of a replica of ${name}, but another key: if it is yours, pair with it; otherwise give it another host name`,
      );
    }
  }
}

/**
 * Whether the key belongs to a replica of the scope. `authors` has the keys that share an address
 * with another replica, and those that a replica has paired with in turn.
 */
export function hasKey(settings: ScopeSettings | undefined, key: string): boolean {
  const { replicas = [], authors = [] } = settings ?? {};
  return authors.includes(key) || replicas.some((replica) => replica.key === key);
}
