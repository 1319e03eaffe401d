/**
 * Marks a store from before its file exists until its first commit. A store without tables is normally refused, because it was
 * truncated or has lost its write-ahead log. With the mark, its creation was only interrupted, and the next host completes it.
 */
import { existsSync, rmSync, writeFileSync } from 'node:fs';
import { dirname } from 'node:path';
import { syncPathSync } from '../atomic-file.ts';

const markPath = (store: string): string => `${store}-creating`;

export function beginCreation(store: string): void {
  writeFileSync(markPath(store), '', { mode: 0o600 });
  syncPathSync(dirname(store));
}

export function endCreation(store: string): void {
  rmSync(markPath(store), { force: true });
}

export function isBeingCreated(store: string): boolean {
  return existsSync(markPath(store));
}
