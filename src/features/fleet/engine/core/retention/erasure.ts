/**
 * The flow actor's part in erasing an end user. The eraser, which runs outside the actor, finds the
 * records. The actor removes them, together with its copies in memory.
 *
 * A state is what an agent stores for one ordering key. Its `owner` is `<agent>/<lane>`, where the
 * lane is the ordering key as JSON, or `#` and a hash if that is long. The user index
 * (`USER_TABLE`) lists each state's writers: the users whose messages have written it.
 */
import type { Context, RecordsInput } from '../../../../../core/ports/index.ts';
import { userHash, userKey } from '../../../../../core/protocol/user-key.ts';
import { BREAKER_TABLE, type BreakerStatus } from '../limits/breaker.ts';
import type { ErasureRequest } from './erasure-request.ts';
import { erasureNotice } from '../entities.ts';
import { ITEM_TABLE } from '../items.ts';
import { COLD_RETAINED_TABLE, RETAINED_TABLE } from './retained.ts';
import { USER_SPENDING_TABLE } from '../limits/spending.ts';
import { PARTS_MAX, STATE_TABLE, STATE_USE_TABLE, stateKey, stateOwner } from '../state.ts';
import { hashStateOwner, USER_TABLE, writersPrefix } from './user-index.ts';
import { SIGNAL_TABLE } from '../handlers/waits.ts';
import type { Workload } from '../workload.ts';
import type { ColdEffects } from '../tables.ts';

export const ERASURE_READ = '#erasure ';

/** Whether the ordering key of a state is the id of this user. `user` is the hash of that id. */
export function isKeyedByUser(owner: string, user: string): boolean {
  const lane = owner.slice(owner.indexOf('/') + 1);
  return userHash(userKey(lane.startsWith('"') ? (JSON.parse(lane) as string) : lane)) === user;
}

export class Erasure {
  readonly #work: Workload;
  readonly #breakers: Map<string, BreakerStatus>;
  /**
   * The states whose list of writers is being read, by the key of that read. The key is journaled,
   * so it must not name the state.
   */
  readonly #states = new Map<
    string,
    { readonly owner: string; readonly user: string; readonly version: number | undefined }
  >();
  #reads = 0;

  constructor(work: Workload, breakers: Map<string, BreakerStatus>) {
    this.#work = work;
    this.#breakers = breakers;
  }

  /**
   * Applies a request of the eraser. It removes `records`, and starts checking which of `states`
   * can be deleted. `mark` is a record of the erasure's progress, and `entry` is written to the
   * ledger.
   */
  handle(
    { user, records = [], states = [], entityVersions, mark, entry }: ErasureRequest,
    context: Context,
    out: ColdEffects,
  ): void {
    for (const [table, key] of records) this.#remove(table, key, context, out);
    for (const owner of states) {
      const key = ERASURE_READ + (this.#reads += 1);
      this.#states.set(key, { owner, user, version: entityVersions?.[owner] });
      out.read(key, { table: USER_TABLE, prefix: writersPrefix(hashStateOwner(owner)), limit: 2 });
    }
    if (mark !== undefined) out.put(USER_TABLE, mark, true);
    if (entry !== undefined) out.audit(entry);
  }

  /**
   * Receives the writers of a state, and deletes the state if it belongs to the user alone. The
   * read reflects every write so far, so no other user's message can come between the check and the
   * deletion.
   */
  read({ key, records }: RecordsInput, context: Context, out: ColdEffects): void {
    const { owner, user, version } = this.#states.get(key)!;
    this.#states.delete(key);
    const isOwn =
      isKeyedByUser(owner, user) || records.every((writer) => writer.key.endsWith(user));
    if (!isOwn || this.#isInUse(owner)) return;
    for (let index = 0; index < PARTS_MAX; index++) {
      out.put(STATE_TABLE, stateKey(owner, index), null);
    }
    if (this.#work.options.idleStateMs !== undefined) {
      out.put(STATE_USE_TABLE, hashStateOwner(owner), null);
    }
    if (version === undefined) return;
    const { agent, message } = erasureNotice(
      owner,
      version,
      this.#work.options.address,
      this.#work.newInputId(context),
      context.now,
    );
    if (this.#work.offers(agent, message.type)) {
      this.#work.enqueueNew(agent, message, context.now, out);
    }
  }

  /**
   * Removes one record through the component that holds it in memory. An unfinished message (item)
   * is cancelled. A circuit breaker's record stays, and only its error text, which may quote the
   * user, is replaced.
   */
  #remove(table: string, key: string, context: Context, out: ColdEffects): void {
    const { items, cancellation, recovery, waits } = this.#work;
    const item = items.get(key);
    const breaker = this.#breakers.get(key);
    if (table === ITEM_TABLE) {
      cancellation.cancel(item === undefined ? [] : [item], context, out);
    } else if (table === RETAINED_TABLE) {
      recovery.discard(key, context.now, out);
    }
    // This only moves the record to `RETAINED_TABLE`, where the eraser finds it next.
    else if (table === COLD_RETAINED_TABLE) {
      this.#work.coldRetained.requestRecall(key, out);
    } else if (table === SIGNAL_TABLE) {
      waits.erase(key, out);
    } else if (table === USER_SPENDING_TABLE) {
      this.#work.spending.remove(table, key, out);
    } else if (table !== BREAKER_TABLE) {
      out.put(table, key, null);
    } else if (breaker !== undefined) {
      const status = { ...breaker, error: 'the error was erased with its user' };
      this.#breakers.set(key, status);
      out.put(table, key, status);
    }
  }

  /**
   * Whether the agent's queue (in `lines`) has an unfinished message with this state's ordering
   * key.
   */
  #isInUse(owner: string): boolean {
    const agent = owner.slice(0, owner.indexOf('/'));
    const queue = this.#work.lines.get(agent);
    const lane = owner.slice(agent.length + 1);
    if (!lane.startsWith('#')) return queue?.first(lane) !== undefined;
    return queue?.lanes().some((one) => stateOwner(agent, one).owner === owner) === true;
  }
}
