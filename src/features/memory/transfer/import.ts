/**
 * Imports memories from files, folders, streams and entries. It validates the entries, stores them
 * in batches, and then adds the references between them. A source that can be read twice is
 * validated completely before anything is stored.
 *
 * Each entry has an import `key`, by which a repeated import recognizes it.
 *
 * A *note* is a Markdown file, and each of its paragraphs becomes one memory. When a note is
 * imported again, the paragraphs that it no longer has are *ended*: their `validTo` is set to the
 * present. So that they can be found, a paragraph's key contains two *source hashes*: one of its
 * file's path, and one of the path that the caller gave. `sourcesIn` extracts them. A paragraph
 * that several notes have is one memory with a key for each of these *holders*, and ends when it
 * has none left.
 */
import { randomUUID } from 'node:crypto';
import { Readable } from 'node:stream';
import { memory } from '../../../core/contracts/index.ts';
import {
  checkArgument,
  checkOptions,
  is,
  errorMessage,
  SkeinError,
} from '../../../core/kernel/index.ts';
import { refuseUndefinedUser } from '../errors.ts';
import { aScope, aTag, type CheckedEntry, checkEntry, type MemoryEntry } from './entries.ts';
import type { TransferFormat } from './formats.ts';
import { compareHolders, noteKey, sourceHash, sourcesIn } from './note-keys.ts';
import type { Located } from './sources.ts';
import type { ImportedNote, NotesPage, Stored, TransferAccess } from './store.ts';
import { saysScopeIsDenied } from '../../../migrations/features/memory/transfer/denied-scopes.ts';

const BATCH_ENTRIES = 128;
const BATCH_CHARS = 500_000;
const LISTED_MAX = 20;

/** The path of a file or folder, a list of such paths, a stream of a file's bytes, or entries. */
export type ImportSource =
  | string
  | readonly string[]
  | Readable
  | Iterable<MemoryEntry>
  | AsyncIterable<MemoryEntry>;

/** The options of `import`. */
export interface ImportOptions {
  /** Default: by the file's extension, or else by its first character. In a folder, `markdown`. */
  readonly format?: TransferFormat;
  /** Stores every entry in this scope, even one that names another. */
  readonly scope?: string;
  /** The scope of the entries that name none. Default: `agent`. */
  readonly defaultScope?: string;
  /** Added to every new memory. */
  readonly tags?: readonly string[];
  /**
   * When Markdown files are imported again, keeps the paragraphs that have since been removed from
   * them. By default, the validity of those paragraphs ends.
   */
  readonly append?: boolean;
}

/** What `import` did. */
export interface ImportResult {
  /** The number of new memories. */
  readonly imported: number;
  /** The number of entries that the memory already had. */
  readonly skipped: number;
  /**
   * The number of earlier paragraphs whose validity ended because their note was edited or deleted.
   * Absent if there are none.
   */
  readonly replaced?: number;
  /**
   * Describes what was not stored as given. Each kind of warning appears once, with the location of
   * its first occurrence.
   */
  readonly warnings: readonly string[];
}

/**
 * An import stopped. After the cause is fixed, the same import stores the rest without duplicates.
 */
export class MemoryImportError extends SkeinError {
  override readonly name = 'MemoryImportError';
  /** The first twenty problems, each starting with its file and line. */
  readonly problems: readonly string[];
  /** The number of memories that were stored before the import stopped. */
  readonly imported: number;
  /** @internal Whether the first problem is a scope that the importer may not write to. */
  readonly isScopeDenied: boolean;

  constructor(
    problems: readonly string[],
    count: number,
    imported: number,
    options: ErrorOptions & { readonly isScopeDenied?: boolean } = {},
  ) {
    const more =
      count > 1 ? ` (and ${count - 1} more ${count === 2 ? 'problem' : 'problems'})` : '';
    const stored = imported === 1 ? '1 memory was' : `${imported} memories were`;
    const state =
      imported === 0 && options.cause === undefined
        ? 'nothing was imported'
        : `${stored} imported before that`;
    super('import-failed', `${problems[0]}${more}; ${state}`, options);
    this.problems = problems;
    this.imported = imported;
    this.isScopeDenied = options.isScopeDenied ?? false;
  }
}

const aSource = is.rule('a path, a list of paths, a stream or a list of entries', (value) =>
  typeof value === 'string'
    ? is.path(value, '') === null
    : typeof value === 'object' &&
      value !== null &&
      (Symbol.iterator in value || Symbol.asyncIterator in value),
);

export async function importMemories(
  access: TransferAccess,
  agent: string,
  source: ImportSource,
  options: ImportOptions = {},
): Promise<ImportResult> {
  checkArgument('import', 'source', source, aSource);
  const rules = {
    format: is.oneOf('jsonl', 'markdown'),
    scope: aScope,
    defaultScope: aScope,
    tags: is.listOf(aTag, 0, 24),
    append: is.boolean,
  };
  refuseUndefinedUser('import', options);
  checkOptions<ImportOptions>('import', options, rules);
  const paths = sourcePaths(source);
  // Prevent an unhandled error before reading starts; reading reports it.
  if (source instanceof Readable) source.on('error', () => {});
  const { isRereadable } = await import('./sources.ts');
  if (paths === null ? Array.isArray(source) : paths.every(isRereadable)) {
    await checkAll(read(source, options.format));
  }
  const run = new Import(access, agent, options);
  try {
    for await (const each of read(source, options.format)) await run.add(each);
    return await run.finish(
      options.append === true || options.format === 'jsonl'
        ? []
        : (paths ?? []).filter(isRereadable),
    );
  } catch (cause) {
    if (cause instanceof MemoryImportError) throw cause;
    throw new MemoryImportError(
      [`the import was interrupted: ${errorMessage(cause)}`],
      1,
      run.imported,
      { cause },
    );
  }
}

function sourcePaths(source: ImportSource): readonly string[] | null {
  if (typeof source === 'string') return [source];
  return Array.isArray(source) && source.every((each) => typeof each === 'string') ? source : null;
}

/**
 * A value with its location. `where` is the location as errors show it, and `root` is the path that
 * the caller gave.
 */
type LocatedValue = Located & { readonly where: string; readonly root?: string | null };

async function* read(
  source: ImportSource,
  format: TransferFormat | undefined,
): AsyncGenerator<LocatedValue, void> {
  const paths = sourcePaths(source);
  if (paths === null && !(source instanceof Readable && !source.readableObjectMode)) {
    let line = 0;
    for await (const value of source as AsyncIterable<unknown>) {
      yield { file: null, line: ++line, value, where: `entry ${line}` };
    }
    return;
  }
  const { readPath, readStream } = await import('./sources.ts');
  for (const path of paths ?? [null]) {
    const values =
      path === null
        ? readStream(source as Readable, format ?? null, null, null)
        : readPath(path, format);
    for await (const each of values) {
      const { file, line } = each;
      yield {
        ...each,
        root: path,
        where: file === null ? `line ${Math.max(line, 1)}` : line === 0 ? file : `${file}:${line}`,
      };
    }
  }
}

async function checkAll(values: AsyncIterable<LocatedValue>): Promise<void> {
  const problems: string[] = [];
  let count = 0;
  for await (const each of values) {
    const checked =
      'value' in each ? checkEntry(each.value, () => {}) : 'problem' in each ? each.problem : null;
    if (typeof checked === 'string' && ++count <= LISTED_MAX) {
      problems.push(`${each.where}: ${checked}`);
    }
  }
  if (count > 0) throw new MemoryImportError(problems, count, 0);
}

type LocatedEntry = CheckedEntry & { readonly where: string };
type References = Pick<CheckedEntry['request'], 'links' | 'sources' | 'origin'>;

class Import {
  imported = 0;
  #skipped = 0;
  readonly #access: TransferAccess;
  readonly #agent: string;
  readonly #options: ImportOptions;
  readonly #id = randomUUID();
  #batch: LocatedEntry[] = [];
  #chars = 0;
  /** Maps the ids in the source to the ids of the stored memories. */
  readonly #ids = new Map<string, string>();
  /** The source hash of each file and folder that notes were read from, by path. */
  readonly #sourceHashes = new Map<string, string>();
  /**
   * The memories of this import, new or already stored, by id. For a note's paragraph, the value is
   * its origin (`file:line`). For any other entry, it is an empty string.
   */
  readonly #importedOrigins = new Map<string, string>();
  /** The keys under which this import has read each paragraph, by memory id. */
  readonly #holders = new Map<string, Set<string>>();
  readonly #references: (References & { readonly id: string; readonly where: string })[] = [];
  readonly #warnings = new Map<string, { readonly where: string; count: number }>();

  constructor(access: TransferAccess, agent: string, options: ImportOptions) {
    this.#access = access;
    this.#agent = agent;
    this.#options = options;
  }

  async add(each: LocatedValue): Promise<void> {
    const { where } = each;
    if ('warning' in each) return this.#warn(where, each.warning);
    const checked =
      'value' in each
        ? checkEntry(each.value, (message) => this.#warn(where, message))
        : each.problem;
    if (typeof checked === 'string') {
      await this.#flush(); // so that everything before this line is stored
      throw new MemoryImportError([`${where}: ${checked}`], 1, this.imported);
    }
    const { scope, defaultScope = 'agent', tags = [] } = this.#options;
    for (const { id, request } of checked) {
      const placed = {
        scope: scope ?? request.scope ?? defaultScope,
        tags: [...new Set([...(request.tags ?? []), ...tags])],
      };
      // An entry that `export` wrote into a Markdown file does not count as a paragraph. It is
      // recognized by having an id, a scope or source hashes already.
      const isParagraph =
        each.isNote === true &&
        id === null &&
        request.scope === undefined &&
        sourcesIn(request.key).length === 0;
      const key = isParagraph
        ? noteKey(
            request.key,
            this.#cachedSourceHash(each.root!),
            this.#cachedSourceHash(each.file!),
          )
        : request.key;
      this.#batch.push({ id, where, request: { ...request, ...placed, key } });
      this.#chars += request.text.length + (request.document?.length ?? 0);
    }
    if (this.#batch.length >= BATCH_ENTRIES || this.#chars >= BATCH_CHARS) await this.#flush();
  }

  /**
   * Completes the import. It stores the last batch and ends the removed paragraphs. It then adds
   * the references, with the source's ids translated to those of the stored memories. `roots` are
   * the imported paths in which to look for removed paragraphs.
   */
  async finish(roots: readonly string[]): Promise<ImportResult> {
    await this.#flush();
    const replaced = roots.length + this.#holders.size === 0 ? 0 : await this.#updateNotes(roots);
    const localId = (id: string): string => this.#ids.get(id) ?? id;
    for (let i = 0; i < this.#references.length; i += BATCH_ENTRIES) {
      const batch = this.#references
        .slice(i, i + BATCH_ENTRIES)
        .map(({ id, where, links = [], sources = [], origin = '' }) => {
          const original = this.#ids.get(originalIdInOrigin(origin));
          const references = {
            links: links.map(({ kind, to }) => ({ kind, to: localId(to) })),
            sources: sources.map(localId),
            ...(original === undefined ? {} : { origin: original }),
          };
          // A request with `into` updates that memory. Its `key` and `text` are placeholders.
          return { id: null, where, request: { into: id, key: id, text: id, ...references } };
        });
      this.#throwIfRefused(batch, await this.#send(batch));
    }
    const warnings = [...this.#warnings].map(
      ([message, { where, count }]) =>
        `${where}: ${message}${count > 1 ? ` (${count} times)` : ''}`,
    );
    return {
      imported: this.imported,
      skipped: this.#skipped,
      ...(replaced > 0 && { replaced }),
      warnings,
    };
  }

  /**
   * Records which notes have each paragraph, ends the paragraphs that were only in these paths and
   * no longer are, and returns their number. `compareEarlierNotes` decides for the paragraphs
   * without source hashes.
   */
  async #updateNotes(roots: readonly string[]): Promise<number> {
    const { scope, defaultScope = 'agent', tags = [] } = this.#options;
    const sources = new Set(
      roots.length === 0
        ? []
        : [...roots.map((root) => this.#cachedSourceHash(root)), ...this.#sourceHashes.values()],
    );
    const validTo = Date.now() - 1;
    const changes: LocatedEntry[] = [];
    const earlier: ImportedNote[] = [];
    const change = (id: string, ends: boolean): LocatedEntry => ({
      id: null,
      where: `the memory ${id}`,
      request: { into: id, key: id, text: id, ...(ends && { validTo }) },
    });
    for (let after: string | null = ''; after !== null;) {
      const { notes, next }: NotesPage = await this.#access.importedNotes(
        this.#agent,
        scope ?? defaultScope,
        after,
      );
      for (const note of notes) {
        if (sourcesIn(note.key).length === 0) {
          if (roots.length > 0 && tags.every((tag) => note.tags.includes(tag))) earlier.push(note);
          continue;
        }
        const before = [note.key, ...(note.holders ?? [])];
        const current = [...(this.#holders.get(note.id) ?? [])];
        // An exported copy of the paragraph in this import keeps it, whichever note it came from.
        const searched =
          current.length === 0 && this.#importedOrigins.has(note.id) ? new Set<string>() : sources;
        const holders = compareHolders(before, current, searched);
        const count = before.length + holders.added.length - holders.removed.length;
        if (count > memory.HOLDERS_MAX) {
          this.#warn(
            note.origin ?? note.id,
            `only ${memory.HOLDERS_MAX} of the notes that have this paragraph are tracked`,
          );
        }
        if (holders.added.length + holders.removed.length > 0) {
          changes.push({ ...change(note.id, count === 0), holders });
        }
      }
      after = next;
    }
    const { compareEarlierNotes } =
      await import('../../../migrations/features/memory/transfer/earlier-notes.ts');
    const { outdated, doubtful } = compareEarlierNotes(earlier, this.#importedOrigins);
    for (const name of doubtful) {
      this.#warn(
        name,
        'paragraphs of an earlier import under this name were kept, because they may be from another file',
      );
    }
    for (const id of outdated) changes.push(change(id, true));
    let ended = 0;
    for (let i = 0; i < changes.length; i += BATCH_ENTRIES) {
      const batch = changes.slice(i, i + BATCH_ENTRIES);
      const results = await this.#send(batch);
      this.#throwIfRefused(batch, results);
      ended += results.filter((result) => 'state' in result && result.state === 'ended').length;
    }
    return ended;
  }

  #cachedSourceHash(path: string): string {
    if (!this.#sourceHashes.has(path)) {
      this.#sourceHashes.set(path, sourceHash(path, this.#options.tags ?? []));
    }
    return this.#sourceHashes.get(path)!;
  }

  /**
   * Stores the current batch without its links and sources, whose targets may not exist yet.
   * `finish` adds those.
   */
  async #flush(): Promise<void> {
    const batch = this.#batch;
    this.#batch = [];
    this.#chars = 0;
    if (batch.length === 0) return;
    const results = await this.#send(
      batch.map(({ id, request: { links: _links, sources: _sources, ...request } }) => ({
        id,
        request,
      })),
    );
    for (const [i, result] of results.entries()) {
      if ('refused' in result) continue;
      const { id, where, request } = batch[i]!;
      if (result.state === 'new') this.imported += 1;
      else this.#skipped += 1;
      if (result.state === 'differs') {
        this.#warn(where, 'the memory has another version of this entry, which is kept');
      }
      this.#importedOrigins.set(
        result.id,
        id === null && sourcesIn(request.key).length > 0 ? (request.origin ?? '') : '',
      );
      if (id === null && sourcesIn(request.key).length > 0) {
        this.#holders.set(
          result.id,
          (this.#holders.get(result.id) ?? new Set<string>()).add(request.key),
        );
      }
      if (id !== null) this.#ids.set(id, result.id);
      const { links = [], sources = [], origin = '' } = request;
      if (links.length + sources.length > 0 || originalIdInOrigin(origin) !== '') {
        this.#references.push({ id: result.id, where, links, sources, origin });
      }
    }
    this.#throwIfRefused(batch, results);
  }

  #send(batch: readonly CheckedEntry[]): Promise<readonly Stored[]> {
    return this.#access.importBatch(this.#id, this.#agent, batch);
  }

  #throwIfRefused(batch: readonly LocatedEntry[], results: readonly Stored[]): void {
    const first = results.find((result) => 'refused' in result);
    if (first === undefined) return;

    const problems = results.flatMap((result, i) =>
      'refused' in result ? [`${batch[i]!.where}: ${result.refused}`] : [],
    );
    throw new MemoryImportError(problems.slice(0, LISTED_MAX), problems.length, this.imported, {
      isScopeDenied: first.isScopeDenied ?? saysScopeIsDenied(first.refused),
    });
  }

  #warn(where: string, message: string): void {
    const kind =
      this.#warnings.size < LISTED_MAX || this.#warnings.has(message)
        ? message
        : 'there are further warnings';
    const known = this.#warnings.get(kind) ?? { where, count: 0 };
    known.count += 1;
    this.#warnings.set(kind, known);
  }
}

/**
 * A memory that was copied from another scope has the origin `<scope>#<id>`, or just the id.
 * Returns that id, or an empty string for any other origin.
 */
function originalIdInOrigin(origin: string): string {
  return /(?:^|#)([0-9a-f]{16}\.[0-9a-z]{1,7})$/.exec(origin)?.[1] ?? '';
}
