/** Describes a task of a run for the API: one of its rounds, or all of them as one task. */
import { taskDetailText } from '../../../../core/structures/plain-names.ts';
import { estimateFlag } from '../../../../core/kernel/cost-estimate.ts';
import { progressOf, runningUsage } from '../../../../features/runs/projection.ts';
import type { Static } from 'typebox';
import type { work } from '../../../../features/runs/contracts/index.ts';
import { READY } from '../../../../features/runs/contracts/stored-names.ts';
import { requirementsTestedText } from '../../../../features/runs/contracts/completion.ts';
import {
  listedRequirements,
  objectionSections,
} from '../../../../features/runs/verdict/evidence-display.ts';
import { reproductionPatch } from '../../../../features/runs/history/reproduction-patch.ts';
import type { RunView } from '../../../../features/runs/index.ts';
import { decisionLines } from '../../../../features/runs/agents/context/run-context.ts';
import { taskDocument, verdictDocument } from '../../../shared/summary.ts';
import { iso } from '../../../shared/iso-time.ts';
import { attemptRole } from '../../../shared/attempt-text.ts';
import {
  attemptEvidence,
  attemptEvidenceLines,
  attemptLabel,
  taskLabel,
} from '../../../shared/task-evidence.ts';
import { attemptMarks } from '../../../shared/diff-marks.ts';
import { changeNotes, conflictText, PENDING_TESTS_NOTE } from '../../../shared/change-notes.ts';
import {
  isHeldForReproduction,
  readyStatusText,
  type Task as TaskSummary,
  taskEvidenceLines,
} from '../../../shared/summary-text.ts';
import type { ApiContext } from '../../context.ts';
import { findOwningFleetTask } from '../fleets/fleet-tasks-data.ts';
import { describeCandidates } from './runs-candidates.ts';
import { findTask, displayedTaskState } from './runs-data.ts';
import { readPlaces, type RunPlaces } from './runs-places.ts';
import type { Task, TaskRow } from './runs-schemas.ts';
import {
  currentRound,
  lastCommittedRound,
  roundsOf,
  wholeTask,
} from '../../../../features/runs/task-rounds.ts';
import { wholeTaskDocument } from '../../../shared/whole-tasks.ts';
import { taskConversation } from '../../../shared/task-conversation.ts';
import { changeParts } from '../../../../features/runs/history/task-change.ts';

/**
 * If `isGrouped`, any round's id gives the current round, with the task's own title and the
 * attempts of all rounds.
 */
export async function describeTask(
  context: ApiContext,
  params: { readonly run: string; readonly task: string },
  isGrouped: boolean,
) {
  const { task: named, live, view, fleet: runs } = await findTask(context, params);
  const all = roundsOf(view.tasks, named);
  const rounds = isGrouped ? all : [named];
  const task = currentRound(rounds);
  const { spec } = rounds[0]!;
  const summary = wholeTaskDocument(rounds.map((round) => taskDocument(params.run, round)));
  const latest = all.findLast(({ merge }) => merge === undefined) ?? task;
  const reproduced =
    rounds.findLast(({ attempts }) => attempts.some(({ outcome }) => outcome === 'reproduced')) ??
    task;
  const places = await readPlaces(context, params.run);
  const last = task.attempts.at(-1);
  const unmarked = last === undefined ? [] : attemptMarks(view.tasks, task, last).unmarked;
  return {
    ...taskRow(wholeTask(rounds), places, isGrouped),
    id: task.spec.id,
    rounds: all.map((round) => round.spec.id),
    live,
    hasReviewer: view.run.spec.reviewer !== undefined,
    text: spec.text,
    files: spec.claims,
    needsReview: task.needsReview ?? [],
    standing:
      task.state === 'held' ? requirementsTestedText(task.evidence) : readyStatusText(summary),
    evidence: taskEvidenceLines(summary, 'full'),
    objection: objectionSections(summary.evidence?.reviewer),
    reproduction: await readReproduction(runs.repository, params.run, reproduced, summary),
    notes: [
      ...changeNotes(summary),
      ...(changeParts([task])[0]?.pending === undefined ? [] : [PENDING_TESTS_NOTE]),
      ...unmarked.map(
        (path) => `the diff of ${path} has no marks, because another task changed it meanwhile`,
      ),
    ],
    requirements: listedRequirements(summary.evidence?.reproduction?.requirements ?? []).map(
      ({ text, status, tests, why = '' }) => ({ text, status, tests, why }),
    ),
    candidates: describeCandidates(rounds[0]!),
    fleetTask: await findOwningFleetTask(context, params.run),
    followUp: latest === named ? null : latest.spec.id,
    pullRequest: places.pullRequestOf(lastCommittedRound(rounds).spec.id, task.follows),
    addedBy: task.addedBy ?? null,
    cancelledBy: task.cancelledBy ?? null,
    messages: summary.messages ?? [],
    conversation: taskConversation(rounds).map(({ images, ...entry }) => ({
      ...entry,
      at: iso(entry.at),
      ...(images && { images: images.map(({ name }) => name) }),
    })),
    images: (view.run.spec.images ?? []).map(({ name }) => name),
    next: summary.next ?? '',
    attempts: rounds.flatMap((round) => describeAttempts(view, round, live)),
  };
}

export function taskRow(
  task: work.TaskRecord,
  places: RunPlaces,
  isGrouped = false,
): Static<typeof TaskRow> {
  const { id, title, needs } = task.spec;
  const row = {
    id,
    title,
    state: displayedTaskState(task),
    detail: taskDetailText(task.detail),
    needs,
    attempts: task.attempts.length,
    isDismissed: places.dismissed.has(id),
  };
  return {
    ...row,
    ...taskLabel(task),
    place: places.placeOf(isGrouped ? places.lastCommitted(id) : id),
  };
}

function describeAttempts(view: RunView, task: work.TaskRecord, live: boolean) {
  const summary = taskDocument(view.run.spec.run, task);
  return summary.attempts.map(
    ({
      fence: attemptNumber,
      agent,
      outcome,
      startedAt,
      durationMs,
      cost,
      change,
      filesTotal,
      violations,
      ...rest
    }) => {
      // The verdicts of a held or ready attempt are stored with the task, and those of other
      // attempts with the attempt. `said` is the agent's last message.
      const record = task.attempts.find((each) => each.fence === attemptNumber)!;
      const progress = progressOf(task, attemptNumber);
      const assessed = outcome === 'refused' ? undefined : record.assessment?.verdicts;
      const {
        failure,
        said = '',
        verdicts = outcome === 'held' ? task.verdicts : (assessed ?? []),
      } = record;
      const checkResults = {
        violations,
        failure,
        verdicts: (outcome === READY ? task.verdicts : verdicts).map(verdictDocument),
      };
      const displayedOutcome = outcome === 'running' && !live ? 'interrupted' : outcome;
      return {
        attempt: attemptNumber,
        task: task.spec.id,
        conflict: outcome === 'conflict' ? conflictText(record) : '',
        agent,
        outcome: displayedOutcome,
        role: attemptRole(record, task.attempts, view.run.spec.evidence?.candidates),
        label: attemptLabel(task, record),
        evidence: attemptEvidenceLines(task, record),
        pictures: changedPictures(attemptEvidence(task, record)?.pictures),
        startedAt,
        durationMs,
        cost: (progress?.state === 'working' ? runningUsage(view, progress)?.cost : null) ?? cost,
        ...estimateFlag([rest]),
        change,
        filesTotal:
          outcome === task.state ? (summary.content?.filesTotal ?? filesTotal) : filesTotal,
        said: record.explanation ?? said,
        decisions: decisionLines(rest.decisionRecord),
        ...checkResults,
      };
    },
  );
}

function changedPictures(pictures: work.Pictures | undefined): number | null {
  return pictures === undefined || pictures.changed + pictures.unchanged + pictures.leftOut === 0
    ? null
    : pictures.changed;
}

async function readReproduction(
  repository: string,
  run: string,
  task: work.TaskRecord,
  summary: TaskSummary,
): Promise<Static<typeof Task>['reproduction']> {
  const found = await reproductionPatch(repository, run, task);
  if (found === null) return null;
  return {
    author: task.reproduction?.author ?? '',
    ...('patch' in found
      ? { tests: found.patch, omitted: null }
      : { tests: '', omitted: found.omitted }),
    failure:
      isHeldForReproduction(summary) && summary.evidence?.reproduction?.status === 'fails'
        ? summary.evidence.reproduction.detail
        : '',
  };
}
