/**
 * The part of memory import and export that runs in the process that has the memory open. Arguments
 * and results are JSON, so that other processes can call it.
 *
 * Each imported entry has an import `key`, by which a repeated import recognizes it. A *note* is an
 * imported Markdown file, which has one entry for each paragraph.
 */
import { memory } from '../../../core/contracts/index.ts';
import { checkArgument, ClosedError, is } from '../../../core/kernel/index.ts';
import { eachRecord, getRecord } from '../../../core/ports/record-source.ts';
import type { Contract } from '../../../core/protocol/index.ts';
import { recordValue } from '../../../core/ports/tables.ts';
import { CONFLICT_TABLE } from '../core/entries/conflict-resolution.ts';
import {
  DEFAULT_SCOPE_SETTINGS,
  isHashedInstance,
  mayRead,
  parseRequester,
  resolveScopeName,
  baseScopeName,
  SCOPE_TABLE,
} from '../core/sharing/access.ts';
import { REPLACES } from '../core/consensus/group.ts';
import { MemoryRefused } from '../errors.ts';
import type { MemoryRecords } from '../records.ts';
import { type CheckedEntry, contentKey, toExportEntry, type MemoryEntry } from './entries.ts';
import { duplicateKey } from './note-keys.ts';

const PAGE_RECORDS = 256;
const PAGE_CHARS = 1_000_000;
const INDEX_EXPIRY_MS = 10_000;
/**
 * Passed to `parseRequester`, so that no agent has an operator's extra access during an import or
 * export.
 */
const NO_OPERATORS: ReadonlySet<string> = new Set();

/**
 * The result for one imported entry. `known` means that the store already had the entry. `differs`
 * means that the store has an entry with the same key but other content. `ended` means that no note
 * has the paragraph any more. `refused` is the reason why it was not stored.
 */
export type Stored =
  | { readonly id: string; readonly state: 'new' | 'known' | 'differs' | 'ended' }
  | { readonly refused: string; readonly isScopeDenied?: boolean };

export type ImportedNote = Pick<memory.EngramRecord, 'id' | 'origin' | 'tags' | 'changed'> & {
  readonly key: string;
  readonly holders?: readonly string[];
};

export interface NotesPage {
  readonly notes: readonly ImportedNote[];
  readonly next: string | null;
}

export interface ExportScopes {
  /** The full names of the scopes to export. */
  readonly scopes: readonly string[];
  readonly withheld: readonly { readonly scope: string; readonly reason: string }[];
}

/** What `import` and `export` need from an open memory or a connection. */
export type TransferAccess = Pick<
  TransferStore,
  'importBatch' | 'importedNotes' | 'exportScopes' | 'exportPage'
>;

interface Client {
  say<T>(contract: Contract<T>, data: T, agent: string): Promise<memory.MemoryAnswer>;
  recall(request: memory.RecallRequest): Promise<unknown>;
  scopes(): Promise<readonly string[]>;
  settled(): Promise<void>;
}

export class TransferStore {
  readonly #records: MemoryRecords;
  readonly #client: Client;
  readonly #isAgreedOnly: boolean;
  /**
   * The deduplication index, which maps `<scope> <key>` to a memory id. Each memory is listed under
   * a hash of its content and, if it was imported, under its import key. The index is built when an
   * import starts, and dropped soon after the last import ends.
   */
  readonly #idsByKey = new Map<string, string>();
  /** The ids of the imports for which `#idsByKey` is up to date. */
  readonly #imports = new Set<string>();
  #expiry: NodeJS.Timeout | undefined;
  #queue: Promise<unknown> = Promise.resolve();
  #isClosed = false;

  /**
   * Set `isAgreedOnly` for a memory in a consensus group. Memories that are only proposed to the
   * group are then not exported, because an import could not tell them from agreed ones.
   */
  constructor(records: MemoryRecords, client: Client, isAgreedOnly = false) {
    this.#isAgreedOnly = isAgreedOnly;
    this.#records = records;
    this.#client = client;
  }

  /**
   * Stores the entries that the memory does not have yet, so a batch can be repeated safely.
   * Batches run one at a time, across all imports.
   */
  importBatch(
    importId: string,
    agent: string,
    entries: readonly CheckedEntry[],
  ): Promise<readonly Stored[]> {
    const batch = this.#queue.then(async () => {
      this.#checkOpen();
      clearTimeout(this.#expiry);
      try {
        if (!this.#imports.has(importId)) await this.#buildIndex(importId);
        return await this.#storeBatch(agent, entries);
      } catch (error) {
        this.#dropIndex(); // some entries may be stored without being indexed
        throw error;
      } finally {
        this.#expiry = setTimeout(() => this.#dropIndex(), INDEX_EXPIRY_MS).unref();
      }
    });
    this.#queue = batch.catch(() => {});
    return batch;
  }

  /**
   * Returns one page of the entries that `agent` has imported into a scope, with their import keys.
   * Entries whose validity has ended are left out.
   */
  async importedNotes(agent: string, scope: string, after: string): Promise<NotesPage> {
    for (const [name, value] of Object.entries({ agent, scope, after })) {
      checkArgument('importedNotes', name, value, is.string);
    }
    this.#checkOpen();
    const name = resolveScopeName(scope, parseRequester(agent, undefined, NO_OPERATORS));
    const page = this.#records.scan(memory.ENGRAM_TABLE, {
      limit: PAGE_RECORDS,
      ...(after === '' ? {} : { after }),
    });
    const notes = page.flatMap(({ value }) => {
      const {
        id,
        author,
        scope: holder,
        imported,
        validTo,
        origin,
        tags,
        changed,
      } = recordValue(memory.ENGRAM_TABLE, value);
      return imported !== undefined &&
        validTo === null &&
        author === agent &&
        baseScopeName(holder) === name
        ? { id, key: imported.key, holders: imported.holders ?? [], origin, tags, changed }
        : [];
    });
    return { notes, next: page.length < PAGE_RECORDS ? null : page.at(-1)!.key };
  }

  /**
   * Returns the scopes that `agent` exports. If `named` is given, these are the named scopes.
   * Otherwise they are all scopes, except the following, which are listed in `withheld`:
   * - those that the agent may not read
   * - those that are end-to-end encrypted
   * - those that are restricted to a region
   */
  async exportScopes(agent: string, named: readonly string[] | null): Promise<ExportScopes> {
    await this.#client.settled();
    const requester = parseRequester(agent, undefined, NO_OPERATORS);
    // `control/` scopes hold the membership of federations, and are never exported.
    const all = [...new Set((await this.#client.scopes()).map(baseScopeName))].filter(
      (name) => !name.startsWith('control/'),
    );
    const wanted = named?.flatMap((name) => {
      const found = all.filter(
        (each) =>
          each === resolveScopeName(name, requester) || each.startsWith(`collective/${name}~`),
      );
      if (found.length > 0 || ['agent', 'instance', 'universal'].includes(name)) return found;
      throw new MemoryRefused(
        'not-found',
        `there is no scope ${name} here; the scopes are ${all.join(', ') || 'none'}`,
      );
    });
    const withholdingReason = async (scope: string): Promise<string | null> => {
      const settings = {
        ...DEFAULT_SCOPE_SETTINGS,
        ...getRecord(this.#records, SCOPE_TABLE, scope),
      };
      if (wanted === undefined) {
        const instance = scope.slice(scope.lastIndexOf('/') + 1);
        if (!mayRead({ ...requester, instance }, scope, settings)) return 'private to other agents';
        if (settings.sealed) return 'end-to-end encrypted';
        if (settings.region !== null) return `restricted to region ${settings.region}`;
      }
      try {
        // A recall of no types checks the policy without a search: a scope that may not be recalled
        // is not exported either.
        await this.#client.recall({ scopes: [scope], types: [] });
        return null;
      } catch (error) {
        if (wanted === undefined && error instanceof MemoryRefused && error.reason === 'denied') {
          return error.message;
        }
        throw error;
      }
    };
    const scopes: string[] = [];
    const withheld: ExportScopes['withheld'][number][] = [];
    for (const scope of wanted ?? all) {
      const reason = await withholdingReason(scope);
      if (reason === null) scopes.push(scope);
      else withheld.push({ scope, reason });
    }
    return { scopes, withheld };
  }

  /** Returns the page of entries after the id `after`. `next` is null on the last page. */
  async exportPage(
    agent: string,
    scopes: readonly string[],
    after: string | null,
  ): Promise<{ readonly entries: readonly MemoryEntry[]; readonly next: string | null }> {
    this.#checkOpen();
    const { path } = parseRequester(agent, undefined, NO_OPERATORS);
    const page = this.#records.scan(memory.ENGRAM_TABLE, {
      limit: PAGE_RECORDS,
      ...(after === null ? {} : { after }),
    });
    const entries: MemoryEntry[] = [];
    let chars: number = 0;
    let revised: ReadonlySet<string> | null = null;
    for (const { key, value } of page) {
      const record = recordValue(memory.ENGRAM_TABLE, value);
      if (!scopes.includes(baseScopeName(record.scope)) || !isExported(record)) continue;
      if (this.#isAgreedOnly && record.proposed) continue;
      // A `contested` memory has an open conflict. Its other values are exported only if they are
      // revisions of this same memory. That always holds for plain text, which has no `object`. For
      // a fact, it has to be looked up.
      const hasRevisions =
        record.contested && (record.object === null || (revised ??= this.#revisedFacts()).has(key));
      // A `REPLACES` link belongs to a consensus proposal, and means nothing elsewhere.
      const links = record.links.filter(({ kind }) => kind !== REPLACES);
      const entry = toExportEntry(
        { ...record, links },
        exportedScopeName(baseScopeName(record.scope), path),
        hasRevisions,
      );
      entries.push(entry);
      chars += JSON.stringify(entry).length;
      if (chars > PAGE_CHARS) return { entries, next: key };
    }
    return { entries, next: page.length < PAGE_RECORDS ? null : page.at(-1)!.key };
  }

  close(): void {
    this.#isClosed = true;
    this.#dropIndex();
  }

  async #buildIndex(importId: string): Promise<void> {
    await this.#client.settled();
    this.#idsByKey.clear();
    for (const record of this.#records.engrams()) {
      const scope = baseScopeName(record.scope);
      this.#idsByKey.set(`${scope} ${contentKey(record)}`, record.id);
      if (record.imported !== undefined) {
        this.#idsByKey.set(
          `${scope} ${duplicateKey(record.imported.key, record.validTo)}`,
          record.id,
        );
      }
    }
    this.#imports.add(importId);
  }

  /**
   * Stores one batch. There are four kinds of request:
   * - With `holders`, it records which notes have the paragraph `into`, and ends it if none does.
   * - With `into` and `validTo`, it ends the validity of the memory `into`.
   * - With only `into`, it adds references to that memory.
   * - Any other request creates a memory, unless it duplicates a stored memory or an earlier entry
   *   of the batch.
   */
  async #storeBatch(agent: string, entries: readonly CheckedEntry[]): Promise<readonly Stored[]> {
    const pending = new Map<string, Promise<Stored>>();
    const stored = entries.map(async ({ id, request, holders }): Promise<Stored> => {
      if (request.into !== undefined && holders !== undefined) {
        return this.#changeHolders(agent, request.into, holders);
      }
      if (request.into !== undefined && request.validTo != null) {
        return this.#endValidity(agent, request.into, request.validTo);
      }
      if (request.into !== undefined) return this.#addReferences(agent, request.into, request);
      const scope = resolveScopeName(
        request.scope ?? 'agent',
        parseRequester(agent, request.instance, NO_OPERATORS),
      );
      const own = duplicateKey(request.key, request.validTo);
      const known = this.#find(scope, [own, ...(id === null ? [] : [id])]);
      if (known !== null) {
        return { id: known.id, state: hasContent(known, request) ? 'known' : 'differs' };
      }
      const key = `${scope} ${own}`;
      const duplicate = pending.get(key);
      if (duplicate !== undefined) {
        return duplicate.then((first) => ('id' in first ? { ...first, state: 'known' } : first));
      }
      const creating = this.#sendImport(agent, request);
      pending.set(key, creating);
      const created = await creating;
      if ('id' in created) this.#idsByKey.set(key, created.id);
      return created;
    });
    await Promise.allSettled(stored);
    await this.#client.settled();
    return Promise.all(stored);
  }

  #find(scope: string, keys: readonly string[]): memory.EngramRecord | null {
    for (const key of keys) {
      // Only memory ids contain a dot. Such a key is also tried as a local id, in case this memory
      // exported the entry. The record is then read, because it may have been erased since it was
      // indexed.
      const id = this.#idsByKey.get(`${scope} ${key}`) ?? (key.includes('.') ? key : null);
      const record = id === null ? null : this.#records.engram(id);
      if (record !== null && baseScopeName(record.scope) === scope) return record;
    }
    return null;
  }

  /**
   * Adds the references that an imported memory lacks. If the memory is a copy, `origin` is the id
   * of its original.
   */
  async #addReferences(
    agent: string,
    id: string,
    { links = [], sources = [], origin }: memory.ImportRequest,
  ): Promise<Stored> {
    const record = this.#records.engram(id);
    if (record?.imported === undefined || record.author !== agent) return { id, state: 'known' };
    const original = origin === undefined ? null : this.#records.engram(origin);
    // Prefix the original's id with its scope, unless the original is missing or in an instance
    // scope.
    const full =
      original === null || original.scope.startsWith('instance/')
        ? origin
        : `${original.scope}#${original.id}`;
    const missing = {
      links: links.filter(
        ({ kind, to }) => !record.links.some((each) => each.kind === kind && each.to === to),
      ),
      sources: sources.filter((each) => !record.sources.includes(each)),
      ...(full === undefined || full === record.origin ? {} : { origin: full }),
    };
    if (missing.links.length + missing.sources.length === 0 && missing.origin === undefined) {
      return { id, state: 'known' };
    }
    return this.#sendImport(agent, {
      into: id,
      key: record.imported.key,
      text: record.text,
      ...missing,
    });
  }

  async #changeHolders(
    agent: string,
    id: string,
    { added, removed }: NonNullable<CheckedEntry['holders']>,
  ): Promise<Stored> {
    const record = this.#records.engram(id);
    if (record?.imported === undefined) return { id, state: 'known' };
    const { key, holders: others = [] } = record.imported;
    const holders = [...new Set([key, ...others, ...added])].filter(
      (each) => !removed.includes(each),
    );
    if (holders.length === 0) return this.#endValidity(agent, id, Date.now() - 1);
    return this.#sendImport(agent, {
      into: id,
      key,
      text: record.text,
      holders: holders.slice(0, memory.HOLDERS_MAX),
    });
  }

  /** Ends the validity of a paragraph that its note no longer has. */
  async #endValidity(agent: string, id: string, validTo: number): Promise<Stored> {
    const answer = await this.#client.say(memory.ReviseIntent, { id, validTo }, agent);
    // Ending changes the memory's deduplication key, so the index must be rebuilt.
    this.#imports.clear();
    return answer.ok ? { id, state: 'ended' } : toRefused(answer);
  }

  async #sendImport(agent: string, request: memory.ImportRequest): Promise<Stored> {
    const answer = await this.#client.say(memory.ImportIntent, request, agent);
    return answer.ok ? { id: answer.id!, state: 'new' } : toRefused(answer);
  }

  /**
   * Returns the ids of the facts (subject, relation, object) whose open conflict is between
   * revisions of the same memory. In other conflicts, the `sides` are separate memories, which are
   * exported anyway.
   */
  #revisedFacts(): ReadonlySet<string> {
    const ids = new Set<string>();
    for (const { value } of eachRecord(this.#records, CONFLICT_TABLE)) {
      const { sides } = value;
      if (sides.every(({ id }) => id === sides[0]!.id)) ids.add(sides[0]!.id);
    }
    return ids;
  }

  #dropIndex(): void {
    clearTimeout(this.#expiry);
    this.#idsByKey.clear();
    this.#imports.clear();
  }

  #checkOpen(): void {
    if (this.#isClosed) throw new ClosedError('the memory is closed');
  }
}

/**
 * Whether a memory says what an entry says. Where the entry has no date, the memory may have a
 * derived one.
 */
function hasContent(known: memory.EngramRecord, request: memory.ImportRequest): boolean {
  return (
    contentKey(known) ===
    contentKey({ validFrom: known.validFrom, validTo: known.validTo, ...request })
  );
}

/**
 * Leaves out memories of the type `instant`, which are short-lived. It also leaves out an agent's
 * verifications of other memories, which are valid only with that agent's signature.
 */
function isExported({ type, relation }: memory.EngramRecord): boolean {
  return type !== 'instant' && relation !== 'trust:holds' && relation !== 'trust:fails';
}

/**
 * Returns a scope's name in the export. `path` is the exporting agent's name. That agent's own
 * scopes become just `agent` or `instance`, so that another agent can import them as its own. A
 * scope whose instance name is stored as a hash keeps its full name.
 */
function exportedScopeName(scope: string, path: string): Pick<MemoryEntry, 'scope' | 'instance'> {
  if (scope === `agent/${path}`) return { scope: 'agent' };
  if (!scope.startsWith(`instance/${path}/`)) return { scope };
  const instance = scope.slice(`instance/${path}/`.length);
  if (isHashedInstance(instance)) return { scope };
  return { scope: 'instance', ...(instance === 'main' ? {} : { instance }) };
}

function toRefused({ message, deniedScope }: memory.MemoryAnswer & { readonly ok: false }): Stored {
  return { refused: message, isScopeDenied: deniedScope !== undefined };
}
