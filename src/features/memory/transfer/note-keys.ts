/** The import key of a note's paragraph ends with hashes of the path that was imported and of its file, by which a later import finds it. */
import { realpathSync } from 'node:fs';
import { sha256Hex } from '../../../core/kernel/index.ts';

const SOURCES = /@([0-9a-f]{16})@([0-9a-f]{16})$/;

/** One path with other tags is another source, so that a file can be reused for several subjects. */
export function sourceOf(path: string, tags: readonly string[]): string {
  return sha256Hex(JSON.stringify([realpathSync(path), tags.toSorted()])).slice(0, 16);
}

export function noteKey(key: string, root: string, file: string): string {
  return `${key}@${root}@${file}`;
}

export function sourcesIn(key: string): readonly string[] {
  return SOURCES.exec(key)?.slice(1) ?? [];
}

/** Equal for duplicates, wherever they came from. A paragraph that has ended is no duplicate of one that is written again. */
export function duplicateKey(key: string, validTo: number | null | undefined): string {
  return key.replace(SOURCES, validTo == null ? '' : `/${validTo}`);
}
