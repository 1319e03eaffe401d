/**
 * Gives a starter a `.gitignore`, so that its first commit has neither packages, nor keys, nor
 * state. The content is in code because npm leaves files of that name out of a package.
 */
import { spawnSync } from 'node:child_process';
import { appendFileSync, lstatSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { errorMessage } from '../../core/kernel/errors.ts';
import type { Surface } from '../shared/surface.ts';
import { clean } from '../shared/terminal.ts';

/** Without a trailing slash, which would not match a symbolic link. */
const IGNORED = ['node_modules', '.env', '.skein'];

/**
 * Creates the file in the working directory and returns its name in a list. To an existing file it
 * only appends what git does not ignore yet, says so, and returns an empty list.
 */
export function writeGitignore(surface: Surface, json: boolean): string[] {
  const path = join(surface.cwd, '.gitignore');
  const say = (text: string): void =>
    (json ? surface.stderr : surface.stdout).write(`${clean(text)}\n`);
  try {
    const existing = lstatSync(path, { throwIfNoEntry: false });
    if (existing === undefined) {
      writeFileSync(path, `${IGNORED.join('\n')}\n`, { flag: 'wx' });
      return ['.gitignore'];
    }
    // Git does not follow a link, whose target may be outside the project.
    const text = existing.isFile() ? readFileSync(path, 'utf8') : null;
    const missing = IGNORED.filter((name) => !isIgnored(name, text ?? '', surface));
    if (missing.length === 0) return [];
    if (text === null) throw new Error('it is not a regular file');
    appendFileSync(path, `${/[^\n]$/.test(text) ? '\n' : ''}${missing.join('\n')}\n`);
    say(`added ${missing.join(', ')} to .gitignore`);
  } catch (error) {
    // The starter is already written, and works without this file.
    say(
      `.gitignore was not written (${errorMessage(error)}): make git ignore ${IGNORED.join(', ')} before you commit`,
    );
  }
  return [];
}

/**
 * Asks git. Outside a repository, or without git, looks for the name among the lines of the file's
 * `text`.
 */
function isIgnored(name: string, text: string, { cwd, env }: Surface): boolean {
  // A pattern such as `node_modules/` matches a directory that does not exist yet only through a
  // path inside it.
  const isDirectory =
    lstatSync(join(cwd, name), { throwIfNoEntry: false })?.isDirectory() ?? name !== '.env';
  const { status } = spawnSync(
    'git',
    ['check-ignore', '--quiet', '--no-index', isDirectory ? `${name}/x` : name],
    { cwd, env },
  );
  if (status === 0 || status === 1) return status === 0;
  const patterns = [name, `/${name}`].flatMap((pattern) =>
    isDirectory ? [pattern, `${pattern}/`] : [pattern],
  );
  return text.split(/\r?\n/).some((line) => patterns.includes(line));
}
