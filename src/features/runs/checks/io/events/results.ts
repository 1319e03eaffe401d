/**
 * Builds a check's test results from its runners' events, and from the text of those runners that
 * reported none.
 */
import type { work } from '../../../contracts/index.ts';
import { errorOutsideTests } from '../../../contracts/completion.ts';
import { loadFailure, readBuildFailures, readLoadFailures } from '../parse/crashes.ts';
import {
  countResults,
  readSections,
  type Section,
  shortenName,
  sum,
  type TestReport,
  TESTS_MAX,
  worstFirst,
} from '../parse/tests.ts';
import { plain, relative } from '../parse/text.ts';
import { hasEvent, type Invocation, parseInvocation } from './invocations.ts';
import type { RunnerEvent } from './protocol.ts';

export type RunnerResults = Pick<
  work.CheckVerdict,
  'tests' | 'files' | 'counts' | 'findings' | 'report'
> &
  Pick<TestReport, 'skipped'>;
type Test = Omit<Extract<RunnerEvent, { type: 'test' }>, 'type'>;

const MESSAGE_MAX = 300;

/**
 * `directories` are stripped from paths, the checkout first. Returns null if only the `text` has
 * results.
 */
export function readRunnerResults(
  logs: readonly string[],
  text: string,
  directories: readonly string[],
): RunnerResults | null {
  const all = logs.flatMap((log) => parseInvocation(log) ?? []);
  if (all.length === 0) return null;

  const clean = (value: string): string => relative(plain(value), directories).trim();
  const sections = readSections(text, true);
  const sources = new Map(all.map((run) => [run, findSource(run, sections)]));
  const sourceOf = (run: Invocation): string => sources.get(run) ?? '';

  const unfit = new Set(
    all.filter((run) => hasEvent(run, 'unsupported')).map(({ runner }) => runner),
  );
  const fitting = all.filter(({ runner }) => !unfit.has(runner));
  const wrote = (run: Invocation, section: Section): boolean =>
    [section.source, ''].includes(sourceOf(run)) && mayHavePrinted(run, section, clean);
  const textOnly = sections.filter(
    (section) => !fitting.some((run) => hasEvent(run, 'test', 'end') && wrote(run, section)),
  );
  // A hook that saw nothing of a run with printed results does not fit. A runner below CTest is
  // part of one of its tests.
  const runs = fitting.filter(
    (run) => !textOnly.some((section) => section.runner === 'ctest' || wrote(run, section)),
  );
  if (runs.length === 0) return null;

  const tests = runs.flatMap((run) => listTests(run, sourceOf(run), clean));
  const counted = tests.flatMap(({ name, state, isSuite }) =>
    isSuite || state === 'unreached' ? [] : [[name, state] as const],
  );
  let counts = countResults(counted);
  const groups = runs.flatMap(({ events }) =>
    events.filter((event) => event.type === 'skipped-group'),
  );
  counts = { ...counts, skipped: counts.skipped + groups.length };
  const findings = runs.flatMap((run) => listErrors(run, clean));
  const gaps = runs.flatMap((run) => listGaps(run, clean));

  let hasAllNames = true;
  for (const section of textOnly) {
    const own = section.counts ?? countResults(section.named);
    counts = sum(counts, own);
    hasAllNames &&= section.named.length >= own.passed + own.failed + own.skipped;
    for (const [name, state, reason = ''] of worstFirst(section.named)) {
      tests.push({ file: '', name: inSource(section.source, name), state, reason });
    }
    gaps.push(`what the console text of ${section.runner} leaves out`);
  }

  const printedFailures = sections.reduce(
    (total, section) => total + (section.counts?.failed ?? 0),
    0,
  );
  if (printedFailures > counts.failed + findings.length) {
    gaps.push('the failing tests that only the console text shows');
  }

  const hasAllEvents = textOnly.length === 0 && unfit.size === 0;
  const printed = hasAllEvents ? readBuildFailures(text) : readLoadFailures(text);
  const errors = [
    ...findings,
    ...printed.filter((finding) => !findings.includes(finding)),
  ].toSorted();

  const skips = [...tests.filter(({ state }) => state === 'skip'), ...groups];
  const skipped = skips.length > 0 && {
    skipped: skips.map(({ file, reason = '' }) => ({ file: clean(file), reason: clean(reason) })),
  };
  if (!hasAllNames || tests.length > TESTS_MAX) {
    return { tests: null, counts, findings: errors, ...skipped };
  }

  const named = distinguishNamesakes(tests);
  const reached = named.flatMap(({ name, state }) =>
    state === 'unreached' ? [] : [[name, state] as const],
  );
  const unreached = named.filter(({ state }) => state === 'unreached');
  const inFiles = named.filter(({ file }) => file !== '');
  const hasResults = reached.length + sections.length + groups.length > 0;
  return {
    tests: reached.length === 0 ? null : Object.fromEntries(reached),
    files: Object.fromEntries(inFiles.map(({ name, file }) => [name, file])),
    counts: hasResults ? counts : null,
    findings: errors,
    ...skipped,
    report: {
      unreached: unreached.map(({ name }) => name),
      gaps: [...new Set(gaps)].toSorted(),
    },
  };
}

type Clean = (text: string) => string;

const inSource = (source: string, name: string): string =>
  source === '' ? name : `${source} > ${name}`;

/**
 * Returns the prefix of the runner's lines: its package's name behind Turborepo, its directory
 * behind pnpm, or else ''.
 */
function findSource(run: Invocation, sections: readonly Section[]): string {
  const section =
    sections.find(({ source }) => source === run.package) ??
    sections.find(({ source }) => run.directory.endsWith(`/${source}`));
  return section?.source ?? '';
}

/** Any runner may print TAP, so only the names tell whose it is. */
function mayHavePrinted({ runner, events }: Invocation, section: Section, clean: Clean): boolean {
  if (section.runner !== 'tap') return section.runner === runner;
  const names = new Set(section.named.map(([name]) => name));
  const forms = (name: string): string[] => [
    name,
    name.replaceAll(' > ', ' '),
    name.replace(/ > .*/s, ''),
  ];
  return (
    names.size === 0 ||
    events.some(
      (event) => event.type === 'test' && forms(clean(event.name)).some((form) => names.has(form)),
    )
  );
}

function listTests({ runner, events }: Invocation, source: string, clean: Clean): Test[] {
  return events
    .filter((event) => event.type === 'test')
    .map((test) => ({
      ...test,
      file: runner === 'go' ? '' : clean(test.file),
      name: inSource(source, clean(test.name)),
    }));
}

function listErrors(run: Invocation, clean: Clean): string[] {
  const { runner, directory, events } = run;
  const errors = events.flatMap((event) => {
    // Runners print the path of such a file relative to their own directory.
    if (event.type === 'load-error') {
      return loadFailure(clean(relative(event.file || directory, [directory])));
    }
    if (event.type !== 'error') return [];
    const [firstLine = ''] = clean(event.message).split('\n');
    const message = firstLine.slice(0, MESSAGE_MAX);
    return errorOutsideTests(clean(event.file || directory), maskVaryingParts(message));
  });
  if (hasEvent(run, 'test') && !hasEvent(run, 'end')) {
    errors.push(errorOutsideTests(clean(directory), `${runner} ended early`));
  }
  // One more test that triggers a known error adds no error.
  return [...new Set(errors)];
}

/** Masks temporary names, ids, ports, positions and timings. */
function maskVaryingParts(message: string): string {
  return message.replaceAll(
    /\b(?:tmp|temp)[./-][\w./-]+|\b(?:0x[\da-f]+|[\da-f]{8}[\da-f-]*)\b|\b\d+(?:\.\d+)?/gi,
    '#',
  );
}

function listGaps(run: Invocation, clean: Clean): string[] {
  const gaps = run.events
    .filter((event) => event.type === 'gap')
    .map(({ what }) => clean(what).slice(0, MESSAGE_MAX));
  if (hasEvent(run, 'end')) return gaps;

  const directory = clean(run.directory);
  const where = directory === '.' ? '' : ` in ${directory}`;
  return [...gaps, `the tests that ${run.runner} did not finish${where}`];
}

/**
 * Appends ` (in FILE)` to a name that occurs in several files, and ` (2)`, ` (3)` and so on to its
 * repetitions in one file.
 */
function distinguishNamesakes(tests: readonly Test[]): Test[] {
  const unique = new Map<string, Test>();
  for (const [title, namesakes] of Map.groupBy(tests, ({ name }) => shortenName(name))) {
    const byFile = Map.groupBy(namesakes, ({ file }) => file);
    for (const [file, repetitions] of byFile) {
      const first = byFile.size === 1 || file === '' ? title : `${title} (in ${file})`;
      let name = first;
      let count = 1;
      for (const test of repetitions) {
        while (unique.has(name)) {
          count += 1;
          name = `${first} (${count})`;
        }
        unique.set(name, { ...test, name });
      }
    }
  }
  return [...unique.values()].toSorted((a, b) => (a.name < b.name ? -1 : 1));
}
