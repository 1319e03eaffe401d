/**
 * Keeps a model agent's session between attempts, in a directory that no agent can read. The
 * agent's process works on a copy.
 */
import { randomUUID } from 'node:crypto';
import { unwatchFile, watchFile } from 'node:fs';
import { mkdir, readFile, rename, writeFile } from 'node:fs/promises';
import { join } from 'node:path';

const POLL_MS = 100;

export interface StoredSession {
  readonly id: string;
  /** The attempt's copy. It does not exist in a new session. */
  readonly file: string;
  /**
   * Stores the copy whenever the agent saves it during `run`, and at the end, with `mask` applied
   * to each text.
   */
  keepDuring<T>(run: () => Promise<T>, mask: (text: string) => string): Promise<T>;
}

/** Opens the session `id`, or a new one if this machine does not have it. */
export async function openStoredSession(
  directory: string,
  id: string | null,
  scratch: string,
): Promise<StoredSession> {
  const file = join(scratch, 'session.json');
  const storedPath = (name: string): string => join(directory, `${encodeURIComponent(name)}.json`);
  // The id may be that of another kind of agent, and too long for a file name.
  const earlier =
    id === null || !/^[\da-f-]{36}$/.test(id) ? null : await readIfPresent(storedPath(id));
  if (earlier !== null) await writeFile(file, earlier);

  const ownId = earlier === null ? randomUUID() : id!;
  const keep = async (mask: (text: string) => string): Promise<void> => {
    const text = await readIfPresent(file);
    if (text === null) return;

    const masked = JSON.stringify(JSON.parse(text), (_, value: unknown) =>
      typeof value === 'string' ? mask(value) : value,
    );
    await mkdir(directory, { recursive: true, mode: 0o700 });
    await writeFile(`${storedPath(ownId)}.new`, masked, { mode: 0o600, flush: true });
    await rename(`${storedPath(ownId)}.new`, storedPath(ownId));
  };

  const keepDuring: StoredSession['keepDuring'] = async (run, mask) => {
    let stored = Promise.resolve();
    let isQueued = false;
    const onSaved = (): void => {
      if (isQueued) return;
      isQueued = true;
      stored = stored
        .then(() => {
          isQueued = false;
          return keep(mask);
        })
        .catch(() => {}); // the last copy reports a lasting failure
    };

    // Polling needs no inotify watch, of which a user has few.
    watchFile(file, { interval: POLL_MS, persistent: false }, onSaved);
    try {
      return await run();
    } finally {
      unwatchFile(file, onSaved);
      await stored;
      await keep(mask);
    }
  };
  return { id: ownId, file, keepDuring };
}

function readIfPresent(path: string): Promise<string | null> {
  return readFile(path, 'utf8').catch((error: NodeJS.ErrnoException) =>
    error.code === 'ENOENT' ? null : Promise.reject(error),
  );
}
