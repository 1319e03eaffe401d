/** What a halt would reach, and what it would take to resume. It changes nothing. */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import type { Static } from 'typebox';
import type { ClusterClient } from '../../../features/fleet/index.ts';
import { approversOf } from '../../../features/flow/approval-signature.ts';
import { haltsIn } from '../../../platform/index.ts';
import { type HaltAuthority, rolesOf, Type } from '../../../core/protocol/index.ts';
import type { ApiContext } from '../context.ts';
import { unwrap } from '../errors.ts';
import { clusterHalts } from './halts-state.ts';
import { Texts } from './inbox-sources.ts';

export const HaltPlan = Type.Object({
  cluster: Type.Boolean({ description: 'Whether the order goes to every node of the cluster' }),
  participants: Type.Array(Type.Object({ name: Type.String(), live: Type.Boolean() }), {
    description: 'The hosts and supervisors that work in the scope, or in a cluster all nodes',
  }),
  scopes: Type.Array(Type.String(), { description: 'The fleets, agents, runs and mesh that could be halted' }),
  resumeNeeds: Type.Integer({ description: 'How many operators must confirm a resume' }),
  roles: Texts,
  serverCanResume: Type.Boolean({ description: "Whether the server's key counts as one of them" }),
});
type HaltPlan = Static<typeof HaltPlan>;

const OFFERED = /^(?:mesh|run\/\d+|host\/flow\/(?![\da-f]{12}$)[^/]+|agent\/[^:/]+:(?!skein-).+)$/;

export async function planHalt(context: ApiContext, scope: string): Promise<HaltPlan> {
  const halts = haltsIn(context.home);
  const running = halts
    .running()
    .map(({ who, scopes, activityScopes = [] }) => ({ who, scopes: [...scopes, ...activityScopes] }));
  const offered = running.flatMap(({ scopes }) => scopes).filter((one) => OFFERED.test(one));
  const { isLocalScope } = await import('../../../features/fleet/cluster/control/halt-mirror.ts');
  const link = isLocalScope(scope) ? null : await context.cluster();
  const plan = link === null ? null : await planInCluster(context, link);
  const scopes = [...new Set([...offered, ...(plan?.scopes ?? [])])].toSorted();
  if (plan !== null) return { ...plan, scopes };
  const names = running
    .filter((one) => scope === 'global' || one.scopes.includes(scope))
    .map(({ who, scopes: own }) => (own.includes(who.replace(' ', '/')) ? who.replace(' ', '/') : participantName(who)));
  const report = existsSync(join(context.home, 'halt.db')) ? unwrap(await halts.operators(null)) : null;
  const resume =
    report === null
      ? { resumeNeeds: 1, roles: ['operator'], serverCanResume: true }
      : resumeOf({ signers: report.operators, resumeNeeds: report.resumeNeeds }, report.publicKey);
  return { cluster: false, participants: names.toSorted().map((name) => ({ name, live: true })), scopes, ...resume };
}

export function participantName(who: string): string {
  return who.replace(/^warden /, 'process supervisor ');
}

async function planInCluster(context: ApiContext, link: ClusterClient): Promise<HaltPlan> {
  const { nodesToAsk, readOutlines } = await import('../../../features/fleet/index.ts');
  const { log, signer } = await clusterHalts(context, link);
  const [nodes, { authority }, fleets] = await Promise.all([nodesToAsk(link.database), log.read(), context.clusterFleets()]);
  const scopesOf = async (name: string): Promise<string[]> => {
    const own = await context.cluster(name);
    const agents = own === null ? [] : (await readOutlines(own)).agents;
    return [`host/flow/${name}`, ...agents.map((agent) => `agent/${name}:${agent}`)];
  };
  const hasOneFleet = new Set(nodes.map(({ fleet }) => fleet)).size === 1;
  const participants = nodes.map(({ fleet, node, leaseExpired }) => ({
    name: `node ${hasOneFleet ? node : `${fleet}/${node}`}`,
    live: !leaseExpired,
  }));
  const scopes = (await Promise.all(fleets.map(scopesOf))).flat();
  return { cluster: true, participants, scopes, ...resumeOf(authority, signer.publicKey) };
}

function resumeOf(authority: HaltAuthority, publicKey: string): Pick<HaltPlan, 'resumeNeeds' | 'roles' | 'serverCanResume'> {
  const approvers = approversOf(authority);
  const roles = [...new Set(approvers.map(({ role }) => role))];
  return { resumeNeeds: authority.resumeNeeds, roles, serverCanResume: rolesOf(approvers, publicKey).length > 0 };
}
