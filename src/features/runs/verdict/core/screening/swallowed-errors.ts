/**
 * Finds existing code that a change wraps in a handler which discards every error. That hides a
 * crash without fixing its cause.
 */
import { describeLine, adjacentCodeLine, type NewCode } from './new-code.ts';

/** Matches a catch-all handler, and captures the rest of its line. */
const CATCH_ALL =
  /^\s*(?:except(?: (?:Base)?Exception(?: as \w+)?)?:|\}? ?catch ?(?:\((?:(?:final )?(?:Exception|RuntimeException|Throwable) )?\w+(?:: \w+)?\))? ?\{)(.*)/;
/**
 * Matches a handler's body that does nothing or returns a constant. `DISCARDS_PANIC` matches Go's
 * equivalent, an unused `recover()`.
 */
const DISCARDS =
  /^(?:pass|continue;?|\}|return(?: (?:null|undefined|None|[tT]rue|[fF]alse|-?\d[\d.]*|" *|\[\]|\{\}))?;?(?: ?\})?)$/;
const DISCARDS_PANIC = /^\s*(?:defer func\(\) ?\{ ?)?(?:_ = )?recover\(\)(?: ?\}\(\))?$/;
/** How many lines are searched backwards for a handler's `try`. */
const TRY_LINES_MAX = 200;

/**
 * Returns one message for each such handler. `file.added` has the indexes of the new lines, and
 * `file.code` has all lines without comments or string content.
 */
export function swallowedErrors(file: NewCode): string[] {
  const added = new Set(file.added);
  return file.added.flatMap((at) => {
    const swallows = file.path.endsWith('.go')
      ? DISCARDS_PANIC.test(file.code[at]!)
      : wrapsOldCode(file, at, added);
    return swallows ? describeLine(file, at, 'discards every error') : [];
  });
}

/**
 * Whether line `at` starts a catch-all handler that discards the error, and its `try` is new but
 * encloses old lines.
 */
function wrapsOldCode(file: NewCode, at: number, added: ReadonlySet<number>): boolean {
  const rest = CATCH_ALL.exec(file.code[at]!)?.[1]?.trim();
  if (
    rest === undefined ||
    !DISCARDS.test(rest === '' ? (file.code[adjacentCodeLine(file, at, 1)] ?? '').trim() : rest)
  ) {
    return false;
  }
  let hasOldCode = false;
  for (let line = at - 1; line >= Math.max(0, at - TRY_LINES_MAX); line--) {
    if (/^\s*try\b/.test(file.code[line]!)) return hasOldCode && added.has(line);
    hasOldCode ||= !added.has(line) && /\w/.test(file.code[line]!);
  }
  return false;
}
