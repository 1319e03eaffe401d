/**
 * Reads the files of memories that are not stored yet. These are a fleet's pending `ctx.learn`
 * requests, and the memories that coding agents have proposed during a run. An erasure deletes
 * matching proposals. It leaves pending requests alone, and only reports them.
 */
import { readdir, readFile, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { isFinderFile } from '../../runtime/embedded/paths.ts';
import { proposalsDirectory } from './location.ts';

export interface PendingLearnRequest {
  /** A human-readable location, such as a file path. */
  readonly place: string;
  readonly text: string;
}

export function pendingDirectory(home: string, host: string): string {
  return join(home, 'memory', `${host}.pending`);
}

export async function pendingFiles(directory: string): Promise<string[]> {
  const names = await readdir(directory).catch(
    (error: unknown): string[] => unlessMissing(error) ?? [],
  );
  return names.filter((name) => !isFinderFile(name));
}

export async function readPendingLearns(directory: string): Promise<PendingLearnRequest[]> {
  const found: PendingLearnRequest[] = [];
  for (const name of await pendingFiles(directory)) {
    const place = join(directory, name);
    const json = await readFile(place, 'utf8').catch(unlessMissing);
    if (json !== null) found.push({ place, text: requestText(json) });
  }
  return found;
}

/**
 * Deletes coding agents' proposals that contain erased text, which would otherwise be learned again
 * when their change lands.
 */
export async function removeProposals(
  home: string,
  matches: (text: string) => boolean,
): Promise<void> {
  for (const run of (await pendingFiles(proposalsDirectory(home))).filter((name) =>
    /^\d+$/.test(name),
  )) {
    for (const { place, text } of await readPendingLearns(join(proposalsDirectory(home), run))) {
      if (matches(text)) await rm(place, { force: true });
    }
  }
}

function requestText(json: string): string {
  try {
    return (JSON.parse(json) as { readonly text?: string }).text ?? '';
  } catch {
    return json; // a crash truncated the file, so search its raw content
  }
}

function unlessMissing(error: unknown): null {
  if ((error as NodeJS.ErrnoException).code !== 'ENOENT') throw error;
  return null;
}
