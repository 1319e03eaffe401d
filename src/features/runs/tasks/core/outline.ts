/**
 * Parses the block structure of a Markdown task list with the CommonMark reference parser. Blocks
 * refer to source lines, so task text stays as it was written. A checklist that CommonMark would
 * hide, because it is indented too far or directly follows an HTML tag, is recovered.
 */
import { type Node, Parser } from 'commonmark';
import { DEPTH_MAX, type Diagnostics, NESTING_MAX, RECORDS_MAX } from './draft.ts';

export interface Block {
  readonly kind: 'heading' | 'item' | 'text' | 'code';
  /** First and last line, from 1. */
  readonly line: number;
  end: number;
  /** For a heading or an item: its first line without the marker. */
  readonly title: string;
  /** The heading level, or 0 for other blocks. */
  readonly level: number;
  /** For an item of a numbered list: its number as written. */
  readonly number: string | null;
  /** For an item: the blocks after its first line. */
  readonly children: Block[];
}

export interface Outline {
  /** The lines with front matter and comments blanked, so that line numbers match the file. */
  readonly lines: readonly string[];
  readonly blocks: readonly Block[];
  /** Numbers of the lines in fenced code. */
  readonly code: ReadonlySet<number>;
  /**
   * The YAML between the leading `---` lines, with its line numbers preserved, or '' if there is
   * none.
   */
  readonly frontMatter: string;
}

const LINES_MAX = 2 * RECORDS_MAX;
const CHECKLIST_LINE = /^[ \t]*(?:[-*+]|\d{1,9}[.)])[ \t]+\[.?\]/;
const ITEM_START = /^[ \t]*(?=(?:[-*+]|\d{1,9}[.)])[ \t])/;
/**
 * Matches a line with too many nested markers. The parser's time is quadratic in the nesting depth.
 */
const TOO_DEEP = /^(?:[ \t]{0,8}(?:>|[-*+][ \t]|\d{1,9}[.)][ \t])){100}/;
/** Control and format characters, except for the tab and the joiner and tag characters of emoji. */
const INVISIBLE = /(?!\t|\u200d|[\u{e0020}-\u{e007f}])[\p{Cc}\p{Cf}\u2028\u2029]/gu;

export function parseMarkdownOutline(text: string, diagnostics: Diagnostics): Outline {
  const { frontMatter, body } = splitFrontMatter(text);
  const reject = (line: number, what: string, todo: string): Outline => {
    diagnostics.problem(line, what, todo);
    return { lines: [], blocks: [], code: new Set(), frontMatter };
  };

  const given = body.split('\n');
  if (given.length > LINES_MAX) {
    return reject(0, `the file has more than ${LINES_MAX} lines`, 'split it into several runs');
  }
  const records = given.filter((line) => ITEM_START.test(line) || line.startsWith('#'));
  if (records.length > RECORDS_MAX) {
    return reject(
      0,
      `the file has more than ${RECORDS_MAX} list items and headings`,
      'split it into several runs',
    );
  }

  const source = given.map(withVisibleStart);
  const deep = firstTooDeepLine(source, ITEM_START);
  if (deep > 0) {
    return reject(deep, `lists or quotes are nested ${NESTING_MAX} levels deep`, 'flatten them');
  }

  lengthenOuterFences(source);
  const code = /```|~~~/.test(text) ? fencedLines(source) : new Set<number>();
  const conflict = source.findIndex((line, i) => line.startsWith('<<<<<<< ') && !code.has(i + 1));
  if (conflict >= 0) {
    return reject(conflict + 1, 'the file has an unresolved merge conflict', 'resolve it');
  }

  const lines = withoutComments(source, code, diagnostics).map((line, i) =>
    code.has(i + 1) ? line : withStandardMarker(line),
  );
  return { lines, blocks: parseLines(lines, 0, 0), code, frontMatter };
}

/**
 * Returns the number of the first line that is nested too deeply, by markers or by indentation, or
 * 0 if there is none.
 */
export function firstTooDeepLine(lines: readonly string[], indentation: RegExp): number {
  const indents: number[] = [];
  const isDeep = (line: string): boolean => {
    const indent = indentation.exec(line)?.[0].length;
    if (indent === undefined) return TOO_DEEP.test(line);
    while ((indents.at(-1) ?? -1) >= indent) indents.pop();
    indents.push(indent);
    return indents.length > NESTING_MAX || TOO_DEEP.test(line.slice(indent));
  };
  return lines.findIndex(isDeep) + 1;
}

export function indentWidth(line: string): number {
  const [indent = ''] = /^[ \t]*/.exec(line) ?? [];
  return indent.replaceAll('\t', '    ').length;
}

/** Joins lines and removes their common indentation. */
export function outdent(lines: readonly string[]): string {
  let depth = Infinity;
  for (const line of lines) {
    if (line.trim() !== '') depth = Math.min(depth, line.search(/\S/));
  }
  return lines
    .map((line) => (line.trim() === '' ? '' : line.slice(depth)))
    .join('\n')
    .trim();
}

/** Splits off the front matter. Its lines are blank in `body`, which preserves line numbers. */
export function splitFrontMatter(text: string): { frontMatter: string; body: string } {
  const start = /^\n{0,8}---[ \t]*\n(?=(?:#.*\n|\n){0,8}[\w-]+:)/.exec(text)?.[0].length ?? 0;
  const end = start > 0 ? text.indexOf('\n---', start) : -1;
  if (end < 0) return { frontMatter: '', body: text };

  const lines = text.slice(0, end + 4).split('\n');
  const hasChecklist = lines.some((line) => CHECKLIST_LINE.test(line) && !line.startsWith(' '));
  if (hasChecklist) return { frontMatter: '', body: text };

  const frontMatter = text
    .slice(0, end)
    .replace(/---[ \t]*/, '')
    .replaceAll('\u00a0', ' ');
  return { frontMatter, body: '\n'.repeat(lines.length - 1) + text.slice(end + 4) };
}

function parseBlocks(lines: readonly string[]): Node {
  // Only blocks are needed. Inline parsing takes most of the time, and quadratic time on some
  // texts.
  return Object.assign(new Parser(), { processInlines: () => {} }).parse(lines.join('\n'));
}

/**
 * Lengthens a code fence that contains fences of the same length. Plans that quote a Markdown file
 * often do this, and CommonMark would end the block at the first inner fence.
 */
function lengthenOuterFences(lines: string[]): void {
  // The outermost open fence, the number of open fences, and whether an inner fence was seen.
  let outer = { index: 0, line: '' };
  let depth = 0;
  let isNested = false;
  // A fence without a language opens an inner block if it follows a blank line or a colon, and has
  // text directly below it.
  const isIntroduced = (i: number): boolean =>
    /^$|:\**$/.test(lines[i - 1]!.trim().slice(-3)) && (lines[i + 1] ?? '').trim() !== '';
  // The marker of the open fence if it uses tildes or at least four backticks, and otherwise ''.
  // Such a block is skipped.
  let longFence = '';

  for (const [i, line] of lines.entries()) {
    const long = /^[ \t]{0,40}(`{4,20}|~{3,20})/.exec(line)?.[1];
    if (long !== undefined && depth === 0) {
      if (longFence === '') longFence = long;
      else if (long.startsWith(longFence)) longFence = '';
    }
    if (longFence !== '') continue;

    const info = /^[ \t]{0,40}```([^`]*)$/.exec(line)?.[1]?.trim();
    if (info === undefined) continue;
    if (depth === 0) {
      outer = { index: i, line };
      depth = 1;
      isNested = false;
      continue;
    }

    const quotesMarkdown = /```\s*(?:markdown|md)\s*$/.test(outer.line);
    const opensInner = quotesMarkdown && (info !== '' || (depth === 1 && isIntroduced(i)));
    if (opensInner) {
      depth++;
      isNested = true;
    } else if (info === '') {
      depth--;
    }
    if (depth === 0 && isNested) {
      lines[outer.index] = outer.line.replace('```', '````');
      lines[i] = line.replace('```', '````');
    }
  }
}

function fencedLines(lines: readonly string[]): Set<number> {
  const found = new Set<number>();
  const walker = parseBlocks(lines).walker();
  for (let step = walker.next(); step !== null; step = walker.next()) {
    const { node } = step;
    if (node.type !== 'code_block' || node.info === null) continue;
    for (let line = node.sourcepos[0][0]; line <= node.sourcepos[1][0]; line++) found.add(line);
  }
  return found;
}

/**
 * Removes HTML comments, including one that starts after text and spans list items, which
 * CommonMark does not recognise.
 */
function withoutComments(
  lines: readonly string[],
  code: ReadonlySet<number>,
  diagnostics: Diagnostics,
): string[] {
  const lastClose = lines.findLastIndex((line) => line.includes('-->'));
  let isOpen = false;
  return lines.map((line, i) => {
    if (!isOpen && (code.has(i + 1) || !line.includes('<!--'))) return line;
    let kept = '';
    for (const piece of line.split(/(`[^`]*`|<!--|-->)/)) {
      if (isOpen) isOpen = !piece.includes('-->');
      else if (piece === '<!--' && (kept.trim() === '' || i <= lastClose)) isOpen = true;
      else kept += piece;
    }
    if (kept !== line || isOpen) diagnostics.note(i + 1, 'comments are not read');
    return kept.trimEnd();
  });
}

/**
 * Removes invisible characters around a list marker. They would hide the marker and join the line
 * to the task above.
 */
function withVisibleStart(line: string): string {
  return line.replace(/^(?:[^\p{L}]|[xX](?=\P{L})){1,200}/u, (start) =>
    start.replace(INVISIBLE, ''),
  );
}

/**
 * Normalizes list markers: bullets from word processors, `-[ ]`, a checkbox without a bullet, and
 * no-break spaces.
 */
function withStandardMarker(line: string): string {
  return line
    .replace(/^#{1,6}\s.*/, (heading) => heading.replaceAll('\u00a0', ' '))
    .replace(/^([ \t]*)[•◦▪‣●–—−－‐‑][ \t\u00a0]+/, '$1- ')
    .replace(/^[\s*+[\]\d.)-]+/, (start) =>
      start.replace(/[\u00a0\u2000-\u200a\u202f\u3000]/g, ' '),
    )
    .replace(/^([ \t]*)(?:[-*+][ \t]+)?([☐☑☒])[ \t]*/, (_, indent: string, box) =>
      box === '☐' ? `${indent}- [ ] ` : `${indent}- [x] `,
    )
    .replace(/^([ \t]*)[-*+]?(?=\[[ xX]\][ \t])/, '$1- ');
}

/** Parses lines into blocks. `offset` is the number of lines of the file before `lines`. */
function parseLines(lines: readonly string[], offset: number, startDepth: number): Block[] {
  const block = (
    kind: Block['kind'],
    from: number,
    to: number,
    more: Partial<Block> = {},
  ): Block => {
    let end = to;
    while (end > from && (lines[end - 1] ?? '').trim() === '') end--;
    return {
      kind,
      line: from + offset,
      end: end + offset,
      title: '',
      level: 0,
      number: null,
      children: [],
      ...more,
    };
  };

  // Returns lines `from` to `to` as a text block. If they contain a checklist line that CommonMark
  // took for text, the lines from that one on are unindented and parsed again.
  const text = (from: number, to: number, depth: number): Block[] => {
    if (from > to) return [];
    const own = lines.slice(from - 1, to);
    const checklistIndex = own.findIndex((line) => CHECKLIST_LINE.test(line));
    if (checklistIndex < 0 || depth >= DEPTH_MAX) return [block('text', from, to)];

    const indent = indentWidth(own[checklistIndex]!);
    const rest = own
      .slice(checklistIndex)
      .map((line) => ' '.repeat(Math.max(0, indentWidth(line) - indent)) + line.trimStart());
    return [
      ...text(from, from + checklistIndex - 1, depth),
      ...parseLines(rest, offset + from + checklistIndex - 1, depth + 1),
    ];
  };

  const convert = (node: Node, depth: number): Block[] => {
    const [[from, column], [to]] = node.sourcepos;
    if (node.type === 'list') return childNodes(node).flatMap((item) => convert(item, depth));
    if (node.type === 'thematic_break') return [];
    if (node.type === 'block_quote' || depth >= DEPTH_MAX) return [block('text', from, to)];
    if (node.type === 'code_block' && node.info !== null) return [block('code', from, to)];

    const first = lines[from - 1]!.slice(column - 1);
    if (node.type === 'heading') {
      // If several lines precede a `---` underline, only the last is the heading.
      const title = from === to ? first.replace(/^#+/, '').replace(/ #+ ?$/, '') : lines[to - 2]!;
      const start = Math.max(from, to - 1);
      return [
        ...text(from, start - 1, depth),
        block('heading', start, to, { title: title.trim(), level: node.level }),
      ];
    }
    if (node.type !== 'item') return text(from, to, depth);

    const children = childNodes(node).flatMap((child) => {
      const [[childFrom], [childTo]] = child.sourcepos;
      const startsWithTitle = childFrom === from && child.type !== 'list';
      return startsWithTitle ? text(from + 1, childTo, depth + 1) : convert(child, depth + 1);
    });
    const title = first.replace(/^\s*(?:[-*+]|\d+[.)])/, '').trim();
    const number = /^\s*(\d+)/.exec(first)?.[1] ?? null;
    return [block('item', from, to, { title, number, children })];
  };

  // Attach a block to the item before it if it is indented further. People often indent by two
  // spaces below `1.`, where CommonMark requires three.
  const indentOf = ({ line }: Block): number => indentWidth(lines[line - offset - 1]!);
  const blocks: Block[] = [];
  for (const next of childNodes(parseBlocks(lines)).flatMap((node) => convert(node, startDepth))) {
    const last = blocks.at(-1);
    const extraIndentMin = next.kind === 'item' ? 2 : 1;
    if (last?.kind === 'item' && indentOf(next) - indentOf(last) >= extraIndentMin) {
      last.children.push(next);
      last.end = next.end;
    } else {
      blocks.push(next);
    }
  }
  return blocks;
}

function childNodes(node: Node): Node[] {
  const children: Node[] = [];
  for (let child = node.firstChild; child !== null; child = child.next) children.push(child);
  return children;
}
