/**
 * Renews the baseline of a run that 0.5.0 began, which was read from console text. Compared with a
 * runner's events, an error that the text missed would look new, and a printed line that it took
 * for a test would look removed.
 */
import type { work } from '../../../../../features/runs/contracts/index.ts';
import type { ActivityIo } from '../../../../../runtime/embedded/activity.ts';
import { readCommit } from '../../../../../features/runs/workspace/io/repository/commits.ts';
import type { Checks, Measured } from '../../../../../features/runs/checks/io/checker.ts';
import { runChecks } from '../../../../../features/runs/checks/io/retry.ts';
import type { VerdictWithSpec } from '../../../../../features/runs/checks/io/verdicts.ts';

export async function renewTextBaseline(
  checks: Checks,
  payload: work.CheckPayload,
  { stored, change }: { readonly stored: readonly VerdictWithSpec[]; readonly change: Measured },
  io: ActivityIo,
): Promise<readonly VerdictWithSpec[]> {
  const withEvents = change.results.flatMap(({ verdict }) =>
    verdict.report === undefined ? [] : verdict.check,
  );
  const outdated = stored.filter(
    ({ check, report, counts }) =>
      report === undefined && counts !== null && withEvents.includes(check),
  );
  const { single, repository, serial, unstable } = payload;
  if (outdated.length === 0 || single === undefined) return stored;

  const { tree } = await readCommit(io, single.parent, { cwd: repository, asUser: true });
  const wants = ({ name }: work.CheckSpec): boolean => outdated.some(({ check }) => check === name);
  const request = {
    checks: stored.map(({ spec }) => spec),
    wants,
    serial,
    unstable,
    blames: () => false,
  };
  const { results } = await runChecks(checks, { ...payload, tree }, request, io);
  return stored.map((old) => {
    const renewed = results.find(({ spec }) => spec.name === old.check)?.verdict;
    // A flaky failure must not become a known one.
    const isAlike =
      renewed?.status === old.status && (renewed.counts?.failed ?? 0) <= (old.counts?.failed ?? 0);
    return isAlike ? { ...old, ...renewed } : old;
  });
}
