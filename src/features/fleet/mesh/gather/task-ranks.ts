/**
 * Ranks members for a task by the time in which each is expected to finish it: its measured answer
 * time, once for the task and once for each task that it already has. A node measures the members
 * that it calls, and forgets the times when it restarts.
 */
import type { GatherTarget } from '../../../../platform/gather-types.ts';
import type { MeshMember } from '../types.ts';

/**
 * One task in this many ignores the times, so that new members are measured and slow ones can show
 * that they have improved.
 */
const EXPLORE_ONE_IN = 10;
const NEWEST_WEIGHT = 0.5;
const JITTER = 0.1;
const ANSWER_MS_MAX = 3_600_000;
const MEMBERS_MAX = 100_000;
/**
 * Tasks that are delegated at the same moment should go to different members, so being a candidate
 * counts as part of a task.
 */
const CANDIDATE = 0.25;
// These exceed any expected time.
const TRIPPED = 1e10;
const PERSON = 1e12;

/** Every node decides alike, from the request's id. */
export function isExploring(id: string): boolean {
  return Number.parseInt(id.slice(-6), 16) % EXPLORE_ONE_IN === 0;
}

export class TaskRanks {
  /** By member, a moving average. The least recently measured member comes first. */
  readonly #answerMs = new Map<string, number>();
  readonly #openTasks = new Map<string, number>();
  #totalMs = 0;

  /** Lower is better. `queued` is the number of open messages of an agent. */
  rank(
    { name, kind, breaker, impedanceMs }: MeshMember,
    queued: number,
    explores: boolean,
    handicap = 1,
  ): number {
    const answerMs = explores ? 1 : (this.#answerMs.get(name) ?? this.#meanMs + (impedanceMs ?? 0));
    const tasks = 1 + Math.max(queued, this.#openTasks.get(name) ?? 0);
    const expectedMs = answerMs * tasks * handicap * (1 + JITTER * Math.random());
    return expectedMs + (breaker === 'closed' ? 0 : TRIPPED) + (kind === 'person' ? PERSON : 0);
  }

  /** Discards the answer times of these members, or of all. */
  calibrate(names: Iterable<string> = this.#answerMs.keys()): void {
    for (const name of names) this.#forget(name);
  }

  /** Counts the member as a candidate until the gather has ended. */
  addCandidate(name: string, ended: AbortSignal): void {
    this.#addOpen(name, CANDIDATE, ended);
  }

  /** Wraps a candidate, so that its call is timed and counts as an open task. */
  track(target: GatherTarget, ended: AbortSignal): GatherTarget {
    const { name } = target;
    const call: GatherTarget['call'] = async (signal) => {
      const startedAt = performance.now();
      // The tasks that the member already has delay this one.
      const tasks = Math.floor(this.#openTasks.get(name) ?? 0) + 1;
      const elapsedMs = (): number => (performance.now() - startedAt) / tasks;
      this.#addOpen(name, 1 - CANDIDATE, ended);
      try {
        const answer = await target.call(signal);
        this.#record(name, elapsedMs());
        return answer;
      } catch (error) {
        // A member that fails at once must not look fast.
        this.#record(name, 3 * Math.max(elapsedMs(), this.#answerMs.get(name) ?? 0, this.#meanMs));
        throw error;
      }
    };
    return { ...target, call };
  }

  get #meanMs(): number {
    return this.#answerMs.size === 0 ? 1 : this.#totalMs / this.#answerMs.size;
  }

  #record(name: string, ms: number): void {
    const before = this.#answerMs.get(name) ?? ms;
    const average = Math.min(ANSWER_MS_MAX, Math.max(1, before + NEWEST_WEIGHT * (ms - before)));
    this.#forget(name);
    this.#answerMs.set(name, average);
    this.#totalMs += average;
    if (this.#answerMs.size > MEMBERS_MAX) this.#forget(this.#answerMs.keys().next().value!);
  }

  #forget(name: string): void {
    this.#totalMs -= this.#answerMs.get(name) ?? 0;
    this.#answerMs.delete(name);
  }

  #addOpen(name: string, share: number, ended: AbortSignal): void {
    if (ended.aborted) return;
    this.#openTasks.set(name, (this.#openTasks.get(name) ?? 0) + share);
    ended.addEventListener('abort', () => {
      const left = this.#openTasks.get(name)! - share;
      if (left === 0) this.#openTasks.delete(name);
      else this.#openTasks.set(name, left);
    });
  }
}
