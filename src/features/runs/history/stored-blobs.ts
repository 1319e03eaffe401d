/**
 * Verifies that the diffs, outputs, pictures and check results that a run refers to all exist and
 * are unchanged. Each is a blob that is named by its SHA-256.
 */
import { createHash } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { parseJson } from '../../../core/kernel/parse-json.ts';
import { blobPath } from '../../../runtime/embedded/blobs.ts';

/**
 * Something that refers to blobs: its name for messages, and a value that may contain
 * `{ sha256, bytes }` references at any depth.
 */
export type Referrer = readonly [name: string, value: unknown];

/** What a blob is, by the field that refers to it. */
const KINDS: ReadonlyMap<string, string> = new Map([
  ['patch', 'diff'],
  ['output', 'output'],
  ['list', 'list of pictures'],
  ...['image', 'images', 'before', 'after'].map((field) => [field, 'picture'] as const),
]);

/**
 * Returns one message for each blob that is missing or changed. Verdict blobs refer to the outputs
 * of their checks, which are verified too.
 */
export function damagedBlobs(directory: string, referrers: Iterable<Referrer>): readonly string[] {
  const seen = new Set<string>();
  const damaged: string[] = [];
  const visit = (name: string, field: string, value: unknown): void => {
    if (typeof value !== 'object' || value === null) return;
    const { sha256, bytes } = value as { readonly sha256?: unknown; readonly bytes?: unknown };
    if (typeof sha256 !== 'string' || typeof bytes !== 'number' || !/^[0-9a-f]{64}$/.test(sha256)) {
      for (const [key, inner] of Object.entries(value)) {
        visit(name, Array.isArray(value) ? field : key, inner);
      }
      return;
    }
    if (seen.has(sha256)) return;
    seen.add(sha256);
    const path = blobPath(directory, sha256);
    const kind = KINDS.get(field) ?? 'verdict';
    const content = read(path);
    if (typeof content === 'string') {
      damaged.push(`a stored ${kind} of ${name} ${content}: ${path}`);
    } else if (createHash('sha256').update(content).digest('hex') !== sha256) {
      damaged.push(`a stored ${kind} of ${name} was changed: ${path}`);
    } else if (kind === 'verdict' || field === 'list') {
      visit(name, '', parseJson(content.toString(), null));
    }
  };
  for (const [name, value] of referrers) visit(name, '', value);
  return damaged;
}

/** Returns the file's content, or a string that describes the error. */
function read(path: string): Buffer | string {
  try {
    return readFileSync(path);
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException;
    return code === 'ENOENT' ? 'is missing' : `cannot be read (${code})`;
  }
}
