/**
 * The state that shards share: entities with named fields, replicated to every shard and stored durably. No clocks are used.
 *
 * An update is called a "delta". It carries its author's version number, and the versions of other shards that the author had
 * seen (`seen`). So it replaces exactly the values that the author knew. Concurrent updates of a field are both kept, as a
 * visible conflict, until a shard that has seen both writes again. For example, shards a and b each write a status field:
 *
 *   a writes "degraded"; b receives that, then writes "normal"      one value: "normal"
 *   a writes "degraded"; b writes "normal" before receiving it      two values: the same conflict on every shard
 *
 * The stored form of an entity has:
 *
 *   versions         the latest version received from each shard
 *   fields[x].said   the field's current values, each with its author (`by`) and version
 *   fields[x].past   for each shard, the latest version that this field has received or knows to be superseded
 *
 * Each field is a multi-value register, based on dotted version vectors (Preguica et al., 2012).
 */
import { fleet } from '../../../core/contracts/index.ts';
import { canonicalJson, type Json, setField, sha256Hex } from '../../../core/kernel/index.ts';
import type { StoredRecord } from '../../../core/ports/index.ts';
import { recordValue } from '../../../core/ports/tables.ts';
import type { Turn } from './turn.ts';

const ENTITIES_MAX = 1024; // per group of shards; to stay below it, store related items as fields of one entity
const FIELDS_MAX = 64;
export const ENTITY_CHARS_MAX = 131_072; // half of the record size limit; version vectors take up most of it

export class Entities {
  readonly #ownAddress: string;
  readonly #records = new Map<string, fleet.EntityRecord>();
  /**
   * For each author, an order-independent checksum of its current values in this replica. Shards compare these to detect missed
   * deltas.
   */
  readonly #digests = new Map<string, number>();

  constructor(me: string) {
    this.#ownAddress = me;
  }

  load(records: readonly StoredRecord[]): void {
    for (const { key, value } of records) this.#setRecord(key, recordValue(fleet.ENTITY_TABLE, value));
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
   * to null. If a size limit would be exceeded, returns an error message instead.
   */
  share({ entity_id: id, entity_type, changes }: fleet.Shared, turn: Turn): readonly fleet.Delta[] | string {
    const existing = this.#records.get(id);
    const { fields = {}, versions = {} } = existing ?? {};
    const { [this.#ownAddress]: ownVersion = 0, ...peerVersions } = versions;
    const operation = changes === undefined ? 'delete' : existing === undefined ? 'create' : 'update';
    const fieldChanges = changes ?? Object.fromEntries(Object.keys(fields).map((name) => [name, null]));
    // A field's `past` can be ahead of the entity's `versions`: a peer's delta for that field may have superseded updates that
    // never arrived here. Each such field gets a delta of its own. A delta has one `seen` for all its fields, so a shared delta
    // would also supersede those unseen updates in the other fields.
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
    out.put(fleet.ENTITY_TABLE, id, record);
    return true;
  }

  #setRecord(id: string, record: fleet.EntityRecord): void {
    // The checksum is a sum of hashes, so the old values can be subtracted and the new ones added.
    const addToDigests = (fields: fleet.EntityRecord['fields'], sign: 1 | -1): void => {
      for (const [name, { said: values }] of Object.entries(fields)) {
        for (const { by, version } of values) {
          const hash = Number.parseInt(sha256Hex(`${id} ${name} ${version}`).slice(0, 8), 16);
          this.#digests.set(by, (this.digest(by) + sign * hash) >>> 0);
        }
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
        const delta = { entity_type: type, entity_id: id, operation: 'update', changes, version, seen } as const;
        deltas.push({ sender: `${this.#ownAddress}/${fleet.FLEET_ACTOR}`, ...delta });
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
    // The delta replaces what its author had seen, including the author's own earlier versions.
    const replaced = mergeVersions(seen, { [from]: version - 1 });
    const surviving = (fields[name]?.said ?? []).filter((each) => each.version > (replaced[each.by] ?? 0));
    // If `past` already covers the delta, it is a duplicate or was superseded. Its value is then not added, but the values that
    // it replaced are still removed.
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
