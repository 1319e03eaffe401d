/**
 * Decides which attempts a task gets besides its ordinary ones, if the run's evidence settings ask
 * for any: first a reproduction, then a round of candidates, a revision of the reproduction after a
 * reply, and one correction of each version. Candidates take turns from the same base commit, like
 * the rivals of a goal (rivals.ts), but their agents may start early (core/lanes.ts).
 */
import type { work } from '../../contracts/index.ts';
import { earlyAttempts } from '../../core/lanes.ts';
import { authorsTurn, committedReproduction } from './revisions.ts';
import { type AttemptChoice, chooseNextAttempt } from './rivals.ts';

/** A first try, and a second with the reason why the first was not usable. */
const REPRODUCTION_TRIES_MAX = 2;
/**
 * An early attempt that is interrupted starts early once more. After that it waits for its turn.
 */
const EARLY_STARTS_MAX = 2;

type Agents = readonly work.AgentSpec[];

/**
 * Whether the task's changes get the full checks and their evidence before they are queued for
 * landing.
 */
export function isAssessed(
  { spec: { evidence } }: work.RunRecord,
  { spec, merge }: work.TaskRecord,
): boolean {
  const isAsked = (evidence?.reproduce ?? evidence?.candidates ?? evidence?.require) !== undefined;
  return (
    isAsked &&
    spec.given &&
    merge === undefined &&
    spec.rivals.length === 0 &&
    spec.judge.length === 0
  );
}

/**
 * Returns the task's next reproduction or candidate attempt, or null if an ordinary one is due.
 * `agents` may do the task.
 */
export function evidenceTurn(
  run: work.RunRecord,
  agents: Agents,
  task: work.TaskRecord,
): AttemptChoice | null {
  if (isBackWithAuthor(task) && task.edit == null) {
    return { agent: authorName(run, task), tier: 2, again: null, role: 'reproduction' };
  }
  if (!takesTurns(run, task)) return null;

  const ordinary = chooseNextAttempt(agents, task);
  if (task.round != null) {
    // If the agent whose turn it is has been halted, another takes the turn.
    const due = task.round.left[0]!;
    const agent = agents.some(({ name }) => name === due) ? due : (ordinary?.agent ?? due);
    return { agent, tier: 1, again: null, round: task.round };
  }
  if (ordinary === null || hasStartedChange(task)) return null;

  const { reproduce, candidates } = run.spec.evidence!;
  if (reproduce !== undefined && task.reproduction === undefined) {
    const agent = reproduce.agent ?? task.attempts.at(-1)?.agent ?? ordinary.agent;
    const tier = failedReproductions(task) === 0 ? 1 : 2;
    return { agent, tier, again: null, role: 'reproduction' };
  }

  if (candidates === undefined) return null;
  const round = newRound(run, agents, task);
  return { agent: round.left[0]!, tier: 1, again: null, round };
}

/**
 * Returns how many more attempts could run beside the one that the task is following, or is about
 * to start.
 */
export function earlyTurnCount(run: work.RunRecord, task: work.TaskRecord): number {
  if (!takesTurns(run, task) || task.hasNewReply === true || task.cancelledBy !== undefined) {
    return 0;
  }
  if (task.round == null && hasStartedChange(task)) return 0;

  const { reproduce, candidates = 1 } = run.spec.evidence!;
  const earlyStarts = task.attempts.filter(({ isEarly }) => isEarly === true).length;
  if (earlyStarts >= EARLY_STARTS_MAX * candidates) return 0;

  const isReproducing = reproduce !== undefined && task.reproduction === undefined;
  const turnsLeft = task.round?.left.length ?? candidates;
  // The attempt that the task follows takes one of the turns, unless it writes the reproduction.
  const otherTurns = isReproducing ? turnsLeft : turnsLeft - 1;
  return Math.max(0, otherTurns - earlyAttempts(task).length);
}

/**
 * Returns the agent of the first candidate that has not started, or undefined if the run has no
 * candidates.
 */
export function nextCandidateAgent(
  run: work.RunRecord,
  agents: Agents,
  task: work.TaskRecord,
): string | undefined {
  if (run.spec.evidence?.candidates === undefined) return undefined;
  let turns: readonly string[] = task.round?.left.slice(1) ?? newRound(run, agents, task).left;
  for (const { agent } of earlyAttempts(task)) turns = withoutTurn(turns, agent);
  return turns[0];
}

/** Returns the task's round, in which it is now the turn of this early candidate. */
export function roundWith(
  run: work.RunRecord,
  agents: Agents,
  task: work.TaskRecord,
  { agent, base }: work.AttemptRecord,
): work.RivalRound {
  const round = task.round ?? newRound(run, agents, task);
  return { ...round, base, left: [agent, ...withoutTurn(round.left, agent)] };
}

/**
 * Whether the task has followed an attempt at the change itself. An early attempt that was
 * interrupted does not count.
 */
export function hasStartedChange({ attempts }: work.TaskRecord): boolean {
  return attempts.some(
    ({ role, lane, isEarly, outcome }) =>
      role === undefined && lane === undefined && !(isEarly && outcome === 'interrupted'),
  );
}

export function replyCount({ messages = [] }: work.TaskRecord): number {
  return messages.filter(({ from }) => from === 'person').length;
}

/** Whether the task's candidates are being tried. */
export function isTryingCandidates({ round, spec }: work.TaskRecord): boolean {
  return round != null && spec.rivals.length === 0;
}

export function mayRetryReproduction(run: work.RunRecord, task: work.TaskRecord): boolean {
  return failedReproductions(task) < Math.min(REPRODUCTION_TRIES_MAX, run.spec.limits.attemptsMax);
}

/**
 * Whether the author of the task's reproduction may still be shown a failure, in order to correct a
 * mistake in it.
 */
export function mayCorrectReproduction(run: work.RunRecord, task: work.TaskRecord): boolean {
  const wasOffered =
    task.correcting !== undefined ||
    sinceRevision(task).some(({ isCorrection }) => isCorrection === true);
  return (
    run.spec.evidence?.reproduce?.corrects === true &&
    usableReproduction(task) !== undefined &&
    !wasOffered
  );
}

/** Whether the task waits for the author of its reproduction to correct or revise it. */
export function isBackWithAuthor({ correcting, revision }: work.TaskRecord): boolean {
  return correcting !== undefined || revision === 'writing';
}

/** The attempts after the latest revision of the reproduction, or all if there was none. */
export function sinceRevision({ attempts }: work.TaskRecord): readonly work.AttemptRecord[] {
  const revisedAt = attempts.findLastIndex(
    ({ isRevision, outcome }) => isRevision === true && outcome === 'reproduced',
  );
  return attempts.slice(revisedAt + 1);
}

/** Whether the attempt was assessed with the task's reproduction before that was corrected. */
export function isOutdated(task: work.TaskRecord, { assessment }: work.AttemptRecord): boolean {
  const result = assessment?.measured?.reproduction;
  return (
    usableReproduction(task)?.correction !== undefined &&
    result?.status === 'fails' &&
    result.correction === undefined
  );
}

/**
 * Returns the task's reproduction with the names that its files got in a commit, or undefined if it
 * has no usable one.
 */
export function usableReproduction(task: work.TaskRecord): work.Reproduction | undefined {
  const { reproduction, landing, evidence } = task;
  if (reproduction === undefined || 'missing' in reproduction) return undefined;
  const { renamed } =
    landing?.addedTests ?? evidence?.reproduction ?? committedReproduction(task) ?? {};
  return renamed === undefined ? reproduction : { ...reproduction, renamed };
}

/** A follow-up continues a task that is ready, and a person's edits need no agent. */
function takesTurns(run: work.RunRecord, task: work.TaskRecord): boolean {
  return (
    isAssessed(run, task) &&
    task.follows === undefined &&
    task.spec.continues === undefined &&
    task.edit == null
  );
}

function newRound(run: work.RunRecord, agents: Agents, task: work.TaskRecord): work.RivalRound {
  const generalAgents = agents.filter(({ only }) => only === null).map(({ name }) => name);
  const names = task.spec.agent === null ? generalAgents : [task.spec.agent];
  const left = Array.from(
    { length: run.spec.evidence!.candidates! },
    (_, turn) => names[(task.order + turn) % names.length]!,
  );
  return { base: null, left, since: task.fence };
}

/** Removes the agent's next turn, or the first turn if the agent has none. */
function withoutTurn(turns: readonly string[], agent: string): readonly string[] {
  return turns.toSpliced(Math.max(0, turns.indexOf(agent)), 1);
}

/** A later run of a fleet's task may no longer have the agent that wrote the reproduction. */
function authorName({ spec: { agents, evidence } }: work.RunRecord, task: work.TaskRecord): string {
  const { author } = task.reproduction ?? task.spec.continues!.reproduction!;
  if (agents.some(({ name }) => name === author)) return author;
  return evidence?.reproduce?.agent ?? task.attempts.at(-1)!.agent;
}

function failedReproductions(task: work.TaskRecord): number {
  const attempts = task.revision === undefined ? task.attempts : authorsTurn(task);
  return attempts.filter(
    ({ role, outcome }) =>
      role !== undefined && (outcome === 'refused' || outcome === 'agent-failed'),
  ).length;
}
