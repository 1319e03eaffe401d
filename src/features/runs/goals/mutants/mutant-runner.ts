/**
 * Runs a repository's tests against mutants, which are small deliberate faults in its source. A
 * mutant is "killed" if a test run fails or hangs.
 *
 * A "lane" is the checkout or a copy of it, and lanes work in parallel. Each tries one mutant at a
 * time: first with the test files most likely to detect it, and then with the rest. A test run
 * stops at its first failure, and the mutated file is always restored afterwards.
 */
import { cp, mkdtemp, readdir, readFile, rm, symlink, writeFile } from 'node:fs/promises';
import { availableParallelism, tmpdir } from 'node:os';
import { basename, join } from 'node:path';
import {
  affectedTests,
  type ModuleGraph,
  moduleGraph,
  narrow,
  runnerOf,
  testFiles,
} from '../../checks/io/for-programs.ts';
import { runChild } from '../programs/child.ts';
import { plainJavaScriptPath } from '../programs/program-paths.ts';
import type { Check } from '../programs/probe.ts';
import { isTypeOnlyCheck } from '../programs/sources.ts';
import { EVENT_MARK, readEvents } from '../programs/test-events.ts';
import { applyMutant, type Mutant } from './operators.ts';
import { MutantCoverage } from './mutant-coverage.ts';

export type MutantOutcome =
  /** A test run failed or hung, so the tests detected the mutant. */
  | { readonly fate: 'killed' }
  /**
   * Every test that could detect it passed. `ran` is the number of test files run, or null for the
   * whole suite.
   */
  | { readonly fate: 'survived'; readonly ran: number | null }
  /**
   * `unreached`: no test executes the line. `undecided`: the time ran out before the outcome was
   * known.
   */
  | { readonly fate: 'unreached' }
  | { readonly fate: 'undecided' };

/** A test check that passed on the unmodified checkout, with the measurements from that run. */
interface Suite {
  readonly check: Check;
  readonly tests: readonly string[];
  /**
   * Coverage data that tells which test files execute each mutant. Null if the test runner does not
   * support it.
   */
  readonly reach: MutantCoverage | null;
  /** Duration of the whole suite on the unmodified checkout. */
  readonly wholeMs: number;
  /** Duration of each test file, by path. Empty if the runner does not report it. */
  readonly fileMs: ReadonlyMap<string, number>;
  readonly options: readonly string[];
  /**
   * Matches a failure in the output, so that a run can stop early. Null if only the exit code is
   * reliable.
   */
  readonly failure: RegExp | null;
}

/** More copies than this would contend for the disk. */
const LANES_MAX = 4;
/** Copying more files than this costs more time than the extra lane saves. */
const COPIED_FILES_MAX = 20_000;
/** The number of test files to run first. They kill most mutants. */
const FIRST_FILES = 3;
const GENERIC_FAILURE = /^[ \t]*(?:✖ |✘ |× |not ok \d(?!.*# (?:TODO|SKIP))|\d+\) )/m;
export class MutantRunner {
  readonly #lanes: string[];
  readonly #suites: readonly Suite[];
  readonly #graph: ModuleGraph;
  readonly #timeLeft: () => number;
  readonly #temp: string;

  private constructor(
    lanes: string[],
    suites: readonly Suite[],
    graph: ModuleGraph,
    left: () => number,
    temp: string,
  ) {
    this.#lanes = lanes;
    this.#suites = suites;
    this.#graph = graph;
    this.#timeLeft = left;
    this.#temp = temp;
  }

  /**
   * Runs the tests once on the unmodified checkout at `top`, to measure their duration and
   * coverage. `paths` lists the checkout's files, and `left` returns the remaining time in ms. If
   * mutants cannot be tried, returns the reason as a string.
   */
  static async open(
    top: string,
    checks: readonly Check[],
    paths: readonly string[],
    mutants: readonly Mutant[],
    left: () => number,
  ): Promise<MutantRunner | string> {
    if (checks.length === 0) return 'no check runs tests';
    const graph = await moduleGraph(paths, (path) =>
      readFile(join(top, path), 'utf8').catch(() => null),
    );
    const temp = await mkdtemp(join(tmpdir(), 'mutants-'));
    const copies = copyLanes(top, temp);
    const suites: Suite[] = [];
    let isOpen = false;
    try {
      for (const check of checks) {
        const suite = await measureSuite(
          top,
          check,
          paths,
          mutants,
          join(temp, `coverage-${suites.length}`),
          left(),
        );
        if (typeof suite === 'string') return suite;
        suites.push(suite);
      }
      if (suites.every(({ reach }) => reach?.loadsNoSources === true)) {
        return 'the tests load none of the source files; they may run build output instead';
      }
      const runner = new MutantRunner([top], suites, graph, left, temp);
      await runner.#addLanes(await copies);
      isOpen = true;
      return runner;
    } finally {
      if (!isOpen) {
        await copies;
        await rm(temp, { recursive: true, force: true });
      }
    }
  }

  get lanes(): number {
    return this.#lanes.length;
  }

  /** Whether coverage already shows that no test executes the mutant. */
  isUnreached(mutant: Mutant): boolean {
    return this.#suites.every((suite) => this.#stages(suite, mutant).length === 0);
  }

  get wholeMs(): number {
    return this.#suites.reduce((sum, suite) => sum + suite.wholeMs, 0);
  }

  /**
   * Tries the mutants in order across all lanes, and stops early once `enough` returns true.
   * Mutants that run out of time are not reported.
   */
  async tryAll(
    mutants: readonly Mutant[],
    onOutcome: (mutant: Mutant, fate: MutantOutcome) => void,
    enough: () => boolean = () => false,
  ): Promise<void> {
    let next = 0;
    await Promise.all(
      this.#lanes.map(async (lane) => {
        while (next < mutants.length && !enough() && this.#timeLeft() > 0) {
          const mutant = mutants[next]!;
          next += 1;
          const fate = await this.#try(mutant, lane);
          if (fate.fate !== 'undecided') onOutcome(mutant, fate);
        }
      }),
    );
  }

  async close(): Promise<void> {
    await rm(this.#temp, { recursive: true, force: true });
  }

  async #try(mutant: Mutant, lane: string): Promise<MutantOutcome> {
    const stages = this.#suites.flatMap((suite) => this.#stages(suite, mutant));
    if (stages.length === 0) return { fate: 'unreached' };
    const file = join(lane, mutant.path);
    const text = await readFile(file, 'utf8');
    let ran: number | null = 0;
    try {
      await writeFile(file, applyMutant(text, mutant));
      for (const { suite, files } of stages) {
        const { expected, bound: timeoutMs } = estimateTimes(suite, files);
        if (this.#timeLeft() < Math.min(timeoutMs, expected * 1.5)) return { fate: 'undecided' };
        const ended = await runTests(lane, suite, files, Math.min(timeoutMs, this.#timeLeft()));
        if (ended === 'failed') return { fate: 'killed' };
        if (ended === 'hung') {
          return this.#timeLeft() > 0 ? { fate: 'killed' } : { fate: 'undecided' };
        }
        ran = files === null || ran === null ? null : ran + files.length;
      }
    } finally {
      await writeFile(file, text);
    }
    return { fate: 'survived', ran };
  }

  /**
   * Returns the test runs to try a mutant with, in order. `files: null` means the whole suite.
   * - If no test executes the mutant, the list is empty.
   * - With exact coverage, the test files that execute it are run, the likeliest first. If a
   *   process outside any known test file executes it too (`elsewhere`), the whole suite follows
   *   those first files.
   * - Without exact coverage, the import graph may suggest a few files to run before the whole
   *   suite.
   */
  #stages(
    suite: Suite,
    mutant: Mutant,
  ): { readonly suite: Suite; readonly files: readonly string[] | null }[] {
    const { reach } = suite;
    const whole = { suite, files: null };
    if (reach?.neverLoads(mutant.path) === true) return [];
    if (reach?.exact === true) {
      const { tests, elsewhere } = reach.executedBy(mutant);
      const ordered = prioritizeTests(tests, mutant.path, suite.fileMs);
      const stages = [ordered.slice(0, FIRST_FILES), ordered.slice(FIRST_FILES)]
        .filter((files) => files.length > 0)
        .map((files) => ({ suite, files }));
      return elsewhere ? [...stages.slice(0, 1), whole] : stages;
    }
    const affected = affectedTests(this.#graph, suite.tests, [mutant.path]).tests;
    if (
      affected === null ||
      affected.length === 0 ||
      affected.length > suite.tests.length / 2 ||
      narrow(suite.check, affected) === null
    ) {
      return [whole];
    }
    return [
      { suite, files: prioritizeTests(affected, mutant.path, suite.fileMs).slice(0, FIRST_FILES) },
      whole,
    ];
  }

  /**
   * Uses the copies as lanes only if the unmodified tests pass in all lanes at once. Concurrent
   * test runs might conflict, for example on a port.
   */
  async #addLanes(copies: readonly string[]): Promise<void> {
    if (copies.length === 0) return;
    const lanes = [...this.#lanes, ...copies];
    const cheapest = this.#suites.toSorted((a, b) => a.wholeMs - b.wholeMs)[0]!;
    if (this.#timeLeft() < cheapest.wholeMs * 6) return;
    const ends = await Promise.all(
      lanes.map((lane) => runTests(lane, cheapest, null, 3 * cheapest.wholeMs + 2000)),
    );
    if (ends.every((end) => end === 'passed')) this.#lanes.push(...copies);
  }
}

/**
 * Returns a test run's `expected` duration, and the timeout (`bound`) after which it counts as
 * hung. If the runner reports no per-file times, each file is assumed to take twice the mean.
 */
function estimateTimes(
  { tests, wholeMs, fileMs }: Suite,
  files: readonly string[] | null,
): { expected: number; bound: number } {
  if (files === null) return { expected: wholeMs, bound: 3 * wholeMs + 2000 };
  const hasNoFileTimes = fileMs.size === 0;
  const each = (2 * wholeMs * availableParallelism()) / Math.max(1, tests.length);
  const sum = files.reduce(
    (total, path) => total + 400 + (fileMs.get(path) ?? (hasNoFileTimes ? each : wholeMs)),
    0,
  );
  const expected = Math.min(wholeMs, sum);
  return { expected, bound: hasNoFileTimes ? 3 * wholeMs : 3 * expected + 2000 };
}

/** Orders the tests: those named after the mutated file first, then the fastest. */
function prioritizeTests(
  tests: readonly string[],
  path: string,
  fileMs: ReadonlyMap<string, number>,
): string[] {
  const name = basename(path).replace(/\..*$/, '');
  const nameMismatch = (test: string): number =>
    name !== 'index' && basename(test).includes(name) ? 0 : 1;
  return tests.toSorted(
    (a, b) => nameMismatch(a) - nameMismatch(b) || (fileMs.get(a) ?? 0) - (fileMs.get(b) ?? 0),
  );
}

/**
 * Whether V8 coverage can be mapped to this check's source files. Runners that are not listed here
 * compile the code, so the offsets would not match.
 */
export function supportsCoverage(check: Check): boolean {
  const runner = runnerOf(check);
  return (
    runner === null ||
    runner === 'node' ||
    runner === 'borp' ||
    runner === 'tap' ||
    isTypeOnlyCheck(check)
  );
}

/**
 * Runs a check on the unmodified checkout and records its coverage and durations. Returns the
 * reason if it does not pass in time.
 */
async function measureSuite(
  top: string,
  check: Check,
  paths: readonly string[],
  mutants: readonly Mutant[],
  coverage: string,
  timeoutMs: number,
): Promise<Suite | string> {
  const runner = runnerOf(check);
  const tests = testFiles(check, paths) ?? [];
  const reach = supportsCoverage(check) ? new MutantCoverage(coverage, top, mutants, tests) : null;
  const reporter = plainJavaScriptPath(import.meta.url, '../programs/test-events');
  const options =
    runner === 'node' && !check.command.includes('--test-reporter')
      ? [`--test-reporter=${reporter}`]
      : [];
  await reach?.begin();
  const ended = await runChild({
    command: narrow(check, null, { options }) ?? check.command,
    cwd: join(top, check.directory),
    top,
    timeoutMs,
    ...(reach === null ? {} : { env: reach.env }),
  });
  await reach?.end();
  if (ended.ended === 'timed-out') return `${check.name} takes longer than the remaining time`;
  if (ended.ended !== 'exit' || ended.code !== 0) {
    return `${check.name} fails in this checkout before any mutation`;
  }
  const fileMs = new Map<string, number>();
  for (const event of readEvents(ended.stdout)) {
    const path = event.file.startsWith(`${top}/`) ? event.file.slice(top.length + 1) : event.file;
    if (event.whole) fileMs.set(path, event.ms);
  }
  const failure =
    options.length > 0
      ? new RegExp(`^${EVENT_MARK.replaceAll(/[{}"]/g, '\\$&')}.*"state":"fail"`, 'm')
      : GENERIC_FAILURE;
  // If the failure pattern matches even this passing output, it cannot be used to stop early.
  return {
    check,
    tests,
    reach,
    wholeMs: ended.ms,
    fileMs,
    options,
    failure: failure.test(ended.stdout) ? null : failure,
  };
}

/**
 * Runs `files`, or the whole suite if null, in one lane. `narrow` rewrites the check's command to
 * run only those files.
 */
async function runTests(
  lane: string,
  suite: Suite,
  files: readonly string[] | null,
  timeoutMs: number,
): Promise<'passed' | 'failed' | 'hung'> {
  const { check, failure, options } = suite;
  const line = narrow(check, files, { untilFailure: true, options }) ?? check.command;
  let partialLine = '';
  const ended = await runChild({
    command: line,
    cwd: join(lane, check.directory),
    top: lane,
    timeoutMs,
    enough: (chunk) => {
      if (failure === null) return false;
      const text = partialLine + chunk;
      partialLine = text.slice(text.lastIndexOf('\n') + 1).slice(-4096);
      return failure.test(text);
    },
  });
  if (ended.ended === 'timed-out') return 'hung';
  return ended.ended === 'exit' && ended.code === 0 ? 'passed' : 'failed';
}

/**
 * Copies the checkout for extra lanes, which share its installed packages. Makes no copies for a
 * workspace, whose packages link back into the original checkout.
 */
async function copyLanes(top: string, temp: string): Promise<string[]> {
  const wanted = Math.min(LANES_MAX, availableParallelism()) - 1;
  if (wanted < 1) return [];
  const manifest = await readFile(join(top, 'package.json'), 'utf8').catch(() => '{}');
  const names = await readdir(top).catch((): string[] => []); // the copy below then fails too
  if (
    /"workspaces"\s*:/.test(manifest) ||
    names.some((name) => /^(?:pnpm-workspace\.yaml|lerna\.json|\.pnp\.c?js)$/.test(name))
  ) {
    return [];
  }
  const lanes: string[] = [];
  let files = 0;
  try {
    for (let n = 1; n <= wanted; n += 1) {
      const lane = join(temp, `lane-${n}`);
      await cp(top, lane, {
        recursive: true,
        verbatimSymlinks: true,
        filter: (path) => {
          if (path === join(top, 'node_modules') || path === join(top, '.git')) return false;
          files += 1;
          if (files > COPIED_FILES_MAX * n) throw new Error('too many files to copy');
          return true;
        },
      });
      if (names.includes('node_modules')) {
        await symlink(join(top, 'node_modules'), join(lane, 'node_modules'));
      }
      lanes.push(lane);
    }
  } catch {
    // Continue with fewer lanes, which is only slower.
  }
  return lanes;
}
