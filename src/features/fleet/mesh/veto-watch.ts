/**
 * Watches halts and policies on behalf of mesh members in another process, from the start of a
 * coordinated action until its target time. When a halt or policy forbids a member to act, that is
 * a veto, and `onVeto` is called. `run` is the id of one execution of an action. The members are
 * checked again whenever `guard.version()` shows that the halts or policies have changed.
 */
import type { MeshClock } from './alarm.ts';
import type { MemberTask, MemberGuard } from './guard.ts';

const POLL_MS = 20;

/**
 * One watched run. `deed` is the action that its members are to perform, and `until` is the time at
 * which watching ends.
 */
interface Watched {
  readonly deed: MemberTask;
  /** The members that have not been vetoed yet. */
  readonly names: Set<string>;
  until: number;
  isNeeded?: () => boolean;
}

export class VetoWatch {
  /**
   * The watches that have runs. They share a timer, because each of a node's connections has one.
   */
  static readonly #active = new Set<VetoWatch>();
  static #timer: NodeJS.Timeout | undefined;
  readonly #guard: MemberGuard;
  readonly #clock: MeshClock;
  readonly #onVeto: (run: string, names: readonly string[], reason: string) => void;
  readonly #runs = new Map<string, Watched>();
  #version = '';

  constructor(
    guard: MemberGuard,
    clock: MeshClock,
    onVeto: (run: string, names: readonly string[], reason: string) => void,
  ) {
    this.#guard = guard;
    this.#clock = clock;
    this.#onVeto = onVeto;
  }

  /** Starts watching these members. Checks them at once, and returns those without a veto. */
  add(run: string, task: MemberTask, names: readonly string[], until: number): string[] {
    if (!VetoWatch.#active.has(this)) {
      this.#version = this.#guard.version();
      VetoWatch.#active.add(this);
      VetoWatch.#timer ??= setInterval(() => {
        for (const watch of VetoWatch.#active) watch.#poll();
      }, POLL_MS);
    }
    const watched: Watched = this.#runs.get(run) ?? { deed: task, names: new Set<string>(), until };
    this.#runs.set(run, watched);
    for (const name of names) watched.names.add(name);
    return this.check(run, names);
  }

  /**
   * Checks the members `among` again, by default all of the run, and returns those without a veto.
   */
  check(run: string, among?: readonly string[]): string[] {
    const watched = this.#runs.get(run);
    if (watched === undefined) return [];
    const veto = this.#guard.createVeto(watched.deed);
    const names = among?.filter((name) => watched.names.has(name)) ?? watched.names;
    const byReason = Map.groupBy(names, (name) => veto(name));
    for (const [reason, vetoed] of byReason) {
      if (reason === null) continue;
      for (const name of vetoed) watched.names.delete(name);
      this.#onVeto(run, vetoed, reason);
    }
    return byReason.get(null) ?? [];
  }

  endAt(run: string, until: number): void {
    const watched = this.#runs.get(run);
    if (watched !== undefined) watched.until = until;
  }

  /** Ends the watch of a run once `isNeeded` returns false. */
  keepWhile(run: string, isNeeded: () => boolean): void {
    const watched = this.#runs.get(run);
    if (watched !== undefined) watched.isNeeded = isNeeded;
  }

  close(): void {
    this.#runs.clear();
    VetoWatch.#active.delete(this);
    if (VetoWatch.#active.size > 0) return;
    clearInterval(VetoWatch.#timer);
    VetoWatch.#timer = undefined;
  }

  #poll(): void {
    for (const [run, { until, isNeeded }] of this.#runs) {
      if ((until < Infinity && until < this.#clock()) || isNeeded?.() === false) {
        this.#runs.delete(run);
      }
    }
    if (this.#runs.size === 0) return this.close();
    const before = this.#version;
    this.#version = this.#guard.version();
    if (this.#version !== before) for (const run of this.#runs.keys()) this.check(run);
  }
}
