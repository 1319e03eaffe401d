/**
 * Reads the variables that a step's function has captured in its closure, which a simulation
 * compares between replays.
 */
import { types } from 'node:util';
import { inspectFunction } from '../engine/inspector.ts';

const VALUES_MAX = 64;
const NESTING_MAX = 2;
const NAME = String.raw`[\p{ID_Start}$_][\p{ID_Continue}$]*`;
const IDENTIFIER = new RegExp(NAME, 'gu');
/** Matches lookups such as `items[worker]` and `items.get(worker)`. */
const LOOKUP = new RegExp(String.raw`(${NAME})(?:\[|\.get\()(${NAME})[\])]`, 'gu');

/**
 * Collects the values that `fn` uses, by their path: the captured variables that its source
 * mentions, and its bound arguments. A captured function is searched recursively, up to
 * `NESTING_MAX` levels; `values` and `path` are the state of that recursion.
 */
export function capturedValues(
  fn: Function,
  values: Map<string, unknown> = new Map(),
  path: readonly string[] = [],
): Map<string, unknown> {
  const { scopes, bound, receiver } = inspectFunction(fn);
  const text = Function.prototype.toString.call(fn);
  const variables = new Map<string, unknown>();
  const found = Array.from(bound, (value, index): [string, unknown] => [
    `argument ${index + 1}`,
    value,
  ]);
  if (receiver !== undefined) found.push(['this', receiver]);

  const searched = Array.from(scopes).filter(
    ({ description }) => !description.startsWith('Global'),
  );
  for (const name of new Set(text.match(IDENTIFIER))) {
    try {
      const scope = searched.find(({ object }) => Object.hasOwn(object, name));
      if (scope === undefined) continue;
      const value = scope.object[name];
      variables.set(name, value);
      // Skip module-level objects and functions. They are mostly clients and libraries.
      if (!/^(?:Module|Script)/.test(scope.description) || Object(value) !== value) {
        found.push([name, value]);
      }
    } catch {
      // The variable is not initialised yet.
    }
  }
  for (const [, name, key] of text.matchAll(LOOKUP)) {
    const isListed = found.some(([listed]) => listed === name);
    if (!isListed && variables.has(key!)) {
      found.push([`${name}[${key}]`, readEntry(variables.get(name!), variables.get(key!))]);
    }
  }

  for (const [name, value] of found) {
    if (values.size >= VALUES_MAX) break;
    if (typeof value !== 'function') values.set([...path, name].join('.'), value);
    else if (path.length < NESTING_MAX) capturedValues(value, values, [...path, name]);
  }
  return values;
}

/** Looks up `key` in an object or a `Map` without running a getter or a proxy trap. */
function readEntry(value: unknown, key: unknown): unknown {
  if (typeof value !== 'object' || value === null || types.isProxy(value)) return undefined;
  if (types.isMap(value)) return Map.prototype.get.call(value, key);
  return typeof key === 'string' || typeof key === 'number'
    ? Object.getOwnPropertyDescriptor(value, key)?.value
    : undefined;
}
