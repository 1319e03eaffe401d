/**
 * Tracks an agent's token usage by polling its session log files while it runs, so that a limit can
 * stop it in time. In this file, "journal" means such a log of the agent program, not a host's
 * journal, and "session" is the agent's conversation.
 *
 * The logs are needed because most programs print their usage late, in part or never. They do
 * append it to these files after each model response. The files are only read. A file is counted
 * only if its first line or its path names the session.
 */
import { constants } from 'node:fs';
import { glob, open, readdir } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { setTimeout } from 'node:timers/promises';
import { lineSplitter } from './lines.ts';
import type { JournalReader } from './usage.ts';

// Well below the time of a model response, so that an agent is stopped before the next one.
const POLL_MS = 100;
// A state folder may hold thousands of sessions, so a failed search is followed by a longer pause.
const SEARCH_PAUSE_FACTOR = 10;
const HEAD_BYTES = 4096; // the session id is near the start of the first line
const POLL_BYTES_MAX = 8 * 1024 * 1024; // per file and poll; the next poll reads the rest

export interface JournalOptions {
  /** The places where the program's state folder may be. */
  readonly folders: readonly string[];
  /**
   * Glob for the session log, relative to the state folder. `{session}` is replaced by the first 8
   * characters of the session id.
   */
  readonly pattern: string;
  /** Returns the session id that the program reported, or null if it has not yet. */
  readonly session: () => string | null;
  /**
   * Creates the reader for one file. The program and each of its sub-agents write separate files.
   */
  readonly reader: () => JournalReader;
  /** Called after a poll that read anything. */
  readonly onRead: () => void;
  /** Aborted when the program exits. The files are then read one last time. */
  readonly ended: AbortSignal;
}

/** Polls the session's logs and resolves after the final poll. Unreadable files are ignored. */
export async function followJournal({
  folders,
  pattern,
  session,
  reader,
  onRead,
  ended,
}: JournalOptions): Promise<void> {
  const followed = new Map<string, JournalTail | null>(); // null marks a file of another session
  let directory: string | null = null;
  let pauseMs = POLL_MS;
  for (let isLast = false; !isLast;) {
    isLast = await setTimeout(pauseMs, false, { signal: ended }).catch(() => true);
    const id = session();
    if (id === null || !/^[\w-]{8,64}$/.test(id)) continue;
    const searchedAt = performance.now();
    directory ??= await findJournalDirectory(folders, pattern, id);
    pauseMs =
      POLL_MS + (directory === null ? (performance.now() - searchedAt) * SEARCH_PAUSE_FACTOR : 0);
    if (directory === null) continue;
    const paths = await Promise.all(
      [directory, join(directory, id), join(directory, id, 'subagents')].map(listJournals),
    );
    let bytes = 0;
    for (const path of paths.flat()) {
      const belongs = followed.has(path) ? null : await belongsToSession(path, id);
      if (belongs !== null) followed.set(path, belongs ? new JournalTail(path, reader()) : null);
      const file = followed.get(path);
      if (file != null) bytes += await file.read();
    }
    if (bytes > 0) onRead();
  }
}

/**
 * Finds the directory of the session's log. Sub-agent logs are in the same directory, or in a
 * subdirectory named after the session.
 */
async function findJournalDirectory(
  folders: readonly string[],
  pattern: string,
  session: string,
): Promise<string | null> {
  for (const folder of folders) {
    for await (const path of glob(pattern.replace('{session}', session.slice(0, 8)), {
      cwd: folder,
    })) {
      if (await belongsToSession(join(folder, path), session)) return dirname(join(folder, path));
    }
  }
  return null;
}

async function listJournals(directory: string): Promise<string[]> {
  const names = await readdir(directory).catch(() => []);
  return names.filter((name) => name.endsWith('.jsonl')).map((name) => join(directory, name));
}

/** Returns null for a file that is still empty. */
async function belongsToSession(path: string, session: string): Promise<boolean | null> {
  if (path.includes(session)) return true;
  const head = await read(path, 0, HEAD_BYTES);
  return head.length === 0 ? null : head.includes(session);
}

/**
 * Reads up to `max` bytes at offset `from`. An untrusted program wrote the path, so anything but a
 * regular file yields no bytes.
 */
async function read(path: string, from: number, max: number): Promise<Buffer> {
  const file = await open(
    path,
    constants.O_RDONLY | constants.O_NOFOLLOW | constants.O_NONBLOCK,
  ).catch(() => null);
  if (file === null) return Buffer.alloc(0);
  try {
    const { size } = await file.stat();
    const bytes = Buffer.alloc(Math.min(max, Math.max(0, size - from)));
    return bytes.subarray(0, (await file.read(bytes, 0, bytes.length, from)).bytesRead);
  } catch {
    return Buffer.alloc(0);
  } finally {
    await file.close();
  }
}

/** Reads one log file incrementally. */
class JournalTail {
  readonly #path: string;
  readonly #lines: ReturnType<typeof lineSplitter>;
  #offset = 0;

  constructor(path: string, reader: JournalReader) {
    this.#path = path;
    this.#lines = lineSplitter(reader);
  }

  /** Returns the number of new bytes. */
  async read(): Promise<number> {
    const bytes = await read(this.#path, this.#offset, POLL_BYTES_MAX);
    this.#offset += bytes.length;
    this.#lines.push(bytes);
    return bytes.length;
  }
}
