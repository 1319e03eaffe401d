/**
 * Reads and writes the backup archive, a strict subset of the tar format: regular files ("parts")
 * sorted by name, then a manifest. The manifest has its own hash in its name and the hashes of all
 * other files in its text. Every byte is therefore covered by a check, and an archive that differs
 * in any byte is rejected. There is no compression, so the extracted size never exceeds the
 * archive's.
 *
 *   header 512 B · content · zeros up to 512 │ ... │ manifest-<sha256>.json │ 1024 zeros
 */
import { createHash } from 'node:crypto';
import { mkdir, open, readdir } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { parseJsonObject } from '../../../core/kernel/parse-json.ts';
import { direct } from '../../../runtime/embedded/exec.ts';
import { syncPath } from '../../../runtime/embedded/atomic-file.ts';
import {
  type ArchiveSink,
  type ArchiveSource,
  createFile,
  openContent,
  openFile,
} from './storage.ts';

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
  if (bytes < OCTAL_MAX) {
    header.write(bytes.toString(8).padStart(11, '0'), 124, 'latin1');
  } else {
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
  readonly #sink: ArchiveSink;
  readonly #parts: Part[] = [];
  #bytes = 0;

  constructor(sink: ArchiveSink) {
    this.#sink = sink;
  }

  /** Starts an archive in a file, which appears at `finish`. */
  static async open(path: string): Promise<ArchiveWriter> {
    return new ArchiveWriter(await createFile(path));
  }

  /**
   * Adds a file from a path, bytes or a source, from the offset `start`. Files must be added in
   * order of name, compared by UTF-16 code units. Returns null if the name is too long. A file that
   * grows meanwhile is archived at its initial size.
   */
  async add(
    path: string,
    from: string | Uint8Array | ArchiveSource,
    start = 0,
  ): Promise<Part | null> {
    const previousPart = this.#parts.at(-1);
    if (previousPart !== undefined && previousPart.path >= path) {
      throw new Error(`${path} comes after ${previousPart.path}`);
    }
    if (this.#parts.length >= PARTS_MAX) {
      throw new ArchiveError(`there are more than ${PARTS_MAX} files to back up`);
    }
    const part = await this.#write(path, from, start);
    if (part !== null) this.#parts.push(part);
    return part;
  }

  /**
   * Writes the manifest, made of `metadata` and the list of parts, and moves the archive into
   * place. Rejects with EEXIST if the file exists.
   */
  async finish(metadata: object): Promise<{ readonly bytes: number; readonly sha256: string }> {
    const text = Buffer.from(JSON.stringify({ ...metadata, parts: this.#parts }));
    const sha256 = createHash('sha256').update(text).digest('hex');
    await this.#write(`manifest-${sha256}.json`, text);
    await this.#append(Buffer.alloc(2 * BLOCK));
    await this.#sink.finish();
    return { bytes: this.#bytes, sha256 };
  }

  /** Deletes the unfinished archive. */
  abandon(): Promise<void> {
    return this.#sink.abandon();
  }

  async #write(
    path: string,
    from: string | Uint8Array | ArchiveSource,
    start = 0,
  ): Promise<Part | null> {
    const source =
      typeof from === 'string' || from instanceof Uint8Array ? await openContent(from) : from;
    try {
      const bytes = source.size - start;
      const header = buildHeader(path, bytes);
      if (header === null) return null;
      await this.#append(header);
      const hash = createHash('sha256');
      for await (const chunk of readChunks(source, path, start, bytes)) {
        hash.update(chunk);
        await this.#append(chunk);
      }
      await this.#append(Buffer.alloc(paddingBytes(bytes)));
      return { path, bytes, sha256: hash.digest('hex') };
    } finally {
      if (source !== from) await source.close();
    }
  }

  async #append(bytes: Uint8Array): Promise<void> {
    await this.#sink.write(bytes);
    this.#bytes += bytes.length;
  }
}

/** Reads an untrusted archive. All content is checked against its hash. */
export class Archive {
  readonly parts: readonly Part[];
  /**
   * The `metadata` that was passed to `ArchiveWriter.finish`. Its hash is verified, but the caller
   * must validate its shape.
   */
  readonly says: Readonly<Record<string, unknown>>;
  readonly sha256: string;
  readonly #source: ArchiveSource;
  readonly #errorPrefix: string;
  /** The parts by name, with the offset of their header. */
  readonly #partsByPath = new Map<string, Part & { readonly start: number }>();
  readonly #verified = new Set<string>();

  private constructor(
    source: ArchiveSource,
    { parts, says, sha256 }: Pick<Archive, 'parts' | 'says' | 'sha256'>,
    errorPrefix: string,
    start = 0,
  ) {
    let at = start;
    for (const part of parts) {
      this.#partsByPath.set(part.path, { ...part, start: at });
      at += storedBytes(part);
    }
    this.#source = source;
    this.#errorPrefix = errorPrefix;
    this.parts = parts;
    this.says = says;
    this.sha256 = sha256;
  }

  /**
   * Reads only the manifest, which says where every part is. Throws `ArchiveError`. The message of
   * that and any later one starts with `errorPrefix`.
   */
  static async open(from: string | ArchiveSource, errorPrefix = ''): Promise<Archive> {
    const source = typeof from === 'string' ? await openFile(from, 'r') : from;
    try {
      const { start, ...last } = await findManifest(source);
      const { sha256 } = last;
      // A temporary `Archive` whose only part is the manifest, to read the manifest with its hash
      // checked.
      const archive = new Archive(source, { parts: [last], says: {}, sha256 }, '', start);
      const { parts, ...metadata } = parseManifest(await archive.read(last.path));
      if (parts.length > PARTS_MAX) {
        throw new ArchiveError(`it contains more than ${PARTS_MAX} files`);
      }
      if (parts.reduce((sum, part) => sum + storedBytes(part), 0) !== start) {
        throw new ArchiveError('its manifest does not match the files that it contains');
      }
      if (parts.some(({ path: name }, i) => i > 0 && parts[i - 1]!.path >= name)) {
        throw new ArchiveError('its files are not sorted by name');
      }
      return new Archive(source, { parts, says: metadata, sha256 }, errorPrefix);
    } catch (error) {
      await source.close();
      throw error instanceof ArchiveError ? new ArchiveError(errorPrefix + error.message) : error;
    }
  }

  close(): Promise<void> {
    return this.#source.close();
  }

  /** Reads a small part into memory. Throws `ArchiveError` if it does not match its hash. */
  async read(path: string): Promise<Buffer> {
    const chunks: Buffer[] = [];
    for await (const chunk of this.chunks(path)) chunks.push(chunk);
    return Buffer.concat(chunks);
  }

  /**
   * Extracts a part to a new file below `directory`, or appends it. The file is durable only after
   * `flushTree`. After an `ArchiveError`, the caller must discard it.
   */
  async extract(path: string, directory: string, flags: 'wx' | 'a' = 'wx'): Promise<void> {
    const chunks = this.chunks(path);
    let next = await chunks.next(); // checks the header before anything is created
    const target = join(directory, path);
    await mkdir(dirname(target), { recursive: true, mode: 0o700 });
    const file = await open(target, flags, 0o600);
    try {
      for (; next.done !== true; next = await chunks.next()) await file.writeFile(next.value);
    } finally {
      await file.close();
    }
  }

  /** Checks the parts that have not been read yet. */
  async verifyRest(): Promise<void> {
    for (const { path } of this.parts.filter((part) => !this.#verified.has(part.path))) {
      const chunks = this.chunks(path);
      while ((await chunks.next()).done !== true);
    }
  }

  /**
   * Yields the content of a part. Throws `ArchiveError` after the last chunk if it does not match
   * its hash.
   */
  async *chunks(path: string): AsyncGenerator<Buffer> {
    const part = this.#partsByPath.get(path);
    if (part === undefined) throw new ArchiveError(`${this.#errorPrefix}it lacks ${path}`);
    const { start, bytes, sha256 } = part;
    if (buildHeader(path, bytes)?.equals(await this.#source.read(start, BLOCK)) !== true) {
      throw new ArchiveError(`${this.#errorPrefix}invalid archive header at byte ${start}`);
    }
    const hash = createHash('sha256');
    for await (const chunk of readChunks(
      this.#source,
      this.#errorPrefix + path,
      start + BLOCK,
      bytes,
    )) {
      hash.update(chunk);
      yield chunk;
    }
    const padding = await this.#source.read(start + BLOCK + bytes, paddingBytes(bytes));
    if (hash.digest('hex') !== sha256 || padding.some((byte) => byte !== 0)) {
      throw new ArchiveError(
        `${this.#errorPrefix}${path} does not match its checksum: the backup was changed`,
      );
    }
    this.#verified.add(path);
  }
}

function storedBytes({ bytes }: Pick<Part, 'bytes'>): number {
  return BLOCK + bytes + paddingBytes(bytes);
}

/** Yields `bytes` bytes from the offset `start`. */
export async function* readChunks(
  source: ArchiveSource,
  path: string,
  start: number,
  bytes: number,
): AsyncGenerator<Buffer> {
  for (let done = 0; done < bytes;) {
    const chunk = await source.read(start + done, Math.min(CHUNK, bytes - done));
    if (chunk.length === 0) throw new ArchiveError(`${path} became shorter while it was read`);
    done += chunk.length;
    yield chunk;
  }
}

/**
 * Finds the manifest from the end of the archive. JSON has no zero bytes, so the last one before
 * its last block is its header's.
 */
async function findManifest(source: ArchiveSource): Promise<Part & { readonly start: number }> {
  const end = source.size - 2 * BLOCK;
  const hasEnd =
    end >= 2 * BLOCK &&
    end % BLOCK === 0 &&
    (await source.read(end, 2 * BLOCK)).every((byte) => byte === 0);
  for (
    let to = hasEnd ? end - BLOCK : 0;
    to > 0 && end - to <= MANIFEST_BYTES_MAX;
    to -= CHUNK / 16
  ) {
    const from = Math.max(0, to - CHUNK / 16);
    const window = await source.read(from, to - from);
    const zero = window.lastIndexOf(0);
    if (zero < 0) continue;
    const at = zero - (zero % BLOCK);
    const header = window.subarray(at, at + BLOCK);
    const start = from + at;
    const sha256 = /^manifest-([0-9a-f]{64})\.json\0/.exec(header.toString('latin1'))?.[1];
    const part = sha256 === undefined ? null : { ...readHeader(header, start), sha256, start };
    if (part !== null && start + storedBytes(part) === end) return part;
    break;
  }
  // A tar file of another origin gets a more specific error.
  if (source.size >= BLOCK) readHeader(await source.read(0, BLOCK), 0);
  throw new ArchiveError(
    'it has no manifest at its end: the file is truncated, has extra data or is not a backup',
  );
}

/**
 * Parses a header, and accepts only what the writer would produce: no links, directories, owners or
 * dates.
 */
function readHeader(header: Buffer, at: number): Pick<Part, 'path' | 'bytes'> {
  const text = (from: number, length: number): string =>
    header.toString('utf8', from, from + length).split('\x00')[0]!;
  const prefix = text(345, 155);
  const path = `${prefix === '' ? '' : `${prefix}/`}${text(0, 100)}`;
  const bytes =
    header[124] === 0x80 ? Number(header.readBigUInt64BE(128)) : Number.parseInt(text(124, 12), 8);
  const expectedHeader =
    Number.isSafeInteger(bytes) && bytes >= 0 ? buildHeader(path, bytes) : null;
  if (expectedHeader === null || !expectedHeader.equals(header)) {
    throw new ArchiveError(`invalid archive header at byte ${at}`);
  }
  return { path, bytes };
}

function parseManifest(
  text: Buffer,
): { readonly parts: readonly Part[] } & Record<string, unknown> {
  const read = parseJsonObject(text.toString());
  const isPart = (one: Partial<Part> | null): boolean =>
    typeof one?.path === 'string' &&
    Number.isSafeInteger(one.bytes) &&
    one.bytes! >= 0 &&
    /^[0-9a-f]{64}$/.test(String(one.sha256));
  if (!Array.isArray(read?.parts) || !read.parts.every(isPart)) {
    throw new ArchiveError('its manifest cannot be read');
  }
  return read as ReturnType<typeof parseManifest>;
}

/**
 * Flushes everything below a directory to disk. Linux does it in one call; syncing 20,000 files one
 * by one takes a minute.
 */
export async function flushTree(directory: string): Promise<void> {
  const execOptions = {
    cwd: '/',
    env: { PATH: process.env.PATH ?? '' },
    timeoutMs: 600_000,
    keepBytes: 1000,
    outputBytesMax: 1000,
  };
  if (
    process.platform === 'linux' &&
    (await direct(['sync', '-f', directory], execOptions)).exitCode === 0
  ) {
    return;
  }
  for (const entry of await readdir(directory, { recursive: true, withFileTypes: true })) {
    await syncPath(join(entry.parentPath, entry.name));
  }
  await syncPath(directory);
}
