/**
 * Records the work of an agent that is not part of its change: new ignored files, and commits that
 * are not checked out.
 */
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import type { work } from '../../../contracts/index.ts';

/** These limits keep the lists small enough for the record of every attempt. */
const NAMES_MAX = 10;
const NAME_CHARS_MAX = 200;
const REMOTE_FILE = 'left-out.json';

/** Returns null if nothing was left out. */
export function toLeftOut(
  ignored: readonly string[],
  refs: readonly string[],
  total: number = ignored.length,
): work.LeftOut | null {
  if (total === 0 && refs.length === 0) return null;
  return { ignored: shorten(ignored), ignoredTotal: total, refs: shorten(refs) };
}

function shorten(names: readonly string[]): string[] {
  return names
    .slice(0, NAMES_MAX)
    .map((name) =>
      name.length > NAME_CHARS_MAX
        ? `…${name.slice(-NAME_CHARS_MAX).replace(/^[\uDC00-\uDFFF]/, '')}`
        : name,
    );
}

/**
 * Keeps what a remote worker left out, for the collection of the local `workspace` that has the
 * worker's change.
 */
export function saveRemoteLeftOut(
  workspace: string,
  { ignored, refs, ignoredTotal }: work.LeftOut,
): void {
  writeFileSync(
    join(dirname(workspace), REMOTE_FILE),
    JSON.stringify(toLeftOut(ignored, refs, ignoredTotal)),
  );
}

export function readRemoteLeftOut(workspace: string): work.LeftOut | null {
  const file = join(dirname(workspace), REMOTE_FILE);
  return existsSync(file) ? (JSON.parse(readFileSync(file, 'utf8')) as work.LeftOut | null) : null;
}
