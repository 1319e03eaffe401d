/**
 * The fencing check of a protected resource: it rejects any token below the highest that it has
 * seen. See Kleppmann, How to do distributed locking, 2016.
 */
export class Fence {
  #highest: number;

  constructor(highest = 0) {
    this.#highest = highest;
  }

  admit(token: number): boolean {
    if (token < this.#highest) return false;
    this.#highest = token;
    return true;
  }
}
