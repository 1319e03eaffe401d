/**
 * Where a member or an external agent keeps its private key, and a member its log of commits. It
 * imports no module of Node, so that a browser can load it.
 */
import { InvalidOptionError } from '../../../core/kernel/errors.ts';

const ITEM_NAME = 'skein-member-key';
const LOG_ITEM_NAME = 'skein-member-commits';
/** A lock of this age is taken to be left by a crash. */
const LOCK_STALE_MS = 30_000;
const LOCK_POLL_MS = 20;

let lastChange: Promise<unknown> = Promise.resolve();

/**
 * The path of a file, or an object like a browser's `localStorage`, whose methods may be
 * asynchronous.
 */
export type KeyStorage =
  | string
  | {
      getItem(name: string): string | null | undefined | Promise<string | null | undefined>;
      setItem(name: string, value: string): unknown;
    };

export interface StoredText {
  /** Names the place in errors. */
  readonly name: string;
  read(): Promise<string | null>;
  /** Stores the first text. A file that another process has created meanwhile is kept. */
  create(text: string): Promise<void>;
  replace(text: string): Promise<void>;
  /** Runs `change` while no other process runs one. Only a file has this. */
  withLock?<T>(change: () => Promise<T>): Promise<T>;
}

/** A text that only grows, and loses its oldest part. */
export interface StoredLog {
  read(): Promise<string>;
  /** Resolves once the text is durable. */
  append(text: string): Promise<void>;
}

export function openKeyStorage(storage: KeyStorage): StoredText {
  if (typeof storage === 'string' && storage !== '') return keyFile(storage);
  const { getItem, setItem } = Object(storage) as Record<string, unknown>;
  if (
    typeof storage === 'string' ||
    typeof getItem !== 'function' ||
    typeof setItem !== 'function'
  ) {
    throw new InvalidOptionError(
      'a key is stored in a file, given by its path, or in an object with getItem and setItem',
    );
  }
  const write = async (text: string): Promise<void> =>
    void (await storage.setItem(ITEM_NAME, text));
  return {
    name: `the item ${ITEM_NAME}`,
    read: async () => (await storage.getItem(ITEM_NAME)) ?? null,
    create: write,
    replace: write,
  };
}

/**
 * Opens the log beside a key whose `storage` is valid. It keeps at least the last `keptChars`
 * characters, which must be ASCII.
 */
export function openLogStorage(storage: KeyStorage, keptChars: number): StoredLog {
  if (typeof storage === 'string') return logFile(storage, keptChars);
  const read = async (): Promise<string> => (await storage.getItem(LOG_ITEM_NAME)) ?? '';
  const append = async (text: string): Promise<void> =>
    void (await storage.setItem(LOG_ITEM_NAME, ((await read()) + text).slice(-keptChars)));
  return { read, append: (text) => exclusively(() => append(text)) };
}

/** Runs one change of a storage at a time: in this process and, in a browser, in all tabs. */
export function exclusively<T>(change: () => Promise<T>): Promise<T> {
  const { navigator, process } = globalThis as {
    readonly navigator?: {
      readonly locks?: { request(name: string, run: () => Promise<T>): Promise<T> };
    };
    readonly process?: unknown;
  };
  const locks = process === undefined ? navigator?.locks : undefined;
  const done = lastChange.then(() => locks?.request('skein-member-key', change) ?? change());
  lastChange = done.catch(() => {});
  return done;
}

/**
 * Appending needs no lock, so a crash cannot delay the next commit. A full file replaces the one
 * before it.
 */
function logFile(key: string, keptChars: number): StoredLog {
  const fs = process.getBuiltinModule('node:fs/promises');
  const locked = keyFile(key);
  const path = `${locked.name}.commits`;
  const previous = `${locked.name}.commits.old`;
  const readFile = async (file: string): Promise<string> =>
    (await fs.readFile(file, 'utf8').catch((error: unknown) => ignoreCode(error, 'ENOENT'))) ?? '';
  const size = async (): Promise<number> =>
    (await fs.stat(path).catch((error: unknown) => ignoreCode(error, 'ENOENT')))?.size ?? 0;
  return {
    async read() {
      const newer = await readFile(path); // first, in case it is renamed meanwhile
      return (await readFile(previous)) + newer;
    },
    async append(text) {
      const before = await size();
      if (before >= keptChars) {
        await locked.withLock!(
          async () => (await size()) >= keptChars && fs.rename(path, previous),
        );
      }
      await fs.appendFile(path, text, { mode: 0o600, flush: true });
      if (before === 0 || before >= keptChars) await flushDirectoryOf(path);
    },
  };
}

/** Makes the name of a new file durable. Windows cannot flush a directory. */
async function flushDirectoryOf(path: string): Promise<void> {
  const fs = process.getBuiltinModule('node:fs/promises');
  const directory = await fs
    .open(process.getBuiltinModule('node:path').dirname(path))
    .catch(() => null);
  await directory?.sync().catch(() => {});
  await directory?.close();
}

function keyFile(given: string): StoredText {
  const runtime = (
    globalThis as { readonly process?: Partial<Pick<NodeJS.Process, 'getBuiltinModule'>> }
  ).process;
  if (runtime?.getBuiltinModule === undefined) {
    throw new InvalidOptionError(
      `this runtime cannot store a key in the file ${given}: pass an object such as localStorage`,
    );
  }
  const fs = runtime.getBuiltinModule('node:fs/promises');
  const paths = runtime.getBuiltinModule('node:path');
  const path = paths.resolve(given);
  const write = async (
    text: string,
    publish: (from: string, to: string) => Promise<void>,
  ): Promise<void> => {
    const temporary = `${path}.${crypto.randomUUID()}`;
    await fs.mkdir(paths.dirname(path), { recursive: true, mode: 0o700 });
    try {
      await fs.writeFile(temporary, text, { mode: 0o600, flush: true });
      await publish(temporary, path);
    } finally {
      await fs.rm(temporary, { force: true });
    }
    await flushDirectoryOf(path); // before the fleet registers the key
  };
  const lock = `${path}.lock`;
  const tryLock = async (): Promise<boolean> => {
    if ((await fs.mkdir(lock).catch((error: unknown) => ignoreCode(error, 'EEXIST'))) !== null) {
      return true;
    }
    const held = await fs.stat(lock).catch((error: unknown) => ignoreCode(error, 'ENOENT'));
    if (held !== null && Math.abs(Date.now() - held.mtimeMs) > LOCK_STALE_MS) await unlock();
    else await new Promise((resolve) => setTimeout(resolve, LOCK_POLL_MS));
    return false;
  };
  const unlock = (): Promise<unknown> =>
    fs.rmdir(lock).catch((error: unknown) => ignoreCode(error, 'ENOENT'));
  return {
    name: path,
    async withLock(change) {
      await fs.mkdir(paths.dirname(path), { recursive: true, mode: 0o700 });
      for (let isLocked = false; !isLocked;) isLocked = await tryLock();
      try {
        return await change();
      } finally {
        await unlock();
      }
    },
    read: () => fs.readFile(path, 'utf8').catch((error: unknown) => ignoreCode(error, 'ENOENT')),
    create: (text) =>
      write(text, (from, to) =>
        fs.link(from, to).catch((error: unknown) => void ignoreCode(error, 'EEXIST')),
      ),
    replace: (text) => write(text, fs.rename),
  };
}

function ignoreCode(error: unknown, code: string): null {
  if ((error as { readonly code?: string }).code !== code) throw error;
  return null;
}
