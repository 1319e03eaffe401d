/** Takes one change through the stages of a run: screening, the baseline, the checks with their evidence, and the review rules. */
import { randomUUID } from 'node:crypto';
import { join } from 'node:path';
import { work } from '../../../core/contracts/index.ts';
import { ProblemError } from '../../../platform/problem.ts';
import type { ActivityIo, Places } from '../../../runtime/embedded/index.ts';
import type { SingleCheck } from '../activity-options.ts';
import type { Prepared } from '../types.ts';
import { openUnrecordedRun } from '../unrecorded-run.ts';
import { completionEvidence } from '../verdict/core/completion.ts';
import { missingEvidence } from '../verdict/core/evidence-label.ts';
import { failureText } from '../verdict/core/failure-text.ts';
import { heldFlags } from '../verdict/core/holds.ts';
import { allowedKinds, allReviewReasons, boundedReasons, mayInstallOnline, pendingReasons } from '../verdict/core/review.ts';
import { shortfallReasons } from '../verdict/core/shortfalls.ts';
import { unusableOutputLines } from '../verdict/core/tip-baseline.ts';
import { diffTrees, runtimeGit, workspaceActivity } from '../../../shared/workspace/index.ts';
import { type CheckedChange, type CheckSite, commitOn, runChecksWithEvidence, TASK } from './check-runs.ts';
import type { Snapshot } from './private-repository.ts';
import type { ChangeRange } from './resolve-change.ts';
import type { CheckJob, CheckReport } from './types.ts';

const PATHS_NAMED = 5;

/** `objects` is the object directory of the private repository. */
export interface Surroundings {
  readonly places: Places;
  readonly run: string;
  readonly objects: string;
  readonly signal: AbortSignal;
}

export async function judgeChange(
  { places, run, objects, signal }: Surroundings,
  job: CheckJob,
  { spec, notes }: Pick<Prepared, 'spec' | 'notes'>,
  change: Snapshot,
): Promise<CheckReport> {
  const { options, range } = job;
  if (change.tree === spec.baseTree) return { ...NOTHING_FOUND, ...range, notes: leftOutNotes(change.nested) };
  let ranBase = false;
  let onProgress: SingleCheck['onProgress'];
  const singleCheck: SingleCheck = {
    origin: randomUUID(),
    isRerun: options.rerun === true,
    logDirectory: join(places.home, 'logs'),
    onBase() {
      ranBase = true;
      options.onStage?.('baseline');
    },
    onProgress: (result, stage) => onProgress?.(result, stage),
  };
  const { repository, limits, passEnv, access } = spec;
  const host = await openUnrecordedRun(repository, run, { limits, passEnv, access, places, singleCheck });
  try {
    // Checkouts borrow the private objects, which a check that runs git must be able to read.
    const exec: ActivityIo['exec'] = (argv, { sandbox, ...rest }) =>
      host.io.exec(argv, sandbox ? { ...rest, sandbox: { ...sandbox, readable: [...(sandbox.readable ?? []), objects] } } : rest);
    const io = { ...host.io, exec, signal, idempotencyKey: run };
    const task = taskFromMessage(options.message?.trim() ?? '');
    const site: CheckSite = { table: host.table, places, run, io, spec, task, installOnline: mayInstallOnline({ spec }, task) };
    const { taken, notes: takeNotes } = await takeChange(site, change);
    const empty: CheckReport = { ...NOTHING_FOUND, ...range, notes: takeNotes };
    if (taken === null) return empty;

    const flags = taken.flagged ?? [];
    const held = heldFlags({ spec }, flags);
    const { files, filesTotal } = taken;
    const screened = {
      ...empty,
      files,
      filesTotal,
      flagged: flags.filter((flag) => !held.includes(flag)),
      notes: [...notes, ...takeNotes],
    };
    const violations = taken.violations.filter(({ rule }) => rule !== 'empty-change');
    if (violations.length > 0) return { ...screened, verdict: 'rejected', violations, failure: failureText({ violations }) };

    const attempt = { review: boundedReasons([...held, ...(taken.review ?? [])]), flagged: flags };
    const required = spec.evidence?.require;
    // Verification can change the verdict if a label is required, or by refuting that a change is incomplete.
    const waitsForProof = required !== undefined || attempt.review.some(({ kind }) => kind === 'incomplete');
    const announce = (soFar: CheckedChange, stage: string): void => {
      if (stage === 'reviewed' && (waitsForProof || job.reproduction.length > 0)) return;
      onProgress = undefined;
      const report = conclude(site, screened, attempt, soFar);
      if (report !== null) options.onVerdict?.({ ...report, ranBase, evidence: null });
    };
    options.onStage?.('change');
    const reproduction = { files: job.reproduction, command: options.reproductionCommand ?? null };
    const checked = await runChecksWithEvidence(site, taken, reproduction, (base) => {
      onProgress = (result, stage) => announce({ result, base: result.base ?? base! }, stage);
    });
    return { ...(conclude(site, screened, attempt, checked) ?? throwUnjudged(checked, screened.notes)), ranBase };
  } finally {
    await host.close();
  }
}

/** Adds the results of the checks to the `screened` report. Returns null if no check judged the change. */
function conclude(
  { spec, task }: CheckSite,
  screened: CheckReport,
  attempt: { readonly review: readonly work.ReviewReason[]; readonly flagged: readonly work.ReviewReason[] },
  { base, result }: CheckedChange,
): CheckReport | null {
  const { verdicts, flaky = [], violations, failure, untested } = result;
  const checked = {
    ...screened,
    verdicts,
    flaky,
    unusable: stillUnusable(base, result),
    notes: [...screened.notes, ...base.notes],
  };
  if (violations.length > 0) return { ...checked, verdict: 'rejected', violations, failure };
  if (untested === undefined && !isJudged(base, result)) return null;

  const required = spec.evidence?.require;
  const completion = completionEvidence(attempt, result, allowedKinds({ spec }, task));
  const shortfalls = untested === undefined ? shortfallReasons(required, completion) : [];
  const found = { ...result, review: [...(result.review ?? []), ...shortfalls] };
  // A failing reproduction is never allowed, because it may be failing the repository's own checks.
  const allow = (spec.allow ?? []).filter((kind) => kind !== 'reproduction');
  const reasons = pendingReasons({ spec: { ...spec, allow } }, task, attempt, found);
  const allowed = allReviewReasons(attempt, found).filter((reason) => !reasons.includes(reason));
  const { verifiedBy, newTests = [], evidence = null } = completion;
  const isBelowRequired = required !== undefined && missingEvidence(required, verifiedBy, completion.evidence).length > 0;
  return {
    ...checked,
    verdict: reasons.length > 0 ? 'held' : 'passed',
    isIncomplete: untested !== undefined || reasons.some(({ kind }) => kind === 'unusable-check'),
    lacksRequiredLabel: isBelowRequired && reasons.some(({ kind }) => kind === 'weak-evidence' || kind === 'reproduction'),
    reasons,
    allowed,
    verifiedBy,
    newTests,
    evidence,
  };
}

const NOTHING_FOUND: Omit<CheckReport, keyof ChangeRange | 'notes'> = {
  verdict: 'empty',
  ranBase: false,
  files: [],
  filesTotal: 0,
  verdicts: [],
  violations: [],
  failure: '',
  reasons: [],
  isIncomplete: false,
  lacksRequiredLabel: false,
  unusable: [],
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
 * refused. `taken` is null if the change is empty.
 */
async function takeChange(
  site: CheckSite,
  { tree, nested }: Snapshot,
): Promise<{ readonly taken: work.TakeResult | null; readonly notes: readonly string[] }> {
  const { table, io, places, run, task, spec } = site;
  const { repository, base, checks, sandbox } = spec;
  const gitOptions = await runtimeGit(io, places, { run, repository });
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

/** Returns the checks that cannot judge the change, with their diagnosis on it or else on the base. */
function stillUnusable(base: work.BaselineResult, result: work.CheckResult): readonly work.UnusableCheck[] {
  return result.unusable ?? (result.violations.length > 0 ? (base.unusable ?? []) : []);
}

/** Whether some check judged the change. Not even `allow: unusable-check` turns the opposite into a pass. */
function isJudged(base: work.BaselineResult, result: work.CheckResult): boolean {
  const unusable = new Set(result.next?.unusable ?? base.unusable?.map(({ check }) => check));
  // `red` leaves out the optional checks whose failure is ignored.
  const isIgnored = (name: string): boolean =>
    base.verdicts.some(({ check, status }) => check === name && status !== 'green') &&
    base.red?.some(({ check }) => check === name) === false;
  return result.verdicts.some(
    ({ check, status }) => !unusable.has(check) && (status === 'green' || (status === 'red' && !isIgnored(check))),
  );
}

function throwUnjudged({ base, result }: CheckedChange, notes: readonly string[]): never {
  const causes = stillUnusable(base, result).flatMap((problem) => [
    `${problem.check}: ${problem.cause}. ${problem.remedy}.`,
    ...unusableOutputLines(problem),
  ]);
  throw new ProblemError({
    kind: 'missing',
    what: result.verdicts.length === 0 ? 'there is no check to judge the change with' : 'no check can judge the change',
    details: [...causes, ...notes, ...base.notes],
    next: "name a command that works: skein check --check 'COMMAND'",
  });
}
