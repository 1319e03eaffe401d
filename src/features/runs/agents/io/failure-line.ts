/** Finds the line in a program's standard error that explains why it failed. Does no I/O. */

/**
 * Lines that follow a crash message: stack frames, the properties of a Node error, versions and
 * pointers to logs.
 */
const TRAILER =
  /^\s*(?:$|at .*[\d)>{]$|[}\]],?$|Node\.js v\d|Bun v\d|note: run with `RUST_BACKTRACE|exit status \d+$|npm (?:error|ERR!) A complete log)|^\s+\S/;
const ERROR = /^(?:[\w.]*(?:Error|Exception)\b|(?:error|fatal|panic)\b)/i;

/**
 * Returns the last line, or the error message above it if that line is part of a stack trace.
 * Returns null if there is no text.
 */
export function failureLine(stderr: string): string | null {
  const lines = stderr.trimEnd().split('\n');
  const last = lines.at(-1)!;
  if (!TRAILER.test(last)) return last;
  const line =
    lines.findLast((each) => ERROR.test(each)) ??
    lines.findLast((each) => !TRAILER.test(each)) ??
    last;
  return line.trim() === '' ? null : line.trim();
}
