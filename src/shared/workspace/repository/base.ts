/**
 * Reads what is needed to compare an agent's workspace with its base commit: the base's files (`entries`), ignore rules and git
 * attributes. They come from git's objects, which an agent cannot modify.
 */
import { existsSync, readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { ActivityError } from '../../../runtime/embedded/activity.ts';
import { mentionsFilter } from './filters.ts';
import { git, type GitIo, type GitOptions, type Repository } from './git.ts';
import { type Entry, isNamed } from './index-file.ts';

export interface BaseSnapshot {
  readonly entries: readonly Entry[];
  /**
   * The rules of the base's `.gitignore` files, rewritten to apply from the root, with deeper files last. The rules of
   * `excludeRules` are not included.
   */
  readonly rules: readonly string[];
  readonly hasAttributes: boolean;
  /** Whether one of the base's `.gitattributes` files assigns a git filter, such as Git LFS. */
  readonly assignsFilters: boolean;
}

const TEXTS_MAX = 4096; // enough for the rule files of a large monorepo, which rarely change within a run
const texts = new Map<string, string>();

export const splitNul = (text: string): readonly string[] => text.split('\0').filter((part) => part !== '');

export async function readBaseSnapshot(io: GitIo, options: GitOptions, entries: readonly Entry[]): Promise<BaseSnapshot> {
  // Returns the regular files (git mode 100...) with this name, in any directory.
  const named = (name: string): readonly Entry[] =>
    entries.filter((entry) => isNamed(entry.path, name) && entry.mode.startsWith('100'));
  const ignores = named('.gitignore').toSorted((a, b) => a.path.split('/').length - b.path.split('/').length);
  const attributes = named('.gitattributes');
  const found = await readBlobTexts(io, options, [...ignores, ...attributes]);
  return {
    entries,
    rules: ignores.map(({ sha, path }) => rebaseIgnoreRules(found.get(sha)!, path === '.gitignore' ? '' : dirname(path))),
    hasAttributes: attributes.length > 0,
    assignsFilters: attributes.some(({ sha }) => mentionsFilter(found.get(sha)!)),
  };
}

/** Reads the files' contents through a cache, keyed by blob id. */
async function readBlobTexts(
  io: GitIo,
  options: GitOptions,
  files: readonly Pick<Entry, 'sha' | 'path'>[],
): Promise<ReadonlyMap<string, string>> {
  const found = new Map(files.flatMap(({ sha }) => (texts.has(sha) ? [[sha, texts.get(sha)!] as const] : [])));
  const missing = files.filter(({ sha }) => !found.has(sha));
  if (missing.length === 0) return found;
  const done = await git(io, ['cat-file', '--batch'], { ...options, stdin: missing.map((file) => `${file.sha}\n`).join('') });
  let at = 0;
  // For each object, git prints the line `<id> <type> <size>`, then the content and a newline (byte 10).
  for (const file of missing) {
    const end = done.bytes.indexOf(10, at);
    const size = Number(done.bytes.toString('utf8', at, end).split(' ')[2]);
    if (!Number.isInteger(size)) throw new ActivityError(`cannot read ${file.path} of the base`, { retryable: false });
    const text = done.bytes.toString('utf8', end + 1, end + 1 + size);
    found.set(file.sha, text);
    if (texts.size >= TEXTS_MAX) texts.clear();
    texts.set(file.sha, text);
    at = end + 1 + size + 1;
  }
  return found;
}

/** Tool by-products that would otherwise be committed to a repository without ignore rules. Tracked files are not affected. */
const DEFAULT_EXCLUDES: readonly string[] = [
  'node_modules',
  '__pycache__/',
  '*.pyc',
  '.pytest_cache/',
  '.mypy_cache/',
  '.ruff_cache/',
  '.DS_Store',
  '.skein/',
  '.aider*',
  '.claude/settings.local.json',
];

/** Returns the ignore rules that apply regardless of the tree's contents: Skein's defaults and the user's `.git/info/exclude`. */
export function excludeRules(repository: Repository): string {
  const own = join(repository.commonDir, 'info', 'exclude');
  return `${DEFAULT_EXCLUDES.join('\n')}\n${existsSync(own) ? readFileSync(own, 'utf8') : ''}\n`;
}

/** Rewrites the rules of a `.gitignore` in `directory` so that they have the same meaning at the repository root. */
export function rebaseIgnoreRules(text: string, directory: string): string {
  if (directory === '') return text;
  const at = directory.replaceAll(/[\\*?[\]!#]/g, '\\$&');
  return text
    .replace(/^\uFEFF/, '')
    .split('\n')
    .map((line) => {
      const rule = line.replace(/\r$/, '');
      if (rule.trim() === '' || rule.startsWith('#')) return '';
      const negation = rule.startsWith('!') ? '!' : '';
      const pattern = rule.slice(negation.length);
      const anchored = pattern.replace(/\/\s*$/, '').includes('/');
      return `${negation}/${at}/${anchored ? '' : '**/'}${pattern.replace(/^\//, '')}`;
    })
    .join('\n');
}
