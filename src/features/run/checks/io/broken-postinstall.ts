/** Finds the `postinstall` scripts that work on the base and fail with a change. */
import type { work } from '../../../../core/contracts/index.ts';
import type { ActivityIo } from '../../../../runtime/embedded/activity.ts';
import type { Checks } from './checker.ts';
import { runChecks } from './retry.ts';
import type { Verdict } from './verdicts.ts';

/** Its verdict tells only how the checkout was prepared, and is cached like any other. */
const NO_OP: work.CheckSpec = { name: 'postinstall', command: ':', directory: '', kind: 'build', timeout: 60_000, source: '' };

export async function brokenPostinstall(
  checks: Checks,
  payload: work.CheckPayload,
  { before, after }: Readonly<Record<'before' | 'after', Verdict | undefined>>,
  io: ActivityIo,
): Promise<work.Violation[]> {
  const failures = after?.postinstall?.filter(({ problem }) => problem !== null) ?? [];
  if (failures.length === 0 || payload.sandbox !== 'full') return [];

  // A baseline that is taken on demand may consist of the change's own verdicts.
  const base = payload.baseOnDemand && { ...payload, tree: payload.baseOnDemand.tree, installOnline: false };
  const request = { checks: [NO_OP], serial: false, unstable: [], blames: () => false };
  const onBase = base === undefined ? before : (await runChecks(checks, base, request, io)).results[0]?.verdict;
  return failures
    .filter(({ manifest }) => onBase?.postinstall?.find((result) => result.manifest === manifest)?.problem === null)
    .map(({ manifest, problem }) => ({
      rule: 'check-could-not-run',
      detail: `postinstall of ${manifest} works without the change, but now ${problem}`,
    }));
}
