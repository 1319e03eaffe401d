/**
 * Splits a file into the lines and words by which a resolution is compared. Layout does not count,
 * and a comment is not code.
 */
import {
  blank,
  sourceViews,
  type Syntax,
  syntaxForPath,
} from '../../verdict/core/screening/source-views.ts';

/** A line of code with a trailing comment is two of these. */
export interface Line {
  readonly path: string;
  readonly number: number;
  /** The whole line as it is written. */
  readonly text: string;
  readonly isComment: boolean;
  /** A comment's words differ from the same words in code. */
  readonly words: readonly string[];
  /** Equal for lines that differ only in layout. */
  readonly key: string;
  /**
   * Names the block that holds the line, by its file and the lines above it that are indented less.
   */
  readonly block: string;
}

/**
 * Scripts without spaces count by the character. An operator is a word, and a bracket, quote or
 * separator is not.
 */
const WORD =
  /[\p{sc=Han}\p{sc=Hiragana}\p{sc=Katakana}\p{sc=Thai}]|[\p{L}\p{M}\p{N}_]+|[^\s()[\]{},;:.…'"`\\]/gu;
const LAYOUT = /[\s'"]|[,;]\s*$/g;
const OPENS_LIST = /^[^()]*[([{]$/;

/**
 * The comments of the languages that screening does not know. The last row is for all other files.
 */
const COMMENTS: readonly (readonly [path: RegExp, comment: Syntax | RegExp])[] = [
  [/\.(?:mdx?|markdown|rst|txt|html?|xml|svg|\w+proj)$/, /<!--[^]*?-->|\{#[^]*?#\}/g],
  [/\.(?:vue|svelte|astro)$/, /<!--[^]*?-->|(?<!\S)(?:\/\/.*|\/\*[^]*?\*\/)/g],
  [/\.(?:sql|lua|hs|elm)$/, /--\[\[[^]*?\]\]|\{-[^]*?-\}|\/\*[^]*?\*\/|--.*/g],
  [/\.(?:css|scss|less|jsonc?|proto|groovy|gradle|mm?|zig|sol)$/, 'c'],
  [/\.(?:ya?ml|toml|exs?|pl|r|mk)$|(?:^|\/)(?:Dockerfile|Makefile)$/i, 'shell'],
  [/\.(?:ini|cfg|clj[sc]?|el|lisp)$/, /(?<!\S)[;#].*/g],
  [/^/, /(?<!\S)(?:#.*|\/\/.*|\/\*\s[^]*?\*\/)/g],
];

/** Leaves out the lines without words. */
export function toLines(path: string, source: string | null): Line[] {
  const texts = (source ?? '').split('\n');
  const codes = blankComments(path, source ?? '').split('\n');
  const open: { readonly indentation: number; readonly block: string }[] = [];

  return texts.flatMap((text, at) => {
    const code = codes[at]!;
    const comment =
      code === text
        ? ''
        : text.replaceAll(/[^]/g, (char, column: number) => (char === code[column] ? ' ' : char));
    const place = { path, number: at + 1, text: text.trimEnd() };
    const lines: Line[] = [];

    const words = splitWords(code);
    if (words.length > 0) {
      // An item of a YAML list needs no indentation of its own.
      const indentation = code.search(/\S/) + (/^\s*- /.test(code) ? 0.5 : 0);
      while (open.length > 0 && open.at(-1)!.indentation >= indentation) open.pop();
      const block = open.at(-1)?.block ?? path;
      // A block's name ends at its parameters, so that it is the same on a side that edits those.
      open.push({
        indentation,
        block: `${block}\n${splitWords(code.replace(/\((?!['"`]).*/, '')).join(' ')}`,
      });
      lines.push({ ...place, isComment: false, words, key: code.replaceAll(LAYOUT, ''), block });
    }

    const remark = splitWords(comment).map((word) => `#${word}`);
    if (remark.length > 0) {
      lines.push({ ...place, isComment: true, words: remark, key: remark.join(' '), block: path });
    }
    return lines;
  });
}

/** Equal for the same line in the same block. */
export function byPlace({ block, key }: Line): string {
  return `${block}\0${key}`;
}

export function splitWords(text: string): string[] {
  return text.match(WORD) ?? [];
}

/**
 * The line at this index, with the items of the list that it opens, as in a call or an import of
 * several lines.
 */
export function statementAt(lines: readonly Line[], at: number): Line[] {
  const { text } = lines[at]!;
  let end = at + 1;
  if (OPENS_LIST.test(text)) {
    while (end < lines.length && lines[end]!.text.search(/\S/) > text.search(/\S/)) end += 1;
    if (/^\s*[)\]}]/.test(lines[end]?.text ?? '')) end += 1;
  }
  return lines.slice(at, end);
}

/** Returns the `items` that remain after as many of each are taken away as `taken` has. */
export function without<T>(
  items: readonly T[],
  taken: readonly T[],
  identify: (item: T) => unknown = (item) => item,
): T[] {
  const left = Map.groupBy(taken, identify);
  return items.filter((item) => left.get(identify(item))?.pop() === undefined);
}

function blankComments(path: string, source: string): string {
  const comment = syntaxForPath(path) ?? COMMENTS.find(([pattern]) => pattern.test(path))![1];
  return typeof comment === 'string'
    ? sourceViews(source, comment).text
    : source.replaceAll(comment, blank);
}
