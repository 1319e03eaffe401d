/**
 * Builds the feedback that an agent gets for a retry: which rules its change broke, what happened
 * to its edits, and the output of the checks that rejected it. The text is bounded. Long output is
 * reduced to the first failures, which usually show the cause, and the last lines, which have the
 * summary.
 */
import { fromUtf8, utf8 } from '../../../../core/kernel/index.ts';
import type { work } from '../../contracts/index.ts';

export interface FailureInput {
  readonly violations: readonly work.Violation[];
  /** The results of the checks that rejected the change. Those that fail have their output shown. */
  readonly verdicts?: readonly work.CheckVerdict[];
  /**
   * The full output of each check, by name. For a check that is missing here, the end of its output
   * (`tail` in its verdict) is used.
   */
  readonly outputs?: Readonly<Record<string, string>>;
  /** Files in which the change conflicts with changes that have landed since. */
  readonly conflicts?: readonly string[];
  /**
   * Whether the rejected edits are still in the workspace or were reverted. Omitted if that is not
   * decided yet.
   */
  readonly edits?: { readonly kept: boolean; readonly files: readonly string[] };
}

/**
 * The maximum size of the text in UTF-8 bytes. It fits in a record and in a command-line argument.
 */
export const FAILURE_MAX = 16_384;
const VIOLATIONS_SHOWN = 40;
const FILES_SHOWN = 20;
const CHECKS_SHOWN = 4; // only this many failing checks have their output included
const LEAD_LINES = 3; // lines of context before the first failure

/** What the agent should do about each rule that a change can violate. */
const advice: Readonly<Record<work.Violation['rule'], string>> = {
  'green-turned-red':
    'Fix the code so that the check passes again. Weakening the check holds the change for review.',
  'test-failed':
    'Fix the code so that the test passes. Edit the test only if the task changes that behaviour; the change then needs review.',
  'test-disappeared': 'Make the missing tests run again.',
  'test-skipped': 'Make the skipped tests run again.',
  'finding-added': 'Fix the code that the new findings name.',
  'outside-claim': 'Undo the edits of files that this task may not change.',
  'lock-file': 'Undo the change of the lock file unless the task needs it.',
  'ci-file': 'Undo the change of CI files unless the task needs it.',
  'suppression-added': 'Remove the new suppression and fix what it hides.',
  'skip-added': 'Remove the new skip or filter so that every test runs.',
  'conflict-markers': 'Resolve the conflict and remove the markers.',
  'work-lost':
    'Account for each numbered edit below. Your files seem to lack its lines with "+", and to have its lines with "-" again. If that is an accident, restore the edit. Otherwise leave your files as they are, and end your last message with one line for each edit that you do not restore, starting with its number. Either copy one whole line of code from your files that now does its work, as in "1. `the line`", or, if nothing does its work any more, write "2. dropped: why". A line that the edit had or that the file had before does not count, even if it has moved: copy a new line that leads to it. A comment is not code: copy one only for an edit that has nothing but comments. A person has to decide if an answer is missing, or if you drop work of the other change.',
  'empty-change':
    'Change the files that the task asks for; saying that it is done changes nothing.',
  'too-large': 'Make the change smaller, and leave out build output and installed dependencies.',
  'task-check-failed':
    'Make the named task check pass. If it belongs to a task that has landed, keep what that task did.',
  'not-mended':
    'Fix what the failing check reports; the change must reduce its failures or findings.',
  'not-reproduced':
    'Write tests that run and fail on the unchanged code, for the reason that the task describes.',
  'refused-by-judge': 'Revert the edits that the judge names.',
  'affected-test-failed': 'Fix the code so that the tests that import it pass.',
  'check-could-not-run': 'Fix what stops the check from running: the cause follows its name.',
  'unsafe-path':
    'Undo what makes these paths unsafe: links that leave the repository, nested repositories, and names that mean .git or have control characters.',
  'repository-touched':
    'Work in the given directory only; leave branches, settings, hooks and stash of the repository alone.',
  secret: 'Remove the secret from the files, and read it from the environment instead.',
  'rejected-in-review': 'Change your work as the review asks.',
  'regeneration-failed': 'Fix what makes the command that regenerates derived files fail.',
  'upgrade-failed':
    'Make your migration work on a database that has the earlier migrations and rows, and leave the same schema as on an empty one. It must be ordered after the earlier migrations, and must not edit them.',
  forbidden: 'Undo the edits of files that the named policy does not let agents change.',
};

/** Returns the feedback text, of at most 16 KiB. Never throws. */
export function failureText(input: FailureInput): string {
  const { violations, verdicts = [], outputs = {}, conflicts = [], edits } = input;
  const parts: string[] = [];
  if (conflicts.length > 0) {
    parts.push(
      `This change conflicts with work that landed in the meantime. Conflicting files: ${formatFileList(conflicts)}.`,
    );
  }
  if (violations.length > 0) parts.push(violationsText(violations));
  if (parts.length === 0) parts.push('The change did not land.');
  if (edits !== undefined) parts.push(editsText(edits));
  let text = truncateBytes(parts.join('\n\n'), FAILURE_MAX - 512, 'start');

  const rejectingVerdicts = verdicts
    .filter((verdict) => verdict.status !== 'green')
    .slice(0, CHECKS_SHOWN);
  for (const [index, verdict] of rejectingVerdicts.entries()) {
    // The checks share the remaining space equally. Space that one check does not use goes to the
    // later checks.
    const checksLeft = rejectingVerdicts.length - index;
    const available = Math.floor((FAILURE_MAX - byteLength(text)) / checksLeft);
    const output = Object.hasOwn(outputs, verdict.check) ? outputs[verdict.check]! : verdict.tail;
    text += outputSection(verdict, output, available);
  }
  return truncateBytes(text, FAILURE_MAX, 'start');
}

/** Lists the violations, followed by the advice for their rules. */
function violationsText(violations: readonly work.Violation[]): string {
  const shown = violations
    .slice(0, VIOLATIONS_SHOWN)
    .map(({ rule, detail }) => `- ${rule}: ${oneLine(detail)}`);
  const omitted = violations.length - shown.length;
  if (omitted > 0) shown.push(`- and ${omitted} more`);

  const rules = new Set(violations.map(({ rule }) => rule));
  const steps = [...rules].map((rule) => `- ${advice[rule]}`);
  return `The change was rejected:\n${shown.join('\n')}\n\nWhat to do:\n${steps.join('\n')}`;
}

/** Quotes a check's output in at most `available` bytes. Empty if too little of it would fit. */
function outputSection(
  { check, status, exitCode }: work.CheckVerdict,
  output: string,
  available: number,
): string {
  const name = truncateBytes(oneLine(check), 200, 'start');
  const outcome = status === 'red' ? `exit code ${exitCode ?? 'none'}` : status;
  const head = `\n\nOutput of \`${name}\` (${outcome}):\n`;

  const clean = stripControlCharacters(output);
  const fence = '`'.repeat(longestBacktickRun(clean) + 1);
  const space = available - byteLength(head) - 2 * fence.length - 2;
  if (space < 200 || clean === '') return '';
  return `${head}${fence}\n${excerpt(clean, space)}\n${fence}`;
}

/** Tells the agent whether its earlier edits are still in the workspace. */
export function editsText(edits: {
  readonly kept: boolean;
  readonly files: readonly string[];
}): string {
  if (edits.files.length === 0) return 'The workspace holds no earlier edit.';
  const files = formatFileList(edits.files);
  if (edits.kept) return `Your edits are still in the workspace: ${files}.`;
  return `Your edits to these files were reverted: ${files}.`;
}

function formatFileList(files: readonly string[]): string {
  const shown = files.slice(0, FILES_SHOWN).map((file) => oneLine(file));
  const more = files.length > shown.length ? ` and ${files.length - shown.length} more` : '';
  return shown.join(', ') + more;
}

// Matches a line that reports a failure. It is deliberately narrow, because passing runs print
// `0 failed` and `no errors`.
const FAILURE_LINE =
  /^\s{0,40}(not ok\b|FAIL(ED|URE)?\b|---\s?FAIL|[✗✖✕×]\s|●\s|E\s{2,}\S|\d{1,4}\)\s|Traceback\b|panicked at|thread '.{0,80}' panicked|error(\[|:|\s+TS)|[A-Za-z]{0,40}(Error|Exception)\b)|\b(AssertionError|error TS\d|: error\b)/;

/**
 * Shortens output to `max` bytes: the first failures and the last lines, with a marker that says
 * how much was left out.
 */
function excerpt(text: string, max: number): string {
  if (byteLength(text) <= max) return text;

  const available = max - 60; // reserves space for two omission markers
  const last = truncateBytes(text, Math.floor(available / 2), 'end');
  const headEnd = text.length - last.length;

  const lines = text.split('\n');
  const firstFailure = lines.findIndex((line) => FAILURE_LINE.test(line.slice(0, 400)));
  const start = Math.max(0, firstFailure - LEAD_LINES);
  const offset = lines.slice(0, start).reduce((sum, line) => sum + line.length + 1, 0);
  // The first failure already lies in the last lines, so show only the end.
  if (offset >= headEnd) {
    return `[${offset} characters left out]\n${truncateBytes(text, available, 'end')}`;
  }

  const head = truncateBytes(text.slice(offset, headEnd), available - byteLength(last), 'start');
  const missing = headEnd - offset - head.length;
  const leadMarker = offset > 0 ? '[...]\n' : '';
  const gapMarker = missing > 0 ? `\n[${missing} characters left out]\n` : '';
  return leadMarker + head + gapMarker + last;
}

const escapes =
  // oxlint-disable-next-line no-control-regex -- escape sequences of terminals begin with a control character
  /\u001b(?:\[[0-9;?]{0,32}[ -/]{0,4}[@-~]|\][^\u0007\u001b]{0,256}(?:\u0007|\u001b\\)|[@-Z\\-_])/g;
// oxlint-disable-next-line no-control-regex -- these are what is taken out
const controls = /[\u0000-\u0008\u000b-\u001f\u007f]/g;

function stripControlCharacters(text: string): string {
  return text
    .replace(escapes, '')
    .replace(/\r\n?/g, '\n')
    .replace(controls, '')
    .replace(/\n{3,}/g, '\n\n')
    .trim();
}

function oneLine(text: string): string {
  return stripControlCharacters(text).replace(/\s+/g, ' ');
}

function longestBacktickRun(text: string): number {
  let longest = 2;
  for (const run of text.match(/`{3,}/g) ?? []) {
    longest = Math.max(longest, Math.min(run.length, 100));
  }
  return longest;
}

function byteLength(text: string): number {
  return utf8(text).length;
}

/** Returns the first or last `max` bytes of the text, without splitting a character. */
function truncateBytes(text: string, max: number, keep: 'start' | 'end'): string {
  const limit = Math.max(0, max);
  const near =
    keep === 'start' ? text.slice(0, limit) : text.slice(Math.max(0, text.length - limit));
  const bytes = utf8(near);
  // The round trip replaces a split surrogate pair with U+FFFD.
  if (bytes.length <= limit) return fromUtf8(bytes);

  let from = keep === 'start' ? 0 : bytes.length - limit;
  let end = keep === 'start' ? limit : bytes.length;
  // Move both ends off UTF-8 continuation bytes (10xxxxxx), so that no character is split.
  while (from < end && (bytes[from]! & 0xc0) === 0x80) from++;
  while (end > from && end < bytes.length && (bytes[end]! & 0xc0) === 0x80) end--;
  return fromUtf8(bytes.subarray(from, end));
}
