/**
 * Lets only one sandboxed program at a time take its own lock for refreshing an expiring login.
 *
 * Each program takes that lock in its private view of the state directory. A mirror appears in the
 * other views only afterwards, so two programs that notice the expiry together would both get it.
 * The gate therefore blocks the lock in advance, in every view but the one that holds a shared
 * lock. A failed attempt to lock leaves no trace, so the gate cannot tell which program is waiting,
 * and the shared lock rotates.
 */
import { rmSync, utimesSync } from 'node:fs';
import { lockAt, tryLock } from '../directory-lock.ts';
import type { GatedLogin } from '../exec.ts';
import { dueTokens, type Entries } from '../login-file.ts';
import type { MirroredLocks } from './mirrored-locks.ts';

/** The gate closes this long before a program would refresh. */
const LEAD_MS = 60_000;
/**
 * Long enough for one retry of Claude Code, which gives up about 30 s after the provider has
 * rejected its token.
 */
const TURN_MS = 2_000;
/**
 * Longer than a view's polling interval, so that every other view gets a chance at the shared lock.
 */
const REST_MS = 300;

export class RefreshGate {
  readonly #login: GatedLogin;
  readonly #locks: MirroredLocks;
  /** The identity of the shared lock that the program's caller holds for it, and will release. */
  readonly #inherited: string | undefined;
  #turn: { readonly identity: string | undefined; readonly endsAt: number } | null = null;
  #restsUntil = 0;
  #entries: Entries = {};

  constructor(login: GatedLogin, locks: MirroredLocks) {
    this.#login = login;
    this.#locks = locks;
    this.#inherited = login.holdsSharedLock ? lockAt(login.sharedLock)?.identity : undefined;
  }

  /**
   * Call it before the view receives `entries` as its login, so that the gate is closed when the
   * program sees the expiry.
   */
  announce(entries: Entries): void {
    this.#entries = entries;
    if (this.#isExpiring() && !this.#hasTurn()) this.#locks.block(this.#login.programLock);
  }

  /**
   * Begins or ends a turn. Call the returned function after synchronizing the login: a turn must
   * start with the newest token, and its own token must be saved before the next turn starts.
   */
  advance(): () => void {
    const { programLock, sharedLock } = this.#login;
    const now = performance.now();
    if (this.#turn !== null && !this.#holds(this.#turn.identity)) this.#turn = null;

    // Blocking fails while the program holds its lock, which extends the turn.
    const isOver =
      this.#turn !== null && now >= this.#turn.endsAt && this.#locks.block(programLock);
    if (this.#turn !== null) {
      utimesSync(sharedLock, new Date(), new Date());
    } else if (this.#isExpiring() && !this.#hasTurn()) {
      if (now >= this.#restsUntil && tryLock(sharedLock)) {
        this.#turn = { identity: lockAt(sharedLock)?.identity, endsAt: now + TURN_MS };
      }
      this.#locks.block(programLock);
    }

    return () => {
      if (isOver) this.endTurn();
      if (this.#hasTurn() || !this.#isExpiring()) this.#locks.unblock(programLock);
    };
  }

  endTurn(): void {
    if (this.#holds(this.#turn?.identity)) {
      rmSync(this.#login.sharedLock, { recursive: true, force: true });
    }
    this.#turn = null;
    this.#restsUntil = performance.now() + REST_MS;
  }

  #isExpiring(): boolean {
    return dueTokens(this.#entries, Date.now() + LEAD_MS).length > 0;
  }

  #hasTurn(): boolean {
    return this.#turn !== null || this.#holds(this.#inherited);
  }

  #holds(identity: string | undefined): boolean {
    return identity !== undefined && lockAt(this.#login.sharedLock)?.identity === identity;
  }
}
