/**
 * Decides which tasks are ready and which agents start, within the limits on concurrency and cost.
 * An agent that keeps failing is paused, then tried once; if that fails too, the run stops.
 */
import type { work } from '../../../../contracts/index.ts';
import { allot, type Allotment, timeUsedUp, usedUp, wordsOfOver } from '../../../../budget/allowance.ts';
import { isHeld } from '../held.ts';
import { ATTEMPTS_MAX } from '../record-size.ts';
import { count, isBusy, isReviewing, isTaken, lastAttempt } from '../records.ts';
import { nextTry } from '../rivals.ts';
import { fateOf } from '../task-edits.ts';
import { gatedTasks } from '../landing/tip-baseline.ts';
import type { RunState } from './run-state.ts';
import type { Stopping } from './stopping.ts';
import type { Retries } from './retries.ts';
import type { Attempts } from './attempts.ts';
import type { Reviews } from './reviews.ts';

export class Scheduler {
  readonly #state: RunState;
  readonly #stopping: Stopping;
  readonly #retries: Retries;
  readonly #attempts: Attempts;
  readonly #reviews: Reviews;

  constructor(state: RunState, stopping: Stopping, retries: Retries, attempts: Attempts, reviews: Reviews) {
    this.#state = state;
    this.#stopping = stopping;
    this.#retries = retries;
    this.#attempts = attempts;
    this.#reviews = reviews;
  }

  startReady(): void {
    const run = this.#state.active;
    const gated = gatedTasks(run, this.#state.tasks.values());
    for (const task of this.#state.tasks.values()) {
      if (task.state !== 'waiting' && task.state !== 'ready') continue;
      if (nextTry(this.#state.agentsFor(task), task) === null) {
        this.#retries.giveUp(task, 'open', 'no agent is configured for it');
        continue;
      }
      if (task.attempts.length >= ATTEMPTS_MAX && task.reviewer == null && !isTaken(task)) {
        this.#retries.giveUp(task, 'failed', `it has had ${ATTEMPTS_MAX} attempts, the limit for one task: give it to a new run`);
        continue;
      }
      if (task.state === 'ready') continue;
      const needs = task.spec.needs.map((id) => this.#state.tasks.get(id)!);
      const lost = needs.find((need) => need.state === 'open' || need.state === 'failed' || need.state === 'blocked');
      if (lost !== undefined)
        this.#state.putTask({ ...task, state: 'blocked', detail: `needs ${lost.spec.id}, which is ${fateOf(lost)}` });
      else if (!gated.has(task.spec.id) && needs.every((need) => need.state === 'landed'))
        this.#state.putTask({ ...task, state: 'ready' });
    }
    if (run.phase !== 'working' || this.#state.now >= run.deadline || this.#state.now < this.#state.startsAt) return;
    const agentsMax = run.spec.limits.agentsMax + (run.spec.limits.agentsElsewhere ?? 0);
    let [busy, ready] = [0, 0];
    const running = new Map<string, number>();
    /** By agent, with the reviewer under null. Cleared after every start. */
    const allotments = new Map<string | null, Allotment>();
    for (const task of this.#state.tasks.values()) {
      if (task.state === 'ready') ready += 1;
      if (!isBusy(task)) continue;
      busy += 1;
      count(running, isReviewing(task) ? run.spec.reviewer!.name : lastAttempt(task).agent);
    }
    for (const task of this.#state.tasks.values()) {
      if (busy >= agentsMax) return;
      if (task.state !== 'ready') continue;
      if (isTaken(task)) {
        this.#attempts.take(task);
        busy += 1;
        continue;
      }
      const reviews = task.reviewer != null;
      if (this.isHalted(task)) continue;
      const agent = reviews ? run.spec.reviewer!.name : nextTry(this.#state.agentsFor(task), task)!.agent;
      if (this.#state.rateLimits.isWaiting(agent, this.#state.now)) continue;
      const slotsMax = run.spec.limits.agents?.find(({ name }) => name === agent)?.atOnce ?? busy + 1;
      if ((running.get(agent) ?? 0) >= slotsMax) continue;
      const slots = Math.min(ready, agentsMax - busy);
      const payer = reviews ? null : agent;
      const allotted = allotments.get(payer) ?? allot(run, [...this.#state.tasks.values()], agent, slots, reviews);
      allotments.set(payer, allotted);
      if (allotted.kind === 'wait') continue;
      if (allotted.kind === 'over' && allotted.over.scope === 'run' && allotted.over.what === 'cost')
        return this.#stopping.stop('budget', `the next attempt (${task.spec.id}) would exceed the budget`, false);
      const over = allotted.kind === 'over' ? allotted.over : (timeUsedUp(run, agent, this.#state.now) ?? usedUp(run, agent));
      if (over !== null) return this.#stopping.stop('limit', wordsOfOver(over, run.spec.run), false);
      const failing = this.#state.failing.ask(agent, this.#state.now);
      if (failing === 'give up') return this.#stopping.stop('agent-failing', this.#state.failing.words(agent), false);
      if (failing !== null) {
        this.#state.effects.timer('again', failing);
        continue;
      }
      const budget = allotted.kind === 'go' ? allotted.budget : null;
      if (reviews) this.#reviews.startReviewer(task, budget);
      else this.#attempts.start(task, budget);
      allotments.clear();
      ready -= 1;
      busy += 1;
      count(running, agent);
    }
  }

  /** Whether the agent that would take the task next is halted. */
  isHalted(task: work.TaskRecord): boolean {
    if (task.reviewer != null) return isHeld(this.#state.active, this.#state.active.spec.reviewer!);
    const next = nextTry(this.#state.agentsFor(task), task);
    const agent = this.#state.active.spec.agents.find(({ name }) => name === next?.agent);
    return agent !== undefined && isHeld(this.#state.active, agent);
  }
}
