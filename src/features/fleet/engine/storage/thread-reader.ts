/**
 * Answers a `ThreadQuery` from the records of one flow. Skein 0.4.0 did not index threads: their messages are found by the attribute
 * `chat` and by the ids in the state, and a user's threads by the user index.
 */
import { recordValue } from '../../../../core/ports/tables.ts';
import { userHash } from '../../../../core/protocol/user-key.ts';
import {
  ATTRIBUTE_TABLE,
  attributePrefix,
  CHUNK_TABLE,
  FLOW_ACTOR,
  hashStateOwner,
  STATE_TABLE,
  statePrefix,
  THREAD_INDEX_TABLE,
  USER_TABLE,
  userPrefix,
  writersPrefix,
  type StreamEntry,
} from '../core/index.ts';
import { threadOwner, threadPrefix, userThreadsPrefix } from '../core/threads.ts';
import { isIndexedUnder, readParts } from '../client/message-parts.ts';
import { loadPayload } from './payloads.ts';
import { type FlowPort, readAll } from '../port.ts';
import { readState } from './state-text.ts';
import type { ListedThread, Thread, ThreadEntry, ThreadMessage, ThreadQueries, ThreadQuery } from './thread-queries.ts';
import { dispatchRequest } from '../../../../platform/ask.ts';

const PAGE = 64;
const TIME_MAX = 2 ** 48;

export class ThreadReader {
  readonly #port: FlowPort;
  /** By agent and by the hash of their owner, the keys of the states. Later states are indexed, so one scan is enough. */
  readonly #stateKeys = new Map<string, ReadonlyMap<string, string>>();

  constructor(port: FlowPort) {
    this.#port = port;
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
    const texts = await Promise.all(batches.map(({ value }) => loadPayload(this.#port.blobs, value, 'a chunk')));
    return texts.flatMap((text) => JSON.parse(text as string) as StreamEntry[]);
  }

  async #list(agent: string, user: string): Promise<ListedThread[]> {
    const port = this.#port;
    const prefix = userThreadsPrefix(agent, user);
    const threads = new Map<string, ListedThread>();
    for (let after = prefix; ;) {
      const [newest] = await port.read(FLOW_ACTOR, { table: THREAD_INDEX_TABLE, prefix, after, limit: 1 });
      if (newest === undefined) break;
      const owner = newest.key.slice(prefix.length).split('/')[0]!;
      const { name, at } = recordValue(THREAD_INDEX_TABLE, newest.value);
      threads.set(owner, { name, at });
      after = `${prefix}${owner}/~`;
    }
    for (const link of await readAll(port, USER_TABLE, `${userPrefix(userHash(user))}state/`)) {
      const owner = link.key.split('/').at(-1)!;
      const name = threads.has(owner) ? undefined : (await this.#scanStateKeys(agent)).get(owner);
      if (name !== undefined) threads.set(owner, { name, at: (await this.#byAttribute(name))[0]?.[1] ?? 0 });
    }
    return [...threads.values()];
  }

  async #scanStateKeys(agent: string): Promise<ReadonlyMap<string, string>> {
    if (this.#stateKeys.has(agent)) return this.#stateKeys.get(agent)!;
    const keys = new Map<string, string>();
    const prefix = `${agent}/"`;
    for (let after = prefix; ;) {
      const page = await this.#port.read(FLOW_ACTOR, { table: STATE_TABLE, prefix, after, limit: PAGE });
      if (page.length === 0) break;
      for (const owner of new Set(page.map(({ key }) => key.slice(0, key.lastIndexOf('\n'))))) {
        keys.set(hashStateOwner(owner), JSON.parse(owner.slice(agent.length + 1)) as string);
        after = `${statePrefix(owner)}~`;
      }
    }
    this.#stateKeys.set(agent, keys);
    return keys;
  }

  async #thread({ agent, key, user, hasAllEntries, isBrief }: Parameters<ThreadQueries['thread']>[0]): Promise<Thread> {
    const port = this.#port;
    const owner = threadOwner(agent, key);
    const ownerHash = hashStateOwner(owner);
    const ownLink = writersPrefix(ownerHash) + userHash(user);
    const [writers, links, index, attributed] = await Promise.all([
      port.read(FLOW_ACTOR, { table: USER_TABLE, prefix: writersPrefix(ownerHash), limit: 2 }),
      port.read(FLOW_ACTOR, { table: USER_TABLE, keys: [ownLink] }),
      readAll(port, THREAD_INDEX_TABLE, threadPrefix(ownerHash)),
      this.#byAttribute(key),
    ]);
    const isShared = writers.some((writer) => writer.key !== ownLink);
    const all = links.length === 0 ? [] : await this.#entries(owner);
    const entries = hasAllEntries === true ? all : all.filter(({ isKept }) => isKept !== true);
    const indexed = new Map(index.map((record) => [record.key.split('/').at(-2)!, record.value.at]));
    const older = new Map([...all.flatMap(({ id, isKept }) => (isKept === true ? [] : [[id, 0] as const])), ...attributed]);
    const places = [...[...older].filter(([id]) => !indexed.has(id)), ...indexed].toSorted((a, b) => a[1] - b[1]);
    const describe = async ([id, at]: readonly [string, number]): Promise<ThreadMessage[]> => {
      const part = (await readParts(port, id, user)).find((found) => found.agent === agent);
      if (part === undefined) return [];
      const { state, attributes = {} } = part;
      // An application may use the attribute `chat` too.
      return indexed.has(id) || 'digest' in attributes || all.some((entry) => entry.id === id)
        ? [{ id, at, state, attributes }]
        : [];
    };
    const messages: ThreadMessage[] = [];
    const step = isBrief === true ? 1 : PAGE;
    const wanted = isBrief === true ? 1 : Infinity;
    for (let from = 0; from < places.length && messages.length < wanted; from += step) {
      messages.push(...(await Promise.all(places.slice(from, from + step).map(describe))).flat());
    }
    const viewed = new Set(messages.map(({ id }) => id));
    const own: string[] = [];
    for (const { id, isKept } of entries) {
      if (!isShared || viewed.has(id) || (isKept !== true && (await isIndexedUnder(port, id, user)))) own.push(id);
    }
    return { messages, entries, own, isShared };
  }

  async #entries(owner: string): Promise<ThreadEntry[]> {
    const parts = (await readAll(this.#port, STATE_TABLE, statePrefix(owner))).map(({ value }) => value);
    return JSON.parse((await readState(this.#port.blobs, parts, 'a chat')).text ?? '[]') as ThreadEntry[];
  }

  /** The ids and times of the messages that a page has sent, newest first. */
  async #byAttribute(key: string): Promise<(readonly [id: string, at: number])[]> {
    return (await readAll(this.#port, ATTRIBUTE_TABLE, attributePrefix('chat', key))).map((record) => {
      const [, time, id] = record.key.split('/');
      return [id!, TIME_MAX - Number.parseInt(time!, 16)];
    });
  }
}
