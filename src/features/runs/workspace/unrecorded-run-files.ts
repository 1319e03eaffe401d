/**
 * Creates and removes the directories of an unrecorded run. This is apart from its activities,
 * which take long to load.
 */
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { mkdir, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import {
  direct,
  isAlive,
  ownIdentity,
  type Places,
  type ProcessIdentity,
  repositoryPlaces,
} from '../../../runtime/embedded/index.ts';
import { removeRun } from './io/repository/remove-run.ts';
import { removeInBackground } from './io/repository/remove-tree.ts';

/** The file in the run's directory that identifies the process which owns the run. */
const OWNER_FILE = 'worker.json';

export async function createUnrecordedRun(run: string, places: Places): Promise<void> {
  await mkdir(places.workspaces(run), { recursive: true });
  await mkdir(places.runDirectory(run), { recursive: true });
  await writeFile(join(places.runDirectory(run), OWNER_FILE), JSON.stringify(ownIdentity()));
}

export async function removeUnrecordedRun(
  top: string,
  run: string,
  places: Places = repositoryPlaces(top),
): Promise<void> {
  await removeRun({ exec: direct }, top, run);
  await removeRunDirectories(run, places);
}

/** Enough for a run whose refs are in a private repository among its workspaces. */
export async function removeRunDirectories(run: string, places: Places): Promise<void> {
  await removeInBackground(places.workspaces(run), places.trash);
  await rm(places.runDirectory(run), { recursive: true, force: true });
}

/** Removes the unrecorded runs whose name starts with `prefix` and whose process has died. */
export async function removeOrphanedRuns(top: string, prefix: string): Promise<void> {
  const places = repositoryPlaces(top);
  const runs = join(places.home, 'runs');
  for (const run of existsSync(runs) ? readdirSync(runs) : []) {
    const owner = join(runs, run, OWNER_FILE);
    if (run.startsWith(prefix) && existsSync(owner) && !isOwnerAlive(owner)) {
      await removeUnrecordedRun(top, run, places);
    }
  }
}

function isOwnerAlive(owner: string): boolean {
  try {
    return isAlive(JSON.parse(readFileSync(owner, 'utf8')) as ProcessIdentity);
  } catch {
    return false; // the owner was killed while writing this file
  }
}
