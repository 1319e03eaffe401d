/**
 * Reads an agent's answers about the numbered hunks that its resolution lacks. An answer quotes the line that now does a hunk's
 * work, or says `dropped: why`. The list may be in any of Markdown's styles.
 */
import type { HunkAnswer } from '../../../../core/protocol/runs/accounted-hunks.ts';
import type { ParsedFile, Suspect } from './lost-work.ts';
import { splitWords, statementAt, without } from './source-lines.ts';

/** A line of the result that can be quoted. Each of its `forms` is a sequence of words, with a space around each. */
interface Replacement {
  readonly text: string;
  readonly forms: readonly string[];
  /** The same with its trailing comment, of which a part is no quote. */
  readonly whole: string;
}

const NUMBERS = String.raw`\d+(?:\s*(?:,|,? and|&|[-–])\s*#?\d+)*`;
/** The start of an item, as in `1.`, `- **2)**`, `Hunks 1-3:` or `| 4 |`. */
const ITEM = new RegExp(
  String.raw`^[\s>#*_+|([\x60-]*(?:(?:hunk|edit|item)s?\s+#?)?(${NUMBERS})(?:[*_]*\s*(?:[.:)\]|](?!\d)|[-–—]\s|[—→(])|\*\*)`,
  'i',
);
const DROPPED = /(?:^|[:|–—→]|\s-\s)[\s*_`"-]*dropped[*_`]*\s*(?:[:.,(|–—-]|(?=because|since|as ))[\s*_`]*(.*)/im;
const NO_REASON = /^(?:$|(?:nothing|none|n\/a)\b|why\W*$)/i;
const FRAGMENT_WORDS_MIN = 3;

/** Returns the newest valid answer that the `messages`, oldest first, give to the hunk with this number. */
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

  for (const item of items.toReversed()) {
    const why = DROPPED.exec(item)?.[1]?.replace(/[\s|]+$/, '');
    if (why !== undefined && !NO_REASON.test(why)) return { dropped: why };

    for (const quote of findQuotes(item).map(asPhrase)) {
      const isFragment = quote.trim().split(' ').length >= FRAGMENT_WORDS_MIN && !known.some((line) => line.includes(quote));
      const matches = (form: string): boolean =>
        form === quote || (isFragment && 2 * quote.length >= form.length && form.includes(quote));
      const found = replacements.find(({ forms, whole }) => whole === quote || forms.some(matches));
      if (found !== undefined) return { replacement: found.text.trim() };
    }
  }
  return undefined;
}

/** An item ends at the next one, or at a paragraph that is not its own code block. */
function itemsFor(number: number, message: string): string[] {
  const items: { numbers: string; text: string }[] = [];
  for (const line of message.split(/\r?\n/)) {
    const start = ITEM.exec(line);
    if (start !== null) items.push({ numbers: start[1]!, text: line.slice(start[0].length) });
    else if (items.length > 0) items.at(-1)!.text += `\n${line}`;
  }

  const hasNumber = (numbers: string): boolean =>
    [...numbers.matchAll(/(\d+)(?:\s*[-–]\s*(\d+))?/g)].some(
      ([, from, to = from]) => Number(from) <= number && number <= Number(to),
    );
  return items.filter(({ numbers }) => hasNumber(numbers)).map(({ text }) => text.split(/(?<!:)\n\n(?=\p{L})/u)[0]!);
}

/** A quoted line may have quotes and backticks of its own, so any two of them may enclose it. */
function findQuotes(item: string): string[] {
  return item.split('\n').flatMap((line) => {
    const parts = line.split(/[`"“”]+/);
    const spans = parts.flatMap((_, start) =>
      parts.slice(start).map((__, more) => parts.slice(start, start + more + 1).join(' ')),
    );
    return spans.toSorted((a, b) => b.length - a.length).flatMap((span) => [span, span.replace(/^\s*[-+*>]+\s/, '')]);
  });
}

/** The lines of the result that neither the hunk's side nor the base has. Only comments can be replaced by a comment. */
function findReplacements(files: readonly ParsedFile[], { side, missing, returned }: Suspect): Replacement[] {
  const needsCode = [...missing, ...returned].some(({ isComment }) => !isComment);
  return files.flatMap(({ result, base, [side]: lines }) => {
    const newTo = (version: typeof result): Set<unknown> => new Set(without(result, version, ({ key }) => key));
    const newToSide = newTo(lines);
    const newToBase = newTo(base);

    return result.flatMap((line, at) => {
      if (needsCode && line.isComment) return [];
      const statement = statementAt(result, at).filter(({ isComment }) => isComment === line.isComment);
      const isNew = (part: unknown): boolean => newToSide.has(part) && newToBase.has(part);
      const forms = isNew(line) ? [line.isComment ? line.text : line.words.join(' ')] : [];
      if (statement.length > 1 && statement.some(isNew)) forms.push(statement.flatMap(({ words }) => words).join(' '));
      return forms.length === 0
        ? []
        : { text: line.text, whole: isNew(line) ? asPhrase(line.text) : '', forms: forms.map(asPhrase) };
    });
  });
}

function asPhrase(text: string): string {
  return ` ${splitWords(text).join(' ')} `;
}
