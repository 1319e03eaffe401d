/**
 * The flow actor's part in a fleet's retention: it deletes old outputs, idle states, and the
 * entries of the user index that lead to no data. The fleet finds the candidates outside the actor.
 * Before it deletes one, the actor reads its record again. That read reflects every write so far,
 * so no message can come between the check and the deletion.
 *
 * - A *lane* is an ordering key, or the id of a message that has none. A state's *owner* is
 *   `<agent>/<lane>`.
 * - A *view* is what callers can see of a message: its attributes, status and stream.
 * - A *thread* is a chat's state under one ordering key, with the views of its messages (*turns*).
 *   They expire together.
 * - The *outline* is the stored description of the flow, which the actor rewrites at each start.
 */
import type { Json, Millis } from '../../../../../core/kernel/index.ts';
import type { RecordsInput, StoredRecord } from '../../../../../core/ports/index.ts';
import { recordValue } from '../../../../../core/ports/tables.ts';
import { hashedOwner } from '../../../../../migrations/features/fleet/engine/core/unhashed-states.ts';
import type { ExpiryRequest } from './expiry-request.ts';
import type { Item } from '../items.ts';
import { isSystemAgent } from '../plan.ts';
import { STATE_TABLE, STATE_USE_TABLE, stateKey, stateOwner, type States } from '../state.ts';
import { hashStateOwner, USER_TABLE } from './user-index.ts';
import type { Workload } from '../workload.ts';
import { hasThreads } from '../threads.ts';
import { VIEW_TABLE } from '../reports/views.ts';
import type { ColdEffects } from '../tables.ts';

export const EXPIRE_READ = '#expire ';
const VIEWS_READ = `${EXPIRE_READ}views `;
const VIEWS_PER_READ = 500;
/** The key in the user index whose value is the time at which its last search ended. */
export const SWEPT_KEY = 'swept';
/**
 * The key in the user index of the *marks*: pairs of a time and the last output's number then,
 * which tell an output's age.
 */
export const OUTPUT_MARKS_KEY = 'output-marks';
/**
 * The value of an entry of the user index at each stage. It is deleted after two searches in a row
 * have found no data for it.
 */
const INDEX_VALUE = { used: true, unused: false, deleted: null } as const;

/**
 * Whether a state can expire. Skein's own agents and those with `order: 'all'` have few states, and
 * keep them.
 */
export function isExpirable(owner: string): boolean {
  const agent = owner.slice(0, owner.indexOf('/'));
  return !isSystemAgent(agent) && owner !== `${agent}/all`;
}

/** The key of a state in `STATE_USE_TABLE`. */
export function stateUseKey(owner: string): string {
  return hashStateOwner(hashedOwner(owner));
}

export class Expiry {
  readonly #work: Workload;
  readonly #states: States;
  readonly #idleMs: number | undefined;
  /** The requests whose records are being read, by the key of that read. */
  readonly #requests = new Map<string, ExpiryRequest>();
  #reads = 0;
  /**
   * Since when the uses of states have been recorded without a break. No state counts as idle from
   * before that time.
   */
  #since: Millis = Infinity;

  constructor(work: Workload, states: States) {
    this.#work = work;
    this.#states = states;
    this.#idleMs = work.options.idleStateMs;
    if (this.#idleMs !== undefined) {
      work.onRemoved = (item, now, out) => this.#recordUse(item, now, out);
    }
  }

  /**
   * Takes the stored outline, and returns the fields to add to the new one. A process that records
   * no uses writes the outline without them.
   */
  load(outline: Json | undefined, now: Millis): { readonly idleSince?: Millis } {
    if (this.#idleMs === undefined) return {};
    this.#since = (outline as { readonly idleSince?: Millis } | undefined)?.idleSince ?? now;
    return { idleSince: this.#since };
  }

  handle(request: ExpiryRequest, now: Millis, out: ColdEffects): void {
    const { idleStates = [], uses = [], index, isSwept, outputs, spending } = request;
    for (const old of spending?.keys ?? []) this.#work.spending.remove(spending!.table, old, out);
    if (outputs !== undefined) {
      if (outputs.marks !== undefined) out.put(USER_TABLE, OUTPUT_MARKS_KEY, outputs.marks);
      this.#work.archive.expireOutputs(outputs.through, now, out);
    }
    if (isSwept) out.put(USER_TABLE, SWEPT_KEY, now);
    const keys = index?.keys ?? [...uses, ...idleStates.map(([owner]) => stateUseKey(owner))];
    if (keys.length === 0) return;
    const key = EXPIRE_READ + (this.#reads += 1);
    this.#requests.set(key, request);
    out.read(key, {
      table: index === undefined ? STATE_USE_TABLE : USER_TABLE,
      keys: [...new Set(keys)],
    });
  }

  read({ key, records }: RecordsInput, now: Millis, out: ColdEffects): void {
    if (key.startsWith(VIEWS_READ)) return this.dropViews(records, now, out);
    const { index, idleStates = [], views = [] } = this.#requests.get(key)!;
    this.#requests.delete(key);
    if (index === undefined) return this.#deleteIdle(idleStates, views, records, now, out);
    for (const { key: entry, value } of records) {
      if (index.become !== 'deleted') out.put(USER_TABLE, entry, INDEX_VALUE[index.become]);
      else if (value === INDEX_VALUE.unused) out.put(USER_TABLE, entry, INDEX_VALUE.deleted);
    }
  }

  /**
   * Deletes the states that are still idle. A request with `threadViews` has exactly one state,
   * that of their thread.
   */
  #deleteIdle(
    states: NonNullable<ExpiryRequest['idleStates']>,
    threadViews: readonly string[],
    uses: readonly StoredRecord[],
    now: Millis,
    out: ColdEffects,
  ): void {
    const idleMs = this.#idleMs;
    if (idleMs === undefined || this.#since + idleMs > now) return;
    const inUse = new Set<string>();
    for (const { key, value } of uses) {
      if (recordValue(STATE_USE_TABLE, value) + idleMs > now) inUse.add(key);
      else out.put(STATE_USE_TABLE, key, null);
    }
    if (states.length === 0) return;
    const withWork = new Set(
      Array.from(
        this.#work.items.all(),
        (item) => stateOwner(item.record.agent, this.#work.laneFor(item)).owner,
      ),
    );
    const idle = states.filter(
      ([owner]) =>
        isExpirable(owner) && !withWork.has(hashedOwner(owner)) && !inUse.has(stateUseKey(owner)),
    );
    for (const [owner, parts] of idle) {
      for (let part = 0; part < parts; part++) out.put(STATE_TABLE, stateKey(owner, part), null);
    }
    // After a crash, the next search finds the views of a thread that has no state.
    for (let from = 0; idle.length > 0 && from < threadViews.length; from += VIEWS_PER_READ) {
      out.read(VIEWS_READ + (this.#reads += 1), {
        table: VIEW_TABLE,
        keys: threadViews.slice(from, from + VIEWS_PER_READ),
      });
    }
    // The entry names each state by a hash, because an ordering key may be personal data.
    const owners = idle.map(([owner]) => owner);
    for (const agent of new Set(owners.map((owner) => owner.slice(0, owner.indexOf('/'))))) {
      const expired = owners
        .filter((owner) => owner.startsWith(`${agent}/`))
        .map((owner) => stateUseKey(owner));
      out.audit({ kind: 'decision', body: { agent, expired, idle_ms: idleMs } });
    }
  }

  dropViews(records: readonly StoredRecord[], now: Millis, out: ColdEffects): void {
    for (const { key, value } of records) {
      const view = recordValue(VIEW_TABLE, value);
      if (typeof view === 'string') continue;
      this.#work.archive.dropView(
        { ...view, item: key.split('/').toReversed().join('/') },
        now,
        out,
      );
    }
  }

  #recordUse(item: Item, now: Millis, out: ColdEffects): void {
    const { agent, remote } = item.record;
    const lane = this.#work.laneFor(item);
    const isStateful = this.#states.isUsedBy(agent) || hasThreads(this.#work.queueFor(item).agent);
    if (remote === undefined && lane !== item.id && isStateful && isExpirable(`${agent}/${lane}`)) {
      out.put(STATE_USE_TABLE, stateUseKey(`${agent}/${lane}`), now);
    }
  }
}
