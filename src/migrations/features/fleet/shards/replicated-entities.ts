/**
 * Up to 0.7.0, every standalone shard had a replica of its group's entities. Each field was a
 * multi-value register with a version vector, `past`, and kept all its concurrent writes in `said`.
 * This merges the replicas, which may have missed each other's updates.
 */
import { canonicalJson, type Json } from '../../../../core/kernel/index.ts';
import { type ShardStore, tableOf } from './shard-stores.ts';

const SCOPE_FIELD = 'skein:scope';
const HEALTH_TYPE = 'health_node';

interface Write {
  /** The address of the shard. */
  readonly by: string;
  readonly version: number;
  readonly value: Json;
}

interface Field {
  readonly said: readonly Write[];
  readonly past: Readonly<Record<string, number>>;
}

interface Replica {
  readonly type: string;
  readonly fields: Readonly<Record<string, Field>>;
}

export interface MergedEntity {
  readonly id: string;
  /**
   * Its name for `entity()`. There are several if shards created it concurrently with different
   * types.
   */
  readonly kinds: readonly string[];
  /** What a shard with all updates would have read. Null if the entity is deleted. */
  readonly values: Readonly<Record<string, Json>> | null;
  /** The concurrent writes that `values` does not show. */
  readonly rivals: readonly { readonly field: string; readonly by: string; readonly value: Json }[];
}

/** Leaves out the entities that are deleted without a conflict. */
export function mergeEntities(group: readonly ShardStore[]): MergedEntity[] {
  const replicas = Map.groupBy(
    group.flatMap((store) => [...tableOf<Replica>(store, 'entity')]),
    ([id]) => id,
  );
  const merged = Array.from(replicas, ([id, copies]) =>
    mergeEntity(
      id,
      copies.map(([, replica]) => replica),
    ),
  );
  return merged.filter(({ values, rivals }) => values !== null || rivals.length > 0);
}

function mergeEntity(id: string, replicas: readonly Replica[]): MergedEntity {
  const fields = Map.groupBy(
    replicas.flatMap((replica) => Object.entries(replica.fields)),
    ([name]) => name,
  );
  const renamed = new Map([[SCOPE_FIELD, 'scope']]);
  if (replicas.every(({ type }) => type === HEALTH_TYPE)) renamed.set('depends_on', 'dependsOn');

  const values: [string, Json][] = [];
  const rivals: MergedEntity['rivals'][number][] = [];
  for (const [name, copies] of fields) {
    const newName = renamed.get(name) ?? name;
    const field = fields.has(newName) ? name : newName;
    const [first, ...others] = currentWrites(copies.map(([, copy]) => copy));
    if (first !== undefined && first.value !== null) values.push([field, first.value]);
    rivals.push(...others.map(({ by, value }) => ({ field, by, value })));
  }

  const kinds = new Set(
    replicas.map(({ type }) => type.toLowerCase().replaceAll(/[^a-z0-9]/g, '-')),
  );
  return {
    id,
    kinds: [...kinds],
    values: values.length === 0 ? null : Object.fromEntries(values),
    rivals,
  };
}

/**
 * The writes that no replica knows to be superseded, one for each value, in the order in which
 * shards showed them.
 */
function currentWrites(copies: readonly Field[]): Write[] {
  const isSuperseded = ({ by, version }: Write): boolean =>
    copies.some(
      ({ said, past }) =>
        (past[by] ?? 0) >= version && !said.some((one) => one.by === by && one.version === version),
    );
  const current = copies.flatMap(({ said }) => said).filter((write) => !isSuperseded(write));
  const sorted = current.toSorted((a, b) => (a.by < b.by ? -1 : 1));
  return Array.from(
    Map.groupBy(sorted, ({ value }) => canonicalJson(value)).values(),
    ([write]) => write!,
  );
}
