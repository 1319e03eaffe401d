/**
 * How an actor declares its tables: the type of their values, and whose data each holds. The
 * erasure and the export of an end user follow these declarations.
 */
import type { Json } from '../kernel/index.ts';
import type { Effects } from './actor.ts';

/**
 * A table's name, which also declares the type of its values. `valueType` exists only for the
 * compiler.
 */
export type TableOf<Name extends string, Value> = Name & { readonly valueType?: Value };

/** The values of a table. They are any JSON if its name declares no type. */
export type TableValue<Table> = 'valueType' extends keyof Table
  ? Exclude<Table['valueType'], undefined>
  : Json;

export type RecordOf<Table> = Readonly<{ key: string; value: TableValue<Table> }>;

/** Selects the records of one table among those of an actor. */
export function isRecordOf<Table extends string>(
  table: Table,
  record: { readonly table: string; readonly value: unknown },
): record is { readonly table: string; readonly value: TableValue<Table> } {
  return record.table === table;
}

/** Gives a value that was read from a table the type that the table declares. */
export function recordValue<Table extends string>(_table: Table, value: Json): TableValue<Table> {
  return value as TableValue<Table>;
}

export function parseRecordValue<Table extends string>(
  _table: Table,
  text: string,
): TableValue<Table> {
  return JSON.parse(text) as TableValue<Table>;
}

/** Each record belongs to a message, and so to that message's user. */
export interface MessageTable {
  readonly owner: 'message';
  /**
   * Where a record names its message. `fields` are the value's `id` and `message`. The last four
   * are types of value. With `key-before-text`, the rest of the key may quote the user, so the
   * journal's deletions are erased too.
   */
  readonly idIn:
    | 'key'
    | 'key-after-time'
    | 'key-after-slash'
    | 'key-before-text'
    | 'fields'
    | 'output'
    | 'transfer'
    | 'envelope'
    | 'dead-letter';
  /**
   * - `running`: a record means that its message has not ended, so an erasure waits for it.
   * - `open`: other unfinished work, which an erasure stops first.
   * - `attached`: the actor deletes the record together with that work.
   * - `finished`: the record outlives its message, and an erasure deletes it. The actor must keep
   *   no copy in memory.
   */
  readonly lifetime: 'running' | 'open' | 'attached' | 'finished';
  /** False if the table only indexes or repeats what others contain. */
  readonly isExported: boolean;
}

/** Each record has `/<hash of its user>/` in its key. */
export interface UserTable {
  readonly owner: 'user';
}

/** A table that erasure and export skip. */
export interface UnownedTable {
  readonly owner: 'none';
  readonly reason: string;
}

/** The names in `Tables`. It fails to compile unless each declaration is `Allowed`. */
export type DeclaredTable<
  Tables extends Readonly<Record<string, Allowed>>,
  Allowed,
> = keyof Tables & string;

/**
 * The effects of an actor that writes only to the given tables, and only the values that they
 * declare.
 */
export interface TableEffects<Table extends string = string> extends Effects {
  put<Name extends Table>(table: Name, key: string, value: TableValue<Name> | null): void;
  /** A deletion stores no data, so its table may be one that a request names. */
  put(table: string, key: string, value: null): void;
}
