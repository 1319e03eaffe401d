/**
 * Fingerprints of commits' diffs, which recognise a squash or a revert whose message says nothing.
 * A file's fingerprint is the sum of the hashes of its added lines, minus those of its removed
 * lines. Unlike a `git patch-id`, it can be calculated with: a squash has the sum of its commits'
 * fingerprints, and a revert has the negation.
 */
import { hash } from 'node:crypto';

/** The fingerprint of each changed file, by the header of its diff. None is 0. */
export type Fingerprint = Map<string, number>;

/** The options with which `git log` prints what `parseFingerprints` reads. */
export const PATCH_OPTIONS: readonly string[] = [
  '--format=commit %H',
  '--patch',
  '--unified=0',
  '--diff-merges=first-parent',
  '--full-index',
  '--no-renames',
  '--no-ext-diff',
  '--no-textconv',
  '--no-color',
  '--no-show-signature',
  '--submodule=short',
];

/** Returns the fingerprint of each commit in a log. */
export function parseFingerprints(log: string): Map<string, Fingerprint> {
  const commits = new Map<string, Fingerprint>();
  let current = new Map<string, number>();
  let file = '';
  let blobs = ['', ''];
  let isInHunk = false;
  const count = (text: string, sign: number): void =>
    addTo(current, file, sign * hash('sha256', text, 'buffer').readUInt32BE());
  for (const line of log.split('\n')) {
    if (line.startsWith('commit ')) {
      commits.set(line.slice('commit '.length), (current = new Map()));
    } else if (line.startsWith('diff ')) {
      file = line;
      isInHunk = false;
    } else if (line.startsWith('@@')) {
      isInHunk = true;
    } else if (isInHunk) {
      if (line[0] === '+' || line[0] === '-') count(line.slice(1), line[0] === '+' ? 1 : -1);
    } else if (line.startsWith('index ')) {
      blobs = line.split(' ')[1]!.split('..');
    } else if (line.startsWith('Binary files ')) {
      blobs.forEach((blob, i) => count(blob, i === 0 ? -1 : 1));
    } else if (/^(?:new|old|deleted) (?:file )?mode /.test(line)) {
      count(`\0${line.slice(-6)}`, line.startsWith('new') ? 1 : -1);
    }
  }
  return commits;
}

export function addTo(fingerprint: Fingerprint, file: string, amount: number): void {
  const sum = (fingerprint.get(file) ?? 0) + amount;
  if (sum === 0) fingerprint.delete(file);
  else fingerprint.set(file, sum);
}

/** Whether `whole` changes every file of `part` in the same way. */
export function includes(whole: Fingerprint, part: Fingerprint): boolean {
  return part.size <= whole.size && [...part].every(([file, sum]) => whole.get(file) === sum);
}

/** A key for the whole change, or with a `sign` of -1 for the change that undoes it. */
export function fingerprintKey(fingerprint: Fingerprint, sign: 1 | -1): string {
  const files = [...fingerprint].map(([file, sum]) => `${file} ${sign * sum}`);
  return hash('sha256', files.toSorted().join('\n'));
}
