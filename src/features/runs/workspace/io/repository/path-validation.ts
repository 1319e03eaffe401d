/**
 * Validates the file names and symbolic links that a change adds, so that a checkout writes nothing
 * into `.git` or outside the tree on any system. A name that is merely not portable, such as
 * `aux.js` or one with a colon, is accepted. Does no I/O.
 */

/** Code points that HFS+ ignores when comparing names, so `.g<U+200C>it` equals `.git` there. */
const IGNORED_BY_HFS = /[\u200c-\u200f\u202a-\u202e\u206a-\u206f\ufeff]/gu;

export function pathProblem(path: string): string | null {
  if (path.includes('\uFFFD')) return 'the name is not valid UTF-8';
  if (/\p{Cc}/u.test(path)) return 'a control character in the name';
  // NTFS also separates directories with a backslash, drops trailing dots and spaces, and has short
  // names and `:` streams.
  for (const part of path.split(/[/\\]/)) {
    const plain = part.replaceAll(IGNORED_BY_HFS, '').toLowerCase();
    if (/^(\.git|git~\d+)[ .]*(:|$)/.test(plain)) return 'a name that is .git on another system';
  }
  return null;
}

/**
 * Returns why a symbolic link is unsafe, or null. To stay inside the tree regardless of other
 * links, its target may have `..` only at the start, and must not climb above the root.
 */
export function linkProblem(path: string, target: string): string | null {
  if (target === '') return 'an empty link';
  if (target.startsWith('/') || /^[a-z]:/i.test(target) || target.includes('\\')) {
    return `a link out of the repository, to ${target}`;
  }
  const parts = target.split('/').filter((part) => part !== '' && part !== '.');
  const up = parts.findIndex((part) => part !== '..');
  const leading = up === -1 ? parts.length : up;
  if (leading > path.split('/').length - 1 || parts.slice(leading).includes('..')) {
    return `a link out of the repository, to ${target}`;
  }
  if (/^\.(git(ignore|attributes|modules)|mailmap)$/i.test(path.split('/').at(-1)!)) {
    return 'git does not follow links of this name';
  }
  return parts.some((part) => part.toLowerCase() === '.git')
    ? `a link into .git, to ${target}`
    : null;
}

/**
 * A set of file and directory names that detects collisions on file systems that ignore case and
 * Unicode normalisation.
 */
export class PathCollisionIndex {
  readonly #byKey = new Map<string, string>();
  readonly #known = new Set<string>();

  add(path: string): void {
    for (let name = path; name !== '' && !this.#known.has(name); name = parentPath(name)) {
      this.#known.add(name);
      this.#byKey.set(foldName(name), name);
    }
  }

  /**
   * Returns the existing name that `path` or one of its parent directories would collide with, or
   * null.
   */
  collision(path: string): string | null {
    for (let name = path; name !== '' && !this.#known.has(name); name = parentPath(name)) {
      const other = this.#byKey.get(foldName(name));
      if (other !== undefined && other !== name) return other;
    }
    return null;
  }
}

export const foldName = (name: string): string => name.normalize('NFC').toLowerCase();
const parentPath = (name: string): string => name.slice(0, Math.max(0, name.lastIndexOf('/')));
