/**
 * The runtime that instrumented code loads during a package's tests. It records the shapes of the
 * values that functions receive and return.
 *
 * To avoid affecting the tests, it reads only own data properties, never triggers a getter or
 * proxy, and retains no recorded values. It captures the built-ins that it needs at load time,
 * before a test can replace them. The arguments of calls that throw are discarded.
 *
 * `recorderRuntime` is serialized to a file with `toString()`, so that any Node version and test
 * runner can load it. It must not refer to anything outside its own body.
 */

type Constructor = Function;

/**
 * A summary of the values seen at one position, such as one argument. It is a mutable form of
 * `Shape` in shapes.ts. `n` counts all values, and each other field covers one kind:
 * - `u` undefined, `l` null, `i` bigints, `y` symbols, `x` values that were not inspected;
 * - `b` booleans, as the counts of true and false;
 * - `s` strings and `d` numbers, where `v` lists the distinct values, or is null if there are too
 *   many;
 * - `f` functions, of which `k` are classes;
 * - `a` arrays, where `e` is the shape of the elements and `m` counts truncated arrays;
 * - `o` plain objects, and `c` class instances by prototype chain.
 */
interface MutableShape {
  n: number;
  u?: number;
  l?: number;
  i?: number;
  y?: number;
  x?: number;
  b?: [number, number];
  s?: MutableLiterals;
  d?: MutableLiterals;
  f?: { n: number; k: number };
  a?: { n: number; e: MutableShape; m: number };
  o?: MutableMembers;
  c?: Record<string, MutableMembers>;
}
interface MutableLiterals {
  n: number;
  v: unknown[] | null;
}
/**
 * A summary of `n` objects. `p` has the shape of each property, and `m` is nonzero if some
 * properties were left out.
 */
interface MutableMembers {
  n: number;
  p: Record<string, MutableShape>;
  m: number;
}
/**
 * All that was recorded for one function: the calls that completed or threw, and the shapes of its
 * arguments (`given`), `this` and result.
 */
interface MutableSlot {
  calls: number;
  threw: number;
  given: MutableShape[];
  self: MutableShape;
  result: MutableShape;
}
/**
 * A call in progress. `full` says whether its values are described in depth. Each argument in
 * `given` is a shape, or a one-letter code from the fast path `repeatedKind`. `promise` is the
 * promise that the call returned, if any.
 */
interface Call {
  readonly id: number;
  readonly given: (MutableShape | string)[];
  readonly self: MutableShape | null;
  readonly full: boolean;
  result: MutableShape | null;
  failed: boolean;
  promise: object | null;
}

export function recorderRuntime(load: NodeJS.Require, directory: string): void {
  const KEY = '__skeinRecorder';
  if (Object.hasOwn(globalThis, KEY)) return;
  const { writeFileSync, renameSync } = load('node:fs') as typeof import('node:fs');
  const { inspect, types } = load('node:util') as typeof import('node:util');
  const { isProxy, isPromise } = types;
  const { getPrototypeOf, getOwnPropertyDescriptor, keys, hasOwn } = Object;
  const plainPrototype: unknown = Object.prototype;
  const { isArray } = Array;
  const { isFinite } = Number;
  const { stringify } = JSON;
  const { hrtime } = process;
  const now = (): bigint => hrtime.bigint();
  const NativeMap = Map;
  const NativeWeakMap = WeakMap;
  const { apply } = Reflect;
  const ownMethod = (owner: unknown, name: string): Function =>
    getOwnPropertyDescriptor(owner, name)!.value as Function;
  const mapEntries = ownMethod(Map.prototype, 'entries');
  const setValues = ownMethod(Set.prototype, 'values');
  const nextEntry = ownMethod(getPrototypeOf(new Map().entries()), 'next');
  const nextValue = ownMethod(getPrototypeOf(new Set().values()), 'next');

  const DEPTH = 3; // levels of nesting to record; people do not write deeper types by hand
  const PROPERTIES_MAX = 24;
  const ELEMENTS_MAX = 64;
  const LITERALS = 8; // more distinct values are not treated as a union of literals
  const LITERAL_LENGTH = 40;
  const ARGUMENTS_MAX = 16;
  const PROTOTYPE_DEPTH_MAX = 12;
  // After this many, only every 32nd call is described in depth and the others shallowly.
  const CALLS_IN_FULL = 500;
  const PENDING = 128; // the most unsettled promises that are tracked
  // Flush this soon after a call, since a runner may kill its worker right after the last test.
  const FLUSH_DELAY_MS = 10;
  // During continuous calls, the interval between flushes is at least `FLUSH_NS_MIN`, and at least
  // `FLUSH_COST` times the duration of the last flush.
  const FLUSH_NS_MIN = 2_000_000n;
  const FLUSH_COST = 10n;

  // ---- classes by identity ----

  const known = new NativeMap<unknown, string>();
  const common =
    'Object Function Array Error TypeError RangeError SyntaxError ReferenceError EvalError URIError AggregateError Date RegExp Map Set WeakMap WeakSet Promise ArrayBuffer SharedArrayBuffer DataView Uint8Array Int8Array Uint16Array Int16Array Uint32Array Int32Array Float32Array Float64Array String Number Boolean Buffer URL URLSearchParams AbortController AbortSignal EventTarget';
  for (const name of common.split(' ')) {
    const value: unknown = getOwnPropertyDescriptor(globalThis, name)?.value;
    if (typeof value === 'function') known.set(value, `global#${name}`);
  }
  // Node's built-in classes by module. A module is loaded only when a class of that name is seen,
  // because loading all of them would add 80 ms to every test process.
  const builtinClasses: Record<string, string> = {
    http: 'Agent ClientRequest IncomingMessage OutgoingMessage Server ServerResponse',
    https: 'Agent Server',
    http2: 'Http2ServerRequest Http2ServerResponse',
    net: 'BlockList Server Socket',
    tls: 'Server TLSSocket',
    stream: 'Duplex PassThrough Readable Stream Transform Writable',
    events: 'EventEmitter',
    url: 'Url',
    fs: 'Dirent ReadStream Stats WriteStream',
    async_hooks: 'AsyncLocalStorage AsyncResource',
    worker_threads: 'MessagePort Worker',
    child_process: 'ChildProcess',
    string_decoder: 'StringDecoder',
    diagnostics_channel: 'Channel',
    readline: 'Interface',
  };
  const ownLabels = new NativeWeakMap<object, string>();
  const foreignLabels = new NativeWeakMap<object, string>();

  // Names a class by its origin: `own#…` (the package), `global#Map`, `node:http#Server` or
  // `other#Name`.
  function label(constructor: Constructor): string {
    const cached =
      ownLabels.get(constructor) ?? known.get(constructor) ?? foreignLabels.get(constructor);
    if (cached !== undefined) return cached;
    const found = foreignLabel(constructor);
    foreignLabels.set(constructor, found);
    return found;
  }

  function foreignLabel(constructor: Constructor): string {
    const written: unknown = getOwnPropertyDescriptor(constructor, 'name')?.value;
    const name = typeof written === 'string' ? written.slice(0, 60) : '';
    if (name !== '' && getOwnPropertyDescriptor(globalThis, name)?.value === constructor) {
      return `global#${name}`;
    }

    for (const id of keys(builtinClasses)) {
      if (!builtinClasses[id]!.split(' ').includes(name)) continue;
      const builtin = load(`node:${id}`) as Record<string, unknown>;
      if (builtin[name] === constructor) return `node:${id}#${name}`;
    }
    return `other#${name}`;
  }

  /**
   * Returns the class labels along an object's prototype chain. Empty for a plain object, and null
   * if the chain contains a proxy.
   */
  function classChain(value: object): string[] | null {
    const labels: string[] = [];
    let proto = getPrototypeOf(value) as object | null;
    for (let depth = 0; proto !== null && depth < PROTOTYPE_DEPTH_MAX; depth++) {
      if (isProxy(proto)) return null;
      const written: unknown = getOwnPropertyDescriptor(proto, 'constructor')?.value;
      const name = typeof written === 'function' && !isProxy(written) ? label(written) : 'other#';
      const up = getPrototypeOf(proto) as object | null;
      if (up === null) {
        // Omit the root of the chain if it is `Object.prototype`, of this or another realm.
        if (proto !== plainPrototype && !name.endsWith('#Object')) labels.push('other#');
        break;
      }
      labels.push(name);
      proto = up;
    }
    return labels;
  }

  // ---- shapes ----

  // A placeholder that instrumented code passes for an argument that it cannot read.
  const unseen = (): void => undefined;

  function describe(value: unknown, depth: number): MutableShape {
    if (value === undefined) return { n: 1, u: 1 };
    if (value === null) return { n: 1, l: 1 };
    if (typeof value === 'boolean') return { n: 1, b: value ? [1, 0] : [0, 1] };
    if (typeof value === 'string') {
      return { n: 1, s: { n: 1, v: value.length <= LITERAL_LENGTH ? [value] : null } };
    }
    if (typeof value === 'number') {
      return { n: 1, d: { n: 1, v: [isFinite(value) ? value : null] } };
    }
    if (typeof value === 'bigint') return { n: 1, i: 1 };
    if (typeof value === 'symbol') return { n: 1, y: 1 };
    if (value === unseen || isProxy(value)) return { n: 1, x: 1 };
    if (typeof value === 'function') {
      return { n: 1, f: { n: 1, k: ownLabels.has(value) || isClass(value) ? 1 : 0 } };
    }
    return isArray(value) ? describeArray(value, depth) : describeObject(value, depth);
  }

  function describeArray(value: readonly unknown[], depth: number): MutableShape {
    const elements: MutableShape = { n: 0 };
    const length = value.length < ELEMENTS_MAX ? value.length : ELEMENTS_MAX;
    if (depth < DEPTH) {
      for (let i = 0; i < length; i++) merge(elements, describeProperty(value, i, depth + 1));
    } else if (length > 0) {
      merge(elements, { n: 1, x: 1 });
    }
    return { n: 1, a: { n: 1, e: elements, m: value.length > ELEMENTS_MAX ? 1 : 0 } };
  }

  function describeObject(value: object, depth: number): MutableShape {
    const chain = classChain(value);
    if (chain === null) return { n: 1, x: 1 };

    const members: MutableMembers = { n: 1, p: {}, m: 0 };
    if (chain.length > 0) {
      const isMap = chain[0] === 'global#Map';
      const isCollection = isMap || chain[0] === 'global#Set';
      if (isCollection && depth < DEPTH) describeEntries(value, isMap, members, depth);
      return { n: 1, c: { [chain.join(' < ')]: members } };
    }

    const names = keys(value);
    if (depth >= DEPTH || names.length > PROPERTIES_MAX || hasOwn(value, '__proto__')) {
      members.m = 1;
    } else {
      for (const name of names) members.p[name] = describeProperty(value, name, depth + 1);
    }
    return { n: 1, o: members };
  }

  // Records the entries of a Map or Set as the pseudo-properties `key` and `value`.
  function describeEntries(
    value: object,
    isMap: boolean,
    members: MutableMembers,
    depth: number,
  ): void {
    const iterator: unknown = apply(isMap ? mapEntries : setValues, value, []);
    const next = isMap ? nextEntry : nextValue;
    const key: MutableShape = { n: 0 };
    const entryValues: MutableShape = { n: 0 };
    for (let count = 0; count < ELEMENTS_MAX; count++) {
      const item = apply(next, iterator, []) as { done: boolean; value: unknown };
      if (item.done) break;
      if (isMap) {
        const entry = item.value as [unknown, unknown];
        merge(key, describe(entry[0], depth + 1));
        merge(entryValues, describe(entry[1], depth + 1));
      } else {
        merge(entryValues, describe(item.value, depth + 1));
      }
    }
    members.p['key'] = key;
    members.p['value'] = entryValues;
  }

  function describeProperty(value: object, key: PropertyKey, depth: number): MutableShape {
    const descriptor = getOwnPropertyDescriptor(value, key);
    if (descriptor === undefined) return { n: 1, u: 1 };
    return hasOwn(descriptor, 'value') ? describe(descriptor.value, depth) : { n: 1, x: 1 };
  }

  // Unlike a plain function, a class has a read-only `prototype` property.
  function isClass(value: object): boolean {
    return getOwnPropertyDescriptor(value, 'prototype')?.writable === false;
  }

  function merge(into: MutableShape, from: MutableShape): void {
    into.n += from.n;
    if (from.u !== undefined) into.u = (into.u ?? 0) + from.u;
    if (from.l !== undefined) into.l = (into.l ?? 0) + from.l;
    if (from.i !== undefined) into.i = (into.i ?? 0) + from.i;
    if (from.y !== undefined) into.y = (into.y ?? 0) + from.y;
    if (from.x !== undefined) into.x = (into.x ?? 0) + from.x;
    if (from.b !== undefined) {
      into.b = [(into.b?.[0] ?? 0) + from.b[0], (into.b?.[1] ?? 0) + from.b[1]];
    }
    if (from.s !== undefined) into.s = mergeLiterals(into.s, from.s);
    if (from.d !== undefined) into.d = mergeLiterals(into.d, from.d);
    if (from.f !== undefined) {
      into.f = { n: (into.f?.n ?? 0) + from.f.n, k: (into.f?.k ?? 0) + from.f.k };
    }
    if (from.a !== undefined) {
      into.a ??= { n: 0, e: { n: 0 }, m: 0 };
      into.a.n += from.a.n;
      into.a.m += from.a.m;
      merge(into.a.e, from.a.e);
    }
    if (from.o !== undefined) into.o = mergeMembers(into.o, from.o);
    if (from.c !== undefined) {
      for (const chain of keys(from.c)) {
        into.c ??= {};
        into.c[chain] = mergeMembers(into.c[chain], from.c[chain]!);
      }
    }
  }

  function mergeLiterals(
    into: MutableLiterals | undefined,
    from: MutableLiterals,
  ): MutableLiterals {
    if (into === undefined) return { n: from.n, v: from.v === null ? null : [...from.v] };
    into.n += from.n;
    if (into.v === null || from.v === null) {
      into.v = null;
    } else {
      for (const value of from.v) if (!into.v.includes(value)) into.v.push(value);
      if (into.v.length > LITERALS) into.v = null;
    }
    return into;
  }

  function mergeMembers(into: MutableMembers | undefined, from: MutableMembers): MutableMembers {
    const all = into ?? { n: 0, p: {}, m: 0 };
    all.n += from.n;
    all.m += from.m;
    for (const key of keys(from.p)) {
      // A property may have the name of an inherited one, such as `constructor`.
      if (!hasOwn(all.p, key) && keys(all.p).length < PROPERTIES_MAX) all.p[key] = { n: 0 };
      if (hasOwn(all.p, key)) merge(all.p[key]!, from.p[key]!);
      else all.m += 1;
    }
    return all;
  }

  // ---- calls ----

  const slots = new NativeMap<number, MutableSlot>();
  const pending: { call: Call; promise: object }[] = [];
  const nativeSetTimeout = setTimeout;
  let isFlushScheduled = false;
  let isRecording = false;
  let lastFlushNs = 0n;
  let flushIntervalNs = FLUSH_NS_MIN;
  let entered = 0;

  function ensureSlot(id: number): MutableSlot {
    let slot = slots.get(id);
    if (slot === undefined) {
      slot = { calls: 0, threw: 0, given: [], self: { n: 0 }, result: { n: 0 } };
      slots.set(id, slot);
    }
    return slot;
  }

  /**
   * The fast path for a primitive whose kind `seen` already has, so that only a count would change.
   * Returns a one-letter code for that kind, to pass to `countRepeat`. Returns null if the value
   * needs a full description.
   */
  function repeatedKind(value: unknown, seen: MutableShape | undefined): string | null {
    if (seen === undefined) return null;
    if (typeof value === 'string') return seen.s?.v === null ? 's' : null;
    if (typeof value === 'number') return seen.d?.v === null ? 'd' : null;
    if (typeof value === 'boolean' && seen.b !== undefined) return value ? 'T' : 'F';
    if (value === undefined) return seen.u === undefined ? null : 'u';
    return value === null && seen.l !== undefined ? 'l' : null;
  }

  /** Counts a value of a `kind` that `repeatedKind` has found in `seen`. */
  function countRepeat(seen: MutableShape, kind: string): void {
    seen.n += 1;
    if (kind === 's') seen.s!.n += 1;
    else if (kind === 'd') seen.d!.n += 1;
    else if (kind === 'T') seen.b![0] += 1;
    else if (kind === 'F') seen.b![1] += 1;
    else if (kind === 'u') seen.u! += 1;
    else seen.l! += 1;
  }

  function completeCall({ id, failed, given, self, result }: Call): void {
    const slot = ensureSlot(id);
    if (failed) {
      slot.threw += 1;
      return;
    }

    slot.calls += 1;
    for (let i = 0; i < given.length; i++) {
      const shape = given[i]!;
      const into = (slot.given[i] ??= { n: 0 });
      if (typeof shape === 'string') countRepeat(into, shape);
      else merge(into, shape);
    }
    if (self !== null) merge(slot.self, self);
    if (result !== null) merge(slot.result, result);
  }

  /**
   * Completes the calls whose promise has settled. It reads a promise's state with `inspect`,
   * because attaching a handler would hide an unhandled rejection.
   */
  function checkPending(isExiting: boolean): void {
    for (let i = pending.length - 1; i >= 0; i--) {
      const { call, promise } = pending[i]!;
      const text = inspect(promise, {
        depth: 0,
        customInspect: false,
        showProxy: true,
        getters: false,
        maxStringLength: 1,
        maxArrayLength: 0,
        breakLength: Infinity,
      });
      if (text.includes('<pending>')) {
        if (!isExiting && pending.length < PENDING) continue;
        call.failed = true; // the outcome is unknown, so do not count the call
      } else if (text.includes('<rejected>')) {
        call.failed = true;
      }
      pending.splice(i, 1);
      completeCall(call);
    }
  }

  /** Schedules a flush shortly after the current calls. */
  function scheduleFlush(): void {
    if (isFlushScheduled) return;
    isFlushScheduled = true;
    const onTimer = (): void => {
      isFlushScheduled = false;
      guarded(() => {
        if (pending.length > 0) checkPending(false);
        flush();
      }, undefined);
    };
    const timer: unknown = nativeSetTimeout(onTimer, FLUSH_DELAY_MS);
    // In a browser-like environment the timer is a number, and does not keep the process alive.
    if (typeof timer === 'object' && timer !== null) (timer as NodeJS.Timeout).unref();
  }

  /**
   * Runs recorder code without re-entrancy, and swallows its errors so that they cannot affect the
   * tests.
   */
  function guarded<T>(work: () => T, otherwise: T): T {
    if (isRecording) return otherwise;
    isRecording = true;
    try {
      return work();
    } catch {
      return otherwise;
    } finally {
      isRecording = false;
    }
  }

  // The API that instrumented functions call: `enter` at the start, `gave` with the returned value,
  // `threw` on an exception and `leave` at the end.
  const recorder = {
    unseen,
    /** Registers a class of the package. Called from a static block in the class body. */
    owns(constructor: object, id: number): void {
      if (!ownLabels.has(constructor)) ownLabels.set(constructor, `own#c${id}`);
    },
    enter(
      id: number,
      values: ArrayLike<unknown>,
      self: unknown,
      target: object | undefined,
    ): Call | null {
      return guarded(() => {
        // A plain function that is called with `new` is one of the package's constructors, so give
        // it a label. If `new.target` is a class, it is a subclass and has a label of its own.
        if (target !== undefined && !ownLabels.has(target) && !isClass(target)) {
          ownLabels.set(target, `own#f${id}`);
        }

        const slot = ensureSlot(id);
        const full = slot.calls < CALLS_IN_FULL || slot.calls % 32 === 0;
        const given: (MutableShape | string)[] = [];
        for (let i = 0; i < values.length && i < ARGUMENTS_MAX; i++) {
          const kind = full ? null : repeatedKind(values[i], slot.given[i]);
          given.push(kind ?? describe(values[i], full ? 0 : DEPTH));
        }

        entered += 1;
        if (entered % 256 === 0 && pending.length > 0) checkPending(false);
        return {
          id,
          given,
          self: self === undefined || !full ? null : describe(self, DEPTH),
          result: null,
          failed: false,
          promise: null,
          full,
        };
      }, null);
    },
    gave(call: Call | null, value: unknown): unknown {
      if (call !== null) {
        guarded(() => {
          if (call.full) call.result = describe(value, 1);
          if (typeof value === 'object' && value !== null && !isProxy(value) && isPromise(value)) {
            call.promise = value;
          }
        }, undefined);
      }
      return value;
    },
    threw(call: Call | null): void {
      if (call !== null) call.failed = true;
    },
    leave(call: Call | null): void {
      if (call === null) return;
      guarded(() => {
        const { promise } = call;
        if (promise === null || call.failed) {
          completeCall(call);
        } else {
          pending.push({ call, promise });
          if (pending.length >= PENDING) checkPending(false);
        }
        if (now() - lastFlushNs > flushIntervalNs) flush();
        else scheduleFlush();
      }, undefined);
    },
  };

  const file = `${directory}/${process.pid}-${now()}.json`;
  function flush(): void {
    const start = now();
    const out: Record<string, MutableSlot> = {};
    for (const [id, slot] of slots) out[id] = slot;
    writeFileSync(`${file}.part`, stringify(out));
    renameSync(`${file}.part`, file);

    lastFlushNs = now();
    const due = (lastFlushNs - start) * FLUSH_COST;
    flushIntervalNs = due > FLUSH_NS_MIN ? due : FLUSH_NS_MIN;
  }

  process.on('exit', () => {
    guarded(() => {
      checkPending(true);
      flush();
    }, undefined);
  });
  Object.defineProperty(globalThis, KEY, {
    value: recorder,
    enumerable: false,
    configurable: true,
    writable: true,
  });
}
