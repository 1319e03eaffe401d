/**
 * Reads the variables that a step's function has captured in its closure. When a handler is replayed, their values show whether
 * each parallel step is working on the same item as before. Only V8's inspector can read closures. The inspector session stays in
 * this process and opens no port.
 */
import type { Debugger, Runtime, Session } from 'node:inspector';
import { types } from 'node:util';
import { runInThisContext } from 'node:vm';
import { errorMessage } from '../../core/kernel/index.ts';

const VALUES_MAX = 64;
const NESTING_MAX = 2;
/** The inspector's object group, so that all handles of one inspection can be released together. */
const GROUP = 'skein';
const NAME = String.raw`[\p{ID_Start}$_][\p{ID_Continue}$]*`;
const IDENTIFIER = new RegExp(NAME, 'gu');
/**
 * Matches a variable that is used as a whole: it is passed on or has a method called, so any of its fields may be read. In
 * `send(job)` it matches `job`, but not in `send(job.id)`.
 */
const WHOLE = new RegExp(String.raw`(${NAME})(?![\p{ID_Continue}$]|\??\.${NAME}(?![\p{ID_Continue}$(]))`, 'gu');
/** Matches lookups such as `items[worker]` and `items.get(worker)`. */
const LOOKUP = new RegExp(String.raw`(${NAME})(?:\[|\.get\()(${NAME})[\])]`, 'gu');

type Scope = { readonly description: string; readonly object: Readonly<Record<string, unknown>> };
type Connection = { readonly session: Session; readonly boxId: string };

/** A slot through which this code and the inspector pass values to each other. */
const box: { value?: unknown } = {};
let connection: Connection | null | undefined;

export interface Captured {
  /** The captured values by their path, such as `job.id`. */
  readonly values: Map<string, unknown>;
  /** Whether the function may use further values. The inspector does not show the `this` of an arrow function. */
  isPartial: boolean;
}

/**
 * Collects the values that `fn` uses: the captured variables and fields that its source mentions, and its bound arguments. A
 * captured function is searched recursively, up to `NESTING_MAX` levels; `captured` and `path` are the state of that recursion.
 *
 * At most `VALUES_MAX` values are kept. Those that the source names come first, before the other fields of objects that it uses
 * as a whole.
 */
export function capturedValues(
  fn: Function,
  captured: Captured = { values: new Map(), isPartial: false },
  path: readonly string[] = [],
): Captured {
  const { scopes, bound, receiver } = inspectFunction(fn);
  const text = Function.prototype.toString.call(fn);
  const identifiers = new Set(text.match(IDENTIFIER));
  const variables = new Map<string, unknown>();
  const found = Array.from(bound, (value, index): [string, unknown] => [`argument ${index + 1}`, value]);
  if (receiver !== undefined) found.push(['this', receiver]);
  const usedAsWhole = new Set([...found.map(([name]) => name), ...Array.from(text.matchAll(WHOLE), ([, name]) => name)]);
  const searched = Array.from(scopes).filter(({ description }) => !description.startsWith('Global'));
  for (const name of identifiers) {
    try {
      const scope = searched.find(({ object }) => Object.hasOwn(object, name));
      if (scope === undefined) continue;
      const value = scope.object[name];
      variables.set(name, value);
      // Skip module-level objects and functions. They are mostly clients and libraries, and the same for every branch.
      if (!/^(?:Module|Script)/.test(scope.description) || Object(value) !== value) found.push([name, value]);
    } catch {
      // The variable is not initialised yet.
    }
  }
  for (const [, name, key] of text.matchAll(LOOKUP)) {
    if (variables.has(key!)) found.push([`${name}[${key}]`, readEntry(variables.get(name!), variables.get(key!))]);
  }
  const mentionedFields = found.flatMap(([name, value]) => readFields(name, value, identifiers));
  const otherFields = found.flatMap(([name, value]) => (usedAsWhole.has(name) ? readFields(name, value, null) : []));
  const { values } = captured;
  const add = (list: readonly [string, unknown][]): void => {
    for (const [name, value] of list) {
      if (typeof value !== 'function' && values.size < VALUES_MAX) values.set([...path, name].join('.'), value);
    }
  };
  add([...found, ...mentionedFields]);
  for (const [name, value] of found) {
    if (typeof value === 'function' && path.length < NESTING_MAX && values.size < VALUES_MAX) {
      capturedValues(value, captured, [...path, name]);
    }
  }
  add(otherFields);
  // `this` is unreadable in the step's own function, and in captured functions without a prototype, such as arrow functions.
  captured.isPartial ||= identifiers.has('this') && (path.length === 0 || !('prototype' in fn));
  return captured;
}

/** False under Node's permission model, and in a Node that was built without the inspector. */
export function isInspectorAvailable(): boolean {
  return process.features.inspector && process.permission === undefined;
}

/** Where a function is defined. A bound or built-in function has no position. */
export function functionPosition(fn: Function): Debugger.Location | undefined {
  return inspectFunction(fn, false).position;
}

/** Looks up `key` in an object or a `Map` without running a getter or a proxy trap. */
function readEntry(value: unknown, key: unknown): unknown {
  if (typeof value !== 'object' || value === null || types.isProxy(value)) return undefined;
  if (types.isMap(value)) return Map.prototype.get.call(value, key);
  return typeof key === 'string' || typeof key === 'number' ? Object.getOwnPropertyDescriptor(value, key)?.value : undefined;
}

/**
 * The data fields of `value` with these keys, as `[path, value]` pairs. If `keys` is null, returns all fields of an object, and
 * none of an array.
 */
function readFields(name: string, value: unknown, keys: Iterable<string> | null): [string, unknown][] {
  if (typeof value !== 'object' || value === null || types.isProxy(value)) return [];
  const isList = Array.isArray(value) || ArrayBuffer.isView(value);
  return [...(keys ?? (isList ? [] : Object.keys(value).slice(0, VALUES_MAX)))].flatMap((key): [string, unknown][] => {
    const field: unknown = Object.getOwnPropertyDescriptor(value, key)?.value;
    return field === undefined || typeof field === 'function' ? [] : [[`${name}.${key}`, field]];
  });
}

/**
 * Reads a function's closure scopes, bound arguments and bound `this`. The inspector returns only ids of objects, so each object
 * is fetched by having the inspector assign it to `box`.
 */
function inspectFunction(
  fn: Function,
  readsValues = true,
): {
  readonly position?: Debugger.Location | undefined;
  readonly scopes: ArrayLike<Scope>;
  readonly bound: ArrayLike<unknown>;
  readonly receiver?: unknown;
} {
  if (connection === undefined) connection = connect();
  if (connection === null) return { scopes: [], bound: [] };
  const { session, boxId } = connection;
  const onBox = (functionDeclaration: string, ...given: Runtime.CallArgument[]): Runtime.RemoteObject =>
    post(session, 'Runtime.callFunctionOn', { objectId: boxId, functionDeclaration, arguments: given, objectGroup: GROUP })
      .result;
  try {
    box.value = fn;
    const { objectId } = onBox('function () { return this.value }');
    const { internalProperties = [] } = post(session, 'Runtime.getProperties', { objectId, ownProperties: true });
    const position = internalProperties.find(({ name }) => name === '[[FunctionLocation]]')?.value?.value as Debugger.Location;
    if (!readsValues) return { scopes: [], bound: [], position };
    const read = (name: string): never[] | undefined => {
      const id = internalProperties.find((property) => property.name === name)?.value?.objectId;
      if (id === undefined) return undefined;
      onBox('function (value) { this.value = value }', { objectId: id });
      return box.value as never[];
    };
    return { scopes: read('[[Scopes]]') ?? [], bound: read('[[BoundArgs]]') ?? [], receiver: read('[[BoundThis]]') };
  } finally {
    box.value = undefined;
    post(session, 'Runtime.releaseObjectGroup', { objectGroup: GROUP });
  }
}

function connect(): Connection | null {
  // The inspector finds `box` through a temporary global variable. Use the main context's global object, because a test runner
  // may load this module in another context.
  const name = 'skeinInspectorBox';
  const global = runInThisContext('globalThis') as object;
  try {
    const session = new (process.getBuiltinModule('node:inspector').Session)();
    session.connect();
    Reflect.set(global, name, box);
    return { session, boxId: post(session, 'Runtime.evaluate', { expression: name }).result.objectId! };
  } catch (error) {
    process.emitWarning(
      `parallel steps follow I/O outside a step, and without Node's inspector a later run cannot check that each has the same item (${errorMessage(error)}); move that I/O into steps`,
      'SkeinWarning',
    );
    return null;
  } finally {
    Reflect.deleteProperty(global, name);
  }
}

type Reply = { result: Runtime.RemoteObject; internalProperties?: Runtime.InternalPropertyDescriptor[] };

/** Sends an inspector command synchronously: a session in the same thread replies at once. */
export function post(session: Session, method: string, parameters: object): Reply {
  const outcome: { error?: Error | null; reply?: unknown } = {};
  session.post(method, parameters, (error, reply) => void Object.assign(outcome, { error, reply }));
  if (outcome.error != null) throw outcome.error;
  return outcome.reply as Reply;
}
