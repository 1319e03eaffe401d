/** The label of a change and its unchecked lines, from the same records as a run's summary. */
import type { work } from '../../core/contracts/index.ts';
import { assessedEvidence, evidenceLabel, evidenceLines, uncheckedLines } from '../../features/run/verdict/evidence-display.ts';

export interface Labelled {
  /** Null if there is no change that has passed the checks. */
  readonly label: work.EvidenceLabel | null;
  readonly unchecked: string[];
}

/** Only a landed or held task has a label. Without an evidence record, as in a run of 0.3.0, it is at most `verified`. */
export function taskLabel({ state, evidence, verifiedBy = [], merge, verdicts }: work.TaskRecord): Labelled {
  if (state !== 'landed' && state !== 'held') return { label: null, unchecked: [] };
  const notRun = verdicts.filter(({ status }) => status === 'unavailable').map(({ check }) => `the check ${check} could not run`);
  return {
    label: evidence?.label ?? evidenceLabel(verifiedBy, undefined),
    unchecked: [...notRun, ...(merge === undefined ? uncheckedLines(evidence) : [])],
  };
}

/** The same for the task of a fleet, which is null while its ticket has not started. */
export function fleetTaskLabel(
  task: { readonly label: Labelled['label']; readonly evidence: work.Evidence | undefined } | null,
): Labelled {
  return task?.label == null ? { label: null, unchecked: [] } : { label: task.label, unchecked: uncheckedLines(task.evidence) };
}

export function attemptLabel(task: work.TaskRecord, attempt: work.AttemptRecord): work.EvidenceLabel | null {
  return attempt.outcome === task.state ? taskLabel(task).label : (attemptEvidence(task, attempt)?.label ?? null);
}

/** The measurements of one attempt, without how it compares with others. */
export function attemptEvidenceLines(task: work.TaskRecord, attempt: work.AttemptRecord): string[] {
  const evidence = attemptEvidence(task, attempt);
  if (evidence === undefined) return [];
  const { candidates: _candidates, ...own } = evidence;
  return evidenceLines(own, 'full');
}

/**
 * The task's evidence replaces that of its chosen attempt, which may have been gathered on an older commit. A change that was
 * rejected after its assessment has none.
 */
function attemptEvidence(task: work.TaskRecord, attempt: work.AttemptRecord): work.Evidence | undefined {
  if (attempt.outcome === task.state) return task.evidence;
  return attempt.outcome === 'refused' ? undefined : assessedEvidence(attempt);
}
