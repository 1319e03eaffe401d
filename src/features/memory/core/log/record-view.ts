/**
 * Computes what a reader sees of a replicated record (one memory): each field's value, and whether
 * concurrent writes contest it. The view is derived on every read from the live writes, those that
 * no later write has superseded, and is never stored. Equal values from different authors count as
 * one value.
 *
 * Each field has a CRDT kind, which the scope's definition (`ScopeTerms`) gives: a counter, an
 * add-wins or remove-wins set (`aw-set`, `rw-set`), a last-writer-wins or multi-value register
 * (`lww`, `mvr`), or a custom merge function.
 */
import { compareBytes, equalBytes } from '../../../../core/kernel/index.ts';
import { compareStamps } from '../../../../core/structures/hybrid-clock.ts';
import { DOTS_PER_LOG, type LiveRecord } from './live-record.ts';
import { ByteReader } from './byte-codec.ts';
import type { Log } from './log.ts';
import { ACTIONS, FIELD_ARCHIVED, FIELD_DELETED, OperationReader } from './operation.ts';
import type { FieldKind, ScopeTerms } from '../scopes/scope-terms.ts';
import { readValue, skipValue, type Value } from './value-codec.ts';

export const SIBLINGS_MAX = 16; // more concurrent values than this mark a field as `crowded`

/**
 * One live field change, at position `item` of an operation. `value` is undefined if the payload is
 * missing.
 */
export interface LiveItem {
  readonly log: Log;
  readonly sequence: number;
  readonly item: number;
  readonly field: number;
  readonly action: number;
  readonly value: Value | undefined;
  /** The encoded value. Equal values have equal bytes. */
  readonly bytes: Uint8Array;
}

export interface FieldView {
  /**
   * The value to show: the latest for a register, the elements in byte order for a set, or the sum
   * for a counter. Null if there is none.
   */
  readonly value: Value;
  /** The distinct values, latest first. */
  readonly values: readonly Value[];
  /** Whether there are several values in a field that is not last-writer-wins. */
  readonly contested: boolean;
  /** Whether there are more than `SIBLINGS_MAX` values. */
  readonly crowded: boolean;
  /** The live writes, oldest first. */
  readonly items: readonly LiveItem[];
}

export interface RecordView {
  readonly archived: boolean;
  readonly fields: ReadonlyMap<string, FieldView>;
}

/**
 * A pure, deterministic function that merges a field's live values, given oldest first. Its result
 * is shown and never stored.
 */
export type CustomFold = (values: readonly Value[]) => Value;

const operation = new OperationReader();

export const EVERY_FIELD = -1;

/**
 * Returns a record's live items in the fields of the bit mask `wanted`, oldest first. Items that
 * cannot be decrypted are left out. `live` is a flat list of pairs: an operation's numeric id, and
 * the bit mask of its live items.
 */
export function liveItems(
  { live }: Pick<LiveRecord, 'live'>,
  logs: readonly Log[],
  wanted: number = EVERY_FIELD,
): LiveItem[] {
  const operations: { readonly log: Log; readonly sequence: number; readonly mask: number }[] = [];
  for (let i = 0; i < live.length; i += 2) {
    operations.push({
      log: logs[Math.floor(live[i]! / DOTS_PER_LOG)]!,
      sequence: live[i]! % DOTS_PER_LOG,
      mask: live[i + 1]!,
    });
  }
  const items: LiveItem[] = [];
  if (operations.length > 1) operations.sort(byTime);
  for (const { log, sequence, mask } of operations) {
    log.read(sequence, operation);
    if (!writesWantedField(operation, mask, wanted)) continue;
    const isPayloadMissing = log.stripped.has(sequence);
    const from = new ByteReader(log.bytes);
    if (!log.values(sequence, operation, from)) continue;
    for (let item = 0; item < operation.changes; item++) {
      const field = operation.fields[item]!;
      const action = operation.actions[item]!;
      const start = from.at;
      // Skip an item that is not live, or whose field is not wanted.
      if (((mask >>> item) & (wanted >>> field) & 1) === 0) {
        if (action !== ACTIONS.delete && !isPayloadMissing) skipValue(from);
        continue;
      }
      const value =
        action === ACTIONS.delete ? null : isPayloadMissing ? undefined : readValue(from);
      items.push({
        log,
        sequence,
        item,
        field,
        action,
        value,
        bytes: from.bytes.subarray(start, from.at),
      });
    }
  }
  return items;
}

/** Whether any of the operation's items in `mask` writes a wanted field. */
function writesWantedField(
  { changes, fields }: OperationReader,
  mask: number,
  wanted: number,
): boolean {
  for (let item = 0; item < changes; item++) {
    if (((mask >>> item) & (wanted >>> fields[item]!) & 1) === 1) return true;
  }
  return false;
}

/**
 * Builds a record's view from its live items. Returns null if the record is deleted or has no live
 * field.
 */
export function buildRecordView(
  items: readonly LiveItem[],
  terms: ScopeTerms,
  folds: ReadonlyMap<string, CustomFold>,
): RecordView | null {
  const byField = new Map<number, LiveItem[]>();
  let written = false;
  let deleted = false;
  let archived = false;
  for (const each of items) {
    const { field, action } = each;
    if (field === FIELD_DELETED) {
      deleted ||= action === ACTIONS.delete;
    } else if (field === FIELD_ARCHIVED) {
      archived = action === ACTIONS.set ? each.value === true : archived;
    }
    const fieldDefinition = terms.fields[field];
    if (fieldDefinition === undefined) continue;
    written = true;
    if (!isValidAction(fieldDefinition.kind, action)) continue;
    const fieldItems = byField.get(field);
    if (fieldItems === undefined) byField.set(field, [each]);
    else fieldItems.push(each);
  }
  // With `deleteWins`, a delete hides the record even if a concurrent write is live.
  if (!written || (deleted && terms.deleteWins === true)) return null;
  const fields = new Map<string, FieldView>();
  for (const [field, fieldItems] of byField) {
    const { name, kind } = terms.fields[field]!;
    fields.set(name, fieldView(fieldItems, kind, folds));
  }
  return { archived, fields };
}

function isValidAction(kind: FieldKind, action: number): boolean {
  if (kind === 'counter') return action === ACTIONS.count;
  if (kind === 'aw-set') return action === ACTIONS.add;
  if (kind === 'rw-set') return action === ACTIONS.add || action === ACTIONS.remove;
  return action === ACTIONS.set;
}

function fieldView(
  items: readonly LiveItem[],
  kind: FieldKind,
  folds: ReadonlyMap<string, CustomFold>,
): FieldView {
  const uncontested = { contested: false, crowded: false, items };
  if (kind === 'counter') {
    const sum = items.reduce(
      (total, { value }) => (typeof value === 'number' ? total + value : total),
      0,
    );
    return { value: sum, values: [sum], ...uncontested };
  }
  if (kind === 'aw-set' || kind === 'rw-set') {
    const sorted = items.toSorted((a, b) => compareBytes(a.bytes, b.bytes));
    const list: Value[] = [];
    for (let i = 0; i < sorted.length;) {
      const { bytes, value } = sorted[i]!;
      let isRemoved = false;
      for (; i < sorted.length && equalBytes(sorted[i]!.bytes, bytes); i++) {
        isRemoved ||= sorted[i]!.action === ACTIONS.remove;
      }
      if (!isRemoved && value !== undefined) list.push(value);
    }
    return { value: list, values: [list], ...uncontested };
  }
  if (items.length === 1 && typeof kind === 'string') {
    const { value } = items[0]!; // the common case
    return { value: value ?? null, values: value === undefined ? [] : [value], ...uncontested };
  }
  const distinct: LiveItem[] = [];
  for (const each of items.toReversed()) {
    if (
      each.value !== undefined &&
      !distinct.some((other) => equalBytes(other.bytes, each.bytes))
    ) {
      distinct.push(each);
    }
  }
  const values = distinct.map(({ value }) => value!);
  const fold = typeof kind === 'object' ? folds.get(kind.custom) : undefined;
  if (fold !== undefined) {
    const value = fold(values.toReversed());
    return { value, values: [value], ...uncontested };
  }
  const contested = kind !== 'lww' && values.length > 1;
  return {
    value: values[0] ?? null,
    values,
    contested,
    crowded: values.length > SIBLINGS_MAX,
    items,
  };
}

type OperationPosition = Pick<LiveItem, 'log' | 'sequence'>;

/**
 * Orders operations by timestamp, then author, then epoch. The order is the same on every replica.
 */
export function byTime(a: OperationPosition, b: OperationPosition): number {
  if (a.log === b.log) return a.sequence - b.sequence;
  return (
    compareStamps(a.log.stamp(a.sequence), b.log.stamp(b.sequence)) || compareLogs(a.log, b.log)
  );
}

export function compareLogs(a: Log, b: Log): number {
  return a === b ? 0 : compareBytes(a.name.author, b.name.author) || a.name.epoch - b.name.epoch;
}
