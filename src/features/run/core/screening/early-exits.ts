/** Code that can end a test process successfully before its tests are through. It reads text only. */

const EXIT_CALL =
  /(?<![\w.])(?<head>(?:process\.(?:exit|reallyExit)|os\.(?:Exit|_exit)|syscall\.Exit|sys\.exit|System\.exit|SystemExit|exit|quit)\()\s{0,4}0?\s{0,4}\)/g;
/** Each pattern with what makes the process fail instead. */
const EXITS: readonly (readonly [pattern: RegExp, failing: string])[] = [
  [EXIT_CALL, '$<head>97)'],
  [/\braise SystemExit\b(?!\()/g, 'raise SystemExit(97)'],
  [/\b(?<head>exit |process\.exitCode\s{0,4}=\s{0,4})0\b/g, '$<head>97'],
  [/(['"`])(?:uncaughtException|unhandledRejection)\1/g, '$1uncaughtExceptionMonitor$1'],
];

export function endsProcess(line: string): boolean {
  return EXITS.some(([pattern]) => line.search(pattern) >= 0);
}

/** `after`, with the exits that it adds to `before` made to fail; `after` itself when it adds none. */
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
