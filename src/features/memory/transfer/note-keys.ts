/**
 * Import keys for the paragraphs of Markdown notes. An import key lets a later import recognize an entry as a duplicate. A
 * paragraph's key is `<content hash>@<root hash>@<file hash>`, where the root is the file or folder that the user imported. A
 * later import of the same root or file uses these two *source* hashes to find the paragraphs that it replaces.
 */
import { realpathSync } from 'node:fs';
import { sha256Hex } from '../../../core/kernel/index.ts';

const SOURCES = /@([0-9a-f]{16})@([0-9a-f]{16})$/;

/**
 * Hashes a path with the import's tags. The same path with other tags is a different source, so that one file can be reused for
 * several subjects.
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
 * Returns the import key without its source hashes, so that it is equal for duplicates from any source. A paragraph whose
 * validity has ended (`validTo`) gets a different key, so that the same text can be imported again.
 */
export function duplicateKey(key: string, validTo: number | null | undefined): string {
  return key.replace(SOURCES, validTo == null ? '' : `/${validTo}`);
}
