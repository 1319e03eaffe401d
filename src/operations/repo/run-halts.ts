/** Orders a halt, and reports when its scope matches nothing in this state directory. */
import { withAncestors } from '../../core/protocol/halts/halt-order.ts';
import { repositoryPlaces } from '../../runtime/embedded/places.ts';
import { Halts } from '../../platform/halt/halts.ts';
import { refuse } from '../../platform/problem.ts';
import type { Outcome } from '../../platform/types.ts';
import type { HaltReport, HaltRequest } from '../../platform/halt/types.ts';
import { haltScopes } from '../../features/run/halt-scopes.ts';
import { type Site, storedRun, isKnownRun, otherWorkingTrees, allRunAgents } from './run-records.ts';

/**
 * Orders the halt, and adds two hints to its report. `unknown` lists the existing scopes if the halted scope matched none. If no
 * host answered, `elsewhere` lists the repository's other working trees in which something is running.
 */
export async function orderHalt(site: Site, request: HaltRequest): Promise<Outcome<HaltReport>> {
  const run = /^run\/(.*)/.exec(request.scope)?.[1];
  // A halt of a mistyped run would look successful and stop nothing. If the run cannot be looked up, halt anyway.
  if (run !== undefined && !(await isKnownRun(site, run).catch(() => true))) {
    return refuse({ kind: 'usage', what: `there is no run ${run} in this repository; nothing was halted`, next: 'skein halt' });
  }
  const ordered = await site.halts.order(request);
  if (!ordered.ok) return ordered;
  const unknown = await scopesIfUnmatched(site, ordered.value);
  const report = unknown === null ? ordered.value : { ...ordered.value, unknown };
  if (report.answers.length > 0) return { ok: true, value: report };
  const others = await otherWorkingTrees(site).catch(() => []);
  return { ok: true, value: { ...report, elsewhere: others.filter((top) => new Halts(repositoryPlaces(top)).isBusy()) } };
}

/**
 * Detects a probable typo in the halted scope. If the scope matches nothing that is running, returns the scopes that do exist.
 * Returns null if the scope matches, names a stopped host, or cannot be checked.
 */
async function scopesIfUnmatched(site: Site, { id: halt, scope, answers }: HaltReport): Promise<readonly string[] | null> {
  if (/^(?:global|run\/.*)$/.test(scope) || answers.some(({ stopped }) => stopped.length > 0)) return null;
  // Followers are other machines that obey this directory's halts.
  if (site.halts.followerScopes(halt).includes(scope)) return null;
  const known = new Set<string>();
  for (const { who, scopes, activityScopes = [] } of site.halts.running()) {
    for (const one of [...scopes, ...activityScopes]) known.add(one);
    // A mesh has too many members to list, so assume that the scope names one of them.
    if (scopes.includes('mesh') && /^(?:(?:agent|cluster|sector)\/\d+|room\/.*)$/.test(scope)) return null;
    const run = /^(?:host|warden) run\/(\d+)$/.exec(who)?.[1];
    if (run === undefined) continue;
    const stored = await storedRun(site, run);
    if (!stored.ok || scope.startsWith('room/')) return null;
    const { spec } = stored.value.view.run;
    const runScopes = haltScopes(spec, allRunAgents(spec));
    // Sub-agents get their names only when they start, so the scope also counts as matched if one of its parent scopes exists.
    if (withAncestors([scope]).some((one) => runScopes.includes(one))) return null;
    for (const one of runScopes) known.add(one);
  }
  if (known.has(scope)) return null;
  const { listHosts } = await import('../../platform/stored-hosts.ts');
  const stored = listHosts(site.places.home).hosts.flatMap(({ label, realm, id }) => [
    label,
    `host/${id}`,
    `host/${realm}/${id}`,
  ]);
  if (withAncestors(stored).includes(scope)) return null;
  // Do not suggest the scopes of single actors or runs, or of hosts by their generated id.
  return [...known].filter((one) => !/^(?:room|run)\/|^host\/(?:[^/]+\/)?[\da-f]{12}$/.test(one));
}
