/**
 * Orders a halt in every working tree of the repository, and reports when its scope matches
 * nothing.
 */
import { supervisedWork } from '../../platform/halt/supervisor-name.ts';
import { randomUUID } from 'node:crypto';
import { dirname } from 'node:path';
import { withAncestors } from '../../core/protocol/halts/halt-order.ts';
import { gitStateDirectory } from '../../runtime/embedded/git-state.ts';
import { repositoryPlaces } from '../../runtime/embedded/places.ts';
import { escapesHalt, isClusterNode, otherHomes } from '../../platform/halt/working-trees.ts';
import { awaitCheck, findRunningChecks } from '../../platform/halt/running-checks.ts';
import { refuse } from '../../platform/problem.ts';
import type { Outcome } from '../../platform/types.ts';
import type { HaltAnswer, HaltReport, HaltRequest } from '../../platform/halt/types.ts';
import { haltScopes } from '../../features/runs/halt-scopes.ts';
import { type Site, storedRun, isKnownRun, allRunAgents } from './run-records.ts';

/**
 * Orders the halt. In its report, `unknown` lists the existing scopes if the halted scope matched
 * none in any tree.
 */
export async function orderHalt(site: Site, request: HaltRequest): Promise<Outcome<HaltReport>> {
  const run = /^run\/(.*)/.exec(request.scope)?.[1];
  // A halt of a mistyped run would look successful and stop nothing. If the run cannot be looked
  // up, halt anyway.
  if (run !== undefined && !(await isRunOfAnyTree(site, run).catch(() => true))) {
    return refuse({
      kind: 'usage',
      what: `there is no run ${run} in this repository; nothing was halted`,
      next: 'skein halt',
    });
  }

  const { home } = site.places;
  const order =
    gitStateDirectory(home, 'own') === null
      ? request
      : { ...request, repositoryHalt: randomUUID() };
  // This writes the order before it returns, so a tree that the listing below misses finds the
  // order here.
  const ordering = orderInTree(site, order);
  const nodes = otherHomes(home).filter(isClusterNode);
  const trees = otherSites(site).filter(({ places }) => !nodes.includes(places.home));
  // Each tree's own key may halt it, and has no passphrase.
  const orderingOthers = trees.map(async (tree) => ({
    tree,
    ordered: await orderInTree(tree, { ...order, key: null }),
  }));
  const began = performance.now();
  const stoppingChecks = findRunningChecks(site.repository, request.scope).map((check) =>
    awaitCheck(check, site.repository),
  );
  const [own, others, checks] = await Promise.all([
    ordering,
    Promise.all(orderingOthers),
    Promise.all(stoppingChecks),
  ]);
  const checksMs = checks.length === 0 ? 0 : Math.round(performance.now() - began);

  const reached = others.flatMap(({ tree, ordered }) =>
    ordered.ok ? [{ top: tree.repository, report: ordered.value }] : [],
  );
  if (!own.ok) {
    const details = reached.map(
      ({ top, report }) => `the working tree ${top} is ${report.level} by its ${report.id}`,
    );
    return {
      ok: false,
      problem: { ...own.problem, details: [...own.problem.details, ...details] },
    };
  }
  const failed = others.filter(({ ordered }) => !ordered.ok).map(({ tree }) => tree.places.home);
  const missed = [...failed, ...nodes.filter((node) => escapesHalt(node, request))];
  return {
    ok: true,
    value: combineReports(own.value, reached, missed, { answers: checks, waitedMs: checksMs }),
  };
}

function otherSites(site: Site): Site[] {
  return otherHomes(site.places.home).map((home) => {
    const repository = dirname(home);
    return {
      ...site,
      repository,
      places: repositoryPlaces(repository),
      halts: site.halts.inHome(home),
    };
  });
}

async function isRunOfAnyTree(site: Site, run: string): Promise<boolean> {
  for (const tree of [site, ...otherSites(site)]) if (await isKnownRun(tree, run)) return true;
  return false;
}

async function orderInTree(site: Site, request: HaltRequest): Promise<Outcome<HaltReport>> {
  const ordered = await site.halts.order(request);
  if (!ordered.ok) return ordered;
  const unknown = await scopesIfUnmatched(site, ordered.value);
  return unknown === null ? ordered : { ok: true, value: { ...ordered.value, unknown } };
}

/**
 * Adds the other trees' reports and the checks' answers to this tree's. `missed` are the state
 * directories that were not halted.
 */
function combineReports(
  own: HaltReport,
  others: readonly { readonly top: string; readonly report: HaltReport }[],
  missed: readonly string[],
  checks: { readonly answers: readonly HaltAnswer[]; readonly waitedMs: number },
): HaltReport {
  const reports = [own, ...others.map(({ report }) => report)];
  const otherAnswers = others.flatMap(({ top, report }) =>
    report.answers.map((answer) => ({ ...answer, workingTree: top })),
  );
  const answers = [...own.answers, ...otherAnswers, ...checks.answers];
  const isAcknowledged = answers.length > 0 && answers.every(({ acknowledged }) => acknowledged);
  const unreached = [...reports.flatMap((report) => report.unreached ?? []), ...missed];
  const matchesNothing =
    checks.answers.length === 0 && reports.every((report) => report.unknown !== undefined);

  const { unknown: _unknown, ...base } = own;
  return {
    ...base,
    answers,
    acknowledgedMs: isAcknowledged
      ? Math.max(checks.waitedMs, ...reports.map(({ acknowledgedMs }) => acknowledgedMs ?? 0))
      : null,
    fenced: reports.reduce((sum, { fenced }) => sum + fenced, 0),
    ...(others.length > 0 && { workingTrees: others.map(({ top }) => top) }),
    ...(unreached.length > 0 && { unreached }),
    ...(matchesNothing && {
      unknown: [...new Set(reports.flatMap((report) => report.unknown ?? []))],
    }),
  };
}

/**
 * Detects a probable typo in the halted scope. If the scope matches nothing that is running,
 * returns the scopes that do exist. Returns null if the scope matches, names a stopped host, or
 * cannot be checked.
 */
async function scopesIfUnmatched(
  site: Site,
  { id: halt, scope, answers }: HaltReport,
): Promise<readonly string[] | null> {
  if (/^(?:global|run\/.*)$/.test(scope) || answers.some(({ stopped }) => stopped.length > 0)) {
    return null;
  }
  // Followers are other machines that obey this directory's halts.
  if (site.halts.followerScopes(halt).includes(scope)) return null;
  const known = new Set<string>();
  for (const { who, scopes, activityScopes = [] } of site.halts.running()) {
    for (const one of [...scopes, ...activityScopes]) known.add(one);
    const run = /^(?:host )?run\/(\d+)$/.exec(supervisedWork(who) ?? who)?.[1];
    if (run === undefined) continue;
    const stored = await storedRun(site, run);
    if (!stored.ok || scope.startsWith('room/')) return null;
    const { spec } = stored.value.view.run;
    const runScopes = haltScopes(spec, allRunAgents(spec));
    // Sub-agents get their names only when they start, so the scope also counts as matched if one
    // of its parent scopes exists.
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
