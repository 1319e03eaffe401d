/**
 * Bounded lists of violations, which reject a change, and of review reasons, which hold it for a
 * person.
 */
import type { work } from '../../../contracts/index.ts';
import { truncate } from '../../../../../core/kernel/truncate.ts';

/** Further violations are only counted, to keep records small and readable. */
const VIOLATIONS_MAX = 64;
const DETAIL_MAX = 300;

export class Violations {
  readonly list: work.Violation[] = [];
  #more = 0;

  add(rule: work.Violation['rule'], detail: string, subject?: work.Violation['subject']): void {
    if (this.list.length < VIOLATIONS_MAX) {
      const violation = { rule, detail: truncate(detail, DETAIL_MAX, '...') };
      this.list.push(subject === undefined ? violation : { ...violation, subject });
    } else {
      this.#more++;
    }
  }

  done(): work.Violation[] {
    const last = this.list.at(-1);
    if (this.#more > 0 && last) {
      this.list[this.list.length - 1] = {
        ...last,
        detail: `${last.detail} (and ${this.#more} more)`,
      };
    }
    return this.list;
  }
}

/**
 * The most reasons that are listed for each kind. The limit is per kind because the `allow:`
 * setting waives whole kinds, so many reasons of an allowed kind must not push out a reason of
 * another kind.
 */
const REASONS_MAX = 10;

export class ReviewReasons {
  readonly #details = new Map<work.ReviewKind, Set<string>>();

  add(kind: work.ReviewKind, detail: string): void {
    this.#details.set(
      kind,
      (this.#details.get(kind) ?? new Set<string>()).add(truncate(detail, DETAIL_MAX, '...')),
    );
  }

  done(): work.ReviewReason[] {
    return [...this.#details].flatMap(([kind, details]) => {
      const more = details.size > REASONS_MAX ? ` (and ${details.size - REASONS_MAX} more)` : '';
      return [...details]
        .slice(0, REASONS_MAX)
        .map((detail, at) => ({ kind, detail: at === REASONS_MAX - 1 ? detail + more : detail }));
    });
  }
}
