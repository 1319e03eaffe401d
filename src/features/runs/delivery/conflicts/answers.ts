/**
 * Reads an agent's answers about the numbered hunks that its resolution lacks. An answer quotes the
 * line that now does a hunk's work, or says `dropped: why`. The list may be in any of Markdown's
 * styles. For example:
 *
 *     1. Now `return finish(text);`
 *     - **Hunks 2-3:** dropped: the other change removed the caller
 *
 * Hunk 1 gets `{ replacement: 'return finish(text);' }`, provided that this line is new in the
 * result. Hunks 2 and 3 get `{ dropped: 'the other change removed the caller' }`.
 *
 * Quotes and lines are compared as phrases, such as ` return finish text `, so that layout,
 * brackets and quotation marks do not matter.
 */
import type { HunkAnswer } from '../../contracts/accounted-hunks.ts';
import type { ParsedFile, Suspect } from './lost-work.ts';
import { splitWords, statementAt, without } from './source-lines.ts';

/**
 * A line of the result that can be quoted. Its `forms` are phrases: that of the line, and that of
 * the statement of several lines that it opens.
 */
interface Replacement {
  readonly text: string;
  readonly forms: readonly string[];
  /** The phrase of the line with its trailing comment. A quote must match all of it. */
  readonly whole: string;
}

/** One or more hunk numbers, as in `2`, `1-3` or `1, 2 and #4`. */
const NUMBERS = String.raw`\d+(?:\s*(?:,|,? and|&|[-–])\s*#?\d+)*`;
/**
 * The start of an item, as in `1.`, `- **2)**`, `Hunks 1-3:` or `| 4 |`, but not `1.5`. Its parts
 * are any Markdown markup, an optional word such as "hunk", the numbers (captured), and closing
 * punctuation. `\x60` is a backtick.
 */
const ITEM = new RegExp(
  String.raw`^[\s>#*_+|([\x60-]*(?:(?:hunk|edit|item)s?\s+#?)?(${NUMBERS})(?:[*_]*\s*(?:[.:)\]|](?!\d)|[-–—]\s|[—→(\x60])|\*\*)`,
  'i',
);
/**
 * "dropped" as a label, as in `**Dropped:** why` or `foo() - dropped because why`. It starts a line
 * or follows a separator, and is followed by punctuation or a conjunction. Captures the reason.
 */
const DROPPED =
  /(?:^|[:|–—→]|\s-\s)[\s*_`"-]*dropped[*_`]*\s*(?:[:.,(|–—-]|(?=because|since|as ))[\s*_`]*(.*)/im;
/** An item that starts with the word, as in `Dropped the unused import`. Captures the rest. */
const DROPPED_IN_PROSE = /^[\s*_]*dropped[*_]* +(.*)/i;
/** What is no reason: an empty text, "nothing" and the like, or the placeholder "why". */
const NO_REASON = /^(?:$|(?:nothing|none|n\/a)\b|why\W*$)/i;
const FRAGMENT_WORDS_MIN = 3;
const QUOTE_PARTS_MAX = 16;

/**
 * Returns the newest valid answer that the `messages`, oldest first, give to the hunk with this
 * number.
 */
export function findAnswer(
  files: readonly ParsedFile[],
  suspect: Suspect,
  number: number,
  messages: readonly string[],
): HunkAnswer | undefined {
  const items = messages.flatMap((message) => itemsFor(number, message));
  if (items.length === 0) return undefined;

  const replacements = findReplacements(files, suspect);
  const sideLines = files.flatMap((file) => file[suspect.side].map(({ text }) => asPhrase(text)));
  const lost = [...suspect.missing, ...suspect.returned].map(({ text }) => asPhrase(text));

  for (const item of items.toReversed()) {
    const quotes = findQuotes(item).map(asPhrase);
    // Citing a lost line is no answer, even if a new line elsewhere has the same words as it or a
    // part of it.
    const cited = lost.filter((line) => quotes.includes(line));
    const usableQuotes = quotes.filter((quote) => !cited.some((line) => line.includes(quote)));

    // The label is unambiguous, so it comes first. Prose comes last, because "Dropped the loop for
    // `items.map(format)`" names a replacement.
    const answer =
      readDropped(DROPPED, item) ??
      readReplacement(usableQuotes, replacements, sideLines) ??
      readDropped(DROPPED_IN_PROSE, item);
    if (answer !== undefined) return answer;
  }
  return undefined;
}

function readDropped(pattern: RegExp, item: string): HunkAnswer | undefined {
  const why = pattern.exec(item)?.[1]?.replace(/[\s|]+$/, '');
  return why === undefined || NO_REASON.test(why) ? undefined : { dropped: why };
}

/**
 * Returns the line that the first matching quote names. A quote may be a fragment of at least half
 * of the line and `FRAGMENT_WORDS_MIN` words. That fragment must not be in `sideLines`, the lines
 * of the hunk's own side, because it could then be a quote of the old code.
 */
function readReplacement(
  quotes: readonly string[],
  replacements: readonly Replacement[],
  sideLines: readonly string[],
): HunkAnswer | undefined {
  for (const quote of quotes) {
    const isLongEnough = quote.trim().split(' ').length >= FRAGMENT_WORDS_MIN;
    const isPartOf = (form: string): boolean =>
      isLongEnough &&
      2 * quote.length >= form.length &&
      form.includes(quote) &&
      !sideLines.some((line) => line.includes(quote));
    const found = replacements.find(
      ({ forms, whole }) => whole === quote || forms.includes(quote) || forms.some(isPartOf),
    );
    if (found !== undefined) return { replacement: found.text.trim() };
  }
  return undefined;
}

/**
 * Returns the text of each item whose numbers include `number`. An item ends at the next one, or at
 * a new paragraph of prose, unless a colon introduces that paragraph.
 */
function itemsFor(number: number, message: string): string[] {
  const items: { numbers: string; text: string }[] = [];
  for (const line of message.split(/\r?\n/)) {
    const start = ITEM.exec(line);
    const current = items.at(-1);
    if (start !== null) {
      const [marker, numbers = ''] = start;
      items.push({ numbers, text: line.slice(marker.length) });
    } else if (current !== undefined) {
      current.text += `\n${line}`;
    }
  }

  const hasNumber = (numbers: string): boolean =>
    [...numbers.matchAll(/(\d+)(?:\s*[-–]\s*(\d+))?/g)].some(
      ([, from, to = from]) => Number(from) <= number && number <= Number(to),
    );
  return items
    .filter(({ numbers }) => hasNumber(numbers))
    .map(({ text }) => text.split(/(?<!:)\n\n(?=\p{L})/u)[0]!);
}

/**
 * Returns every span of the item that could be a quote, the longest of each line first. A quoted
 * line may have quotation marks and backticks of its own, so any two of them may enclose it. Each
 * span is also returned without a leading bullet or diff sign.
 */
function findQuotes(item: string): string[] {
  return item.split('\n').flatMap((line) => {
    const parts = line.split(/[`"“”]+/);
    const spansFrom = (start: number): string[] =>
      parts
        .slice(start, start + QUOTE_PARTS_MAX)
        .map((_, more) => parts.slice(start, start + more + 1).join(' '));
    const spans = [line, ...[...parts.keys()].flatMap(spansFrom)];
    return spans
      .toSorted((a, b) => b.length - a.length)
      .flatMap((span) => [span, span.replace(/^\s*[-+*>]+\s/, '')]);
  });
}

/**
 * The lines of the result that neither the hunk's side nor the base has. Only comments can be
 * replaced by a comment.
 */
function findReplacements(
  files: readonly ParsedFile[],
  { side, missing, returned }: Suspect,
): Replacement[] {
  const needsCode = [...missing, ...returned].some(({ isComment }) => !isComment);
  return files.flatMap(({ result, base, [side]: lines }) => {
    const newTo = (version: typeof result): Set<unknown> =>
      new Set(without(result, version, ({ key }) => key));
    const newToSide = newTo(lines);
    const newToBase = newTo(base);
    const isNew = (line: unknown): boolean => newToSide.has(line) && newToBase.has(line);

    return result.flatMap((line, at) => {
      if (needsCode && line.isComment) return [];
      const statement = statementAt(result, at).filter(
        ({ isComment }) => isComment === line.isComment,
      );

      const forms: string[] = [];
      if (isNew(line)) forms.push(line.isComment ? line.text : line.words.join(' '));
      if (statement.length > 1 && statement.some(isNew)) {
        forms.push(statement.flatMap(({ words }) => words).join(' '));
      }
      if (forms.length === 0) return [];

      const whole = isNew(line) ? asPhrase(line.text) : '';
      return { text: line.text, whole, forms: forms.map(asPhrase) };
    });
  });
}

function asPhrase(text: string): string {
  return ` ${splitWords(text).join(' ')} `;
}
