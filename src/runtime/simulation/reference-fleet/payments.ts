/**
 * Tracks the reference fleet's payments from what the hosts commit. A payment is paid, in flight,
 * or a dead letter. The simulated operator retries dead letters: a few times if the policy denied
 * them, and otherwise until they succeed.
 */
import { host as own } from '../../../core/contracts/index.ts';
import type { RecordWrite } from '../../../core/ports/index.ts';
import { Pay, type Payment } from './contracts.ts';

const RETRIES_MAX = 3;

interface Letter {
  readonly task: string;
  readonly denied: boolean;
}

export class Payments {
  readonly #paid = new Set<string>();
  /** Dead letters by host and key. */
  readonly #letters: readonly Map<string, Letter>[];
  readonly #retries = new Map<string, number>();

  constructor(hosts: number) {
    this.#letters = Array.from({ length: hosts }, () => new Map());
  }

  /**
   * After a load, `writes` must be all records of the store, including the dead letters, which the
   * host does not load.
   */
  onCommitted(host: number, writes: readonly RecordWrite[], loaded: boolean): void {
    if (loaded) this.#letters[host]!.clear();
    for (const { actor, table, key, value } of writes) {
      if (actor === 'counters' && table === 'paid') this.#paid.add(key);
      if (actor !== own.HOST_ACTOR || table !== own.DEAD_TABLE) continue;
      if (value === null) this.#letters[host]!.delete(key);
      else this.#addDeadLetter(host, JSON.parse(value) as own.DeadLetter);
    }
  }

  /** Whether the task's payment was made, or was denied and has no retries left. */
  isSettled(task: string): boolean {
    return (
      this.#paid.has(task) ||
      this.#letters.some((letters) =>
        [...letters.values()].some((one) => one.task === task && this.#givenUp(one)),
      )
    );
  }

  retry(resend: (host: number, key: string) => void): void {
    for (const [host, letters] of this.#letters.entries()) {
      for (const [key, letter] of letters) {
        if (this.#paid.has(letter.task) || this.#givenUp(letter)) continue;
        this.#retries.set(letter.task, (this.#retries.get(letter.task) ?? 0) + 1);
        resend(host, key);
      }
    }
  }

  #addDeadLetter(host: number, { key, type, bytes, reason }: own.DeadLetter): void {
    if (type !== Pay.type || bytes === null) return;
    const { task } = (JSON.parse(bytes) as { readonly data: Payment }).data;
    this.#letters[host]!.set(key, { task, denied: reason === 'denied' });
  }

  #givenUp({ task, denied }: Letter): boolean {
    return denied && (this.#retries.get(task) ?? 0) >= RETRIES_MAX;
  }
}
