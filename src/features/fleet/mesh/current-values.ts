/**
 * The current values of a mesh: the actions that were started with `keep`. A value is stored as a
 * proposal before its action begins, and any node settles it from the action's stored outcome. So a
 * crash can neither lose a value that members have committed, nor keep one that they have refused.
 */
import { randomUUID } from 'node:crypto';
import { type Json, sha256Hex, SkeinError, sortedJson } from '../../../core/kernel/index.ts';
import type { ActRequest, CurrentValueInfo, MemberScope, OperationRecords } from './core/index.ts';
import { AGENT_LABEL } from './members/member-info.ts';
import { pickScope } from './requests.ts';

/** At most one page of an embedded store. */
export const VALUES_MAX = 1_000;
/** How long a proposal outlives its action's time limit if nothing is decided. */
const PROPOSAL_GRACE_MS = 3_600_000;

export interface KeptAction extends MemberScope {
  readonly id: string;
  readonly type: string;
  readonly payload: Json;
  readonly timeoutMs?: number | undefined;
  /** The greatest `since` of the earlier values. It keeps their order if a clock is set back. */
  readonly after: number;
  readonly expiresAt: number;
}

export interface CurrentValue extends KeptAction {
  readonly key: string;
  /** The target time of its action, which orders the values. */
  readonly since: number;
  readonly names: ReadonlySet<string> | undefined;
}

export interface ValueStore {
  /** `since` is null for a proposal. */
  list(): Promise<readonly { readonly key: string; readonly since: number | null }[]>;
  read(key: string): Promise<KeptAction | null>;
  add(key: string, action: KeptAction): Promise<void>;
  /** Does nothing if the key was removed. */
  settle(key: string, since: number): Promise<void>;
  remove(key: string): Promise<void>;
}

interface ValueSource {
  /** Null if nothing was ever stored. */
  store(): Promise<ValueStore | null>;
  records(id: string): Promise<OperationRecords>;
  /** Whether the action will get no result unless its caller repeats it. */
  isAbandoned(id: string): boolean;
  now(): number;
}

export class CurrentValues {
  /** By contract type, the newest first. */
  byType: ReadonlyMap<string, readonly CurrentValue[]> = new Map();
  /** The contract types of which members are committing a new value. */
  changing: ReadonlySet<string> = new Set();
  hasProposals = false;
  readonly #source: ValueSource;
  #actions = new Map<string, KeptAction>();
  #queue: Promise<unknown> = Promise.resolve();

  constructor(source: ValueSource) {
    this.#source = source;
  }

  /** The newest value of the contract that selects the member. */
  find(
    type: string,
    { name, labels }: { name: string; labels: Readonly<Record<string, string>> },
  ): CurrentValue | undefined {
    const isNamed = ({ names }: CurrentValue): boolean =>
      names === undefined || names.has(name) || names.has(labels[AGENT_LABEL] ?? name);
    return this.byType
      .get(type)
      ?.find((value) => isNamed(value) && hasLabels(labels, value.labels));
  }

  describe(): CurrentValueInfo[] {
    const values = [...this.byType.values()].flat();
    return structuredClone(
      values.map((value) => ({
        id: value.id,
        type: value.type,
        since: value.since,
        ...pickScope(value),
      })),
    );
  }

  /** Reads the store, and settles the proposals whose actions have ended. */
  refresh(): Promise<void> {
    return this.#withFreshValues(async () => {});
  }

  /** Call it before the action begins, once the store exists. */
  propose(
    { id, action: type, payload, at, timeoutMs }: ActRequest,
    scope: MemberScope,
  ): Promise<void> {
    return this.#withFreshValues(async (store) => {
      const earlier = this.byType.get(type) ?? [];
      const replacing = { ...scope, names: scope.members && new Set(scope.members) };
      // Half of the room is reserved for the proposals that replace a value.
      const limit = earlier.some((value) => covers(replacing, value)) ? VALUES_MAX : VALUES_MAX / 2;
      if (this.#actions.size >= limit) {
        throw new SkeinError(
          'conflict',
          `act: the mesh already keeps ${limit} values: remove some with skein mesh clear`,
        );
      }
      const expiresAt =
        Math.max(at ?? 0, this.#source.now()) + (timeoutMs ?? 0) + PROPOSAL_GRACE_MS;
      await store.add(randomUUID(), {
        id,
        type,
        payload,
        ...scope,
        timeoutMs,
        after: earlier[0]?.since ?? 0,
        expiresAt,
      });
      this.hasProposals = true;
    });
  }

  /**
   * Deletes the values of a contract, each after `record` has resolved for it. Resolves with their
   * actions' ids.
   */
  async clear(type: string, record: (value: CurrentValue) => Promise<void>): Promise<string[]> {
    const ids: string[] = [];
    await this.#withFreshValues(async (store) => {
      // The oldest goes first, so that it never takes the place of a newer one.
      for (const value of this.byType.get(type)?.toReversed() ?? []) {
        await record(value);
        await store.remove(value.key);
        ids.push(value.id);
      }
    });
    return ids;
  }

  #withFreshValues(work: (store: ValueStore) => Promise<void>): Promise<void> {
    const done = this.#queue.then(async () => {
      const store = await this.#source.store();
      if (store === null) return undefined;
      await this.#load(store);
      return work(store);
    });
    this.#queue = done.catch(() => {});
    return done;
  }

  async #load(store: ValueStore): Promise<void> {
    const actions = new Map<string, KeptAction>();
    const settled: CurrentValue[] = [];
    const changing = new Set<string>();
    for (const { key, since } of await store.list()) {
      const action = this.#actions.get(key) ?? (await store.read(key));
      if (action === null) continue;
      const state = since ?? (await this.#judge(action));
      if (state === 'refused') await store.remove(key);
      else actions.set(key, action);
      if (state === 'committing') changing.add(action.type);
      if (typeof state !== 'number') continue;
      if (since === null) await store.settle(key, state);
      settled.push({
        ...action,
        key,
        since: state,
        names: action.members && new Set(action.members),
      });
    }
    this.hasProposals = actions.size > settled.length;
    const byType = new Map<string, CurrentValue[]>();
    for (const value of settled.toSorted((a, b) => b.since - a.since || (a.key < b.key ? -1 : 1))) {
      const newer = byType.get(value.type) ?? [];
      if (newer.some((other) => covers(other, value))) {
        await store.remove(value.key);
        actions.delete(value.key);
      } else {
        byType.set(value.type, [...newer, value]);
      }
    }
    this.#actions = actions;
    this.byType = byType;
    this.changing = changing;
  }

  /** Returns the time since which a proposal is current, or why it is not. */
  async #judge({
    id,
    type,
    payload,
    after,
    expiresAt,
  }: KeptAction): Promise<number | 'undecided' | 'committing' | 'refused'> {
    const isAbandoned = this.#source.isAbandoned(id);
    const { begin, decision, result } = await this.#source.records(id);
    const now = this.#source.now();
    if (decision === undefined) return isAbandoned || now > expiresAt ? 'refused' : 'undecided';
    const isOwn = begin?.keep === true && begin.digest === sha256Hex(sortedJson([type, payload]));
    if (!isOwn || decision.decision === 'abort' || result?.kept === false) return 'refused';
    return result !== undefined || (isAbandoned && now >= decision.at!)
      ? Math.max(decision.at!, after + 1)
      : 'committing';
  }
}

export function hasLabels(labels: MemberScope['labels'], wanted: MemberScope['labels']): boolean {
  return (
    wanted === undefined || Object.entries(wanted).every(([key, value]) => labels?.[key] === value)
  );
}

/** Whether the newer value selects every member that the older one could. */
function covers(
  { names, labels }: Pick<CurrentValue, 'names' | 'labels'>,
  older: CurrentValue,
): boolean {
  return (
    (names === undefined || older.members?.every((name) => names.has(name)) === true) &&
    hasLabels(older.labels, labels)
  );
}
