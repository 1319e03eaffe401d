/**
 * A chain of incremental backups. Each link is an archive with what changed since the link before it, and its manifest names all
 * earlier links with the hashes of their manifests. A link has these parts:
 *
 * - Each file that is new or changed, whole.
 * - For a changed database, `PATH.index` and `PATH.rows` (see `database-rows.ts`). `PATH.schema` is kept like a file.
 * - `FILE_CHANGES`, which lists the files that were removed.
 */
import { createHash } from 'node:crypto';
import { createReadStream, lstatSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { Archive, ArchiveError, type ArchiveWriter, type Part } from './archive.ts';
import { type DatabaseChanges, rebuildDatabase } from './database-rows.ts';
import { partKind } from './parts.ts';
import type { ArchiveStorage } from './storage.ts';

export const CHAIN_SCHEMA = 'skein.backup.v2';
/** The name sorts after every other part's. */
export const FILE_CHANGES = '~files.json';
/** Longer than the resolution of any file system's times. A younger file could change again without a new stamp. */
const STAMP_AGE_MS = 3000;

interface FileChanges {
  readonly removed: readonly string[];
  /** The inode, size and times of files, by path. While these stay the same, a file is not read again. */
  readonly stamps: Readonly<Record<string, string>>;
}

export interface LinkName {
  /** The file's name, without a directory. */
  readonly name: string;
  /** The hash of its manifest. */
  readonly sha256: string;
}

/** Splits the name of a database's part, or returns null for any other path. */
export function databasePart(path: string): { readonly database: string; readonly suffix: string } | null {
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
  /** The newest version of each file. */
  readonly files: Map<string, Part & { readonly link: Archive }> = new Map();
  readonly stamps: Map<string, string> = new Map();
  /** The links that changed each database. */
  readonly #databases = new Map<string, Archive[]>();

  /**
   * Opens the earlier links of `last`, which was read from `file`. Throws an `ArchiveError` that names the link that is missing
   * or wrong. `close` closes `last` too.
   */
  static async open(storage: ArchiveStorage, file: string, last: Archive): Promise<Chain> {
    const chain = new Chain();
    try {
      for (const { name, sha256 } of earlierLinks(last)) {
        const path = splitName(file)[0] + name;
        const source = await storage.open(path);
        if (source === null) throw new ArchiveError(`the earlier backup ${path} is missing`);
        const link = await Archive.open(source, `the earlier backup ${path} is damaged: `);
        chain.links.push(link);
        if (link.sha256 !== sha256)
          throw new ArchiveError(`${path} is not the backup that this chain continues, whose manifest has the hash ${sha256}`);
      }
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
    for (const link of this.#databases.get(database) ?? []) lists.push(await link.read(`${database}.index`));
    return lists;
  }

  /** Writes one of `files` below `directory`. A database's schema stands for the database. */
  async extract(path: string, directory: string): Promise<void> {
    const { link } = this.files.get(path)!;
    const database = databasePart(path)?.database;
    if (database === undefined) return link.extract(path, directory);
    const rowFiles = (this.#databases.get(database) ?? []).map((one) => one.chunks(`${database}.rows`));
    return rebuildDatabase(join(directory, database), await link.read(path), await this.indexes(database), rowFiles);
  }

  async #apply(link: Archive): Promise<void> {
    if (link.says['schema'] === CHAIN_SCHEMA) {
      const { removed, stamps } = parseFileChanges(await link.read(FILE_CHANGES));
      for (const path of removed) {
        this.files.delete(path);
        this.stamps.delete(path);
        this.#databases.delete(databasePart(path)?.database ?? '');
      }
      for (const [path, stamp] of Object.entries(stamps)) this.stamps.set(path, stamp);
    }
    for (const part of link.parts) {
      const { database = '', suffix } = databasePart(part.path) ?? {};
      if (suffix === 'index') this.#databases.set(database, [...(this.#databases.get(database) ?? []), link]);
      else if (suffix === 'schema' || partKind(part.path) !== null) this.files.set(part.path, { ...part, link });
    }
  }
}

export function earlierLinks({ says }: Archive): readonly LinkName[] {
  const links = says['schema'] === CHAIN_SCHEMA ? says['chain'] : [];
  const isLink = (one: Partial<LinkName> | null): boolean =>
    typeof one?.name === 'string' && /^(?!\.\.?$)[^/\0]+$/.test(one.name) && typeof one.sha256 === 'string';
  if (!Array.isArray(links) || !links.every(isLink)) throw new ArchiveError('its manifest is invalid');
  return links as LinkName[];
}

function parseFileChanges(text: Buffer): FileChanges {
  try {
    const { removed, stamps } = JSON.parse(text.toString()) as FileChanges;
    return { removed: removed.map(String), stamps: { ...stamps } };
  } catch (cause) {
    throw new ArchiveError(`${FILE_CHANGES} cannot be read`, { cause });
  }
}

/** Writes the next link of a chain: it is given everything, and adds to the archive what the chain does not have. */
export class LinkWriter {
  readonly #archive: ArchiveWriter;
  readonly #base: Chain;
  readonly #paths = new Set<string>();
  readonly #stamps: Record<string, string> = {};
  /** The size of everything that this link restores. */
  stateBytes = 0;

  /** `base` is empty for the first link. */
  constructor(archive: ArchiveWriter, base: Chain) {
    this.#archive = archive;
    this.#base = base;
  }

  /** Like `ArchiveWriter.add`. */
  async add(path: string, from: string | Uint8Array): Promise<Part | null> {
    const known = this.#base.files.get(path);
    const { bytes, stamp } = typeof from === 'string' ? stampFile(from) : { bytes: from.length, stamp: null };
    const hasSameStamp = stamp === this.#base.stamps.get(path);
    const isUnchanged = known?.bytes === bytes && (hasSameStamp || (await hashContent(from)) === known.sha256);
    const part = isUnchanged ? known : await this.#archive.add(path, from);
    if (part === null) return null;
    if (stamp !== null && !hasSameStamp) this.#stamps[path] = stamp;
    this.#paths.add(path);
    this.stateBytes += part.bytes;
    return part;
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
      stamps: this.#stamps,
    };
    await this.#archive.add(FILE_CHANGES, Buffer.from(JSON.stringify(changes)));
  }
}

function stampFile(path: string): { readonly bytes: number; readonly stamp: string | null } {
  const { ino, size, mtimeNs, ctimeNs, ctimeMs } = lstatSync(path, { bigint: true });
  return {
    bytes: Number(size),
    stamp: Date.now() - Number(ctimeMs) < STAMP_AGE_MS ? null : [ino, size, mtimeNs, ctimeNs].join(),
  };
}

async function hashContent(from: string | Uint8Array): Promise<string> {
  const hash = createHash('sha256');
  for await (const chunk of typeof from === 'string' ? createReadStream(from) : [from]) hash.update(chunk as Uint8Array);
  return hash.digest('hex');
}
