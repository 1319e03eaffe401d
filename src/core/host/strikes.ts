/**
 * How often each input made its room fail, by the name under which a host knows it again after a reload. Soft, and bounded. A timer
 * has the same name each time it fires, so a failure of long ago is forgiven when it fires well. Idea: the restart intensity of OTP.
 */
import type { Millis } from '../kernel/index.ts';

export const STRIKES_MAX = 2; // an input that throws this often goes to the dead letters
const NAMES_MAX = 8192; // twice the dead letters of a host; one that is forgotten has its tries anew
const ERROR_CHARS_MAX = 500; // the dead letter has all of it
const FORGIVEN_AFTER: Millis = 60_000; // a timer that fails every other time must not keep its host reloading

export class Strikes {
  /** The oldest first. */
  readonly #struck = new Map<string, { readonly count: number; readonly at: Millis; readonly error: string }>();

  /** Asked first, where making a name would cost every input. */
  get isEmpty(): boolean {
    return this.#struck.size === 0;
  }

  /** It is not handed to its room again. */
  isOut(name: string): boolean {
    return (this.#struck.get(name)?.count ?? 0) >= STRIKES_MAX;
  }

  /** The last error of an input that is out, or null. */
  whyOut(name: string): string | null {
    return this.isOut(name) ? this.#struck.get(name)!.error : null;
  }

  /** Answers how many it has now. */
  add(name: string, now: Millis, error: string): number {
    const count = (this.#struck.get(name)?.count ?? 0) + 1;
    this.#set(name, count, now, error.slice(0, ERROR_CHARS_MAX));
    return count;
  }

  /** It gets one more try. */
  lastChance(name: string, now: Millis): void {
    this.#set(name, STRIKES_MAX - 1, now, '');
  }

  wentWell(name: string, now: Millis): void {
    const struck = this.#struck.get(name);
    if (struck !== undefined && now - struck.at >= FORGIVEN_AFTER) this.#struck.delete(name);
  }

  #set(name: string, count: number, at: Millis, error: string): void {
    this.#struck.delete(name);
    this.#struck.set(name, { count, at, error });
    if (this.#struck.size > NAMES_MAX) this.#struck.delete(this.#struck.keys().next().value!);
  }
}
