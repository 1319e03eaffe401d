/**
 * Enforces limits on the memory, processes and open files of supervised programs. Each program is
 * charged to some accounts. An account is identified by `scope` and `who`, and its limits are its
 * `allowance`. Usage is sampled four times a second and summed per account.
 *
 * If an account is over its limit, its newest program is killed. That program may be retried if
 * other programs were using the account too. A program can exceed its limit between samples. If
 * memory runs out first, the kernel kills a program rather than the host.
 */
import { writeFileSync } from 'node:fs';
import type { Over } from '../../../core/ports/index.ts';
import type { Account } from '../exec.ts';
import { NewPids } from './new-pids.ts';
import { type ResourceUsage, measureUsage } from './process-table.ts';

const SAMPLE_MS = 250; // a program that allocates 2 GB/s overshoots by 0.5 GB before it is seen
const WATCHED_RESOURCES = ['memory', 'processes', 'files'] as const;
// Makes the kernel's out-of-memory killer prefer these programs; the default is 0 and the
// maximum 1000.
const OOM_SCORE_ADJ = '500';

export interface WatchedProgram {
  readonly pid: number;
  readonly execution: string;
  readonly accounts: readonly Account[];
  /**
   * Called when the program must be killed. `over` describes the exceeded limit. `shared` is true
   * if other programs use the same account, in which case this program is not at fault.
   */
  over(over: Over, shared: boolean): void;
}

/**
 * Returns the program to kill for each account that is over its limit. `running` must be in order
 * of starting, and `usageByPid` is each program's usage by pid.
 */
export function findOverLimit<T extends Pick<WatchedProgram, 'pid' | 'accounts'>>(
  running: readonly T[],
  usageByPid: ReadonlyMap<number, ResourceUsage>,
): { readonly who: T; readonly over: Over; readonly shared: boolean }[] {
  const accounts = new Map<
    string,
    { readonly account: Account; readonly users: T[]; readonly sum: ResourceUsage }
  >();
  for (const program of running) {
    const usage = usageByPid.get(program.pid);
    if (usage === undefined) continue;
    for (const account of program.accounts) {
      const key = `${account.scope}/${account.who}`;
      let known = accounts.get(key);
      if (known === undefined) {
        accounts.set(
          key,
          (known = { account, users: [], sum: { memory: 0, processes: 0, files: 0 } }),
        );
      }
      known.users.push(program);
      for (const resource of WATCHED_RESOURCES) known.sum[resource] += usage[resource];
    }
  }
  return [...accounts.values()].flatMap(({ account: { scope, who, allowance }, users, sum }) => {
    const resource = WATCHED_RESOURCES.find((each) => sum[each] > (allowance[each] ?? Infinity));
    if (resource === undefined) return [];
    const over: Over = {
      scope,
      who,
      what: resource,
      used: sum[resource],
      max: allowance[resource]!,
    };
    return [{ who: users.at(-1)!, over, shared: users.length > 1 }];
  });
}

export class AllowanceWatch {
  readonly #running = new Set<WatchedProgram>();
  #timer: NodeJS.Timeout | null = null;

  /** Call before the program starts any process. */
  add(program: WatchedProgram): void {
    try {
      writeFileSync(`/proc/${program.pid}/oom_score_adj`, OOM_SCORE_ADJ);
    } catch {
      // There is no /proc, or the process has exited.
    }
    this.#running.add(program);
    if (this.#timer !== null) return;
    const newPids = new NewPids(performance.now());
    this.#timer = setInterval(() => void this.#sample(newPids), SAMPLE_MS);
  }

  remove(program: WatchedProgram): void {
    this.#running.delete(program);
    if (this.#running.size > 0 || this.#timer === null) return;
    clearInterval(this.#timer);
    this.#timer = null;
  }

  async #sample(newPids: NewPids): Promise<void> {
    const running = [...this.#running];
    const withFiles = running.some(({ accounts }) =>
      accounts.some(({ allowance }) => allowance.files !== undefined),
    );
    const usageByPid = await measureUsage(running, withFiles, newPids.take(performance.now()));
    for (const { who, over, shared } of findOverLimit(running, usageByPid)) {
      if (this.#running.has(who)) who.over(over, shared);
    }
  }
}
