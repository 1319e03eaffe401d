/**
 * Parses git's unified diff format into the touched paths, the added and removed lines, and new
 * links. The line counts of hunks determine what is content, so a line of a file that looks like a
 * diff header is not mistaken for one. The parser never throws, and ignores text that is not a
 * diff.
 */
import { fromUtf8, utf8 } from '../../../../../core/kernel/bytes.ts';

export interface AddedLine {
  readonly path: string;
  /** The line number in the new file, from 1. */
  readonly number: number;
  /** The line without its leading `+` and any trailing carriage return. */
  readonly text: string;
}

export interface RemovedLine {
  readonly path: string;
  readonly text: string;
}

export interface Patch {
  /** Every path that is written, removed or renamed, once each and in order of appearance. */
  readonly paths: readonly string[];
  readonly added: readonly AddedLine[];
  readonly removed: readonly RemovedLine[];
  /** Symbolic links and submodules that the change creates or retargets. */
  readonly links: readonly string[];
  /** The previous paths of renamed files. */
  readonly renamedFrom: readonly string[];
}

const hunk = /^@@ -\d{1,9}(?:,(\d{1,9}))? \+(\d{1,9})(?:,(\d{1,9}))? @@/;

/** Parses a diff in linear time. */
export function readPatch(text: string): Patch {
  const paths = new Set<string>();
  const links = new Set<string>();
  const renamedFrom: string[] = [];
  const added: AddedLine[] = [];
  const removed: RemovedLine[] = [];
  let path = '';
  let oldPath = '';
  // How many lines of the old and the new file remain in the current hunk.
  let oldLeft = 0;
  let newLeft = 0;
  let number = 0;

  for (const raw of lines(text)) {
    if (oldLeft > 0 || newLeft > 0) {
      const mark = raw[0] ?? ' '; // some mail programs strip the space from an empty context line
      // Skip "\ No newline at end of file".
      if (mark === '\\') continue;

      const content = raw.endsWith('\r') ? raw.slice(1, -1) : raw.slice(1);
      if (mark === '+') {
        added.push({ path, number: number++, text: content });
        newLeft--;
      } else if (mark === '-') {
        removed.push({ path: oldPath, text: content });
        oldLeft--;
      } else {
        number++;
        oldLeft--;
        newLeft--;
      }
      continue;
    }

    const header = raw.endsWith('\r') ? raw.slice(0, -1) : raw;
    const found = hunk.exec(header);
    if (found) {
      oldLeft = Number(found[1] ?? 1);
      newLeft = Number(found[3] ?? 1);
      number = Number(found[2]);
    } else if (header.startsWith('diff --git ')) {
      path = oldPath = parseUnchangedPath(header.slice('diff --git '.length)) ?? '';
      if (path !== '') paths.add(path);
    } else if (header.startsWith('--- ')) {
      oldPath = parseHeaderPath(header.slice(4), 'a/') ?? oldPath;
      if (oldPath !== '') paths.add(oldPath);
    } else if (header.startsWith('+++ ')) {
      path = parseHeaderPath(header.slice(4), 'b/') ?? path;
      if (path !== '') paths.add(path);
    } else if (header.startsWith('rename from ')) {
      oldPath = unquote(header.slice('rename from '.length));
      paths.add(oldPath);
      renamedFrom.push(oldPath);
    } else if (header.startsWith('rename to ') || header.startsWith('copy to ')) {
      path = unquote(header.slice(header.indexOf(' to ') + 4));
      paths.add(path);
      // Git's mode 120000 is a symbolic link, and 160000 is a submodule.
    } else if (/^(new file mode|new mode|index \S+) (120000|160000)$/.test(header)) {
      links.add(path);
    }
  }

  return { paths: [...paths], added, removed, links: [...links], renamedFrom };
}

/** Yields lines one at a time, so that a diff of many megabytes is never in memory twice. */
function* lines(text: string): Generator<string> {
  for (let start = 0; start < text.length;) {
    const end = text.indexOf('\n', start);
    yield end < 0 ? text.slice(start) : text.slice(start, end);
    start = end < 0 ? text.length : end + 1;
  }
}

/**
 * Extracts `x` from `a/x b/x`, even if it contains spaces. Returns null if the two names differ, as
 * in a rename. The names are then read from later header lines.
 */
function parseUnchangedPath(both: string): string | null {
  const half = (both.length - 1) / 2;
  if (!Number.isInteger(half) || both[half] !== ' ') return null;
  const left = parseHeaderPath(both.slice(0, half), 'a/');
  return left !== null && left === parseHeaderPath(both.slice(half + 1), 'b/') ? left : null;
}

/**
 * Parses the path after `---` or `+++`, or returns null for /dev/null. Git appends a tab to a name
 * that contains spaces.
 */
function parseHeaderPath(text: string, prefix: 'a/' | 'b/'): string | null {
  const path = unquote(text.endsWith('\t') ? text.slice(0, -1) : text);
  if (path === '/dev/null') return null;
  return path.startsWith(prefix) ? path.slice(2) : path;
}

const escapes: Readonly<Record<string, number>> = {
  a: 7,
  b: 8,
  t: 9,
  n: 10,
  v: 11,
  f: 12,
  r: 13,
  '"': 34,
  '\\': 92,
};

/** Decodes git's C-style quoting: `"caf\303\251"` becomes `café`. */
function unquote(text: string): string {
  if (text.length < 2 || !text.startsWith('"') || !text.endsWith('"')) return text;

  const bytes: number[] = [];
  for (let i = 1; i < text.length - 1; i++) {
    if (text[i] !== '\\') {
      const char = String.fromCodePoint(text.codePointAt(i)!);
      if (char.length > 1) i++;
      bytes.push(...utf8(char));
      continue;
    }
    const octal = /^[0-3][0-7]{2}/.exec(text.slice(i + 1, i + 4));
    if (octal) {
      bytes.push(Number.parseInt(octal[0], 8));
      i += 3;
    } else {
      bytes.push(escapes[text[++i]!] ?? 63);
    }
  }

  try {
    return fromUtf8(Uint8Array.from(bytes));
  } catch {
    // A name that is not UTF-8 stays quoted, so it matches none of a task's claimed paths.
    return text;
  }
}
