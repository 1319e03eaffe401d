/**
 * Tracks which of a host's commits are durable, and delays callbacks until the commits that they
 * depend on are durable.
 */
import type { InFlight } from './in-flight.ts';

export class Commits {
  /** The sequence number of the last commit that was given to the store. */
  issued = 0;
  #durable = 0;
  #waiting: { readonly sequence: number; readonly run: () => void }[] = [];
  #finishing: { readonly sequence: number; readonly finished: readonly InFlight[] }[] = [];

  /** The number of commits that are not durable yet. */
  get pending(): number {
    return this.issued - this.#durable;
  }

  /** The activities whose outcomes are in commits that are not durable yet. */
  get pendingOutcomes(): InFlight[] {
    return this.#finishing.flatMap(({ finished }) => finished);
  }

  /** Notes the activities whose outcomes are in the last commit. */
  addOutcomes(finished: readonly InFlight[]): void {
    if (finished.length > 0) this.#finishing.push({ sequence: this.issued, finished });
  }

  /** Calls back, in order, once every commit so far is durable. That may be at once. */
  whenDurable(run: () => void): void {
    if (this.issued <= this.#durable) run();
    else this.#waiting.push({ sequence: this.issued, run });
  }

  /** Records that all commits up to `sequence` are durable. Call `release` afterwards. */
  markDurable(sequence: number): void {
    this.#durable = sequence;
    while (this.#finishing.length > 0 && this.#finishing[0]!.sequence <= sequence) {
      this.#finishing.shift();
    }
  }

  /** Runs the callbacks whose commits are durable. */
  release(): void {
    while (this.#waiting.length > 0 && this.#waiting[0]!.sequence <= this.#durable) {
      this.#waiting.shift()!.run();
    }
  }

  /**
   * Forgets all pending commits and their callbacks. Call it when the store will no longer report
   * on those commits.
   */
  reset(): void {
    this.issued = this.#durable = 0;
    this.#waiting = [];
    this.#finishing = [];
  }
}
