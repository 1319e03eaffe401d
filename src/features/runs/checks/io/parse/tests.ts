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
      const parts =
        reader === tap && splitsTap
          ? all
              .join('\n')
              .split(/^(?=TAP version \d+$)/m)
              .map(lines)
          : [all];
      for (const part of parts) {
        if (part.some(reader.knows)) sections.push({ source, runner, ...reader.read(part) });
      }
    }
  }
  // Other runners show unittest's output when a test starts it, so it counts only on its own.
  const named = sections.some((found) => found.named.length > 0 || found.counts !== null)
    ? []
    : readUnittest(lines(text));
  return named.length === 0
    ? sections
    : [{ source: '', runner: 'unittest', named, counts: countResults(named) }];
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
    if (!sources.has(source)) sources.set(source, []);
    sources.get(source)!.push(line.slice(prefix.length));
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
  return a === null
    ? b
    : { passed: a.passed + b.passed, failed: a.failed + b.failed, skipped: a.skipped + b.skipped };
}

export function countResults(named: readonly NamedResult[]): Counts {
  const counts = { passed: 0, failed: 0, skipped: 0 };
  for (const [, state] of named) {
    counts[state === 'pass' ? 'passed' : state === 'fail' ? 'failed' : 'skipped'] += 1;
  }
  return counts;
}

/** Parses summaries such as `3 passed | 1 failed`, taking the number before each known word. */
function tally(line: string, words: Readonly<Record<string, keyof Counts>>): Counts {
  const counts = { passed: 0, failed: 0, skipped: 0 };
  for (const match of line.matchAll(/(\d+)\s+([a-z]+)/gi)) {
    const kind = words[match[2]!.toLowerCase()];
    if (kind !== undefined) counts[kind] += Number(match[1]);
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
    return this.#open.map((one) => one.name);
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
      const total = /^ℹ (pass|fail|cancelled|skipped|todo) (\d+)$/.exec(line);
      if (total !== null) {
        counts[
          total[1] === 'pass'
            ? 'passed'
            : total[1] === 'fail' || total[1] === 'cancelled'
              ? 'failed'
              : 'skipped'
        ] += Number(total[2]);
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
        const name = withoutDuration(
          directive === null
            ? rest.replace(/ # EXPECTED FAILURE$/, '')
            : rest.slice(0, directive.index),
        );
        const state = directive !== null || mark === '﹣' ? 'skip' : mark === '✖' ? 'fail' : 'pass';
        named.push([path(headings.above(depth), name), state]);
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
    let counts: Counts | null = null;
    for (const line of all) {
      const depth = indentation(line);
      const rest = line.slice(depth);
      if (rest.startsWith('# Subtest: ')) {
        headings.open(depth, unescape(rest.slice('# Subtest: '.length)));
        continue;
      }
      const total =
        depth > 0 ? null : /^# (pass|fail|cancelled|skip|skipped|todo)\s+(\d+)$/.exec(rest);
      if (total !== null) {
        counts ??= { passed: 0, failed: 0, skipped: 0 };
        const kind =
          total[1] === 'pass'
            ? 'passed'
            : total[1] === 'fail' || total[1] === 'cancelled'
              ? 'failed'
              : 'skipped';
        counts = { ...counts, [kind]: counts[kind] + Number(total[2]) };
        continue;
      }
      if (
        !subtests &&
        depth === 0 &&
        rest.startsWith('# ') &&
        !/^# (?:tests|ok|time|duration_ms|suites)\b/.test(rest)
      ) {
        group = rest.slice(2).trim();
        continue;
      }
      const result = /^(ok|not ok)\b(?:\s+\d+)?\s*(?:- )?(.*)$/.exec(rest);
      if (result === null || (depth > 0 && !subtests)) continue;
      const directive = /(?:^|\s)# (?:SKIP|TODO)\b/i.exec(result[2]!);
      const text = directive === null ? result[2]! : result[2]!.slice(0, directive.index);
      const name = unescape(text.replace(/\s+# time=.*$/, '').replace(/\s*\{$/, '')) || '(unnamed)';
      const above = headings.above(depth);
      named.push([
        path(subtests || group === '' ? above : [group], name),
        directive !== null ? 'skip' : result[1] === 'ok' ? 'pass' : 'fail',
        directive === null ? '' : result[2]!.slice(directive.index + directive[0].length).trim(),
      ]);
    }
    return { named, counts: counts ?? (named.length === 0 ? null : countResults(named)) };
  },
};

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
    const start = file?.exec(line) ?? null;
    if (start !== null) {
      inResults = true;
      fileName = start[1]!;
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

    const name = withoutDuration(
      mark[2]!.replace(/^(?:skipped|todo) /, (word) => (file === null ? word : '')),
    );
    const sign = mark[1]!;
    // What a failing test prints looks like headings, so take its suites from mocha's list of
    // failures.
    for (const [level, suite] of suitesOfFailure(all, failures.get(sign), depth, name).entries()) {
      headings.open(2 * level + 2, suite);
    }
    const above = headings.above(depth);
    named.push([
      path(fileName === '' ? above : [fileName, ...above], name),
      /^[-○✎]$/.test(sign) ? 'skip' : /^(?:✕|×|✖|\d+\))$/.test(sign) ? 'fail' : 'pass',
    ]);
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
      const match = /^\s+(\d+) (passing|pending|failing)(?: \(.*\))?$/.exec(line);
      if (match !== null) {
        counts[match[2] === 'passing' ? 'passed' : match[2] === 'pending' ? 'skipped' : 'failed'] +=
          Number(match[1]);
      }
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
    const counts = tally(summary, SUMMARY_WORDS);
    // The closing summary of a long run prints failing files again, so remove duplicates if there
    // are more names than tests.
    return {
      named: named.length > counts.passed + counts.failed + counts.skipped ? unique(named) : named,
      counts,
    };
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
      const result = /^\s*([✓×↓□✗])\s+(\S.* > .*)$/.exec(line);
      if (result !== null) {
        const name = withoutDuration(result[2]!.replace(/\s+\[(?:skipped|queued)\]$/, ''));
        named.push([
          name,
          result[1] === '✓' ? 'pass' : result[1] === '↓' || result[1] === '□' ? 'skip' : 'fail',
        ]);
      } else if (/^\s+Tests\s+\d+ /.test(line)) {
        counts = sum(counts, tally(line, SUMMARY_WORDS));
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
      const result = /^\s+(✔|✘|-)\s+(?:\[(fail|skip|todo|expected fail)\]:?\s+)?(.*)$/.exec(line);
      const total = /^\s+(\d+) (?:tests? (passed|failed|skipped|todo)|known failures?)$/.exec(line);
      if (total !== null) {
        counts[total[2] === 'failed' ? 'failed' : total[2] === 'passed' ? 'passed' : 'skipped'] +=
          Number(total[1]);
      } else if (
        result !== null &&
        (result[1] !== '-' || /^(?:skip|todo)$/.test(result[2] ?? ''))
      ) {
        named.push([
          withoutDuration(result[3]!),
          result[1] === '-' ? 'skip' : result[1] === '✘' ? 'fail' : 'pass',
        ]);
      }
    }
    // ava omits the number of passed tests when there are failures.
    return {
      named,
      counts: counts.failed > 0 && counts.passed === 0 ? countResults(named) : counts,
    };
  },
};

const PYTEST_SUMMARY =
  /^=*\s*(?:\d+ (?:subtests? )?[a-z]+(?:, )?)+ in [\d.]+s(?: \([\d:]+\))?\s*=*$/;
const PYTEST_STATES: Readonly<Record<string, work.TestState>> = {
  PASSED: 'pass',
  XPASS: 'pass',
  FAILED: 'fail',
  ERROR: 'fail',
  SKIPPED: 'skip',
  XFAIL: 'skip',
};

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
        counts = sum(counts, tally(line.slice(0, line.lastIndexOf(' in ')), SUMMARY_WORDS));
        continue;
      }
      const full =
        /^(\S+::.*?) (PASSED|FAILED|ERROR|SKIPPED|XFAIL|XPASS)(?:\s+\(.*\))?\s*(?:\[\s*\d+%\])?$/.exec(
          line,
        ) ??
        swapped(
          /^\[gw\d+\] \[\s*\d+%\] (PASSED|FAILED|ERROR|SKIPPED|XFAIL|XPASS) (\S+::.*?)\s*$/.exec(
            line,
          ),
        );
      if (full !== null) {
        const [, name = '', status = ''] = full;
        recordState(verbose, name, PYTEST_STATES[status] ?? 'fail');
      }
      // A test is reported as passed even if one of its unittest subtests failed, so mark it as
      // failed here.
      const parent = /^SUBFAILED[([].{0,1000}?[)\]] (\S+::\S+)/.exec(line)?.[1] ?? '';
      for (const states of [verbose, short]) if (states.has(parent)) states.set(parent, 'fail');
      const brief = /^(PASSED|FAILED|ERROR|XFAIL|XPASS) (\S+::.*)$/.exec(line);
      if (brief !== null) {
        const name = brief[1] === 'PASSED' ? brief[2]! : brief[2]!.replace(/ - .*$/, '');
        recordState(short, name.trim(), PYTEST_STATES[brief[1]!]!);
      }
      const skip = /^SKIPPED \[(\d+)\] (.+?):(?:\d+: )?(.*)$/.exec(line);
      if (skip !== null) {
        for (let n = Math.min(Number(skip[1]), 1000); n > 0; n -= 1) {
          skipped.push([`${skip[2]}: ${skip[3]!.trim()}`, 'skip']);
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

/** Swaps the two captured groups, because pytest-xdist prints the status before the test name. */
function swapped(match: RegExpExecArray | null): readonly [string, string, string] | null {
  return match === null ? null : [match[0], match[2]!, match[1]!];
}

/** cargo test: `test a::b ... ok`. The output of several test binaries is concatenated. */
const cargo: Reader = {
  knows: (line) => line.startsWith('test result: '),
  read(all) {
    const named: NamedResult[] = [];
    let counts: Counts = { passed: 0, failed: 0, skipped: 0 };
    for (const line of all) {
      const result = /^test (.+) \.\.\. (ok|FAILED|ignored)\b(?:, (.*))?/.exec(line);
      if (result !== null) {
        named.push([
          result[1]!.replace(/ - should panic$/, '').replace(/ \(line \d+\)/, ''),
          result[2] === 'ok' ? 'pass' : result[2] === 'FAILED' ? 'fail' : 'skip',
          result[3] ?? '',
        ]);
      } else if (line.startsWith('test result: ')) {
        counts = sum(
          counts,
          tally(line.slice(0, line.lastIndexOf('; 0 measured') + 1 || line.length), SUMMARY_WORDS),
        );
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
      const result = /^\s*--- (PASS|FAIL|SKIP): (.+?)(?: \([\d.]+s\))?$/.exec(line);
      const end = /^(?:ok|FAIL)\s+([\w./~-]+)\s+(?:[\d.]+s|\(cached\)|\[)/.exec(line);
      if (result !== null) {
        open.push([
          result[2]!,
          result[1] === 'PASS' ? 'pass' : result[1] === 'FAIL' ? 'fail' : 'skip',
        ]);
      }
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
      return [
        [
          name,
          result.startsWith('Passed')
            ? 'pass'
            : /^(?:Skipped|Not Run \(Disabled\))/.test(result)
              ? 'skip'
              : 'fail',
        ],
      ];
    });
    return {
      named,
      counts: named.length === 0 && !all.includes(CTEST_EMPTY) ? null : countResults(named),
    };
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
