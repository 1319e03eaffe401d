/**
 * A shard's committed copy of the entities, which are sets of named fields that are replicated among all shards. It serves
 * lookups, subscriptions and the health graph. Callers get copies.
 */
import * as fleet from '../../core/contracts/fleet.ts';
import { isPlainObject, type Json, setField } from '../../core/kernel/index.ts';
import type { RecordWrite } from '../../core/ports/index.ts';
import { parseRecordValue } from '../../core/ports/tables.ts';
import type { HealthNode } from './core/index.ts';
import { HEALTH_NODE, rollUpHealth } from './core/health.ts';
import type { Entity, EntityFilter } from './types.ts';

/**
 * The field that stores an entity's scope, the labels by which entities are filtered. As a field, the scope replicates and
 * converges like any other value.
 */
export const SCOPE_FIELD = 'skein:scope';

export type Versions = fleet.EntityRecord['versions'];

/** An update would exceed the number or size of shared entities. Nothing was changed. */
export class SharedStateLimitError extends RangeError {
  /** Always `shared-state-limit`. */
  readonly code: string = 'shared-state-limit';
  /** Always false. */
  readonly retryable: boolean = false;
}

interface Subscription {
  readonly filter: EntityFilter;
  readonly notify: (entity: Entity) => void;
}

export class SharedState {
  readonly #entities = new Map<string, Entity>();
  readonly #versions = new Map<string, Versions>();
  readonly #subscriptions = new Set<Subscription>();
  /** For each entity id, the callbacks of pending `waitForVersions` calls, which run after every update. */
  readonly #awaiting = new Map<string, Set<() => void>>();

  /**
   * Applies the actor's committed writes. If `loaded` is true, they are stored records that it has just loaded, and subscribers
   * are not notified.
   */
  apply(writes: readonly RecordWrite[], loaded: boolean): void {
    for (const { room, table, key, value } of writes) {
      if (room !== fleet.FLEET_ACTOR || table !== fleet.ENTITY_TABLE || value === null) continue;
      const record = parseRecordValue(fleet.ENTITY_TABLE, value);
      const before = this.#entities.get(key);
      const entity = toEntity(key, record);
      this.#entities.set(key, entity);
      this.#versions.set(key, record.versions);
      for (const check of this.#awaiting.get(key) ?? []) check();
      if (loaded) continue;
      // The previous scope counts too: a subscriber learns that an entity was deleted or has left its scope.
      const matching = [...this.#subscriptions].filter(
        ({ filter }) => matches(entity, filter) || (before !== undefined && matches(before, filter)),
      );
      for (const each of matching) if (this.#subscriptions.has(each)) each.notify(structuredClone(entity));
    }
  }

  /** `notify` must not throw. Returns the function that unsubscribes. */
  subscribe(filter: EntityFilter, notify: Subscription['notify']): () => void {
    const subscription = { filter: { ...filter, scope: { ...filter.scope } }, notify };
    this.#subscriptions.add(subscription);
    return () => void this.#subscriptions.delete(subscription);
  }

  entity(id: string): Entity | null {
    return structuredClone(this.#entities.get(id) ?? null);
  }

  /** Returns the matching entities that are not deleted, sorted by id. */
  entities(filter: EntityFilter): Entity[] {
    const found = [...this.#entities.values()].filter((entity) => exists(entity) && matches(entity, filter));
    return structuredClone(found.toSorted((a, b) => (a.id < b.id ? -1 : 1)));
  }

  health(): readonly HealthNode[] {
    const reports = this.entities({ type: HEALTH_NODE }).map((entity) => ({
      id: entity.id,
      statuses: fieldValues(entity, 'status'),
      dependencies: fieldValues(entity, 'depends_on'),
    }));
    return rollUpHealth(reports);
  }

  /** Returns the entity's version vector: the latest version received from each shard. */
  versionVector(id: string): Versions {
    return this.#versions.get(id) ?? {};
  }

  /** Resolves when the entity's version vector covers `versions`. */
  waitForVersions(id: string, versions: Versions): Promise<void> {
    return new Promise((resolve) => {
      const waiting = this.#awaiting.get(id) ?? new Set();
      const check = (): void => {
        if (!covers(this.versionVector(id), versions)) return;
        waiting.delete(check);
        if (waiting.size === 0) this.#awaiting.delete(id);
        resolve();
      };
      this.#awaiting.set(id, waiting.add(check));
      check();
    });
  }
}

/** Whether `known` has, for every shard in `other`, the same version or a later one. */
export function covers(known: Versions, other: Versions): boolean {
  return Object.entries(other).every(([by, version]) => (known[by] ?? 0) >= version);
}

function exists({ values, scope }: Entity): boolean {
  return scope !== undefined || Object.keys(values).length > 0;
}

function matches(entity: Entity, { type = entity.type, scope = {} }: EntityFilter): boolean {
  return type === entity.type && Object.entries(scope).every(([label, value]) => entity.scope?.[label] === value);
}

function fieldValues({ values, conflicts }: Entity, field: string): readonly Json[] {
  return conflicts[field]?.map(({ value }) => value) ?? [values[field] ?? null];
}

/** Converts a stored record. A field's `said` lists its current values, of which there are several after concurrent writes. */
function toEntity(id: string, { type, fields }: fleet.EntityRecord): Entity {
  const values: Record<string, Json> = {};
  const conflicts: Record<string, Entity['conflicts'][string]> = {};
  for (const [name, { said }] of Object.entries(fields)) {
    const first = said[0]?.value ?? null;
    if (first !== null) setField(values, name, first);
    const all = said.map(({ by, value }) => ({ by, value }));
    if (new Set(said.map(({ value }) => JSON.stringify(value))).size > 1) setField(conflicts, name, all);
  }
  const { [SCOPE_FIELD]: scope, ...others } = values;
  return { id, type, ...(isPlainObject(scope) ? { scope: scope as fleet.Scope } : {}), values: others, conflicts };
}
