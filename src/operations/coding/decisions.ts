/**
 * Gives a new run of a coding task the decision records of the task's earlier runs, and of the
 * tasks that it needs.
 */
import type { work } from '../../features/runs/contracts/index.ts';
import { READY } from '../../features/runs/contracts/stored-names.ts';
import {
  findInBase,
  inheritedResults,
  readyDecisions,
  readReadyDecisions,
} from '../../features/runs/history/earlier-work/decisions.ts';
import { earlierField, type RunView } from '../../features/runs/index.ts';
import { direct } from '../../runtime/embedded/index.ts';
import type { Runs } from '../repo/index.ts';
import type { CodingRequest } from './contract.ts';
import { type Decided, joinDecided, type TaskState } from './task-state.ts';
import type { Workplace } from './workplace.ts';

interface Call {
  readonly workplace: Workplace;
  readonly request: Pick<CodingRequest, 'neededDecisions'>;
  readonly runs: Runs;
  readonly signal: AbortSignal;
}

/** Returns what the agents of a run have decided, or undefined if they have stated nothing. */
export function collectDecided(view: RunView): Decided | undefined {
  const unfinished = view.tasks.filter(
    ({ state, merge }) => state !== READY && merge === undefined,
  );
  const { earlier } = earlierField(unfinished.flatMap(({ attempts }) => attempts));
  const ready = readyDecisions(view);
  if (ready.length === 0 && earlier === undefined) return undefined;
  return joinDecided(undefined, {
    landed: ready,
    landedOmitted: 0,
    earlier: earlier ?? { attempts: [], omitted: 0 },
  });
}

/**
 * Returns what a run that starts from `base` inherits, or undefined. The task's own work that
 * `base` lacks is not ready.
 */
export async function findInherited(
  call: Call,
  state: TaskState,
  base: string,
): Promise<work.Inherited | undefined> {
  const { places, name } = call.workplace;
  const needs = state.call?.terms.needs ?? [];
  const {
    landed: ready = [],
    landedOmitted: readyOmitted = 0,
    earlier,
  } = state.earlierDecided ?? {};
  const local = (needs.length === 0 ? [] : await readReadyDecisions(places)).filter(
    ({ caller }) => caller?.agent === name && needs.includes(caller.task),
  );
  const distinct = new Map(
    [...(call.request.neededDecisions ?? []), ...local].map((one) => [one.result.commit, one]),
  );
  const needed = [...distinct.values()].toSorted((a, b) => a.since - b.since);
  const present = await findInBase(
    { exec: direct, signal: call.signal },
    call.runs.repository,
    base,
    [...needed, ...ready],
  );

  const why = 'its commit is no longer in the branch';
  const lost = ready
    .filter((one) => !present.includes(one))
    .map(({ attempt, agent, result }) => ({
      attempt,
      agent,
      landed: false as const,
      why,
      decisionRecord: result.decisionRecord!,
    }));

  const attempts = [...lost, ...(earlier?.attempts ?? [])];
  if (present.length + attempts.length === 0) return undefined;
  return {
    ...inheritedResults(present, readyOmitted),
    ...(attempts.length > 0 && { earlier: { attempts, omitted: earlier?.omitted ?? 0 } }),
  };
}
