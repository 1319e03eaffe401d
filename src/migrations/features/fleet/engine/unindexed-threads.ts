/**
 * Skein 0.4.0 did not index threads. Their messages are found by the attribute `chat` and by the
 * ids in the state, and a user's threads by the user index. They cannot be indexed at open, because
 * a turn may have no view, and a view has no ordering key.
 */
import { userHash } from '../../../../core/protocol/user-key.ts';
import {
  ATTRIBUTE_TABLE,
  attributePrefix,
  FLOW_ACTOR,
  hashStateOwner,
  STATE_TABLE,
  statePrefix,
  USER_TABLE,
  userPrefix,
} from '../../../../features/fleet/engine/core/index.ts';
import { type FlowPort, readAll } from '../../../../features/fleet/engine/port.ts';
import type {
  ListedThread,
  ThreadEntry,
} from '../../../../features/fleet/engine/storage/thread-queries.ts';
import { isIndexedUnder } from './unscoped-messages.ts';

const PAGE = 64;
const TIME_MAX = 2 ** 48;

export class UnindexedThreads {
  readonly #port: FlowPort;
  /**
   * By agent and by the hash of their owner, the keys of the states. Later states are indexed, so
   * one scan is enough.
   */
  readonly #stateKeys = new Map<string, ReadonlyMap<string, string>>();

  constructor(port: FlowPort) {
    this.#port = port;
  }

  /** The user's threads, apart from those that are `indexed` by the hash of their owner. */
  async list(
    agent: string,
    user: string,
    indexed: ReadonlyMap<string, unknown>,
  ): Promise<ListedThread[]> {
    const threads: ListedThread[] = [];
    for (const link of await readAll(
      this.#port,
      USER_TABLE,
      `${userPrefix(userHash(user))}state/`,
    )) {
      const owner = link.key.split('/').at(-1)!;
      const name = indexed.has(owner) ? undefined : (await this.#scanStateKeys(agent)).get(owner);
      if (name !== undefined) {
        threads.push({ name, at: (await this.#byAttribute(name))[0]?.[1] ?? 0 });
      }
    }
    return threads;
  }

  /**
   * The ids and times of the messages that may be turns of a thread. The time is 0 if only the
   * state has the turn.
   */
  async candidates(key: string, entries: readonly ThreadEntry[]): Promise<Map<string, number>> {
    const inState = entries
      .filter(({ isKept }) => isKept !== true)
      .map(({ id }) => [id, 0] as const);
    return new Map([...inState, ...(await this.#byAttribute(key))]);
  }

  /**
   * Whether a candidate is a turn. An application may use the attribute `chat` too, but only a page
   * sets `digest`.
   */
  isTurn(id: string, attributes: object, entries: readonly ThreadEntry[]): boolean {
    return 'digest' in attributes || entries.some((entry) => entry.id === id);
  }

  /** Whether an entry of a shared state that has no view is the user's. */
  async isOwn({ id, isKept }: ThreadEntry, user: string): Promise<boolean> {
    return isKept !== true && isIndexedUnder(this.#port, id, user);
  }

  async #scanStateKeys(agent: string): Promise<ReadonlyMap<string, string>> {
    if (this.#stateKeys.has(agent)) return this.#stateKeys.get(agent)!;
    const keys = new Map<string, string>();
    const prefix = `${agent}/"`;
    for (let after = prefix; ;) {
      const page = await this.#port.read(FLOW_ACTOR, {
        table: STATE_TABLE,
        prefix,
        after,
        limit: PAGE,
      });
      if (page.length === 0) break;
      for (const owner of new Set(page.map(({ key }) => key.slice(0, key.lastIndexOf('\n'))))) {
        keys.set(hashStateOwner(owner), JSON.parse(owner.slice(agent.length + 1)) as string);
        after = `${statePrefix(owner)}~`;
      }
    }
    this.#stateKeys.set(agent, keys);
    return keys;
  }

  /** The ids and times of the messages that a page has sent, newest first. */
  async #byAttribute(key: string): Promise<(readonly [id: string, at: number])[]> {
    return (await readAll(this.#port, ATTRIBUTE_TABLE, attributePrefix('chat', key))).map(
      (record) => {
        const [, time, id] = record.key.split('/');
        return [id!, TIME_MAX - Number.parseInt(time!, 16)];
      },
    );
  }
}
