/**
 * Runs checks on emptied code. A check may run a linter before its tests, and the linter may reject
 * Skein's edits. Such a check is run again on the `lintSafe` form of the edits, with the linters of
 * a Maven build switched off. This affects only the trial: the change itself has already passed the
 * unmodified check.
 */
import type { work } from '../../contracts/index.ts';
import type { Verdict } from '../../checks/io/index.ts';
import { testCounts } from '../core/landing-rule.ts';

const MAVEN_LINTERS = [
  'checkstyle',
  'pmd',
  'cpd',
  'spotbugs',
  'spotless.check',
  'fmt',
  'formatter',
  'spring-javaformat',
];
const SKIP_LINTERS = `export MAVEN_OPTS="$MAVEN_OPTS ${MAVEN_LINTERS.map((name) => `-D${name}.skip=true`).join(' ')}"; `;

export interface EmptiedTrial {
  readonly specs: readonly work.CheckSpec[];
  /** The tests of each check whose results are needed. */
  readonly tests: ReadonlyMap<string, ReadonlySet<string>>;
  /** Builds the emptied tree, or returns null if there is none. */
  readonly tree: (lintSafe: boolean) => Promise<string | null>;
  /**
   * Runs the checks that are named in `wanted`. Returns null if the tree's dependencies cannot be
   * installed.
   */
  readonly run: (
    tree: string,
    specs: readonly work.CheckSpec[],
    wanted: readonly string[],
  ) => Promise<ReadonlyMap<string, Verdict> | null>;
}

export interface EmptiedResult {
  readonly verdicts: readonly Verdict[];
  /** A note for each check, by name, that stopped before it reported the needed tests. */
  readonly notes: Readonly<Record<string, string>>;
}

export async function runOnEmptiedCode({
  specs,
  tests,
  tree,
  run,
}: EmptiedTrial): Promise<EmptiedResult> {
  const verdicts = new Map<string, Verdict>();
  const hasStopped = (verdict: Verdict): boolean =>
    stoppedBefore(verdict, tests.get(verdict.check)!);
  let wanted = [...tests.keys()];
  for (const lintSafe of [false, true]) {
    const emptied = wanted.length === 0 ? null : await tree(lintSafe);
    if (emptied === null) break;
    const trialSpecs = lintSafe
      ? specs.map((spec) => ({ ...spec, command: SKIP_LINTERS + spec.command }))
      : specs;
    for (const [check, verdict] of (await run(emptied, trialSpecs, wanted)) ?? []) {
      verdicts.set(check, verdict);
    }
    wanted = [...verdicts.values()].flatMap((verdict) =>
      verdict.status === 'red' && hasStopped(verdict) ? verdict.check : [],
    );
  }

  const notes = [...verdicts.values()]
    .filter(hasStopped)
    .map(({ check, cause }) => [
      check,
      `with the new functions emptied, ${check} failed without a result for the new tests: ${cause}`,
    ]);
  return {
    verdicts: [...verdicts.values()],
    notes: Object.fromEntries(notes) as Record<string, string>,
  };
}

/** Whether the check failed without a result for any of these tests. */
function stoppedBefore(verdict: Verdict, tests: ReadonlySet<string>): boolean {
  if (verdict.status === 'green') return false;
  if (verdict.tests !== null) {
    return ![...tests].some((test) => Object.hasOwn(verdict.tests!, test));
  }
  return (testCounts(verdict)?.failed ?? 0) <= verdict.findings.length;
}
