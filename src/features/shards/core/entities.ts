/**
 * What the shards know of the things that they look after: by entity and field the values that count, each with who said it. Whoever says
 * something says with it what he had heard, so a later word replaces an earlier one and two that knew nothing of each other both stand:
 * a conflict that people and programs see, and that the next word of who saw both ends. No clock is asked.
 *
 *   a: degraded (1) ──heard by b──▶ b: normal (1, saw a 1)      one value
 *   a: degraded (1)      b: normal (1, saw nothing)             two values: a conflict, the same on every shard
 *
 * Durable. Idea: dotted version vectors, Preguica et al. 2012.
 */
import { fleet } from '../../../core/contracts/index.ts';
import { canonicalJson, type Json, setField, sha256Hex } from '../../../core/kernel/index.ts';
import type { StoredRecord } from '../../../core/ports/index.ts';
import type { Turn } from './turn.ts';

const ENTITIES_MAX = 1024; // things that one fleet looks after; their parts are fields
const FIELDS_MAX = 64;
export const ENTITY_CHARS_MAX = 131_072; // half of what a record holds; who had heard whom is the larger part of it

export class Entities {
  readonly #me: string;
  readonly #known = new Map<string, fleet.EntityRecord>();
  /** By shard: one number over its words that count here. */
  readonly #digests = new Map<string, number>();

  constructor(me: string) {
    this.#me = me;
  }

  load(records: readonly StoredRecord[]): void {
    for (const { key, value } of records) this.#keep(key, value as unknown as fleet.EntityRecord);
  }

  /** Equal at two shards that know the same words of `shard`, but for one chance in four billion. */
  digest(shard: string): number {
    return this.#digests.get(shard) ?? 0;
  }

  /** A word of this shard, to be told to all; or why it cannot be said. */
  share({ entity_id: id, entity_type, changes }: fleet.Shared, turn: Turn): readonly fleet.Delta[] | string {
    const known = this.#known.get(id);
    const { fields = {}, versions = {} } = known ?? {};
    const { [this.#me]: last = 0, ...others } = versions;
    const operation = changes === undefined ? 'delete' : known === undefined ? 'create' : 'update';
    const all = changes ?? Object.fromEntries(Object.keys(fields).map((name) => [name, null]));
    // What was heard of one field by others alone must not be claimed for another one: it goes in a word of its own.
    const apart = Object.keys(all).filter((name) =>
      Object.entries(pastOf(fields, name)).some(([by, v]) => v > (versions[by] ?? 0)),
    );
    const together = Object.fromEntries(Object.entries(all).filter(([name]) => !apart.includes(name)));
    const words = [
      ...(Object.keys(together).length > 0 ? [{ changes: together, seen: others }] : []),
      ...apart.map((name) => {
        const { [this.#me]: _, ...seen } = latest(others, pastOf(fields, name));
        return { changes: { [name]: all[name] }, seen };
      }),
    ];
    const sender = `${this.#me}/${fleet.FLEET_ROOM}`;
    const deltas = words.map(
      (word, n) => ({ sender, entity_type, entity_id: id, operation, version: last + 1 + n, ...word }) as const,
    );
    if (deltas.length === 0 || this.apply(deltas, this.#me, turn)) return deltas;
    return `shared state limit exceeded: at most ${ENTITIES_MAX} entities, each with ${FIELDS_MAX} fields and ${ENTITY_CHARS_MAX} characters`;
  }

  /** Words on one entity, in any order and as often as they come. False: there is no room for them. */
  apply(deltas: readonly fleet.Delta[], from: string, { out }: Turn): boolean {
    const { entity_type: type, entity_id: id } = deltas[0]!;
    const known = this.#known.get(id);
    const record = deltas.reduce((before, delta) => heard(before, delta, from), known ?? { type, fields: {}, versions: {} });
    if (known === undefined && this.#known.size >= ENTITIES_MAX) return false;
    if (Object.keys(record.fields).length > FIELDS_MAX) return false;
    if (canonicalJson(record).length > ENTITY_CHARS_MAX) return false;
    this.#keep(id, record);
    out.put(fleet.ENTITY_TABLE, id, record as unknown as Json);
    return true;
  }

  #keep(id: string, record: fleet.EntityRecord): void {
    const count = (fields: fleet.EntityRecord['fields'], sign: 1 | -1): void => {
      for (const [name, { said }] of Object.entries(fields))
        for (const { by, version } of said) {
          const mark = Number.parseInt(sha256Hex(`${id} ${name} ${version}`).slice(0, 8), 16);
          this.#digests.set(by, (this.digest(by) + sign * mark) >>> 0);
        }
    };
    count(this.#known.get(id)?.fields ?? {}, -1);
    count(record.fields, 1);
    this.#known.set(id, record);
  }

  /** What this shard said and still counts, as it was said: for who was not there. */
  own(): readonly fleet.Delta[] {
    const deltas: fleet.Delta[] = [];
    for (const [id, { type, fields }] of this.#known) {
      const byVersion = new Map<number, { seen: fleet.Said['seen']; changes: Record<string, Json> }>();
      for (const [name, { said: heads }] of Object.entries(fields)) {
        const mine = heads.find(({ by }) => by === this.#me);
        if (mine === undefined) continue;
        const { seen, version, value } = mine;
        const said = byVersion.get(version) ?? { seen, changes: {} };
        byVersion.set(version, said);
        setField(said.changes, name, value);
      }
      for (const [version, { seen, changes }] of [...byVersion].toSorted(([a], [b]) => a - b)) {
        const said = { entity_type: type, entity_id: id, operation: 'update', changes, version, seen } as const;
        deltas.push({ sender: `${this.#me}/${fleet.FLEET_ROOM}`, ...said });
      }
    }
    return deltas;
  }
}

function heard(
  { type, ...before }: fleet.EntityRecord,
  { changes, version, seen = {} }: fleet.Delta,
  from: string,
): fleet.EntityRecord {
  const fields: Record<string, fleet.Field> = { ...before.fields };
  for (const [name, value] of Object.entries(changes)) {
    const past = pastOf(fields, name);
    const replaced = latest(seen, { [from]: version - 1 });
    const left = (fields[name]?.said ?? []).filter((each) => each.version > (replaced[each.by] ?? 0));
    // Somebody who had heard it may have spoken since; then it only replaces what it replaced.
    const isNew = (past[from] ?? 0) < version;
    const said = isNew ? [...left, { by: from, version, seen, value: value as Json }] : left;
    said.sort((a, b) => (a.by < b.by ? -1 : 1));
    setField(fields, name, { said, past: latest(latest(past, seen), { [from]: version }) });
  }
  return { type, fields, versions: latest(before.versions, { [from]: version }) };
}

type Versions = Readonly<Record<string, number>>;

function pastOf(fields: fleet.EntityRecord['fields'], name: string): Versions {
  return Object.hasOwn(fields, name) ? fields[name]!.past : {};
}

function latest(one: Versions, other: Versions): Versions {
  const all: Record<string, number> = { ...one };
  for (const [by, version] of Object.entries(other)) all[by] = Math.max(all[by] ?? 0, version);
  return all;
}
