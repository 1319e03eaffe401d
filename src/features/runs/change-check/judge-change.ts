/**
 * Judges the change of `skein check` by the stages of a run: it is taken and screened, checked, and
 * given a verdict.
 */
import { randomUUID } from 'node:crypto';
import { join } from 'node:path';
import { work } from '../contracts/index.ts';
import {
  type ActivityIo,
  createStateDirectory,
  type Places,
  repositoryPlaces,
} from '../../../runtime/embedded/index.ts';
import type { SingleCheck } from '../activity-options.ts';
import type { Prepared } from '../types.ts';
import { StandaloneSpending } from '../plan/standalone-spending.ts';
import {
  openUnrecordedRun,
  type UnrecordedOptions,
  type UnrecordedRun,
} from '../unrecorded-run.ts';
import { mayInstallOnline } from '../verdict/core/review.ts';
import { withReview } from './add-review.ts';
import {
  emptyReport,
  reportChecks,
  reportScreening,
  type Screening,
  throwUnjudged,
} from './build-report.ts';
import { type CheckSite, runChecksWithEvidence, TASK } from './check-runs.ts';
import type { Snapshot } from './private-repository.ts';
import { leftOutNotes, takeChange } from './take-change.ts';
import type { CheckJob, CheckReport } from './types.ts';

interface JudgeContext {
  readonly places: Places;
  readonly run: string;
  readonly gitObjectDirectory: string;
  readonly signal: AbortSignal;
}

export async function judgeChange(
  { places, run, gitObjectDirectory, signal }: JudgeContext,
  job: CheckJob,
  { spec, notes: planNotes }: Pick<Prepared, 'spec' | 'notes'>,
  change: Snapshot,
): Promise<CheckReport> {
  const { options, range } = job;
  if (change.tree === spec.baseTree) return emptyReport(range, leftOutNotes(change.nested));

  let ranBase = false;
  // Set from the start of the final check until the verdict is announced, which may be before the
  // evidence is complete.
  let announceVerdict: SingleCheck['onProgress'];
  const singleCheck: SingleCheck = {
    origin: randomUUID(),
    isRerun: options.rerun === true,
    logDirectory: join(places.home, 'logs'),
    onBase() {
      ranBase = true;
      options.onStage?.('baseline');
    },
    onProgress: (result, stage) => announceVerdict?.(result, stage),
  };

  const { repository, passEnv, access } = spec;
  const { spending, ...metering } = await openBudget(job, spec);
  let host: UnrecordedRun | undefined;
  try {
    host = await openUnrecordedRun(repository, run, {
      ...metering,
      passEnv,
      access,
      places,
      singleCheck,
      plan: () => spec,
    });
    // Checkouts borrow the private objects, which a check that runs git must be able to read.
    const io = {
      ...host.io,
      exec: execWithReadAccess(host.io, gitObjectDirectory),
      signal,
      idempotencyKey: run,
    };
    const task = taskFromMessage(options.message?.trim() ?? '');
    const site: CheckSite = {
      table: host.table,
      places,
      run,
      io,
      spec,
      task,
      installOnline: mayInstallOnline({ spec }, task),
    };

    const { taken, notes: takeNotes } = await takeChange(site, change);
    if (taken === null) return emptyReport(range, takeNotes);
    const screening = reportScreening(
      site,
      emptyReport(range, [...planNotes, ...takeNotes]),
      taken,
    );
    if (screening.report.verdict === 'rejected') return screening.report;

    options.onStage?.('change');
    const reproduction = { files: job.reproduction, command: options.reproductionCommand ?? null };
    const onFinalCheck = (base: work.BaselineResult | null): void => {
      if (spending !== undefined) return; // the reviewer may still hold the change
      announceVerdict = (result, stage) => {
        if (stage === 'reviewed' && verdictNeedsVerification(site, job, screening)) return;
        announceVerdict = undefined;
        const earlyReport = reportChecks(site, screening, { result, base: result.base ?? base! });
        if (earlyReport !== null) options.onVerdict?.({ ...earlyReport, ranBase, evidence: null });
      };
    };
    const checked = await runChecksWithEvidence(site, taken, reproduction, onFinalCheck);
    const report =
      reportChecks(site, screening, checked) ?? throwUnjudged(checked, screening.report.notes);
    if (spending === undefined) return { ...report, ranBase };
    return await withReview(site, spending, {
      taken,
      base: checked.base,
      report: { ...report, ranBase },
    });
  } finally {
    await Promise.all([host?.close(), spending?.close()]);
  }
}

/**
 * A reviewer's spending is recorded in the repository's state directory, where the daily budget
 * counts it.
 */
async function openBudget(
  job: CheckJob,
  spec: Prepared['spec'],
): Promise<
  Pick<UnrecordedOptions, 'limits' | 'agents' | 'onUsage'> & {
    readonly spending?: StandaloneSpending;
  }
> {
  if (spec.reviewer === undefined) return { limits: spec.limits };
  const places = repositoryPlaces(spec.repository);
  const name = `review-${randomUUID().slice(0, 8)}`;
  createStateDirectory(places.home);
  const limits = await job.reserveBudget(name, spec);
  const spending = new StandaloneSpending(name, 'the review', spec.reviewer, limits, places);
  return { limits, agents: [spec.reviewer], onUsage: spending.onUsage, spending };
}

function verdictNeedsVerification(
  { spec }: CheckSite,
  job: CheckJob,
  { findings }: Screening,
): boolean {
  const requiresLabel = spec.evidence?.require !== undefined;
  const hasRefutableFinding = findings.review.some(({ kind }) => kind === 'incomplete');
  return requiresLabel || hasRefutableFinding || job.reproduction.length > 0;
}

function execWithReadAccess(io: Pick<ActivityIo, 'exec'>, directory: string): ActivityIo['exec'] {
  return (argv, { sandbox, ...options }) => {
    if (!sandbox) return io.exec(argv, options);
    const readable = [...(sandbox.readable ?? []), directory];
    return io.exec(argv, { ...options, sandbox: { ...sandbox, readable } });
  };
}

/**
 * The message is plain text. Without one, the task is not `given`, which turns off the rules that
 * compare a change with its task.
 */
function taskFromMessage(message: string): work.TaskSpec {
  const [title = '', ...text] = message.toWellFormed().split('\n');
  const unrestricted = { needs: [], claims: [], checks: [], agent: null, estimate: 0 };
  return {
    ...work.WITHOUT_GOAL,
    ...unrestricted,
    id: TASK,
    title,
    text: text.join('\n'),
    given: message !== '',
  };
}
