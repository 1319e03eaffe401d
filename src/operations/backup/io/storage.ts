/** Where archives are kept: in files, or in any storage that can write a stream and read ranges. */
import { constants } from 'node:fs';
import { type FileHandle, link, open, rename, stat } from 'node:fs/promises';
import { dirname } from 'node:path';
import { syncPath } from '../../../runtime/embedded/atomic-file.ts';
import { draftBeside } from '../../../runtime/embedded/temporary-files.ts';

export interface ArchiveSource {
  readonly size: number;
  /** Resolves with fewer bytes only at the end of the source. */
  read(start: number, bytes: number): Promise<Buffer>;
  close(): Promise<void>;
}

export interface ArchiveSink {
  /** The caller must not change `bytes` afterwards. */
  write(bytes: Uint8Array): Promise<void>;
  /** Makes the archive durable and visible. Rejects if its name is taken. */
  finish(): Promise<void>;
  /** Deletes the unfinished archive. */
  abandon(): Promise<void>;
}

export interface ArchiveStorage {
  /** Resolves with null if there is no such archive. */
  open(name: string): Promise<ArchiveSource | null>;
  /** `stateBytes` measures the data that is being backed up. */
  create(name: string, stateBytes: () => number): Promise<ArchiveSink>;
}

export const FILE_STORAGE: ArchiveStorage = {
  open: async (path) =>
    (await stat(path).catch(() => null))?.isFile() === true ? openFile(path, 'r') : null,
  create: createFile,
};

/** Opens bytes, or a file of the state directory, which must not be a link. */
export async function openContent(from: string | Uint8Array): Promise<ArchiveSource> {
  if (typeof from === 'string') return openFile(from, constants.O_RDONLY | constants.O_NOFOLLOW);
  return {
    size: from.length,
    read: async (start, bytes) => Buffer.from(from.subarray(start, start + bytes)),
    close: async () => {},
  };
}

export async function openFile(path: string, flags: string | number): Promise<ArchiveSource> {
  const file = await open(path, flags);
  return {
    size: (await file.stat()).size,
    async read(start, bytes) {
      const buffer = Buffer.allocUnsafe(bytes);
      for (let at = 0; at < bytes;) {
        const { bytesRead } = await file.read(buffer, at, bytes - at, start + at);
        if (bytesRead === 0) return buffer.subarray(0, at);
        at += bytesRead;
      }
      return buffer;
    },
    close: () => file.close(),
  };
}

/** Writes to a temporary file beside `path` that only its owner can read. */
export async function createFile(path: string): Promise<ArchiveSink> {
  const draft = draftBeside(path);
  let file: FileHandle;
  try {
    file = await open(draft.path, 'wx', 0o600);
  } catch (error) {
    draft.remove();
    throw error;
  }
  return {
    async write(bytes) {
      for (let at = 0; at < bytes.length;) at += (await file.write(bytes, at)).bytesWritten;
    },
    async finish() {
      await file.sync();
      await file.close();
      // A hard link never overwrites a file. File systems without links, such as FAT, get a rename.
      try {
        await link(draft.path, path);
      } catch (error) {
        if (
          !['EPERM', 'ENOTSUP', 'EOPNOTSUPP', 'ENOSYS'].includes(
            (error as NodeJS.ErrnoException).code ?? '',
          )
        ) {
          throw error;
        }
        await rename(draft.path, path);
      }
      draft.remove();
      await syncPath(dirname(path));
    },
    async abandon() {
      await file.close().catch(() => {});
      draft.remove();
    },
  };
}
