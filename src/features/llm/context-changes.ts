/**
 * Finds what a tool has changed in the context of an SDK's run, and makes the same changes on a replay, where the tool does not
 * run. Objects are changed in place, so references to them stay valid.
 *
 * Two kinds of objects are compared only by identity, because their contents do not belong to the run:
 * - A client: an instance of a class that holds more than data, such as a function or a socket.
 * - An object that the contexts of several messages share, such as a cache.
 */
import { randomUUID } from 'node:crypto';
import { types } from 'node:util';
import { InvalidDataError, isPlainObject, setField } from '../../core/kernel/index.ts';
import { decodeValue, encodeValue } from '../flow/values.ts';

/** The stored changes of one tool call. */
export interface ContextChanges {
  readonly id: string;
  readonly edit: Edit;
}

interface Edit {
  readonly is: 'edit';
  /** Set if the object is new. New objects are numbered in the order in which they occur. */
  readonly create?: ContainerKind;
  readonly fields: Readonly<Record<string, Change>>;
  readonly deleted?: readonly string[];
}

type Change =
  | Edit
  | { readonly is: 'value'; readonly value: unknown }
  | { readonly is: 'existing'; readonly path: readonly string[]; readonly edit?: Edit }
  | { readonly is: 'created'; readonly number: number };

type ContainerKind = 'object' | 'array' | 'map' | 'set';
type Fields = Map<string, unknown>;
/** For each object of a context: where it was found, and a shallow copy if its contents are tracked. */
type Snapshot = Map<unknown, { readonly path: readonly string[]; readonly fields: Fields | null }>;

const CREATE: Readonly<Record<ContainerKind, () => object>> = {
  object: () => ({}),
  array: () => [],
  map: () => new Map(),
  set: () => new Set(),
};
const SHARED = Symbol('shared');
/** The id of the message in whose context an object was seen. */
const owners = new WeakMap<object, string | typeof SHARED>();
/** The changes that an object already has. A context that is defined outside the handler outlives a replay. */
const applied = new WeakMap<object, Set<string>>();

/**
 * Tracks one context. Parallel tools share a snapshot: each stores what has changed since the previous one ended, and a replay
 * delivers their results in that order.
 */
export class ContextTracker {
  readonly #root: object;
  readonly #messageId: string;
  #snapshot: Snapshot = new Map();
  #running = 0;

  constructor(root: object, messageId: string) {
    this.#root = root;
    this.#messageId = messageId;
  }

  /** Call before each attempt of a tool, and `end` after it. */
  begin(): void {
    if (this.#running++ === 0) this.#snapshot = this.#takeSnapshot();
  }

  /**
   * Returns the changes, if there are any. With `mayRepeat` they are also undone, so that the next attempt does not make them
   * twice. That is not possible while another tool runs, because they could be its changes.
   *
   * @throws InvalidDataError if a change cannot be stored.
   */
  end(mayRepeat: boolean): ContextChanges | undefined {
    this.#running -= 1;
    const edited: object[] = [];
    const edit = findEdit(this.#root, this.#snapshot, edited);
    if (edit === undefined) return undefined;
    const id = randomUUID();
    if (mayRepeat && this.#running === 0) for (const one of edited) writeFields(one, this.#snapshot.get(one)!.fields!);
    else for (const one of edited) markApplied(one, id);
    // The changes of a failed attempt are not stored if it is repeated, so the other tools have to store them too.
    if (!mayRepeat) this.#snapshot = this.#takeSnapshot();
    return { id, edit };
  }

  /** Call instead of `end` for an attempt whose changes are not stored. They are undone, unless another tool is running. */
  abandon(): void {
    try {
      this.end(true);
    } catch {
      // The next attempt reports a change that cannot be stored, if it makes one too.
    }
  }

  /** Makes stored changes, unless the context already has them. */
  restore({ id, edit }: ContextChanges): void {
    if (applied.get(this.#root)?.has(id) === true) return;
    const before = this.#takeSnapshot();
    const created: object[] = [];
    const find = (parent: unknown, key: string): unknown => (before.get(parent)?.fields ?? readFields(parent as object)).get(key);
    const apply = (current: unknown, change: Change): unknown => {
      if (change.is === 'value') return change.value;
      if (change.is === 'created') return created[change.number];
      if (change.is === 'existing') {
        const found = change.path.reduce<unknown>((one, key) => expectObject(find(one, key)), this.#root);
        return change.edit === undefined ? found : apply(found, change.edit);
      }
      const target = change.create === undefined ? expectObject(current) : CREATE[change.create]();
      if (change.create !== undefined) created.push(target);
      if (owners.get(target) === SHARED || applied.get(target)?.has(id) === true) return target;
      markApplied(target, id);
      const fields = readFields(target);
      for (const key of change.deleted ?? []) fields.delete(key);
      for (const [key, field] of Object.entries(change.fields)) fields.set(key, apply(fields.get(key), field));
      writeFields(target, fields);
      return target;
    };
    apply(this.#root, edit);
    if (this.#running === 0) return;
    // The tools that are running must not store the restored changes again, but must still find their own.
    const after = this.#takeSnapshot();
    for (const [one, { path, fields }] of after) {
      const [known, old] = [this.#snapshot.get(one)?.fields, before.get(one)?.fields];
      if (fields === null || old == null) continue;
      if (known == null) after.delete(one);
      else after.set(one, { path, fields: rebase(known, old, fields) });
    }
    this.#snapshot = after;
  }

  #takeSnapshot(): Snapshot {
    const snapshot: Snapshot = new Map();
    const queue: [object, string[]][] = [[this.#root, []]];
    for (const [one, path] of queue) {
      if (snapshot.has(one)) continue;
      const owner = (owners.get(one) ?? this.#messageId) === this.#messageId ? this.#messageId : SHARED;
      owners.set(one, owner);
      const fields = owner === SHARED || (one !== this.#root && isClient(one)) ? null : readFields(one);
      snapshot.set(one, { path, fields });
      for (const [key, value] of fields ?? []) if (isReference(value)) queue.push([value, [...path, key]]);
    }
    return snapshot;
  }
}

/** Compares a context with its snapshot. Adds to `edited` the known objects that have changed or lead to one that has. */
function findEdit(root: object, snapshot: Snapshot, edited: object[]): Edit | undefined {
  const visited = new Set<unknown>();
  const created = new Map<unknown, number>();
  const compare = (one: object, before: Fields, path: string): Omit<Edit, 'is'> | undefined => {
    const now = readFields(one);
    const fields: Record<string, Change> = {};
    for (const [key, value] of now) {
      const isSame = before.has(key) && Object.is(before.get(key), value);
      const change = isSame ? findInKnown(value, `${path}.${key}`) : describe(value, `${path}.${key}`);
      if (change !== undefined) setField(fields, key, change);
    }
    const deleted = [...before.keys()].filter((key) => !now.has(key));
    if (deleted.length > 0) return { fields, deleted };
    return Object.keys(fields).length > 0 ? { fields } : undefined;
  };
  const findInKnown = (value: unknown, path: string): Edit | undefined => {
    const before = snapshot.get(value)?.fields;
    if (before == null || visited.has(value)) return undefined;
    visited.add(value);
    const one = value as object;
    if (owners.get(one) === SHARED || (one !== root && isClient(one))) return undefined;
    const difference = compare(one, before, path);
    if (difference !== undefined) edited.push(one);
    return difference && { is: 'edit', ...difference };
  };
  const describe = (value: unknown, path: string): Change => {
    const known = snapshot.get(value);
    if (known !== undefined) {
      const edit = findInKnown(value, path);
      return { is: 'existing', path: known.path, ...(edit && { edit }) };
    }
    if (created.has(value)) return { is: 'created', number: created.get(value)! };
    const create = containerKind(value);
    if (create === undefined) return { is: 'value', value: value === undefined ? value : decodeValue(encodeValue(value, path)) };
    created.set(value, created.size);
    return { is: 'edit', create, fields: {}, ...compare(value as object, new Map(), path) };
  };
  return findInKnown(root, 'context');
}

/** `fields` with the changes that lead from `before` to `after`. */
function rebase(fields: Fields, before: Fields, after: Fields): Fields {
  const result = new Map(fields);
  for (const key of before.keys()) if (!after.has(key)) result.delete(key);
  for (const [key, value] of after) if (!before.has(key) || !Object.is(before.get(key), value)) result.set(key, value);
  return result;
}

function containerKind(value: unknown): ContainerKind | undefined {
  if (Array.isArray(value)) return 'array';
  if (types.isMap(value)) return 'map';
  if (types.isSet(value)) return 'set';
  return isPlainObject(value) ? 'object' : undefined;
}

function isClient(one: object): boolean {
  if (containerKind(one) !== undefined) return false;
  const reachable = new Set<object>([one]);
  for (const next of reachable) {
    if (typeof next === 'function' || types.isPromise(next) || Object.getOwnPropertySymbols(next).length > 0) return true;
    for (const value of readFields(next).values()) if (isReference(value)) reachable.add(value);
  }
  return false;
}

/** The contents of an object by key. A map, a set or a date is read as a list. Getters are not called. */
function readFields(one: object): Fields {
  if (types.isUint8Array(one)) return new Map([['base64', Buffer.from(one).toString('base64')]]);
  if (ArrayBuffer.isView(one)) return new Map();
  const list = types.isMap(one) ? [...one].flat() : types.isSet(one) ? [...one] : types.isDate(one) ? [one.getTime()] : one;
  if (Array.isArray(list)) return new Map(Array.from(list, (value: unknown, index) => [String(index), value]));
  const descriptors = Object.entries(Object.getOwnPropertyDescriptors(one));
  return new Map(descriptors.flatMap(([key, field]) => (field.enumerable && 'value' in field ? [[key, field.value]] : [])));
}

function writeFields(one: object, fields: Fields): void {
  const list = [...fields.values()];
  if (types.isUint8Array(one)) one.set(Buffer.from(list[0] as string, 'base64'));
  else if (types.isDate(one)) one.setTime(list[0] as number);
  else if (types.isSet(one)) {
    one.clear();
    for (const value of list) one.add(value);
  } else if (one instanceof Map) {
    one.clear();
    for (let index = 0; index < list.length; index += 2) one.set(list[index], list[index + 1]);
  } else {
    const now = readFields(one);
    if (Array.isArray(one) && one.length !== list.length) one.length = list.length;
    for (const key of now.keys()) if (!fields.has(key)) Reflect.deleteProperty(one, key);
    for (const [key, value] of fields)
      if (!now.has(key) || !Object.is(now.get(key), value)) setField(one as Record<string, unknown>, key, value);
  }
}

function markApplied(one: object, id: string): void {
  applied.set(one, (applied.get(one) ?? new Set<string>()).add(id));
}

function expectObject(value: unknown): object {
  if (isReference(value)) return value;
  throw new InvalidDataError('the context no longer has the object that the tool changed');
}

export function isReference(value: unknown): value is object {
  return typeof value === 'function' || (typeof value === 'object' && value !== null);
}
