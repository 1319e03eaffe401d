/**
 * The part of `forUser` that runs in the process that has the memory open. Arguments and results
 * are JSON, so that other processes can call it, and a write has a key, so that it takes effect
 * once if it is repeated on a new holder.
 */
import { setImmediate as nextTurn } from 'node:timers/promises';
import { memory, memoryGaps, memoryMetadata } from '../../../core/contracts/index.ts';
import { userKey } from '../../../core/protocol/index.ts';
import type { Asker } from '../../../platform/ask.ts';
import type { MemoryQueries } from '../core/index.ts';
import { MemoryRefused } from '../errors.ts';
import type { Erasure } from '../client/forget.ts';
import type { MemoryIdentity } from '../keys.ts';
import type { MemoryCaller } from '../client/requests.ts';
import { withHistory } from './user-facts.ts';
import type {
  ListMemoryOptions,
  MemoryChange,
  MemoryItem,
  SearchMemoryOptions,
  UserCaller,
} from './user-types.ts';
import { describeHalt } from '../vectors.ts';

const PAGE_SIZE = 100;
const READS_PER_TURN = 1000;
const VALUE_CHARS_MAX = 200;
const DATE_MS_MAX = 8.64e15;

/** The part of `Memory` that this file uses. */
interface Client {
  readonly identity: MemoryIdentity;
  learn(content: memory.LearnRequest, caller: MemoryCaller): Promise<string>;
  recall(request: memory.RecallRequest, caller: MemoryCaller): Promise<memory.Recalled>;
  get(id: string, caller: Pick<MemoryCaller, 'user'>): memory.EngramRecord | null;
  revise(id: string, content: memory.Revision, caller: MemoryCaller): Promise<void>;
  change(id: string, content: null, caller: MemoryCaller): Promise<void>;
  forgetUser(user: string): Promise<Erasure>;
  settled(): Promise<void>;
}

interface OpenMemory {
  readonly client: Client;
  readonly home: string;
  readonly ask: Asker<MemoryQueries>;
}

type Known = Pick<memory.EngramRecord, 'id' | 'text' | 'subject' | 'relation' | 'object'> & {
  readonly isInOtherScope: boolean;
};

export class UserStore {
  readonly #opened: OpenMemory;
  readonly #client: Client;
  readonly #caller: UserCaller;

  constructor(opened: OpenMemory, caller: UserCaller) {
    this.#opened = opened;
    this.#client = opened.client;
    this.#caller = caller;
  }

  async add(requests: readonly memory.LearnRequest[], key: string): Promise<MemoryItem[]> {
    const ids: string[] = [];
    for (const [i, request] of requests.entries()) {
      const id = await this.#client
        .learn(request, { ...this.#caller, idempotencyKey: `${key}/${i}` })
        .catch((error: unknown) => {
          if (i === 0 || !(error instanceof MemoryRefused)) throw error;
          throw new MemoryRefused(
            error.reason,
            `${error.message} (the first ${i} of ${requests.length} memories were stored)`,
          );
        });
      ids.push(id);
    }
    await this.#client.settled();
    return this.#read(ids).map(toItem);
  }

  /**
   * Throws unless a model may be called now. Returns the memories that it should see: the related
   * ones and the newest.
   */
  async prepareExtraction(text: string, limit: number): Promise<Known[]> {
    const { name, address } = this.#client.identity;
    if (name.startsWith('fleet-')) {
      throw new MemoryRefused(
        'denied',
        `a model call outside a handler would escape the budget of the fleet's memory ${name}: use learnFacts in a handler or the option "memory" of chatAgent, or add the text without a model`,
      );
    }
    const [realm, id] = address.slice('host:'.length).split('/');
    const halt = describeHalt(this.#opened.home, [
      `host/${id}`,
      `host/${realm}/${id}`,
      `host/${realm}/${name}`,
    ]);
    if (halt !== null) {
      throw new MemoryRefused('unavailable', `the model was not called, because ${halt}`);
    }
    // A new value of a fact often shares no word with the old one.
    const results = await Promise.all([
      this.#recall({ text, limit }),
      this.#recall({ limit: PAGE_SIZE }),
    ]);
    const ids = new Set(results.flatMap(({ found }) => found.map((one) => one.id)));
    return this.#read([...ids]).map((record) => {
      const { subject, relation, object, scope } = record;
      return {
        id: record.id,
        text: record.text,
        subject,
        relation,
        object,
        isInOtherScope: scope.includes('/agent/'),
      };
    });
  }

  /** Erases facts together with the earlier ones that they have ended. */
  async forget(ids: readonly string[]): Promise<null> {
    const { memories } = await this.list({ all: true, limit: Infinity });
    const own = this.#read(memories.map(({ id }) => id));
    for (const id of withHistory(ids, own)) if (this.#read([id]).length > 0) await this.delete(id);
    return null;
  }

  async search(
    text: string,
    { filter, limit }: SearchMemoryOptions,
  ): Promise<{ memories: MemoryItem[]; gaps: string[] }> {
    const { found, gaps } = await this.#recall({
      text,
      ...(filter && { filter }),
      ...(limit !== undefined && { limit }),
    });
    return { memories: this.#read(found.map(({ id }) => id)).map(toItem), gaps };
  }

  async get(id: string): Promise<MemoryItem | null> {
    const record = await this.#find(id);
    return record && toItem(record);
  }

  async list(options: ListMemoryOptions): Promise<{ memories: MemoryItem[]; next: string | null }> {
    const { filter = {}, limit = PAGE_SIZE, cursor = null, all = false } = options;
    const question = {
      ask: 'positions',
      scopes: await this.#readableScopes(),
      before: cursor,
    } as const;
    const positions = (await this.#opened.ask(question)).toSorted().toReversed();
    const now = Date.now();
    const memories: MemoryItem[] = [];
    let last: string | null = null;
    for (const [i, position] of positions.entries()) {
      if (i % READS_PER_TURN === READS_PER_TURN - 1) await nextTurn();
      const [record] = this.#read([position.slice(position.indexOf(' ') + 1)]);
      if (record === undefined || !memoryMetadata.matches(filter, record.metadata)) continue;
      if (!all && (record.archived || (record.validTo ?? Infinity) < now)) continue;
      if (memories.length === limit) return { memories, next: last };
      memories.push(toItem(record));
      last = position;
    }
    return { memories, next: null };
  }

  async update(id: string, change: memory.Revision, idempotencyKey: string): Promise<MemoryItem> {
    const { object, text } = await this.#require(id);
    // An extracted fact has its value beside its text. The old value must not stay, because
    // searches would still find it.
    const value =
      change.object === undefined && object !== null && change.text !== text
        ? change.text
        : undefined;
    const revision =
      value === undefined
        ? change
        : { ...change, object: value.slice(0, VALUE_CHARS_MAX).toWellFormed() };
    await this.#client.revise(id, revision, { ...this.#caller, idempotencyKey });
    await this.#client.settled();
    return toItem(this.#read([id])[0] ?? throwNotFound(id));
  }

  /** Needs no right to read, and also erases a memory that was withdrawn. */
  async delete(id: string): Promise<null> {
    if (!memory.EraseIntent.check({ id })) throwNotFound(id);
    await this.#client.change(id, null, this.#caller);
    return null;
  }

  async deleteAll(): Promise<{ deleted: number }> {
    const { erased, kept } = await this.#client.forgetUser(this.#caller.user);
    if (kept.length === 0) return { deleted: erased.length };
    const reasons = kept.map(({ id, message }) => `${id} (${message})`).join(', ');
    throw new MemoryRefused(
      'denied',
      `${erased.length} memories were erased, but these were kept: ${reasons}`,
    );
  }

  async history(id: string): Promise<MemoryChange[]> {
    const { text, metadata = {}, validTo } = await this.#require(id);
    const versions = await this.#opened.ask({ ask: 'versions', id });
    const changes = versions.map((one, i): MemoryChange => ({
      event: i === 0 ? 'added' : 'updated',
      ...one,
      at: iso(one.at),
    }));
    return validTo === null || validTo >= Date.now()
      ? changes
      : [...changes, { event: 'ended', at: iso(validTo), text, metadata }];
  }

  /**
   * Returns the user's scopes that the agent may read. Throws if a policy forbids a recall in one
   * of them. In a cluster, it first fetches what other nodes have written.
   */
  async #readableScopes(): Promise<string[]> {
    const { agent, user } = this.#caller;
    await this.#client.recall({ scopes: ['instance'], types: [] }, this.#caller);
    const scopes = [
      ...(await this.#opened.ask({ ask: 'user-scopes', agent, user: userKey(user) })),
    ];
    if (scopes.length > 1) await this.#client.recall({ scopes, types: [] }, this.#caller);
    return scopes;
  }

  async #recall(request: memory.RecallRequest): Promise<memory.Recalled> {
    const recalled = await this.#client.recall(
      { ...request, scopes: await this.#readableScopes() },
      this.#caller,
    );
    const failure = memoryGaps.findFailedSearch(recalled);
    if (failure !== undefined) throw new MemoryRefused('unavailable', failure);
    return recalled;
  }

  async #find(id: string): Promise<memory.EngramRecord | null> {
    const scopes = await this.#readableScopes();
    return this.#read([id]).find(({ scope }) => scopes.includes(scope)) ?? null;
  }

  async #require(id: string): Promise<memory.EngramRecord> {
    return (await this.#find(id)) ?? throwNotFound(id);
  }

  #read(ids: readonly string[]): memory.EngramRecord[] {
    return ids.flatMap((id) => this.#client.get(id, { user: this.#caller.user }) ?? []);
  }
}

function toItem({
  id,
  text,
  metadata = {},
  at,
  changed,
  validTo,
  archived,
}: memory.EngramRecord): MemoryItem {
  const item = { id, text, metadata, createdAt: iso(at), updatedAt: iso(changed) };
  return {
    ...item,
    ...(validTo !== null && { validTo: iso(validTo) }),
    ...(archived && { archived }),
  };
}

function iso(ms: number): string {
  return new Date(Math.min(ms, DATE_MS_MAX)).toISOString();
}

function throwNotFound(id: string): never {
  throw new MemoryRefused(
    'not-found',
    `this user has no memory ${JSON.stringify(id.slice(0, 64))}`,
  );
}
