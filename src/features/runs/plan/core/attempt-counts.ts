/**
 * Counts the paid attempts that a task can take. Repeats after merge conflicts, and a reviewer's
 * work, are not included.
 */
import type { work } from '../../contracts/index.ts';
import { seniorFor } from './routing/eligibility.ts';

type Settings = Pick<work.RunSpec, 'limits' | 'routing' | 'evidence'> & {
  readonly agents: readonly work.AgentSpec[];
};

export interface AttemptCounts {
  /** The most attempts at a reproduction, with its correction, or 0 if the task gets none. */
  readonly reproductions: number;
  /** 1 if the senior agent may make a final attempt, and otherwise 0. */
  readonly escalations: number;
  /** The total if every attempt succeeds. */
  readonly least: number;
  /** The total if every attempt fails. */
  readonly most: number;
}

const REPRODUCTION_ATTEMPTS_MAX = 2;

export function attemptCounts(settings: Settings, task: work.TaskSpec): AttemptCounts {
  const { attemptsMax } = settings.limits;
  // The settings for evidence apply only to tasks that a person wrote.
  const { reproduce, candidates = 1 } = (task.given ? settings.evidence : undefined) ?? {};
  const reproductions =
    reproduce === undefined
      ? 0
      : Math.min(REPRODUCTION_ATTEMPTS_MAX, attemptsMax) + Number(reproduce.corrects === true);
  const escalations = seniorFor(settings, task) === undefined ? 0 : 1;
  const retries = attemptsMax - 1;
  const least = Math.min(1, reproductions) + candidates;
  return {
    reproductions,
    escalations,
    least,
    most: reproductions + candidates + retries + escalations,
  };
}
