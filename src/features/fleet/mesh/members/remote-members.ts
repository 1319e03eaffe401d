/**
 * Keeps each name of a remote member on one connection in the whole fleet. The newest connection wins, so a member that returns is
 * not locked out by its own dead connection, and no name counts twice towards a quorum.
 */
import type { MemberTokenCheck } from '../../users/token-types.ts';

export type CheckMemberToken = (token: string) => Promise<MemberTokenCheck>;

export interface NameHolder {
  /** Closes the connection, and releases all of its names before it returns. */
  replace(name: string): void;
}

export class RemoteMembers {
  readonly checkToken: CheckMemberToken;
  readonly #disconnectElsewhere: (names: readonly string[]) => Promise<unknown>;
  /** Includes the names whose claim is in progress, so that two nodes that claim one name at once do not both get it. */
  readonly #holders = new Map<string, NameHolder>();
  /** The claims that wait for the running one, and then share one request to the other nodes. */
  #next: { readonly names: Set<string>; readonly done: Promise<unknown> } | null = null;
  #running: Promise<unknown> = Promise.resolve();
  /** When the last lease of each length ends, on the monotonic clock. A lease may outlast its connection. */
  readonly #leaseEnds = new Map<number, number>();

  constructor(checkToken: CheckMemberToken, disconnectElsewhere: (names: readonly string[]) => Promise<unknown>) {
    this.checkToken = checkToken;
    this.#disconnectElsewhere = disconnectElsewhere;
  }

  get size(): number {
    return this.#holders.size;
  }

  noteLease(leaseMs: number): void {
    this.#leaseEnds.set(leaseMs, performance.now() + leaseMs);
  }

  /** The length of the longest lease that has not ended, or 0. */
  longestLeaseMs(): number {
    return [...this.#leaseEnds].reduce((longest, [ms, end]) => (end > performance.now() ? Math.max(longest, ms) : longest), 0);
  }

  /** Gives `holder` names that it does not have yet. Resolves once no other connection has any of them. */
  claim(holder: NameHolder, names: readonly string[]): Promise<unknown> {
    this.disconnect(names);
    if (this.#next === null) {
      const batch = new Set<string>();
      const done = this.#running.then(() => {
        this.#next = null;
        return this.#disconnectElsewhere([...batch]);
      });
      this.#next = { names: batch, done };
      this.#running = done.catch(() => {});
    }
    for (const name of names) {
      this.#holders.set(name, holder);
      this.#next.names.add(name);
    }
    return this.#next.done;
  }

  release(name: string): void {
    this.#holders.delete(name);
    this.#next?.names.delete(name);
  }

  disconnect(names: readonly string[]): void {
    for (const name of names) this.#holders.get(name)?.replace(name);
  }
}
