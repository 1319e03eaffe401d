/**
 * The file access of a model agent's tools. Paths cannot leave a directory or enter `.git`, even
 * through symbolic links.
 */
import { isUtf8 } from 'node:buffer';
import {
  lstatSync,
  readdirSync,
  readFileSync,
  realpathSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { basename, dirname, join, relative, resolve, sep } from 'node:path';

// Larger files are assumed to be data rather than source.
export const FILE_BYTES_MAX: number = 1024 * 1024;
const SKIPPED_NAMES = new Set(['.git', 'node_modules']);

/** Any file that is not UTF-8 is read as Latin-1, which preserves each byte. */
export interface TextFile {
  readonly text: string;
  readonly encoding: 'utf8' | 'latin1';
}

/** Its message is for the model. */
export class ToolError extends Error {}

export function formatToolError(error: NodeJS.ErrnoException): string {
  if (error.code === 'ERR_SCRIPT_EXECUTION_TIMEOUT') {
    return 'the pattern takes too long: simplify it';
  }
  if (error.code === 'ENOTDIR') return 'that is a file, not a directory';
  if (error.code === 'ENOENT') return 'there is no such file';
  if (error.code === 'EISDIR' || error.code === 'ERR_FS_EISDIR') {
    return 'that is a directory, not a file';
  }
  return error instanceof ToolError ? error.message : `it failed: ${error.code ?? error.message}`;
}

/**
 * Resolves `path`, which need not exist yet, through symbolic links. Throws if the result is
 * outside `root` or inside `.git`.
 */
export function resolveInside(root: string, path: string): string {
  const wanted = resolve(root, path);
  let existing = wanted;
  const rest: string[] = [];
  let real: string | null = null;
  while (real === null) {
    try {
      real = realpathSync(existing);
    } catch {
      // A write through a dangling link would create its target, which could be anywhere.
      if (lstatSync(existing, { throwIfNoEntry: false })?.isSymbolicLink() === true) {
        throw new ToolError(`${path} is a broken symbolic link`);
      }
      rest.unshift(basename(existing));
      existing = dirname(existing);
    }
  }
  const resolved = join(real, ...rest);
  const segments = relative(root, resolved).split(sep);
  if (segments[0] === '..' || (resolved !== root && !resolved.startsWith(root + sep))) {
    throw new ToolError(`${path} is outside the repository`);
  }
  if (segments.includes('.git')) throw new ToolError(`${path} belongs to git`);
  return resolved;
}

/**
 * Calls `visit` for each file in name order until it returns false. Returns true if it stopped
 * early. Does not follow links.
 */
export function walk(directory: string, visit: (file: string) => boolean): boolean {
  for (const entry of readdirSync(directory, { withFileTypes: true }).toSorted((a, b) =>
    a.name < b.name ? -1 : 1,
  )) {
    if (SKIPPED_NAMES.has(entry.name)) continue;
    const path = join(directory, entry.name);
    if (entry.isDirectory() ? walk(path, visit) : entry.isFile() && !visit(path)) return true;
  }
  return false;
}

export function readTextFile(file: string, bytesMax: number = FILE_BYTES_MAX): TextFile {
  const found = statSync(file);
  if (!found.isFile()) throw new ToolError('it is not a regular file');
  const { size } = found;
  if (size > bytesMax) throw new ToolError(`it has ${size} bytes, over ${bytesMax}`);
  const bytes = readFileSync(file);
  if (bytes.includes(0)) throw new ToolError('it is not a text file');
  const encoding = isUtf8(bytes) ? 'utf8' : 'latin1';
  return { text: bytes.toString(encoding), encoding };
}

export function tryReadTextFile(file: string, bytesMax?: number): TextFile | null {
  try {
    return readTextFile(file, bytesMax);
  } catch {
    return null;
  }
}

export function writeTextFile(file: string, { text, encoding }: TextFile): void {
  const [foreign] = encoding === 'latin1' ? (/[\u0100-\u{10FFFF}]/u.exec(text) ?? []) : [];
  if (foreign !== undefined) {
    throw new ToolError(`the file is not UTF-8 and cannot hold ${foreign}: use an escape sequence`);
  }
  writeFileSync(file, text, encoding);
}
