/**
 * Screens the lines that a diff adds and removes, for conflict markers, lint suppressions, test
 * skips, and code that ends a test run early. A violation rejects the change, and a review reason
 * holds it for a person.
 */
import { groupBy } from '../../../../../core/kernel/collections.ts';
import { truncate } from '../../../../../core/kernel/truncate.ts';
import type { Claims } from './claims.ts';
import { isCode, isDocument, isTestData, isTestFile } from './file-roles.ts';
import { type ChangedSource, newSkips } from './new-skips.ts';
import type { AddedLine, Patch } from './patch.ts';
import { withoutTextMatches } from './source-tokens.ts';
import { LINE_MAX, suppressionsIn } from './suppressions-and-skips.ts';
import type { ToolWords } from './tool-config.ts';
import type { ReviewReasons, Violations } from './violations.ts';

export interface Findings {
  readonly violations: Violations;
  readonly review: ReviewReasons;
}

const CONFLICT_MARKER = /^(<{7}|>{7})( |$)|^\|{7} /;
/**
 * Matches a .txt file outside a documentation directory. It may well be data, so it does not count
 * as a document.
 */
const PLAIN_TEXT = /^(?!(.*\/)?(docs?|documentation)\/).*\.txt$/i;
/**
 * A change that adds more text than this needs review. It is about a thousand times the size of a
 * typical change.
 */
const ADDED_CHARS_MAX = 4 * 1024 * 1024;
const SUCCESSFUL_EXIT =
  /\b(process\.(exit|reallyExit)|os\.(Exit|_exit)|sys\.exit|process::exit|System\.exit)\(\s{0,4}0?\s{0,4}\)|\bpytest\.exit\(/g;

/**
 * Adds the findings of a diff to `violations` and `review`. `words` are the words in the check
 * commands, which show what tools run. A file that the task claims by its exact name
 * (`claims.names`) is exempt from some rules.
 */
export function screenLines(
  patch: Patch,
  sources: readonly ChangedSource[],
  claims: Claims,
  words: ToolWords,
  { violations, review }: Findings,
): void {
  // An added suppression is not reported if the same change removes an identical one, because it
  // was only moved.
  const removedMarks = new Map<string, number>();
  for (const line of patch.removed) {
    for (const { key } of suppressionsIn(line, words)) {
      removedMarks.set(key, (removedMarks.get(key) ?? 0) + 1);
    }
  }

  /** The file's path while the added lines are inside a Markdown code block, and otherwise null. */
  let fenced: string | null = null;
  let addedChars = 0;
  for (const line of patch.added) {
    const { path, text } = line;
    const at = `${path}:${line.number}`;
    const isLongCodeLine = text.length > LINE_MAX && isCode(path) && !isTestData(path);
    if (isLongCodeLine && !claims.names(path)) {
      review.add('unreadable', `${at} is a line of ${text.length} characters`);
    }

    if (/^\s{0,8}(```|~~~)/.test(text)) fenced = fenced === path ? null : path;
    // A conflict marker rejects the change, except in a test or a document, which may show one on
    // purpose. In a document it is accepted inside a code block, and needs review outside.
    if (CONFLICT_MARKER.test(text) && !isTestFile(path)) {
      if (!isDocument(path) || PLAIN_TEXT.test(path)) {
        violations.add('conflict-markers', at);
      } else if (fenced !== path) {
        review.add('unreadable', `${at} is a conflict marker outside a code block`);
      }
    }

    if (!claims.names(path)) addedChars += text.length + 1;

    for (const { key, name } of suppressionsIn(line, words)) {
      const moved = removedMarks.get(key) ?? 0;
      if (moved > 0) removedMarks.set(key, moved - 1);
      else review.add('suppression', `${at} ${name}: ${truncate(text.trim(), 120, '...')}`);
    }
  }

  const addedByPath = groupBy(patch.added, ({ path }) => path);
  for (const source of sources.filter(
    ({ path }) => isTestFile(path) && !isTestData(path) && !claims.names(path),
  )) {
    for (const { path, number, text } of newExits(source, addedByPath.get(source.path) ?? [])) {
      review.add(
        'check-config',
        `${path}:${number} ends the test process: ${truncate(text.trim(), 120, '...')}`,
      );
    }
  }

  for (const { path, number, name, line } of newSkips(sources)) {
    review.add('skipped-test', `${path}:${number} ${name}: ${truncate(line.trim(), 120, '...')}`);
  }
  if (addedChars > ADDED_CHARS_MAX) {
    review.add('unreadable', `the change adds ${addedChars} characters of text`);
  }
}

/**
 * Returns the lines that end the process successfully, and that were added, or were inside a string
 * before.
 */
function newExits(
  { path, before, after, isWhole }: ChangedSource,
  added: readonly AddedLine[],
): AddedLine[] {
  const exitsIn = (source: string): AddedLine[] => {
    const code = (isWhole ? withoutTextMatches(path, source, SUCCESSFUL_EXIT) : source).split('\n');
    const lines = source.split('\n').map((text, index) => ({ path, number: index + 1, text }));
    return lines.filter((_, index) => code[index]!.search(SUCCESSFUL_EXIT) >= 0);
  };
  const numbers = new Set(added.map(({ number }) => number));
  const previous = groupBy(exitsIn(before), ({ text }) => text);
  // A renamed file has no previous version under this path.
  return exitsIn(after).filter(
    ({ number, text }) => numbers.has(number) || (before !== '' && !previous.get(text)?.pop()),
  );
}
