/**
 * Records which lines run during the checks' own run on a change: from the reports that a check or
 * its runner writes, or else with the built-in coverage of Node, Python and Go. A line is reported
 * as not run only if that is known. Any other file is unmeasured, with the reason.
 */
import { mkdtemp, realpath, rm } from 'node:fs/promises';
import { extname, join } from 'node:path';
import type { work } from '../../contracts/index.ts';
import {
  type Checkout,
  type CoverageProbe,
  isWithin,
  mayRunTests,
  readRegularFile,
  runCheck,
  type RunCheckOptions,
  runnerOf,
  type Verdict,
  verdictKey,
  type VerdictWithSpec,
} from '../../checks/io/index.ts';
import type { Collector, CollectorInput, Observation, SourceFile } from './collector.ts';
import { goCollector } from './go.ts';
import { jacocoCollector } from './jacoco.ts';
import { nodeCollector } from './node.ts';
import { pythonCollector } from './python.ts';
import { readReports, watchReportFiles } from './report-files.ts';

/** The changed lines by path. */
export type ChangedLines = ReadonlyMap<string, ReadonlySet<number>>;

/**
 * 1-based lines of the file in the checkout. Nothing is claimed about a line that is not in
 * `executable`.
 */
export interface FileCoverage {
  readonly executable: ReadonlySet<number>;
  readonly ran: ReadonlySet<number>;
}

export interface Coverage {
  /** Only the measured paths. */
  readonly files: ReadonlyMap<string, FileCoverage>;
  /** Every other requested path, with a short clause that says why. */
  readonly unmeasured: ReadonlyMap<string, string>;
  /**
   * The measured paths that may also have run where it is not recorded, with a clause that says
   * where.
   */
  readonly caveats: ReadonlyMap<string, string>;
  /** Where known, the test files that ran any of a path's requested lines. */
  readonly testFiles: ReadonlyMap<string, ReadonlySet<string>>;
  /**
   * The measured paths of which no line ran. A test may still have evaluated their text, or run a
   * copy.
   */
  readonly unloaded: ReadonlySet<string>;
}

/** An `Observation` as JSON, in which it is cached with its verdict. */
type Recorded = Omit<Observation, 'executable' | 'ran' | 'testFiles'> & {
  readonly executable: readonly number[];
  readonly ran: readonly number[];
  readonly testFiles?: readonly string[];
};
/** What one check recorded of each file, or why it saw nothing of it. */
type Recording = readonly (readonly [path: string, Recorded | string])[];

const LANGUAGES: readonly (readonly [RegExp, (input: CollectorInput) => Promise<Collector>])[] = [
  [/\.(?:java|kt)$/, jacocoCollector],
  [/(?<!\.d)\.[cm]?[jt]sx?$|\.(?:vue|svelte)$/, nodeCollector],
  [/\.py$/, pythonCollector],
  [/\.go$/, goCollector],
];
/** Instrumenting a runner of another language would only slow it down. */
const OWN_LANGUAGE: readonly (readonly [command: RegExp, file: RegExp])[] = [
  [/^pytest\b[^;&|]*$/, /\.py$/],
  [/^go test\b[^;&|]*$/, /\.go$/],
];

export function coverageProbe(
  lines: ChangedLines,
  mayEnableVitestCoverage: boolean,
): CoverageProbe {
  const key = verdictKey([...lines].map(([path, changed]) => `${path}\0${[...changed].join(',')}`));
  return {
    key,
    wants: mayRunTests,
    async run(check, checkout, options) {
      const { recording, ...verdict } = await runWithCoverage(
        check,
        checkout,
        options,
        lines,
        mayEnableVitestCoverage,
      );
      return { ...verdict, coverage: { key, isComplete: true, recorded: recording } };
    },
  };
}

async function runWithCoverage(
  check: work.CheckSpec,
  checkout: Checkout,
  options: RunCheckOptions,
  lines: ChangedLines,
  mayEnableVitestCoverage: boolean,
): Promise<Verdict & { readonly recording: Recording }> {
  const root = await realpath(checkout.directory);
  const sources = await readSources(root, lines);
  const scratch = await mkdtemp(join(checkout.temp, 'coverage-'));
  const collectors: Collector[] = [];
  try {
    const language =
      runnerOf(check) === null
        ? OWN_LANGUAGE.find(([command]) => command.test(check.command))?.[1]
        : LANGUAGES[1]![0];
    for (const [pattern, create] of LANGUAGES) {
      const files = sources.filter(
        ({ path }) => pattern.test(path) && (language?.test(path) ?? true),
      );
      if (files.length === 0) continue;
      const directory = await mkdtemp(join(scratch, 'c'));
      collectors.push(
        await create({
          root,
          source: checkout.source,
          directory,
          check,
          files,
          mayEnableVitestCoverage,
        }),
      );
    }

    let { command } = check;
    for (const collector of collectors) command = await collector.instrument(command);
    const watches = [await watchReportFiles(root), await watchReportFiles(scratch)];
    const verdict = await runCheck({ ...check, command }, checkout, options);
    for (const collector of collectors) await collector.close?.();
    const reports = (await Promise.all(watches.map((written) => written()))).flat();

    // A report is the project's own view of its coverage, so it comes first.
    const observed: ReadonlyMap<string, Observation | string>[] = [
      await readReports(reports, root, check.directory, sources),
    ];
    const output = { verdict, written: reports, reported: new Set(observed[0]!.keys()) };
    for (const collector of collectors) observed.push(await collector.collect(output));

    const recording: Recording[number][] = [];
    for (const { path, text } of sources) {
      const found = observed.flatMap((byPath) => byPath.get(path) ?? []);
      // A formatter or code generator may have moved the lines.
      const best =
        (await readRegularFile(join(root, path))) === text
          ? mostCertain(found)
          : 'a check rewrote the file';
      if (best !== undefined) {
        recording.push([path, typeof best === 'string' ? best : toRecorded(best)]);
      }
    }
    return { ...verdict, isInstrumented: command !== check.command, recording };
  } finally {
    for (const collector of collectors) await collector.close?.();
    // The sandbox of a step is still running, and could redirect the removal.
    if (check.step === undefined) {
      await rm(scratch, { recursive: true, force: true }).catch(() => undefined);
    }
  }
}

async function readSources(root: string, lines: ChangedLines): Promise<SourceFile[]> {
  const sources: SourceFile[] = [];
  for (const [path, changed] of lines) {
    const text = await readRegularFile(join(root, path));
    if (text !== null) sources.push({ path, text, lines: changed });
  }
  return sources;
}

function mostCertain(found: readonly (Observation | string)[]): Observation | string | undefined {
  const observations = found.filter((each) => typeof each !== 'string');
  return observations.find(({ doubt }) => doubt === null) ?? observations[0] ?? found[0];
}

function toRecorded({ executable, ran, testFiles, ...rest }: Observation): Recorded {
  return {
    ...rest,
    executable: [...executable],
    ran: [...ran],
    ...(testFiles === undefined ? {} : { testFiles: [...testFiles] }),
  };
}

/**
 * Combines what a probe for these lines recorded during the test checks. A line has run if it ran
 * in any of them.
 */
export function combineCoverage(
  verdicts: readonly VerdictWithSpec[],
  lines: ChangedLines,
): Coverage {
  const files = new Map<string, FileCoverage>();
  const unmeasured = new Map<string, string>();
  const caveats = new Map<string, string>();
  const testFiles = new Map<string, ReadonlySet<string>>();
  const unloaded = new Set<string>();
  const recordings = verdicts.map(
    ({ coverage }) => new Map((coverage?.recorded ?? []) as Recording),
  );

  for (const [path, changed] of lines) {
    const { seen, doubt, reason } = gather(path, verdicts, recordings);
    const loaded = seen.filter(({ ran }) => ran.length > 0);
    const [first, ...others] = loaded.length > 0 ? loaded : seen;
    const ran = new Set(loaded.flatMap((each) => each.ran));
    // Tools differ in which lines of a statement they count.
    const otherLines = others.map((other) => new Set(other.executable));
    const executable = new Set([
      ...ran,
      ...(first?.executable ?? []).filter((line) => otherLines.every((set) => set.has(line))),
    ]);
    const hasAllRun =
      ran.size > 0 && [...changed].every((line) => ran.has(line) || !executable.has(line));
    // What was seen to run did run, so missing data does not matter if that includes every changed
    // line.
    if (first === undefined || (doubt !== null && !hasAllRun)) {
      unmeasured.set(path, doubt ?? reason ?? missingReport(extname(path)));
      continue;
    }

    files.set(path, { executable: doubt === null ? executable : ran, ran });
    const caveat = seen.find((each) => each.caveat !== undefined)?.caveat;
    if (caveat !== undefined && !hasAllRun) caveats.set(path, caveat);
    if (loaded.length === 0) unloaded.add(path);
    if (doubt === null && loaded.every((each) => each.testFiles !== undefined)) {
      testFiles.set(path, new Set(loaded.flatMap((each) => each.testFiles!)));
    }
  }
  return { files, unmeasured, caveats, testFiles, unloaded };
}

function missingReport(extension: string): string {
  const remedy =
    extension === '.rs'
      ? 'check with `cargo llvm-cov --lcov --output-path lcov.info`'
      : 'have one write lcov.info';
  return `the checks wrote no coverage report for ${extension || 'script'} files; ${remedy}`;
}

/** Only a check whose directory holds the file can cast doubt on what the others saw. */
function gather(
  path: string,
  verdicts: readonly VerdictWithSpec[],
  recordings: readonly ReadonlyMap<string, Recorded | string>[],
): { seen: Recorded[]; doubt: string | null; reason: string | null } {
  const seen: Recorded[] = [];
  let doubt: string | null = null;
  let reason: string | null = null;
  for (const [index, verdict] of verdicts.entries()) {
    const found = recordings[index]!.get(path);
    const holdsFile = isWithin(path, verdict.spec.directory);
    if (typeof found === 'object' && (holdsFile || found.ran.length > 0)) seen.push(found);
    if (!holdsFile) continue;
    doubt ??= unfinishedReason(verdict) ?? (typeof found === 'object' ? found.doubt : null);
    if (typeof found === 'string') reason ??= found;
  }

  const isHeld = verdicts.some(({ spec }) => isWithin(path, spec.directory));
  return {
    seen,
    doubt,
    reason: isHeld ? reason : 'it is outside the directories of the test checks',
  };
}

function unfinishedReason({ status, exitCode, coverage }: Verdict): string | null {
  if (status === 'timed-out') return 'the tests timed out';
  if (status === 'unavailable') return 'the tests could not run';
  if (exitCode === null) return 'the tests were stopped';
  return coverage?.isComplete === false ? 'the tests did not pass with coverage' : null;
}
