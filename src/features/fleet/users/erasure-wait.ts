/**
 * Keeps a restored embedded fleet from working while it may have users who were erased after its
 * backup. The restore marks the fleet's directory, and `skein forget --apply` or `--none` removes
 * the mark. `RestoreGuard` does the same for a cluster.
 */
import { existsSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { SkeinError } from '../../../core/kernel/index.ts';
import { namesIn } from '../../../runtime/embedded/paths.ts';
import { partitionDirectory } from '../names.ts';

/** It has the fleet's name. */
const MARK = 'erasures-unknown';

export function awaitErasures(home: string, fleet: string): void {
  writeFileSync(markPath(home, fleet), fleet, { mode: 0o600 });
}

export function isAwaitingErasures(home: string, fleet: string): boolean {
  return existsSync(markPath(home, fleet));
}

export function listAwaitingErasures(home: string): string[] {
  const paths = namesIn(join(home, 'hosts')).map((host) => join(home, 'hosts', host, MARK));
  return paths.filter((path) => existsSync(path)).map((path) => readFileSync(path, 'utf8'));
}

export function endErasureWait(home: string, fleet: string): void {
  rmSync(markPath(home, fleet), { force: true });
}

export function describeAwaitedList(fleet: string): string {
  return (
    `the fleet ${fleet} was restored, and may have users or members that were erased or revoked after its backup: run skein forget ` +
    '--apply FILE with the newest output of skein forget --list, or skein forget --none if there was nothing'
  );
}

/** @throws SkeinError with the code `unavailable`. */
export function refuseWhileAwaitingErasures(home: string, fleet: string): void {
  if (isAwaitingErasures(home, fleet)) {
    throw new SkeinError('unavailable', describeAwaitedList(fleet));
  }
}

function markPath(home: string, fleet: string): string {
  return join(partitionDirectory(home, fleet, 0), MARK);
}
