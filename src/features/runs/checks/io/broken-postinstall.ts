/** Finds the `postinstall` scripts that fail with a change, and did not on the base. */
import type { work } from '../../contracts/index.ts';
import type { ActivityIo } from '../../../../runtime/embedded/activity.ts';
import { readCommit } from '../../workspace/io/repository/commits.ts';
import type { Checks } from './checker.ts';
import { runChecks } from './retry.ts';
import type { Verdict } from './verdicts.ts';

/** Its verdict tells only how the checkout was prepared, and is cached like any other. */
const NO_OP: work.CheckSpec = {
  name: 'postinstall',
  command: ':',
  directory: '',
  kind: 'build',
  timeout: 60_000,
  source: '',
};

export async function brokenPostinstall(
  checks: Checks,
  payload: work.CheckPayload,
  { before, after }: Readonly<Record<'before' | 'after', Verdict | undefined>>,
  io: ActivityIo,
): Promise<{ broken: work.Violation[]; added: work.ReviewReason[] }> {
  const failures = after?.postinstall?.filter(({ problem }) => problem !== null) ?? [];
  if (failures.length === 0 || payload.sandbox !== 'full') return { broken: [], added: [] };

  // A baseline that is taken on demand may consist of the change's own verdicts. A baseline that
  // names no scripts says nothing about them.
  let tree = payload.baseOnDemand?.tree;
  if (before?.postinstall === undefined && payload.single !== undefined) {
    tree ??= (
      await readCommit(io, payload.single.parent, { cwd: payload.repository, asUser: true })
    ).tree;
  }
  const base = tree === undefined ? undefined : { ...payload, tree, installOnline: false };
  const request = { checks: [NO_OP], serial: false, unstable: [], blames: () => false };
  const onBase =
    base === undefined ? before : (await runChecks(checks, base, request, io)).results[0]?.verdict;
  const problems = new Map(
    onBase?.postinstall?.map(({ manifest, problem }) => [manifest, problem]),
  );
  const describe = (onBaseIs: null | undefined, history: string): string[] =>
    failures.flatMap(({ manifest, problem }) =>
      problems.get(manifest) === onBaseIs ? `postinstall of ${manifest} ${history} ${problem}` : [],
    );
  return {
    broken: describe(null, 'works without the change, but now').map((detail) => ({
      rule: 'check-could-not-run',
      detail,
    })),
    // A new script may only lack the network, so a person decides.
    added: describe(undefined, 'is new, and').map((detail) => ({ kind: 'unusable-check', detail })),
  };
}
