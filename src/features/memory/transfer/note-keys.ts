/**
 * Import keys for the paragraphs of Markdown notes. An import key lets a later import recognize an
 * entry as a duplicate. A paragraph's key is `<content hash>@<root hash>@<file hash>`, where the
 * root is the file or folder that the user imported. A later import of the same root or file uses
 * these two *source* hashes to find the paragraphs that it replaces.
 */
import { realpathSync } from 'node:fs';
import { sha256Hex } from '../../../core/kernel/index.ts';

const SOURCES = /@([0-9a-f]{16})@([0-9a-f]{16})$/;

/**
 * Hashes a path with the import's tags. The same path with other tags is a different source, so
 * that one file can be reused for several subjects.
 */
export function sourceHash(path: string, tags: readonly string[]): string {
  return sha256Hex(JSON.stringify([realpathSync(path), tags.toSorted()])).slice(0, 16);
}

export function noteKey(key: string, root: string, file: string): string {
  return `${key}@${root}@${file}`;
}

export function sourcesIn(key: string): readonly string[] {
  return SOURCES.exec(key)?.slice(1) ?? [];
}

/**
 * Returns the import key without its source hashes, so that it is equal for duplicates from any
 * source. A paragraph whose validity has ended (`validTo`) gets a different key, so that the same
 * text can be imported again.
 */
export function duplicateKey(key: string, validTo: number | null | undefined): string {
  return key.replace(SOURCES, validTo == null ? '' : `/${validTo}`);
}

/**
 * Compares the keys under which a paragraph is stored with those under which an import has read it.
 * `searched` has the source hashes of what the import has read completely. Only a note among those
 * can have lost the paragraph.
 */
export function compareHolders(
  stored: readonly string[],
  current: readonly string[],
  searched: ReadonlySet<string>,
): { readonly added: readonly string[]; readonly removed: readonly string[] } {
  const files = new Set(current.map((key) => sourcesIn(key)[1]));
  return {
    added: current.filter((key) => !stored.includes(key)),
    removed: stored.filter(
      (key) =>
        !files.has(sourcesIn(key)[1]) && sourcesIn(key).some((source) => searched.has(source)),
    ),
  };
}
