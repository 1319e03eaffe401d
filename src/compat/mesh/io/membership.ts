/**
 * Creates the identities of a standalone mesh's root and of the threads that host its agents. Each has its own key, certified by a
 * temporary authority that is never stored. A thread gets only its own key seed and the public membership records.
 */
import { randomBytes } from 'node:crypto';
import { host as between, mesh } from '../../../core/contracts/index.ts';
import {
  admitMember,
  type Contract,
  ContractRegistry,
  type Crypto,
  HostKeys,
  KeyChain,
  KeyRing,
} from '../../../core/protocol/index.ts';
import type { SocketIdentity } from '../../../runtime/embedded/bus/socket-link.ts';

export const MESH_REALM = 'mesh';
const DAY = 24 * 60 * 60 * 1000;

/** The credentials that one host gets at start-up. They can be passed to a worker thread. */
export interface HostCredentials {
  /** The host id: 12 hexadecimal digits. */
  readonly host: string;
  readonly seed: Uint8Array;
  readonly authority: { readonly name: string; readonly publicKey: Uint8Array };
  readonly records: readonly Uint8Array[];
  readonly at: number;
}

/** Returns the id of a host; index 0 is the root. Ids start at 1, because in a frame the all-zero id means the receiver. */
export function meshHostName(index: number): string {
  return (index + 1).toString(16).padStart(12, '0');
}

export function meshAddress(index: number): string {
  return `host:${MESH_REALM}/${meshHostName(index)}`;
}

/** Creates credentials for hosts 0 to `hosts`. They are valid for 30 days, after which the mesh must be restarted. */
export function admitAll(hosts: number, crypto: Crypto, now: number): readonly HostCredentials[] {
  const name = `operator:${MESH_REALM}/root`;
  const authority = new KeyChain(randomBytes(32), crypto).key(name, 0);
  const indexes = Array.from({ length: hosts + 1 }, (_, index) => index);
  const seeds = indexes.map(() => new Uint8Array(randomBytes(32)));
  const records = indexes.map((index) => {
    const member = meshAddress(index);
    const key = new KeyChain(seeds[index]!, crypto).key(member, 0);
    return admitMember({ member, from: now - 1, until: now + 30 * DAY, key }, authority);
  });
  const trusted = { name, publicKey: authority.publicKey };
  return indexes.map((index) => ({ host: meshHostName(index), seed: seeds[index]!, authority: trusted, records, at: now }));
}

/** Builds what a host needs to authenticate on the bus: its keys, the other hosts' public keys and the mesh's contracts. */
export function createSocketIdentity(
  { host, seed, authority, records, at }: HostCredentials,
  crypto: Crypto,
  incarnation = 1,
): SocketIdentity {
  const ring = new KeyRing([authority], crypto);
  for (const record of records) {
    const refused = ring.apply(record, at);
    if (refused !== null) throw new Error(`a mesh host was denied access: ${refused.detail}`);
  }
  const keys = new HostKeys(`host:${MESH_REALM}/${host}`, seed, ring, crypto);
  const contracts = new ContractRegistry();
  for (const each of [...Object.values(mesh), between.Ack]) if (isContract(each)) contracts.add(each);
  return { realm: MESH_REALM, host, incarnation, crypto, ring, signer: (member, now) => keys.signer(member, now), contracts };
}

function isContract(value: unknown): value is Contract {
  return typeof value === 'object' && value !== null && 'hash' in value && 'check' in value;
}
