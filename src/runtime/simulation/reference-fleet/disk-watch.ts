/**
 * Checks what a simulated store returns on opening against the commits it was given. It must
 * contain every acknowledged commit and some prefix of the others, with no partial commit and no
 * data that was never written.
 */
import type { Commit, StoredWrite } from '../../../core/ports/index.ts';
import { Records } from '../store.ts';

export class DiskWatch {
  #records = new Records<string>();
  /** Commits issued but not acknowledged, in order. */
  #issued: Commit[] = [];

  issued(commit: Commit): void {
    this.#issued.push(commit);
  }

  acknowledged(sequence: number): void {
    while (this.#issued.length > 0 && this.#issued[0]!.sequence <= sequence) {
      this.#apply(this.#issued.shift()!);
    }
  }

  /**
   * Checks the records of a newly opened store. Returns the discrepancy, or null. Those records
   * become the new baseline.
   */
  opened(served: readonly StoredWrite[]): string | null {
    const unacknowledged = this.#issued;
    this.#issued = [];
    let difference = this.#findDifference(served);
    while (difference !== null && unacknowledged.length > 0) {
      this.#apply(unacknowledged.shift()!);
      difference = this.#findDifference(served);
    }
    if (difference === null) return null;
    this.#records = new Records();
    for (const { actor, table, key, value } of served) {
      this.#records.table(actor, table).set(key, value);
    }
    return difference;
  }

  #apply({ writes }: Commit): void {
    for (const write of writes) {
      const table = this.#records.table(write.actor, write.table);
      if (write.value === null) table.delete(write.key);
      else table.set(write.key, write.value);
    }
  }

  #findDifference(served: readonly StoredWrite[]): string | null {
    for (const record of served) {
      const known = this.#records.table(record.actor, record.table).get(record.key);
      if (known !== record.value) {
        return `${record.actor}/${record.table}/${record.key} is ${record.value}, not ${known ?? 'there'}`;
      }
    }
    const count = this.#records.all().length;
    return served.length === count ? null : `${served.length} records are served, not ${count}`;
  }
}
