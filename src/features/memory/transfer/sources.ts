/** Reads the entries of files, folders and streams for a memory import, one file at a time. */
import { createReadStream, existsSync, readdirSync, realpathSync, statSync } from 'node:fs';
import { basename, extname, join, relative } from 'node:path';
import { errorMessage } from '../../../core/kernel/index.ts';
import { formatFromExtension, type ReadResult, type TransferFormat } from './formats.ts';
import { decodeLines, UnreadableText } from './lines.ts';

/**
 * A value that was read, or a problem, with its file. `file` is null for a stream. `isNote` marks a
 * value from a named Markdown file.
 */
export type Located = ReadResult & { readonly file: string | null; readonly isNote?: boolean };

/**
 * Whether the path can be read twice. A pipe cannot. A missing path counts as rereadable, so that
 * validation reports it.
 */
export function isRereadable(path: string): boolean {
  const found = existsSync(path) ? statSync(path) : null;
  return found === null || found.isFile() || found.isDirectory();
}

export async function* readPath(
  path: string,
  format: TransferFormat | undefined,
): AsyncGenerator<Located, void> {
  const whole = { file: path, line: 0 };
  if (!existsSync(path)) return yield { ...whole, problem: 'there is no such file or folder' };
  if (!statSync(path).isDirectory()) {
    const chosen = format ?? formatFromExtension(path);
    if (chosen === null && !['', '.txt'].includes(extname(path).toLowerCase())) {
      return yield {
        ...whole,
        problem:
          'the extension is not .jsonl or .md: if the file has one of these formats, name it',
      };
    }
    return yield* readStream(
      createReadStream(path),
      chosen,
      path,
      isRereadable(path) ? basename(path) : null,
    );
  }
  const wanted = format ?? 'markdown';
  let files = 0;
  let others = 0;
  for (const found of filesIn(path, new Set())) {
    if (typeof found !== 'string') {
      yield found;
    } else if (formatFromExtension(found) !== wanted || /\.(excalidraw\.md|json)$/i.test(found)) {
      others += 1;
    } else {
      files += 1;
      yield* readStream(createReadStream(found), wanted, found, relative(path, found));
    }
  }
  const kind = wanted === 'jsonl' ? 'JSON Lines' : 'Markdown';
  if (files === 0) {
    yield { ...whole, problem: `the folder has no ${kind} files` };
  } else if (others > 0) {
    yield { ...whole, warning: `files that are not ${kind} notes were left out: ${others}` };
  }
}

/**
 * Reads one file or stream. Without a given format, text that starts like JSON is read as JSON
 * Lines. `name` is the file name for a note's title and origin.
 */
export async function* readStream(
  chunks: AsyncIterable<Uint8Array | string>,
  given: TransferFormat | null,
  file: string | null,
  name: string | null,
): AsyncGenerator<Located, void> {
  const note: string[] = [];
  let format = given;
  let line = 0;
  let isFirst = true;
  try {
    for await (const text of decodeLines(chunks)) {
      line += 1;
      const trimmed = text.trim();
      if (trimmed !== '') format ??= /^(\{|\[\s*(\{|$))/.test(trimmed) ? 'jsonl' : 'markdown';
      if (format !== 'jsonl') {
        note.push(text);
      } else if (isFirst && /^(\[|\{$)/.test(trimmed)) {
        return yield {
          file,
          line,
          problem: "expected one JSON object on each line; convert a JSON array with: jq -c '.[]'",
        };
      } else if (trimmed !== '') {
        yield { file, line, ...parseJsonLine(trimmed) };
      }
      isFirst &&= trimmed === '';
    }
  } catch (error) {
    if (error instanceof UnreadableText) {
      return yield { file, line: error.line, problem: error.message };
    }
    return yield { file, line: 0, problem: `it cannot be read: ${errorMessage(error)}` };
  }
  if (format !== 'markdown') return;
  const { readNote } = await import('./markdown.ts');
  for (const read of readNote(note, name)) yield { file, isNote: name !== null, ...read };
}

function parseJsonLine(line: string): { readonly value: unknown } | { readonly problem: string } {
  try {
    return { value: JSON.parse(line) };
  } catch (error) {
    return {
      problem: `the line is not valid JSON: ${errorMessage(error).replace(/ \(line 1 column \d+\)$/, '')}`,
    };
  }
}

/**
 * Yields a folder's files recursively in name order, without hidden entries such as `.obsidian` and
 * `.trash`. Follows symbolic links, and visits nothing twice.
 */
function* filesIn(folder: string, visited: Set<string>): Generator<string | Located, void> {
  let names: readonly string[];
  try {
    visited.add(realpathSync(folder));
    names = readdirSync(folder).toSorted();
  } catch (error) {
    return yield { file: folder, line: 0, problem: `it cannot be read: ${errorMessage(error)}` };
  }
  for (const name of names) {
    const path = join(folder, name);
    if (name.startsWith('.') || name === 'node_modules') continue;
    if (!existsSync(path)) {
      yield { file: path, line: 0, warning: 'a broken symbolic link was left out' };
    } else if (visited.has(realpathSync(path))) {
      continue;
    } else if (statSync(path).isDirectory()) {
      yield* filesIn(path, visited);
    } else if (statSync(path).isFile()) {
      visited.add(realpathSync(path));
      yield path;
    }
  }
}
