/** Reads the variables that a function has captured. Only V8's inspector can; its session stays in this process and opens no port. */
import type { Runtime, Session } from 'node:inspector';
import { types } from 'node:util';
import { runInThisContext } from 'node:vm';
import { messageOf } from '../../core/kernel/index.ts';

const VALUES_MAX = 32;
const NESTING_MAX = 2;
const GROUP = 'skein';
const IDENTIFIER = /[\p{ID_Start}$_][\p{ID_Continue}$]*/gu;
const SHARED_SCOPE = /^(?:Module|Script|Global)/;

type Scope = { readonly description: string; readonly object: Readonly<Record<string, unknown>> };
type Connection = { readonly session: Session; readonly boxId: string };

/** What this code and the inspector pass to each other. */
const box: { value?: unknown } = {};
let connection: Connection | null | undefined;

/** The local variables and their fields that `fn` names, its bound arguments, and those of functions among them, by their path. */
export function capturedValues(
  fn: Function,
  values: Map<string, unknown> = new Map(),
  path: string[] = [],
): Map<string, unknown> {
  const { scopes, bound } = internalsOf(fn);
  const found = Array.from(bound, (value, index): [string, unknown] => [`argument ${index + 1}`, value]);
  const locals = Array.from(scopes).filter(({ description }) => !SHARED_SCOPE.test(description));
  const words = new Set(Function.prototype.toString.call(fn).match(IDENTIFIER));
  for (const name of words) {
    try {
      const scope = locals.find(({ object }) => Object.hasOwn(object, name));
      if (scope !== undefined) found.push([name, scope.object[name]]);
    } catch {
      // It is not initialised yet.
    }
  }
  found.push(...found.flatMap(([name, value]) => fieldsOf(name, value, words)));
  for (const [name, value] of found)
    if (typeof value !== 'function' && values.size < VALUES_MAX) values.set([...path, name].join('.'), value);
  for (const [name, value] of found)
    if (typeof value === 'function' && path.length < NESTING_MAX && values.size < VALUES_MAX)
      capturedValues(value, values, [...path, name]);
  return values;
}

function fieldsOf(name: string, value: unknown, words: ReadonlySet<string>): [string, unknown][] {
  if (typeof value !== 'object' || value === null || types.isProxy(value)) return [];
  return [...words].flatMap((word): [string, unknown][] => {
    const field: unknown = Object.getOwnPropertyDescriptor(value, word)?.value;
    return field === undefined || typeof field === 'function' ? [] : [[`${name}.${word}`, field]];
  });
}

function internalsOf(fn: Function): { readonly scopes: ArrayLike<Scope>; readonly bound: ArrayLike<unknown> } {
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
    const read = (name: string): never[] => {
      const list = internalProperties.find((property) => property.name === name)?.value?.objectId;
      if (list === undefined) return [];
      onBox('function (value) { this.value = value }', { objectId: list });
      return box.value as never[];
    };
    return { scopes: read('[[Scopes]]'), bound: read('[[BoundArgs]]') };
  } finally {
    box.value = undefined;
    post(session, 'Runtime.releaseObjectGroup', { objectGroup: GROUP });
  }
}

function connect(): Connection | null {
  // A test runner may load this module in a context other than the one that the inspector sees.
  const [name, global] = ['skeinInspectorBox', runInThisContext('globalThis') as object];
  try {
    const session = new (process.getBuiltinModule('node:inspector').Session)();
    session.connect();
    Reflect.set(global, name, box);
    return { session, boxId: post(session, 'Runtime.evaluate', { expression: name }).result.objectId! };
  } catch (error) {
    process.emitWarning(
      `parallel steps follow I/O outside a step, and without Node's inspector a later run cannot check that each has the same item (${messageOf(error)}); move that I/O into steps`,
      'SkeinWarning',
    );
    return null;
  } finally {
    Reflect.deleteProperty(global, name);
  }
}

type Reply = { result: Runtime.RemoteObject; internalProperties?: Runtime.InternalPropertyDescriptor[] };

/** A session in the same thread replies at once. */
function post(session: Session, method: string, parameters: object): Reply {
  const outcome: { error?: Error | null; reply?: unknown } = {};
  session.post(method, parameters, (error, reply) => void Object.assign(outcome, { error, reply }));
  if (outcome.error != null) throw outcome.error;
  return outcome.reply as Reply;
}
