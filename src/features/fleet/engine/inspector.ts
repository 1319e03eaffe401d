/**
 * Reads a function's position and closure through V8's inspector, for warnings and for the checks
 * of a simulation. No behaviour of a message depends on it. The session stays in this process and
 * opens no port.
 */
import type { Debugger, Runtime, Session } from 'node:inspector';
import { runInThisContext } from 'node:vm';

/** The inspector's object group, so that all handles of one inspection can be released together. */
const GROUP = 'skein';

type Scope = { readonly description: string; readonly object: Readonly<Record<string, unknown>> };
type Connection = { readonly session: Session; readonly boxId: string };

/** A slot through which this code and the inspector pass values to each other. */
const box: { value?: unknown } = {};
let connection: Connection | undefined;

/** False under Node's permission model, and in a Node that was built without the inspector. */
export function isInspectorAvailable(): boolean {
  return process.features.inspector && process.permission === undefined;
}

/** Where a function is defined. A bound or built-in function has no position. */
export function functionPosition(fn: Function): Debugger.Location | undefined {
  return inspectFunction(fn, false).position;
}

/**
 * Reads a function's closure scopes, bound arguments and bound `this`. The inspector returns only
 * ids of objects, so each object is fetched by having the inspector assign it to `box`.
 */
export function inspectFunction(
  fn: Function,
  readsValues = true,
): {
  readonly position?: Debugger.Location | undefined;
  readonly scopes: ArrayLike<Scope>;
  readonly bound: ArrayLike<unknown>;
  readonly receiver?: unknown;
} {
  const { session, boxId } = (connection ??= connect());
  const onBox = (
    functionDeclaration: string,
    ...given: Runtime.CallArgument[]
  ): Runtime.RemoteObject =>
    post(session, 'Runtime.callFunctionOn', {
      objectId: boxId,
      functionDeclaration,
      arguments: given,
      objectGroup: GROUP,
    }).result;
  try {
    box.value = fn;
    const { objectId } = onBox('function () { return this.value }');
    const { internalProperties = [] } = post(session, 'Runtime.getProperties', {
      objectId,
      ownProperties: true,
    });
    const position = internalProperties.find(({ name }) => name === '[[FunctionLocation]]')?.value
      ?.value as Debugger.Location;
    if (!readsValues) return { scopes: [], bound: [], position };
    const read = (name: string): never[] | undefined => {
      const id = internalProperties.find((property) => property.name === name)?.value?.objectId;
      if (id === undefined) return undefined;
      onBox('function (value) { this.value = value }', { objectId: id });
      return box.value as never[];
    };
    return {
      scopes: read('[[Scopes]]') ?? [],
      bound: read('[[BoundArgs]]') ?? [],
      receiver: read('[[BoundThis]]'),
    };
  } finally {
    box.value = undefined;
    post(session, 'Runtime.releaseObjectGroup', { objectGroup: GROUP });
  }
}

function connect(): Connection {
  // The inspector finds `box` through a temporary global variable. Use the main context's global
  // object, because a test runner may load this module in another context.
  const name = 'skeinInspectorBox';
  const global = runInThisContext('globalThis') as object;
  try {
    const session = new (process.getBuiltinModule('node:inspector').Session)();
    session.connect();
    Reflect.set(global, name, box);
    return {
      session,
      boxId: post(session, 'Runtime.evaluate', { expression: name }).result.objectId!,
    };
  } finally {
    Reflect.deleteProperty(global, name);
  }
}

type Reply = {
  result: Runtime.RemoteObject;
  internalProperties?: Runtime.InternalPropertyDescriptor[];
};

/** Sends an inspector command synchronously: a session in the same thread replies at once. */
export function post(session: Session, method: string, parameters: object): Reply {
  const outcome: { error?: Error | null; reply?: unknown } = {};
  session.post(method, parameters, (error, reply) => void Object.assign(outcome, { error, reply }));
  if (outcome.error != null) throw outcome.error;
  return outcome.reply as Reply;
}
