/**
 * Appends operations to one log of a memory scope. A log belongs to one author and one *epoch*, a
 * number that distinguishes that author's logs from each other.
 *
 * An operation changes one *record* (a memory), which is identified by the dot of the operation
 * that created it. Each change within an operation is an *item*. An item is *live* until a later
 * operation supersedes it. A new operation supersedes the live items that this replica has for the
 * same field or set element. It lists them in `masks`, which maps an operation's dot to a bit mask
 * of its items.
 *
 * Operations are signed in batches. An unsigned operation takes effect locally, but cannot be sent.
 */
import { assert, equalBytes } from '../../../../core/kernel/index.ts';
import type { KeyPair } from '../../../../core/protocol/index.ts';
import { DOTS_PER_LOG, makeDot, type LocalDot } from './live-record.ts';
import { ENCRYPTION_OVERHEAD_BYTES } from '../sharing/group-keys.ts';
import { ByteReader, ByteWriter } from './byte-codec.ts';
import { type Log, addUsage } from './log.ts';
import {
  ACTIONS,
  CHANGES_MAX,
  FIELD_ARCHIVED,
  FIELD_DELETED,
  type Kind,
  OperationReader,
  PAYLOAD_BYTES_MAX,
  SOURCES_MAX,
  SUPERSEDES_MAX,
  writeHeader,
} from './operation.ts';
import type { Scope } from '../scopes/scope.ts';
import type { FieldKind } from '../scopes/scope-terms.ts';
import { readValue, skipValue, type Value, valueProblem, writeValue } from './value-codec.ts';

/**
 * The range of random epochs. It lies above the other kind of epoch, Unix times in seconds, with a
 * margin on both sides.
 */
const RANDOM_EPOCHS = { from: 2 ** 31 + 2 ** 24, count: 2 ** 31 - 2 ** 25 };
// Keeps work on a whole log, such as rewriting it, to about half a millisecond.
const LOG_BYTES_MAX = 65_536;
// A whole log may be sent as one signed segment, and every peer accepts 2,048 operations per
// segment.
const LOG_OPERATIONS_MAX = 2000;

export type Change =
  | { readonly field: string; readonly set: Value }
  | { readonly field: string; readonly add: Value }
  | { readonly field: string; readonly remove: Value }
  | { readonly field: string; readonly count: number };

export type WriteResult =
  | { readonly ok: true; readonly record: LocalDot; readonly dot: LocalDot }
  | {
      readonly ok: false;
      readonly reason: 'field' | 'value' | 'bounds' | 'no-record' | 'frozen' | 'sealed' | 'quota';
      readonly message: string;
    };

export type OpenedWriter =
  | { readonly ok: true; readonly writer: ScopeWriter }
  | { readonly ok: false; readonly reason: 'epoch-used'; readonly message: string };

/**
 * Opens a writer for an unused epoch. Use a new epoch each time the scope is opened, and especially
 * after a restore from a backup.
 */
export function openWriter(scope: Scope, keys: KeyPair, epoch: number): OpenedWriter {
  const log = scope.log({ author: keys.publicKey, epoch });
  if (log !== null && (log.length > 0 || log.frozenAt !== null)) {
    const message = `epoch ${epoch} of this author has ${log.length} operations in scope ${scope.terms.name}: open a later one`;
    return { ok: false, reason: 'epoch-used', message };
  }
  return { ok: true, writer: new ScopeWriter(scope, keys, epoch) };
}

/**
 * Opens a writer in an epoch that no other holder of these keys uses. A copied state directory has
 * the same keys, logs and clock as its original, so only randomness can keep their epochs apart.
 * The epoch is therefore the first unused one, counting down from the scope's random `epochSeed`.
 * Without a seed, it counts up from the current time.
 */
export function nextWriter(scope: Scope, keys: KeyPair, now: number): ScopeWriter {
  const used = new Set<number>();
  for (const { name } of scope.logs) {
    if (equalBytes(name.author, keys.publicKey)) used.add(name.epoch);
  }
  const { epochSeed } = scope.options;
  let epoch =
    epochSeed === undefined
      ? Math.floor(now / 1000)
      : RANDOM_EPOCHS.from + (epochSeed % RANDOM_EPOCHS.count);
  if (epochSeed === undefined) for (const each of used) epoch = Math.max(epoch, each + 1);
  else while (used.has(epoch)) epoch -= 1;
  return new ScopeWriter(scope, keys, epoch);
}

/** A live item. `item` is its index within the operation at `dot`. */
interface LiveChange {
  readonly dot: LocalDot;
  readonly item: number;
  readonly field: number;
  readonly action: number;
  /** The encoded value. Empty if values were not requested or cannot be read. */
  readonly value: Uint8Array;
}

const FIELD_DELETED_BIT = 1 << FIELD_DELETED;
const EVERY_FIELD = -1;
const NO_VALUE = new Uint8Array(0);
const storedReader = new ByteReader(NO_VALUE);

export class ScopeWriter {
  readonly #scope: Scope;
  readonly #keys: KeyPair;
  readonly #log: Log;
  readonly #fields: Map<string, { readonly number: number; readonly kind: FieldKind }>;
  readonly #payload = new ByteWriter();
  readonly #operation = new ByteWriter();
  readonly #reader = new OperationReader();

  constructor(scope: Scope, keys: KeyPair, epoch: number) {
    this.#scope = scope;
    this.#keys = keys;
    this.#log = scope.ensure({ author: keys.publicKey, epoch });
    this.#fields = new Map(
      scope.terms.fields.map(({ name, kind }, number) => [name, { number, kind }]),
    );
  }

  /**
   * Whether the next write needs a new epoch, because the log is full or frozen. A log is frozen
   * once its author is found to have signed two different histories for it.
   */
  get needsNewEpoch(): boolean {
    const { end, length, frozenAt } = this.#log;
    return end >= LOG_BYTES_MAX || length >= LOG_OPERATIONS_MAX || frozenAt !== null;
  }

  create(changes: readonly Change[], now: number, sources: readonly LocalDot[] = []): WriteResult {
    return this.#write('set', null, changes, now, sources);
  }

  update(
    record: LocalDot,
    changes: readonly Change[],
    now: number,
    sources: readonly LocalDot[] = [],
  ): WriteResult {
    return this.#write('set', record, changes, now, sources);
  }

  /**
   * Like `update`, but marks the write as the resolution of a conflict between the values that this
   * replica has. A concurrent write that arrives later reopens the conflict.
   */
  resolve(
    record: LocalDot,
    changes: readonly Change[],
    now: number,
    sources: readonly LocalDot[] = [],
  ): WriteResult {
    return this.#write('resolve', record, changes, now, sources);
  }

  archive(record: LocalDot, archived: boolean, now: number): WriteResult {
    if (!this.#isLive(record)) return noRecord;
    this.#payload.at = 0;
    writeValue(this.#payload, archived);
    const masks = new Map<LocalDot, number>();
    for (const each of this.#liveItems(record, 1 << FIELD_ARCHIVED)) supersede(masks, each);
    return this.#append('archive', record, masks, [], [FIELD_ARCHIVED], [ACTIONS.set], now);
  }

  delete(record: LocalDot, now: number): WriteResult {
    if (!this.#isLive(record)) return noRecord;
    const masks = new Map<LocalDot, number>();
    for (const each of this.#liveItems(record, EVERY_FIELD)) supersede(masks, each);
    this.#payload.at = 0;
    return this.#append('delete', record, masks, [], [FIELD_DELETED], [ACTIONS.delete], now);
  }

  /**
   * Erases the payloads of these operations on every replica, if this author is allowed to. Their
   * headers and hashes remain.
   */
  erase(record: LocalDot, dots: readonly LocalDot[], now: number): WriteResult {
    if (dots.length === 0) return noRecord;
    this.#payload.at = 0;
    return this.#append(
      'erase',
      record,
      new Map(dots.map((dot) => [dot, 0xffff_ffff])),
      [],
      [],
      [],
      now,
    );
  }

  /** Signs everything written so far, with one signature. */
  sign(): void {
    this.#log.sign(this.#keys);
    this.#scope.updateHead(this.#log);
  }

  /**
   * Validates and encodes the changes, finds the live items that they supersede, and appends the
   * operation. A null `record` creates a new record. `sources` are the dots that the write derives
   * from.
   */
  #write(
    kind: Kind,
    record: LocalDot | null,
    changes: readonly Change[],
    now: number,
    sources: readonly LocalDot[],
  ): WriteResult {
    if (changes.length === 0 || changes.length > CHANGES_MAX) {
      return writeError(
        'bounds',
        `an operation must have 1 to ${CHANGES_MAX} changes, not ${changes.length}`,
      );
    }
    if (sources.length > SOURCES_MAX) {
      return writeError('bounds', `an operation names at most ${SOURCES_MAX} sources`);
    }
    // Counters and sets need the values of the live items, while a plain `set` does not.
    const withValues = changes.some((each) => !('set' in each));
    if (record !== null && !this.#isLive(record)) return noRecord;
    const live =
      record === null ? [] : this.#liveItems(record, this.#touchedFields(changes), withValues);
    const masks = new Map<LocalDot, number>();
    // A write undeletes the record.
    for (const each of live) if (each.field === FIELD_DELETED) supersede(masks, each);
    const payload = this.#payload;
    payload.at = 0;
    const fields: number[] = [];
    const actions: number[] = [];
    for (const change of changes) {
      const field = this.#fields.get(change.field);
      if (field === undefined) {
        return writeError('field', `scope ${this.#scope.terms.name} has no field ${change.field}`);
      }
      const { number, kind: fieldKind } = field;
      const action = changeAction(change);
      if (
        !isValidAction(fieldKind, action) ||
        (action === ACTIONS.set && fields.includes(number))
      ) {
        return writeError(
          'field',
          `field ${change.field} does not support this change: ${Object.keys(change).join(', ')}`,
        );
      }
      const value = changeValue(change);
      const problem = valueProblem(value);
      if (problem !== null) return writeError('value', `field ${change.field}: ${problem}`);
      const start = payload.at;
      writeValue(payload, value);
      if (action === ACTIONS.set) {
        for (const each of live) {
          if (each.field === number && each.action === action) supersede(masks, each);
        }
      } else if (action === ACTIONS.count) {
        // A counter's value is the sum of one running total per log. Replace this log's total with
        // the new one, and leave those of other logs alone. If two logs both continued from the
        // same total, it would be counted twice.
        const own = live.find(
          (each) => each.field === number && this.#isOwn(each.dot) && each.action === action,
        );
        if (own !== undefined) {
          supersede(masks, own);
          const previousCount = readValue(new ByteReader(own.value));
          payload.at = start;
          writeValue(
            payload,
            (change as { count: number }).count +
              (typeof previousCount === 'number' ? previousCount : 0),
          );
        }
      } else {
        const bytes = payload.bytes.subarray(start, payload.at);
        for (const each of live) {
          if (each.field === number && equalBytes(each.value, bytes)) supersede(masks, each);
        }
        if (action === ACTIONS.remove && fieldKind === 'aw-set') {
          // In an add-wins set, a remove only supersedes the adds, and has no item of its own.
          payload.at = start;
          continue;
        }
      }
      fields.push(number);
      actions.push(action);
    }
    if (record === null && fields.length === 0) {
      return writeError('bounds', 'a new record must set at least one field');
    }
    if (this.#scope.isOverQuota(this.#log)) {
      return writeError(
        'quota',
        `this host has reached its quota for ${this.#scope.terms.name}: erase memories, or raise config.quota`,
      );
    }
    const maxBytes = PAYLOAD_BYTES_MAX - ENCRYPTION_OVERHEAD_BYTES;
    if (payload.at > maxBytes) {
      return writeError('bounds', `an operation holds at most ${maxBytes} bytes`);
    }
    return this.#append(kind, record, masks, sources, fields, actions, now);
  }

  /**
   * Writes the operation to the log and applies it locally. Its values must already be in
   * `#payload`. If the log has `keys`, the payload is encrypted (`sealed`).
   */
  #append(
    kind: Kind,
    record: LocalDot | null,
    masks: ReadonlyMap<LocalDot, number>,
    sources: readonly LocalDot[],
    fields: readonly number[],
    actions: readonly number[],
    now: number,
  ): WriteResult {
    const log = this.#log;
    if (masks.size > SUPERSEDES_MAX) {
      return writeError('bounds', `an operation supersedes at most ${SUPERSEDES_MAX} others`);
    }
    if (log.frozenAt !== null) {
      return writeError(
        'frozen',
        'this author signed two histories: its epoch is frozen, open a later one',
      );
    }
    // If this log has operations that cannot be applied, its author has been revoked.
    if (Math.min(log.folded, log.foldable) < log.length) {
      return writeError('frozen', 'this author was revoked and can no longer write to the scope');
    }
    if (log.keys?.mayWrite === false) {
      return writeError(
        'sealed',
        `${this.#scope.terms.name} is encrypted, and this host does not have its key`,
      );
    }
    const sequence = log.length;
    const dot = makeDot(log.index, sequence);
    // A header refers to another log by a reference number, and includes that log's full name on
    // first use only. Earlier operations have already named the logs whose numbers are below this
    // count.
    let namedLogCount = log.logs.length;
    const target =
      (record ?? dot) === dot ? null : this.#reference(record!, masks.get(record!) ?? 0);
    const supersedes: number[] = [];
    for (const [other, mask] of masks) {
      if (other !== record) {
        supersedes.push(this.#referenceNumber(other), other % DOTS_PER_LOG, mask);
      }
    }
    const sourceReferences: number[] = [];
    for (const source of sources) {
      sourceReferences.push(this.#referenceNumber(source), source % DOTS_PER_LOG);
    }
    const stamp = this.#scope.options.clock.stamp(now);
    const to = this.#operation;
    const values = this.#payload.bytes.subarray(0, this.#payload.at);
    const sealed = log.keys !== null && values.length > 0;
    const payloadBytes = sealed
      ? log.keys.seal({ first: log.first, sequence, ...stamp }, values)
      : values;
    to.at = 0;
    const parts = {
      kind,
      record: target,
      supersedes,
      sources: sourceReferences,
      fields,
      actions,
      sealed,
    };
    writeHeader(to, parts, stamp, log.stamp(sequence - 1), payloadBytes.length, (number) => {
      if (number < namedLogCount) return null;
      namedLogCount += 1;
      return this.#scope.logs[log.logs[number]!]!.name;
    });
    const payload = to.at;
    to.raw(payloadBytes);
    log.write(to.bytes.subarray(0, to.at), payload, stamp);
    addUsage(log.usage, 1, to.at);
    if (kind === 'erase') this.#scope.erasures += 1;
    assert(log.folded === sequence, 'an own operation counts at once');
    this.#scope.fold.applyNext(log);
    return { ok: true, record: record ?? dot, dot };
  }

  #reference(
    record: LocalDot,
    mask: number,
  ): { readonly log: number; readonly seq: number; readonly mask: number } {
    return { log: this.#referenceNumber(record), seq: record % DOTS_PER_LOG, mask };
  }

  /**
   * Returns the number by which this log refers to the log of `dot`, and assigns one on first use.
   */
  #referenceNumber(dot: LocalDot): number {
    const log = this.#log;
    const index = Math.floor(dot / DOTS_PER_LOG);
    const known = log.numbers.get(index);
    if (known !== undefined) return known;
    const number = log.logs.push(index) - 1;
    log.numbers.set(index, number);
    return number;
  }

  #isOwn(dot: LocalDot): boolean {
    return Math.floor(dot / DOTS_PER_LOG) === this.#log.index;
  }

  #touchedFields(changes: readonly Change[]): number {
    let touched = FIELD_DELETED_BIT;
    for (const { field } of changes) touched |= 1 << (this.#fields.get(field)?.number ?? 0);
    return touched;
  }

  #isLive(record: LocalDot): boolean {
    return (this.#scope.fold.record(record)?.live.length ?? 0) > 0;
  }

  /**
   * Returns the record's live items in the fields of the bit mask `wanted`. With `withValues`, also
   * reads their values.
   */
  #liveItems(record: LocalDot, wanted: number, withValues = false): readonly LiveChange[] {
    // Pairs of an operation's dot and the bit mask of its live items.
    const live = this.#scope.fold.record(record)?.live ?? [];
    const items: LiveChange[] = [];
    const reader = this.#reader;
    for (let i = 0; i < live.length; i += 2) {
      const dot = live[i]!;
      const log = this.#scope.logs[Math.floor(dot / DOTS_PER_LOG)]!;
      const sequence = dot % DOTS_PER_LOG;
      log.read(sequence, reader);
      const from = storedReader;
      const omitsValues =
        !withValues || log.stripped.has(sequence) || !log.values(sequence, reader, from);
      for (let item = 0; item < reader.changes; item++) {
        const start = from.at;
        if (!omitsValues && reader.actions[item] !== ACTIONS.delete) skipValue(from);
        // Skip the item unless it is live and its field is wanted.
        if (((live[i + 1]! >>> item) & (wanted >>> reader.fields[item]!) & 1) === 0) continue;
        const value = omitsValues ? NO_VALUE : from.bytes.subarray(start, from.at);
        items.push({
          dot,
          item,
          field: reader.fields[item]!,
          action: reader.actions[item]!,
          value,
        });
      }
    }
    return items;
  }
}

function supersede(masks: Map<LocalDot, number>, { dot, item }: LiveChange): void {
  masks.set(dot, ((masks.get(dot) ?? 0) | (1 << item)) >>> 0);
}

function changeAction(change: Change): number {
  if ('set' in change) return ACTIONS.set;
  if ('add' in change) return ACTIONS.add;
  return 'remove' in change ? ACTIONS.remove : ACTIONS.count;
}

function changeValue(change: Change): Value {
  if ('set' in change) return change.set;
  if ('add' in change) return change.add;
  return 'remove' in change ? change.remove : change.count;
}

function isValidAction(kind: FieldKind, action: number): boolean {
  if (kind === 'counter') return action === ACTIONS.count;
  const isSet = kind === 'aw-set' || kind === 'rw-set';
  return isSet ? action === ACTIONS.add || action === ACTIONS.remove : action === ACTIONS.set;
}

function writeError(
  reason: Exclude<WriteResult, { ok: true }>['reason'],
  message: string,
): WriteResult {
  return { ok: false, reason, message };
}

const noRecord: WriteResult = writeError(
  'no-record',
  'this replica does not have the record: read it again, or sync first',
);
