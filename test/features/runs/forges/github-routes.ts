/** The REST routes of the stand-in for GitHub. */
import type { GitHubServer } from './github-server.ts';

type Answer = readonly [status: number, body?: object];
/**
 * The permission that a route needs, or `jwt`, and its handler. That gets the parameters of the
 * path.
 */
type Route = readonly [need: string, serve: (...parameters: string[]) => Answer];

const REPO = '/repos/{owner}/{repo}';

/** By method and path, as in the OpenAPI description. `input` is the body, or else the query. */
export function restRoutes(github: GitHubServer, by: string, input): Record<string, Route> {
  const { credentials, settings } = github;
  const invalid = (message: string): Answer => [
    422,
    { message: 'Validation Failed', errors: [{ code: 'custom', message }] },
  ];
  const edit = (number: string): Answer => (
    github.edit(by, Number(number), input),
    [200, { number: Number(number) }]
  );
  const editText = (type: string) => (id: string) => (
    github.editText(by, github.nodes.get(`${type}_${id}`), input.body),
    [200, { id: Number(id) }]
  );
  const page = (all: object[]): object[] => {
    const size = Number(input.per_page ?? 30);
    return all.slice((Number(input.page ?? 1) - 1) * size).slice(0, size);
  };
  const list = (field: string, all: object[]): Answer => [
    200,
    { total_count: all.length, [field]: page(all) },
  ];
  const checks = (ref: string) => github.checks.get(github.branches.get(ref) ?? ref) ?? [];
  const runOf = (check) => check.checkSuite?.workflowRun;
  const attempts = (all) =>
    all
      .filter(
        ({ name, isRepeated }) => name !== undefined && (!isRepeated || input.filter === 'all'),
      )
      .map(({ databaseId, name, conclusion, detailsUrl }) => ({
        id: databaseId,
        name,
        conclusion: conclusion?.toLowerCase() ?? null,
        html_url: detailsUrl,
      }));
  const unused = (): never => {
    throw new Error('the test server only checks the permission of this route');
  };
  return {
    [`GET ${REPO}/installation`]: [
      'jwt',
      () =>
        credentials.app!.permissions
          ? [200, { id: 7, app_slug: credentials.app!.slug }]
          : [404, { message: 'Not Found' }],
    ],
    'POST /app/installations/{installation_id}/access_tokens': [
      'jwt',
      (id) =>
        id === '7' && String(input.repositories) === 'shop'
          ? [201, credentials.installationToken()]
          : invalid('No access'),
    ],
    [`GET ${REPO}`]: [
      'metadata=read',
      () => {
        const permissions = { admin: false, pull: true, push: !credentials.readers.has(by) };
        return [
          200,
          {
            private: credentials.isPrivate,
            archived: settings.isArchived,
            has_issues: settings.hasIssues,
            permissions,
          },
        ];
      },
    ],
    [`GET ${REPO}/rules/branches/{branch}`]: [
      'metadata=read',
      (branch) => [200, page(github.rules.get(branch) ?? [])],
    ],
    [`GET ${REPO}/branches/{branch}`]: [
      'contents=read',
      (branch) => {
        const contexts = github.protections.get(branch) ?? [];
        if (contexts === 'hidden') return [404, { message: 'Not Found' }];
        const level = contexts.length === 0 ? 'off' : 'non_admins';
        return [
          200,
          {
            protection: {
              required_status_checks: { enforcement_level: level, contexts, checks: [] },
            },
          },
        ];
      },
    ],
    [`POST ${REPO}/git/refs`]: ['contents=write', unused],
    [`POST ${REPO}/issues`]: ['issues=write', unused],
    [`POST ${REPO}/issues/{issue_number}/comments`]: [
      'issues=write pull_requests=write',
      (number) =>
        input.body.length > 65_536
          ? invalid('Body is too long (maximum is 65536 characters)')
          : [201, { id: github.comment(by, Number(number), input.body).databaseId }],
    ],
    [`PATCH ${REPO}/issues/comments/{comment_id}`]: [
      'issues=write pull_requests=write',
      editText('IssueComment'),
    ],
    [`PATCH ${REPO}/issues/{issue_number}`]: ['issues=write', edit],
    [`PATCH ${REPO}/pulls/{pull_number}`]: ['pull_requests=write', edit],
    [`PATCH ${REPO}/pulls/comments/{comment_id}`]: [
      'pull_requests=write',
      editText('PullRequestReviewComment'),
    ],
    [`POST ${REPO}/pulls/{pull_number}/comments/{comment_id}/replies`]: [
      'pull_requests=write',
      (number, id) => {
        const thread = github.items
          .get(Number(number))
          .reviewThreads.find(({ comments }) => comments[0].fullDatabaseId === id);
        if (thread === undefined) return [404, { message: 'Not Found' }];
        return [201, { id: github.reply(by, Number(number), thread, input.body).databaseId }];
      },
    ],
    [`POST ${REPO}/pulls`]: [
      'pull_requests=write',
      () => {
        const isSame = ({ head, baseRefName, state }) =>
          state === 'OPEN' && head === input.head && baseRefName === input.base;
        if ([...github.items.values()].some(isSame)) {
          return invalid(`A pull request already exists for ${input.head}.`);
        }
        if (!github.branches.has(input.head)) return invalid('The head is invalid');
        const number = github.pullRequest(by, input.head, input.base, input.title, input.body);
        return [201, { number, html_url: github.items.get(number).url }];
      },
    ],
    [`PUT ${REPO}/pulls/{pull_number}/merge`]: [
      'contents=write',
      (number) => {
        const pull = github.items.get(Number(number));
        const method = input.merge_method ?? 'merge';
        if (pull.state !== 'OPEN' || pull.mergeable !== 'MERGEABLE') {
          return [405, { message: 'Pull Request is not mergeable' }];
        }
        if (pull.isDraft) return [405, { message: 'Pull Request is still a draft' }];
        if (pull.isMergeQueueEnabled()) {
          return [405, { message: 'Changes must be made through the merge queue' }];
        }
        if (!settings.methods.includes(method)) {
          return [405, { message: 'This merge method is not allowed' }];
        }
        if (method === 'merge' && settings.linearHistory !== 'no') {
          return [405, { message: 'Merge commits are not allowed on this repository.' }];
        }
        if (input.sha !== undefined && input.sha !== pull.headRefOid()) {
          return [409, { message: 'Head branch was modified' }];
        }
        // Rulesets are not enforced, as for an account that may bypass them.
        Object.assign(pull, { state: 'MERGED', method, updatedAt: github.now() });
        return [200, { merged: true }];
      },
    ],
    [`GET ${REPO}/commits/{ref}/status`]: [
      'statuses=read',
      (ref) =>
        list(
          'statuses',
          checks(ref).flatMap(({ context, state, description }) =>
            context === undefined ? [] : { context, state: state.toLowerCase(), description },
          ),
        ),
    ],
    [`GET ${REPO}/commits/{ref}/check-runs`]: [
      'checks=read',
      (ref) =>
        list(
          'check_runs',
          checks(ref).flatMap((check) =>
            attempts([check]).map((each) => ({
              ...each,
              check_suite: { id: runOf(check)?.databaseId ?? 0 },
            })),
          ),
        ),
    ],
    [`GET ${REPO}/actions/runs`]: [
      'actions=read',
      () => {
        const runs = github.runs.get(input.head_sha) ?? [];
        const show = (run) => {
          const jobs = checks(input.head_sha).filter((check) => runOf(check) === run);
          const results = [
            ...new Map(
              jobs.toReversed().map((job) => [job.name, job.conclusion?.toLowerCase()]),
            ).values(),
          ];
          const worst =
            ['failure', 'timed_out', 'cancelled', 'success'].find((each) =>
              results.includes(each),
            ) ?? 'skipped';
          const derived = results.includes(undefined)
            ? { status: 'in_progress' }
            : { status: 'completed', conclusion: worst };
          const { status, conclusion = null } = run.status === undefined ? derived : run;
          const { name } = run.workflow;
          const first = runs.find(({ workflow }) => workflow.name === name);
          return {
            id: run.databaseId,
            workflow_id: first.databaseId,
            event: run.event,
            run_attempt: jobs.some(({ isRepeated }) => isRepeated) ? 2 : 1,
            name,
            status,
            conclusion,
            html_url: github.url,
          };
        };
        return list('workflow_runs', runs.map(show).toReversed());
      },
    ],
    [`GET ${REPO}/actions/runs/{run_id}/jobs`]: [
      'actions=read',
      (id) => {
        const jobs = [...github.checks.values()]
          .flat()
          .filter((check) => runOf(check)?.databaseId === Number(id));
        return list('jobs', attempts(jobs));
      },
    ],
    [`GET ${REPO}/actions/jobs/{job_id}/logs`]: ['actions=read', () => [302]],
  };
}
