/** Finds out how the jobs that have not passed in a merge request do on its base branch. */
import { withBaseResults } from './base-checks.ts';
import { lastOfEachName } from './checks.ts';
import { type GitLabApi, nullIfHidden, unlessMissing } from './gitlab-api.ts';
import { type Pipeline, readPipeline } from './gitlab-checks.ts';
import type { CommitCheck } from './types.ts';

/**
 * How far back to look for a job's result, past pipelines that are running, were cancelled or have
 * other jobs.
 */
const PIPELINES_MAX = 10;
const CACHED_PIPELINES_MAX = 100;

interface Proposal {
  readonly sha: string | null;
  readonly target_branch: string;
  readonly diff_refs?: { readonly base_sha: string | null } | null;
  readonly head_pipeline?: Pipeline | null;
}

export function needsBase({ state }: CommitCheck): boolean {
  return state !== 'passed' && state !== 'skipped';
}

export class GitLabBaseChecks {
  readonly #api: GitLabApi;
  /** The checks of finished pipelines. A retry changes the key. */
  readonly #finished = new Map<string, readonly CommitCheck[]>();

  constructor(api: GitLabApi) {
    this.#api = api;
  }

  /** The latest pipelines of a branch, or of one of its commits, newest first. */
  async pipelines(filter: { readonly ref: string; readonly sha?: string }): Promise<Pipeline[]> {
    const { rest, path } = this.#api;
    return (
      (await rest.Pipelines.all<Pipeline[]>(path, {
        ...filter,
        perPage: PIPELINES_MAX,
        maxPages: 1,
      }).catch(nullIfHidden)) ?? []
    );
  }

  /** Adds `onBase` to the checks. */
  async compare(
    request: Proposal,
    checks: readonly CommitCheck[],
  ): Promise<readonly CommitCheck[]> {
    if (!checks.some(needsBase)) return checks;
    const ref = request.target_branch;
    const latest = await this.pipelines({ ref });
    const readTested = async (): Promise<CommitCheck[]> => {
      const sha = await this.#testedBase(request);
      const pipelines = sha === undefined ? [] : await this.pipelines({ ref, sha });
      return lastOfEachName(
        (
          await Promise.all(pipelines.toReversed().map((pipeline) => this.#checks(pipeline)))
        ).flat(),
      );
    };
    // The history is the branch's pipelines by their index, so that commits without one cost no
    // request.
    return withBaseResults(checks, {
      head: '0',
      forkPoint: 'tested',
      checks: (step) => (step === 'tested' ? readTested() : this.#checks(latest[Number(step)])),
      parent: async (step) => (Number(step) + 1 < latest.length ? String(Number(step) + 1) : null),
    });
  }

  /**
   * The commit of the base that the jobs included. A merged results pipeline runs on a merge, whose
   * first parent that is.
   */
  async #testedBase({
    sha,
    diff_refs: refs,
    head_pipeline: pipeline,
  }: Proposal): Promise<string | undefined> {
    if (pipeline && /^refs\/merge-requests\/\d+\/merge$/.test(pipeline.ref)) {
      const merge = await unlessMissing(
        this.#api.rest.Commits.show<{ parent_ids: string[] }>(this.#api.path, pipeline.sha),
      );
      if (merge?.parent_ids[1] === sha) return merge.parent_ids[0];
    }
    return refs?.base_sha ?? undefined;
  }

  async #checks(pipeline: Pipeline | undefined): Promise<readonly CommitCheck[]> {
    if (pipeline === undefined) return [];
    const key = `${pipeline.id} ${pipeline.status} ${pipeline.updated_at}`;
    const all = this.#finished.get(key) ?? (await readPipeline(this.#api, pipeline));
    // A pipeline that waits for a person may never continue.
    const checks = all.filter(({ state }) => state !== 'pending' || pipeline.status !== 'manual');
    if (checks.every(({ state }) => state !== 'pending')) this.#finished.set(key, checks);
    if (this.#finished.size > CACHED_PIPELINES_MAX) {
      this.#finished.delete(this.#finished.keys().next().value!);
    }
    return checks;
  }
}
