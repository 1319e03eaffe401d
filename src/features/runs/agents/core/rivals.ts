/**
 * Chooses the agent for a task's next attempt, and holds the rules for rivals. Rivals try one task
 * one after another, each from the same base commit. Together these attempts are a *round*.
 *
 * A goal's task asks to fix *findings*, which are problems that its probe reported. *Vetting*
 * (`vet`) runs the goal's judge and the affected tests on an attempt's change, and lists the
 * findings that the change *closes* (fixes). An attempt that passes vetting becomes a *candidate*.
 * The candidate that closes the most findings is queued for landing first.
 *
 * These functions keep no state.
 */
import type { work } from '../../contracts/index.ts';
import { isContender } from '../../core/records.ts';

type Agents = readonly work.AgentSpec[];

// Per round: a first attempt, and one retry with the reason for the rejection.
const RIVAL_FAILURES_MAX = 2;
const RECORDED_IN_FULL = 2; // how many attempts fit in a task's record with all their details
/**
 * How many characters of a task's record, which is limited to 256 KiB, may go to the lists of
 * closed findings.
 */
const CLOSED_CHARS = 96 * 1024;

/** The next attempt at a task. */
export interface AttemptChoice {
  readonly agent: string;
  /**
   * How far the task has escalated: 1 is a first attempt, 2 a retry by the same agent with its diff
   * and the error, and 3 a fresh start.
   */
  readonly tier: 1 | 2 | 3;
  /** The failed attempt whose edits it starts from, if any. */
  readonly again: work.AttemptRecord | null;
  /** Set if the attempt writes a reproduction. */
  readonly role?: 'reproduction';
  /** Set if the attempt is one of the task's candidates. */
  readonly round?: work.RivalRound;
}

/** Returns the task's rivals that are agents of this run, in the order that the task lists them. */
export function taskRivals(agents: Agents, { rivals }: work.TaskSpec): readonly string[] {
  // Fast path: this runs for every waiting task on every input.
  if (rivals.length === 0) return rivals;
  return [...new Set(rivals)].filter((name) => agents.some((agent) => agent.name === name));
}

/** Chooses the next attempt, or returns null if no agent of this run may do the task. */
export function chooseNextAttempt(agents: Agents, task: work.TaskRecord): AttemptChoice | null {
  const rivals = taskRivals(agents, task.spec);
  if (rivals.length > 0) {
    const round = currentRound(agents, task);
    const agent = round.left[0];
    if (agent === undefined) return null;
    const again = rivalAttempts(task, round, agent).findLast(hasFailed) ?? null;
    return { agent, tier: again === null ? 1 : 2, again };
  }

  // A retry starts from the last attempt's edits, unless `task.conflict` has those. An attempt that
  // was interrupted without any edits is skipped.
  const before =
    task.attempts.findLast(({ outcome, change }) => outcome !== 'interrupted' || change !== null) ??
    null;
  const tier = escalationTier(task.failures, before);
  const again = tier === 2 && before?.outcome !== 'conflict' ? before : null;

  // An agent with `only` set is limited to that goal's tasks, where it is one of the rivals.
  const generalAgents = agents.filter(({ only }) => only === null);
  const isGeneral = (agent: string): boolean => generalAgents.some(({ name }) => name === agent);
  const { agent } = task.spec;
  if (agent !== null) return isGeneral(agent) ? { agent, tier, again } : null;
  if (again !== null && isGeneral(again.agent)) return { agent: again.agent, tier, again };

  // Assign agents round-robin, and move to the next agent for a fresh start.
  const turn = tier === 3 ? task.order + 1 : task.order;
  const name = generalAgents[turn % generalAgents.length]?.name;
  return name === undefined ? null : { agent: name, tier, again };
}

function escalationTier(
  failures: number,
  before: work.AttemptRecord | null,
): AttemptChoice['tier'] {
  // A change that was sent back has failed no check, so it is worth continuing however often that
  // has happened.
  if (failures === 1 || before?.outcome === 'sent-back') return 2;
  return failures === 0 ? 1 : 3;
}

/**
 * Returns the task's current round, or a new round. `left` lists the rivals that still have a turn.
 * The round consists of the attempts with a number above `since`.
 */
export function currentRound(agents: Agents, task: work.TaskRecord): work.RivalRound {
  return task.round ?? { base: null, left: taskRivals(agents, task.spec), since: task.fence };
}

/** Returns the candidate that closes the most findings, or the earliest one on a tie. */
export function bestCandidate({ attempts }: work.TaskRecord): work.AttemptRecord | null {
  let best: work.AttemptRecord | null = null;
  for (const attempt of attempts) {
    if (attempt.outcome !== 'candidate') continue;
    if (best === null || closedFindingCount(attempt) > closedFindingCount(best)) best = attempt;
  }
  return best;
}

/**
 * Returns the rivals that get another turn: those that failed and have a retry left, and those
 * whose change hit a merge conflict.
 */
export function rivalsToRetry(
  agents: Agents,
  task: work.TaskRecord,
  attemptsMax: number,
): readonly string[] {
  const round = currentRound(agents, task);
  return taskRivals(agents, task.spec).filter((name) => {
    const attemptsOfRival = rivalAttempts(task, round, name);
    const last = attemptsOfRival.at(-1);
    if (last?.outcome === 'conflict') return true;
    if (last === undefined || !hasFailed(last)) return false;
    return attemptsOfRival.filter(hasFailed).length < Math.min(RIVAL_FAILURES_MAX, attemptsMax);
  });
}

/** Returns the highest number of failures of any one rival in the current round. */
export function maxRivalFailures(agents: Agents, task: work.TaskRecord): number {
  const round = currentRound(agents, task);
  const failureCounts = taskRivals(agents, task.spec).map(
    (name) => rivalAttempts(task, round, name).filter(hasFailed).length,
  );
  return Math.max(0, ...failureCounts);
}

/**
 * Creates a further task for the findings that other candidates closed but the winner did not.
 * Those candidates' agents are its rivals. It starts after the winner's change is ready, and its
 * id has a numeric suffix, such as `lint.2` after `lint`. Returns null if there are no such
 * findings.
 */
export function followUp(
  task: work.TaskRecord,
  winner: work.AttemptRecord,
  isIdTaken: (id: string) => boolean,
): work.TaskSpec | null {
  const closedByWinner = new Set(winner.vet?.closed);
  const rivals = task.attempts
    .filter(
      ({ outcome, fence: attemptNumber, assessment }) =>
        outcome === 'candidate' && assessment === undefined && attemptNumber !== winner.fence,
    )
    .filter(({ vet }) => vet!.closed.some((item) => !closedByWinner.has(item)))
    .map(({ agent }) => agent);
  if (rivals.length === 0) return null;

  const { spec } = task;
  const [, root, suffix] = /^(.*?)(?:\.(\d{1,4}))?$/s.exec(spec.id)!;
  let number = Number(suffix ?? 1) + 1;
  while (isIdTaken(`${root}.${number}`)) number += 1;

  // `given: false`: no person requested this task, so it does not determine the run's exit code.
  return {
    ...spec,
    id: `${root}.${number}`,
    needs: [spec.id],
    rivals: [...new Set(rivals)],
    agent: null,
    given: false,
  };
}

/**
 * Returns the task's attempts with the details of older ones removed, to keep the record small. The
 * latest attempts and each rival's newest one are kept whole.
 */
export function compactAttempts(task: work.TaskRecord): work.AttemptRecord[] {
  const { attempts } = task;
  const newest = new Map(attempts.map(({ agent }, i) => [agent, i]));
  // Keep the failure texts of the last attempts that were not interrupted, because the next
  // attempt is shown them. Interrupted attempts have no such text, so they are not counted.
  const uninterrupted = attempts.flatMap(({ outcome }, i) =>
    outcome === 'interrupted' ? [] : [i],
  );
  const keepFailuresFrom = uninterrupted.at(-RECORDED_IN_FULL) ?? 0;

  return attempts.map((attempt, i) => {
    const isRecent = i >= attempts.length - RECORDED_IN_FULL;
    const isNewestOfRival = task.spec.rivals.length > 0 && newest.get(attempt.agent) === i;
    if (isRecent || isNewestOfRival) return attempt;
    if (isContender(attempt) || attempt.lane !== undefined) return attempt;

    const compacted = {
      ...attempt,
      failure: i >= keepFailuresFrom ? attempt.failure : '',
      files: [],
      violations: attempt.violations.slice(0, 3),
    };
    if (attempt.outcome === 'candidate') return compacted;
    const vet = attempt.vet === null ? null : { ...attempt.vet, closed: [], failure: '' };
    return { ...compacted, vet, review: [], said: '' };
  });
}

/**
 * Scales a size limit for one attempt's details, so that all rivals fit in the task's record. It is
 * `max` for up to `RECORDED_IN_FULL` rivals, and proportionally less for more.
 */
export function attemptShare(task: work.TaskSpec, max: number): number {
  return Math.ceil((max * RECORDED_IN_FULL) / Math.max(RECORDED_IN_FULL, task.rivals.length));
}

/**
 * Trims a vetting result for the record. Closed findings that do not fit are counted in `more`, and
 * the failure text is dropped because the attempt stores it.
 */
export function trimVetResult(task: work.TaskSpec, vet: work.VetResult): work.VetResult {
  const closed: string[] = [];
  let left = attemptShare(task, CLOSED_CHARS / RECORDED_IN_FULL);
  for (const item of vet.closed) {
    left -= item.length + 4;
    if (left < 0) break;
    closed.push(item);
  }
  const violations = vet.violations.slice(0, 3);
  return {
    ...vet,
    closed,
    more: vet.more + vet.closed.length - closed.length,
    violations,
    failure: '',
  };
}

/** Returns the number of findings that an attempt closes. */
export function closedFindingCount({ vet }: work.AttemptRecord): number {
  return vet === null ? 0 : vet.closed.length + vet.more;
}

function rivalAttempts(
  task: work.TaskRecord,
  { since }: work.RivalRound,
  name: string,
): work.AttemptRecord[] {
  return task.attempts.filter(
    ({ agent, fence: attemptNumber }) => agent === name && attemptNumber > since,
  );
}

function hasFailed({ outcome }: work.AttemptRecord): boolean {
  return outcome === 'refused' || outcome === 'agent-failed';
}
