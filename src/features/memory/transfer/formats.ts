/**
 * The file formats for importing and exporting memories, and the Markdown list item that stores a
 * complete entry.
 */
import { extname } from 'node:path';
import type { MemoryEntry } from './entries.ts';

/** JSON Lines with one entry on each line, or Markdown notes. */
export type TransferFormat = 'jsonl' | 'markdown';

/**
 * A value read from a file, or a problem or warning about it. `line` starts at 1, and is 0 for the
 * file as a whole.
 */
export type ReadResult = { readonly line: number } & (
  | { readonly value: unknown }
  | { readonly problem: string }
  | { readonly warning: string }
);

const FIELDS_COMMENT = /^ {2}<!-- skein (\{.*\}) -->\s*$/s;

export function formatFromExtension(path: string): TransferFormat | null {
  const extension = extname(path).toLowerCase();
  if (['.jsonl', '.ndjson', '.json'].includes(extension)) return 'jsonl';
  return ['.md', '.markdown', '.mdc', '.mdx'].includes(extension) ? 'markdown' : null;
}

/**
 * Formats an entry as a Markdown list item, with the fields other than the text in an HTML comment
 * below it.
 */
export function exportedItem({ text, ...fields }: MemoryEntry): string {
  const comment = JSON.stringify(fields).replaceAll('>', '\\u003e');
  return `- ${text.replaceAll(/\r\n?|\n/g, '\n  ')}\n  <!-- skein ${comment} -->`;
}

/**
 * Reads the items that `exportedItem` wrote, and blanks their lines in `lines`, so that the
 * Markdown parser skips them and their text is imported unchanged.
 */
export function takeExportedItems(lines: string[]): readonly ReadResult[] {
  const items: ReadResult[] = [];
  let start = -1;
  for (const [i, line] of lines.entries()) {
    if (line.startsWith('- ') || line === '-') start = i;
    else if (line !== '' && !line.startsWith('  ')) start = -1;
    const comment =
      start === -1 || lines[i + 1]?.startsWith('  ') === true
        ? undefined
        : FIELDS_COMMENT.exec(line)?.[1];
    if (comment === undefined) continue;
    const text = lines.slice(start, i).map((each) => each.slice(2));
    try {
      items.push({
        line: start + 1,
        value: { ...(JSON.parse(comment) as object), text: text.join('\n') },
      });
    } catch {
      items.push({ line: i + 1, problem: 'the skein comment is not valid JSON' });
    }
    lines.fill('', start, i + 1);
    start = -1;
  }
  return items;
}
