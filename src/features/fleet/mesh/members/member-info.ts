/**
 * Converts the mesh's internal member records into the public `MeshMember`. The mesh protocol knows
 * only labels, so the rest of a member's declaration travels in reserved labels that start with
 * `$`.
 */
import type { Agent } from '../../engine/index.ts';
import type { MemberInfo } from '../core/index.ts';
import { impedance } from '../core/members/listing.ts';
import type { MeshMember } from '../types.ts';
import { declaredClass } from './declared-class.ts';

type Labels = Readonly<Record<string, string>>;

/** The label that names the agent of which a member is an instance. */
export const AGENT_LABEL = '$agent';
/** The label that identifies the connection of a member that answers gathers. */
export const HOST_LABEL = '$host';
/** The label that lists the `resultHash` of each offered contract that has one. */
export const RESULTS_LABEL = '$results';

export function offerLabels(
  host: string,
  offers: readonly string[],
  results: readonly string[],
  idempotent: boolean,
): Labels {
  if (offers.length === 0) return {};
  const declared: Labels = results.length === 0 ? {} : { [RESULTS_LABEL]: results.join(' ') };
  return {
    [HOST_LABEL]: host,
    $offers: offers.join(' '),
    ...declared,
    $idempotent: String(idempotent),
  };
}

/** Returns the member and its peers. */
export function publicMembers(info: MemberInfo, isCluster: boolean): MeshMember[] {
  const first = publicMember(info, isCluster);
  const peers = (info.peers ?? []).map(([name, prepareMs]) => ({
    ...first,
    name,
    ...impedance(info.delayMs, prepareMs),
  }));
  const declared = declaredClass(first);
  return declared === null
    ? [first, ...peers]
    : [first, ...peers].map((member) => ({ ...member, class: declared }));
}

function publicMember(info: MemberInfo, isCluster: boolean): MeshMember {
  const { name, labels, actions, impedanceMs, clockOffsetMs, clockBoundMs } = info;
  return {
    name,
    kind: labels[AGENT_LABEL] === undefined ? 'joined' : 'agent',
    node: isCluster ? info.node : null,
    state: info.state === 'active' ? 'up' : 'quarantined',
    labels: Object.fromEntries(Object.entries(labels).filter(([key]) => !key.startsWith('$'))),
    actions: [...actions],
    offers: labels['$offers']?.split(' ') ?? [],
    idempotent: labels['$idempotent'] === 'true',
    sector: `sector/${info.node}`,
    cluster: info.cluster,
    role: info.role,
    breaker: info.breaker,
    ...(info.reason !== undefined && { reason: info.reason }),
    impedanceMs,
    class: info.class,
    clockOffsetMs,
    clockBoundMs,
    ...(info.probationUntil !== undefined &&
      info.probationUntil > Date.now() && { probationUntil: info.probationUntil }),
    ...(info.roundTripMs !== undefined && { roundTripMs: info.roundTripMs }),
  };
}

/**
 * Describes an ordinary message-handling agent as a member. It is not bound to a node, and has no
 * latency or clock measurements.
 */
export function handlingMember({ plan, offers, isIdempotent }: Agent): MeshMember {
  const declared = {
    labels: {},
    actions: [],
    offers: offers.map(({ type }) => type),
    idempotent: isIdempotent,
  };
  const measured = { impedanceMs: null, class: null, clockOffsetMs: null, clockBoundMs: null };
  const member = {
    name: plan.name,
    kind: 'agent',
    node: null,
    state: 'up',
    ...declared,
    ...measured,
  } as const;
  return plan.person === undefined ? member : { ...member, kind: 'person', class: 'F' };
}

export function byName(a: { readonly name: string }, b: { readonly name: string }): number {
  return a.name < b.name ? -1 : Number(a.name > b.name);
}
