/** Tells the conflict markers that Skein wrote into a file from text that only looks like one. */

type Labels = Readonly<Record<'ours' | 'theirs', string>>;

const MARKER = /^[ \t]*(?:<{7}|\|{7}|={7}|>{7})(?: |\r?$)/gm;

export function hasLabelledMarkers(text: string, { ours, theirs }: Labels): boolean {
  return text.includes(`<<<<<<< ${ours}`) || text.includes(`>>>>>>> ${theirs}`);
}

/**
 * Whether `result` still has a marker of the `given` text. A bare `=======` may also underline a
 * heading, so markers without a label count only if `result` has more of them than the file's own
 * content had.
 */
export function leavesMarkers(given: string, result: string, labels: Labels): boolean {
  if (hasLabelledMarkers(result, labels)) return true;
  const count = (text: string, pattern: RegExp): number => text.match(pattern)?.length ?? 0;
  const conflicts = given.split(`<<<<<<< ${labels.ours}`).length - 1;
  const written = 3 * conflicts + count(given, /^\|{7} [\da-f]{40}/gm);
  return conflicts > 0 && count(result, MARKER) > count(given, MARKER) - written;
}
