/**
 * Limits on what programs use while they run: memory, processes, open files. Looks four times a second and says who has to end:
 * whoever is alone over its account, or of those who share one the youngest, which may run again when there is room.
 * A program can be over for as long as it takes to look; where the kernel runs out before that, it ends a program and not the host.
 */
import { writeFileSync } from 'node:fs';
import type { work } from '../../../core/contracts/index.ts';
import type { Account } from '../exec.ts';
import { type Uses, usesOf } from './process-table.ts';

const LOOK_MS = 250; // a program that takes 2 GB a second is half a gigabyte over when it is seen
const WATCHED = ['memory', 'processes', 'files'] as const;
const FIRST_TO_GO = '500'; // of 1000, beside the 0 of everything else

export interface Watched {
  readonly pid: number;
  readonly execution: string;
  readonly accounts: readonly Account[];
  /** `shared`: others use the same account, and this one is not to blame. */
  over(over: work.Over, shared: boolean): void;
}

/** One who has to end for each account that is over. In the order in which they started. Pure. */
export function overdrawn<T extends Pick<Watched, 'pid' | 'accounts'>>(
  running: readonly T[],
  uses: ReadonlyMap<number, Uses>,
): { readonly who: T; readonly over: work.Over; readonly shared: boolean }[] {
  const accounts = new Map<string, { readonly account: Account; readonly users: T[]; readonly sum: Uses }>();
  for (const one of running) {
    const own = uses.get(one.pid);
    if (own === undefined) continue;
    for (const account of one.accounts) {
      const key = `${account.scope}/${account.who}`;
      let known = accounts.get(key);
      if (known === undefined) accounts.set(key, (known = { account, users: [], sum: { memory: 0, processes: 0, files: 0 } }));
      known.users.push(one);
      for (const what of WATCHED) known.sum[what] += own[what];
    }
  }
  return [...accounts.values()].flatMap(({ account: { scope, who, allowance }, users, sum }) => {
    const what = WATCHED.find((each) => sum[each] > (allowance[each] ?? Infinity));
    if (what === undefined) return [];
    const over: work.Over = { scope, who, what, used: sum[what], max: allowance[what]! };
    return [{ who: users.at(-1)!, over, shared: users.length > 1 }];
  });
}

export class AllowanceWatch {
  readonly #running = new Set<Watched>();
  #timer: NodeJS.Timeout | null = null;

  add(one: Watched): void {
    try {
      writeFileSync(`/proc/${one.pid}/oom_score_adj`, FIRST_TO_GO);
    } catch {
      // no /proc, or gone already
    }
    this.#running.add(one);
    this.#timer ??= setInterval(() => void this.#look(), LOOK_MS);
  }

  remove(one: Watched): void {
    this.#running.delete(one);
    if (this.#running.size > 0 || this.#timer === null) return;
    clearInterval(this.#timer);
    this.#timer = null;
  }

  async #look(): Promise<void> {
    const running = [...this.#running];
    const withFiles = running.some(({ accounts }) => accounts.some(({ allowance }) => allowance.files !== undefined));
    const uses = await usesOf(running, withFiles);
    for (const { who, over, shared } of overdrawn(running, uses)) if (this.#running.has(who)) who.over(over, shared);
  }
}
