/**
 * The part of the run's actor that runs the agents of a task's reproduction, first fix and
 * candidates at the same time. They do not see each other, so an agent can start early, beside the
 * attempt that the task is following.
 *
 * Only the workspace and the agent run early. When the attempt's turn comes, the task takes it over
 * in whatever state it is, and it continues like any other. Until then its edits are not in git,
 * where the reproduction's author could read them.
 */
import type { work } from '../../contracts/index.ts';
import { RUNNABLE } from '../../contracts/stored-names.ts';
import type { ActivityOutcome } from '../../../../core/ports/index.ts';
import { hasStartedChange, replyCount, roundWith } from '../../agents/core/turns.ts';
import type { Route } from '../../plan/core/routing/routes.ts';
import { type EarlyAttempt, earlyAttempts, following, withProgress } from '../lanes.ts';
import { agentPayload, workspacePayload } from '../payloads.ts';
import { hasEditsInWorkspace, lastAttempt, newAttempt, withAttempt } from '../records.ts';
import type { BusyTask, Task } from '../task-states.ts';
import type { AgentEnd, AgentResults } from './agent-results.ts';
import type { Attempts } from './attempts.ts';
import type { Retries } from './retries.ts';
import type { RunState } from './run-state.ts';
import { cancellableKey } from './stopping.ts';

export class EarlyAttempts {
  readonly #state: RunState;
  readonly #results: AgentResults;
  readonly #retries: Retries;
  readonly #attempts: Attempts;

  constructor(state: RunState, results: AgentResults, retries: Retries, attempts: Attempts) {
    this.#state = state;
    this.#results = results;
    this.#retries = retries;
    this.#attempts = attempts;
  }

  /** `budget` is the amount reserved for the attempt, or null if there is no budget. */
  start(task: BusyTask, { agent, why }: Route, budget: number | null): void {
    const run = this.#state.active;
    const attemptNumber = task.fence + 1;

    // All candidates start from the same commit.
    const sibling = [...earlyAttempts(task), lastAttempt(task)].find(
      ({ isCandidate }) => isCandidate === true,
    );
    const base = sibling?.base ?? run.tip;
    const baseline = sibling === undefined ? run.tipBaseline?.blob : sibling.baseline;
    const slot = task.attempts.some(({ role }) => role === undefined) ? attemptNumber : 0;

    const start = { fence: attemptNumber, agent, base, tier: 1, budget } as const;
    const record = { ...newAttempt(start, this.#state.now) };
    if (baseline !== undefined) record.baseline = baseline;
    if (why !== undefined) record.route = why;
    if (run.spec.evidence?.candidates !== undefined) record.isCandidate = true;
    if (slot !== 0) record.slot = slot;
    const attempt: EarlyAttempt = {
      ...record,
      isEarly: true,
      lane: {
        state: 'preparing',
        detail: '',
        slot,
        workspace: null,
        session: null,
        metered: null,
        replies: replyCount(task),
      },
    };

    const others = task.attempts.filter(({ lane }) => lane === undefined);
    const attempts = [...earlyAttempts(task), attempt, ...others];
    const next = { ...task, fence: attemptNumber, attempts };
    this.#state.putTask(next);

    const own = following(next, attempt);
    const payload = workspacePayload(run, [...this.#state.tasks.values()], own, null);
    this.#state.startActivity(own, 'workspace', 'work.workspace', 'idempotent', payload);
  }

  onWorkspace(
    task: Task,
    attempt: EarlyAttempt,
    outcome: ActivityOutcome<work.WorkspaceResult>,
  ): void {
    const run = this.#state.active;
    // After a reply the attempt takes its turn instead, so that it reads the reply.
    const mayStart =
      run.phase === 'working' && isWanted(task) && replyCount(task) === attempt.lane.replies;
    if (outcome.status !== 'done' || !mayStart) return this.#drop(task, { ...attempt, cost: 0 });

    const own = following(task, attempt);
    const payload = agentPayload(run, own, outcome.value, this.#state.tasks);
    this.#state.putTask(
      withProgress(task, attempt.fence, { state: 'working', workspace: payload.workspace }),
    );
    this.#state.startActivity(own, 'agent', 'work.agent', 'once', payload);
  }

  onAgent(task: Task, attempt: EarlyAttempt, outcome: ActivityOutcome<work.AgentResult>): void {
    const own = following(task, attempt);
    if (outcome.status === 'done') {
      return this.#ended(task, attempt, this.#results.record(own, outcome.value));
    }
    if (own.state !== 'working' || outcome.status === 'refused') {
      return this.#drop(task, { ...attempt, cost: 0 });
    }

    const charged = this.#results.chargeUnfinished(own);
    const session = own.metered?.session ?? null;
    // Without a session, the agent may be a plain script that does not expect its own partial
    // edits.
    const keepsEdits =
      outcome.status !== 'failed' && (this.#state.limitReached || session !== null);
    const how = keepsEdits ? 'interrupted' : 'abandoned';
    this.#ended(task, attempt, {
      how,
      task: { ...charged.task, session },
      cost: charged.cost,
      detail: '',
    });
  }

  /**
   * Lets each idle task take over its next early attempt, and ends those whose turn will not come.
   */
  advance(): void {
    if (this.#state.active.spec.evidence === undefined) return;
    for (const task of this.#state.tasks.values()) {
      const waiting = earlyAttempts(task);
      const [oldest] = waiting;
      if (oldest === undefined) continue;

      if (!isWanted(task)) {
        for (const attempt of waiting) this.#cancel(task.spec.id, attempt);
      } else if (this.#isTurnFree(task)) {
        this.#takeOver(task, oldest);
      }
    }
  }

  #ended(task: Task, { lane }: EarlyAttempt, { how, task: own, cost }: AgentEnd): void {
    const ended: EarlyAttempt = {
      ...lastAttempt(own),
      cost,
      lane: { ...lane, state: 'ready', detail: '', session: own.session, metered: null },
    };

    if (how === 'finished') return this.#state.putTask(withAttempt(task, ended));
    if (how === 'abandoned' || !this.#results.isResumable(own)) return this.#drop(task, ended);
    this.#state.putTask(
      withAttempt(task, {
        ...ended,
        outcome: 'interrupted',
        endedAt: this.#state.now,
        resumable: true,
      }),
    );
  }

  #isTurnFree(task: Task): boolean {
    const { role, resumable } = lastAttempt(task);
    const isReproducing =
      this.#state.active.spec.evidence?.reproduce !== undefined && task.reproduction === undefined;
    const continuesCandidate = role === undefined && resumable === true;
    return (
      task.state === RUNNABLE && !hasEditsInWorkspace(task) && !isReproducing && !continuesCandidate
    );
  }

  #takeOver(task: Task, early: EarlyAttempt): void {
    const run = this.#state.active;
    const { lane, ...attempt } = early;
    let next = withAttempt(following(task, early), attempt);
    if (attempt.isCandidate === true) {
      next = { ...next, round: roundWith(run, this.#state.agentsFor(task), task, attempt) };
    }
    // Nothing may land before an agent has continued with the replies that this one has not seen.
    if (replyCount(task) > lane.replies) next = { ...next, hasNewReply: true };
    next = { ...next, errors: 0 };

    if (next.state === RUNNABLE && !run.cancelling) this.#attempts.take(next);
    else this.#state.putTask(next);
  }

  #cancel(id: string, attempt: EarlyAttempt): void {
    const task = this.#state.task(id);
    const key = cancellableKey(following(task, attempt));
    if (key === null) this.#drop(task, attempt);
    else this.#state.effects.cancel(key);
  }

  /** Ends the attempt as interrupted. If its turn still comes, another attempt takes it. */
  #drop(task: Task, early: EarlyAttempt): void {
    const { lane: _lane, resumable: _resumable, ...attempt } = early;
    this.#retries.discardWorkspace(following(task, early));
    this.#state.putTask(
      withAttempt(task, {
        ...attempt,
        outcome: 'interrupted',
        endedAt: this.#state.now,
        failure: '',
      }),
    );
  }
}

/** Whether the task's early attempts can still get their turn. */
function isWanted(task: work.TaskRecord): boolean {
  const hasEnded = task.cancelledBy !== undefined || task.state === 'failed';
  const hasOtherWork = task.edit != null || task.merge !== undefined;
  if (hasEnded || hasOtherWork) return false;
  return task.round != null || !hasStartedChange(task);
}
