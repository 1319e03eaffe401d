/**
 * The state that shards (long-lived worker processes) share: entities with named fields, replicated to every shard and stored
 * durably. Each field is a multi-value register. An update, called a "delta", carries its author's version number and the
 * versions that the author had seen (`seen`), so it replaces exactly the values that the author knew. Concurrent updates are both
 * kept, as a visible conflict, until a shard that has seen both writes again. No clocks are used. For example, shards a and b
 * each write a status field:
 *
 *   a writes "degraded"; b receives that, then writes "normal"      one value: "normal"
 *   a writes "degraded"; b writes "normal" before receiving it      two values: the same conflict on every shard
 *
 * In a stored field, `said` lists the current values with their author (`by`), and `past` is the version vector of all updates
 * that the field has received or knows to be superseded. An entity's `versions` has the latest version received from each shard.
 *
 * Based on dotted version vectors (Preguica et al., 2012).
 */
import { fleet } from '../../../core/contracts/index.ts';
import { canonicalJson, type Json, setField, sha256Hex } from '../../../core/kernel/index.ts';
import type { StoredRecord } from '../../../core/ports/index.ts';
import type { Turn } from './turn.ts';

const ENTITIES_MAX = 1024; // for one group of shards; to stay below it, store related items as fields of one entity
const FIELDS_MAX = 64;
export const ENTITY_CHARS_MAX = 131_072; // half of the record size limit; version vectors take up most of it

export class Entities {
  readonly #ownAddress: string;
  readonly #records = new Map<string, fleet.EntityRecord>();
  /** By shard: an order-independent checksum of its current values in this replica. */
  readonly #digests = new Map<string, number>();

  constructor(me: string) {
    this.#ownAddress = me;
  }

  load(records: readonly StoredRecord[]): void {
    for (const { key, value } of records) this.#setRecord(key, value as unknown as fleet.EntityRecord);
  }

  /**
   * Returns the checksum of the current values written by `shard`. Two replicas with different values have the same checksum with
   * a chance of 1 in 2^32.
   */
  digest(shard: string): number {
    return this.#digests.get(shard) ?? 0;
  }

  /**
   * Applies a local change, and returns the deltas to broadcast. Without `changes`, the entity is deleted by setting every field
   * to null. Returns an error message if a size limit would be exceeded.
   */
  share({ entity_id: id, entity_type, changes }: fleet.Shared, turn: Turn): readonly fleet.Delta[] | string {
    const existing = this.#records.get(id);
    const { fields = {}, versions = {} } = existing ?? {};
    const { [this.#ownAddress]: ownVersion = 0, ...peerVersions } = versions;
    const operation = changes === undefined ? 'delete' : existing === undefined ? 'create' : 'update';
    const fieldChanges = changes ?? Object.fromEntries(Object.keys(fields).map((name) => [name, null]));
    // A field's version vector can be ahead of the entity's, because a delta also reports versions that only its author has
    // received. Each such field gets a delta of its own. If it shared one, that delta's `seen` would claim those versions for the
    // other fields too, and would overwrite values that have not arrived here yet.
    const separateFields = Object.keys(fieldChanges).filter((name) =>
      Object.entries(fieldVersions(fields, name)).some(([by, v]) => v > (versions[by] ?? 0)),
    );
    const groupedChanges = Object.fromEntries(Object.entries(fieldChanges).filter(([name]) => !separateFields.includes(name)));
    const updates = [
      ...(Object.keys(groupedChanges).length > 0 ? [{ changes: groupedChanges, seen: peerVersions }] : []),
      ...separateFields.map((name) => {
        const { [this.#ownAddress]: _, ...seen } = mergeVersions(peerVersions, fieldVersions(fields, name));
        return { changes: { [name]: fieldChanges[name] }, seen };
      }),
    ];
    const sender = `${this.#ownAddress}/${fleet.FLEET_ACTOR}`;
    const deltas = updates.map(
      (update, n) => ({ sender, entity_type, entity_id: id, operation, version: ownVersion + 1 + n, ...update }) as const,
    );
    if (deltas.length === 0 || this.apply(deltas, this.#ownAddress, turn)) return deltas;
    return `shared state limit exceeded: at most ${ENTITIES_MAX} entities, each with ${FIELDS_MAX} fields and ${ENTITY_CHARS_MAX} characters`;
  }

  /**
   * Merges deltas for one entity. They may arrive in any order and more than once. Returns false if a size limit would be
   * exceeded.
   */
  apply(deltas: readonly fleet.Delta[], from: string, { out }: Turn): boolean {
    const { entity_type: type, entity_id: id } = deltas[0]!;
    const existing = this.#records.get(id);
    const record = deltas.reduce(
      (before, delta) => mergeDelta(before, delta, from),
      existing ?? { type, fields: {}, versions: {} },
    );
    if (existing === undefined && this.#records.size >= ENTITIES_MAX) return false;
    if (Object.keys(record.fields).length > FIELDS_MAX) return false;
    if (canonicalJson(record).length > ENTITY_CHARS_MAX) return false;
    this.#setRecord(id, record);
    out.put(fleet.ENTITY_TABLE, id, record as unknown as Json);
    return true;
  }

  #setRecord(id: string, record: fleet.EntityRecord): void {
    const addToDigests = (fields: fleet.EntityRecord['fields'], sign: 1 | -1): void => {
      for (const [name, { said: values }] of Object.entries(fields))
        for (const { by, version } of values) {
          const hash = Number.parseInt(sha256Hex(`${id} ${name} ${version}`).slice(0, 8), 16);
          this.#digests.set(by, (this.digest(by) + sign * hash) >>> 0);
        }
    };
    addToDigests(this.#records.get(id)?.fields ?? {}, -1);
    addToDigests(record.fields, 1);
    this.#records.set(id, record);
  }

  /** Returns this shard's current values as deltas with their original versions, to catch up a shard that missed them. */
  ownDeltas(): readonly fleet.Delta[] {
    const deltas: fleet.Delta[] = [];
    for (const [id, { type, fields }] of this.#records) {
      const byVersion = new Map<number, { seen: fleet.FieldWrite['seen']; changes: Record<string, Json> }>();
      for (const [name, { said: values }] of Object.entries(fields)) {
        const ownValue = values.find(({ by }) => by === this.#ownAddress);
        if (ownValue === undefined) continue;
        const { seen, version, value } = ownValue;
        const group = byVersion.get(version) ?? { seen, changes: {} };
        byVersion.set(version, group);
        setField(group.changes, name, value);
      }
      for (const [version, { seen, changes }] of [...byVersion].toSorted(([a], [b]) => a - b)) {
        const group = { entity_type: type, entity_id: id, operation: 'update', changes, version, seen } as const;
        deltas.push({ sender: `${this.#ownAddress}/${fleet.FLEET_ACTOR}`, ...group });
      }
    }
    return deltas;
  }
}

/** Returns the record with one delta from the shard `from` merged in. */
function mergeDelta(
  { type, ...before }: fleet.EntityRecord,
  { changes, version, seen = {} }: fleet.Delta,
  from: string,
): fleet.EntityRecord {
  const fields: Record<string, fleet.Field> = { ...before.fields };
  for (const [name, value] of Object.entries(changes)) {
    const past = fieldVersions(fields, name);
    const replaced = mergeVersions(seen, { [from]: version - 1 });
    const surviving = (fields[name]?.said ?? []).filter((each) => each.version > (replaced[each.by] ?? 0));
    // The delta is a duplicate or already superseded if the field's version vector covers it. It then only removes the values
    // that it replaced.
    const isNew = (past[from] ?? 0) < version;
    const values = isNew ? [...surviving, { by: from, version, seen, value: value as Json }] : surviving;
    values.sort((a, b) => (a.by < b.by ? -1 : 1));
    setField(fields, name, { said: values, past: mergeVersions(mergeVersions(past, seen), { [from]: version }) });
  }
  return { type, fields, versions: mergeVersions(before.versions, { [from]: version }) };
}

type Versions = Readonly<Record<string, number>>;

function fieldVersions(fields: fleet.EntityRecord['fields'], name: string): Versions {
  return Object.hasOwn(fields, name) ? fields[name]!.past : {};
}

/** Merges two version vectors by taking the maximum for each shard. */
function mergeVersions(one: Versions, other: Versions): Versions {
  const all: Record<string, number> = { ...one };
  for (const [by, version] of Object.entries(other)) all[by] = Math.max(all[by] ?? 0, version);
  return all;
}
