/**
 * Finds code that can make a test process exit successfully before its tests have finished. It
 * rewrites that code to fail, so that running the checks on the rewritten code shows whether the
 * exit is reached. It works on text alone.
 */
import { withoutTextMatches } from './source-tokens.ts';

const EXIT_CALL =
  /(?<![\w.])(?<head>(?:process\.(?:exit|reallyExit)|os\.(?:Exit|_exit)|syscall\.Exit|sys\.exit|System\.exit|SystemExit|exit|quit)\()\s{0,4}0?\s{0,4}\)/g;
const RAISE = /\braise SystemExit\b(?!\()/g;
const EXIT_STATUS = /\b(?<head>exit |process\.exitCode\s{0,4}=\s{0,4})0\b/g;
/**
 * Each pattern with a replacement that makes the process fail instead. 97 is an arbitrary non-zero
 * exit code. The last entry turns a Node handler that swallows uncaught errors into one that only
 * observes them.
 */
const EXITS: readonly (readonly [pattern: RegExp, failing: string])[] = [
  [EXIT_CALL, '$<head>97)'],
  [RAISE, 'raise SystemExit(97)'],
  [EXIT_STATUS, '$<head>97'],
  [/(['"`])(?:uncaughtException|unhandledRejection)\1/g, '$1uncaughtExceptionMonitor$1'],
];

export function endsProcess(line: string): boolean {
  return EXITS.some(([pattern]) => line.search(pattern) >= 0);
}

/**
 * Rewrites the exits that were added between the file versions `before` and `after` so that they
 * fail. Returns the rewritten `after`, which is unchanged if no exit was added. An exit in a string
 * is left alone: at most it ends another process.
 */
export function withFailingExits(path: string, before: string, after: string): string {
  const codeLines = (source: string): string[] =>
    [EXIT_CALL, RAISE, EXIT_STATUS]
      .reduce((text, pattern) => withoutTextMatches(path, text, pattern), source)
      .split('\n');
  const old = codeLines(before).filter(endsProcess);
  const code = codeLines(after);
  if (code.filter(endsProcess).length <= old.length) return after;
  const failing = (line: string): string =>
    EXITS.reduce((text, [pattern, to]) => text.replaceAll(pattern, to), line);
  return after
    .split('\n')
    .map((line, index) => {
      if (!endsProcess(code[index]!)) return line;
      const at = old.indexOf(code[index]!);
      if (at < 0) return failing(line);
      old.splice(at, 1);
      return line;
    })
    .join('\n');
}
