/**
 * The `ForgeClient` for Gitea: polls, reads, publishes and merges the pull requests of one
 * repository, and fetches their CI logs. A poll (`versions`) returns a hash for each pull request
 * that changes when it does. Gitea's list does not show every change, so a `VersionCache` rereads
 * pull requests, and more often those marked `isWaiting`.
 */
import { type BaseHistory, memoize, withBaseResults } from './base-checks.ts';
import { lastOfEachName, markRequired, type Requirement } from './checks.ts';
import { type Connection, describeBody } from './connection.ts';
import { checkGiteaAccess } from './gitea-access.ts';
import { authorAccount, GiteaApi, type GiteaText, lastReopening } from './gitea-api.ts';
import { readPullComments, writePullComment } from './gitea-comments.ts';
import { mergesByRebase, type MergeSettings, mergeStyle, readRequirements } from './gitea-rules.ts';
import { giteaTickets } from './gitea-tickets.ts';
import { downloadUpload } from './gitea-uploads.ts';
import { publish, type PullRequestWriter, versionsByBranch } from './publish.ts';
import type { CommitCheck, ForgeClient, ForgePullRequest } from './types.ts';
import { VersionCache } from './version-cache.ts';

/**
 * Gitea reports `mergeable: false` both for a conflict and while it is still checking for one. A
 * check normally ends within this time.
 */
const CONFLICT_CHECK_MS = 10_000;
/**
 * For this long after a change, CI may still start or be rerun, so the pull request is polled more
 * often.
 */
const RECENT_MS = 30 * 60_000;

interface Branch {
  /** The branch's name. Unlike `ref`, it survives the deletion of the branch. */
  readonly label: string;
  readonly sha: string;
  readonly repo_id: number;
  readonly repo: (MergeSettings & { readonly owner: { readonly login: string } }) | null;
}

interface Pull extends GiteaText {
  readonly number: number;
  readonly title: string;
  readonly html_url: string;
  readonly state: 'open' | 'closed';
  readonly merged: boolean;
  readonly mergeable: boolean;
  readonly draft: boolean;
  readonly merge_base: string;
  readonly head: Branch;
  readonly base: Branch;
}

/** Reads each fact about a base once. The pull requests of a poll share one. */
interface BaseReader extends Pick<BaseHistory, 'checks' | 'parent'> {
  readonly requirements: (branch: string) => Promise<Requirement[]>;
}

type Status = Readonly<Record<'context' | 'status' | 'description' | 'target_url', string>>;

export function openGitea(
  connection: Connection,
  server: string,
  repository: string,
): Omit<ForgeClient, 'gitEnvironment'> {
  const api = new GiteaApi(connection, server, repository);
  const caches = new Map<string, VersionCache<Pull>>();
  // By pull request number: the head and base commits that Gitea reports as unmergeable, and since
  // when.
  const unmergeable = new Map<number, { readonly commits: string; readonly sinceMs: number }>();
  const listOpen = (): Promise<Pull[]> => api.list('/pulls?state=open&sort=oldest');
  const isFromFork = ({ head, base }: Pull): boolean => head.repo_id !== base.repo_id;

  // Whether a pull request conflicts with its base, or null if that is not known yet. It only
  // counts as conflicting once the same commits have been unmergeable for `CONFLICT_CHECK_MS`.
  function hasConflict({
    number,
    state,
    mergeable,
    draft,
    merge_base,
    head,
    base,
  }: Pull): boolean | null {
    // A draft is never mergeable, and a branch that contains its base cannot conflict.
    if (mergeable || draft || state !== 'open' || merge_base === base.sha) {
      unmergeable.delete(number);
      return mergeable ? false : null;
    }
    const commits = head.sha + base.sha;
    if (unmergeable.get(number)?.commits !== commits) {
      unmergeable.set(number, { commits, sinceMs: Date.now() });
    }
    return Date.now() - unmergeable.get(number)!.sinceMs >= CONFLICT_CHECK_MS ? true : null;
  }

  async function readChecks(head: string): Promise<CommitCheck[]> {
    const commit = `/commits/${encodeURIComponent(head)}`;
    let checks = (await api.list<Status>(`${commit}/status`, { field: 'statuses' })).map(toCheck);
    // That list has only the newest status of each name, so a skipped one may hide a result.
    if (checks.some(({ state }) => state === 'skipped')) {
      // Despite its name, this order is oldest first.
      const history = (await api.list<Status>(`${commit}/statuses?sort=highestindex`)).map(toCheck);
      const newest = new Map(history.map((check) => [check.name, check]));
      // Even a job that is skipped is first reported as pending.
      checks = lastOfEachName(
        history.filter((check) => check.state !== 'pending' || newest.get(check.name) === check),
      );
    }
    return checks.toSorted((a, b) => (a.name < b.name ? -1 : 1));
  }

  function toCheck({ context, status, description, target_url }: Status): CommitCheck {
    const url = target_url.startsWith('/') ? new URL(server).origin + target_url : target_url;
    return { name: context, state: checkState(status, description), summary: description, url };
  }

  const createBaseReader = (): BaseReader => ({
    requirements: memoize((branch) => readRequirements(api, branch)),
    checks: memoize(readChecks),
    parent: memoize(async (commit) => {
      const found = await api.find<{ parents: { sha: string }[] }>(
        `/git/commits/${commit}?stat=false&files=false&verification=false`,
      );
      return found?.parents[0]?.sha ?? null;
    }),
  });
  let polledBases = createBaseReader();

  async function readPullChecks(
    { state, head, base, merge_base }: Pull,
    bases: BaseReader,
  ): Promise<Pick<ForgePullRequest, 'checks' | 'missingChecks'>> {
    const checks = head.sha === '' ? [] : await readChecks(head.sha);
    if (state !== 'open' || base.sha === '') return { checks };
    const required = markRequired(checks, await bases.requirements(base.label));
    const history = { ...bases, head: base.sha, forkPoint: merge_base || base.sha };
    return { ...required, checks: await withBaseResults(required.checks, history) };
  }

  async function toPullRequest(pull: Pull, bases = createBaseReader()): Promise<ForgePullRequest> {
    return {
      number: pull.number,
      url: pull.html_url,
      state: pull.merged ? 'merged' : pull.state,
      head: pull.head.sha,
      base: pull.base.label,
      isDraft: pull.draft,
      ...lastReopening(await api.timeline(pull.number)),
      hasConflict: hasConflict(pull),
      ...(await readPullChecks(pull, bases)),
      ...(mergesByRebase(pull.base.repo) && { mergesByRebase: true }),
      comments: await readPullComments(api, pull.number),
    };
  }

  const createCache = (): VersionCache<Pull> =>
    new VersionCache<Pull>(
      ({ head, base, mergeable, draft }) => [head.sha, base.label, mergeable, draft],
      async (listed) => {
        // Gitea postpones the conflict check of an inactive pull request until that pull request is
        // fetched individually.
        const pull = listed.mergeable ? listed : await api.get<Pull>(`/pulls/${listed.number}`);
        const content = await toPullRequest(pull, polledBases);
        const isWaiting =
          (content.hasConflict === null && !pull.draft) ||
          content.checks.some(({ state, onBase }) => state === 'pending' || onBase === 'pending') ||
          connection.serverTimeMs - Date.parse(pull.updated_at) < RECENT_MS;
        return { content, isWaiting };
      },
    );

  const writer: PullRequestWriter = {
    owner: repository.split('/')[0]!,
    async find(branch) {
      const account = await api.account();
      return (await listOpen())
        .filter(({ head }) => head.label === branch)
        .map((pull) => ({
          ...pull,
          url: pull.html_url,
          base: pull.base.label,
          fork: isFromFork(pull) ? (pull.head.repo?.owner.login ?? '') : null,
          isOwn: authorAccount(pull) === account,
        }));
    },
    async findEnded(_branch, commit) {
      const account = await api.account();
      // Gitea cannot filter by branch. A pull request that last changed before the commit was made
      // cannot have it.
      const endsAfter = async (last: Pull): Promise<boolean> => {
        const { status, json } = await api.request(
          'GET',
          `/git/commits/${commit}?stat=false&files=false`,
          undefined,
          [404],
        );
        return (
          status === 404 ||
          Date.parse(last.updated_at) < Date.parse((json as { created: string }).created)
        );
      };
      const recent = await api.list<Pull>('/pulls?state=closed&sort=recentupdate', { endsAfter });
      const pull = recent.find(
        (each) => each.head.sha === commit && authorAccount(each) === account,
      );
      return pull && { number: pull.number, url: pull.html_url };
    },
    create: (fields) => api.post('/pulls', fields),
    update: (number, fields) => api.request('PATCH', `/pulls/${number}`, fields),
  };

  return {
    account: () => api.account(),
    minimumIntervalMs: () => 0,
    checkAccess: (needs) => checkGiteaAccess(api, needs),
    tickets: (label) => giteaTickets(api, label),
    publish: (draft) => publish(writer, draft),
    read: async (number) => toPullRequest(await api.get<Pull>(`/pulls/${number}`)),
    comment: (number, key, markdown, thread) =>
      writePullComment(api, number, key, markdown, thread),
    download: (number, url, bytesMax) => downloadUpload(api, String(number), url, bytesMax),
    async versions(prefix) {
      const account = await api.account();
      const open = await listOpen();
      for (const number of unmergeable.keys()) {
        if (!open.some((pull) => pull.number === number)) unmergeable.delete(number);
      }
      const ownPulls = open.filter(
        (pull) =>
          pull.head.label.startsWith(prefix) &&
          (!isFromFork(pull) || authorAccount(pull) === account),
      );
      if (!caches.has(prefix)) caches.set(prefix, createCache());
      polledBases = createBaseReader();
      const versions = await caches.get(prefix)!.poll(ownPulls, connection.serverTimeMs);
      return versionsByBranch(versions.map(([pull, version]) => [pull.head.label, version]));
    },
    async log(head, check) {
      const url = (await readChecks(head)).find(({ name }) => name === check)?.url ?? '';
      const [jobPath] = /\/actions\/runs\/\d+\/jobs\/\d+$/.exec(url) ?? [];
      if (jobPath === undefined) return null;
      const query = `/actions/runs?head_sha=${encodeURIComponent(head)}`;
      // Probe for access first: older versions of Gitea lack this list, and 1.25 shows it only to
      // the repository's owners.
      if ((await connection.downloadLog(api.url(`${query}&limit=1&page=1`))) === null) return null;
      for (const run of await api.list<{ id: number }>(query, { field: 'workflow_runs' })) {
        const jobs = await api.list<{ id: number; html_url: string }>(
          `/actions/runs/${run.id}/jobs`,
          { field: 'jobs' },
        );
        const job = jobs.find(({ html_url }) => html_url.endsWith(jobPath));
        if (job !== undefined) {
          return connection.downloadLog(api.url(`/actions/jobs/${job.id}/logs`));
        }
      }
      return null;
    },
    async merge(number, head) {
      // This read also restarts a conflict check that Gitea has postponed, or lost in a restart.
      // Until that ends, it refuses.
      const pull = await api.get<Pull>(`/pulls/${number}`);
      if (pull.merged) return null;
      if (pull.state === 'closed') return 'the pull request is closed';
      if (pull.head.sha !== head) return `the head of the pull request is now ${pull.head.sha}`;
      const fields = { Do: mergeStyle(pull.base.repo), head_commit_id: head };
      const { status, json } = await api.request(
        'POST',
        `/pulls/${number}/merge`,
        fields,
        [405, 409],
      );
      return status < 400 || (await api.get<Pull>(`/pulls/${number}`)).merged
        ? null
        : describeRefusal(json);
    },
  };
}

/**
 * For a conflict, Gitea sends git's output instead of a message. Its progress and hints are for
 * someone at a terminal.
 */
function describeRefusal(json: unknown): string {
  const { StdOut = '', StdErr = '' } = (json ?? {}) as { StdOut?: string; StdErr?: string };
  const lines = `${StdOut}\n${StdErr}`
    .split(/[\r\n]+/)
    .filter((line) => !/^(?:$|hint:|Rebasing \(|Auto-merging )/.test(line));
  return lines.join('\n') || describeBody(json);
}

/**
 * Gitea has no status for a cancelled job, and older versions have none for a skipped one, so only
 * the description from Gitea Actions shows them. A `warning` does not block a merge on Gitea, but
 * is no evidence that the change works.
 */
function checkState(status: string, description: string): CommitCheck['state'] {
  if (status === 'pending') return 'pending';
  if (status === 'skipped' || status === 'warning') return 'skipped';
  if (status === 'success') return description === 'Has been skipped' ? 'skipped' : 'passed';
  return /^(?:Has been cancelled$|Cancell?ed after \d)/.test(description) ? 'cancelled' : 'failed';
}
