/**
 * Extracts test names, results and counts from a test runner's output. Each runner is recognised by
 * its summary line, so text printed by a test is not mistaken for another runner's results. The
 * parsers never throw, and examine each line a bounded number of times.
 */
import type { work } from '../../../contracts/index.ts';
import { truncateAfter } from '../../../../../core/kernel/truncate.ts';
import { indentation, lines } from './text.ts';
import { readUnittest } from './unittest.ts';

/**
 * `tests` maps each test's name to its result. It is null if the output does not name every test,
 * and `counts` is null if no totals are known.
 */
export interface TestReport {
  readonly tests: Readonly<Record<string, work.TestState>> | null;
  readonly counts: NonNullable<work.CheckVerdict['counts']> | null;
  /** The skipped tests. A `file` or `reason` is '' if the runner gives none. */
  readonly skipped?: readonly { readonly file: string; readonly reason: string }[];
}

export type NamedResult = readonly [name: string, state: work.TestState, skipReason?: string];
type Counts = NonNullable<work.CheckVerdict['counts']>;

/** The parser for one test runner. `read` receives all lines of the output. */
interface Reader {
  /** Whether this line identifies the runner. */
  readonly knows: (line: string) => boolean;
  readonly read: (all: readonly string[]) => {
    readonly named: readonly NamedResult[];
    readonly counts: Counts | null;
  };
}

/** With more tests than this, the names are dropped and only the counts are compared. */
export const TESTS_MAX = 200_000;
const NAME_MAX = 500;

export function readTests(text: string): TestReport {
  const named: NamedResult[] = [];
  let counts: Counts | null = null;
  for (const { source, ...found } of readSections(text, false)) {
    for (const [name, ...result] of found.named) {
      named.push([source === '' ? name : `${source} > ${name}`, ...result]);
    }
    if (found.counts !== null) counts = sum(counts, found.counts);
  }

  if (named.length > TESTS_MAX) return { tests: null, counts };
  const tests = named.length === 0 ? null : withUniqueNames(named);
  // If the runner named only some tests, such as the failures, the list is incomplete, so use only
  // the counts.
  if (tests === null || counts === null) return { tests, counts, ...skipReasons(named) };
  const complete = named.length >= counts.passed + counts.failed + counts.skipped;
  return { tests: complete ? tests : null, counts, ...skipReasons(named) };
}

function skipReasons(named: readonly NamedResult[]): Pick<TestReport, 'skipped'> {
  const skipped = named.flatMap(([, state, reason]) =>
    state === 'skip' && reason ? { file: '', reason } : [],
  );
  return skipped.length === 0 ? {} : { skipped };
}

/** What one runner printed. `source` is its package in a workspace, or ''. */
export type Section = ReturnType<Reader['read']> & {
  readonly source: string;
  readonly runner: string;
};

/** With `splitsTap`, each TAP document is a section of its own. */
export function readSections(text: string, splitsTap: boolean): Section[] {
  const sections: Section[] = [];
  for (const [source, all] of splitByPackage(withoutCtestOutput(lines(text)))) {
    for (const [runner, reader] of Object.entries(READERS)) {
      const parts = reader === tap && splitsTap ? splitTapDocuments(all) : [all];
      for (const part of parts) {
        if (part.some(reader.knows)) sections.push({ source, runner, ...reader.read(part) });
      }
    }
  }

  // Other runners show unittest's output when a test starts it, so it counts only on its own.
  if (sections.some((found) => found.named.length > 0 || found.counts !== null)) return sections;
  const named = readUnittest(lines(text));
  if (named.length === 0) return sections;
  return [{ source: '', runner: 'unittest', named, counts: countResults(named) }];
}

function splitTapDocuments(all: readonly string[]): (readonly string[])[] {
  const documents = all.join('\n').split(/^(?=TAP version \d+$)/m);
  return documents.map(lines);
}

/**
 * `pnpm -r` prefixes each line of a package with `packages/a test: `, and Turborepo with
 * `a:test: `.
 */
export const PACKAGE_PREFIX: RegExp = /^([\w@./-]+)[ :]test(?::[\w-]+)*:(?: |$)/;

/**
 * Separates a workspace's interleaved output by package. If the output comes directly from a
 * runner, all lines are returned under ''.
 */
function splitByPackage(all: readonly string[]): Map<string, readonly string[]> {
  if (Object.values(READERS).some((reader) => all.some(reader.knows))) return new Map([['', all]]);
  const sources = new Map<string, string[]>();
  for (const line of all) {
    const [prefix, source] = PACKAGE_PREFIX.exec(line) ?? [];
    if (prefix === undefined || source === undefined) continue;
    const own = sources.get(source) ?? [];
    own.push(line.slice(prefix.length));
    sources.set(source, own);
  }
  return sources;
}

/** Builds the report for a complete list of tests. */
export function buildTestReport(named: readonly NamedResult[]): TestReport {
  return {
    tests: named.length === 0 || named.length > TESTS_MAX ? null : withUniqueNames(named),
    counts: countResults(named),
    ...skipReasons(named),
  };
}

/**
 * Makes test names unique by appending ` (2)`, ` (3)` and so on. Tests with the same name are
 * ordered worst result first, so that the finishing order of parallel tests does not matter.
 */
function withUniqueNames(named: readonly NamedResult[]): Record<string, work.TestState> {
  const rows = [...Map.groupBy(worstFirst(named), ([name]) => shortenName(name))].flatMap(
    ([name, namesakes]) =>
      namesakes.map(([, state], index): NamedResult => [
        index === 0 ? name : `${name} (${index + 1})`,
        state,
      ]),
  );
  return Object.fromEntries(rows.toSorted((a, b) => (a[0] < b[0] ? -1 : 1)));
}

export function worstFirst(named: readonly NamedResult[]): NamedResult[] {
  const order: Record<work.TestState, number> = { fail: 0, skip: 1, pass: 2 };
  return named.toSorted((a, b) => order[a[1]] - order[b[1]]);
}

export function shortenName(name: string): string {
  return truncateAfter(name, NAME_MAX);
}

export function sum(a: Counts | null, b: Counts): Counts {
  if (a === null) return b;
  return {
    passed: a.passed + b.passed,
    failed: a.failed + b.failed,
    skipped: a.skipped + b.skipped,
  };
}

const COUNT_OF_STATE = { pass: 'passed', fail: 'failed', skip: 'skipped' } as const;

export function countResults(named: readonly NamedResult[]): Counts {
  const counts = { passed: 0, failed: 0, skipped: 0 };
  for (const [, state] of named) counts[COUNT_OF_STATE[state]] += 1;
  return counts;
}

/** The words and signs with which the runners report a test that passed or failed. */
const PASS_MARK = /^(?:✔|✓|ok|pass|passed|passing|PASS|PASSED|XPASS)$/;
const FAIL_MARK = /^(?:✖|✕|×|✗|✘|\d+\)|not ok|fail|failed|failing|cancelled|FAIL|FAILED|ERROR)$/;

/** `mark` is what a reader has recognised as a result. Any other than those above means a skip. */
function stateOfMark(mark: string): work.TestState {
  if (PASS_MARK.test(mark)) return 'pass';
  return FAIL_MARK.test(mark) ? 'fail' : 'skip';
}

function addTotal(counts: Record<keyof Counts, number>, mark: string, total: string): void {
  counts[COUNT_OF_STATE[stateOfMark(mark)]] += Number(total);
}

/** Parses summaries such as `3 passed | 1 failed`, taking the number before each known word. */
function tally(line: string): Counts {
  const counts = { passed: 0, failed: 0, skipped: 0 };
  for (const [, total, word = ''] of line.matchAll(/(\d+)\s+([a-z]+)/gi)) {
    const kind = SUMMARY_WORDS[word.toLowerCase()];
    if (kind !== undefined) counts[kind] += Number(total);
  }
  return counts;
}

const SUMMARY_WORDS: Readonly<Record<string, keyof Counts>> = {
  passed: 'passed',
  passing: 'passed',
  failed: 'failed',
  failing: 'failed',
  error: 'failed',
  errors: 'failed',
  skipped: 'skipped',
  todo: 'skipped',
  pending: 'skipped',
  ignored: 'skipped',
  xfailed: 'skipped',
  xpassed: 'passed',
};

/** Tracks the enclosing suite headings of a line by indentation. */
class Headings {
  readonly #open: { readonly depth: number; readonly name: string }[] = [];

  /**
   * Closes the headings that are indented by `depth` or more, and returns the names of the
   * remaining ones, outermost first.
   */
  above(depth: number): string[] {
    while ((this.#open.at(-1)?.depth ?? -1) >= depth) this.#open.pop();
    return this.#open.map(({ name }) => name);
  }

  open(depth: number, name: string): void {
    this.above(depth);
    this.#open.push({ depth, name });
  }
}

const path = (above: readonly string[], name: string): string => [...above, name].join(' > ');
const withoutDuration = (text: string): string =>
  text.replace(/\s+\(?\d+(?:\.\d+)?\s?m?s\)?$/, '').trim();

/**
 * node:test's spec reporter: `✔ name (1.2ms)`. `▶` opens a suite, and a line with the suite's own
 * result closes it.
 */
const nodeSpec: Reader = {
  knows: (line) => /^ℹ tests \d+$/.test(line),
  read(all) {
    const named: NamedResult[] = [];
    const counts = { passed: 0, failed: 0, skipped: 0 };
    const headings = new Headings();
    // Inside the final list of failures, which were already reported above.
    let inFailureList = false;
    for (const line of all) {
      const [, kind = '', total] = /^ℹ (pass|fail|cancelled|skipped|todo) (\d+)$/.exec(line) ?? [];
      if (total !== undefined) {
        addTotal(counts, kind, total);
        continue;
      }

      if (line === '✖ failing tests:') inFailureList = true;
      else if (/^[▶✔﹣] /.test(line)) inFailureList = false;
      if (inFailureList) continue;

      const depth = indentation(line);
      const mark = line[depth];
      const rest = line.slice(depth + 1).trim();
      if (mark === '▶') {
        headings.open(depth, withoutDuration(rest));
      } else if (mark === '✔' || mark === '✖' || mark === '﹣' || mark === '⚠') {
        // The duration may be followed by `# SKIP` or `# TODO`, or by `#` and the reason that the
        // test's author gave for skipping.
        const directive = / # (?:SKIP|TODO)\b|(?<=\([\d.]+m?s\)) # (?!EXPECTED FAILURE)/.exec(rest);
        const above = headings.above(depth);
        if (directive !== null) {
          named.push([path(above, withoutDuration(rest.slice(0, directive.index))), 'skip']);
        } else {
          const name = withoutDuration(rest.replace(/ # EXPECTED FAILURE$/, ''));
          named.push([path(above, name), mark === '⚠' ? 'pass' : stateOfMark(mark)]);
        }
      }
    }
    return { named, counts };
  },
};

/** TAP 12 to 14, with `# Subtest:` nesting (node:test, tap) or comment groups (tape). */
const tap: Reader = {
  knows: (line) => /^TAP version \d+$/.test(line),
  read(all) {
    const named: NamedResult[] = [];
    const subtests = all.some((line) => /^\s*# Subtest: /.test(line));
    const headings = new Headings();
    let group = '';
    let counts: Record<keyof Counts, number> | null = null;
    for (const line of all) {
      const depth = indentation(line);
      const rest = line.slice(depth);
      if (rest.startsWith('# Subtest: ')) {
        headings.open(depth, unescape(rest.slice('# Subtest: '.length)));
        continue;
      }

      const [, kind = '', total] =
        /^# (pass|fail|cancelled|skip|skipped|todo)\s+(\d+)$/.exec(rest) ?? [];
      if (depth === 0 && total !== undefined) {
        counts ??= { passed: 0, failed: 0, skipped: 0 };
        addTotal(counts, kind, total);
        continue;
      }

      const isComment = depth === 0 && rest.startsWith('# ');
      if (!subtests && isComment && !/^# (?:tests|ok|time|duration_ms|suites)\b/.test(rest)) {
        group = rest.slice(2).trim();
        continue;
      }

      const [, mark, description = ''] =
        /^(ok|not ok)\b(?:\s+\d+)?\s*(?:- )?(.*)$/.exec(rest) ?? [];
      if (mark === undefined || (depth > 0 && !subtests)) continue;
      const [name, state, reason] = readTapResult(mark, description);
      const above = headings.above(depth);
      named.push([path(subtests || group === '' ? above : [group], name), state, reason]);
    }

    if (counts === null && named.length > 0) return { named, counts: countResults(named) };
    return { named, counts };
  },
};

function readTapResult(mark: string, description: string): NamedResult {
  const directive = /(?:^|\s)# (?:SKIP|TODO)\b/i.exec(description);
  const text = description.slice(0, directive?.index);
  const name = unescape(text.replace(/\s+# time=.*$/, '').replace(/\s*\{$/, '')) || '(unnamed)';
  if (directive === null) return [name, stateOfMark(mark), ''];
  return [name, 'skip', description.slice(directive.index + directive[0].length).trim()];
}

function unescape(text: string): string {
  return text.replaceAll(/\\([#\\])/g, '$1').trim();
}

/**
 * Parses mocha and jest output: indented headings with `✓`, `✕`, `1)`, `-` and `○` lines below
 * them.
 * - `marks` matches a result line.
 * - `ends` matches the end of a list of results.
 * - `file` matches the line that starts a test file's results in jest. It is null for mocha, which
 *   prints a single list.
 */
function parseIndentedTree(
  all: readonly string[],
  marks: RegExp,
  ends: RegExp,
  file: RegExp | null,
): NamedResult[] {
  const named: NamedResult[] = [];
  const headings = new Headings();
  let inResults = file === null;
  let fileName = '';
  const failures = file === null ? mochaFailureLines(all) : new Map<string, number>();
  let isInLoggedValue = false;

  for (const line of all) {
    if (ends.test(line)) {
      inResults = false;
      if (file === null) break;
    }
    const startedFile = file?.exec(line)?.[1];
    if (startedFile !== undefined) {
      inResults = true;
      fileName = startedFile;
      headings.above(0);
      continue;
    }
    if (!inResults || line.trim() === '') continue;

    const depth = indentation(line);
    const mark = marks.exec(line.slice(depth));
    if (depth === 0 || mark !== null) isInLoggedValue = mark === null && /[[{]$/.test(line);
    if (mark === null) {
      // Each level of suites adds two spaces.
      if (depth >= 2 && depth % 2 === 0 && !isInLoggedValue) headings.open(depth, line.trim());
      continue;
    }

    const [, sign = '', title = ''] = mark;
    const name = withoutDuration(file === null ? title : title.replace(/^(?:skipped|todo) /, ''));
    // What a failing test prints looks like headings, so take its suites from mocha's list of
    // failures.
    for (const [level, suite] of suitesOfFailure(all, failures.get(sign), depth, name).entries()) {
      headings.open(2 * level + 2, suite);
    }
    const above = headings.above(depth);
    named.push([path(fileName === '' ? above : [fileName, ...above], name), stateOfMark(sign)]);
  }

  return named;
}

/**
 * By the mark of a failure, such as `2)`, the index of its first line in the list that follows
 * mocha's totals.
 */
function mochaFailureLines(all: readonly string[]): Map<string, number> {
  const found = new Map<string, number>();
  const start = all.findIndex((line) => /^ {2}\d+ failing$/.test(line));
  if (start === -1) return found;
  for (let at = start; at < all.length; at++) {
    const mark = `${found.size + 1})`;
    if (all[at]!.startsWith(`  ${mark} `)) found.set(mark, at);
  }
  return found;
}

/**
 * That list has one line for each suite, and then `name:`. Empty if the entry has another form, as
 * before mocha 4.
 */
function suitesOfFailure(
  all: readonly string[],
  at: number | undefined,
  depth: number,
  name: string,
): string[] {
  if (at === undefined) return [];
  const [first = '', ...rest] = all.slice(at, at + depth / 2).map((line) => line.trim());
  // `name` has lost trailing spaces and whatever looks like a duration, so the listed title must
  // lose them too.
  const isSameTest = withoutDuration(rest.at(-1)?.replace(/:$/, '') ?? '') === name;
  return isSameTest ? [first.replace(/^\d+\) /, ''), ...rest.slice(0, -1)] : [];
}

const mocha: Reader = {
  knows: (line) => /^\s+\d+ passing(?: \(.*\))?$/.test(line),
  read(all) {
    const named = parseIndentedTree(
      all,
      /^(✔|✓|\d+\)|-)\s+(.*)$/,
      /^\s+\d+ passing(?: \(.*\))?$/,
      null,
    );
    const counts = { passed: 0, failed: 0, skipped: 0 };
    for (const line of all) {
      const [, total, kind = ''] =
        /^\s+(\d+) (passing|pending|failing)(?: \(.*\))?$/.exec(line) ?? [];
      if (total !== undefined) addTotal(counts, kind, total);
    }
    return { named, counts };
  },
};

const jest: Reader = {
  // Without a test to run, Jest calls no reporter.
  knows: (line) =>
    /^Tests:\s+.*\btotal$|^No tests found(?:, exiting with code 0| related to files changed)/.test(
      line,
    ),
  read(all) {
    const summary = all.findLast((line) => /^Tests:\s+.*\btotal$/.test(line)) ?? '';
    const named = parseIndentedTree(
      all,
      /^(✓|✕|○|✎)\s+(.*)$/,
      /^\s+● |^Test Suites:|^Summary of all failing tests$/,
      /^(?:PASS|FAIL)\s+(\S+)/,
    );
    const counts = tally(summary);
    // The closing summary of a long run prints failing files again, so remove duplicates if there
    // are more names than tests.
    const hasDuplicates = named.length > counts.passed + counts.failed + counts.skipped;
    return { named: hasDuplicates ? unique(named) : named, counts };
  },
};

function unique(named: readonly NamedResult[]): NamedResult[] {
  return [...new Map(named.map(([name, state]) => [name, state]))];
}

/**
 * vitest's verbose reporter: `✓ file > suite > name 2ms`. The default reporter names only failures.
 */
const vitest: Reader = {
  knows: (line) =>
    /^\s+Tests\s+(?:\d+ (?:passed|failed|skipped|todo)|no tests)|^No test files found, exiting with code 0/.test(
      line,
    ),
  read(all) {
    const named: NamedResult[] = [];
    let counts: Counts = { passed: 0, failed: 0, skipped: 0 };
    for (const line of all) {
      const [, mark, title = ''] = /^\s*([✓×↓□✗])\s+(\S.* > .*)$/.exec(line) ?? [];
      if (mark !== undefined) {
        const name = withoutDuration(title.replace(/\s+\[(?:skipped|queued)\]$/, ''));
        named.push([name, stateOfMark(mark)]);
      } else if (/^\s+Tests\s+\d+ /.test(line)) {
        counts = sum(counts, tally(line));
      }
    }
    return { named, counts };
  },
};

const ava: Reader = {
  knows: (line) => /^\s+\d+ tests? (?:passed|failed)$/.test(line),
  read(all) {
    const named: NamedResult[] = [];
    const counts = { passed: 0, failed: 0, skipped: 0 };
    for (const line of all) {
      const [, total, kind = 'known failure'] =
        /^\s+(\d+) (?:tests? (passed|failed|skipped|todo)|known failures?)$/.exec(line) ?? [];
      if (total !== undefined) {
        addTotal(counts, kind, total);
        continue;
      }

      const [, mark, label, title = ''] =
        /^\s+(✔|✘|-)\s+(?:\[(fail|skip|todo|expected fail)\]:?\s+)?(.*)$/.exec(line) ?? [];
      const isListItem = mark === '-' && label !== 'skip' && label !== 'todo';
      if (mark !== undefined && !isListItem) {
        named.push([withoutDuration(title), stateOfMark(mark)]);
      }
    }

    // ava omits the number of passed tests when there are failures.
    const lacksPassed = counts.failed > 0 && counts.passed === 0;
    return { named, counts: lacksPassed ? countResults(named) : counts };
  },
};

const PYTEST_SUMMARY =
  /^=*\s*(?:\d+ (?:subtests? )?[a-z]+(?:, )?)+ in [\d.]+s(?: \([\d:]+\))?\s*=*$/;
const PYTEST_RESULT =
  /^(?<name>\S+::.*?) (?<status>PASSED|FAILED|ERROR|SKIPPED|XFAIL|XPASS)(?:\s+\(.*\))?\s*(?:\[\s*\d+%\])?$/;
const XDIST_RESULT =
  /^\[gw\d+\] \[\s*\d+%\] (?<status>PASSED|FAILED|ERROR|SKIPPED|XFAIL|XPASS) (?<name>\S+::.*?)\s*$/;

/** pytest: `path::name PASSED` with -v, or `PASSED path::name` in the short summary. */
const pytest: Reader = {
  knows: (line) => PYTEST_SUMMARY.test(line) || /^=+ no tests ran in /.test(line),
  read(all) {
    const verbose = new Map<string, work.TestState>();
    const short = new Map<string, work.TestState>();
    const skipped: NamedResult[] = [];
    let counts: Counts = { passed: 0, failed: 0, skipped: 0 };
    for (const line of all) {
      if (PYTEST_SUMMARY.test(line)) {
        counts = sum(counts, tally(line.slice(0, line.lastIndexOf(' in '))));
        continue;
      }

      const full = (PYTEST_RESULT.exec(line) ?? XDIST_RESULT.exec(line))?.groups;
      if (full !== undefined) {
        const { name = '', status = '' } = full;
        recordState(verbose, name, stateOfMark(status));
      }

      // A test is reported as passed even if one of its unittest subtests failed, so mark it as
      // failed here.
      const parent = /^SUBFAILED[([].{0,1000}?[)\]] (\S+::\S+)/.exec(line)?.[1] ?? '';
      for (const states of [verbose, short]) if (states.has(parent)) states.set(parent, 'fail');

      const [, status, entry = ''] =
        /^(PASSED|FAILED|ERROR|XFAIL|XPASS) (\S+::.*)$/.exec(line) ?? [];
      if (status !== undefined) {
        const name = status === 'PASSED' ? entry : entry.replace(/ - .*$/, '');
        recordState(short, name.trim(), stateOfMark(status));
      }

      const [, count, file, reason = ''] =
        /^SKIPPED \[(\d+)\] (.+?):(?:\d+: )?(.*)$/.exec(line) ?? [];
      if (count !== undefined) {
        for (let n = Math.min(Number(count), 1000); n > 0; n -= 1) {
          skipped.push([`${file}: ${reason.trim()}`, 'skip']);
        }
      }
    }

    // Fall back to the short summary only if the project's settings disabled -v.
    const named = verbose.size > 0 ? [...verbose] : [...short, ...skipped];
    // The summary counts failed and skipped subtests in addition to their tests, so count from the
    // names instead.
    const hasSubtests =
      verbose.size > 0 && all.some((line) => /\bSUB(?:FAILED|SKIPPED|XFAIL)[([]/.test(line));
    return { named, counts: hasSubtests ? countResults(named) : counts };
  },
};

/**
 * Records a result, but keeps an earlier failure. A test can be reported twice, such as PASSED and
 * then a teardown ERROR.
 */
function recordState(
  states: Map<string, work.TestState>,
  name: string,
  state: work.TestState,
): void {
  if (states.get(name) !== 'fail') states.set(name, state);
}

/** cargo test: `test a::b ... ok`. The output of several test binaries is concatenated. */
const cargo: Reader = {
  knows: (line) => line.startsWith('test result: '),
  read(all) {
    const named: NamedResult[] = [];
    let counts: Counts = { passed: 0, failed: 0, skipped: 0 };
    for (const line of all) {
      const [, title, mark = '', reason = ''] =
        /^test (.+) \.\.\. (ok|FAILED|ignored)\b(?:, (.*))?/.exec(line) ?? [];
      if (title !== undefined) {
        const name = title.replace(/ - should panic$/, '').replace(/ \(line \d+\)/, '');
        named.push([name, stateOfMark(mark), reason]);
      } else if (line.startsWith('test result: ')) {
        const end = line.lastIndexOf('; 0 measured');
        counts = sum(counts, tally(end < 0 ? line : line.slice(0, end + 1)));
      }
    }
    return { named, counts };
  },
};

/** go test -v prints the results first, then the package that they belong to. */
const go: Reader = {
  knows: (line) =>
    /^(?:ok|FAIL)\s+\S+\s+(?:[\d.]+s|\(cached\)|\[)|^\s*--- (?:PASS|FAIL|SKIP): /.test(line),
  read(all) {
    const named: NamedResult[] = [];
    let open: NamedResult[] = [];
    for (const line of all) {
      const [, mark, test = ''] =
        /^\s*--- (PASS|FAIL|SKIP): (.+?)(?: \([\d.]+s\))?$/.exec(line) ?? [];
      if (mark !== undefined) open.push([test, stateOfMark(mark)]);

      const end = /^(?:ok|FAIL)\s+([\w./~-]+)\s+(?:[\d.]+s|\(cached\)|\[)/.exec(line);
      if (end !== null) {
        for (const [name, state] of open) named.push([`${end[1]} ${name}`, state]);
        open = [];
      }
    }
    named.push(...open);
    return { named, counts: named.length === 0 ? null : countResults(named) };
  },
};

const CTEST_SUMMARY = /^\d+% tests passed(?:, \d+ tests? failed)? out of \d+$/;
const CTEST_EMPTY = 'No tests were found!!!';
const CTEST_RESULT = /^ *\d+\/\d+ Test +#\d+: (.{1,2000}?) \.*(?: {3}|\*\*\*)(\w.{0,200})$/;

/** CTest: `2/9 Test #2: name .....   Passed    0.01 sec`, or `***` and the kind of failure. */
const ctest: Reader = {
  knows: (line) => CTEST_SUMMARY.test(line) || line === CTEST_EMPTY,
  read(all) {
    const named = all.flatMap((line): NamedResult[] => {
      const [, name, result = ''] = CTEST_RESULT.exec(line) ?? [];
      if (name === undefined) return [];
      if (result.startsWith('Passed')) return [[name, 'pass']];
      const isSkipped = /^(?:Skipped|Not Run \(Disabled\))/.test(result);
      return [[name, isSkipped ? 'skip' : 'fail']];
    });
    const hasResults = named.length > 0 || all.includes(CTEST_EMPTY);
    return { named, counts: hasResults ? countResults(named) : null };
  },
};

/**
 * Removes what CTest's tests printed. It is shown only for those that fail, so the results of a
 * runner inside them would come and go.
 */
function withoutCtestOutput(all: readonly string[]): readonly string[] {
  if (!all.some(ctest.knows)) return all;
  let isInside = false;
  return all.filter((line) => {
    if (line.startsWith('Test project ') || ctest.knows(line)) isInside = !ctest.knows(line);
    return !isInside || CTEST_RESULT.test(line);
  });
}

const READERS: Readonly<Record<string, Reader>> = {
  node: nodeSpec,
  tap,
  vitest,
  jest,
  mocha,
  ava,
  pytest,
  cargo,
  go,
  ctest,
};
