/**
 * Tells the history of a task for `skein explain`: a few lines for each attempt, and what people
 * decided in between.
 */
import type { work } from '../../../features/runs/contracts/index.ts';
import { READY } from '../../../features/runs/contracts/stored-names.ts';
import { formatDuration } from '../../../core/kernel/duration.ts';
import { completionText, labelText } from '../../../features/runs/contracts/completion.ts';
import { taskDetailText, violationText } from '../../../core/structures/plain-names.ts';
import { decisionLines } from '../../../features/runs/agents/context/run-context.ts';
import type { ExplanationLine } from '../../../platform/index.ts';
import { attemptName, byNumber } from '../../shared/attempt-text.ts';
import { hasCheckPassed, outcomeText, stateText } from '../../shared/summary-text.ts';
import { costAmount } from '../../shared/terminal.ts';
import { combinedNotes, conflictText } from '../../shared/change-notes.ts';

const FILES_MAX = 5;
const VIOLATIONS_MAX = 5;
const SAID_CHARS_MAX = 300;

/** One event, with the lines that are indented below it. */
export interface Passage {
  readonly at: number;
  readonly text: string;
  readonly details?: readonly string[];
}

export function taskStory(
  run: string,
  task: work.TaskRecord,
  lines: readonly ExplanationLine[],
): Passage[] {
  const told = lines.flatMap(({ at, plain, attempt }) =>
    plain === undefined ? [] : [{ at, text: plain, attempt }],
  );
  const attempts = byNumber(task.attempts).map((attempt): Passage => {
    const decisions = told.filter((one) => one.attempt === attempt.fence).map(({ text }) => text);
    // The ledger's line says that the change was sent back, and why.
    const isTold =
      attempt.outcome === 'sent-back' && decisions.some((text) => text.startsWith('sent back'));
    return {
      at: attempt.startedAt,
      text: attemptHeading(attempt, task),
      details: [
        ...workDone(attempt),
        ...decisions,
        ...(isTold ? [] : attemptResult(attempt, task)),
      ],
    };
  });
  const others = told.filter(
    ({ attempt }) => !task.attempts.some(({ fence: attemptNumber }) => attemptNumber === attempt),
  );
  const passages = [...others, ...attempts].toSorted((a, b) => a.at - b.at);
  // A reply can follow the commit, and begins the next round.
  const committedAt = task.attempts.findLast(({ outcome }) => outcome === READY)?.endedAt;
  const at = committedAt ?? Math.max(lines.at(-1)!.at, passages.at(-1)?.at ?? 0);
  return [
    ...passages,
    { at, text: taskResult(run, task), details: combinedNotes(task.combined) },
  ].toSorted((a, b) => a.at - b.at);
}

function attemptHeading(attempt: work.AttemptRecord, task: work.TaskRecord): string {
  const { agent, editedBy, automatic, machine, durationMs, cost } = attempt;
  return [
    `${attemptName(attempt, task.attempts)} by ${editedBy ?? (automatic === true ? 'git' : agent)}`,
    ...(machine === undefined ? [] : [`on ${machine}`]),
    ...(durationMs === null || durationMs === 0 ? [] : [formatDuration(durationMs)]),
    ...(cost === null ? [] : [costAmount(cost, attempt)]),
  ].join(', ');
}

function workDone({ files, filesTotal, said = '', decisionRecord }: work.AttemptRecord): string[] {
  const names = files
    .slice(0, FILES_MAX)
    .map(({ path, added, removed }) => `${path} (+${added} -${removed})`);
  const more = filesTotal > names.length ? ` and ${filesTotal - names.length} more` : '';
  const message = said.trim();
  const excerpt =
    message.length > SAID_CHARS_MAX
      ? `${message.slice(0, SAID_CHARS_MAX).toWellFormed()}... (skein logs has the rest)`
      : message;
  return [
    ...(names.length === 0 ? [] : [`changed ${names.join(', ')}${more}`]),
    ...(excerpt === '' ? [] : [`said: ${excerpt}`]),
    ...(decisionRecord === undefined || decisionRecord.status === 'none'
      ? []
      : decisionLines(decisionRecord)),
  ];
}

function attemptResult(attempt: work.AttemptRecord, task: work.TaskRecord): string[] {
  const { outcome, role, violations, failure } = attempt;
  const result = outcomeText(outcome, role);
  if (outcome === READY) {
    const passed = task.verdicts.filter(hasCheckPassed).map(({ check }) => check);
    return passed.length === 0 ? [] : [`passed ${passed.join(', ')}`];
  }
  // The ledger's lines already have the question, and the reasons for the review.
  if (outcome === 'held' || outcome === 'asked') return [];
  if (outcome === 'conflict') return [conflictText(attempt)];
  if (outcome === 'outscored') return ['another candidate was chosen'];
  if (violations.length === 0) {
    return [
      outcome === 'agent-failed' && failure !== ''
        ? `${result}: ${failure.split('\n')[0]}`
        : result,
    ];
  }
  const more =
    violations.length > VIOLATIONS_MAX
      ? [`and for ${violations.length - VIOLATIONS_MAX} more reasons`]
      : [];
  return [
    ...violations
      .slice(0, VIOLATIONS_MAX)
      .map((violation) => `${result}, ${violationText(violation)}`),
    ...more,
  ];
}

function taskResult(run: string, task: work.TaskRecord): string {
  const { state, detail, commit, verdicts, verifiedBy = [], newTests, evidence } = task;
  if (state !== READY) {
    return detail === '' ? stateText(task) : `${stateText(task)}: ${taskDetailText(detail)}`;
  }
  return `committed to skein/${run} as ${(commit ?? '').slice(0, 9)}: ${labelText(completionText(verdicts, verifiedBy, newTests, evidence), evidence)}`;
}
