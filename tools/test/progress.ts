/**
 * The files that passed in a long run that was interrupted. They count only while the working tree
 * is unchanged. The first line of the progress file identifies the tier and the tree, and
 * recorder.ts appends a line for each file.
 */
import { execFileSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { existsSync, readFileSync, writeFileSync } from 'node:fs';

export const PROGRESS_FILE = '.ci/progress';

/**
 * Returns the files that have passed in this tier on this tree, and starts a new progress file if
 * either has changed.
 */
export function openProgress(tier: string): ReadonlySet<string> {
  const tree = `${tier} ${hashWorkingTree()}`;
  const [recorded, ...passed] = existsSync(PROGRESS_FILE)
    ? readFileSync(PROGRESS_FILE, 'utf8').trimEnd().split('\n')
    : [];
  if (recorded === tree) return new Set(passed);
  writeFileSync(PROGRESS_FILE, `${tree}\n`);
  return new Set();
}

/** Called when a run has ended, so that the next one runs these files again. */
export function forgetProgress(files: readonly string[]): void {
  const lines = readFileSync(PROGRESS_FILE, 'utf8').split('\n');
  writeFileSync(PROGRESS_FILE, lines.filter((line) => !files.includes(line)).join('\n'));
}

function hashWorkingTree(): string {
  const list = [
    '-c',
    'safe.directory=*',
    'ls-files',
    '-z',
    '--cached',
    '--others',
    '--exclude-standard',
  ];
  const paths = execFileSync('git', list, { encoding: 'utf8' }).split('\0').toSorted();
  const hash = createHash('sha256');
  for (const path of paths) {
    if (existsSync(path)) hash.update(`${path}\0`).update(readFileSync(path)).update('\0');
  }
  return hash.digest('hex');
}
