/** Takes one change through the stages of a run: screening, the baseline, the checks with their evidence, and the review rules. */
import { work } from '../../../core/contracts/index.ts';
import { ProblemError } from '../../../platform/problem.ts';
import type { Prepared } from '../types.ts';
import { completionEvidence } from '../verdict/core/completion.ts';
import { failureText } from '../verdict/core/failure-text.ts';
import { heldFlags } from '../verdict/core/holds.ts';
import { allReviewReasons, boundedReasons, mayInstallOnline, pendingReasons } from '../verdict/core/review.ts';
import { shortfallReasons } from '../verdict/core/shortfalls.ts';
import type { ReproductionFile } from '../verdict/reproduction/reproduction-files.ts';
import { diffTrees, readCommit, repositoryAt, runtimeGit, workspaceActivity } from '../workspace/io/index.ts';
import { type CheckSite, commitOn, runBaseline, runChecksWithEvidence, TASK } from './check-runs.ts';
import { snapshotWorkingTree } from './private-repository.ts';
import type { ChangeRange } from './resolve-change.ts';
import type { CheckOptions, CheckReport } from './types.ts';

const PATHS_NAMED = 5;

export interface CheckJob {
  /** A run without tasks or agents, prepared at the base commit. */
  readonly spec: Prepared['spec'];
  readonly notes: readonly string[];
  readonly range: ChangeRange;
  readonly reproduction: readonly ReproductionFile[];
  readonly options: CheckOptions;
  /** True if no option or setting asked for the depth of the evidence. */
  readonly isDefaultDepth: boolean;
}

export async function judgeChange(
  activities: Pick<CheckSite, 'table' | 'io' | 'places' | 'run'>,
  job: CheckJob,
): Promise<CheckReport> {
  const { spec, options, isDefaultDepth } = job;
  const task = taskFromMessage(options.message?.trim() ?? '');
  const site: CheckSite = { ...activities, spec, task, isDefaultDepth, installOnline: mayInstallOnline({ spec }, task) };
  const { taken, notes: takeNotes } = await takeChange(site, job.range.change.commit);
  const empty: CheckReport = { ...NOTHING_FOUND, ...job.range, notes: takeNotes };
  if (taken === null) return empty;

  const flags = taken.flagged ?? [];
  const held = heldFlags({ spec }, flags);
  const screened = {
    ...empty,
    files: taken.files,
    filesTotal: taken.filesTotal,
    flagged: flags.filter((flag) => !held.includes(flag)),
    notes: [...job.notes, ...takeNotes],
  };
  const violations = taken.violations.filter(({ rule }) => rule !== 'empty-change');
  if (violations.length > 0) return { ...screened, verdict: 'rejected', violations, failure: failureText({ violations }) };

  options.onStage?.('baseline');
  const base = await runBaseline(site, { commit: spec.base, tree: spec.baseTree });
  options.onStage?.('change');
  const reproduction = { files: job.reproduction, command: options.reproductionCommand ?? null };
  const result = await runChecksWithEvidence(site, base, taken, reproduction);
  const checked = {
    ...screened,
    verdicts: result.verdicts,
    flaky: result.flaky ?? [],
    notes: [...screened.notes, ...base.result.notes],
  };
  if (result.violations.length > 0)
    return { ...checked, verdict: 'rejected', violations: result.violations, failure: result.failure };
  if (result.untested === undefined) requireUsableCheck(base.result, result, checked.notes);

  const attempt = { review: boundedReasons([...held, ...(taken.review ?? [])]), flagged: flags };
  const completion = completionEvidence(attempt, result);
  const shortfalls = result.untested === undefined ? shortfallReasons(spec.evidence?.require, completion) : [];
  const found = { ...result, review: [...(result.review ?? []), ...shortfalls] };
  // A failing reproduction is never allowed, because it may be failing the repository's own checks.
  const allow = (spec.allow ?? []).filter((kind) => kind !== 'reproduction');
  const reasons = pendingReasons({ spec: { ...spec, allow } }, task, attempt, found);
  const allowed = allReviewReasons(attempt, found).filter((reason) => !reasons.includes(reason));
  const { verifiedBy, newTests = [], evidence = null } = completion;
  return { ...checked, verdict: reasons.length > 0 ? 'held' : 'passed', reasons, allowed, verifiedBy, newTests, evidence };
}

const NOTHING_FOUND: Omit<CheckReport, keyof ChangeRange | 'notes'> = {
  verdict: 'empty',
  files: [],
  filesTotal: 0,
  verdicts: [],
  violations: [],
  failure: '',
  reasons: [],
  allowed: [],
  flagged: [],
  verifiedBy: [],
  newTests: [],
  evidence: null,
  flaky: [],
};

/** The message is plain text. Without one, the task is not `given`, which turns off the rules that compare a change with its task. */
function taskFromMessage(message: string): work.TaskSpec {
  const [title = '', ...text] = message.toWellFormed().split('\n');
  const unrestricted = { needs: [], claims: [], checks: [], agent: null, estimate: 0 };
  return { ...work.WITHOUT_GOAL, ...unrestricted, id: TASK, title, text: text.join('\n'), given: message !== '' };
}

/**
 * Applies the change to a workspace at the base, and collects it like an agent's, so that the same paths, secrets and lines are
 * refused. `commit` is null for the working tree. `taken` is null if the change is empty.
 */
async function takeChange(
  site: CheckSite,
  commit: string | null,
): Promise<{ readonly taken: work.TakeResult | null; readonly notes: readonly string[] }> {
  const { table, io, places, run, task, spec } = site;
  const { repository, base, checks, sandbox } = spec;
  const gitOptions = await runtimeGit(io, places, { run, repository });
  const { tree, nested = [] } =
    commit === null
      ? await snapshotWorkingTree(io, await repositoryAt(io, repository))
      : { tree: (await readCommit(io, commit, gitOptions)).tree };
  if (tree === spec.baseTree) return { taken: null, notes: leftOutNotes(nested) };

  const attempt = { run, repository, task: TASK, fence: 1, base };
  const from = (await commitOn(site, base, tree)).commit;
  // Nothing runs in this workspace, so it needs no dependencies.
  const { path: workspace } = await workspaceActivity({ places })({ ...attempt, from, setup: null, sandbox }, io);
  const taken = (await table['work.take']({ ...attempt, workspace, spec: task, checks }, io))!;
  await table['work.discard']({ run, task: TASK, fence: 1 }, io);
  if (taken.violations.some(({ rule }) => rule !== 'empty-change')) return { taken, notes: [] };
  const altered = taken.tree === tree ? [] : (await diffTrees(io, gitOptions, taken.tree, tree)).files.map(({ path }) => path);
  return { taken: taken.tree === spec.baseTree ? null : taken, notes: leftOutNotes([...nested, ...altered]) };
}

function leftOutNotes(paths: readonly string[]): string[] {
  const more = paths.length > PATHS_NAMED ? ` and ${paths.length - PATHS_NAMED} more` : '';
  const what = 'not checked as given, because they are nested repositories or git converts their content';
  return paths.length === 0 ? [] : [`${what}: ${paths.slice(0, PATHS_NAMED).join(', ')}${more}`];
}

/** Throws unless some check judged the change. Not even `allow: unusable-check` turns that into a pass. */
function requireUsableCheck(baseline: work.BaselineResult, result: work.CheckResult, notes: readonly string[]): void {
  const unusable = new Set(result.next?.unusable ?? baseline.unusable?.map(({ check }) => check));
  // `red` leaves out the optional checks whose failure is ignored.
  const isIgnored = (name: string): boolean =>
    baseline.verdicts.some(({ check, status }) => check === name && status !== 'green') &&
    baseline.red?.some(({ check }) => check === name) === false;
  const judged = ({ check, status }: work.VerdictSummary): boolean =>
    !unusable.has(check) && (status === 'green' || (status === 'red' && !isIgnored(check)));
  if (result.verdicts.some(judged)) return;
  const causes = (baseline.unusable ?? []).map(({ check, cause, remedy }) => `${check}: ${cause}. ${remedy}.`);
  const reasons = (result.review ?? []).flatMap(({ kind, detail }) => (kind === 'unusable-check' ? [detail] : []));
  throw new ProblemError({
    kind: 'missing',
    what: result.verdicts.length === 0 ? 'there is no check to judge the change with' : 'no check can judge the change',
    details: [...(causes.length > 0 ? causes : reasons), ...notes],
    next: "name a command that works: skein check --check 'COMMAND'",
  });
}
