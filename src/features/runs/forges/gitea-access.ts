/**
 * Finds out what a Gitea token lacks for `skein watch`, and which features will not work in its
 * repository.
 */
import { ForgeError } from '../../../core/ports/forge-error.ts';
import { describeBody } from './connection.ts';
import type { GiteaApi } from './gitea-api.ts';
import type { AccessNeeds, AccessReport } from './types.ts';

/**
 * A token cannot list its scopes. Gitea checks the scope of a write before it looks for the item,
 * so an empty change to number 0, which never exists, tests the scope and changes nothing.
 */
const SCOPE_PROBES = { 'write:repository': '/pulls/0', 'write:issue': '/issues/0' };
const LACKS_SCOPE = /required scope/;

interface Repository {
  readonly permissions: { readonly push: boolean };
  readonly archived: boolean;
  readonly empty: boolean;
  readonly has_issues: boolean;
  readonly has_pull_requests: boolean;
}

export async function checkGiteaAccess(api: GiteaApi, needs: AccessNeeds): Promise<AccessReport> {
  const missing: string[] = [];
  await api.account().catch((error: unknown) => {
    if (!(error instanceof ForgeError && LACKS_SCOPE.test(error.message))) throw error;
    missing.push('read:user');
  });
  for (const [scope, path] of Object.entries(SCOPE_PROBES)) {
    const { json } = await api.request('PATCH', path, {}, [403, 404, 423]);
    if (LACKS_SCOPE.test(describeBody(json))) missing.push(scope);
  }
  const { status, json } = await api.request('GET', '', undefined, [403, 404]);
  const repository = status < 400 ? (json as Repository | null) : null;
  if (status === 403) {
    if (!LACKS_SCOPE.test(describeBody(json))) {
      missing.push(`access to ${api.repository} (${describeBody(json)})`);
    }
  } else if (repository?.permissions.push !== true) {
    missing.push(`write access to ${api.repository}`);
  }
  if (missing.length > 0 || repository === null) return { missing, warnings: [] };

  const warnings = [
    repository.archived && `${api.repository} is archived, so nothing can be pushed: unarchive it`,
    !repository.has_pull_requests &&
      `${api.repository} has no pull requests: enable them in its settings`,
    needs.tickets &&
      !repository.has_issues &&
      `${api.repository} has no issues: enable them in its settings`,
    'Gitea does not say who edited a text, so an edited one never reaches the agent: write a new comment instead',
    needs.tickets && repository.has_issues && (await descriptionWarning(api, needs.people)),
    // Gitea answers 500 for the workflows of an empty repository.
    !repository.empty && (await logWarning(api)),
    needs.merge && (await mergeWarning(api, needs.base)),
  ];
  return { missing, warnings: warnings.filter((warning) => warning !== false) };
}

async function descriptionWarning(
  api: GiteaApi,
  people: readonly string[],
): Promise<string | false> {
  const [issue] = await api.get<{ number: number }[]>(
    '/issues?state=all&type=issues&limit=1&page=1',
  );
  // Edits are visible only where no sign-in is needed. Without an issue to try, the repository
  // itself shows that.
  const visible =
    issue === undefined
      ? await api.connection.readPublic(api.url(''))
      : await api.edits(issue.number);
  const unnamed =
    visible === null
      ? (await api.descriptionEditors(null)).filter((writer) => !people.includes(writer))
      : [];
  return (
    unnamed.length > 0 &&
    `no ticket will start from its description, because Gitea hides edits in ${api.repository} and ${unnamed.join(', ')} could make them: add them to "watch.people", or describe the work in a comment`
  );
}

async function logWarning(api: GiteaApi): Promise<string | false> {
  const { json } = await api.request('GET', '/actions/workflows', undefined, [403, 404]);
  if (((json as { total_count?: number } | null)?.total_count ?? 0) === 0) return false;
  const { status } = await api.request(
    'GET',
    '/actions/runs?limit=1&page=1',
    undefined,
    [403, 404],
  );
  return (
    status >= 400 &&
    `the agent will not get the logs of failed CI jobs, which Gitea lists only for an owner of ${api.repository}: use an owner's token, or paste the error in a comment`
  );
}

async function mergeWarning(api: GiteaApi, base: string): Promise<string | false> {
  const { json } = await api.request(
    'GET',
    `/branches/${encodeURIComponent(base)}`,
    undefined,
    [404],
  );
  return (
    (json as { user_can_merge?: boolean } | null)?.user_can_merge === false &&
    `${await api.account()} may not merge into ${base}: add it to the merge allowlist of that branch's protection, or remove "watch.merge"`
  );
}
