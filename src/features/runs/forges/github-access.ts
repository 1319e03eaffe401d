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
/** By their names in the API: the names in GitHub's settings, and the level that Skein needs. */
const PERMISSIONS = {
  contents: ['Contents', 'write'],
  pull_requests: ['Pull requests', 'write'],
  issues: ['Issues', 'write'],
  statuses: ['Commit statuses', 'read'],
  actions: ['Actions', 'read'],
  checks: ['Checks', 'read'],
  workflows: ['Workflows', 'write'],
} as const;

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
  if (needs.merge && missing.length === 0 && (await allowedMethods(api, needs.base)).length === 0) {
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
  const missing: string[] = [];
  if (!scopes.includes('repo') && (repository.private || !scopes.includes('public_repo'))) {
    missing.push('the scope "repo"');
  } else if (repository.permissions?.push === false) {
    missing.push(`the role "Write" in ${name}`);
  }
  const warning =
    'A change to .github/workflows cannot be pushed: give the token the scope "workflow".';
  return { missing, warnings: scopes.includes('workflow') ? [] : [warning] };
}

async function checkPermissions(
  api: GitHubApi,
  repository: Repository,
  needs: AccessNeeds,
): Promise<Record<keyof AccessReport, string[]>> {
  const granted = api.installation?.permissions;
  const has = async (permission: Permission): Promise<boolean> =>
    granted === undefined
      ? probe(api, permission, needs.base)
      : granted[permission] === 'write' || granted[permission] === PERMISSIONS[permission][1];
  const missing: string[] = [];
  const warnings: string[] = [];
  for (const permission of [
    'contents',
    'pull_requests',
    ...(needs.tickets ? (['issues'] as const) : []),
  ] as const) {
    if (!(await has(permission))) missing.push(describe(permission));
  }
  // Anyone can read the CI results of a public repository.
  for (const permission of repository.private ? (['statuses', 'actions'] as const) : []) {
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
  const isWrite = PERMISSIONS[permission][1] === 'write';
  const { status } = await api.request(isWrite ? 'POST' : 'GET', path, {}, [
    ...REFUSALS,
    400,
    409,
    410,
    422,
  ]);
  // For a read, 404 only says that the base does not exist.
  return isWrite ? !REFUSALS.includes(status) : status !== 403;
}

function describe(permission: Permission): string {
  const [name, level] = PERMISSIONS[permission];
  return `"${name}: ${level === 'write' ? 'Read and write' : 'Read-only'}"`;
}
