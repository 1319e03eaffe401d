/** Keeps a model agent's session between attempts, in a directory that no agent can read. The agent's process works on a copy. */
import { randomUUID } from 'node:crypto';
import { mkdir, readFile, rename, writeFile } from 'node:fs/promises';
import { join } from 'node:path';

export interface StoredSession {
  readonly id: string;
  /** The attempt's copy. It does not exist in a new session. */
  readonly file: string;
  /** Stores the copy, with `mask` applied to each text. */
  keep(mask: (text: string) => string): Promise<void>;
}

/** Opens the session `id`, or a new one if this machine does not have it. */
export async function openStoredSession(directory: string, id: string | null, scratch: string): Promise<StoredSession> {
  const file = join(scratch, 'session.json');
  const storedPath = (name: string): string => join(directory, `${encodeURIComponent(name)}.json`);
  // The id may be that of another kind of agent, and too long for a file name.
  const earlier = id === null || !/^[\da-f-]{36}$/.test(id) ? null : await readIfPresent(storedPath(id));
  if (earlier !== null) await writeFile(file, earlier);

  const ownId = earlier === null ? randomUUID() : id!;
  const keep: StoredSession['keep'] = async (mask) => {
    const text = await readIfPresent(file);
    if (text === null) return;

    const masked = JSON.stringify(JSON.parse(text), (_, value: unknown) => (typeof value === 'string' ? mask(value) : value));
    await mkdir(directory, { recursive: true, mode: 0o700 });
    await writeFile(`${storedPath(ownId)}.new`, masked, { mode: 0o600, flush: true });
    await rename(`${storedPath(ownId)}.new`, storedPath(ownId));
  };
  return { id: ownId, file, keep };
}

function readIfPresent(path: string): Promise<string | null> {
  return readFile(path, 'utf8').catch((error: NodeJS.ErrnoException) => (error.code === 'ENOENT' ? null : Promise.reject(error)));
}
