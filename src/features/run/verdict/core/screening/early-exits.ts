/**
 * Finds code that can make a test process exit successfully before its tests have finished. It rewrites that code to fail, so
 * that running the checks on the rewritten code shows whether the exit is reached. It works on text alone.
 */

const EXIT_CALL =
  /(?<![\w.])(?<head>(?:process\.(?:exit|reallyExit)|os\.(?:Exit|_exit)|syscall\.Exit|sys\.exit|System\.exit|SystemExit|exit|quit)\()\s{0,4}0?\s{0,4}\)/g;
/**
 * Each pattern with a replacement that makes the process fail instead. 97 is an arbitrary non-zero exit code. The last entry
 * turns a Node handler that swallows uncaught errors into one that only observes them.
 */
const EXITS: readonly (readonly [pattern: RegExp, failing: string])[] = [
  [EXIT_CALL, '$<head>97)'],
  [/\braise SystemExit\b(?!\()/g, 'raise SystemExit(97)'],
  [/\b(?<head>exit |process\.exitCode\s{0,4}=\s{0,4})0\b/g, '$<head>97'],
  [/(['"`])(?:uncaughtException|unhandledRejection)\1/g, '$1uncaughtExceptionMonitor$1'],
];

export function endsProcess(line: string): boolean {
  return EXITS.some(([pattern]) => line.search(pattern) >= 0);
}

/**
 * Rewrites the exits that were added between the file versions `before` and `after` so that they fail. Returns the rewritten
 * `after`, which is unchanged if no exit was added.
 */
export function withFailingExits(before: string, after: string): string {
  const old = before.split('\n').filter(endsProcess);
  const lines = after.split('\n');
  if (lines.filter(endsProcess).length <= old.length) return after;
  const failing = (line: string): string => EXITS.reduce((text, [pattern, to]) => text.replaceAll(pattern, to), line);
  return lines
    .map((line) => {
      const at = old.indexOf(line);
      return at < 0 ? failing(line) : old.splice(at, 1)[0]!;
    })
    .join('\n');
}
