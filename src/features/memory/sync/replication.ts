/**
 * Functions that the memory's client uses for replication: adding a peer as a replica of a scope,
 * waiting to become a member of a federation, and waiting for messages to be delivered.
 */
import type { memory } from '../../../core/contracts/index.ts';
import { TimeoutError } from '../../../core/kernel/index.ts';
import { getRecord } from '../../../core/ports/record-source.ts';
import type { Contract } from '../../../core/protocol/index.ts';
import { askHostActor } from '../../../platform/ask.ts';
import { type ScopeSettings, SCOPE_TABLE } from '../core/sharing/access.ts';
import { MemoryRefused } from '../errors.ts';
import type { MemoryRecords } from '../records.ts';
import { ANSWER_MS } from '../client/requests.ts';
import type { MemoryHost } from '../shared/link.ts';

export const SETTLE_POLL_MS = 5;
const DELIVERED_MS = 5000;

type Replicate = typeof memory.ReplicateIntent extends Contract<infer T> ? T : never;

/**
 * Builds the request that adds a peer as a replica of a scope, and accepts the operations of
 * `options.authors` (public keys) in it. Returns null if the scope already has the peer and those
 * authors. Throws if the scope is restricted to `options.region` and this host's region,
 * `ownRegion`, differs.
 */
export function buildAddReplicaRequest(
  records: MemoryRecords,
  ownRegion: string | null,
  scope: string,
  peerInfo: { readonly address: string; readonly key: string; readonly region: string | null },
  options: {
    readonly authors?: readonly string[];
    readonly region?: string | null;
    readonly isFederated?: boolean;
  },
): Replicate | null {
  const { address, key, region } = peerInfo;
  const { authors = [], region: requiredRegion = null, isFederated = false } = options;
  if (requiredRegion !== null && requiredRegion !== ownRegion) {
    throw new MemoryRefused(
      'region',
      `${scope} is restricted to region ${requiredRegion}, but this host is in ${ownRegion ?? 'no region'}`,
    );
  }
  const settings: Partial<ScopeSettings> = getRecord(records, SCOPE_TABLE, scope) ?? {};
  const { replicas = [], authors: known = [] } = settings;
  const all = [...new Set([...known, ...authors])];
  // A peer that is added for its own sake outlasts its federation.
  const isPeer = replicas.some(
    (each) => each.host === address && (isFederated || each.isFederated !== true),
  );
  if (isPeer && all.length === known.length) return null;
  const peer = isPeer ? [] : [{ host: address, key, region, ...(isFederated && { isFederated }) }];
  const settingsUpdate = {
    replicas: [...replicas.filter(({ host }) => isPeer || host !== address), ...peer],
    authors: all,
    ...(requiredRegion === null ? {} : { region: requiredRegion }),
  };
  return { scope, ...settingsUpdate };
}

export async function waitForMembership(
  records: MemoryRecords,
  federation: string,
  agent: string,
  host: string,
): Promise<void> {
  // After the federation has admitted the agent, the membership record still has to arrive by sync.
  // Until then the federation's scope can be neither read nor written.
  for (const until = Date.now() + ANSWER_MS; ;) {
    const { members } = getRecord(records, SCOPE_TABLE, `collective/${federation}`) ?? {};
    if (members?.some((one) => one.agent === agent && one.host === host) === true) return;
    if (Date.now() > until) {
      throw new TimeoutError(
        `${federation} admitted ${agent}, but its membership did not arrive within ${ANSWER_MS / 1000} s`,
      );
    }
    await new Promise((resolve) => setTimeout(resolve, SETTLE_POLL_MS));
  }
}

/**
 * Resolves with true when the peer has acknowledged all messages, or with false after five seconds.
 */
export async function outboxEmptied(host: MemoryHost, peer: string): Promise<boolean> {
  for (const until = Date.now() + DELIVERED_MS; Date.now() < until;) {
    const { peers } = await askHostActor(host, { kind: 'outbox' });
    if (!peers.some(({ audience, pending }) => audience === peer && pending > 0)) return true;
    await new Promise((resolve) => setTimeout(resolve, SETTLE_POLL_MS));
  }
  return false;
}
