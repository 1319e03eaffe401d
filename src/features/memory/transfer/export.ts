/** Writes memories as JSON Lines or Markdown, page by page. */
import { existsSync, realpathSync, statSync } from 'node:fs';
import {
  checkArgument,
  checkOptions,
  InvalidOptionError,
  is,
  errorMessage,
  StorageError,
} from '../../../core/kernel/index.ts';
import { writeAtomic } from '../../../runtime/embedded/atomic-file.ts';
import { refuseUndefinedUser } from '../errors.ts';
import type { MemoryEntry } from './entries.ts';
import { exportedItem, formatFromExtension, type TransferFormat } from './formats.ts';
import type { TransferAccess } from './store.ts';
import { draftBeside } from '../../../runtime/embedded/temporary-files.ts';

/** The options of `export`. */
export interface ExportOptions {
  /** Default: by the file's extension, or else `jsonl`. */
  readonly format?: TransferFormat;
  /** Export only these scopes, including ones that are withheld by default. */
  readonly scopes?: readonly string[];
  /** Export only the memories that have all of these tags. */
  readonly tags?: readonly string[];
  /** Replace the file if it exists. Default: false. */
  readonly overwrite?: boolean;
}

/** What `export` did. */
export interface ExportResult {
  /** The number of memories written. */
  readonly exported: number;
  /** The scopes that were left out, and why. */
  readonly withheld: readonly { readonly scope: string; readonly reason: string }[];
}

const SELECTION = { scopes: is.listOf(is.text), tags: is.listOf(is.text) };

/**
 * Exports to `target`, which is a path or a function that takes the text piece by piece. A file
 * appears only once it is complete.
 */
export async function exportMemories(
  access: TransferAccess,
  agent: string,
  target: string | ((text: string) => void),
  options: ExportOptions = {},
): Promise<ExportResult> {
  if (typeof target !== 'function') checkArgument('export', 'path', target, is.path);
  refuseUndefinedUser('export', options);
  checkOptions<ExportOptions>('export', options, {
    ...SELECTION,
    format: is.oneOf('jsonl', 'markdown'),
    overwrite: is.boolean,
  });
  const format =
    options.format ?? (typeof target === 'string' ? formatFromExtension(target) : null) ?? 'jsonl';
  const { scopes, withheld } = await access.exportScopes(agent, options.scopes ?? null);
  let exported = 0;
  async function* texts(): AsyncGenerator<string> {
    for await (const entries of pages(access, agent, scopes, options.tags)) {
      exported += entries.length;
      yield entries
        .map((entry) => `${format === 'jsonl' ? JSON.stringify(entry) : exportedItem(entry)}\n`)
        .join('');
    }
  }
  if (typeof target === 'string') await writeWhole(target, texts(), options.overwrite === true);
  else for await (const text of texts()) target(text);
  return { exported, withheld };
}

export async function* exportedEntries(
  access: TransferAccess,
  agent: string,
  options: Pick<ExportOptions, 'scopes' | 'tags'> = {},
): AsyncGenerator<MemoryEntry, void> {
  refuseUndefinedUser('entries', options);
  checkOptions('entries', options, SELECTION);
  const { scopes } = await access.exportScopes(agent, options.scopes ?? null);
  for await (const entries of pages(access, agent, scopes, options.tags)) yield* entries;
}

async function* pages(
  access: TransferAccess,
  agent: string,
  scopes: readonly string[],
  tags: readonly string[] = [],
): AsyncGenerator<readonly MemoryEntry[]> {
  let after: string | null = null;
  do {
    const page: Awaited<ReturnType<TransferAccess['exportPage']>> = await access.exportPage(
      agent,
      scopes,
      after,
    );
    yield page.entries.filter((entry) => tags.every((tag) => entry.tags?.includes(tag)));
    after = page.next;
  } while (after !== null);
}

async function writeWhole(
  path: string,
  texts: AsyncIterable<string>,
  overwrite: boolean,
): Promise<void> {
  const exists = existsSync(path);
  if (exists && !statSync(path).isFile()) {
    throw new InvalidOptionError(`cannot export to ${path}: it is not a regular file`);
  }
  if (exists && !overwrite) {
    throw new InvalidOptionError(
      `${path} already exists: to replace it, pass --force (in a program, overwrite: true)`,
    );
  }
  const file = exists ? realpathSync(path) : path;
  const draft = draftBeside(file);
  try {
    await writeAtomic(file, texts, { mode: 0o600, flush: true, temporary: draft.path });
  } catch (cause) {
    if ((cause as NodeJS.ErrnoException).syscall === undefined) throw cause;
    throw new StorageError(`cannot export to ${path}: ${errorMessage(cause).split(',')[0]}`, {
      cause,
    });
  } finally {
    draft.remove();
  }
}
