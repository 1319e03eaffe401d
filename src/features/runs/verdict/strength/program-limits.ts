/**
 * Applies the `each` limits to the tests that run with a fault, so that a runaway mutant cannot use
 * up the run's.
 */
import { randomUUID } from 'node:crypto';
import { formatProgramLimit } from '../../budget/limit-text.ts';
import type { work } from '../../contracts/index.ts';
import type { Account, Exec } from '../../../../runtime/embedded/exec.ts';

/**
 * Wraps `exec` so that each program has `allowance` to itself. If a limit stops one, the result's
 * `error` names that limit.
 */
export function limitingEachProgram(exec: Exec, allowance: work.Allowance): Exec {
  return async (argv, options) => {
    if (options.plumbing === true) return exec(argv, options);
    const account: Account = { scope: 'attempt', who: randomUUID(), allowance };
    const result = await exec(argv, {
      ...options,
      accounts: [account, ...(options.accounts ?? [])],
    });
    return result.ended === 'over-limit'
      ? { ...result, error: formatProgramLimit(result.over!) }
      : result;
  };
}
