/**
 * Parses git index files of versions 2 and 3 (see gitformat-index). Reading the file directly saves
 * a git process for every checkout.
 */

export interface Entry {
  readonly mode: string;
  readonly sha: string;
  readonly path: string;
  /** The file's ctime and inode when git wrote it, in the format of `fileStamp`. */
  readonly stamp: string;
}

/** The mode of a submodule entry. */
export const GITLINK = '160000';

/**
 * The size of the `stat` data with which each entry starts. The object id, the flags and the path
 * follow it.
 */
const STAT_BYTES = 40;
/** The flag of an entry that has two more bytes of flags. */
const EXTENDED = 0x4000;

/** Returns null if the bytes are not an index of a supported version. */
export function parseIndex(
  bytes: Buffer,
  objectFormat: 'sha1' | 'sha256',
): readonly Entry[] | null {
  if (
    bytes.length < 12 ||
    bytes.toString('latin1', 0, 4) !== 'DIRC' ||
    ![2, 3].includes(bytes.readUInt32BE(4))
  ) {
    return null;
  }
  const flagsAt = STAT_BYTES + (objectFormat === 'sha256' ? 32 : 20);
  const entries: Entry[] = [];
  for (let at = 12, remaining = bytes.readUInt32BE(8); remaining > 0; remaining--) {
    if (at + flagsAt + 2 > bytes.length) return null;
    const pathStart = at + flagsAt + ((bytes.readUInt16BE(at + flagsAt) & EXTENDED) === 0 ? 2 : 4);
    const end = bytes.indexOf(0, pathStart);
    if (end < 0) return null;
    entries.push(new IndexEntry(bytes, at, flagsAt, bytes.toString('utf8', pathStart, end)));
    // An entry is padded with one to eight NUL bytes, to a multiple of eight bytes.
    at += (end - at + 8) & ~7;
  }
  return entries;
}

/**
 * Decodes its fields lazily, because most callers read every path but the other fields of only a
 * few entries.
 */
class IndexEntry implements Entry {
  readonly path: string;
  readonly #bytes: Buffer;
  readonly #at: number;
  readonly #flagsAt: number;

  constructor(bytes: Buffer, at: number, flagsAt: number, path: string) {
    this.#bytes = bytes;
    this.#at = at;
    this.#flagsAt = flagsAt;
    this.path = path;
  }

  get mode(): string {
    return this.#readUint32(24).toString(8);
  }

  get sha(): string {
    return this.#bytes.toString('hex', this.#at + STAT_BYTES, this.#at + this.#flagsAt);
  }

  get stamp(): string {
    return `${this.#readUint32(0)} ${this.#readUint32(4)} ${this.#readUint32(20)}`;
  }

  #readUint32(offset: number): number {
    return this.#bytes.readUInt32BE(this.#at + offset);
  }
}

/**
 * Formats a file's ctime and inode for comparison with an index entry. Returns null on a file
 * system with whole-second timestamps, where an equal stamp would not prove that the file is
 * unmodified.
 */
export function fileStamp({
  ctimeNs,
  ino,
}: {
  readonly ctimeNs: bigint;
  readonly ino: bigint;
}): string | null {
  const nanoseconds = ctimeNs % 1_000_000_000n;
  return nanoseconds === 0n
    ? null
    : `${ctimeNs / 1_000_000_000n} ${nanoseconds} ${BigInt.asUintN(32, ino)}`;
}

/** Whether the last component of `path` is `name`. */
export const isNamed = (path: string, name: string): boolean =>
  path.endsWith(name) && (path === name || path.endsWith(`/${name}`));
