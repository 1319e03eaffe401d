/**
 * Finds what a tool has changed in the context of an SDK's run, and makes the same changes on a
 * replay, where the tool does not run. Objects are changed in place, so references to them stay
 * valid.
 *
 * The data in a context belongs to its message. Two kinds of objects do not, and are compared only
 * by identity:
 * - An object that the application has marked with `shared`, such as a cache.
 * - A client: an instance of a class that holds more than data, such as a function or a socket, or
 *   an object with methods that several messages hold, such as a logger.
 */
import { randomUUID } from 'node:crypto';
import { types } from 'node:util';
import {
  checkArgument,
  InvalidDataError,
  is,
  isPlainObject,
  setField,
} from '../../../core/kernel/index.ts';
import { decodeValue, encodeValue } from '../engine/storage/values.ts';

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
/**
 * For each object of a context: where it was found, and a shallow copy if its contents are tracked.
 */
type Snapshot = Map<
  unknown,
  {
    readonly path: readonly string[];
    readonly parent?: object | undefined;
    readonly fields: Fields | null;
  }
>;

const CREATE: Readonly<Record<ContainerKind, () => object>> = {
  object: () => ({}),
  array: () => [],
  map: () => new Map(),
  set: () => new Set(),
};
const SEVERAL = Symbol('several');
/** The id of the message whose context holds an object. Data that several hold is read-only. */
const owners = new WeakMap<object, string | typeof SEVERAL>();
const marked = new WeakSet<object>();
/**
 * The changes that an object already has. A context that is defined outside the handler outlives a
 * replay.
 */
const applied = new WeakMap<object, Set<string>>();

/**
 * Marks an object that outlives a message, and returns it. In a run's context, changes to it and to
 * its contents are never stored, undone or restored. As a `session`, it never gets a stored write
 * again.
 *
 * @example
 * const cache = shared(new Map());
 */
export function shared<T extends object>(value: T): T {
  checkArgument('shared', 'value', value, is.rule('an object', isReference));
  marked.add(value);
  return value;
}

export function isShared(value: object): boolean {
  return marked.has(value);
}

/**
 * Call when a run gets its context. The run may write to it from then on, so no other message may
 * store changes in its objects.
 */
export function claimContext(context: unknown, messageId: string): void {
  if (isReference(context)) new ContextTracker(context, messageId).claim();
}

/**
 * Call with a context that every message of an agent gets, so that the first of them does not count
 * as its only holder.
 */
export function claimForAll(context: unknown): void {
  if (isReference(context)) owners.set(context, SEVERAL);
}

/**
 * Tracks one context. Parallel tools share a snapshot: each stores what has changed since the
 * previous one ended, and a replay delivers their results in that order.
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

  /** Notes that the message holds the context's objects, which `begin` does too. */
  claim(): void {
    this.#takeSnapshot();
  }

  /** Call before each attempt of a tool, and `end` after it. */
  begin(): void {
    if (this.#running++ === 0) this.#snapshot = this.#takeSnapshot();
  }

  /**
   * Returns the changes, if there are any. With `mayRepeat` they are also undone, so that the next
   * attempt does not make them twice. That is not possible while another tool runs, because they
   * could be its changes.
   *
   * @throws InvalidDataError if a change cannot be stored, or is in data that another message holds
   *   too.
   */
  end(mayRepeat: boolean): ContextChanges | undefined {
    this.#running -= 1;
    refuseSharedChanges(this.#snapshot);
    const edited: object[] = [];
    const edit = findEdit(this.#root, this.#snapshot, edited);
    if (edit === undefined) return undefined;
    const id = randomUUID();
    if (mayRepeat && this.#running === 0) {
      for (const one of edited) writeFields(one, this.#snapshot.get(one)!.fields!);
    } else {
      for (const one of edited) markApplied(one, id);
    }
    // The changes of a failed attempt are not stored if it is repeated, so the other tools have to
    // store them too.
    if (!mayRepeat) this.#snapshot = this.#takeSnapshot();
    return { id, edit };
  }

  /**
   * Call instead of `end` for an attempt whose changes are not stored. They are undone, unless
   * another tool is running.
   */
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
    const find = (parent: unknown, key: string): unknown =>
      (before.get(parent)?.fields ?? readFields(parent as object)).get(key);
    const apply = (current: unknown, change: Change): unknown => {
      if (change.is === 'value') return change.value;
      if (change.is === 'created') return created[change.number];
      if (change.is === 'existing') {
        const found = change.path.reduce<unknown>(
          (one, key) => expectObject(find(one, key)),
          this.#root,
        );
        return change.edit === undefined ? found : apply(found, change.edit);
      }
      const target = change.create === undefined ? expectObject(current) : CREATE[change.create]();
      if (change.create !== undefined) created.push(target);
      if (!isOwn(target) || applied.get(target)?.has(id) === true) return target;
      markApplied(target, id);
      const fields = readFields(target);
      for (const key of change.deleted ?? []) fields.delete(key);
      for (const [key, field] of Object.entries(change.fields)) {
        fields.set(key, apply(fields.get(key), field));
      }
      writeFields(target, fields);
      return target;
    };
    apply(this.#root, edit);
    if (this.#running === 0) return;
    // The tools that are running must not store the restored changes again, but must still find
    // their own.
    const after = this.#takeSnapshot();
    for (const [one, { fields, ...place }] of after) {
      const known = this.#snapshot.get(one)?.fields;
      const old = before.get(one)?.fields;
      if (fields === null || old == null) continue;
      if (known == null) after.delete(one);
      else after.set(one, { ...place, fields: rebase(known, old, fields) });
    }
    this.#snapshot = after;
  }

  #takeSnapshot(): Snapshot {
    const snapshot: Snapshot = new Map();
    const queue: [object, string[], object?][] = [[this.#root, []]];
    for (const [one, path, parent] of queue) {
      if (snapshot.has(one)) continue;
      const isOnlyHolder = [one, parent ?? one].every(
        (held) => (owners.get(held) ?? this.#messageId) === this.#messageId,
      );
      owners.set(one, isOnlyHolder ? this.#messageId : SEVERAL);
      const isOpaque =
        marked.has(one) || (isOnlyHolder ? one !== this.#root && isClient(one) : hasMethods(one));
      const fields = isOpaque ? null : readFields(one);
      snapshot.set(one, { path, parent, fields });
      for (const [key, value] of fields ?? []) {
        if (isReference(value)) queue.push([value, [...path, key], one]);
      }
    }
    return snapshot;
  }
}

function isOwn(one: object): boolean {
  return !marked.has(one) && owners.get(one) !== SEVERAL;
}

/**
 * Throws if data that several messages hold has changed, because nobody can tell whose change it
 * is.
 */
function refuseSharedChanges(snapshot: Snapshot): void {
  for (const [key, { fields }] of snapshot) {
    let one = key as object;
    if (fields === null || owners.get(one) !== SEVERAL || hasMethods(one)) continue;
    const now = readFields(one);
    const isSame =
      now.size === fields.size &&
      [...now].every(([name, value]) => fields.has(name) && Object.is(fields.get(name), value));
    if (isSame) continue;
    // Name the outermost shared object. The keys inside it may be other users' data.
    for (let above; (above = snapshot.get(one)?.parent) !== undefined && !isOwn(above);) {
      one = above;
    }
    const name = ['context', ...snapshot.get(one)!.path].join('.');
    throw new InvalidDataError(
      `another message holds ${name} too; create it in the handler, or mark it with shared()`,
    );
  }
}

function hasMethods(one: object): boolean {
  if (isPlainObject(one)) {
    return [...readFields(one).values()].some((value) => typeof value === 'function');
  }
  return containerKind(one) === undefined && !types.isDate(one) && !ArrayBuffer.isView(one);
}

/**
 * Compares a context with its snapshot. Adds to `edited` the known objects that have changed or
 * lead to one that has.
 */
function findEdit(root: object, snapshot: Snapshot, edited: object[]): Edit | undefined {
  const visited = new Set<unknown>();
  const created = new Map<unknown, number>();
  const compare = (one: object, before: Fields, path: string): Omit<Edit, 'is'> | undefined => {
    const now = readFields(one);
    const fields: Record<string, Change> = {};
    for (const [key, value] of now) {
      const isSame = before.has(key) && Object.is(before.get(key), value);
      const change = isSame
        ? findInKnown(value, `${path}.${key}`)
        : describe(value, `${path}.${key}`);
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
    if (!isOwn(one) || (one !== root && isClient(one))) return undefined;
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
    if (isReference(value) && marked.has(value)) {
      throw new InvalidDataError(
        `${path} is marked with shared(), so it is not stored; put it into the context before the run`,
      );
    }
    const create = containerKind(value);
    if (create === undefined) {
      return {
        is: 'value',
        value: value === undefined ? value : decodeValue(encodeValue(value, path)),
      };
    }
    created.set(value, created.size);
    return { is: 'edit', create, fields: {}, ...compare(value as object, new Map(), path) };
  };
  return findInKnown(root, 'context');
}

/** `fields` with the changes that lead from `before` to `after`. */
function rebase(fields: Fields, before: Fields, after: Fields): Fields {
  const result = new Map(fields);
  for (const key of before.keys()) if (!after.has(key)) result.delete(key);
  for (const [key, value] of after) {
    if (!before.has(key) || !Object.is(before.get(key), value)) result.set(key, value);
  }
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
    if (
      typeof next === 'function' ||
      types.isPromise(next) ||
      Object.getOwnPropertySymbols(next).length > 0
    ) {
      return true;
    }
    for (const value of readFields(next).values()) if (isReference(value)) reachable.add(value);
  }
  return false;
}

/**
 * The contents of an object by key. A map, a set or a date is read as a list. Getters are not
 * called.
 */
function readFields(one: object): Fields {
  if (types.isUint8Array(one)) return new Map([['base64', Buffer.from(one).toString('base64')]]);
  if (ArrayBuffer.isView(one)) return new Map();
  const list = types.isMap(one)
    ? [...one].flat()
    : types.isSet(one)
      ? [...one]
      : types.isDate(one)
        ? [one.getTime()]
        : one;
  if (Array.isArray(list)) {
    return new Map(Array.from(list, (value: unknown, index) => [String(index), value]));
  }
  const descriptors = Object.entries(Object.getOwnPropertyDescriptors(one));
  return new Map(
    descriptors.flatMap(([key, field]) =>
      field.enumerable && 'value' in field ? [[key, field.value]] : [],
    ),
  );
}

function writeFields(one: object, fields: Fields): void {
  const list = [...fields.values()];
  if (types.isUint8Array(one)) {
    one.set(Buffer.from(list[0] as string, 'base64'));
  } else if (types.isDate(one)) {
    one.setTime(list[0] as number);
  } else if (types.isSet(one)) {
    one.clear();
    for (const value of list) one.add(value);
  } else if (one instanceof Map) {
    one.clear();
    for (let index = 0; index < list.length; index += 2) one.set(list[index], list[index + 1]);
  } else {
    const now = readFields(one);
    if (Array.isArray(one) && one.length !== list.length) one.length = list.length;
    for (const key of now.keys()) if (!fields.has(key)) Reflect.deleteProperty(one, key);
    for (const [key, value] of fields) {
      if (!now.has(key) || !Object.is(now.get(key), value)) {
        setField(one as Record<string, unknown>, key, value);
      }
    }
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
