/**
 * Reads an agent's answers about the numbered hunks that its resolution lacks. An answer quotes the
 * line that now does a hunk's work, or says `dropped: why`. The list may be in any of Markdown's
 * styles.
 */
import type { HunkAnswer } from '../../contracts/accounted-hunks.ts';
import type { ParsedFile, Suspect } from './lost-work.ts';
import { splitWords, statementAt, without } from './source-lines.ts';

/**
 * A line of the result that can be quoted. Each of its `forms` is a sequence of words, with a space
 * around each.
 */
interface Replacement {
  readonly text: string;
  readonly forms: readonly string[];
  /** The same with its trailing comment, of which a part is no quote. */
  readonly whole: string;
}

const NUMBERS = String.raw`\d+(?:\s*(?:,|,? and|&|[-–])\s*#?\d+)*`;
/** The start of an item, as in `1.`, `- **2)**`, `Hunks 1-3:` or `| 4 |`. */
const ITEM = new RegExp(
  String.raw`^[\s>#*_+|([\x60-]*(?:(?:hunk|edit|item)s?\s+#?)?(${NUMBERS})(?:[*_]*\s*(?:[.:)\]|](?!\d)|[-–—]\s|[—→(\x60])|\*\*)`,
  'i',
);
const DROPPED =
  /(?:^|[:|–—→]|\s-\s)[\s*_`"-]*dropped[*_`]*\s*(?:[:.,(|–—-]|(?=because|since|as ))[\s*_`]*(.*)/im;
/** A sentence that starts with the word counts only if it quotes no replacement. */
const DROPPED_IN_PROSE = /^[\s*_]*dropped[*_]* +(.*)/i;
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
  const known = files.flatMap((file) => file[suspect.side].map(({ text }) => asPhrase(text)));
  const lost = [...suspect.missing, ...suspect.returned].map(({ text }) => asPhrase(text));

  for (const item of items.toReversed()) {
    const quotes = findQuotes(item).map(asPhrase);
    // Citing a lost line is no answer, even if a new line elsewhere has the same words as it or a
    // part of it.
    const cited = lost.filter((line) => quotes.includes(line));
    const others = quotes.filter((quote) => !cited.some((line) => line.includes(quote)));

    const answer =
      readDropped(DROPPED, item) ??
      readReplacement(others, replacements, known) ??
      readDropped(DROPPED_IN_PROSE, item);
    if (answer !== undefined) return answer;
  }
  return undefined;
}

function readDropped(pattern: RegExp, item: string): HunkAnswer | undefined {
  const why = pattern.exec(item)?.[1]?.replace(/[\s|]+$/, '');
  return why === undefined || NO_REASON.test(why) ? undefined : { dropped: why };
}

/** Half of a line is enough, unless one of the side's `known` lines has those words too. */
function readReplacement(
  quotes: readonly string[],
  replacements: readonly Replacement[],
  known: readonly string[],
): HunkAnswer | undefined {
  for (const quote of quotes) {
    const isLongEnough = quote.trim().split(' ').length >= FRAGMENT_WORDS_MIN;
    const isPartOf = (form: string): boolean =>
      isLongEnough &&
      2 * quote.length >= form.length &&
      form.includes(quote) &&
      !known.some((line) => line.includes(quote));
    const found = replacements.find(
      ({ forms, whole }) => whole === quote || forms.includes(quote) || forms.some(isPartOf),
    );
    if (found !== undefined) return { replacement: found.text.trim() };
  }
  return undefined;
}

/** An item ends at the next one, or at a paragraph that is not its own code block. */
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

/** A quoted line may have quotes and backticks of its own, so any two of them may enclose it. */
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
