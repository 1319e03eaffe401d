/**
 * Keeps a person's answer to whether runs should write a reproduction, in the repository's state
 * directory.
 */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { writeAtomicSync } from '../../../runtime/embedded/atomic-file.ts';
import { repositoryPlaces } from '../../../runtime/embedded/places.ts';
import { createStateDirectory } from '../../../runtime/embedded/state-directory.ts';

const ANSWER_FILE = 'reproduce';

/** Returns null if there is no answer, or if it cannot be read. */
export function readReproduceAnswer(repository: string): boolean | null {
  try {
    const text = readFileSync(join(repositoryPlaces(repository).home, ANSWER_FILE), 'utf8').trim();
    return text === 'yes' || (text === 'no' ? false : null);
  } catch {
    return null;
  }
}

export function saveReproduceAnswer(repository: string, answer: boolean): void {
  const { home } = repositoryPlaces(repository);
  createStateDirectory(home);
  writeAtomicSync(join(home, ANSWER_FILE), answer ? 'yes\n' : 'no\n');
}
