/** Answers a `ThreadQuery` from the records of one flow. */
import { recordValue } from '../../../../core/ports/tables.ts';
import { userHash } from '../../../../core/protocol/user-key.ts';
import {
  CHUNK_TABLE,
  FLOW_ACTOR,
  hashStateOwner,
  STATE_TABLE,
  statePrefix,
  THREAD_INDEX_TABLE,
  USER_TABLE,
  VIEW_TABLE,
  writersPrefix,
  type StreamEntry,
} from '../core/index.ts';
import { threadOwner, threadPrefix, userThreadsPrefix } from '../core/threads.ts';
import { readParts } from '../client/message-parts.ts';
import { loadPayload } from './payloads.ts';
import { type FlowPort, readAll } from '../port.ts';
import { readState } from './state-text.ts';
import type {
  ListedThread,
  Thread,
  ThreadEntry,
  ThreadMessage,
  ThreadQueries,
  ThreadQuery,
} from './thread-queries.ts';
import { dispatchRequest } from '../../../../platform/ask.ts';
import { UnindexedThreads } from '../../../../migrations/features/fleet/engine/unindexed-threads.ts';

const PAGE = 64;

export class ThreadReader {
  readonly #port: FlowPort;
  readonly #unindexed: UnindexedThreads;

  constructor(port: FlowPort) {
    this.#port = port;
    this.#unindexed = new UnindexedThreads(port);
  }

  answer(query: ThreadQuery): Promise<unknown> {
    return dispatchRequest<ThreadQueries, keyof ThreadQueries>(query.read, query, {
      list: ({ agent, user }) => this.#list(agent, user),
      thread: (fields) => this.#thread(fields),
      stream: ({ agent, id }) => this.#stream(agent, id),
    });
  }

  async #stream(agent: string, id: string): Promise<StreamEntry[]> {
    const batches = await readAll(this.#port, CHUNK_TABLE, `${agent}/${id}/`);
    const texts = await Promise.all(
      batches.map(({ value }) => loadPayload(this.#port.blobs, value, 'a chunk')),
    );
    return texts.flatMap((text) => JSON.parse(text as string) as StreamEntry[]);
  }

  async #list(agent: string, user: string): Promise<ListedThread[]> {
    const port = this.#port;
    const prefix = userThreadsPrefix(agent, user);
    const threads = new Map<string, ListedThread>();
    for (let after = prefix; ;) {
      const [newest] = await port.read(FLOW_ACTOR, {
        table: THREAD_INDEX_TABLE,
        prefix,
        after,
        limit: 1,
      });
      if (newest === undefined) break;
      const owner = newest.key.slice(prefix.length).split('/')[0]!;
      const { name, at } = recordValue(THREAD_INDEX_TABLE, newest.value);
      threads.set(owner, { name, at });
      after = `${prefix}${owner}/~`;
    }
    return [...threads.values(), ...(await this.#unindexed.list(agent, user, threads))];
  }

  async #thread(query: Parameters<ThreadQueries['thread']>[0]): Promise<Thread> {
    const { agent, key, user, hasAllEntries, isBrief, isLatest } = query;
    const port = this.#port;
    const owner = threadOwner(agent, key);
    const ownerHash = hashStateOwner(owner);
    const ownLink = writersPrefix(ownerHash) + userHash(user);
    const [writers, links, index] = await Promise.all([
      port.read(FLOW_ACTOR, { table: USER_TABLE, prefix: writersPrefix(ownerHash), limit: 2 }),
      port.read(FLOW_ACTOR, { table: USER_TABLE, keys: [ownLink] }),
      readAll(port, THREAD_INDEX_TABLE, threadPrefix(ownerHash)),
    ]);
    const isShared = writers.some((writer) => writer.key !== ownLink);
    const all = links.length === 0 ? [] : await this.#entries(owner);
    const entries = hasAllEntries === true ? all : all.filter(({ isKept }) => isKept !== true);
    const indexed = new Map(
      index.map((record) => [record.key.split('/').at(-2)!, record.value.at]),
    );
    const candidates = await this.#unindexed.candidates(key, all);
    const places = [...[...candidates].filter(([id]) => !indexed.has(id)), ...indexed].toSorted(
      (a, b) => a[1] - b[1],
    );
    const describe = async ([id, at]: readonly [string, number]): Promise<ThreadMessage[]> => {
      const part = (await readParts(port, id, user)).find((found) => found.agent === agent);
      if (part === undefined) return [];
      const { state, attributes = {} } = part;
      if (!indexed.has(id) && !this.#unindexed.isTurn(id, attributes, all)) return [];
      if (state === 'waiting' && part.batches === undefined) {
        return [{ id, at, state, attributes, isHeld: true }];
      }
      const isUnwritten = part.error !== undefined && part.batches === undefined;
      return [
        { id, at, state, attributes, ...(isUnwritten && (await this.#unwrittenData(agent, id))) },
      ];
    };
    const messages: ThreadMessage[] = [];
    const wanted = isBrief === true || isLatest === true ? 1 : Infinity;
    const step = Math.min(wanted, PAGE);
    if (isLatest === true) places.reverse();
    for (let from = 0; from < places.length && messages.length < wanted; from += step) {
      messages.push(...(await Promise.all(places.slice(from, from + step).map(describe))).flat());
    }
    const viewed = new Set(messages.map(({ id }) => id));
    const own: string[] = [];
    for (const entry of entries) {
      if (!isShared || viewed.has(entry.id) || (await this.#unindexed.isOwn(entry, user))) {
        own.push(entry.id);
      }
    }
    const users = [...new Set(index.map(({ value }) => value.user))].slice(0, 2);
    return { messages, entries, own, isShared, users };
  }

  async #unwrittenData(agent: string, id: string): Promise<Pick<ThreadMessage, 'data'>> {
    const [record] = await this.#port.read(FLOW_ACTOR, {
      table: VIEW_TABLE,
      keys: [`${id}/${agent}`],
    });
    const view = record && recordValue(VIEW_TABLE, record.value);
    if (typeof view !== 'object' || view.data === undefined) return {};
    return { data: await loadPayload(this.#port.blobs, view.data, 'a message') };
  }

  async #entries(owner: string): Promise<ThreadEntry[]> {
    const parts = (await readAll(this.#port, STATE_TABLE, statePrefix(owner))).map(
      ({ value }) => value,
    );
    return JSON.parse(
      (await readState(this.#port.blobs, parts, 'a chat')).text ?? '[]',
    ) as ThreadEntry[];
  }
}
