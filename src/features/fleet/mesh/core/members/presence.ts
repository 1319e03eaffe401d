/**
 * Tells the root which members are connected to each sector, so that it can name the enrolled
 * members that are away. Only changes travel, and only when the root asks. Each set of names is an
 * immutable snapshot.
 */
import { chunks } from './link.ts';
import type { PresenceChange } from './messages.ts';

export type Names = ReadonlySet<string>;

export const NO_NAMES: Names = new Set();

export function presenceChanges(before: Names, after: Names): PresenceChange[] {
  if (before === after) return [];
  return [
    ...chunks(findAway([...before], [after])).map(
      (members) => ({ type: 'departed', members }) as const,
    ),
    ...chunks(findAway([...after], [before])).map(
      (members) => ({ type: 'present', members }) as const,
    ),
  ];
}

/** Those of the names that are in none of the sets, in order. */
export function findAway(names: readonly string[], present: readonly Names[]): string[] {
  return names.filter((name) => !present.some((set) => set.has(name))).toSorted();
}

/** The root's copy of one sector's names. */
export class Presence {
  #names = new Set<string>();
  #isShared = false;

  apply({ type, members }: PresenceChange): void {
    if (this.#isShared) this.#names = new Set(this.#names);
    this.#isShared = false;
    for (const name of members) this.#names[type === 'present' ? 'add' : 'delete'](name);
  }

  snapshot(): Names {
    this.#isShared = true;
    return this.#names;
  }
}
