/**
 * Reads the workflow runs of a commit on GitHub. A commit's checks show only jobs, and a run has
 * none while it is queued or awaits approval, or if it could not start.
 */
import type { GitHubApi } from './github-api.ts';
import { digest } from './markers.ts';

/**
 * The events whose workflow runs are part of the rollup. A manual or scheduled run of the same
 * commit is not.
 */
const ROLLUP_EVENTS = /^(push|pull_request(_review|_target)?|deployment(_status)?)$/;

export interface WorkflowRun {
  readonly id: number;
  readonly workflow_id: number;
  readonly name?: string | null;
  readonly event: string;
  readonly run_attempt?: number;
  readonly status: string | null;
  readonly conclusion: string | null;
  readonly html_url: string;
}

/** Oldest first. */
export async function readRuns(api: GitHubApi, head: string): Promise<WorkflowRun[]> {
  const runs = await api.list<WorkflowRun>('/actions/runs', 'workflow_runs', { head_sha: head });
  return runs.filter(({ event }) => ROLLUP_EVENTS.test(event)).toSorted((a, b) => a.id - b.id);
}

export function isUnfinished({ status }: WorkflowRun): boolean {
  return status !== 'completed';
}

/**
 * Makes a poll notice the end of a run, which a list of pull requests does not show. It reads the
 * runs of a pull request when that changes, and then at each poll until they have ended.
 */
export class RunPoller {
  readonly #api: GitHubApi;
  readonly #key: string;
  /** The ids of the unfinished runs, by the version that a pull request had in the latest list. */
  #unfinished = new Map<string, readonly number[]>();

  /** `key` names the poll in the connection's account of the rate limit. */
  constructor(api: GitHubApi, key: string) {
    this.#api = api;
    this.#key = key;
  }

  /**
   * Extends each version. While a check is pending no run is read, because the end of that check
   * changes the version.
   */
  async poll<
    Pull extends {
      readonly headRefOid: string;
      readonly optionalState?: { readonly state: string } | null;
    },
  >(pulls: readonly (readonly [Pull, string])[]): Promise<(readonly [Pull, string])[]> {
    let rereads = 0;
    for (const [{ headRefOid, optionalState }, version] of pulls) {
      const known = this.#unfinished.get(version);
      if (known?.length === 0) continue;
      if (known !== undefined) rereads++;
      const runs = optionalState?.state === 'PENDING' ? [] : await readRuns(this.#api, headRefOid);
      this.#unfinished.set(
        version,
        runs.flatMap((run) => (isUnfinished(run) ? run.id : [])),
      );
    }
    this.#api.connection.recordPoll(this.#key, rereads * this.#api.requestShare);
    this.#unfinished = new Map(
      pulls.map(([, version]) => [version, this.#unfinished.get(version) ?? []]),
    );
    return pulls.map(([pull, version]) => [pull, digest([version, this.#unfinished.get(version)])]);
  }
}
