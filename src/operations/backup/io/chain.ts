/**
 * A chain of incremental backups. Each link is an archive with what changed since the link before
 * it, and its manifest names all earlier links with the hashes of their manifests. A link has these
 * parts:
 *
 * - Each file that is new or changed. Of a file that has only grown, such as a log, it has just the
 *   new end.
 * - For a changed database, `PATH.index` and `PATH.rows` (see `database-rows.ts`). `PATH.schema` is
 *   kept like a file.
 * - `FILE_CHANGES`, which lists the files that were removed or have grown.
 */
import { createHash } from 'node:crypto';
import { lstatSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { Archive, ArchiveError, type ArchiveWriter, type Part, readChunks } from './archive.ts';
import { type DatabaseChanges, rebuildDatabase } from './database-rows.ts';
import { partKind } from './parts.ts';
import { type ArchiveSource, type ArchiveStorage, openContent } from './storage.ts';

export const CHAIN_SCHEMA = 'skein.backup.v2';
/** The name sorts after every other part's. */
export const FILE_CHANGES = '~files.json';
/**
 * Longer than the resolution of any file system's times. A younger file could change again without
 * a new stamp.
 */
const STAMP_AGE_MS = 3000;

interface FileChanges {
  readonly removed: readonly string[];
  /** The parts that continue a file instead of replacing it. */
  readonly appended: readonly string[];
  /**
   * The inode, size and times of files, by path. While these stay the same, a file is not read
   * again.
   */
  readonly stamps: Readonly<Record<string, string>>;
}

const NO_CHANGES: FileChanges = { removed: [], appended: [], stamps: {} };

export interface LinkName {
  /** The file's name, without a directory. */
  readonly name: string;
  /** The hash of its manifest. */
  readonly sha256: string;
}

/** Splits the name of a database's part, or returns null for any other path. */
export function databasePart(
  path: string,
): { readonly database: string; readonly suffix: string } | null {
  const [, database = '', suffix = ''] = /^(.+)\.(index|rows|schema)$/.exec(path) ?? [];
  const kind = partKind(database);
  return kind === 'store' || kind === 'database' ? { database, suffix } : null;
}

/** Splits a path or URL after its last slash. */
export function splitName(file: string): readonly [directory: string, name: string] {
  const at = file.lastIndexOf('/') + 1;
  return [file.slice(0, at), file.slice(at)];
}

/** The state that an archive restores to, together with the earlier links if it has any. */
export class Chain {
  /** Oldest first. */
  readonly links: Archive[] = [];
  /** The pieces of the newest version of each file. */
  readonly files: Map<string, (Part & { readonly link: Archive })[]> = new Map();
  readonly stamps: Map<string, string> = new Map();
  /** The links that changed each database. */
  readonly #databases = new Map<string, Archive[]>();

  /**
   * Opens the earlier links of `last`, which was read from `file`. Throws an `ArchiveError` that
   * names the link that is missing or wrong. `close` closes `last` too.
   */
  static async open(storage: ArchiveStorage, file: string, last: Archive): Promise<Chain> {
    const chain = new Chain();
    try {
      for (const link of earlierLinks(last)) chain.links.push(await openLink(storage, file, link));
      chain.links.push(last);
      for (const link of chain.links) await chain.#apply(link);
      return chain;
    } catch (error) {
      await chain.close();
      throw error;
    }
  }

  async close(): Promise<void> {
    await Promise.all(this.links.map((link) => link.close()));
  }

  /** The hashes of a database's rows, for a `RowSet`. */
  async indexes(database: string): Promise<readonly Buffer[]> {
    const lists: Buffer[] = [];
    for (const link of this.#databases.get(database) ?? []) {
      lists.push(await link.read(`${database}.index`));
    }
    return lists;
  }

  /** Writes one of `files` below `directory`. A database's schema stands for the database. */
  async extract(path: string, directory: string): Promise<void> {
    const pieces = this.files.get(path)!;
    const database = databasePart(path)?.database;
    if (database === undefined) {
      for (const [i, { link }] of pieces.entries()) {
        await link.extract(path, directory, i === 0 ? 'wx' : 'a');
      }
      return;
    }
    const schema = Buffer.concat(await Promise.all(pieces.map(({ link }) => link.read(path))));
    const rowFiles = (this.#databases.get(database) ?? []).map((one) =>
      one.chunks(`${database}.rows`),
    );
    await rebuildDatabase(
      join(directory, database),
      schema,
      await this.indexes(database),
      rowFiles,
    );
  }

  async #apply(link: Archive): Promise<void> {
    const { removed, appended, stamps } =
      link.says['schema'] === CHAIN_SCHEMA
        ? parseFileChanges(await link.read(FILE_CHANGES))
        : NO_CHANGES;
    for (const path of removed) {
      this.files.delete(path);
      this.stamps.delete(path);
      this.#databases.delete(databasePart(path)?.database ?? '');
    }
    for (const [path, stamp] of Object.entries(stamps)) this.stamps.set(path, stamp);
    const grown = new Set(appended);
    for (const part of link.parts) {
      const { database = '', suffix } = databasePart(part.path) ?? {};
      if (suffix === 'index') {
        this.#databases.set(database, [...(this.#databases.get(database) ?? []), link]);
      } else if (suffix === 'schema' || partKind(part.path) !== null) {
        const earlier = grown.has(part.path) ? (this.files.get(part.path) ?? []) : [];
        this.files.set(part.path, [...earlier, { ...part, link }]);
      }
    }
  }
}

/**
 * Opens an earlier link beside `file`. Throws an `ArchiveError` if it is missing, replaced, or
 * longer or shorter than it was written. It reads only the manifest.
 */
export async function openLink(
  storage: ArchiveStorage,
  file: string,
  { name, sha256 }: LinkName,
): Promise<Archive> {
  const path = splitName(file)[0] + name;
  const source = await storage.open(path);
  if (source === null) throw new ArchiveError(`the earlier backup ${path} is missing`);
  const link = await Archive.open(source, `the earlier backup ${path} is damaged: `);
  if (link.sha256 === sha256) return link;
  await link.close();
  throw new ArchiveError(
    `${path} is not the backup that this chain continues, whose manifest has the hash ${sha256}`,
  );
}

export function earlierLinks({ says }: Archive): readonly LinkName[] {
  const links = says['schema'] === CHAIN_SCHEMA ? says['chain'] : [];
  const isLink = (one: Partial<LinkName> | null): boolean =>
    typeof one?.name === 'string' &&
    /^(?!\.\.?$)[^/\0]+$/.test(one.name) &&
    typeof one.sha256 === 'string';
  if (!Array.isArray(links) || !links.every(isLink)) {
    throw new ArchiveError('its manifest is invalid');
  }
  return links as LinkName[];
}

function parseFileChanges(text: Buffer): FileChanges {
  try {
    const { removed, appended, stamps } = JSON.parse(text.toString()) as FileChanges;
    return { removed: removed.map(String), appended: appended.map(String), stamps: { ...stamps } };
  } catch (cause) {
    throw new ArchiveError(`${FILE_CHANGES} cannot be read`, { cause });
  }
}

/**
 * Writes the next link of a chain: it is given everything, and adds to the archive what the chain
 * does not have.
 */
export class LinkWriter {
  readonly #archive: ArchiveWriter;
  readonly #base: Chain;
  readonly #paths = new Set<string>();
  readonly #appended: string[] = [];
  readonly #stamps: Record<string, string> = {};
  /** The size of everything that this link restores. */
  stateBytes = 0;

  /** `base` is empty for the first link. */
  constructor(archive: ArchiveWriter, base: Chain) {
    this.#archive = archive;
    this.#base = base;
  }

  /** Like `ArchiveWriter.add`, it resolves with null if the name is too long. */
  async add(path: string, from: string | Uint8Array): Promise<Pick<Part, 'bytes'> | null> {
    const pieces = this.#base.files.get(path) ?? [];
    const knownBytes = pieces.reduce((sum, piece) => sum + piece.bytes, 0);
    const stamp = typeof from === 'string' ? stampFile(from) : null;
    let bytes = knownBytes;
    if (pieces.length === 0 || stamp !== this.#base.stamps.get(path)) {
      const source = await openContent(from);
      try {
        bytes = source.size;
        const isContinued =
          pieces.length > 0 && bytes >= knownBytes && (await startsWith(source, pieces));
        if (!isContinued || bytes > knownBytes) {
          if ((await this.#archive.add(path, source, isContinued ? knownBytes : 0)) === null) {
            return null;
          }
          if (isContinued) this.#appended.push(path);
        }
      } finally {
        await source.close();
      }
      if (stamp !== null) this.#stamps[path] = stamp;
    }
    this.#paths.add(path);
    this.stateBytes += bytes;
    return { bytes };
  }

  /** Adds a database's changes, and deletes their files. */
  async addDatabase(path: string, { index, rows, schema, bytes }: DatabaseChanges): Promise<void> {
    if (lstatSync(index).size > 0) {
      await this.#archive.add(`${path}.index`, index);
      await this.#archive.add(`${path}.rows`, rows);
    }
    await this.add(`${path}.schema`, schema);
    this.stateBytes += bytes;
    for (const file of [index, rows]) rmSync(file);
  }

  /** Records that the files that were not added are gone. Call it last. */
  async end(): Promise<void> {
    const changes: FileChanges = {
      removed: [...this.#base.files.keys()].filter((path) => !this.#paths.has(path)),
      appended: this.#appended,
      stamps: this.#stamps,
    };
    await this.#archive.add(FILE_CHANGES, Buffer.from(JSON.stringify(changes)));
  }
}

function stampFile(path: string): string | null {
  const { ino, size, mtimeNs, ctimeNs, ctimeMs } = lstatSync(path, { bigint: true });
  return Date.now() - Number(ctimeMs) < STAMP_AGE_MS ? null : [ino, size, mtimeNs, ctimeNs].join();
}

async function startsWith(source: ArchiveSource, pieces: readonly Part[]): Promise<boolean> {
  let start = 0;
  for (const { path, bytes, sha256 } of pieces) {
    const hash = createHash('sha256');
    for await (const chunk of readChunks(source, path, start, bytes)) hash.update(chunk);
    if (hash.digest('hex') !== sha256) return false;
    start += bytes;
  }
  return true;
}
