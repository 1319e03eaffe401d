/**
 * Runs a reproduction: first without the change, to establish that it fails, and then with the
 * change. The results are never cached by tree, because the reproduction's files are not part of
 * any tree.
 */
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import type { work } from '../../contracts/index.ts';
import { truncate } from '../../../../core/kernel/truncate.ts';
import type { ActivityIo } from '../../../../runtime/embedded/index.ts';
import {
  type Checks,
  type CoverageProbe,
  readVerdicts,
  testsInState,
  type TreeOfRun,
  type Verdict,
  type VerdictWithSpec,
} from '../../checks/io/index.ts';
import { missingReproduction } from '../core/completion.ts';
import { quoteFailingLines } from '../core/failing-lines.ts';
import {
  type Failure,
  failuresWithoutChange,
  findInconclusive,
  type ReproductionRun,
  remainingFailures,
} from '../core/reproduction-rules.ts';
import { requirementResults, type TestOutcomes } from '../core/requirements.ts';
import {
  type ReproductionFile,
  readReproductionFiles,
  writeReproductionFiles,
} from './reproduction-files.ts';
import { withSpecs } from '../../../../migrations/features/runs/checks/io/stored-checks.ts';

const COMMAND_TIMEOUT_MS = 600_000;
const OWN_CHECK = 'reproduction';
const NAMES_MAX = 10;
const NAME_CHARS_MAX = 200;
const REASON_CHARS_MAX = 400;
const DETAIL_CHARS_MAX = 4000;
const QUOTE_CHARS_MAX = 1500;

/**
 * Where a reproduction runs. `baseline` has the verdicts of the run's checks without the change and
 * without the reproduction.
 */
export interface ReproductionSite {
  readonly checks: Checks;
  readonly target: TreeOfRun & { readonly serial: boolean };
  readonly baseline: readonly VerdictWithSpec[];
  readonly unstable: readonly string[];
  readonly io: ActivityIo;
  /** Records the coverage of the first run with the change. */
  readonly probe?: CoverageProbe | undefined;
}

/** Reads the verdicts for a site's `baseline`. */
export async function readBaseline(
  io: ActivityIo,
  blob: work.CheckResult['blob'],
  checks: readonly work.CheckSpec[],
): Promise<VerdictWithSpec[]> {
  return withSpecs(await readVerdicts(io.blobs, blob), checks);
}

export type Validated =
  | { readonly ok: true; readonly reproduction: work.Reproduction }
  | { readonly ok: false; readonly why: string };

/**
 * Runs the reproduction twice on `site.target.tree`, which must not contain the change. It is valid
 * if the same tests fail both times, and print the text `expect` unless that is null.
 */
export async function validateReproduction(
  site: ReproductionSite,
  reproduction: work.Reproduction,
  expect: string | null,
): Promise<Validated> {
  const refuse = (why: string, verdicts: readonly Verdict[] = []): Validated => ({
    ok: false,
    why: [why, outputTail(verdicts)].filter((part) => part !== '').join('\n\n'),
  });

  const files = await readReproductionFiles(site.io.blobs, reproduction);
  const [first = [], second = []] = await runInPrivateCheckout(site, reproduction, files, 2);
  if (first.length === 0) return refuse('no check runs tests, and no command was given for them');
  // A missing module makes a check `unavailable`. That may be the very module that the task asks
  // for.
  const stuck = first.find(
    ({ status, exitCode }) => status === 'timed-out' || exitCode === null || exitCode >= 126,
  );
  if (stuck !== undefined) return refuse(`${stuck.check} did not run: ${stuck.cause}`, [stuck]);

  const failures = failuresWithoutChange(toRun(site, first));
  if (failures.length === 0) return refuse('none of its tests fails without the change');
  const repeated = failuresWithoutChange(toRun(site, second));
  if (JSON.stringify(failures) !== JSON.stringify(repeated)) {
    return refuse('its tests fail differently each time', second);
  }

  const failed = first.filter(({ check }) => failures.some((failure) => failure.check === check));
  if (expect !== null && !(await readOutput(site.io, failed)).includes(expect)) {
    return refuse(`its failures do not show the expected text "${expect}"`, failed);
  }

  const failsAt = {
    tree: site.target.tree,
    verdicts: await site.io.blobs.put(JSON.stringify(first)),
  };
  return { ok: true, reproduction: { ...reproduction, failsAt } };
}

export interface Tried {
  readonly result: work.ReproductionResult;
  readonly files: readonly ReproductionFile[];
  /** The verdicts with the change. */
  readonly verdicts: readonly VerdictWithSpec[];
  /** The verdicts without it, unless the reproduction is missing. */
  readonly before?: readonly Verdict[];
}

/**
 * Runs the reproduction on `site.target.tree`, which is `parentTree` with the change. A failure is
 * confirmed by a second run.
 */
export async function tryReproduction(
  site: ReproductionSite,
  given: work.Reproduction,
  parentTree: string,
): Promise<Tried> {
  const { author, paths, correction } = given;
  const missing = (why: string): Tried => ({
    result: missingReproduction(author, truncate(why, REASON_CHARS_MAX, '')),
    files: [],
    verdicts: [],
  });

  // The reproduction was written for an earlier commit. Another change may have fixed its cause
  // since.
  let { failsAt } = given;
  if (failsAt?.tree !== parentTree) {
    const onParent = { ...site, probe: undefined, target: { ...site.target, tree: parentTree } };
    const validated = await validateReproduction(onParent, given, null);
    if (!validated.ok) return missing(validated.why.split('\n')[0]!);
    failsAt = validated.reproduction.failsAt!;
  }

  const before = toRun(site, await readVerdicts(site.io.blobs, failsAt.verdicts));
  const files = await readReproductionFiles(site.io.blobs, given);
  const isFailing = (verdicts: readonly Verdict[]): boolean =>
    remainingFailures(before, verdicts).length > 0;
  const verdicts = (await runInPrivateCheckout(site, given, files, 2, isFailing)).at(-1)!;
  const failures = remainingFailures(before, verdicts);
  const inconclusive = failures.length === 0 ? findInconclusive(before, verdicts) : undefined;
  if (inconclusive !== undefined) {
    return missing(`${inconclusive.check} does not show that its tests pass with the change`);
  }

  const failing = failures.map(displayName);
  const tests = reproducingTests(before, verdicts);
  const result: work.ReproductionResult = {
    status: failing.length === 0 ? 'passes' : 'fails',
    author,
    paths,
    total: tests.length,
    tests: tests.slice(0, NAMES_MAX),
    failed: failing.length,
    failing: failing.slice(0, NAMES_MAX),
    detail: failing.length === 0 ? '' : await describeFailure(site.io, verdicts, files),
    requirements: requirementResults(given.requirements, testOutcomes(before, verdicts, failures)),
    ...(correction && { correction }),
  };
  return { result, files, verdicts, before: before.verdicts };
}

/**
 * Names the tests that fail without the change. If they did not load there, only the `verdicts`
 * with the change can name them.
 */
function reproducingTests(before: ReproductionRun, verdicts: readonly Verdict[]): string[] {
  const known = existingTests(before);
  return failuresWithoutChange(before).flatMap((failure) => {
    const now = verdicts.find(({ check }) => check === failure.check);
    if (failure.test !== null || now === undefined) return displayName(failure);

    const added = testsInState(now, 'pass').filter((test) => !known.has(test));
    if (added.length === 0) return displayName(failure);
    return added.map((test) => displayName({ ...failure, test }));
  });
}

/** The tests that the repository has without the reproduction. */
function existingTests({ baseline }: ReproductionRun): Set<string> {
  return new Set(baseline.flatMap((verdict) => Object.keys(verdict.tests ?? {})));
}

/** `verdicts` are those with the change, and `failures` what still fails there. */
function testOutcomes(
  before: ReproductionRun,
  verdicts: readonly Verdict[],
  failures: readonly Failure[],
): TestOutcomes {
  const known = existingTests(before);
  const passedBefore = new Set(before.verdicts.flatMap((verdict) => testsInState(verdict, 'pass')));
  const failedBefore = new Set(failuresWithoutChange(before).map(({ test }) => test));

  // A test of the repository may have the same name as one of the reproduction.
  const passed = verdicts.flatMap((verdict) => testsInState(verdict, 'pass'));
  const passing = passed.filter((test) => failedBefore.has(test) || !known.has(test));
  const failing = failures.flatMap(({ test }) => test ?? []);
  const isNamed = failures.length === 0 ? passing.length > 0 : failing.length === failures.length;
  const whole = failures.length === 0 ? 'passes' : 'fails';
  return {
    repaired: passing.filter((test) => !passedBefore.has(test)),
    failing,
    passing,
    existing: passed.filter((test) => known.has(test)),
    whole: isNamed ? null : whole,
  };
}

/**
 * Runs the reproduction up to `times` times while `again` holds, and returns the verdicts of each
 * run. The checkout is deleted instead of reused, because an agent could read it in the meantime.
 */
export function runInPrivateCheckout(
  { checks, target, baseline, io, probe }: ReproductionSite,
  { command, renamed = [] }: work.Reproduction,
  files: readonly ReproductionFile[],
  times: number,
  again: (verdicts: readonly Verdict[]) => boolean = () => true,
): Promise<VerdictWithSpec[][]> {
  let specs = baseline.map(({ spec }) => spec);
  let wants = (spec: work.CheckSpec): boolean => spec.kind === 'tests';
  if (command !== null) {
    const own: work.CheckSpec = {
      name: OWN_CHECK,
      command,
      directory: '',
      kind: 'tests',
      timeout: COMMAND_TIMEOUT_MS,
      source: OWN_CHECK,
      ...checks.jobField,
    };
    // A build step of the repository may have to run before the reproduction's own command.
    specs = [...specs.filter(({ kind }) => kind === 'build'), own];
    wants = (spec) => spec === own;
  }

  return checks.withEditableCheckout(
    target,
    { label: OWN_CHECK, isPrivate: true, keepsPictures: true },
    io,
    async (checkout) => {
      await writeReproductionFiles(checkout.directory, files);
      // The tests run under the names that their command knows. A committed copy would declare them
      // a second time.
      for (const { from, path } of renamed) {
        if (files.some((file) => file.path === from)) {
          await rm(join(checkout.directory, path), { force: true, recursive: true });
        }
      }

      let latest = await checkout.run(specs, wants, probe);
      const runs = [latest];
      while (runs.length < times && again(latest)) {
        latest = await checkout.run(specs, wants);
        runs.push(latest);
      }
      return runs;
    },
  );
}

function toRun(
  { baseline, unstable }: ReproductionSite,
  verdicts: readonly Verdict[],
): ReproductionRun {
  return { verdicts, baseline, unstable };
}

export function displayName({
  check,
  test,
}: {
  readonly check: string;
  readonly test: string | null;
}): string {
  return truncate(test ?? check, NAME_CHARS_MAX, '');
}

export function outputTail(
  verdicts: readonly Verdict[],
  charsMax: number = DETAIL_CHARS_MAX,
): string {
  const text = verdicts
    .filter(({ status }) => status !== 'green')
    .map(({ tail, cause }) => tail.trim() || cause)
    .join('\n');
  return text.slice(-charsMax).replace(/^[\uDC00-\uDFFF]/, '');
}

/** The end of the output, followed by the lines of the tests that it names. */
async function describeFailure(
  io: ActivityIo,
  verdicts: readonly Verdict[],
  files: readonly ReproductionFile[],
): Promise<string> {
  const sources = files.map(({ path, content }) => ({ path, text: String(content) }));
  const lines = quoteFailingLines(await readOutput(io, verdicts), sources);
  const quote =
    lines === '' ? '' : `\n\nThe failing lines of ${truncate(lines, QUOTE_CHARS_MAX, '...')}`;
  return outputTail(verdicts, DETAIL_CHARS_MAX - quote.length) + quote;
}

async function readOutput(io: ActivityIo, verdicts: readonly Verdict[]): Promise<string> {
  const texts = await Promise.all(
    verdicts.map(async ({ output, tail }) =>
      output === null ? tail : String(await io.blobs.get(output)),
    ),
  );
  return texts.join('\n');
}
