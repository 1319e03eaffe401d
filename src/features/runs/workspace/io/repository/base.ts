/**
 * Reads what is needed to compare an agent's workspace with its base commit: the base's files
 * (`entries`), ignore rules and git attributes. They come from git's objects, which an agent cannot
 * modify.
 */
import { dirname } from 'node:path';
import { ActivityError } from '../../../../../runtime/embedded/activity.ts';
import { mentionsFilter } from './filters.ts';
import type { GitIo, GitOptions } from './git.ts';
import { type Entry, isNamed } from './index-file.ts';
import { readBlobTexts } from './objects.ts';

export interface BaseSnapshot {
  readonly entries: readonly Entry[];
  /**
   * The rules of the base's `.gitignore` files, rewritten to apply from the root, with deeper files
   * last. The rules of `excludeRules` are not included.
   */
  readonly rules: readonly string[];
  readonly hasAttributes: boolean;
  /** Whether one of the base's `.gitattributes` files assigns a git filter, such as Git LFS. */
  readonly assignsFilters: boolean;
}

export const splitNul = (text: string): readonly string[] =>
  text.split('\0').filter((part) => part !== '');

export async function readBaseSnapshot(
  io: GitIo,
  options: GitOptions,
  entries: readonly Entry[],
): Promise<BaseSnapshot> {
  // Returns the regular files (git mode 100...) with this name, in any directory.
  const named = (name: string): readonly Entry[] =>
    entries.filter((entry) => isNamed(entry.path, name) && entry.mode.startsWith('100'));
  const ignores = named('.gitignore').toSorted(
    (a, b) => a.path.split('/').length - b.path.split('/').length,
  );
  const attributes = named('.gitattributes');
  const files = [...ignores, ...attributes];
  const ids = files.map(({ sha }) => sha);
  const found = await readBlobTexts(io, options, ids);
  const unread = files.find(({ sha }) => !found.has(sha));
  if (unread !== undefined) {
    throw new ActivityError(`cannot read ${unread.path} of the base`, { retryable: false });
  }
  return {
    entries,
    rules: ignores.map(({ sha, path }) =>
      rebaseIgnoreRules(found.get(sha)!, path === '.gitignore' ? '' : dirname(path)),
    ),
    hasAttributes: attributes.length > 0,
    assignsFilters: attributes.some(({ sha }) => mentionsFilter(found.get(sha)!)),
  };
}

/**
 * Rewrites the rules of a `.gitignore` in `directory` so that they have the same meaning at the
 * repository root.
 */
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
