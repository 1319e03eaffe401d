/** Orders a halt, and reports when its scope matches nothing that runs in this working tree. */
import { withAncestors } from '../../protocol/halt-order.ts';
import { placesOf } from '../../runtime/embedded/places.ts';
import { Halts } from '../../platform/halt/halts.ts';
import { refuse } from '../../platform/problem.ts';
import type { Outcome } from '../../platform/types.ts';
import type { HaltReport, HaltRequest } from '../../platform/halt/types.ts';
import { haltScopes } from '../run/halt-scopes.ts';
import { type Site, storedRun, isKnownRun, otherWorkingTrees, agentsOf } from './run-records.ts';

export async function orderHalt(site: Site, request: HaltRequest): Promise<Outcome<HaltReport>> {
  const run = /^run\/(.*)/.exec(request.scope)?.[1];
  // A halt of a mistyped run would look successful and stop nothing. If the run cannot be looked up, halt anyway.
  if (run !== undefined && !(await isKnownRun(site, run).catch(() => true)))
    return refuse('usage', `there is no run ${run} in this repository; nothing was halted`, [], 'skein halt');
  const ordered = await site.halts.order(request);
  if (!ordered.ok) return ordered;
  if (ordered.value.answers.length > 0) {
    const unknown = await scopesIfUnmatched(site, ordered.value);
    return unknown === null ? ordered : { ok: true, value: { ...ordered.value, unknown } };
  }
  const others = await otherWorkingTrees(site).catch(() => []);
  return { ok: true, value: { ...ordered.value, elsewhere: others.filter((top) => new Halts(placesOf(top)).isBusy()) } };
}

/** The scopes of all live runs if none matches the halted one, which suggests a typo; null if one matches or that is unknown. */
async function scopesIfUnmatched(site: Site, { scope, answers }: HaltReport): Promise<readonly string[] | null> {
  if (/^(?:global|mesh|(?:run|host|room)\/.*)$/.test(scope) || answers.some(({ stopped }) => stopped.length > 0)) return null;
  const known = new Set<string>();
  for (const { who } of answers) {
    if (who.endsWith('mesh')) continue; // a mesh halts any agent of that name, running or not
    const run = /^(?:host|warden) run\/(\d+)$/.exec(who)?.[1];
    // oxlint-disable-next-line no-await-in-loop -- a few
    const stored = run === undefined ? null : await storedRun(site, run);
    if (stored?.ok !== true) return null;
    const { spec } = stored.value.view.run;
    for (const one of haltScopes(spec, agentsOf(spec))) known.add(one);
  }
  return withAncestors([scope]).some((one) => known.has(one)) ? null : [...known];
}
