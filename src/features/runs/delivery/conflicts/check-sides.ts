/**
 * Extends `work.check` for a commit in which two changes met: the tests of each side must be seen
 * to pass on it.
 */
import type { work } from '../../contracts/index.ts';
import type { ActivityIo } from '../../../../runtime/embedded/index.ts';
import { writeTemporaryCommit } from '../../workspace/io/repository/commits.ts';
import { runtimeGit } from '../../workspace/io/repository/compose.ts';
import type { WorkTable } from '../../activity-options.ts';
import {
  type Checks,
  type FileVersion,
  readVerdicts,
  runChecks,
  TreeEditor,
  type Verdict,
} from '../../checks/io/index.ts';
import { VIOLATIONS_MAX } from '../../core/actor/bounds.ts';
import { addedLines } from '../../verdict/added-code.ts';
import { failureText } from '../../verdict/core/failure-text.ts';
import { boundedReasons } from '../../verdict/core/review.ts';
import { isTestFile } from '../../verdict/core/screening/file-roles.ts';
import { removeReproduction } from '../../verdict/reproduction/reproduction-tree.ts';
import { findLostTests, type LostTests } from '../core/combinations.ts';
import { findUnrunInsertions } from './unrun-insertions.ts';

type Check = WorkTable['work.check'];

/**
 * A combination that loses any test, or whose inserted lines do not run, is rejected. So is a
 * resolution that loses a test of the other side, whatever the task claims or allows. An agent may
 * rename its own tests, so its resolution is held only if they have become fewer, or if they pass
 * only because it has rewritten them.
 */
export function checkingSides(checks: (repository: string) => Checks, check: Check): Check {
  return async (payload, io) => {
    const result = await check(payload, io);
    const { sides } = payload;
    if (sides === undefined || result.violations.length > 0 || result.untested !== undefined) {
      return result;
    }
    const lost = await compareSides(checks(payload.repository), payload, sides, result, io);

    const isResolution = sides.combined.length === 0;
    const ownLost = lost
      .flatMap(({ own, unmatched }) => (isResolution && own.length <= unmatched ? [] : own))
      .map(
        (test) =>
          `${test}: this change had the test, but it is now missing, or shadowed by one of the same name`,
      );
    let details = lost
      .flatMap(({ other }) => other)
      .map((test) => `${test}: this test of the other change no longer passes`);
    if (!isResolution) details = details.concat(ownLost);
    if (lost.length === 0 && sides.combined.some(isTestFile)) {
      details.push('no check reports which of the combined tests ran');
    }
    if (details.length > 0) {
      const violations = details
        .slice(0, VIOLATIONS_MAX)
        .map((detail) => ({ rule: 'test-disappeared' as const, detail }));
      return rejected(result, violations, failureText({ violations }));
    }

    const specs = (await readVerdicts(io.blobs, result.blob)).flatMap(({ spec }) => spec ?? []);
    if (sides.readsCoverage) {
      const unrun = await findUnrunInsertions(
        checks(payload.repository),
        payload,
        sides,
        specs,
        io,
      );
      if (unrun.length > 0) {
        const detail = `no test runs ${unrun.join(', ')}, so the combination has to be read`;
        return rejected(result, [{ rule: 'not-mended', detail }], detail);
      }
    }

    const reasons = boundedReasons([
      ...ownLost.map((detail) => ({ kind: 'removed-test' as const, detail })),
      ...lost.flatMap(({ rewritten }) =>
        rewritten.map((test) => ({
          kind: 'edited-test' as const,
          detail: `${test}: it fails as it was written before the conflict`,
        })),
      ),
    ]);
    if (reasons.length === 0) return result;
    return { ...result, review: [...(result.review ?? []), ...reasons] };
  };
}

/** Keeps only the verdicts of a check, because its evidence no longer counts. */
function rejected(
  { verdicts, blob }: work.CheckResult,
  violations: work.CheckResult['violations'],
  failure: string,
): work.CheckResult {
  return { verdicts, blob, violations, failure };
}

/** Returns an entry for each check whose tests can be compared. */
async function compareSides(
  checks: Checks,
  payload: work.CheckPayload,
  sides: work.CheckedSides,
  checked: work.CheckResult,
  io: ActivityIo,
): Promise<(LostTests & { readonly rewritten: readonly string[] })[]> {
  const { supersedes, single } = payload;
  const baseline = await readVerdicts(io.blobs, checked.base?.blob ?? payload.baseline);
  const all = await readVerdicts(io.blobs, checked.blob);
  const results = all.filter(
    ({ check, tests, counts }) =>
      (tests ?? counts) !== null && baseline.some((other) => other.check === check),
  );
  if (results.length === 0) return [];

  const request = {
    checks: all.flatMap(({ spec }) => spec ?? []),
    wants: ({ name }: work.CheckSpec): boolean => results.some(({ check }) => check === name),
    blames: (): boolean => false,
    serial: payload.serial,
    unstable: checked.base?.unstable ?? payload.unstable,
  };
  const { places } = checks.options;
  const site = {
    io,
    options: await runtimeGit(io, places, payload),
    trees: await TreeEditor.open(io, places, payload),
  };
  const verdictsAt = async (commit: string): Promise<Verdict[]> => {
    const whole = await site.trees.readTreeId(commit);
    // A reproduction that was revised after a reply is no longer a test of either side.
    const tree =
      supersedes === undefined ? whole : await removeReproduction(site, whole, supersedes);
    const measured = await runChecks(checks, { ...payload, tree }, request, io);
    return measured.problem === null ? measured.results.map(({ verdict }) => verdict) : [];
  };

  const others = supersedes && single ? await verdictsAt(single.parent) : baseline;
  const storedBase = supersedes ? undefined : sides.baseline;
  const bases = storedBase
    ? await readVerdicts(io.blobs, storedBase)
    : await verdictsAt(sides.base);
  const owns = await verdictsAt(sides.change);

  let asWritten: Verdict[] = [];
  const isResolution = sides.combined.length === 0;
  const restored = isResolution ? await withTestsAsWritten(site.trees, sides, payload) : null;
  if (restored !== null) {
    asWritten = await verdictsAt(await writeTemporaryCommit(site.options.objects, restored));
  }

  return results.flatMap((result) => {
    const find = (verdicts: readonly Verdict[]): Verdict | undefined =>
      verdicts.find(({ check }) => check === result.check);
    const base = find(bases) ?? { ...result, tests: null, counts: null };
    const [own, other, written] = [owns, others, asWritten].map(find);
    if (own === undefined || other === undefined) return [];

    const lost = findLostTests({ base, own, other, result });
    if (!lost) return [];
    if (written === undefined) return { ...lost, rewritten: [] };

    const tests = written.tests ?? (own.tests && {});
    const lostAsWritten = findLostTests({ base, own, other: base, result: { ...written, tests } });
    return { ...lost, rewritten: lostAsWritten?.own ?? [] };
  });
}

/**
 * Returns the resolved `tree` with the change's own versions of the test files that lost a line of
 * it, or gained a line that neither side wrote. Returns null if there is no such file.
 */
async function withTestsAsWritten(
  trees: TreeEditor,
  { base, change }: work.CheckedSides,
  { tree, single }: work.CheckPayload,
): Promise<string | null> {
  const others = await trees.changes(change, single?.parent ?? base);
  const testFiles = (await trees.changes(base, change)).filter(({ path }) => isTestFile(path));
  const written = new Map(testFiles.map((file) => [file.path, file]));

  const restored = new Map<string, FileVersion | null>();
  for (const { path, after: resolved } of await trees.changes(change, tree)) {
    const file = written.get(path);
    if (file === undefined) continue;
    const other = others.find((changed) => changed.path === path)?.after ?? null;
    await trees.load([file.before, file.after, resolved, other]);

    const gained = (from: FileVersion | null, to: FileVersion | null): string[] =>
      addedLines({ path, before: trees.text(from) ?? '', after: trees.text(to) ?? '' })
        .split('\n')
        .filter((line) => line.trim() !== '');
    const lost = new Set(gained(resolved, file.after));
    const otherLines = new Set(gained(null, other));
    const hasLostLine = gained(file.before, file.after).some((line) => lost.has(line));
    const hasNewLine = gained(file.after, resolved).some((line) => !otherLines.has(line));
    if (hasLostLine || hasNewLine) restored.set(path, file.after);
  }
  return restored.size === 0 ? null : trees.edited(tree, restored);
}
