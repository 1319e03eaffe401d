/** Where a member or an external agent keeps its private key. It imports no module of Node, so that a browser can load it. */
import { InvalidOptionError } from '../../../core/kernel/errors.ts';

const ITEM_NAME = 'skein-member-key';
/** A lock of this age is taken to be left by a crash. */
const LOCK_STALE_MS = 30_000;
const LOCK_POLL_MS = 20;

/** The path of a file, or an object like a browser's `localStorage`, whose methods may be asynchronous. */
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

export function openKeyStorage(storage: KeyStorage): StoredText {
  if (typeof storage === 'string' && storage !== '') return keyFile(storage);
  const { getItem, setItem } = Object(storage) as Record<string, unknown>;
  if (typeof storage === 'string' || typeof getItem !== 'function' || typeof setItem !== 'function')
    throw new InvalidOptionError('a key is stored in a file, given by its path, or in an object with getItem and setItem');
  const write = async (text: string): Promise<void> => void (await storage.setItem(ITEM_NAME, text));
  return {
    name: `the item ${ITEM_NAME}`,
    read: async () => (await storage.getItem(ITEM_NAME)) ?? null,
    create: write,
    replace: write,
  };
}

function keyFile(given: string): StoredText {
  const runtime = (globalThis as { readonly process?: Partial<Pick<NodeJS.Process, 'getBuiltinModule'>> }).process;
  if (runtime?.getBuiltinModule === undefined)
    throw new InvalidOptionError(`this runtime cannot store a key in the file ${given}: pass an object such as localStorage`);
  const fs = runtime.getBuiltinModule('node:fs/promises');
  const paths = runtime.getBuiltinModule('node:path');
  const path = paths.resolve(given);
  const write = async (text: string, publish: (from: string, to: string) => Promise<void>): Promise<void> => {
    const temporary = `${path}.${crypto.randomUUID()}`;
    await fs.mkdir(paths.dirname(path), { recursive: true, mode: 0o700 });
    try {
      await fs.writeFile(temporary, text, { mode: 0o600, flush: true });
      await publish(temporary, path);
    } finally {
      await fs.rm(temporary, { force: true });
    }
    // The new name must be durable before the fleet registers the key. Windows cannot flush a directory.
    const directory = await fs.open(paths.dirname(path)).catch(() => null);
    await directory?.sync().catch(() => {});
    await directory?.close();
  };
  const lock = `${path}.lock`;
  const tryLock = async (): Promise<boolean> => {
    if ((await fs.mkdir(lock).catch((error: unknown) => ignoreCode(error, 'EEXIST'))) !== null) return true;
    const held = await fs.stat(lock).catch((error: unknown) => ignoreCode(error, 'ENOENT'));
    if (held !== null && Math.abs(Date.now() - held.mtimeMs) > LOCK_STALE_MS) await unlock();
    else await new Promise((resolve) => setTimeout(resolve, LOCK_POLL_MS));
    return false;
  };
  const unlock = (): Promise<unknown> => fs.rmdir(lock).catch((error: unknown) => ignoreCode(error, 'ENOENT'));
  return {
    name: path,
    async withLock(change) {
      await fs.mkdir(paths.dirname(path), { recursive: true, mode: 0o700 });
      // oxlint-disable-next-line no-await-in-loop -- until the lock is free
      for (let isLocked = false; !isLocked;) isLocked = await tryLock();
      try {
        return await change();
      } finally {
        await unlock();
      }
    },
    read: () => fs.readFile(path, 'utf8').catch((error: unknown) => ignoreCode(error, 'ENOENT')),
    create: (text) => write(text, (from, to) => fs.link(from, to).catch((error: unknown) => void ignoreCode(error, 'EEXIST'))),
    replace: (text) => write(text, fs.rename),
  };
}

function ignoreCode(error: unknown, code: string): null {
  if ((error as { readonly code?: string }).code !== code) throw error;
  return null;
}
