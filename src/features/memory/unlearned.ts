/** The requests of a fleet's `ctx.learn` that wait beside its memory. An erasure does not change them, so it has to list them. */
import { readdir, readFile, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { proposalsDirectory } from './location.ts';

export interface Unlearned {
  /** Where it is, for people. */
  readonly place: string;
  readonly text: string;
}

export function pendingDirectory(home: string, host: string): string {
  return join(home, 'memory', `${host}.pending`);
}

export function pendingFiles(directory: string): Promise<string[]> {
  return readdir(directory).catch((error: unknown) => unlessMissing(error) ?? []);
}

export async function readUnlearned(directory: string): Promise<Unlearned[]> {
  const found: Unlearned[] = [];
  for (const name of await pendingFiles(directory)) {
    const place = join(directory, name);
    const json = await readFile(place, 'utf8').catch(unlessMissing);
    if (json !== null) found.push({ place, text: textIn(json) });
  }
  return found;
}

/** Deletes what coding agents have proposed with an erased text, which would otherwise come back when their change lands. */
export async function removeProposals(home: string, repeats: (text: string) => boolean): Promise<void> {
  for (const run of (await pendingFiles(proposalsDirectory(home))).filter((name) => /^\d+$/.test(name)))
    for (const { place, text } of await readUnlearned(join(proposalsDirectory(home), run)))
      if (repeats(text)) await rm(place, { force: true });
}

function textIn(json: string): string {
  try {
    return (JSON.parse(json) as { readonly text?: string }).text ?? '';
  } catch {
    return json; // a crash has cut it short
  }
}

function unlessMissing(error: unknown): null {
  if ((error as NodeJS.ErrnoException).code !== 'ENOENT') throw error;
  return null;
}
