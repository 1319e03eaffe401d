/**
 * Finds out what a token may do in a GitLab project: its scopes, the role of its account, and the
 * project's settings.
 */
import { DEVELOPER, type GitLabApi, isRefusal, unlessMissing } from './gitlab-api.ts';
import type { AccessNeeds, AccessReport } from './types.ts';

const MAINTAINER = 40;
const MAJOR_VERSION_MIN = 18;

type Branch = Readonly<Record<'protected' | 'can_push' | 'developers_can_merge', boolean>>;

export async function checkAccess(api: GitLabApi, needs: AccessNeeds): Promise<AccessReport> {
  const { rest, path } = api;
  const orNull = <T>(request: Promise<T>, statuses: readonly number[]): Promise<T | null> =>
    request.catch((error: unknown) => {
      if (isRefusal(error, statuses)) return null;
      throw error;
    });
  // An OAuth token cannot ask for its scopes. A fine-grained token has the single scope `granular`.
  const scopes = (
    await orNull(rest.PersonalAccessTokens.show<{ scopes: string[] }>(), [400, 403, 404])
  )?.scopes;
  const hasScopes = scopes !== undefined && !scopes.includes('granular');
  const missing = hasScopes && !scopes.includes('api') ? ['the scope "api"'] : [];
  const warnings = hasScopes
    ? []
    : [
        'GitLab does not show what this token may do. If a request is refused, use one with the scope "api".',
      ];
  if (hasScopes && !scopes.includes('api') && !scopes.includes('read_api')) {
    return { missing, warnings };
  }

  const project = await orNull(api.project(), [404]);
  if (project === null) {
    return {
      missing: [...missing, `the role Developer in ${path}, which the token cannot see`],
      warnings,
    };
  }
  const user = await api.user();
  const level = user.is_admin === true ? MAINTAINER : await api.accessLevel(user.id);
  if (level < DEVELOPER) missing.push(`the role Developer in ${path}`);
  if (project.archived) missing.push(`write access to ${path}, which is archived`);
  if (project.merge_requests_access_level === 'disabled') {
    missing.push('the project feature "Merge requests"');
  }
  if (needs.tickets && project.issues_access_level === 'disabled') {
    missing.push('the project feature "Issues"');
  }
  if (missing.length > 0) return { missing, warnings };

  const base = needs.merge
    ? await unlessMissing(rest.Branches.show<Branch>(path, needs.base))
    : null;
  if (
    base?.protected === true &&
    !base.can_push &&
    !base.developers_can_merge &&
    level < MAINTAINER
  ) {
    warnings.push(
      `Developers may not merge into ${needs.base}. Add ${user.username} to "Allowed to merge" in its branch rule.`,
    );
  }
  // An e-mail address names a person on Linear.
  for (const username of needs.people.filter((name) => !name.includes('@'))) {
    if ((await orNull(rest.Users.all<unknown[]>({ username }), [403]))?.length === 0) {
      warnings.push(`GitLab has no user "${username}". Correct "watch.people".`);
    }
  }
  const version =
    (await orNull(rest.Metadata.show<{ version: string }>(), [403, 404]))?.version ?? '';
  if (Number.parseInt(version) < MAJOR_VERSION_MIN) {
    warnings.push(
      `GitLab ${version} may refuse to list comments. Upgrade it to version ${MAJOR_VERSION_MIN} or later.`,
    );
  }
  return { missing, warnings };
}
