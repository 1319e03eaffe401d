/**
 * Decides whether an edit of a `.gitignore` file needs review. Most edits only add a build product,
 * but one could expose secrets or hide tracked files.
 */
import { compileGlob } from '../../../../../core/structures/glob.ts';
import { parentDirectory } from './file-roles.ts';
import type { Versions } from './manifest-changes.ts';

const SENSITIVE = /\.env(rc)?\b|secret|credential|token|\.(pem|key|p12|npmrc|skein)\b/i;
/**
 * The limit on the number of new patterns times the number of files. Beyond it, the edit is held
 * for review without comparing them.
 */
const COMPARISONS_MAX = 2_000_000;

/**
 * Returns why the edit of the `.gitignore` at `path` needs review, or null. `files` are the tracked
 * files of the repository. Ignoring a tracked file matters because linters and formatters then skip
 * it.
 */
export function ignoreConcern(
  path: string,
  { before, after }: Versions,
  files: readonly string[],
): string | null {
  if (before === null || after === null) return 'cannot be read';

  const old = parseIgnorePatterns(before);
  const next = parseIgnorePatterns(after);
  const added = [...next].filter((pattern) => !old.has(pattern));
  const removed = [...old].filter((pattern) => !next.has(pattern));
  const isNegated = (pattern: string): boolean => pattern.startsWith('!');

  const exposed = [
    ...removed.filter((pattern) => !isNegated(pattern)),
    ...added.filter(isNegated),
  ].find((pattern) => SENSITIVE.test(pattern) && !/example|sample|template/.test(pattern));
  if (exposed !== undefined) return `no longer ignores ${exposed.replace(/^!/, '')}`;

  const directory = parentDirectory(path);
  const below =
    directory === ''
      ? files
      : files.flatMap((file) =>
          file.startsWith(`${directory}/`) ? file.slice(directory.length + 1) : [],
        );
  const hiding = [
    ...added.filter((pattern) => !isNegated(pattern)),
    ...removed.filter(isNegated).map((pattern) => pattern.slice(1)),
  ];
  if (hiding.length * below.length > COMPARISONS_MAX) return `has ${hiding.length} new patterns`;

  const exceptions = [...next].filter(isNegated).map((pattern) => matcher(pattern.slice(1)));
  for (const pattern of hiding) {
    const matches = matcher(pattern);
    const hidden = below.find(
      (file) => matches(file) && !exceptions.some((excepts) => excepts(file)),
    );
    if (hidden !== undefined) return `${pattern} hides the tracked file ${hidden}`;
  }
  return null;
}

function parseIgnorePatterns(text: string): Set<string> {
  return new Set(
    text
      .split('\n')
      .map((line) => line.trim())
      .filter((line) => line !== '' && !line.startsWith('#')),
  );
}

function matcher(pattern: string): (path: string) => boolean {
  const name = pattern.replace(/\/$/, '');
  const anchored = name.includes('/') ? name.replace(/^\//, '') : `**/${name}`;
  const globs = [`${anchored}/**`, ...(name === pattern ? [anchored] : [])]
    .map((each) => compileGlob(each))
    .filter((glob) => glob.ok);
  return (path) => globs.some((glob) => glob.matches(path));
}
