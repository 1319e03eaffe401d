/**
 * Reads what is needed to compare an agent's workspace with its base commit: the base's files (`entries`), ignore rules and git
 * attributes. They come from git's objects, which an agent cannot modify.
 */
import { existsSync, readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { ActivityError } from '../../../runtime/embedded/activity.ts';
import { mentionsFilter } from './filters.ts';
import type { GitIo, GitOptions, Repository } from './git.ts';
import { type Entry, isNamed } from './index-file.ts';
import { readBlobTexts } from './objects.ts';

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

export const splitNul = (text: string): readonly string[] => text.split('\0').filter((part) => part !== '');

export async function readBaseSnapshot(io: GitIo, options: GitOptions, entries: readonly Entry[]): Promise<BaseSnapshot> {
  // Returns the regular files (git mode 100...) with this name, in any directory.
  const named = (name: string): readonly Entry[] =>
    entries.filter((entry) => isNamed(entry.path, name) && entry.mode.startsWith('100'));
  const ignores = named('.gitignore').toSorted((a, b) => a.path.split('/').length - b.path.split('/').length);
  const attributes = named('.gitattributes');
  const files = [...ignores, ...attributes];
  const ids = files.map(({ sha }) => sha);
  const found = await readBlobTexts(io, options, ids);
  const unread = files.find(({ sha }) => !found.has(sha));
  if (unread !== undefined) throw new ActivityError(`cannot read ${unread.path} of the base`, { retryable: false });
  return {
    entries,
    rules: ignores.map(({ sha, path }) => rebaseIgnoreRules(found.get(sha)!, path === '.gitignore' ? '' : dirname(path))),
    hasAttributes: attributes.length > 0,
    assignsFilters: attributes.some(({ sha }) => mentionsFilter(found.get(sha)!)),
  };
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
