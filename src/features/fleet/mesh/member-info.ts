/** Members as users see them. The protocol knows only labels, so the rest of a member's declaration travels in labels with a `$`. */
import type { Agent } from '../../flow/index.ts';
import type { MemberInfo } from '../../mesh/core/index.ts';
import type { MeshMember } from './types.ts';

type Labels = Readonly<Record<string, string>>;

/** The acting agent that a member is an instance of. */
export const AGENT_LABEL = '$agent';
/** The connection of a member that has offers. */
export const HOST_LABEL = '$host';

export function offerLabels(host: string, offers: readonly string[], idempotent: boolean): Labels {
  return offers.length === 0 ? {} : { [HOST_LABEL]: host, $offers: offers.join(' '), $idempotent: String(idempotent) };
}

export function publicMember(info: MemberInfo, isCluster: boolean): MeshMember {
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
  };
}

/** An agent that handles messages. It is not bound to a node, and nothing is measured of it. */
export function handlingMember({ plan, offers, isIdempotent }: Agent): MeshMember {
  const declared = { labels: {}, actions: [], offers: offers.map(({ type }) => type), idempotent: isIdempotent };
  const measured = { impedanceMs: null, class: null, clockOffsetMs: null, clockBoundMs: null };
  return { name: plan.name, kind: 'agent', node: null, state: 'up', ...declared, ...measured };
}

export function byName(a: { readonly name: string }, b: { readonly name: string }): number {
  return a.name < b.name ? -1 : Number(a.name > b.name);
}
