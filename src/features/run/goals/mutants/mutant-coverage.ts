/**
 * Determines which test files execute each mutant (a small fault to inject into the code), from the coverage reports that V8
 * writes per process. A mutant that no test executes need not be tried, and only the test files that execute it can detect it.
 * Reports are read and deleted while the tests are still running, because those of a large suite could fill a small disk.
 */
import { mkdir, readdir, readFile, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import type { Mutant } from './operators.ts';

interface Script {
  readonly url: string;
  readonly functions: readonly {
    readonly ranges: readonly { readonly startOffset: number; readonly endOffset: number; readonly count: number }[];
  }[];
}

/** Larger reports, from processes that load very many packages, are skipped. The result is then no longer `exact`. */
const REPORT_BYTES_MAX = 64 * 1024 * 1024;
const POLL_MS = 250;

export class MutantCoverage {
  readonly #directory: string;
  readonly #byUrl = new Map<string, Mutant[]>();
  readonly #tests: ReadonlyMap<string, string>;
  /** Test files that ran in a process of their own, so that their coverage is known. */
  readonly #seen = new Set<string>();
  readonly #reached = new Map<Mutant, Set<string>>();
  /**
   * Mutants executed in a process that cannot be attributed to one test file, such as a child process or a runner that runs all
   * test files in a single process.
   */
  readonly #elsewhere = new Set<Mutant>();
  /** Files with mutants that some process loaded. */
  readonly #loaded = new Set<string>();
  #reports = 0;
  #hasLostReports = false;
  #timer: ReturnType<typeof setInterval> | null = null;
  #reading: Promise<void> = Promise.resolve();

  constructor(directory: string, checkoutRoot: string, mutants: readonly Mutant[], tests: readonly string[]) {
    this.#directory = directory;
    this.#tests = new Map(tests.map((path) => [pathToFileURL(join(checkoutRoot, path)).href, path]));
    for (const mutant of mutants) {
      const url = pathToFileURL(join(checkoutRoot, mutant.path)).href;
      this.#byUrl.set(url, [...(this.#byUrl.get(url) ?? []), mutant]);
    }
  }

  /** Variables to add to the tests' environment. */
  get env(): Record<string, string> {
    return { NODE_V8_COVERAGE: this.#directory };
  }

  async begin(): Promise<void> {
    await mkdir(this.#directory, { recursive: true });
    this.#timer = setInterval(() => {
      this.#reading = this.#reading.then(() => this.#read(false));
    }, POLL_MS);
  }

  async end(): Promise<void> {
    if (this.#timer !== null) clearInterval(this.#timer);
    await this.#reading;
    await this.#read(true);
    await rm(this.#directory, { recursive: true, force: true });
  }

  /**
   * True if no report was lost and every test file ran in its own process. Only the coverage of child processes then cannot be
   * attributed to a test file.
   */
  get exact(): boolean {
    return !this.#hasLostReports && this.#tests.size > 0 && this.#seen.size === this.#tests.size;
  }

  /** Returns the test files that execute the mutant, and whether an unattributed process does too. */
  executedBy(mutant: Mutant): { readonly tests: readonly string[]; readonly elsewhere: boolean } {
    return { tests: [...(this.#reached.get(mutant) ?? [])], elsewhere: this.#elsewhere.has(mutant) };
  }

  /** True if the tests load some of the source files directly, but never the file `path`. */
  neverLoads(path: string): boolean {
    return !this.#hasLostReports && this.#loaded.size > 0 && !this.#loaded.has(path);
  }

  /** True if the tests run Node but load none of the source files directly. They may be running compiled output instead. */
  get loadsNoSources(): boolean {
    return this.#reports > 0 && this.#loaded.size === 0;
  }

  /**
   * Reads and deletes the finished reports. An incomplete report is left for the next call, or counts as lost if `last` is true.
   */
  async #read(last: boolean): Promise<void> {
    for (const name of await readdir(this.#directory).catch(() => [])) {
      const path = join(this.#directory, name);
      const text = await readFile(path, 'utf8').catch(() => '');
      if (text.length > REPORT_BYTES_MAX) this.#hasLostReports = true;
      else if (text.endsWith('}')) {
        try {
          this.#addReport((JSON.parse(text) as { result: Script[] }).result);
        } catch {
          if (!last) continue; // the report is still being written
          this.#hasLostReports = true;
        }
      } else if (!last) continue;
      else this.#hasLostReports = true;
      await rm(path, { force: true });
    }
  }

  #addReport(scripts: readonly Script[]): void {
    this.#reports += 1;
    const testFilesLoaded = scripts.flatMap(({ url }) => this.#tests.get(url) ?? []);
    const test = testFilesLoaded.length === 1 ? testFilesLoaded[0]! : null;
    if (test !== null) this.#seen.add(test);
    for (const script of scripts)
      for (const mutant of this.#byUrl.get(script.url) ?? []) {
        this.#loaded.add(mutant.path);
        if (!wasExecuted(script, mutant.reachedAt)) continue;
        if (test === null) this.#elsewhere.add(mutant);
        else this.#reached.set(mutant, (this.#reached.get(mutant) ?? new Set()).add(test));
      }
  }
}

/** Whether the code at `offset` was executed, according to the innermost coverage range around it. */
function wasExecuted(script: Script, offset: number): boolean {
  let size = Infinity;
  let count = 0;
  for (const { ranges } of script.functions)
    for (const range of ranges)
      if (range.startOffset <= offset && offset < range.endOffset && range.endOffset - range.startOffset <= size) {
        size = range.endOffset - range.startOffset;
        count = range.count;
      }
  return count > 0;
}
