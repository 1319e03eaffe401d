/**
 * Extracts the names of failing tests from runners that do not name passing ones. The names prevent
 * a new failure from hiding behind a fixed one.
 */
import { PACKAGE_PREFIX } from './tests.ts';
import { lines } from './text.ts';

/** The most names that a verdict stores. With more failures, only their count is compared. */
const FAILURES_MAX = 2_000;
const NAME_MAX = 500;

const FAILURE = [
  /^(?:FAILED|ERROR) (\S+::.*?)(?: - .*)?$/, // pytest
  /^\s*FAIL\s+(\S.* > .*)$/, // vitest
  /^\s+● (?!Console$|Test suite failed to run$)(.+)$/, // jest
  /^✖ (?!failing tests:$)(.+?) \([\d.]+m?s\)$/, // node:test
  /^---- (.+) stdout ----$/, // cargo test -q
];
/** mocha spreads a name over several lines, and ends it with a colon. */
const MOCHA_FAILURE = /^ {2}\d+\) (.*)$/;
const MOCHA_DEPTH_MAX = 16;

/** Returns sorted, unique names. Empty if the output has none or too many. */
export function readFailures(text: string): string[] {
  const found = new Set<string>();
  let isMochaList = false;
  let mochaNameParts: string[] = [];
  for (const whole of lines(text)) {
    const line = whole.replace(PACKAGE_PREFIX, '').slice(0, NAME_MAX);
    isMochaList ||= /^ {2}\d+ failing$/.test(line);
    const start = isMochaList ? MOCHA_FAILURE.exec(line)?.[1] : undefined;
    if (start !== undefined) mochaNameParts = [start];
    else if (mochaNameParts.length > 0) mochaNameParts.push(line.trim());
    if (mochaNameParts.at(-1)?.endsWith(':') === true || mochaNameParts.length > MOCHA_DEPTH_MAX) {
      found.add(mochaNameParts.splice(0).join(' > ').slice(0, -1));
    }
    const name = FAILURE.map((pattern) => pattern.exec(line)?.[1]).find(
      (each) => each !== undefined,
    );
    if (name !== undefined) found.add(name.trim());
  }
  return found.size > FAILURES_MAX ? [] : [...found].toSorted();
}
