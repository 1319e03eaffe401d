/**
 * Splits a Markdown note into memory entries for import: one for each paragraph and each top-level
 * bullet, prefixed with the headings above it. Numbered steps stay together, and a code block,
 * table or quotation stays with the paragraph that introduces it.
 */
import { basename, extname } from 'node:path';
import { stripVTControlCharacters } from 'node:util';
import { type Node, Parser } from 'commonmark';
import { parseDocument } from 'yaml';
import { memory } from '../../../core/contracts/index.ts';
import { parseEntryTime } from './entries.ts';
import { type ReadResult, takeExportedItems } from './formats.ts';

const PREFIX_CHARS_MAX = 1000;
const LEAD_IN_CHARS_MAX = 200;
const TAG_CHARS_MAX = 128;
/**
 * Titles and headings that say nothing about the subject of a note. They are left out of an entry's
 * prefix.
 */
const GENERIC_TITLE =
  /^(claude(\.local)?|agents?|gemini|copilot-instructions|readme|index|memory|memories|notes?|untitled)(\.md)?$/i;
const MARKERS = /^\s*([-*+]|#{1,6}|\d+[.)])\s+/;
/** Matches `#tag`, but not a hexadecimal colour such as `#fff`. */
const HASHTAG =
  /(?<=^|\s)#(?![\da-f]{3}\b|[\da-f]{6}\b|[\da-f]{8}\b)([\p{L}_][\p{L}\p{M}\p{N}_/-]*)/giu;

/** The text of one entry, with its first line number and the headings above it. */
interface Block {
  readonly line: number;
  readonly headings: readonly string[];
  text: string;
}

interface FrontMatter {
  readonly title: string | null;
  readonly tags: readonly string[];
  readonly at: number | null;
  /** The other properties, as text. */
  readonly rest: string;
  readonly warnings: readonly string[];
}

/**
 * Yields a note's entries, and modifies `lines` while doing so. Entries that `export` wrote into
 * the note come first. `name` is the file's path relative to the imported folder, or null for a
 * stream.
 */
export function* readNote(lines: string[], name: string | null): Generator<ReadResult, void> {
  yield* takeExportedItems(lines);
  // Clean up pasted text. Web pages leave no-break spaces after list markers, which Markdown does
  // not accept. Terminals leave colour codes, which would become part of the next word.
  for (const [i, line] of lines.entries()) {
    lines[i] = stripVTControlCharacters(line).replace(MARKERS, (markers) =>
      markers.replaceAll('\u00A0', ' '),
    );
  }
  const front = takeFrontMatter(lines);
  for (const warning of front.warnings) yield { line: 1, warning };
  const root = new Parser().parse(lines.join('\n'));
  const stem = name === null ? '' : basename(name, extname(name));
  const hasTitle = childNodes(root).some(({ type, level }) => type === 'heading' && level === 1);
  const title = front.title ?? (hasTitle ? '' : stem);
  const at = front.at ?? parseEntryTime(stem); // a daily note has its date as the file name
  const blocks = [
    ...(front.rest === '' ? [] : [{ line: 1, headings: [], text: front.rest }]),
    ...splitIntoBlocks(root, lines),
  ];
  // A block of only hashtags is no entry. Its tags apply to the whole note.
  const isTagLine = ({ text }: Block): boolean => text.replaceAll(HASHTAG, '').trim() === '';
  const noteTags = [
    ...front.tags,
    ...blocks.filter(isTagLine).flatMap(({ text }) => extractHashtags(text)),
  ];
  for (const block of blocks) {
    if (isTagLine(block)) continue;
    const path = [...new Set([title, ...block.headings])].filter(
      (each) => each !== '' && !GENERIC_TITLE.test(each),
    );
    while (path.join(' > ').length > PREFIX_CHARS_MAX) path.shift();
    const tags = [...new Set([...noteTags, ...extractHashtags(block.text)])];
    for (const part of splitLongText(block.text, memory.TEXT_CHARS_MAX - PREFIX_CHARS_MAX - 2)) {
      // Code, tables, quotations and numbered lists must start on a line of their own.
      const separator = /^(```|~~~|[|>]|\d+[.)] | {4}|\t)/.test(part) ? ':\n' : ': ';
      const text = path.length === 0 ? part : `${path.join(' > ')}${separator}${part}`;
      yield {
        line: block.line,
        value: { text, tags, at, origin: name === null ? null : `${name}:${block.line}` },
      };
    }
  }
}

/**
 * Walks the top-level nodes of the syntax tree, and takes each block's text from `lines` as it was
 * written. `outline` is the stack of headings above the current node.
 */
function splitIntoBlocks(root: Node, lines: readonly string[]): readonly Block[] {
  const blocks: Block[] = [];
  const source = (from: number, to: number): string =>
    lines
      .slice(from - 1, to)
      .map((line) => line.trimEnd())
      .join('\n')
      .replace(/^\n+/, '')
      .trimEnd();
  let outline: {
    readonly level: number;
    readonly text: string;
    readonly line: number;
    readonly firstBlock: number;
  }[] = [];
  /** The last block, if it is a paragraph to which the next block may be attached. */
  let paragraph: Block | null = null;
  const add = (line: number, text: string): Block | null => {
    if (text.trim() === '') return null;
    blocks.push({ line, text, headings: outline.map((each) => each.text) });
    return blocks.at(-1)!;
  };
  // Appends text to the preceding paragraph, or makes it a block of its own if there is none.
  const attach = (line: number, text: string): void => {
    if (paragraph === null) add(line, text);
    else if (text !== '') paragraph.text += `\n${text}`;
  };
  // Removes the headings of this level and deeper from `outline`.
  const closeSections = (level: number): void => {
    const last = outline.at(-1);
    // A heading with nothing under it becomes an entry of its own.
    if (
      last !== undefined &&
      last.level >= level &&
      last.firstBlock === blocks.length &&
      !GENERIC_TITLE.test(last.text)
    ) {
      outline.pop();
      add(last.line, last.text);
    }
    outline = outline.filter((each) => each.level < level);
  };
  let end = 0;
  for (const node of childNodes(root)) {
    const [[from], [to]] = node.sourcepos;
    // Keep link definitions, which the syntax tree omits.
    attach(end + 1, source(end + 1, from - 1));
    end = to;
    const text = source(from, to);
    if (node.type === 'heading' && text.length <= PREFIX_CHARS_MAX) {
      closeSections(node.level);
      // A heading is either one line with `#` marks, or text followed by an underline.
      const words =
        from === to ? text.replace(/^\s*#+\s*/, '').replace(/\s+#+$/, '') : source(from, to - 1);
      outline.push({
        level: node.level,
        text: words.trim().replace(/:$/, ''),
        line: from,
        firstBlock: blocks.length,
      });
      paragraph = null;
    } else if (node.type === 'thematic_break') {
      paragraph = null;
    } else if (node.type === 'list' && node.listType === 'bullet') {
      const leadIn: string =
        paragraph !== null && isLeadIn(paragraph.text) ? `${blocks.pop()!.text} ` : '';
      for (const item of childNodes(node)) {
        const [[first], [last]] = item.sourcepos;
        const words = withoutMarker(source(first, last));
        add(first, leadIn + words);
      }
      paragraph = null;
    } else if (node.type === 'list') {
      if (paragraph !== null && !isLeadIn(paragraph.text)) paragraph = null;
      attach(from, text);
      paragraph = null;
    } else if (node.type === 'html_block') {
      attach(from, text.replaceAll(/<!--.*?-->/gs, '').trim());
    } else if (node.type === 'code_block' || node.type === 'block_quote' || text.startsWith('|')) {
      attach(from, text);
    } else {
      paragraph = add(from, text.trimStart());
    }
  }
  attach(end + 1, source(end + 1, lines.length));
  closeSections(0);
  return blocks;
}

/**
 * Whether a paragraph introduces a list: it is short and ends with a colon. It is then repeated
 * before each bullet.
 */
function isLeadIn(text: string): boolean {
  return text.length <= LEAD_IN_CHARS_MAX && /[:：][*_]*$/.test(text);
}

/**
 * Removes a list item's bullet, and removes the bullet's width of indentation from the item's other
 * lines.
 */
function withoutMarker(item: string): string {
  const [marker = ''] = /^\s*[-*+][ \t]*/.exec(item) ?? [];
  return item
    .slice(marker.length)
    .replaceAll(new RegExp(`\\n {1,${Math.max(1, marker.length)}}`, 'g'), '\n')
    .trim();
}

function childNodes(parent: Node): readonly Node[] {
  const children: Node[] = [];
  for (let node = parent.firstChild; node !== null; node = node.next) children.push(node);
  return children;
}

function extractHashtags(text: string): readonly string[] {
  // Ignore code: inline, fenced and indented.
  const prose = text.replaceAll(/(`+|~~~+).*?(\1|(?!.))|^( {4}|\t)(?!\s*[-*+] )[^\n]*/gms, '');
  return [...prose.matchAll(HASHTAG)]
    .map(([, tag]) => tag!)
    .filter((tag) => tag.length <= TAG_CHARS_MAX);
}

/**
 * Splits a text into parts of at most `max` characters, preferably at a line end or a space, and
 * never inside a surrogate pair.
 */
function splitLongText(text: string, max: number): readonly string[] {
  const parts: string[] = [];
  let rest = text;
  while (rest.length > max) {
    const gap = ['\n', ' '].map((each) => rest.lastIndexOf(each, max)).find((at) => at > max / 2);
    const at = gap ?? (rest.slice(0, max).isWellFormed() ? max : max - 1);
    parts.push(rest.slice(0, at));
    rest = rest.slice(gap === undefined ? at : at + 1);
  }
  return [...parts, rest].filter((part) => part.trim() !== '');
}

/**
 * Reads YAML front matter and blanks its lines. Front matter that is not valid YAML is kept as
 * text.
 */
function takeFrontMatter(lines: string[]): FrontMatter {
  const none = { title: null, tags: [], at: null, rest: '', warnings: [] };
  const start = lines.findIndex((line) => line.trim() !== '');
  const end =
    lines[start]?.trim() === '---'
      ? lines.findIndex((line, i) => i > start && /^(---|\.\.\.)\s*$/.test(line))
      : -1;
  const yaml = lines.slice(start + 1, Math.max(0, end)).join('\n');
  // Without a closing line and a leading YAML key, the dashes are horizontal rules.
  if (end === -1 || !/^(\s*#.*\n)*\s*["']?[\p{L}_][\p{L}\p{N}_ -]{0,40}["']?\s*:/u.test(yaml)) {
    return none;
  }
  lines.fill('', start, end + 1);
  const properties = parseFrontMatter(yaml);
  if (properties === null) {
    return {
      ...none,
      rest: yaml.trim(),
      warnings: ['the front matter is not valid YAML and is imported as text'],
    };
  }
  const front = { title: null as string | null, tags: [] as string[], at: null as number | null };
  const rest: string[] = [];
  for (const [name, value] of Object.entries(properties)) {
    const key = name.toLowerCase();
    const texts = [value]
      .flat()
      .flatMap((each) =>
        typeof each === 'string' ? each.trim() || [] : (JSON.stringify(each) ?? []),
      );
    const time =
      (key === 'date' || key === 'created') && front.at === null ? parseEntryTime(value) : null;
    if (time !== null) {
      front.at = time;
    } else if (key === 'title' && typeof value === 'string' && value.length <= PREFIX_CHARS_MAX) {
      front.title = texts[0] ?? null;
    } else if (key === 'tags' || key === 'tag') {
      const tags = Array.isArray(value)
        ? texts
        : texts.flatMap((each) => each.split(each.includes(',') ? ',' : /\s+/));
      front.tags.push(
        ...tags.map((tag) => tag.trim().replace(/^#/, '')).filter((tag) => tag !== ''),
      );
    } else if (texts.length > 0 && !key.startsWith('cssclass')) {
      rest.push(`${name}: ${texts.join(', ')}`);
    }
  }
  return { ...front, rest: rest.join('\n'), warnings: [] };
}

/**
 * Parses front matter, or returns null if it is invalid. Every scalar is read as a string, so that
 * `version: 1.10` stays as it was written.
 */
function parseFrontMatter(yaml: string): Readonly<Record<string, unknown>> | null {
  try {
    const document = parseDocument(yaml, { schema: 'failsafe', logLevel: 'silent' });
    const value: unknown =
      document.errors.length === 0 ? JSON.parse(JSON.stringify(document.toJS())) : null;
    return typeof value === 'object' ? (value as Record<string, unknown> | null) : null;
  } catch {
    return null; // for example, a circular alias
  }
}
