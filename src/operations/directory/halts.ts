/**
 * Implements `HaltControl` for a state directory: ordering, listing, planning and lifting halts.
 */
import { existsSync, realpathSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { haltsIn } from '../../platform/halt/halts.ts';
import { escapesHalt, isClusterNode, otherHomes } from '../../platform/halt/working-trees.ts';
import type { HaltReport, ResumeReport } from '../../platform/index.ts';
import { unwrap } from '../../platform/problem.ts';
import type { HaltControl } from '../deployment.ts';
import { participantName } from '../halt-text.ts';
import type { Runs } from '../repo/index.ts';
import { resumeTerms } from '../resume-terms.ts';
import type { HaltPlan } from '../types.ts';
import type { Directory } from './directory.ts';
import { hasHaltRecord } from '../../runtime/embedded/halt/copy.ts';

/**
 * The scopes that are suggested as halt targets: runs, named fleets and their non-system agents.
 */
const SUGGESTED_SCOPE =
  /^(?:run\/\d+|host\/flow\/(?![\da-f]{12}$)[^/]+|agent\/[^:/]+:(?!skein-).+)$/;

export function directoryHalts(directory: Directory): HaltControl {
  const { home, runs: openRuns } = directory;
  // The repository's runs, acting in the name of `person` if given.
  const runsFor = async (person: string | undefined): Promise<Runs> =>
    person === undefined
      ? openRuns()
      : (await import('../repo/open.ts')).actingFor(await openRuns(), person);
  return {
    async order(request, person) {
      const report = unwrap(await (await runsFor(person)).halt(request));
      return withEnclosingRuns(await withStoppedAgents(report, home), directory);
    },
    active: async () => unwrap(haltsIn(home).listReadOnly()),
    list: async () => unwrap(await (await openRuns()).halts()),
    async resume(ids, reason, { key, person }) {
      const runs: Runs = await runsFor(person);
      const reports: ResumeReport[] = [];
      for (const id of ids) reports.push(unwrap(await runs.resumeHalt(id, reason, key)));
      return reports;
    },
    plan: (scope) => planHalt(home, scope),
    operators: async (key) => unwrap(await (await openRuns()).operators(key)),
    setOperators: async (authority, key) =>
      unwrap(await (await openRuns()).setOperators(authority, key)),
  };
}

/**
 * A halt report has the warning `unknown` if its scope matched nothing that runs. This clears the
 * warning if the scope names an agent of a stopped flow, because the halt keeps that agent from
 * starting.
 */
async function withStoppedAgents(report: HaltReport, home: string): Promise<HaltReport> {
  const { unknown, ...matched } = report;
  if (unknown === undefined || !report.scope.startsWith('agent/')) return report;
  const { readFlows } = await import('../../features/fleet/engine/inspection/inspect.ts');
  const scopes = readFlows(home).flows.flatMap(({ name: flow, status }) =>
    status.agents.flatMap(({ name }) => [`agent/${name}`, `agent/${flow}:${name}`]),
  );
  return scopes.includes(report.scope) ? matched : report;
}

/**
 * The state directory may not be the enclosing repository's `.skein`, if `SKEIN_HOME` or a nearer
 * `.skein` was used. A global halt then misses the repository's working trees, so this adds those
 * in which something runs to the report as `unreached`.
 */
function withEnclosingRuns(report: HaltReport, { home, location }: Directory): HaltReport {
  if (!location.hasRuns || report.scope !== 'global') return report;
  let top = location.cwd;
  while (!existsSync(join(top, '.git')) && dirname(top) !== top) top = dirname(top);
  const repositoryHome = join(top, '.skein');
  const homes = [repositoryHome, ...otherHomes(repositoryHome)].filter((one) => existsSync(one));
  if (homes.some((one) => realpathSync(one) === realpathSync(home))) return report;
  const missed = homes.filter((one) => escapesHalt(one, report));
  return missed.length === 0
    ? report
    : { ...report, unreached: [...(report.unreached ?? []), ...missed] };
}

/**
 * Reports the running processes that a halt of `scope` would reach, the scopes to suggest, and what
 * a resume would require.
 */
async function planHalt(home: string, scope: string): Promise<HaltPlan> {
  const halts = haltsIn(home);
  const running = [home, ...otherHomes(home).filter((other) => !isClusterNode(other))]
    .flatMap((tree) => haltsIn(tree).running())
    .map(({ who, scopes, activityScopes = [] }) => ({
      who,
      scopes: [...scopes, ...activityScopes],
    }));
  const suggestedScopes = running
    .flatMap(({ scopes }) => scopes)
    .filter((one) => SUGGESTED_SCOPE.test(one));
  const names = running
    .filter((one) => scope === 'global' || one.scopes.includes(scope))
    // If a process's name, with a slash for its space, is one of its scopes, show that scope as its
    // name.
    .map(({ who, scopes }) =>
      scopes.includes(who.replace(' ', '/')) ? who.replace(' ', '/') : participantName(who),
    );
  const report = hasHaltRecord(join(home, 'halt.db')) ? unwrap(await halts.operators(null)) : null;
  return {
    cluster: false,
    participants: names.toSorted().map((name) => ({ name, live: true })),
    scopes: [...new Set(suggestedScopes)].toSorted(),
    ...(report === null
      ? { resumeNeeds: 1, roles: ['operator'], serverCanResume: true }
      : resumeTerms(
          { signers: report.operators, resumeNeeds: report.resumeNeeds },
          report.publicKey,
        )),
  };
}
