/**
 * Reads and writes the backup archive, a strict subset of the tar format: regular files ("parts") sorted by name, then a
 * manifest. The manifest has its own hash in its name and the hashes of all other files in its text. Every byte is therefore
 * covered by a check, and an archive that differs in any byte is rejected. There is no compression, so the extracted size never
 * exceeds the archive's.
 *
 *   header 512 B · content · zeros up to 512 │ ... │ manifest-<sha256>.json │ 1024 zeros
 */
import { createHash } from 'node:crypto';
import { constants } from 'node:fs';
import { type FileHandle, link, mkdir, open, readdir, rename } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { direct } from '../../../runtime/embedded/exec.ts';
import { syncPath } from '../../../runtime/embedded/atomic-file.ts';
import { type Draft, draftBeside } from '../../../runtime/embedded/temporary-files.ts';

const BLOCK = 512;
const CHUNK = 1024 * 1024;
const OCTAL_MAX = 8 ** 11; // larger sizes are stored in binary, as in GNU and BSD tar
export const PARTS_MAX = 500_000; // a few thousand runs with all their agents' output
const MANIFEST_BYTES_MAX = 128 * 1024 * 1024; // `PARTS_MAX` entries of 250 bytes

export interface Part {
  readonly path: string;
  readonly bytes: number;
  /** 64 hexadecimal digits. */
  readonly sha256: string;
}

/** The archive is truncated, modified or not a backup. */
export class ArchiveError extends Error {
  override readonly name = 'ArchiveError';
  readonly code = 'damaged';
  readonly retryable = false;
}

/** Builds the ustar header of a file. Returns null if the name does not fit. */
function buildHeader(path: string, bytes: number): Buffer | null {
  const nameBytes = Buffer.from(path);
  // A name of over 100 bytes is split at a slash, and its first part goes into the prefix field.
  const splitAt = nameBytes.length <= 100 ? -1 : nameBytes.indexOf('/', nameBytes.length - 101);
  if (nameBytes.length > 100 && (splitAt < 1 || splitAt > 155)) return null;
  const header = Buffer.alloc(BLOCK);
  nameBytes.copy(header, 0, splitAt + 1);
  // The fields by offset:
  //   100  mode, owner and group
  //   124  size
  //   136  modification time, checksum (148) and type
  //   257  format marker
  //   345  name prefix
  // The checksum is computed while its own field holds spaces.
  header.write('0000600\x000000000\x000000000\x00', 100, 'latin1');
  if (bytes < OCTAL_MAX) header.write(bytes.toString(8).padStart(11, '0'), 124, 'latin1');
  else {
    header[124] = 0x80;
    header.writeBigUInt64BE(BigInt(bytes), 128);
  }
  header.write('00000000000\x00        0', 136, 'latin1');
  header.write('ustar\x0000', 257, 'latin1');
  if (splitAt > 0) nameBytes.copy(header, 345, 0, splitAt);
  const sum = header.reduce((total, byte) => total + byte, 0);
  header.write(`${sum.toString(8).padStart(6, '0')}\x00 `, 148, 'latin1');
  return header;
}

const paddingBytes = (bytes: number): number => (BLOCK - (bytes % BLOCK)) % BLOCK;

export class ArchiveWriter {
  readonly #path: string;
  readonly #draft: Draft;
  readonly #file: FileHandle;
  readonly #parts: Part[] = [];
  #bytes = 0;

  private constructor(path: string, draft: Draft, file: FileHandle) {
    this.#path = path;
    this.#draft = draft;
    this.#file = file;
  }

  /** Starts a temporary file beside `path` that only its owner can read. `finish` moves it into place. */
  static async open(path: string): Promise<ArchiveWriter> {
    const draft = draftBeside(path);
    try {
      return new ArchiveWriter(path, draft, await open(draft.path, 'wx', 0o600));
    } catch (error) {
      draft.remove();
      throw error;
    }
  }

  /**
   * Adds a file from a path or from bytes. Files must be added in order of name, compared by UTF-16 code units. Returns null if
   * the name is too long. A file that grows meanwhile is archived at its initial size.
   */
  async add(path: string, from: string | Uint8Array): Promise<Part | null> {
    const previousPart = this.#parts.at(-1);
    if (previousPart !== undefined && previousPart.path >= path) throw new Error(`${path} comes after ${previousPart.path}`);
    if (this.#parts.length >= PARTS_MAX) throw new ArchiveError(`there are more than ${PARTS_MAX} files to back up`);
    const part = await this.#write(path, from);
    if (part !== null) this.#parts.push(part);
    return part;
  }

  /**
   * Writes the manifest, made of `metadata` and the list of parts, and moves the archive into place. Rejects with EEXIST if the
   * file exists.
   */
  async finish(metadata: object): Promise<{ readonly bytes: number; readonly sha256: string }> {
    const text = Buffer.from(JSON.stringify({ ...metadata, parts: this.#parts }));
    const sha256 = createHash('sha256').update(text).digest('hex');
    await this.#write(`manifest-${sha256}.json`, text);
    await this.#append(Buffer.alloc(2 * BLOCK));
    await this.#file.sync();
    await this.#file.close();
    await this.#moveIntoPlace();
    return { bytes: this.#bytes, sha256 };
  }

  /** Uses a hard link, which never overwrites a file. Falls back to a rename on file systems without links, such as FAT. */
  async #moveIntoPlace(): Promise<void> {
    try {
      await link(this.#draft.path, this.#path);
    } catch (error) {
      if (!['EPERM', 'ENOTSUP', 'EOPNOTSUPP', 'ENOSYS'].includes((error as NodeJS.ErrnoException).code ?? '')) throw error;
      await rename(this.#draft.path, this.#path);
    }
    this.#draft.remove();
    await syncPath(dirname(this.#path));
  }

  /** Deletes the unfinished archive. */
  async abandon(): Promise<void> {
    await this.#file.close().catch(() => {});
    this.#draft.remove();
  }

  async #write(path: string, from: string | Uint8Array): Promise<Part | null> {
    const file = typeof from === 'string' ? await open(from, constants.O_RDONLY | constants.O_NOFOLLOW) : null;
    try {
      const bytes = typeof from === 'string' ? (await file!.stat()).size : from.length;
      const header = buildHeader(path, bytes);
      if (header === null) return null;
      await this.#append(header);
      const hash = createHash('sha256');
      const content = file === null ? [from as Uint8Array] : readChunks(file, path, 0, bytes);
      for await (const chunk of content) {
        hash.update(chunk);
        await this.#append(chunk);
      }
      await this.#append(Buffer.alloc(paddingBytes(bytes)));
      return { path, bytes, sha256: hash.digest('hex') };
    } finally {
      await file?.close();
    }
  }

  async #append(bytes: Uint8Array): Promise<void> {
    for (let at = 0; at < bytes.length;) at += (await this.#file.write(bytes, at)).bytesWritten;
    this.#bytes += bytes.length;
  }
}

/** Reads an untrusted archive. All content is checked against its hash. */
export class Archive {
  readonly parts: readonly Part[];
  /** The `metadata` that was passed to `ArchiveWriter.finish`. Its hash is verified, but the caller must validate its shape. */
  readonly says: Readonly<Record<string, unknown>>;
  readonly sha256: string;
  readonly #file: FileHandle;
  /** The parts by name, with the offset of their content. */
  readonly #partsByPath: ReadonlyMap<string, Part & { readonly start: number }>;

  private constructor(
    file: FileHandle,
    { parts, says: metadata, sha256 }: Pick<Archive, 'parts' | 'says' | 'sha256'>,
    starts: Map<string, number>,
  ) {
    this.#file = file;
    this.#partsByPath = new Map(parts.map((part) => [part.path, { ...part, start: starts.get(part.path)! }]));
    this.parts = parts;
    this.says = metadata;
    this.sha256 = sha256;
  }

  /** Reads the headers and the manifest. Throws `ArchiveError`. */
  static async open(path: string): Promise<Archive> {
    const file = await open(path, 'r');
    try {
      const { size } = await file.stat();
      const found: Pick<Part, 'path' | 'bytes'>[] = [];
      const starts = new Map<string, number>();
      let at = 0;
      for (
        let header = await blockAt(file, at, size);
        header.some((byte) => byte !== 0);
        header = await blockAt(file, at, size)
      ) {
        const { path: name, bytes } = readHeader(header, at);
        if (found.length > PARTS_MAX) throw new ArchiveError(`it contains more than ${PARTS_MAX} files`);
        if (at + BLOCK + bytes > size) throw new ArchiveError(`it is truncated inside ${name}`);
        found.push({ path: name, bytes });
        starts.set(name, at + BLOCK);
        at += BLOCK + bytes + paddingBytes(bytes);
      }
      const last = found.pop();
      const sha256 = /^manifest-([0-9a-f]{64})\.json$/.exec(last?.path ?? '')?.[1];
      if (last === undefined || sha256 === undefined || last.bytes > MANIFEST_BYTES_MAX)
        throw new ArchiveError('it has no manifest: the file is truncated or is not a backup');
      if (at + 2 * BLOCK !== size || (await blockAt(file, at + BLOCK, size)).some((byte) => byte !== 0))
        throw new ArchiveError('it has extra data after the end marker');
      // A temporary `Archive` whose only part is the manifest, to read the manifest with its hash checked.
      const archive = new Archive(file, { parts: [{ ...last, sha256 }], says: {}, sha256 }, starts);
      const { parts, ...metadata } = parseManifest(await archive.read(last.path));
      if (
        parts.length !== found.length ||
        parts.some(({ path: name, bytes }, i) => found[i]!.path !== name || found[i]!.bytes !== bytes)
      )
        throw new ArchiveError('its manifest does not match the files that it contains');
      if (parts.some(({ path: name }, i) => i > 0 && parts[i - 1]!.path >= name))
        throw new ArchiveError('its files are not sorted by name');
      return new Archive(file, { parts, says: metadata, sha256 }, starts);
    } catch (error) {
      await file.close();
      throw error;
    }
  }

  close(): Promise<void> {
    return this.#file.close();
  }

  /** Reads a small part into memory. Throws `ArchiveError` if it does not match its hash. */
  async read(path: string): Promise<Buffer> {
    const chunks: Uint8Array[] = [];
    await this.#readVerified(path, async (chunk) => void chunks.push(Uint8Array.from(chunk)));
    return Buffer.concat(chunks);
  }

  /**
   * Extracts a part to a new file below `directory`. The file is durable only after `flushTree`. After an `ArchiveError`, the
   * caller must discard it.
   */
  async extract(path: string, directory: string): Promise<void> {
    const target = join(directory, path);
    await mkdir(dirname(target), { recursive: true, mode: 0o700 });
    const file = await open(target, 'wx', 0o600);
    try {
      await this.#readVerified(path, async (chunk) => {
        for (let at = 0; at < chunk.length;) at += (await file.write(chunk, at)).bytesWritten;
      });
    } finally {
      await file.close();
    }
  }

  async #readVerified(path: string, onChunk: (chunk: Uint8Array) => Promise<void>): Promise<void> {
    const { start, bytes, sha256 } = this.#partsByPath.get(path)!;
    const hash = createHash('sha256');
    for await (const chunk of readChunks(this.#file, path, start, bytes)) {
      hash.update(chunk);
      await onChunk(chunk);
    }
    const padding = Buffer.alloc(paddingBytes(bytes));
    await this.#file.read(padding, 0, padding.length, start + bytes);
    if (hash.digest('hex') !== sha256 || padding.some((byte) => byte !== 0))
      throw new ArchiveError(`${path} does not match its checksum: the backup was changed`);
  }
}

/** Yields `bytes` bytes from the offset `start`. The buffer is reused, so each chunk is valid only until the next. */
async function* readChunks(file: FileHandle, path: string, start: number, bytes: number): AsyncGenerator<Uint8Array> {
  const chunk = Buffer.allocUnsafe(Math.min(CHUNK, bytes));
  for (let done = 0; done < bytes;) {
    // oxlint-disable-next-line no-await-in-loop -- one portion after the other
    const { bytesRead } = await file.read(chunk, 0, Math.min(chunk.length, bytes - done), start + done);
    if (bytesRead === 0) throw new ArchiveError(`${path} became shorter while it was read`);
    done += bytesRead;
    yield chunk.subarray(0, bytesRead);
  }
}

async function blockAt(file: FileHandle, at: number, size: number): Promise<Buffer> {
  if (at + BLOCK > size) throw new ArchiveError('it has no end marker: the file is truncated or is not a backup');
  const block = Buffer.alloc(BLOCK);
  await file.read(block, 0, BLOCK, at);
  return block;
}

/** Parses a header, and accepts only what the writer would produce: no links, directories, owners or dates. */
function readHeader(header: Buffer, at: number): Pick<Part, 'path' | 'bytes'> {
  const text = (from: number, length: number): string => header.toString('utf8', from, from + length).split('\x00')[0]!;
  const prefix = text(345, 155);
  const path = `${prefix === '' ? '' : `${prefix}/`}${text(0, 100)}`;
  const bytes = header[124] === 0x80 ? Number(header.readBigUInt64BE(128)) : Number.parseInt(text(124, 12), 8);
  const expectedHeader = Number.isSafeInteger(bytes) && bytes >= 0 ? buildHeader(path, bytes) : null;
  if (expectedHeader === null || !expectedHeader.equals(header)) throw new ArchiveError(`invalid archive header at byte ${at}`);
  return { path, bytes };
}

function parseManifest(text: Buffer): { readonly parts: readonly Part[] } & Record<string, unknown> {
  const read = parseJsonOrNull(text);
  const isPart = (one: Partial<Part> | null): boolean =>
    typeof one?.path === 'string' && Number.isSafeInteger(one.bytes) && /^[0-9a-f]{64}$/.test(String(one.sha256));
  if (!Array.isArray(read?.parts) || !read.parts.every(isPart)) throw new ArchiveError('its manifest cannot be read');
  return read as ReturnType<typeof parseManifest>;
}

function parseJsonOrNull(text: Buffer): { readonly parts?: unknown } | null {
  try {
    return JSON.parse(text.toString()) as { readonly parts?: unknown } | null;
  } catch {
    return null;
  }
}

/** Flushes everything below a directory to disk. Linux does it in one call; syncing 20,000 files one by one takes a minute. */
export async function flushTree(directory: string): Promise<void> {
  const execOptions = {
    cwd: '/',
    env: { PATH: process.env.PATH ?? '' },
    timeoutMs: 600_000,
    keepBytes: 1000,
    outputBytesMax: 1000,
  };
  if (process.platform === 'linux' && (await direct(['sync', '-f', directory], execOptions)).exitCode === 0) return;
  for (const entry of await readdir(directory, { recursive: true, withFileTypes: true }))
    // oxlint-disable-next-line no-await-in-loop -- as many at once as the disk takes would be no faster
    await syncPath(join(entry.parentPath, entry.name));
  await syncPath(directory);
}
