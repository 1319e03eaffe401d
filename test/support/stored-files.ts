/**
 * Reads a directory that may be in use. SQLite's journals and temporary files can vanish between
 * listing and reading.
 */
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';

export interface StoredFile {
  readonly name: string;
  readonly path: string;
  readonly bytes: Buffer;
}

/** The files at any depth whose names are wanted. Throws if `directory` itself is missing. */
export function readFiles(directory: string, isWanted = (_name: string) => true): StoredFile[] {
  return readdirSync(directory, { withFileTypes: true }).flatMap((entry) => {
    const { name } = entry;
    const path = join(directory, name);
    try {
      if (entry.isDirectory()) return readFiles(path, isWanted);
      return entry.isFile() && isWanted(name) ? [{ name, path, bytes: readFileSync(path) }] : [];
    } catch (error) {
      if (error.code === 'ENOENT') return [];
      throw error;
    }
  });
}

/** The paths of the files that contain `text`. */
export function pathsContaining(directory: string, text: string): string[] {
  return readFiles(directory)
    .filter(({ bytes }) => bytes.includes(text))
    .map(({ path }) => path);
}
