/**
 * Keeps the lines of a commit message within the length that commit hooks commonly allow. The
 * ledger has what is left out.
 */

/** The limit of `@commitlint/config-conventional` for the subject, the body and the trailers. */
export const LINE_MAX = 100;

const CHECK_LIST =
  /(?<=^|, |; )(red|timed-out|unavailable|green) \((.*?)\)(?=, (?:timed-out|unavailable|green) \(| when it landed$| together with the next )/g;
/**
 * The parts of a trailer that state its meaning, and so must survive when the names before them are
 * cut.
 */
const ENDING = /(?:; completion not verified)?(?: \(best of \d+\))?$/;

/**
 * Shortens a line such as `Skein-Verdict: ...` if it is too long. A task's id identifies the
 * commit, so it is folded instead.
 */
export function fitTrailer(line: string): string {
  if (line.length <= LINE_MAX) return line;
  if (line.startsWith('Skein-Task: ')) return fold(line);
  if (line.startsWith('Skein-Verdict: ')) return fitVerdict(line.slice('Skein-Verdict: '.length));
  const ending = ENDING.exec(line)![0];
  return shortened(line.slice(0, line.length - ending.length), LINE_MAX - ending.length) + ending;
}

/** Breaks lines that are longer than `width`, at a space if they have one. */
export function wrapLines(text: string, width: number): string {
  return text
    .split('\n')
    .flatMap((line) => wrapLine(line, width))
    .join('\n');
}

export function shortened(text: string, max: number): string {
  return text.length <= max ? text : `${cut(text, max - 3).trimEnd()}...`;
}

/** Drops the names of checks, first of those that passed. */
function fitVerdict(value: string): string {
  const withoutGreen = value.replace(CHECK_LIST, (list, status: string) =>
    status === 'green' ? status : list,
  );
  const withoutNames = value.replace(CHECK_LIST, '$1');
  const lines = [withoutGreen, withoutNames].map((text) => `Skein-Verdict: ${text}`);
  return lines.find((line) => line.length <= LINE_MAX) ?? shortened(lines[1]!, LINE_MAX);
}

/**
 * A backslash ends each line but the last. The next is indented, so that git reads it as part of
 * the same trailer.
 */
function fold(line: string): string {
  if (line.length <= LINE_MAX) return line;
  const first = cut(line, line[LINE_MAX - 1] === ' ' ? LINE_MAX - 2 : LINE_MAX - 1);
  return `${first}\\\n${fold(` ${line.slice(first.length)}`)}`;
}

function wrapLine(line: string, width: number): string[] {
  const lines: string[] = [];
  let rest = line;
  while (rest.length > width) {
    const words = /^(.*\S) /.exec(rest.slice(0, width + 1))?.[1] ?? cut(rest, width);
    lines.push(words);
    rest = rest.slice(words.length).trimStart();
  }
  return lines.length > 0 && rest === '' ? lines : [...lines, rest];
}

/** The first `length` UTF-16 code units, or one less if that would split a character. */
function cut(text: string, length: number): string {
  return text.slice(0, length).replace(/[\uD800-\uDBFF]$/, '');
}
