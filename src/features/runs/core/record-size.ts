/**
 * Keeps a task's record within the size that a host can store. Fields that decide whether a change
 * lands are never dropped.
 */
import type { work } from '../contracts/index.ts';
import { READY } from '../contracts/stored-names.ts';
import { truncate } from '../../../core/kernel/truncate.ts';
import { isContender } from './records.ts';

/**
 * The most attempts per task. The ledger refers to every attempt, so none can be removed, and each
 * needs about 450 characters.
 */
export const ATTEMPTS_MAX = 250;
const RECORD_CHARS_MAX = 256 * 1024;
// Enough for the run's checks and the task's own; checks of ready tasks come last and may be
// dropped.
const VERDICTS_MAX = 300;

/**
 * Drops details, the least useful first, until the record fits. The journal still has all of them.
 */
export function fitTaskRecord<T extends work.TaskRecord>(task: T): T {
  let record = task;
  for (const shorten of [withBriefHistory, withBriefFindings]) {
    if (JSON.stringify(record).length <= RECORD_CHARS_MAX) break;
    record = shorten(record);
  }
  return record;
}

/**
 * Shortens past attempts. These are kept whole: the current and the early attempts, the one in the
 * landing queue, and rivals' changes that may still land (`candidate`).
 */
function withBriefHistory<T extends work.TaskRecord>(task: T): T {
  const attempts = task.attempts.map((attempt): work.AttemptRecord => {
    const { fence: attemptNumber, outcome, vet, approval } = attempt;
    const isInProgress = attempt === task.attempts.at(-1) || attempt.lane !== undefined;
    const mayLand =
      attemptNumber === task.landing?.fence || outcome === 'candidate' || isContender(attempt);
    if (isInProgress || mayLand) return attempt;

    const {
      review: _review,
      flagged: _flagged,
      leftOut: _leftOut,
      said: _said,
      explanation: _explanation,
      accounted: _accounted,
      decisionRecord,
      baseline: _baseline,
      budget: _budget,
      verdicts: _verdicts,
      route: _route,
      assessment: _assessment,
      reviewWithTests: _reviewWithTests,
      reviewerTrial: _reviewerTrial,
      ...rest
    } = attempt;
    return {
      ...rest,
      failure: truncate(attempt.failure, 8192, ''),
      ...(outcome === READY && decisionRecord !== undefined ? { decisionRecord } : {}),
      files: [],
      violations: shortenViolations(attempt.violations, 1, 80),
      vet: vet === null || vet.violations.length > 0 ? null : { ...vet, closed: [] },
      ...(approval === undefined ? {} : { approval: { by: approval.by, reasons: [] } }),
    };
  });
  return { ...task, attempts };
}

/**
 * The last resort: shortens the file lists, violations and verdicts of all attempts, and of the
 * task itself.
 */
function withBriefFindings<T extends work.TaskRecord>(task: T): T {
  const { attempts, landing, verdicts } = task;
  return {
    ...task,
    attempts: attempts.map(({ verdicts: _verdicts, ...attempt }) => ({
      ...attempt,
      files: [],
      violations: shortenViolations(attempt.violations, 5, 500),
      ...(attempt.assessment === undefined
        ? {}
        : { assessment: briefAssessment(attempt.assessment) }),
    })),
    ...withoutFileList(task),
    landing: landing && {
      ...landing,
      ...withoutFileList(landing),
      violations: shortenViolations(landing.violations, 5, 500),
    },
    verdicts: verdicts.slice(0, VERDICTS_MAX).map((verdict) => ({
      ...verdict,
      cause: truncate(verdict.cause, 80, ''),
      ...(verdict.notCompared && { notCompared: truncate(verdict.notCompared, 80, '') }),
      ...(verdict.skipNote && { skipNote: truncate(verdict.skipNote, 80, '') }),
    })),
  };
}

function withoutFileList({
  content,
}: Pick<work.TaskRecord, 'content'>): Pick<work.TaskRecord, 'content'> {
  return content === undefined ? {} : { content: { ...content, files: [] } };
}

type Assessment = NonNullable<work.AttemptRecord['assessment']>;

function briefAssessment({ verdicts: _verdicts, measured, ...rest }: Assessment): Assessment {
  return measured === undefined ? rest : { ...rest, measured: withoutPlaces(measured) };
}

/** Keeps the counts, which decide the label and the ranking. */
function withoutPlaces({ lines, hunks, mutants, ...rest }: work.Measurements): work.Measurements {
  return {
    ...rest,
    ...(lines === undefined ? {} : { lines: { ...lines, notRun: lines.notRun.slice(0, 1) } }),
    ...(hunks === undefined ? {} : { hunks: { ...hunks, survivors: hunks.survivors.slice(0, 1) } }),
    ...(mutants === undefined
      ? {}
      : { mutants: { ...mutants, survivors: mutants.survivors.slice(0, 1) } }),
  };
}

function shortenViolations(
  violations: readonly work.Violation[],
  count: number,
  length: number,
): work.Violation[] {
  return violations
    .slice(0, count)
    .map((violation) => ({ ...violation, detail: truncate(violation.detail, length, '') }));
}
