/**
 * Keeps each name of a remote member on one connection in the whole fleet. The newest connection
 * wins, so a member that returns is not locked out by its own dead connection, and no name counts
 * twice towards a quorum. The name is then contested, and stays with its holder while that is
 * alive, so that two clients with one key do not take turns.
 */
import type { MemberTokenCheck } from '../../users/token-types.ts';

/**
 * How long a name stays contested after its last claim. Clients retry at least every ten seconds.
 */
const CONTESTED_MS = 60_000;

export type CheckMemberToken = (token: string) => Promise<MemberTokenCheck>;

export interface NameHolder {
  /**
   * Until when the client counts as alive, on the monotonic clock. Each of its pings advances this.
   */
  readonly aliveUntil: number;
  /** Closes the connection, and releases all of its names before it returns. */
  replace(name: string): void;
}

/**
 * Asks the other nodes to disconnect the names, and resolves with those that were connected there.
 */
type ClaimElsewhere = (names: readonly string[]) => Promise<readonly string[]>;

/**
 * The last claim of a connected name. If it was refused, `keptBy` is the holder, and `aliveUntil`
 * its value at the time.
 */
type Contest = { at: number; keptBy?: NameHolder; aliveUntil?: number; isDuplicate?: true };

export class RemoteMembers {
  readonly checkToken: CheckMemberToken;
  readonly #warn: (detail: string) => void;
  readonly #claimElsewhere: ClaimElsewhere;
  /** Oldest first. */
  readonly #contests = new Map<string, Contest>();
  /**
   * Includes the names whose claim is in progress, so that two nodes that claim one name at once do
   * not both get it.
   */
  readonly #holders = new Map<string, NameHolder>();
  /** The claims that wait for the running one, and then share one request to the other nodes. */
  #next: { readonly names: Set<string>; readonly done: Promise<ReadonlySet<string>> } | null = null;
  #running: Promise<unknown> = Promise.resolve();
  /**
   * When the last lease of each length ends, on the monotonic clock. A lease may outlast its
   * connection.
   */
  readonly #leaseEnds = new Map<number, number>();

  constructor(
    checkToken: CheckMemberToken,
    warn: (detail: string) => void,
    claimElsewhere: ClaimElsewhere,
  ) {
    this.checkToken = checkToken;
    this.#warn = warn;
    this.#claimElsewhere = claimElsewhere;
  }

  get size(): number {
    return this.#holders.size;
  }

  noteLease(leaseMs: number): void {
    this.#leaseEnds.set(leaseMs, performance.now() + leaseMs);
  }

  /** The length of the longest lease that has not ended, or 0. */
  longestLeaseMs(): number {
    return [...this.#leaseEnds].reduce(
      (longest, [ms, end]) => (end > performance.now() ? Math.max(longest, ms) : longest),
      0,
    );
  }

  /**
   * Gives `holder` names that it does not have yet. Resolves with those that other connections
   * keep, once the rest are free.
   */
  async claim(holder: NameHolder, names: readonly string[]): Promise<readonly string[]> {
    const keptHere = this.disconnect(names, new Set(names));
    if (keptHere.length > 0) return keptHere;

    if (this.#next === null) {
      const batch = new Set<string>();
      const done = this.#running.then(async () => {
        this.#next = null;
        const connected = await this.#claimElsewhere([...batch]);
        for (const name of connected) this.#contest(name);
        return new Set(await this.#claimElsewhere(connected)); // what is still connected was kept
      });
      this.#next = { names: batch, done };
      this.#running = done.catch(() => {});
    }
    for (const name of names) {
      this.#holders.set(name, holder);
      this.#next.names.add(name);
    }
    const kept = await this.#next.done;
    return names.filter((name) => kept.has(name));
  }

  release(holder: NameHolder, name: string): void {
    if (this.#holders.get(name) !== holder) return;
    this.#holders.delete(name);
    this.#next?.names.delete(name);
  }

  /**
   * Disconnects the holders of the names. Returns those of the `refusable` names that their holders
   * keep instead.
   */
  disconnect(names: readonly string[], refusable: ReadonlySet<string>): string[] {
    this.#expireContests();
    const found: string[] = [];
    for (const name of names.filter((each) => this.#holders.has(each))) {
      const holder = this.#holders.get(name);
      const isContested = refusable.has(name) && this.#contests.has(name);
      const contest = this.#contest(name);
      if (!isContested || holder === undefined || performance.now() >= holder.aliveUntil) {
        holder?.replace(name);
        continue;
      }
      // A ping since the last refusal proves that the holder is not the claimant's own dead
      // connection.
      if (
        contest.keptBy === holder &&
        contest.aliveUntil !== holder.aliveUntil &&
        !contest.isDuplicate
      ) {
        contest.isDuplicate = true;
        found.push(name);
      }
      Object.assign(contest, { keptBy: holder, aliveUntil: holder.aliveUntil });
    }
    if (found.length > 0) this.#warn(duplicateMessage(found));
    return names.filter((name) => this.#holders.has(name));
  }

  duplicates(): string[] {
    this.#expireContests();
    return [...this.#contests]
      .flatMap(([name, { isDuplicate }]) => (isDuplicate ? name : []))
      .toSorted();
  }

  #contest(name: string): Contest {
    const contest = { ...this.#contests.get(name), at: performance.now() };
    this.#contests.delete(name);
    this.#contests.set(name, contest);
    return contest;
  }

  #expireContests(): void {
    for (const [name, { at }] of this.#contests) {
      if (performance.now() < at + CONTESTED_MS) return;
      this.#contests.delete(name);
    }
  }
}

function duplicateMessage(names: readonly string[]): string {
  const more = names.length > 1 ? ` (and ${names.length - 1} more)` : '';
  return `two clients use the name ${names[0]}${more}, so one waits until the other disconnects: give each device its own name and key`;
}
