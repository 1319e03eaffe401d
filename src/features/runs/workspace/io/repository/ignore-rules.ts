/**
 * The ignore rules that apply to a workspace besides its `.gitignore` files. They are fixed when
 * the workspace is created, so that the agent's `git status` and the collected change agree.
 */
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { readFileIfPresent, readGlobalIgnoreRules } from './filters.ts';
import type { GitIo, Repository } from './git.ts';

/**
 * Tool by-products that would otherwise be committed to a repository without ignore rules. Tracked
 * files are not affected.
 */
export const DEFAULT_EXCLUDES: readonly string[] = [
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

/** The copy of a workspace's rules in its attempt's directory, where the agent cannot write. */
const SAVED_RULES_FILE = 'exclude';

/**
 * Returns the user's global ignore file, Skein's defaults and the user's `.git/info/exclude`. As in
 * git, a later rule wins.
 */
export async function excludeRules(io: GitIo, repository: Repository): Promise<string> {
  const global = await readGlobalIgnoreRules(io, repository);
  const own = readFileIfPresent(join(repository.commonDir, 'info', 'exclude'));
  return [global, ...DEFAULT_EXCLUDES, own, '']
    .map((text) => text.replace(/^\uFEFF/, ''))
    .join('\n');
}

/** Gives the workspace `tree` of the attempt in `attemptDir` its rules. */
export function saveExcludeRules(attemptDir: string, tree: string, rules: string): void {
  writeFileSync(join(tree, '.git', 'info', 'exclude'), rules);
  writeFileSync(join(attemptDir, SAVED_RULES_FILE), rules);
}

/**
 * Returns the rules that the attempt's workspace was given, or the current ones for a checkout that
 * was given none.
 */
export async function savedExcludeRules(
  io: GitIo,
  repository: Repository,
  attemptDir: string,
): Promise<string> {
  const saved = join(attemptDir, SAVED_RULES_FILE);
  return existsSync(saved) ? readFileSync(saved, 'utf8') : excludeRules(io, repository);
}
