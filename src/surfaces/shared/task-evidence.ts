/** The label of a change and its unchecked lines, from the same records as a run's summary. */
import type { work } from '../../features/runs/contracts/index.ts';
import {
  assessedEvidence,
  evidenceLines,
  type Labelled,
  taskLabel,
  uncheckedLines,
} from '../../features/runs/verdict/evidence-display.ts';

export { type Labelled, taskLabel };

/** The label of the task of a fleet, which is null while its ticket has not started. */
export function fleetTaskLabel(
  task: { readonly label: Labelled['label']; readonly evidence: work.Evidence | undefined } | null,
): Labelled {
  return task?.label == null
    ? { label: null, unchecked: [] }
    : { label: task.label, unchecked: uncheckedLines(task.evidence) };
}

export function attemptLabel(
  task: work.TaskRecord,
  attempt: work.AttemptRecord,
): work.EvidenceLabel | null {
  return attempt.outcome === task.state
    ? taskLabel(task).label
    : (attemptEvidence(task, attempt)?.label ?? null);
}

/** The measurements of one attempt, without how it compares with others. */
export function attemptEvidenceLines(task: work.TaskRecord, attempt: work.AttemptRecord): string[] {
  const evidence = attemptEvidence(task, attempt);
  if (evidence === undefined) return [];
  const { candidates: _candidates, ...own } = evidence;
  return evidenceLines(own, 'full');
}

/**
 * The task's evidence replaces that of its chosen attempt, which may have been gathered on an older
 * commit. A change that was rejected after its assessment has none.
 */
export function attemptEvidence(
  task: work.TaskRecord,
  attempt: work.AttemptRecord,
): work.Evidence | undefined {
  if (attempt.outcome === task.state) return task.evidence;
  return attempt.outcome === 'refused' ? undefined : assessedEvidence(attempt);
}
