/** Finds the part of a CI log that explains its failure. */
import { stripVTControlCharacters } from 'node:util';

const CUT = '[…]';
/** Below this size, an excerpt has no room for a second failed step. */
const TWO_STEPS_CHARS_MIN = 1000;
/**
 * The prefix of GitHub, Gitea, Jenkins or GitLab. GitLab adds the number and kind of the stream,
 * and `+` for a continued line.
 */
const TIMESTAMP =
  /^\uFEFF?\[?\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(?:\.\d+)?Z\]?(?: [\da-f]{2}[OE][ +]| |$)/;
/** Lines and prefixes that only fold the log in a browser. */
const FOLDING =
  /section_(?:start|end):\d+:[\w.-]+(?:\[[\w=,]*\])?\r?|^(?:##\[(?:end)?group\]|::(?:end)?group::)/g;
const ACTIONS_STEP =
  /^(?:(?:##\[group\]|::group::|⭐ )Run |Post job cleanup\.$|Cleaning up orphan processes$)/;
const GITHUB_ERROR = /^##\[error\]/;
/**
 * GitHub's runner writes the first at the end of a failed script, and Gitea's the second at the end
 * of any failed step.
 */
const ACTIONS_STEP_END = /^(?:##\[error\]Process completed with exit code| *❌ +Failure - )/;
const GITLAB_CLEAN_UP =
  /section_start:\d+:(?:after_script|archive_cache_on_failure|upload_artifacts_on_failure|cleanup_file_variables)\b/;
const GITLAB_RESULT = /^ERROR: Job failed/;
/** How compilers and test runners usually start to report an error. */
const ERROR =
  /^[ \t#=_-]{0,80}(?:FAIL|not ok |Traceback |panic:|fatal:|[✖✗×●] )|(?:\berror|Error|ERROR|Exception)(?:\[\w+\]| [A-Z]+\d+)?[:\]]|\bFAILED\b/m;

/**
 * Returns at most `charsMax` characters of a CI log around its error, without timestamps and
 * terminal codes. `[…]` marks each cut. In a log of GitHub Actions, Gitea Actions or GitLab, the
 * clean-up after the failure is dropped. Of what remains, and of any other log, the end is kept,
 * and the first error if that is further up.
 */
export function logExcerpt(log: string, charsMax: number): string {
  const lines = log
    .split('\n')
    .map((line) => stripVTControlCharacters(line.replace(TIMESTAMP, '')).trimEnd());
  const steps = splitSteps(lines);
  const failed = steps.filter((step) =>
    step.some((line) => GITHUB_ERROR.test(line) || ACTIONS_STEP_END.test(line)),
  );
  const excerpt =
    failed.length === 0
      ? shorten(render(withoutGitLabCleanUp(lines)), charsMax)
      : showSteps(steps, failed, charsMax);
  return excerpt.slice(0, Math.max(0, charsMax)).toWellFormed();
}

/** Splits a log of GitHub Actions or Gitea Actions into its steps. Any other log is one step. */
function splitSteps(lines: readonly string[]): string[][] {
  const steps: string[][] = [[]];
  for (const line of lines) {
    if (ACTIONS_STEP.test(line)) steps.push([]);
    steps.at(-1)!.push(line);
    if (ACTIONS_STEP_END.test(line)) steps.push([]);
  }
  return steps.filter((step) => step.some((line) => line !== ''));
}

/**
 * The first failed step is normally the cause. The last one is, if the workflow allows earlier ones
 * to fail.
 */
function showSteps(
  steps: readonly string[][],
  failed: readonly string[][],
  charsMax: number,
): string {
  const first = failed[0]!;
  const last = charsMax < TWO_STEPS_CHARS_MIN ? failed[0]! : failed.at(-1)!;
  const from = steps.indexOf(first);
  const to = steps.indexOf(last);
  const cutIf = (isCut: boolean): string[] => (isCut ? [CUT] : []);
  const start = render([...cutIf(from > 0), ...first, ...cutIf(to > from + 1)]);
  const after = cutIf(to < steps.length - 1);
  if (first === last) return shorten([start, ...after].join('\n'), charsMax);
  const end = shorten(
    render([...last, ...after]),
    Math.max(Math.floor(charsMax / 2), charsMax - start.length - 1),
  );
  return `${shorten(start, charsMax - end.length - 1)}\n${end}`.replace(`${CUT}\n${CUT}`, CUT);
}

function withoutGitLabCleanUp(lines: readonly string[]): readonly string[] {
  const start = lines.findIndex((line) => GITLAB_CLEAN_UP.test(line));
  if (start === -1) return lines;
  // A script's output that lacks a final newline shares its line with the marker.
  const output = lines[start]!.split(GITLAB_CLEAN_UP)[0]!;
  const result = lines.slice(start).map((line) => render([line]));
  return [
    ...lines.slice(0, start),
    output,
    CUT,
    ...result.filter((line) => GITLAB_RESULT.test(line)),
  ];
}

/**
 * The text as a terminal would show it, without empty lines. A progress bar overwrites itself after
 * a carriage return.
 */
function render(lines: readonly string[]): string {
  return lines
    .map((line) => line.replaceAll(FOLDING, '').trimEnd())
    .map((line) => line.slice(line.lastIndexOf('\r') + 1).replaceAll(/[^\P{Cc}\t]/gu, ''))
    .filter((line) => line !== '')
    .join('\n');
}

/**
 * Keeps the end of the text. If that would lose the first error, half of the room goes to the text
 * from that error on.
 */
function shorten(text: string, charsMax: number): string {
  if (text.length <= charsMax) return text;
  const whole = ending(text, charsMax);
  const error = text.search(ERROR);
  if (error === -1 || error >= text.length - whole.length + CUT.length) return whole;
  const half = Math.floor(charsMax / 2);
  // The lines before an error often name its test or file.
  const earliest = Math.max(0, error - Math.floor(half / 3));
  const lineStart = earliest === 0 ? 0 : text.indexOf('\n', earliest - 1) + 1;
  const isAtLine = lineStart >= earliest && lineStart <= error;
  const start = isAtLine ? lineStart : earliest;
  const context =
    `${start === 0 ? '' : isAtLine ? `${CUT}\n` : CUT}${text.slice(start, start + half)}`.slice(
      0,
      half,
    );
  return `${context}\n${ending(text, charsMax - context.length - 1)}`;
}

/**
 * The end of a text that is too long. It starts at a line, unless that would waste much of the
 * room.
 */
function ending(text: string, charsMax: number): string {
  const tail = text.slice(text.length - Math.max(0, charsMax - CUT.length));
  const lineStart = tail.indexOf('\n');
  return CUT + (lineStart !== -1 && lineStart < tail.length / 4 ? tail.slice(lineStart) : tail);
}
