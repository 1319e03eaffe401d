/**
 * Distinguishes a check that fails because of the code from an "unusable" one, whose result cannot
 * show whether a change made things worse. For an unusable check it gives the cause and a remedy.
 */
import { mkdir, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { work } from '../../contracts/index.ts';
import { truncate } from '../../../../core/kernel/truncate.ts';
import { isErrorOutsideTests } from '../../contracts/completion.ts';
import type { ActivityIo } from '../../../../runtime/embedded/activity.ts';
import {
  formatMissingFilesHint,
  type IgnoredFile,
  listMissingIgnoredFiles,
} from '../../workspace/io/environment/ignored.ts';
import { childEnv } from '../../workspace/io/environment/env.ts';
import type { Checks, TreeOfRun } from './checker.ts';
import { OFFLINE } from './error-messages.ts';
import { isLoadFailure } from './parse/crashes.ts';
import {
  type Cause,
  causeOutsideCode,
  type CheckEnvironment,
  isServiceVariable,
} from './sandbox-causes.ts';
import { hasTestFiles } from './test-files.ts';
import { verdictKey } from './verdict-cache.ts';
import {
  type Obstacle,
  type VerdictWithSpec,
  summarizeVerdict,
  testedNothing,
  type Verdict,
} from './verdicts.ts';
import { CI_FILE } from './detection/detect.ts';
import { isOptionalCheck } from '../../../../migrations/features/runs/checks/io/stored-checks.ts';

const OUTPUT_LINES = 20;
/** How many unusable checks have their output quoted. More would not fit in a record. */
const OUTPUTS_MAX = 3;
const CAUSE_CHARS_MAX = 1000;
const SKIP_NOTE_CHARS_MAX = 600;
/** Variables that `--pass-env` cannot pass, or that differ in every process. */
const NOT_PASSABLE =
  /^(?:npm_|NODE_(?:OPTIONS|PATH|TEST_CONTEXT)$|GIT_|INIT_CWD$|VITEST|JEST_|PYTEST_|RUST_BACKTRACE$)/;

/** What the user can do about a check that cannot run. */
const REMEDIES: Readonly<Record<Obstacle | 'other', string>> = {
  step: 'Correct the job under jobs: in skein.yaml, which skein init --print shows',
  service: 'Correct that, or turn off private services with services: [] in skein.yaml',
  setup: 'Correct setup: in skein.yaml',
  'go-module': 'Run go mod download in the directory of that module',
  'maven-artifact': 'Run mvn test once in your working tree, which downloads it',
  'sarif-report': 'Correct the command of the scanner, or sarif: under checks: in skein.yaml',
  'junit-report':
    'Correct junit: under checks: in skein.yaml, or the command that writes the report',
  other:
    'Install what is missing, prepare the checkout with setup: in skein.yaml, or name another command with --check',
};

/**
 * Determines whether checks are unusable, and why. One instance serves one activity. It lists the
 * user's git-ignored files at most once, and only if a check failed.
 */
export class Diagnosis {
  readonly #target: TreeOfRun;
  readonly #checks: Checks;
  readonly #io: ActivityIo;
  #ignored: Promise<readonly IgnoredFile[]> | null = null;

  constructor(target: TreeOfRun, checks: Checks, io: ActivityIo) {
    this.#target = target;
    this.#checks = checks;
    this.#io = io;
  }

  /** Returns why the check is unusable, or null if its verdict can be compared with another. */
  async diagnose(verdict: Verdict, spec: work.CheckSpec): Promise<work.UnusableCheck | null> {
    if (hasOnlineTests({ ...verdict, spec })) return null;
    const cause = (await this.outsideCode(verdict)) ?? withoutResult(verdict, spec);
    return cause === null ? null : { check: verdict.check, ...cause };
  }

  /**
   * Returns why a check that exits with 0 is unusable: its tests did not run. Such a check still
   * rejects a change that makes it fail. `all` has the verdicts of all checks on the same tree.
   */
  async diagnoseUntested(
    verdict: VerdictWithSpec,
    all: readonly VerdictWithSpec[],
  ): Promise<work.UnusableCheck | null> {
    if (!testedNothing(verdict) || mayTestNothing(verdict.spec, all)) return null;
    const { check, failed, skipNote } = summarizeVerdict(verdict);
    if (failed > 0) {
      return {
        check,
        cause: 'It exits with 0, but no test passed',
        remedy: 'Make it fail when its tests fail',
      };
    }
    if (skipNote !== undefined) {
      const remedy =
        (await this.#grantForSkips(verdict)) ??
        'Provide what those tests need, or name another command with --check';
      return { check, cause: `It exits with 0, but no test ran: ${skipNote}`, remedy };
    }
    if (!(await hasTestFiles(verdict.spec, this.#target, this.#io))) return null;
    const remedy =
      'Use --check to name a command that runs the tests in a fresh checkout, which has no uncommitted changes';
    return { check, cause: 'It exits with 0, but no test ran', remedy };
  }

  /** Like `summarizeVerdict`, but also names the grant that may let skipped tests run. */
  async summarize(verdict: Verdict): Promise<work.VerdictSummary> {
    const summary = summarizeVerdict(verdict);
    const grant = summary.skipNote === undefined ? null : await this.#grantForSkips(verdict);
    return grant === null
      ? summary
      : { ...summary, skipNote: truncate(`${summary.skipNote}. ${grant}`, SKIP_NOTE_CHARS_MAX) };
  }

  async #grantForSkips({ skips }: Verdict): Promise<string | null> {
    if (skips === undefined) return null;
    const environment = this.#environment();
    const name = skips.variables.find((variable) => environment.withheld.includes(variable));
    if (name === undefined) {
      return (await causeOutsideCode(skips.reasons, environment))?.remedy ?? null;
    }
    const warning = isServiceVariable(name)
      ? ', which lets unreviewed code write to that server, or services: for a private one'
      : '';
    return `Checks do not get ${name}: add --pass-env ${name}${warning}`;
  }

  /**
   * Adds the end of the check's output and the path of its log. `index` counts the unusable checks
   * before this one.
   */
  async withOutput(
    found: work.UnusableCheck,
    { check, output, tail, spec }: Verdict,
    index: number,
  ): Promise<work.UnusableCheck> {
    const problem = withJobRemedy(found, spec);
    if (tail.trim() === '' || index >= OUTPUTS_MAX) return problem;
    const { places, logDirectory = join(places.runDirectory(this.#target.run), 'logs') } =
      this.#checks.options;
    const log = join(
      logDirectory,
      `${check.replaceAll(/[^\w-]+/g, '-').slice(0, 60)}-${verdictKey([check]).slice(0, 8)}.log`,
    );
    const lines = tail.split('\n').filter((line) => line.trim() !== '');
    const quoted = { ...problem, output: lines.slice(-OUTPUT_LINES).join('\n') };
    try {
      await mkdir(logDirectory, { recursive: true });
      await writeFile(log, output === null ? tail : await this.#io.blobs.get(output), {
        mode: 0o600,
      });
      return { ...quoted, log };
    } catch {
      return quoted; // the diagnosis matters more than its log, for example on a full disk
    }
  }

  /** Returns why the check fails only inside Skein, if its output shows that. */
  async outsideCode(verdict: Verdict): Promise<Cause | null> {
    // Skip a check with lint findings. They quote the code, so their text could be mistaken for an
    // error of the tool.
    if (verdict.status === 'green' || verdict.findings.some(isDiagnostic)) return null;
    return causeOutsideCode(verdict.clues ?? [], this.#environment());
  }

  #environment(): CheckEnvironment {
    const passedEnv = this.#childEnv();
    return {
      repository: this.#target.repository,
      sandbox: this.#target.sandbox,
      access: this.#checks.options.access,
      withheld: Object.keys(this.#checks.env).filter(
        (name) => !Object.hasOwn(passedEnv, name) && !NOT_PASSABLE.test(name),
      ),
      ignored: async () => (await this.#ignoredFiles()).map(({ path }) => path),
    };
  }

  /**
   * Returns a note about git-ignored files that the failing checks may need, even if their output
   * names none.
   */
  async ignoredFileNotes(verdicts: readonly Verdict[]): Promise<string[]> {
    const failed = verdicts.filter((verdict) => verdict.status !== 'green');
    if (failed.length === 0) return [];
    const ignored = await this.#ignoredFiles();
    const output = failed.map((verdict) => `${verdict.cause}\n${verdict.tail}`).join('\n');
    const named = ignored.filter((file) => output.includes(file.path.replace(/\/$/, '')));
    const text = formatMissingFilesHint(named.length > 0 ? named : ignored);
    return text === ''
      ? []
      : [`${failed.map((verdict) => verdict.check).join(', ')}: failed in a fresh clone; ${text}`];
  }

  #ignoredFiles(): Promise<readonly IgnoredFile[]> {
    return (this.#ignored ??= listMissingIgnoredFiles(
      this.#target.repository,
      this.#io.exec,
      this.#childEnv(),
    ));
  }

  #childEnv(): Record<string, string> {
    return childEnv({
      from: this.#checks.env,
      temp: tmpdir(),
      port: 0,
      passEnv: this.#checks.options.passEnv ?? [],
    });
  }
}

/**
 * Returns why failing tests are not known failures: their job lacks a service or a step, whose
 * absence may be the cause.
 */
export function incompleteJob(
  verdict: VerdictWithSpec,
  all: readonly VerdictWithSpec[],
): work.UnusableCheck | null {
  const { check, status, spec } = verdict;
  if (status === 'green' || spec.kind !== 'tests' || spec.optional === true) return null;

  const earlier = all
    .slice(0, all.indexOf(verdict))
    .filter((other) => other.spec.step && other.spec.step.job === spec.step?.job);
  const broken = earlier.find(
    (other) => other.spec.kind === 'build' && withoutResult(other, other.spec) !== null,
  );
  const lacks =
    spec.job?.lacks ??
    (broken && !hasOnlineTests(verdict)
      ? `the step ${broken.check}, which fails here (${broken.cause})`
      : undefined);
  if (lacks === undefined) return null;
  const remedy =
    'Provide that, or correct the job under jobs: in skein.yaml, which skein init --print shows';
  return { check, cause: truncate(`It fails without ${lacks}`, CAUSE_CHARS_MAX), remedy };
}

/**
 * Whether a step reaches its tests, and the smaller part of them fails because it calls other
 * machines. Those are known failures.
 */
export function hasOnlineTests(verdict: VerdictWithSpec): boolean {
  const { passed, failed } = summarizeVerdict(verdict);
  // The cause has the first error, and Node's fetch reports its own cause on a later line.
  const lines = verdict.cause.includes('fetch failed') ? (verdict.clues ?? []) : [verdict.cause];
  return (
    verdict.spec.step !== undefined &&
    failed > 0 &&
    passed > failed &&
    lines.some((line) => OFFLINE.test(line))
  );
}

/** A step's remedy ends with the line that leaves its job out. */
function withJobRemedy(
  problem: work.UnusableCheck,
  spec: work.CheckSpec | undefined,
): work.UnusableCheck {
  if (spec?.step === undefined) return problem;
  const { job } = spec.step;
  const key = /^[A-Za-z][\w/-]*$/.test(job) ? job : `'${job.replaceAll("'", "''")}'`;
  return {
    ...problem,
    remedy: `${problem.remedy}. To leave the job out, add "jobs: { ${key}: false }" to skein.yaml`,
  };
}

/** Whether other checks make up for one that runs no test. */
function mayTestNothing(spec: work.CheckSpec, all: readonly VerdictWithSpec[]): boolean {
  const withPassingTests = all.filter((other) => summarizeVerdict(other).passed > 0);
  return withPassingTests.some(
    (other) =>
      spec.optional === true || (spec.step !== undefined && other.spec.step?.job === spec.step.job),
  );
}

/**
 * Whether an optional check is ignored ("set aside") because it failed in the baseline. That
 * happens in two cases:
 * - The failure left no result to compare.
 * - The check is a build, or a linter from a CI workflow. Since it already fails here, its tools or
 *   settings differ from CI's, so its new findings would not match CI's either.
 */
export function isSetAside(baseline: VerdictWithSpec): boolean {
  const { spec, status } = baseline;
  if (!isOptionalCheck(spec) || status === 'green') return false;
  return passesInCi(spec) || withoutResult(baseline, spec) !== null;
}

/**
 * Returns a note that tells the user why a check is ignored although the run continues. Returns
 * null if the check is not ignored.
 */
export async function setAsideNote(
  verdict: VerdictWithSpec,
  all: readonly VerdictWithSpec[],
  diagnosis: Diagnosis,
): Promise<string | null> {
  if (
    !isSetAside(verdict) ||
    !(
      passesInCi(verdict.spec) ||
      verdict.spec.source.endsWith(' scripts.build') ||
      hasUsableTests(all)
    )
  ) {
    return null;
  }
  const hasFailedToBuild = verdict.spec.kind === 'build' && verdict.status === 'red';
  const problem = await (hasFailedToBuild
    ? diagnosis.outsideCode(verdict)
    : diagnosis.diagnose(verdict, verdict.spec));
  const failure = hasFailedToBuild
    ? `It fails on the base: ${verdict.cause}`
    : 'It fails here, so this machine differs from CI';
  const why = problem === null ? failure : `${problem.cause}. ${problem.remedy}`;
  return `${verdict.check} does not judge changes until it passes. ${why}`;
}

const passesInCi = ({ source, kind, step }: work.CheckSpec): boolean =>
  kind === 'build' || ((step !== undefined || CI_FILE.test(source)) && kind !== 'tests');

/** Whether at least one test check has results that can be compared. */
function hasUsableTests(all: readonly VerdictWithSpec[]): boolean {
  return all.some(
    (other) =>
      other.spec.kind === 'tests' &&
      !testedNothing(other) &&
      withoutResult(other, other.spec) === null,
  );
}

/**
 * Returns why the verdict cannot reveal a regression, such as a timeout or a crash before any test
 * ran. Returns null if the check passed, or reported tests or findings that can be compared.
 */
export function withoutResult(verdict: Verdict, spec: work.CheckSpec): Cause | null {
  const { status, cause } = verdict;
  if (status === 'green') return null;
  if (status === 'timed-out') {
    return {
      cause: `It did not finish within ${Math.round(spec.timeout / 1000)} s`,
      remedy:
        'Use --check to name a command that exits, or raise its minutes: under checks: in skein.yaml',
    };
  }
  if (status === 'unavailable') {
    return { cause: `It cannot run: ${cause}`, remedy: REMEDIES[verdict.obstacle ?? 'other'] };
  }
  const { passed, failed } = summarizeVerdict(verdict);
  const unloadable = verdict.findings.filter(isLoadFailure).length;
  // Some runners count a file that fails to load as a failing test, so only failures beyond
  // `unloadable` are real results.
  if (passed > 0 || failed > unloadable || verdict.findings.some(isDiagnostic)) return null;
  if (unloadable > 0 || verdict.counts !== null) {
    return {
      cause: `It fails before any test runs: ${cause}`,
      remedy:
        'Fix that error, prepare the checkout with setup: in skein.yaml, or name another command with --check',
    };
  }
  return {
    cause: `It fails without naming a test or a finding, so a new failure would go unnoticed: ${cause}`,
    remedy:
      'Make it pass, name its JUnit report with junit: under checks: in skein.yaml, or name another command with --check',
  };
}

function isDiagnostic(finding: string): boolean {
  return !isLoadFailure(finding) && !isErrorOutsideTests(finding);
}
