/**
 * Finds and erases what a memory holds about an end user: their own memories, and the common
 * memories that were written for them (see `core/entries/user-links.ts`). A user is identified by
 * the hash of their id.
 */
import type { memory } from '../../../core/contracts/index.ts';
import type { Contract } from '../../../core/protocol/index.ts';
import type { Asker } from '../../../platform/ask.ts';
import { isUserScope } from '../core/sharing/access.ts';
import type { CommonLink } from '../core/entries/user-links.ts';
import type { MemoryQueries } from '../core/index.ts';
import type { Erasure } from '../client/forget.ts';
import { linkCommonMemories } from '../../../migrations/features/memory/users/unlinked-memories.ts';

/** The options of `forgetUser`. */
export interface ForgetUserOptions {
  /**
   * Also erases the common memories that were written for the user, for everyone. By default they
   * are only named.
   */
  readonly common?: boolean;
}

/** The result of `Memory.forgetUser`. */
export interface UserMemoryErasure extends Erasure {
  /** The common memories that were written for the user, and remain. */
  readonly common: readonly string[];
}

/** The part of `Memory` that this file uses. */
interface Client {
  get(id: string): memory.EngramRecord | null;
  govern<T>(contract: Contract<T>, data: T): Promise<memory.MemoryAnswer>;
  forget(ids: readonly string[], reason: string | undefined): Promise<Erasure>;
  settled(): Promise<void>;
  syncStore(): Promise<void>;
  flushStore(): Promise<void>;
}

export class UserMemories {
  readonly #client: Client;
  readonly #ask: Asker<MemoryQueries>;

  constructor(client: Client, ask: Asker<MemoryQueries>) {
    this.#client = client;
    this.#ask = ask;
  }

  /**
   * The user's own memories, followed by the common ones that were written for them. For `learned`,
   * see `link`.
   */
  async read(user: string, learned: readonly string[]): Promise<memory.EngramRecord[]> {
    await this.#catchUp();
    const records = (ids: readonly string[]): memory.EngramRecord[] =>
      ids.flatMap((id) => this.#client.get(id) ?? []);
    // The competing `values` of a common memory may come from other users' messages.
    const ids = new Set([
      ...storedIds(await this.#links(user)),
      ...(await this.#storedCommon(learned)),
    ]);
    const common = records([...ids]).map((one) => Object.assign(one, { values: [] }));
    return [...records(await this.#own(user)), ...common];
  }

  /** See `linkCommonMemories`. */
  async link(user: string, ids: readonly string[]): Promise<void> {
    await this.#catchUp();
    await linkCommonMemories(this.#client, this.#ask, user, ids);
  }

  async forget(
    user: string,
    reason: string | undefined,
    options: ForgetUserOptions,
  ): Promise<UserMemoryErasure> {
    await this.#catchUp();
    const requested = options.common === true ? storedIds(await this.#links(user)) : [];
    const erasure = await this.#client.forget([...(await this.#own(user)), ...requested], reason);
    // A link stays as long as its memory, so that a later erasure names that memory again.
    const links = await this.#links(user);
    const obsolete = links.flatMap(({ link, state }) => (state === 'erased' ? link : []));
    if (obsolete.length > 0) await this.#client.forget(obsolete, reason);
    await this.#client.flushStore();
    const common = storedIds(links);
    const sameText = erasure.sameText.filter(
      (id) => !isUserScope(this.#client.get(id)?.scope ?? '') && !common.includes(id),
    );
    return { ...erasure, missing: [], sameText, common };
  }

  /**
   * Erases those of `ids` that a restore has brought back. Returns the ids whose text is gone, and
   * the memories that remain.
   */
  async forgetAgain(
    ids: readonly string[],
  ): Promise<{ readonly gone: readonly string[]; readonly kept: Erasure['kept'] }> {
    const inState = (state: 'stored' | 'erased'): Promise<readonly string[]> =>
      this.#ask({ ask: 'in-state', ids, state });
    await this.#catchUp();
    const { kept, missing } = await this.#client.forget(
      await inState('stored'),
      'it was erased before a restore',
    );
    await this.#client.flushStore();
    const gone = await inState('erased');
    const isGone = new Set(gone);
    const hidden = missing.filter((id) => !isGone.has(id));
    return {
      gone,
      kept: [
        ...kept,
        ...hidden.map((id) => ({
          id,
          reason: 'refused' as const,
          message: 'this node may not read it',
        })),
      ],
    };
  }

  async #catchUp(): Promise<void> {
    await this.#client.syncStore();
    await this.#client.settled();
  }

  /** The ids of the user's own memories that are not erased, including withdrawn ones. */
  #own(user: string): Promise<readonly string[]> {
    return this.#ask({ ask: 'unerased', user });
  }

  #storedCommon(ids: readonly string[]): Promise<readonly string[]> {
    return this.#ask({ ask: 'stored-common', ids });
  }

  #links(user: string): Promise<readonly CommonLink[]> {
    return this.#ask({ ask: 'common-links', user });
  }
}

function storedIds(links: readonly CommonLink[]): string[] {
  return [...new Set(links.flatMap(({ id, state }) => (state === 'stored' ? id : [])))];
}
