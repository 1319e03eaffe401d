/** Reads the verbose output of Python's unittest, which Django's test runner uses too. */
import type { work } from '../../../contracts/index.ts';

const SUMMARY = /^Ran (\d+) tests? in [\d.]+s$/;
/**
 * Before Python 3.11, a test with a failed subtest prints no result, so the next test starts on the
 * same line.
 */
const STARTED = /(?:^| \.\.\. )(\w+) \(([\w.]+)\)(?= \.\.\. |$)/g;
const FAILED = /^(?:FAIL|ERROR|UNEXPECTED SUCCESS): (\w+) \(([\w.]+)\)/;
const LINE_CHARS_MAX = 10_000;

/**
 * Returns each test with its state. The list is empty unless it has every test: a quiet run names
 * none, and neither a module that does not load nor a failed `setUpClass` names its own.
 */
export function readUnittest(all: readonly string[]): [name: string, state: work.TestState][] {
  const ran = all.reduce((sum, line) => sum + Number(SUMMARY.exec(line)?.[1] ?? 0), 0);
  if (ran === 0) return [];
  const states = new Map<string, work.TestState>();
  let current: string | null = null;
  for (const line of all) {
    if (line.length > LINE_CHARS_MAX) continue;
    for (const [, method, scope] of line.matchAll(STARTED)) {
      states.set((current = testName(method!, scope!)), 'pass');
    }
    if (current !== null && /^\S.* \.\.\. (?:skipped ['"]|expected failure$)/.test(line)) {
      states.set(current, 'skip');
    }
    if (current !== null && line.endsWith(' ... unexpected success')) states.set(current, 'fail');
    const [, method, scope] = FAILED.exec(line) ?? [];
    if (method !== undefined) states.set(testName(method, scope!), 'fail');
  }
  const isComplete =
    states.size === ran && ![...states.keys()].some((name) => name.startsWith('unittest.loader.'));
  return isComplete ? [...states] : [];
}

/** From Python 3.11 on, `scope` already ends with the method. */
function testName(method: string, scope: string): string {
  return scope.endsWith(`.${method}`) ? scope : `${scope}.${method}`;
}
