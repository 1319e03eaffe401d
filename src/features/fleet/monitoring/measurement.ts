/**
 * A number that takes I/O to measure. It is measured when it is read, so it has no timer of its
 * own.
 */

const READ_AGE_MS = 1_000;
const PEEK_AGE_MS = 30_000;
const WAIT_MS = 1_000;

export class Measurement {
  readonly #measure: () => Promise<number | null>;
  readonly #restFactor: number;
  #value: number | null = null;
  #endedAt = -Infinity;
  #restMs = 0;
  #pending: Promise<void> | null = null;

  /**
   * After a measurement it rests for `restFactor` times as long as that took, which bounds the cost
   * of a slow one.
   */
  constructor(measure: () => Promise<number | null>, restFactor = 0) {
    this.#measure = measure;
    this.#restFactor = restFactor;
  }

  /**
   * A recent value, or the previous one if measuring takes longer than `waitMs`. Null if there is
   * none, or measuring failed.
   */
  async read(waitMs: number = WAIT_MS): Promise<number | null> {
    this.#refresh(READ_AGE_MS);
    if (this.#pending === null) return this.#value;
    const { promise: timeout, resolve } = Promise.withResolvers<void>();
    const timer = setTimeout(resolve, waitMs);
    await Promise.race([this.#pending, timeout]);
    clearTimeout(timer);
    return this.#value;
  }

  /** The last value, for a gauge. An old one is replaced in the background. */
  peek(): number | null {
    this.#refresh(PEEK_AGE_MS);
    return this.#value;
  }

  #refresh(ageMsMax: number): void {
    const startedAt = performance.now();
    if (this.#pending !== null || startedAt - this.#endedAt < Math.max(ageMsMax, this.#restMs)) {
      return;
    }
    const store = (value: number | null): void => {
      this.#value = value;
      this.#pending = null;
      this.#endedAt = performance.now();
      this.#restMs = value === null ? 0 : this.#restFactor * (this.#endedAt - startedAt);
    };
    this.#pending = this.#measure().then(store, () => store(null));
  }
}
