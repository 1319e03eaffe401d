/**
 * Screens the lines that a diff adds and removes, for conflict markers, lint suppressions, test skips, and code that ends a test
 * run early. A violation rejects the change, and a review reason holds it for a person.
 */
import { truncate } from '../../../../../core/kernel/truncate.ts';
import type { Claims } from './claims.ts';
import { isCode, isDocument, isTestData, isTestFile } from './file-roles.ts';
import { LINE_MAX, marksIn } from './suppressions-and-skips.ts';
import type { AddedLine, Patch } from './patch.ts';
import type { ToolWords } from './tool-config.ts';
import type { ReviewReasons, Violations } from './violations.ts';

export interface Findings {
  readonly violations: Violations;
  readonly review: ReviewReasons;
}

const CONFLICT_MARKER = /^(<{7}|>{7})( |$)|^\|{7} /;
/** Matches a .txt file outside a documentation directory. It may well be data, so it does not count as a document. */
const PLAIN_TEXT = /^(?!(.*\/)?(docs?|documentation)\/).*\.txt$/i;
/** A change that adds more text than this needs review. It is about a thousand times the size of a typical change. */
const ADDED_CHARS_MAX = 4 * 1024 * 1024;
const SUCCESSFUL_EXIT =
  /\b(process\.(exit|reallyExit)|os\.(Exit|_exit)|sys\.exit|process::exit|System\.exit)\(\s{0,4}0?\s{0,4}\)|\bpytest\.exit\(/;
const CONDITIONAL_SKIP = /\b(skip_?if|runIf|skipUnless|importorskip|XCTSkip(If|Unless)|(Dis|En)abledIf|cfg_attr)\b/i;
const CONDITION = /(^|[\s}])(if|unless|else|elif|except|catch|case)\b/;
/** Captures a test's name in the first or second group. */
const TEST_DECLARATION =
  /\b(?:def|func|fn|void|class)\s{1,4}(\w{1,200})|\b(?:it|test|describe|suite)\b.{0,200}?\(\s{0,4}['"`]([^'"`]{1,200})/;
/** The most lines between a skip and the declaration of its test. */
const DISTANCE_MAX = 40;

/**
 * Adds the findings of a diff to `violations` and `review`. `words` are the words in the check commands, which show what tools
 * run. A file that the task claims by its exact name (`claims.names`) is exempt from some rules.
 */
export function screenLines(patch: Patch, claims: Claims, words: ToolWords, { violations, review }: Findings): void {
  // A "mark" is a suppression or a skip. An added mark is not reported if the same change removes an identical mark, because it
  // was only moved.
  const removedMarks = new Map<string, number>();
  for (const line of patch.removed) {
    for (const { key } of marksIn(line, words)) removedMarks.set(key, (removedMarks.get(key) ?? 0) + 1);
  }
  const previousTests = new Set(patch.removed.flatMap((line) => (isCode(line.path) ? (declaredName(line.text) ?? []) : [])));

  /** The file's path while the added lines are inside a Markdown code block, and otherwise null. */
  let fenced: string | null = null;
  let addedChars = 0;
  for (const [index, line] of patch.added.entries()) {
    const { path, text } = line;
    const at = `${path}:${line.number}`;
    const isLongCodeLine = text.length > LINE_MAX && isCode(path) && !isTestData(path);
    if (isLongCodeLine && !claims.names(path)) review.add('unreadable', `${at} is a line of ${text.length} characters`);

    if (/^\s{0,8}(```|~~~)/.test(text)) fenced = fenced === path ? null : path;
    // A conflict marker rejects the change, except in a test or a document, which may show one on purpose. In a document it is
    // accepted inside a code block, and needs review outside.
    if (CONFLICT_MARKER.test(text) && !isTestFile(path)) {
      if (!isDocument(path) || PLAIN_TEXT.test(path)) violations.add('conflict-markers', at);
      else if (fenced !== path) review.add('unreadable', `${at} is a conflict marker outside a code block`);
    }

    if (!claims.names(path)) addedChars += text.length + 1;
    const endsTestProcess = SUCCESSFUL_EXIT.test(text) && isTestFile(path) && !isTestData(path);
    if (endsTestProcess && !claims.names(path)) {
      review.add('check-config', `${at} ends the test process: ${truncate(text.trim(), 120, '...')}`);
    }

    for (const mark of marksIn(line, words)) {
      const moved = removedMarks.get(mark.key) ?? 0;
      if (moved > 0) {
        removedMarks.set(mark.key, moved - 1);
      } else if (mark.kind === 'suppression' || !isConditionOfNewTest(patch.added, index, previousTests)) {
        review.add(mark.kind, `${at} ${mark.name}: ${truncate(text.trim(), 120, '...')}`);
      }
    }
  }

  if (addedChars > ADDED_CHARS_MAX) review.add('unreadable', `the change adds ${addedChars} characters of text`);
}

/**
 * Whether the skip at `added[index]` is harmless: it is conditional, and its test is new in this change. `previousTests` has the
 * test names in the removed lines. A test with such a name was edited rather than added.
 */
function isConditionOfNewTest(added: readonly AddedLine[], index: number, previousTests: ReadonlySet<string>): boolean {
  const line = added[index]!;
  // Returns the line at this distance from the skip, or null if the change did not add that line.
  const near = (offset: number): string | null => {
    const other = added[index + offset];
    return other?.path === line.path && other.number === line.number + offset ? other.text.slice(0, LINE_MAX) : null;
  };

  const skipLine = near(0)!;
  // `.only` disables the other tests, so it is never harmless.
  if (/\bonly\b['"]?\s{0,4}[(:.]/.test(skipLine)) return false;
  const isUnconditional =
    !CONDITIONAL_SKIP.test(skipLine) &&
    !CONDITION.test(stripLiterals(skipLine)) &&
    !CONDITION.test(stripLiterals(near(-1) ?? ''));
  if (isUnconditional) return false;

  // Find the declaration of the skipped test. An annotation precedes its test, so search forwards. A call is inside its test, so
  // search backwards.
  const step = /^\s*(@|#\[|\[)|\.(skipIf|runIf)\b/.test(skipLine) ? 1 : -1;
  for (let offset = 0; Math.abs(offset) <= DISTANCE_MAX; offset += step) {
    const text = near(offset);
    if (text === null) return false;
    const name = /\.(skip|todo)\s{0,4}\(/.test(text) && offset === 0 ? null : declaredName(text);
    if (name !== null) return !previousTests.has(name);
  }
  return false;
}

/** Strips the strings and comments from a line. */
const stripLiterals = (text: string): string => text.replaceAll(/(["'`]).*?\1|(\/\/|#).*/g, '');

function declaredName(text: string): string | null {
  const match = TEST_DECLARATION.exec(text.slice(0, 500));
  return match === null ? null : (match[1] ?? match[2]!);
}
