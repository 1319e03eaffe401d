/**
 * Determines which test files execute each mutant (a small fault to inject into the code), from the
 * coverage reports that V8 writes per process. A mutant that no test executes need not be tried,
 * and only the test files that execute it can detect it.
 */
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { V8Reports, type V8Script, wasExecuted } from '../../checks/io/reports/v8-reports.ts';
import type { Mutant } from './operators.ts';

export class MutantCoverage {
  readonly #v8: V8Reports;
  readonly #byUrl = new Map<string, Mutant[]>();
  readonly #tests: ReadonlyMap<string, string>;
  /** Test files that ran in a process of their own, so that their coverage is known. */
  readonly #seen = new Set<string>();
  readonly #reached = new Map<Mutant, Set<string>>();
  /**
   * Mutants executed in a process that cannot be attributed to one test file, such as a child
   * process or a runner that runs all test files in a single process.
   */
  readonly #elsewhere = new Set<Mutant>();
  /** Files with mutants that some process loaded. */
  readonly #loaded = new Set<string>();
  #reports = 0;

  constructor(
    directory: string,
    checkoutRoot: string,
    mutants: readonly Mutant[],
    tests: readonly string[],
  ) {
    this.#v8 = new V8Reports(directory, ({ result }) => this.#addReport(result));
    this.#tests = new Map(
      tests.map((path) => [pathToFileURL(join(checkoutRoot, path)).href, path]),
    );
    for (const mutant of mutants) {
      const url = pathToFileURL(join(checkoutRoot, mutant.path)).href;
      this.#byUrl.set(url, [...(this.#byUrl.get(url) ?? []), mutant]);
    }
  }

  /** Variables to add to the tests' environment. */
  get env(): Record<string, string> {
    return { NODE_V8_COVERAGE: this.#v8.directory };
  }

  begin(): Promise<void> {
    return this.#v8.begin();
  }

  end(): Promise<void> {
    return this.#v8.end();
  }

  /**
   * True if no report was lost and every test file ran in its own process. Only the coverage of
   * child processes then cannot be attributed to a test file.
   */
  get exact(): boolean {
    return !this.#v8.hasLostReports && this.#tests.size > 0 && this.#seen.size === this.#tests.size;
  }

  /**
   * Returns the test files that execute the mutant, and whether an unattributed process does too.
   */
  executedBy(mutant: Mutant): { readonly tests: readonly string[]; readonly elsewhere: boolean } {
    return {
      tests: [...(this.#reached.get(mutant) ?? [])],
      elsewhere: this.#elsewhere.has(mutant),
    };
  }

  /** True if the tests load some of the source files directly, but never the file `path`. */
  neverLoads(path: string): boolean {
    return !this.#v8.hasLostReports && this.#loaded.size > 0 && !this.#loaded.has(path);
  }

  /**
   * True if the tests run Node but load none of the source files directly. They may be running
   * compiled output instead.
   */
  get loadsNoSources(): boolean {
    return this.#reports > 0 && this.#loaded.size === 0;
  }

  #addReport(scripts: readonly V8Script[]): void {
    this.#reports += 1;
    const testFilesLoaded = scripts.flatMap(({ url }) => this.#tests.get(url) ?? []);
    const test = testFilesLoaded.length === 1 ? testFilesLoaded[0]! : null;
    if (test !== null) this.#seen.add(test);
    for (const script of scripts) {
      for (const mutant of this.#byUrl.get(script.url) ?? []) {
        this.#loaded.add(mutant.path);
        if (!wasExecuted(script, mutant.reachedAt)) continue;
        if (test === null) this.#elsewhere.add(mutant);
        else this.#reached.set(mutant, (this.#reached.get(mutant) ?? new Set()).add(test));
      }
    }
  }
}
