/**
 * Codex, Gemini and Copilot print what they used late or never, and nothing of their sub-agents. They write it down after
 * each answer of a model, in the files from which a session can go on. These are read here while the program works, so that a limit
 * on tokens ends it in time. Reads only, and believes a file only when its first line names the session.
 */
import { constants } from 'node:fs';
import { glob, open, readdir } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { setTimeout } from 'node:timers/promises';
import { lineSplitter } from './lines.ts';
import type { JournalReader } from './usage.ts';

const LOOK_MS = 500; // a model takes seconds for an answer
const HEAD_BYTES = 4096; // the session stands at the beginning of the first line
const LOOK_BYTES_MAX = 8 * 1024 * 1024; // of one file at a time; the rest at the next look

export interface JournalOptions {
  /** The program's state folder. */
  readonly folder: string;
  /** Below it; `{session}` stands for the beginning of its id. */
  readonly pattern: string;
  /** As the program said it; null = not yet. */
  readonly session: () => string | null;
  /** One for each file: the program has one, and each of its sub-agents. */
  readonly reader: () => JournalReader;
  /** Tokens of all of them since the attempt began, whenever there are more. */
  readonly onTokens: (tokens: number) => void;
  /** The program is through: its files are read once more. */
  readonly ended: AbortSignal;
}

/** Resolves after the last look. A file that cannot be read counts for nothing. */
export async function followJournal({ folder, pattern, session, reader, onTokens, ended }: JournalOptions): Promise<void> {
  const followed = new Map<string, Followed | null>(); // null = of another session
  let directory: string | null = null;
  let told = 0;
  for (let isLast = false; !isLast;) {
    // oxlint-disable-next-line no-await-in-loop -- one look after another
    isLast = await setTimeout(LOOK_MS, false, { signal: ended }).catch(() => true);
    const id = session();
    if (id === null || !/^[\w-]{8,64}$/.test(id)) continue;
    // oxlint-disable-next-line no-await-in-loop -- as above
    directory ??= await directoryOf(folder, pattern, id);
    if (directory === null) continue;
    // oxlint-disable-next-line no-await-in-loop -- as above
    const paths = await Promise.all([directory, join(directory, id)].map(journalsIn));
    let tokens = 0;
    for (const path of paths.flat()) {
      // oxlint-disable-next-line no-await-in-loop -- as above
      if (!followed.has(path)) followed.set(path, (await isOf(path, id)) ? new Followed(path, reader()) : null);
      const file = followed.get(path);
      // oxlint-disable-next-line no-await-in-loop -- as above
      if (file != null) tokens += await file.read();
    }
    if (tokens > told) onTokens((told = tokens));
  }
}

/** Where the session's own file lies, and those of its sub-agents beside it or below its id. */
async function directoryOf(folder: string, pattern: string, session: string): Promise<string | null> {
  for await (const path of glob(pattern.replace('{session}', session.slice(0, 8)), { cwd: folder }))
    if (await isOf(join(folder, path), session)) return dirname(join(folder, path));
  return null;
}

async function journalsIn(directory: string): Promise<string[]> {
  const names = await readdir(directory).catch(() => []);
  return names.filter((name) => name.endsWith('.jsonl')).map((name) => join(directory, name));
}

async function isOf(path: string, session: string): Promise<boolean> {
  return dirname(path).endsWith(session) || (await read(path, 0, HEAD_BYTES)).includes(session);
}

/** Nothing where it is no plain file: what lies there was written by a program that is not trusted. */
async function read(path: string, from: number, max: number): Promise<Buffer> {
  const file = await open(path, constants.O_RDONLY | constants.O_NOFOLLOW | constants.O_NONBLOCK).catch(() => null);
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

class Followed {
  readonly #path: string;
  readonly #reader: JournalReader;
  readonly #lines: ReturnType<typeof lineSplitter>;
  #offset = 0;

  constructor(path: string, reader: JournalReader) {
    this.#path = path;
    this.#reader = reader;
    this.#lines = lineSplitter((line) => reader.feed(line));
  }

  async read(): Promise<number> {
    const bytes = await read(this.#path, this.#offset, LOOK_BYTES_MAX);
    this.#offset += bytes.length;
    this.#lines.push(bytes);
    return this.#reader.tokens();
  }
}
