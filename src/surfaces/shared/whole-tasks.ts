/** Turns the tasks of a JSON summary, which lists each follow-up, into those that people see. */
import { mergeLeftOut } from '../../features/runs/contracts/left-out.ts';
import { currentRound, lastCommittedRound } from '../../features/runs/task-rounds.ts';
import type { RunSummary } from './schema.ts';
import { READY } from '../../features/runs/contracts/stored-names.ts';

type Task = RunSummary['tasks'][number];

/**
 * The current round under the task's own id and title, with the attempts, the change and the notes
 * of all rounds.
 */
export function wholeTaskDocument(rounds: readonly Task[]): Task {
  const { id, title, needs, given } = rounds[0]!;
  const current = currentRound(rounds);
  const { content, cumulative } = current;
  const leftOut = mergeLeftOut(
    rounds.map((round) => round.leftOut),
    (cumulative ?? content)?.files ?? [],
  );
  const { leftOut: _own, ...fields } = current;
  return {
    ...fields,
    id,
    title,
    needs,
    given,
    attempts: rounds.flatMap(({ attempts }) => attempts),
    flagged: rounds.flatMap(({ flagged = [] }) => flagged),
    flaky: rounds.flatMap(({ flaky = [] }) => flaky),
    combined: [...new Set(rounds.flatMap(({ combined = [] }) => combined))],
    ...(leftOut && { leftOut }),
    ...(content && { content: { ...content, ...cumulative } }),
  };
}

export function wholeTaskDocuments(tasks: readonly Task[]): Task[] {
  return groupDocuments(tasks).map(wholeTaskDocument);
}

/** The finished tasks whose last commit is among `delivered`, which has the ids of rounds. */
export function deliveredTasks(
  tasks: readonly Task[],
  delivered: ReadonlySet<string>,
): Set<string> {
  const finished = groupDocuments(tasks).filter((rounds) => currentRound(rounds).state === READY);
  return new Set(
    finished.flatMap((rounds) =>
      delivered.has(lastCommittedRound(rounds).id) ? rounds[0]!.id : [],
    ),
  );
}

function groupDocuments(tasks: readonly Task[]): Task[][] {
  return [...Map.groupBy(tasks, ({ id, follows }) => follows ?? id).values()];
}
