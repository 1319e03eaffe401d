/**
 * Finds the passwords that are plain words of the repository, such as a development database's
 * password that is the project's name. Treating one as a secret would reject every change that
 * mentions the project.
 */
import type { Secret } from '../../../runtime/embedded/secrets/classify.ts';
import { git, type GitIo, repositoryAt } from './io/repository/git.ts';
import { readTree } from './io/repository/read-tree.ts';

export interface BaseCommit {
  readonly repository: string;
  readonly base: string;
}

/** A word, or a few that are joined as in `book-shop`, `book_shop` or `BookShop`. */
const WORDS =
  /^(?:[A-Za-z][a-z]{1,19}(?:[A-Z][a-z]{2,19}){0,2}|[A-Z]{2,20})(?:[-_](?:[A-Za-z][a-z]{1,19}|[A-Z]{2,20})){0,4}$/;
const UNPRONOUNCEABLE = /[^aeiouy_-]{6}/i;

export function isPlainWord({ value }: Secret): boolean {
  return WORDS.test(value) && !UNPRONOUNCEABLE.test(value);
}

/**
 * Returns the secrets without the plain words that the commit contains. The variable's whole value,
 * such as a URL, and the login `user:word@` in it take the word's place, unless the commit has them
 * too.
 */
export async function withoutPublicWords(
  secrets: readonly Secret[],
  env: Readonly<Record<string, string | undefined>>,
  io: GitIo,
  commit: BaseCommit,
): Promise<Secret[]> {
  const kept = new Set(secrets);
  for (const word of secrets.filter(isPlainWord)) {
    if (!(await hasWord(io, commit, word.value))) continue;
    const { name } = word;
    const whole = env[name]!.trim();
    for (const secret of kept) {
      if (secret === word || (secret.name === name && secret.value === whole)) kept.delete(secret);
    }

    const logins = whole.match(new RegExp(`[^\\s:/@]*:${word.value}@`, 'g')) ?? [];
    for (const value of [whole, ...logins]) {
      if (value !== word.value && !(await hasText(io, commit, value))) kept.add({ name, value });
    }
  }
  return [...kept];
}

async function hasWord(io: GitIo, commit: BaseCommit, word: string): Promise<boolean> {
  const inPath = new RegExp(`\\b${word}\\b`);
  const { treeFiles } = await readTree(io, commit.repository, commit.base);
  return (
    treeFiles.some((path) => inPath.test(path)) || hasText(io, commit, word, ['--word-regexp'])
  );
}

async function hasText(
  io: GitIo,
  { repository, base }: BaseCommit,
  text: string,
  flags: readonly string[] = [],
): Promise<boolean> {
  if (text.includes('\n')) return false; // git would search for each line by itself
  const { commonDir } = await repositoryAt(io, repository);
  // The text goes to stdin, because other users can read a command line.
  const args = ['grep', '--quiet', '-I', '--fixed-strings', ...flags, '-f', '-', base, '--'];
  return (
    (await git(io, args, { cwd: commonDir, gitDir: commonDir, stdin: `${text}\n` })).code === 0
  );
}
