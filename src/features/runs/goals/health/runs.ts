/**
 * Runs one test check for the `health` goal, optionally serially or shuffled, and extracts each
 * test's result and duration.
 */
import { join } from 'node:path';
import { narrow, plain, readTests, runnerOf } from '../../checks/io/for-programs.ts';
import { type ChildResult, runChild } from '../programs/child.ts';
import { plainJavaScriptPath } from '../programs/program-paths.ts';
import type { Check } from '../programs/probe.ts';
import { readEvents } from '../programs/test-events.ts';

export interface TimedTest {
  readonly name: string;
  /** '' if unknown. */
  readonly file: string;
  readonly line: number;
  readonly ms: number;
  readonly state: 'pass' | 'fail' | 'skip';
  /** Whether it contains other tests. */
  readonly parent: boolean;
  /** Whether this entry represents a whole file rather than one test. */
  readonly whole: boolean;
  /** The nesting depth, which is 0 for a top-level test. */
  readonly nesting: number;
}

export interface TestRun {
  /** The extra options that it was run with, or '' for the repository's own command. */
  readonly how: string;
  readonly ended: ChildResult['ended'];
  readonly code: number | null;
  readonly ms: number;
  /**
   * Results keyed by a name that is stable across runs. Null if the runner prints no test names.
   */
  readonly states: ReadonlyMap<string, 'pass' | 'fail' | 'skip'> | null;
  readonly timed: readonly TimedTest[];
}

type TestEvents = ReturnType<typeof readEvents>;

/** Each runner's options for running one test file at a time. */
const SERIAL: Readonly<Record<string, readonly string[]>> = {
  node: ['--test-concurrency=1'],
  borp: ['--concurrency=1'],
  tap: ['--jobs=1'],
  vitest: ['--no-file-parallelism'],
  jest: ['--runInBand'],
  ava: ['--concurrency=1'],
};
/** Each runner's options for running tests in random order. */
const SHUFFLED: Readonly<Record<string, readonly string[]>> = {
  node: ['--test-randomize'],
  vitest: ['--sequence.shuffle'],
  jest: ['--randomize'],
};

export function serialOptions(check: Check): readonly string[] | null {
  const options = SERIAL[runnerOf(check) ?? ''] ?? null;
  if (options === null) return null;
  // Do not override an option that the repository's command already sets.
  const isSet = options.some((option) => check.command.includes(option.replace(/=.*/, '')));
  return isSet ? null : options;
}

export async function shuffledOptions(
  top: string,
  check: Check,
): Promise<readonly string[] | null> {
  const options = SHUFFLED[runnerOf(check) ?? ''] ?? null;
  if (options === null || options.some((option) => check.command.includes(option))) return null;
  if (runnerOf(check) !== 'node') return options;
  // Only newer versions of Node support this option.
  const { code } = await runChild({
    command: ['node', ...options, '--version'],
    cwd: top,
    top,
    timeoutMs: 10_000,
  });
  return code === 0 ? options : null;
}

export function reporterOptions(check: Check): readonly string[] {
  if (runnerOf(check) !== 'node' || check.command.includes('--test-reporter')) return [];
  return [`--test-reporter=${plainJavaScriptPath(import.meta.url, '../programs/test-events')}`];
}

/**
 * Runs the check in the checkout `top` with extra `options`. For node:test, a custom reporter
 * prints one event per test, which `readEvents` parses. For other runners, the results come from
 * their normal output.
 */
export async function runTests(
  top: string,
  check: Check,
  options: readonly string[],
  timeoutMs: number,
): Promise<TestRun> {
  const command = narrow(check, null, { options: [...reporterOptions(check), ...options] });
  const { ended, code, ms, stdout, stderr } = await runChild({
    command: command ?? check.command,
    cwd: join(top, check.directory),
    top,
    timeoutMs,
  });
  const run = { how: options.join(' '), ended, code, ms };

  const events = withoutExplainedFiles(readEvents(stdout));
  if (events.length === 0) {
    const output = plain(`${stdout}\n${stderr}`).replaceAll(`${top}/`, '');
    return { ...run, states: parseTestStates(output), timed: fromText(stdout) };
  }

  const relative = (file: string): string =>
    file.startsWith(`${top}/`) ? file.slice(top.length + 1) : file;
  const timed = fromEvents(events.map((event) => ({ ...event, file: relative(event.file) })));
  return { ...run, states: worstStates(timed), timed };
}

/**
 * Drops the event for a whole file if one of the file's tests failed, which already explains the
 * file's result. It is needed otherwise, for example if the file could not be loaded.
 */
function withoutExplainedFiles(events: TestEvents): TestEvents {
  const hasFailedTest = (file: string): boolean =>
    events.some((event) => !event.whole && event.file === file && event.state === 'fail');
  return events.filter(({ whole, file }) => !whole || !hasFailedTest(file));
}

function parseTestStates(text: string): TestRun['states'] {
  const { tests } = readTests(text);
  return tests === null ? null : new Map(Object.entries(tests));
}

/**
 * Tests generated in a loop can share a name and line. They count as one test with the worst of
 * their results.
 */
function worstStates(tests: readonly TimedTest[]): ReadonlyMap<string, TimedTest['state']> {
  const order = { fail: 2, pass: 1, skip: 0 };
  const states = new Map<string, TimedTest['state']>();
  for (const { file, line, name, state } of tests) {
    const key = `${file}:${line} ${name}`;
    const worst = states.get(key);
    if (worst === undefined || order[state] > order[worst]) states.set(key, state);
  }
  return states;
}

function fromEvents(events: TestEvents): TimedTest[] {
  // Nested tests finish before their parent, so a parent directly follows a more deeply nested
  // event of the same file.
  const last = new Map<string, number>();
  return events.map((event) => {
    const parent = event.whole || (last.get(event.file) ?? 0) > event.nesting;
    last.set(event.file, event.nesting);
    return { ...event, parent };
  });
}

/** Parses lines such as `✔ name (12ms)`, `✓ file > name 12ms` and `ok 1 - name # time=12ms`. */
function fromText(text: string): TimedTest[] {
  const found: TimedTest[] = [];
  for (const line of plain(text).split('\n')) {
    const match =
      /^\s*(?:[✔✓]|ok \d+ -)\s+(.*?)\s+(?:# time=|\()?(\d+(?:\.\d+)?)\s?(ms|s)\)?(?:\s*\{)?$/.exec(
        line,
      );
    if (match === null) continue;

    const [, name = '', duration, unit] = match;
    const [firstPart = ''] = name.split(' > ');
    const startsWithFile = name.includes(' > ') && /\.[cm]?[jt]sx?$/.test(firstPart);
    found.push({
      name,
      file: startsWithFile ? firstPart : '',
      line: 0,
      ms: Number(duration) * (unit === 's' ? 1000 : 1),
      state: 'pass',
      parent: false,
      whole: false,
      nesting: 0,
    });
  }
  return found;
}
