/**
 * Canonical JSON (RFC 8785): equal values have equal text, and so equal hashes. Unlike the RFC it
 * also accepts unpaired surrogates, which it escapes. Values from users have already been validated
 * by `copyJson` in `copy.ts`, so a value that is not JSON indicates a bug in Skein.
 */
import { assert } from './assert.ts';

export type Json =
  | null
  | boolean
  | number
  | string
  | readonly Json[]
  | { readonly [key: string]: Json };

// Twice what `copyJson` accepts, to allow for the records that wrap a caller's value.
const DEPTH_MAX = 512;

/** Throws `InvariantError` for what is not JSON. Keys whose value is undefined are left out. */
export function canonicalJson(value: unknown, depth = 0): string {
  if (depth > DEPTH_MAX) assert(false, `canonical JSON is limited to a depth of ${DEPTH_MAX}`);
  switch (typeof value) {
    case 'string':
      return quoted(value);
    case 'boolean':
      return value ? 'true' : 'false';
    case 'number':
      if (!Number.isFinite(value)) {
        assert(false, `canonical JSON allows only finite numbers, got ${value}`);
      }
      return String(value);
    case 'object':
      if (value === null) return 'null';
      return Array.isArray(value)
        ? stringifyArray(value, depth)
        : stringifyObject(value as Record<string, unknown>, depth);
    default:
      assert(false, `canonical JSON does not allow values of type ${typeof value}`);
  }
}

function stringifyArray(list: readonly unknown[], depth: number): string {
  let text = '[';
  // Iterate by index, so that a hole is rejected instead of skipped.
  for (let i = 0; i < list.length; i++) {
    text += (i === 0 ? '' : ',') + canonicalJson(list[i], depth + 1);
  }
  return `${text}]`;
}

function stringifyObject(object: Record<string, unknown>, depth: number): string {
  assertPlainObject(object);
  const keys = sortedKeys(object);
  let text = '{';
  for (let i = 0; i < keys.length; i++) {
    const key = keys[i]!;
    const field = object[key];
    if (field !== undefined) {
      text += (text.length === 1 ? '' : ',') + quotedKey(key) + canonicalJson(field, depth + 1);
    }
  }
  return text + '}';
}

// Size of the cache of quoted keys; enough for the program's own field names.
const NAMES_MAX = 4096;
const quotedKeys = new Map<string, string>();

function quotedKey(key: string): string {
  const known = quotedKeys.get(key);
  if (known !== undefined) return known;
  const name = `${quoted(key)}:`;
  if (quotedKeys.size < NAMES_MAX && key.length <= 64) quotedKeys.set(key, name);
  return name;
}

// Up to this many keys, an in-place insertion sort beats `sort`, which allocates.
const INSERTION_SORT_MAX = 24;

/** The object's keys, sorted by UTF-16 code units. */
export function sortedKeys(object: object): string[] {
  const keys = Object.keys(object);
  for (let i = 1; i < keys.length; i++) {
    const key = keys[i]!;
    if (keys[i - 1]! <= key) continue;
    if (keys.length > INSERTION_SORT_MAX) return keys.toSorted();
    let at = i;
    for (; at > 0 && keys[at - 1]! > key; at--) keys[at] = keys[at - 1]!;
    keys[at] = key;
  }
  return keys;
}

function assertPlainObject(object: object): void {
  const prototype: unknown = Object.getPrototypeOf(object);
  if (prototype !== Object.prototype && prototype !== null) {
    assert(false, 'canonical JSON allows only plain objects and arrays');
  }
}

/** Throws if `canonicalJson` would, without building the text. */
export function assertCanonical(value: unknown, depth = 0): void {
  if ((typeof value === 'string' || Number.isFinite(value)) && depth <= DEPTH_MAX) return;
  if (typeof value !== 'object' || value === null || depth > DEPTH_MAX) {
    return void canonicalJson(value, depth);
  }
  if (Array.isArray(value)) {
    for (let i = 0; i < value.length; i++) assertCanonical(value[i], depth + 1);
    return;
  }
  assertPlainObject(value);
  for (const key in value) {
    const field = (value as Record<string, unknown>)[key];
    if (field !== undefined) assertCanonical(field, depth + 1);
  }
}

/**
 * Like `canonicalJson`, but as lenient as `JSON.stringify`. Use it for comparisons, never for
 * signing.
 */
export function sortedJson(value: unknown): string {
  return JSON.stringify(value, (_, each: unknown) =>
    typeof each === 'object' && each !== null && !Array.isArray(each)
      ? Object.fromEntries(Object.entries(each).toSorted(([a], [b]) => (a < b ? -1 : 1)))
      : each,
  );
}

/** Deep equality of JSON values, ignoring the order of properties. */
export function equalJson(a: unknown, b: unknown): boolean {
  if (a === b) return true;
  if (typeof a !== 'object' || typeof b !== 'object' || a === null || b === null) return false;
  if (Array.isArray(a) || Array.isArray(b)) {
    return (
      Array.isArray(a) &&
      Array.isArray(b) &&
      a.length === b.length &&
      a.every((each, i) => equalJson(each, b[i]))
    );
  }
  const left = Object.entries(a);
  const right = b as Readonly<Record<string, unknown>>;
  return (
    left.length === Object.keys(right).length &&
    left.every(([name, each]) => Object.hasOwn(right, name) && equalJson(each, right[name]))
  );
}

const MAY_NEED_ESCAPING = /[^ !#-[\]-~]/; // anything except printable ASCII that needs no escaping

const CONTROL = /[^ -\uffff]/;
const LONE_SURROGATE = /\p{Surrogate}/u;
const LONG_CHARS = 1024; // from this length, four simple scans are quicker than that pattern

function quoted(text: string): string {
  const needsEscaping =
    text.length < LONG_CHARS
      ? MAY_NEED_ESCAPING.test(text)
      : text.includes('"') ||
        text.includes('\\') ||
        CONTROL.test(text) ||
        LONE_SURROGATE.test(text);
  return needsEscaping ? JSON.stringify(text) : `"${text}"`;
}
