/**
 * Finds out what a token may do on GitHub. A classic token lists its scopes, and an app's
 * installation its permissions. Any other token reveals nothing, so each permission is probed with
 * a request that changes nothing.
 */
import { describeBody } from './connection.ts';
import type { GitHubApi } from './github-api.ts';
import { allowedMethods, NO_MERGE_METHOD } from './github-merge.ts';
import type { AccessNeeds, AccessReport } from './types.ts';

const REFUSALS = [403, 404];
/** The statuses with which GitHub rejects a probe that the token was allowed to send. */
const INVALID_REQUEST = [400, 409, 410, 422];
/** By their names in the API: the names in GitHub's settings, and the level that Skein needs. */
const PERMISSIONS = {
  contents: { title: 'Contents', level: 'write' },
  pull_requests: { title: 'Pull requests', level: 'write' },
  issues: { title: 'Issues', level: 'write' },
  statuses: { title: 'Commit statuses', level: 'read' },
  actions: { title: 'Actions', level: 'read' },
  checks: { title: 'Checks', level: 'read' },
  workflows: { title: 'Workflows', level: 'write' },
} as const;
const LEVEL_TITLES = { read: 'Read-only', write: 'Read and write' };

type Permission = keyof typeof PERMISSIONS;

interface Repository {
  readonly private: boolean;
  readonly archived: boolean;
  readonly has_issues: boolean;
  readonly permissions?: { readonly push: boolean };
}

export async function checkAccess(api: GitHubApi, needs: AccessNeeds): Promise<AccessReport> {
  const name = `${api.owner}/${api.name}`;
  const { status, json, scopes } = await api.request('GET', '', {}, REFUSALS);
  // GitHub hides a private repository from a classic token without this scope.
  if (status === 404 && scopes !== undefined && !/\brepo(,|$)/.test(scopes)) {
    return { missing: ['the scope "repo"'], warnings: [] };
  }
  if (status >= 400) {
    return { missing: [`access to ${name} (${describeBody(json)})`], warnings: [] };
  }
  const repository = json as Repository;
  if (repository.archived) {
    return { missing: [`write access to ${name}, which is archived`], warnings: [] };
  }

  const { missing, warnings } =
    scopes === undefined
      ? await checkPermissions(api, repository, needs)
      : checkScopes(scopes, repository, name);
  if (needs.tickets && !repository.has_issues) {
    warnings.push(
      `${name} has issues turned off, so there are no tickets: turn them on in its settings.`,
    );
  }
  const wouldMerge = needs.merge && missing.length === 0;
  if (wouldMerge && (await allowedMethods(api, needs.base)).length === 0) {
    warnings.push(`Skein cannot merge into ${needs.base}, because ${NO_MERGE_METHOD}: allow one.`);
  }
  return { missing, warnings };
}

function checkScopes(
  header: string,
  repository: Repository,
  name: string,
): Record<keyof AccessReport, string[]> {
  const scopes = header.split(',').map((scope) => scope.trim());
  const hasScope =
    scopes.includes('repo') || (!repository.private && scopes.includes('public_repo'));
  const missing: string[] = [];
  if (!hasScope) {
    missing.push('the scope "repo"');
  } else if (repository.permissions?.push === false) {
    missing.push(`the role "Write" in ${name}`);
  }

  const warnings: string[] = [];
  if (!scopes.includes('workflow')) {
    warnings.push(
      'A change to .github/workflows cannot be pushed: give the token the scope "workflow".',
    );
  }
  return { missing, warnings };
}

async function checkPermissions(
  api: GitHubApi,
  repository: Repository,
  needs: AccessNeeds,
): Promise<Record<keyof AccessReport, string[]>> {
  const granted = api.installation?.permissions;
  const has = async (permission: Permission): Promise<boolean> => {
    if (granted === undefined) return probe(api, permission, needs.base);
    const level = granted[permission];
    return level === 'write' || level === PERMISSIONS[permission].level;
  };
  const missing: string[] = [];
  const warnings: string[] = [];

  const required: Permission[] = ['contents', 'pull_requests'];
  if (needs.tickets) required.push('issues');
  for (const permission of required) {
    if (!(await has(permission))) missing.push(describe(permission));
  }

  // Anyone can read the CI results of a public repository.
  const neededForCi: Permission[] = repository.private ? ['statuses', 'actions'] : [];
  for (const permission of neededForCi) {
    if (await has(permission)) continue;
    if (needs.merge) missing.push(describe(permission));
    else warnings.push(`Some CI failures will not reach the agent: grant ${describe(permission)}.`);
  }
  if (repository.private && !(await has('checks'))) {
    const remedy =
      granted === undefined ? 'use a classic token or a GitHub App' : `grant ${describe('checks')}`;
    warnings.push(
      `Check runs from outside GitHub Actions cannot be read, so their failure blocks a merge but does not reach the agent: if you have such checks, ${remedy}.`,
    );
  }

  if (!(await has('workflows'))) {
    warnings.push(
      `A change to .github/workflows cannot be pushed: grant ${describe('workflows')}.`,
    );
  }
  return { missing, warnings };
}

/**
 * Whether GitHub accepts a request that needs the permission. A write has an empty body, which
 * GitHub rejects as invalid once it has checked the permission. No harmless request tests
 * `workflows`, so it counts as granted.
 */
async function probe(api: GitHubApi, permission: Permission, base: string): Promise<boolean> {
  if (permission === 'workflows') return true;
  const commit = `/commits/${encodeURIComponent(base)}`;
  const path = {
    contents: '/git/refs',
    pull_requests: '/pulls',
    issues: '/issues',
    statuses: `${commit}/status`,
    actions: '/actions/runs',
    checks: `${commit}/check-runs`,
  }[permission];

  const expected = [...REFUSALS, ...INVALID_REQUEST];
  if (PERMISSIONS[permission].level === 'write') {
    const { status } = await api.request('POST', path, {}, expected);
    return !REFUSALS.includes(status);
  }
  // For a read, 404 only says that the base does not exist.
  const { status } = await api.request('GET', path, {}, expected);
  return status !== 403;
}

function describe(permission: Permission): string {
  const { title, level } = PERMISSIONS[permission];
  return `"${title}: ${LEVEL_TITLES[level]}"`;
}
