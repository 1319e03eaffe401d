/**
 * Runs the tests that a reviewer wrote, with the change and without it, and finds the objections
 * that they show.
 */
import type { work } from '../../contracts/index.ts';
import { shellWord } from '../../../../core/kernel/index.ts';
import { truncate } from '../../../../core/kernel/truncate.ts';
import type { ActivityFunction } from '../../../../runtime/embedded/index.ts';
import {
  type Checks,
  readVerdicts,
  testsInState,
  TreeEditor,
  type Verdict,
} from '../../checks/io/index.ts';
import { holdsTestCases } from '../core/rename-test-file.ts';
import { type Failure, failuresWithoutChange } from '../core/reproduction-rules.ts';
import {
  readReproductionFiles,
  type ReproductionFile,
  storeReproductionFiles,
} from '../reproduction/reproduction-files.ts';
import {
  displayName,
  outputTail,
  readBaseline,
  type ReproductionSite,
  runInPrivateCheckout,
} from '../reproduction/run-reproduction.ts';

type Check = ActivityFunction<work.CheckPayload, work.CheckResult>;

const OBJECTIONS_NAMED = 10;
/** With the output, the source must fit in the message for the change's agent. */
const SOURCE_CHARS_MAX = 9000;
const REASON_CHARS_MAX = 300;
const FILES_TRIED_ALONE = 10;

/** Wraps `work.check`, so that a change that passes the checks also meets its reviewer's tests. */
export function tryingReviewerTests(checksOf: (repository: string) => Checks, check: Check): Check {
  return async ({ reviewerTests: request, ...payload }, io) => {
    const result = await check(payload, io);
    if (request === undefined || result.violations.length > 0 || result.untested !== undefined) {
      return result;
    }

    const checks = checksOf(payload.repository);
    const trees = await TreeEditor.open(io, checks.options.places, payload);
    const baseline = await readBaseline(io, request.baseline, payload.checks);
    const target = { ...payload, tree: await trees.readTreeId(request.change) };
    const known = new Set(
      (await readVerdicts(io.blobs, result.blob)).flatMap(({ tests }) => Object.keys(tests ?? {})),
    );
    const trial = new Trial(
      { checks, target, baseline, unstable: payload.unstable, io },
      request,
      known,
    );
    return { ...result, reviewerTrial: await trial.run(await trees.readTreeId(request.base)) };
  };
}

function formatTestFiles(files: readonly ReproductionFile[]): string {
  return files
    .map(
      ({ path, content }) =>
        `${path}:\n${content.includes(0) ? '(binary)' : String(content).trimEnd()}`,
    )
    .join('\n\n');
}

class Trial {
  readonly #site: ReproductionSite;
  readonly #request: work.ReviewerTestRequest;
  /** The tests that the checks report without the reviewer's files. */
  readonly #known: ReadonlySet<string>;

  constructor(
    site: ReproductionSite,
    request: work.ReviewerTestRequest,
    known: ReadonlySet<string>,
  ) {
    this.#site = site;
    this.#request = request;
    this.#known = known;
  }

  async run(baseTree: string): Promise<work.ReviewerTrial> {
    const files = await readReproductionFiles(this.#site.io.blobs, this.#request.tests);
    const [first = [], last = first] = await this.#runFiles(files, 2);
    const failedFirst = new Set(this.#failures(first).map(displayName));
    const failures = this.#failures(last).filter((failure) =>
      failedFirst.has(displayName(failure)),
    );
    if (failures.length === 0) {
      if (failedFirst.size > 0) return unusable('they fail only some of the time');
      if (!this.#passes(last, this.#request.objections)) return unusable('they did not run');
      return { objections: [], failed: 0, ...(await this.#store(files)) };
    }

    const [onBase = []] = await this.#runFiles(files, 1, baseTree);
    const objections = failures.map((failure) => ({
      test: this.#name(failure),
      isRegression: passedIn(onBase, failure),
    }));
    const isUnexplained =
      failures[0]!.test === null && !objections.some(({ isRegression }) => isRegression);
    const broken = isUnexplained ? last.find(isBroken) : undefined;
    if (broken !== undefined) {
      return unusable(`they did not run: ${broken.findings[0] ?? broken.cause}`);
    }

    const passing = await this.#findPassingFiles(files);
    const source = formatTestFiles(files.filter((file) => !passing.includes(file)));
    return {
      objections: objections.slice(0, OBJECTIONS_NAMED),
      failed: failures.length,
      source: truncate(
        source,
        SOURCE_CHARS_MAX,
        `\n[cut: the tests have ${source.length} characters]`,
      ),
      output: outputTail(last),
      ...(passing.length > 0 &&
        (await this.#store(files.filter((file) => passing.includes(file) || !hasCases(file))))),
    };
  }

  /**
   * Runners do not all say which file a test is in, so each file runs alone, with the helpers and
   * fixtures.
   */
  async #findPassingFiles(files: readonly ReproductionFile[]): Promise<ReproductionFile[]> {
    const cases = files.filter(hasCases);
    const passing: ReproductionFile[] = [];
    for (const file of cases.length > 1 ? cases.slice(0, FILES_TRIED_ALONE) : []) {
      const [verdicts = []] = await this.#runFiles(
        files.filter((other) => other === file || !hasCases(other)),
        1,
      );
      if (this.#passes(verdicts, [])) passing.push(file);
    }
    // Files that fail only together must not all be committed.
    return passing.length === cases.length ? [] : passing;
  }

  /** Repeats a failing run, up to `times` runs in all. */
  #runFiles(
    files: readonly ReproductionFile[],
    times: number,
    tree: string = this.#site.target.tree,
  ): Promise<Verdict[][]> {
    const { tests } = this.#request;
    const paths = (files.some(hasCases) ? files.filter(hasCases) : files).map(({ path }) =>
      shellWord(path),
    );
    const command = tests.command?.replaceAll('{files}', () => paths.join(' ')) ?? null;
    const site = { ...this.#site, target: { ...this.#site.target, tree } };
    return runInPrivateCheckout(
      site,
      { ...tests, command },
      files,
      times,
      (verdicts) => this.#failures(verdicts).length > 0,
    );
  }

  /** If the runner names no test, the files stand for it. */
  #name({ check, test }: Failure): string {
    return displayName({ check, test: test ?? this.#request.tests.paths.join(', ') });
  }

  #failures(verdicts: readonly Verdict[]): Failure[] {
    return failuresWithoutChange({ ...this.#site, verdicts });
  }

  /**
   * Whether the tests are seen to pass. A test of an `earlier` objection that is now skipped has
   * not passed.
   */
  #passes(verdicts: readonly Verdict[], earlier: readonly work.Objection[]): boolean {
    if (this.#failures(verdicts).length > 0) return false;
    const named = verdicts.flatMap((verdict) =>
      testsInState(verdict, 'pass').map((test) => ({ check: verdict.check, test })),
    );
    const green = verdicts.filter(({ status }) => status === 'green');
    const passed = new Set(
      [...named, ...green.map(({ check }) => ({ check, test: null }))].map((test) =>
        this.#name(test),
      ),
    );
    if (earlier.length > 0) return earlier.every(({ test }) => passed.has(test));

    if (this.#request.tests.command === null) {
      return named.some(({ test }) => !this.#known.has(test));
    }
    return named.length > 0 || green.some(({ tests }) => tests === null);
  }

  async #store(files: readonly ReproductionFile[]): Promise<Pick<work.ReviewerTrial, 'passing'>> {
    return {
      passing: {
        ...this.#request.tests,
        ...(await storeReproductionFiles(this.#site.io.blobs, files)),
      },
    };
  }
}

function unusable(why: string): work.ReviewerTrial {
  return { objections: [], failed: 0, leftOut: truncate(why, REASON_CHARS_MAX, '...') };
}

function hasCases({ path, content }: ReproductionFile): boolean {
  return holdsTestCases(path, String(content));
}

function passedIn(verdicts: readonly Verdict[], { check, test }: Failure): boolean {
  const verdict = verdicts.find((candidate) => candidate.check === check);
  return test === null ? verdict?.status === 'green' : verdict?.tests?.[test] === 'pass';
}

/** Whether the command did not start or finish, or its tests did not load. */
function isBroken({ status, findings }: Verdict): boolean {
  return status !== 'green' && (status !== 'red' || findings.length > 0);
}
