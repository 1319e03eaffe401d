/**
 * Reads what the base of a GitHub pull request means for its merge: the required checks, its own
 * results and the merge method.
 */
import { memoize, withBaseResults } from './base-checks.ts';
import { markRequired } from './checks.ts';
import type { GitHubApi } from './github-api.ts';
import { CHECK_SUMMARY, type CheckSummary, type GitHubCheck, readChecks } from './github-checks.ts';
import { allowedMethods, readRules, type Rule } from './github-merge.ts';
import { digest } from './markers.ts';
import type { CommitCheck, ForgePullRequest } from './types.ts';

export const BASE_FIELDS = 'baseRefOid baseRef { target { oid } }';
const FAILED = /^(?:FAILURE|ERROR)$/;

export interface BasedPull
  extends CheckSummary, Readonly<Record<'headRefOid' | 'baseRefName' | 'baseRefOid', string>> {
  /** Null if the base was deleted. */
  readonly baseRef: { readonly target: { readonly oid: string } | null } | null;
}

export async function readMergeConditions(
  api: GitHubApi,
  { headRefOid, baseRefName, baseRefOid, baseRef }: BasedPull,
): Promise<Pick<ForgePullRequest, 'checks' | 'missingChecks' | 'mergesByRebase'>> {
  const rules = await readRules(api, baseRefName);
  const { checks: found, isComplete } = await readChecks(api, headRefOid);
  const requirements = (await readRequiredNames(api, baseRefName, rules)).map((name) => ({
    name,
    matches: (check: GitHubCheck) => (check.context ?? check.name) === name,
  }));
  const marked = markRequired(found, requirements);
  // A required check that seems to be missing may be one that the token cannot read. All of CI is
  // then awaited.
  const required = isComplete || marked.missingChecks === undefined ? marked : { checks: found };
  const checks = await withBaseResults(required.checks.map(withoutIds), {
    head: baseRef?.target?.oid ?? baseRefOid,
    forkPoint: baseRefOid,
    checks: async (commit) => (await readChecks(api, commit)).checks,
    async parent(commit) {
      type Found = { parents: { nodes: { oid: string }[] } };
      return (
        (await api.commit<Found>(commit, 'parents(first: 1) { nodes { oid } }'))?.parents.nodes[0]
          ?.oid ?? null
      );
    },
  });
  const [method] = await allowedMethods(api, baseRefName, rules);
  return { ...required, checks, ...(method === 'rebase' && { mergesByRebase: true }) };
}

/**
 * Extends the version of each pull request whose CI has failed by the results and the required
 * checks of its base, which decide what that failure means. `key` names the poll in the account of
 * the rate limit.
 */
export async function withBaseVersions<Pull extends BasedPull>(
  api: GitHubApi,
  key: string,
  pulls: readonly (readonly [Pull, string])[],
): Promise<(readonly [Pull, string])[]> {
  let total = 0;
  const readBase = memoize(async (base) => {
    type Found = { ref: { target: (CheckSummary & { oid: string }) | null } | null };
    const selection = `ref(qualifiedName: $ref) { target { oid ... on Commit { ${CHECK_SUMMARY} } } }`;
    const { repository, share } = await api.repository<Found>('$ref: String!', selection, {
      ref: `refs/heads/${base}`,
    });
    const required = await readRequiredNames(api, base, await readRules(api, base));
    total += share + 2 * api.requestShare;
    const { oid, optionalState, optionalCounts } = repository.ref?.target ?? {};
    const { checkRunCountsByState, statusContextCountsByState } = optionalCounts?.contexts ?? {};
    // Only failures are counted, so that not every job that passes has the pull requests read
    // again.
    const states = [...(checkRunCountsByState ?? []), ...(statusContextCountsByState ?? [])]
      .filter((each) => each !== null)
      .map(({ state, count }) => [state, FAILED.test(state) ? count : count > 0]);
    return [oid, optionalState, states, required];
  });
  const versions: (readonly [Pull, string])[] = [];
  for (const [pull, version] of pulls) {
    const hasFailed = FAILED.test(pull.optionalState?.state ?? '');
    versions.push([
      pull,
      hasFailed ? digest([version, await readBase(pull.baseRefName)]) : version,
    ]);
  }
  api.connection.recordPoll(key, total);
  return versions;
}

/**
 * The checks that the branch's protection and its rulesets require. The branch shows those of its
 * protection to every reader. Returns none unless all are known: a ruleset names a required
 * workflow by its file, and not by its checks.
 */
async function readRequiredNames(
  api: GitHubApi,
  base: string,
  rules: readonly Rule[],
): Promise<string[]> {
  type Branch = {
    protection?: { required_status_checks?: { enforcement_level?: string; contexts: string[] } };
  };
  const { status, json } = await api.request(
    'GET',
    `/branches/${encodeURIComponent(base)}`,
    {},
    [403, 404],
  );
  if (status >= 400 || rules.some(({ type }) => type === 'workflows')) return [];
  const { enforcement_level: level, contexts = [] } =
    (json as Branch).protection?.required_status_checks ?? {};
  const ofRulesets = rules
    .flatMap(({ parameters }) => parameters?.required_status_checks ?? [])
    .map(({ context }) => context);
  return [...new Set([...(level === 'off' ? [] : contexts), ...ofRulesets])];
}

function withoutIds({
  checkRun: _checkRun,
  job: _job,
  run: _run,
  context: _context,
  ...check
}: GitHubCheck): CommitCheck {
  return check;
}
