/**
 * Turns the pipelines of a merge request into checks: one for each job, also in child pipelines,
 * and for each external status.
 */
import { lastOfEachName } from './checks.ts';
import { ALL_PAGES, type GitLabApi } from './gitlab-api.ts';
import type { CommitCheck } from './types.ts';

type State = CommitCheck['state'];

/** Every other status is pending. */
const STATES: Readonly<Record<string, State>> = {
  success: 'passed',
  failed: 'failed',
  skipped: 'skipped',
  canceling: 'cancelled',
  canceled: 'cancelled',
};
/** The failures of a job that no change of the code can repair. */
const INFRASTRUCTURE_FAILURES = [
  'api_failure',
  'ci_quota_exceeded',
  'data_integrity_failure',
  'no_matching_runner',
  'runner_system_failure',
  'runner_unsupported',
  'scheduler_failure',
  'stale_schedule',
  'stuck_or_timeout_failure',
];
/** For each state of a pipeline, the states of jobs that account for it. */
const CAUSES: Readonly<Record<State, readonly State[]>> = {
  passed: [],
  pending: ['pending'],
  failed: ['failed', 'cancelled'],
  cancelled: ['failed', 'cancelled'],
  skipped: ['skipped'],
};

export interface Pipeline {
  readonly id: number;
  readonly project_id: number;
  readonly sha: string;
  readonly ref: string;
  readonly source: string;
  readonly status: string;
  readonly web_url: string;
  readonly updated_at: string;
  /** Set by Skein: whether GitLab merges only after it has succeeded. */
  readonly isRequired?: boolean;
  readonly yaml_errors?: string | null;
}

/** A job, a job that triggers another pipeline, or an external status. */
interface Job {
  readonly id: number;
  readonly name: string;
  readonly status: string;
  readonly allow_failure: boolean;
  readonly failure_reason?: string;
  readonly web_url?: string;
  readonly downstream_pipeline?: Pipeline | null;
  readonly description?: string | null;
  readonly target_url?: string | null;
}

export interface Check extends CommitCheck {
  readonly logUrl?: string;
}

interface Proposal {
  readonly iid: number;
  readonly source_branch: string;
}

/**
 * The checks of the commit `head`, by name. `headPipeline` is the one that GitLab shows in the
 * merge request, which may have run on a merge of `head` with the base. Unless they are skipped,
 * its jobs replace those with the same name in other pipelines.
 */
export async function readChecks(
  api: GitLabApi,
  { iid, source_branch }: Proposal,
  head: string,
  headPipeline: Pipeline | null,
): Promise<Check[]> {
  const listed = await api.rest.Pipelines.all<Pipeline[]>(api.path, { sha: head, ...ALL_PAGES });
  const relevant = listed.filter(
    ({ ref, source }) =>
      source === 'external' ||
      ref === source_branch ||
      ref.startsWith(`refs/merge-requests/${iid}/`),
  );
  const byRef = new Map<string, Pipeline[]>();
  for (const pipeline of [
    ...relevant.toSorted((a, b) => a.id - b.id),
    ...(headPipeline === null ? [] : [headPipeline]),
  ]) {
    const key = `${pipeline.source === 'external'} ${pipeline.ref}`;
    const earlier = (byRef.get(key) ?? []).filter(({ id }) => id !== pipeline.id);
    byRef.delete(key);
    byRef.set(key, [pipeline, ...earlier]);
  }
  const checks: Check[] = [];
  for (const pipelines of byRef.values()) checks.push(...(await readNewest(api, pipelines)));
  return lastOfEachName(checks).toSorted((a, b) => (a.name < b.name ? -1 : 1));
}

/**
 * The checks of the first of one ref's pipelines, which are ordered newest first. What it skipped
 * comes from the earlier ones.
 */
async function readNewest(
  api: GitLabApi,
  [newest, ...earlier]: readonly Pipeline[],
): Promise<Check[]> {
  const checks = await readPipeline(api, newest!);
  const skipped = checks.filter(({ state }) => state === 'skipped').map(({ name }) => name);
  if (skipped.length === 0 || earlier.length === 0) return checks;
  const before = await readNewest(api, earlier);
  return lastOfEachName([
    ...before.filter(({ name }) => skipped.length === checks.length || skipped.includes(name)),
    ...checks,
  ]);
}

/** `trigger` is the job that started this pipeline, if it is a child pipeline. */
export async function readPipeline(
  api: GitLabApi,
  pipeline: Pipeline,
  trigger?: Job,
): Promise<Check[]> {
  const { id, project_id: project, sha } = pipeline;
  const { Jobs, Commits } = api.rest;
  // An external pipeline has no jobs, and a project that has GitLab's own CI switched off refuses
  // to list them.
  const hasJobs = pipeline.source !== 'external';
  const jobs = hasJobs
    ? await Jobs.all<Job[]>(project, { pipelineId: id, includeRetried: true, ...ALL_PAGES })
    : [];
  const triggers = hasJobs ? await Jobs.allPipelineBridges<Job[]>(project, id, ALL_PAGES) : [];
  // This list also has the jobs, but with fewer fields.
  const statuses =
    trigger === undefined
      ? await Commits.allStatuses<Job[]>(project, sha, { pipelineId: id, all: true, ...ALL_PAGES })
      : [];
  const jobIds = new Set(jobs.map((job) => job.id));
  const all = [...statuses, ...jobs, ...triggers].toSorted((a, b) => a.id - b.id);
  const inherit = (job: Job): Job =>
    trigger === undefined
      ? job
      : {
          ...job,
          name: `${trigger.name} / ${job.name}`,
          allow_failure: job.allow_failure || trigger.allow_failure,
        };

  // A job that may fail counts until it ends, because the pipeline waits for it.
  const markRequired = (check: CommitCheck): CommitCheck =>
    pipeline.isRequired === true && check.state !== 'skipped'
      ? { ...check, isRequired: true }
      : check;

  // The newest attempt of a job counts, but a skipped one does not replace a result.
  const current = new Map<string, Job>();
  for (const job of all) {
    if (
      job.status !== 'skipped' ||
      !['success', 'failed', 'canceled'].includes(current.get(job.name)?.status ?? '')
    ) {
      current.set(job.name, inherit(job));
    }
  }

  const checks: Check[] = [];
  for (const job of current.values()) {
    const child = job.downstream_pipeline;
    // A trigger that does not wait for its child pipeline succeeds at once, and then only the
    // trigger counts for a merge.
    const isDetached =
      pipeline.isRequired === true && job.status === 'success' && child?.status !== 'success';
    if (child?.source === 'parent_pipeline') {
      if (isDetached) checks.push({ ...markRequired(toCheck(job, pipeline)), isTransient: true });
      checks.push(
        ...(await readPipeline(
          api,
          { ...child, isRequired: pipeline.isRequired === true && !isDetached },
          job,
        )),
      );
    } else {
      const log = jobIds.has(job.id)
        ? { logUrl: api.projectUrl(project, `jobs/${job.id}/trace`) }
        : {};
      checks.push({ ...markRequired(toCheck(job, pipeline)), ...log });
    }
  }
  // A pipeline can fail or wait without a job that does, for example because its configuration is
  // invalid.
  const whole = toCheck(
    inherit({
      ...pipeline,
      name: 'pipeline',
      allow_failure: false,
      description: pipeline.yaml_errors ?? null,
    }),
  );
  const isExplained =
    whole.state === 'passed' || checks.some(({ state }) => CAUSES[whole.state].includes(state));
  return isExplained
    ? checks
    : [
        ...checks,
        { ...markRequired(whole), name: `${whole.name} (${pipeline.ref})`, isTransient: true },
      ];
}

function toCheck(job: Job, pipeline?: Pipeline): CommitCheck {
  const { status, allow_failure: isOptional, failure_reason: reason } = job;
  let state = STATES[status] ?? 'pending';
  const remarks = [job.description, reason?.replaceAll('_', ' ')];
  if (status === 'manual') {
    state = isOptional ? 'skipped' : 'pending';
    remarks.push('starts only by hand');
  } else if (isOptional && (state === 'failed' || state === 'cancelled')) {
    state = 'skipped';
    remarks.push(`${status}, which is allowed`);
  } else if (INFRASTRUCTURE_FAILURES.includes(reason ?? '')) {
    state = 'cancelled';
  }
  // A job that needs an optional manual job is never started, even though its pipeline ends.
  else if (status === 'created' && pipeline !== undefined && pipeline.status in STATES) {
    state = 'skipped';
  }
  return {
    name: job.name,
    state,
    summary: remarks.filter(Boolean).join('; '),
    url: job.web_url ?? job.target_url ?? '',
  };
}
