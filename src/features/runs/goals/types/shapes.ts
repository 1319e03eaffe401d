/**
 * Relates the values recorded during a package's tests to static types. A "shape" summarises all
 * values seen at one position, such as a parameter, in the format that recorder-runtime.ts writes.
 * `accepts` tests whether a type admits every recorded value, and returns `unknown` rather than
 * guessing. `shapeToType` derives a simple type from a shape, or null if the evidence does not
 * justify one.
 */
import type classic from 'typescript-classic';

type TypeScript = typeof classic;

export interface Shape {
  /** The total number of values. The other fields count the values of each kind. */
  readonly n: number;
  /** `undefined` values. */
  readonly u?: number;
  /** `null` values. */
  readonly l?: number;
  /** `true` and `false` values. */
  readonly b?: readonly [number, number];
  /** Strings. `v` lists the distinct values, or is null if they were too many or too long. */
  readonly s?: { readonly n: number; readonly v: readonly string[] | null };
  /** Numbers, with `v` as for strings. A null element stands for a non-finite number. */
  readonly d?: { readonly n: number; readonly v: readonly (number | null)[] | null };
  /** Bigints. */
  readonly i?: number;
  /** Symbols. */
  readonly y?: number;
  /** Functions, of which `k` are classes. */
  readonly f?: { readonly n: number; readonly k: number };
  /**
   * Arrays. `e` is the shape of their elements, and `m` counts arrays that were only partly
   * recorded.
   */
  readonly a?: { readonly n: number; readonly e: Shape; readonly m: number };
  /** Plain objects. */
  readonly o?: Members & { readonly n: number };
  /**
   * Class instances, keyed by their chain of class labels, most derived first and joined with
   * ` < `.
   */
  readonly c?: Readonly<Record<string, Members & { readonly n: number }>>;
  /** Values that could not be inspected: proxies, getters and values nested too deeply. */
  readonly x?: number;
}

export interface Members {
  /** The shape of each property. */
  readonly p: Readonly<Record<string, Shape>>;
  /** Greater than zero if some properties were not recorded. */
  readonly m?: number;
}

/**
 * What was recorded for one function: completed and failed calls, and the shapes of its arguments
 * (`given`), `this` and result.
 */
export interface Slot {
  readonly calls: number;
  readonly threw: number;
  readonly given: readonly Shape[];
  readonly self: Shape;
  readonly result: Shape;
}

export type Acceptance = 'yes' | 'no' | 'unknown';
export interface Judgement {
  readonly answer: Acceptance;
  /** The offending value, such as `a number` or `.name undefined`. */
  readonly because: string;
}

/** Whether a class label in the recording refers to the class of `type`. */
export type SameClass = (label: string, type: classic.Type) => boolean;

type CountedMembers = NonNullable<Shape['o']>;

const YES: Judgement = { answer: 'yes', because: '' };
const DEPTH = 6;

const no = (because: string): Judgement => ({ answer: 'no', because });
const unknown = (because: string): Judgement => ({ answer: 'unknown', because });

/** Returns the worse of two judgements, in the order `no`, `unknown`, `yes`. */
const worse = (a: Judgement, b: Judgement): Judgement =>
  a.answer === 'no' || (a.answer === 'unknown' && b.answer !== 'no') ? a : b;

/**
 * Keeps only the primitive values of a shape, for which a mismatch with a type is certain. Without
 * `strictNullChecks` every type admits null and undefined, so they are dropped too.
 */
export function primitivePart({ n, u, l, b, s, d, i, y }: Shape, strictNullChecks: boolean): Shape {
  const kinds = strictNullChecks ? { u, l, b, s, d, i, y } : { b, s, d, i, y };
  const seenKinds = Object.entries(kinds).filter(([, seen]) => seen !== undefined);
  return { n, ...Object.fromEntries(seenKinds) };
}

const better = (a: Judgement, b: Judgement): Judgement =>
  a.answer === 'yes' || (a.answer === 'unknown' && b.answer !== 'yes') ? a : b;

/**
 * Judges whether `type` admits every value in `shape`. Each kind of value must fit at least one
 * member of a union, and the result is the worst judgement over all kinds.
 *
 * Instances are recorded by class label: a string such as `global#Map`, or `other#Name` for a class
 * of unknown origin.
 */
export function accepts(
  ts: TypeScript,
  checker: classic.TypeChecker,
  type: classic.Type,
  shape: Shape,
  isSameClass: SameClass,
  depth = 0,
): Judgement {
  const { TypeFlags } = ts;
  if ((type.flags & (TypeFlags.Any | TypeFlags.Unknown)) !== 0) return YES;
  if (depth > DEPTH) return unknown('a value that is nested too deeply to check');

  const members = type.isUnion() ? type.types : [type];
  const generic = TypeFlags.TypeParameter | TypeFlags.Conditional;
  if (members.some(({ flags }) => (flags & generic) !== 0)) return unknown('a type parameter');

  const context: Context = {
    ts,
    checker,
    isSameClass,
    acceptsNested(nestedType, seen, name) {
      const judgement = accepts(ts, checker, nestedType, seen, isSameClass, depth + 1);
      if (judgement.answer === 'yes') return YES;
      return { ...judgement, because: `${name} ${judgement.because}` };
    },
  };

  const acceptsAnyObject = (member: classic.Type): boolean =>
    (member.flags & TypeFlags.NonPrimitive) !== 0 ||
    member.symbol?.name === 'Object' ||
    checker.typeToString(member) === '{}';

  const bestOfMembers = (
    otherwise: string,
    judge: (member: classic.Type) => Judgement,
  ): Judgement => {
    let best: Judgement | null = null;
    for (const member of members) {
      const judgement = acceptsAnyObject(member) ? YES : judge(member);
      // Among equal answers, prefer a specific reason to the generic `otherwise`.
      if (best === null || (best.answer === judgement.answer && best.because === otherwise)) {
        best = judgement;
      } else {
        best = better(judgement, best);
      }
    }
    return best ?? no(otherwise);
  };

  const { f: functions, a: arrays, o: objects, c: instances } = shape;
  const judgements = judgePrimitives(context, members, shape);
  if (functions !== undefined) judgements.push(bestOfMembers('a function', judgeFunctions));
  if (arrays !== undefined) {
    judgements.push(bestOfMembers('an array', (member) => judgeArrays(context, member, arrays.e)));
  }
  if (objects !== undefined) {
    judgements.push(bestOfMembers('an object', (member) => judgeObjects(context, member, objects)));
  }
  for (const [chain, seen] of Object.entries(instances ?? {})) {
    const labels = chain.split(' < ');
    const className = labels[0]!.replace(/^.*#/, '') || 'a class without a name';
    const name = `an instance of ${className}`;
    judgements.push(
      bestOfMembers(name, (member) => judgeInstances(context, member, { name, labels, seen })),
    );
  }
  if (shape.x !== undefined) judgements.push(unknown('a value that could not be inspected'));

  return judgements.reduce((overall, judgement) => worse(judgement, overall), YES);
}

/** What the functions that judge one kind of value need. */
interface Context {
  readonly ts: TypeScript;
  readonly checker: classic.TypeChecker;
  readonly isSameClass: SameClass;
  /** Judges a property or element, whose `name` is put before the reason. */
  readonly acceptsNested: (type: classic.Type, seen: Shape, name: string) => Judgement;
}

/** Returns a judgement for each kind of primitive in `shape` that `members` may not admit. */
function judgePrimitives(
  { ts, checker }: Context,
  members: readonly classic.Type[],
  shape: Shape,
): Judgement[] {
  const { TypeFlags } = ts;
  const hasFlags = (flags: number): boolean =>
    members.some((member) => (member.flags & flags) !== 0);

  const misfits: Judgement[] = [];
  if (shape.u !== undefined && !hasFlags(TypeFlags.Undefined | TypeFlags.Void)) {
    misfits.push(no('undefined'));
  }
  if (shape.l !== undefined && !hasFlags(TypeFlags.Null)) misfits.push(no('null'));
  if (shape.i !== undefined && !hasFlags(TypeFlags.BigInt)) misfits.push(no('a bigint'));
  if (shape.y !== undefined && !hasFlags(TypeFlags.ESSymbol)) misfits.push(no('a symbol'));

  if (shape.b !== undefined && !hasFlags(TypeFlags.Boolean)) {
    const hasLiteral = (value: 'true' | 'false'): boolean =>
      members.some(
        (member) =>
          (member.flags & TypeFlags.BooleanLiteral) !== 0 && checker.typeToString(member) === value,
      );
    const [trues, falses] = shape.b;
    if (trues > 0 && !hasLiteral('true')) misfits.push(no('true'));
    if (falses > 0 && !hasLiteral('false')) misfits.push(no('false'));
  }

  if (shape.s !== undefined && !hasFlags(TypeFlags.String)) {
    const literals = new Set(
      members.flatMap((member) => (member.isStringLiteral() ? [member.value] : [])),
    );
    const outside =
      shape.s.v === null ? 'a string' : shape.s.v.find((value) => !literals.has(value));
    if (outside !== undefined) {
      const hasPattern = hasFlags(TypeFlags.StringMapping | TypeFlags.TemplateLiteral);
      misfits.push(hasPattern ? unknown('a string') : no(quoted(outside)));
    }
  }

  if (shape.d !== undefined && !hasFlags(TypeFlags.Number)) {
    const literals = new Set(
      members.flatMap((member) => (member.isNumberLiteral() ? [member.value] : [])),
    );
    if (shape.d.v === null || shape.d.v.some((value) => value === null || !literals.has(value))) {
      misfits.push(no('a number'));
    }
  }
  return misfits;
}

function judgeFunctions(type: classic.Type): Judgement {
  if (type.symbol?.name === 'Function') return YES;
  const isCallable = type.getCallSignatures().length + type.getConstructSignatures().length > 0;
  return isCallable ? unknown('a function, whose signature was not seen') : no('a function');
}

function judgeArrays(
  { ts, checker, acceptsNested }: Context,
  type: classic.Type,
  elements: Shape,
): Judgement {
  if (!checker.isArrayLikeType(type)) {
    return isStructural(ts, type) ? unknown('an array') : no('an array');
  }
  if (elements.n === 0) return YES;
  if (checker.isTupleType(type)) return unknown('an array for a tuple');

  const elementType = type.getNumberIndexType();
  if (elementType === undefined) return unknown('an array');
  return acceptsNested(elementType, elements, '[]');
}

function judgeObjects(
  { ts, checker, acceptsNested }: Context,
  type: classic.Type,
  seen: CountedMembers,
): Judgement {
  if (!isObjectType(ts, type)) return no('an object');
  if (checker.isArrayLikeType(type) || type.getCallSignatures().length > 0) return no('an object');

  const isPartlyRecorded = (seen.m ?? 0) > 0;
  let judgement = YES;
  for (const property of type.getProperties()) {
    const declared = checker.getTypeOfSymbol(property);
    const values = Object.hasOwn(seen.p, property.name) ? seen.p[property.name] : undefined;
    const isRequired = (property.flags & ts.SymbolFlags.Optional) === 0;
    const wasMissing = values === undefined || values.n < seen.n;
    if (isRequired && wasMissing) {
      const missing = isPartlyRecorded ? unknown('an object') : no(`.${property.name} missing`);
      judgement = worse(missing, judgement);
    }
    if (values !== undefined) {
      judgement = worse(acceptsNested(declared, values, `.${property.name}`), judgement);
    }
  }

  const index = type.getStringIndexType();
  if (index === undefined) return judgement;
  for (const [name, values] of Object.entries(seen.p)) {
    if (type.getProperty(name) === undefined) {
      judgement = worse(acceptsNested(index, values, `.${name}`), judgement);
    }
  }
  return judgement;
}

/** Judges the instances with one chain of class `labels`. `name` describes them in a reason. */
function judgeInstances(
  { ts, checker, isSameClass, acceptsNested }: Context,
  type: classic.Type,
  { name, labels, seen }: { name: string; labels: readonly string[]; seen: Members },
): Judgement {
  if (!isObjectType(ts, type)) return no(name);
  const match = labels.find((label) => isSameClass(label, type));
  if (match === undefined) return isStructural(ts, type) ? unknown(name) : no(name);

  const [first, second] = checker.getTypeArguments(type as classic.TypeReference);
  const { key: keys = { n: 0 }, value: values = { n: 0 } } = seen.p;
  if (match === 'global#Map' && first !== undefined && second !== undefined) {
    return worse(acceptsNested(first, keys, 'key'), acceptsNested(second, values, 'value'));
  }
  if (match === 'global#Set' && first !== undefined) return acceptsNested(first, values, 'value');
  return match === 'global#Promise' ? unknown('a promise, whose value was not seen') : YES;
}

function isObjectType({ TypeFlags }: TypeScript, type: classic.Type): boolean {
  return (type.flags & (TypeFlags.Object | TypeFlags.Intersection)) !== 0;
}

/** Whether a type is an interface or anonymous, so that a class may satisfy it structurally. */
function isStructural(ts: TypeScript, type: classic.Type): boolean {
  const symbol = type.symbol as classic.Symbol | undefined;
  if (symbol === undefined) return true;
  return (
    (symbol.flags &
      (ts.SymbolFlags.Interface | ts.SymbolFlags.TypeLiteral | ts.SymbolFlags.ObjectLiteral)) !==
    0
  );
}

const quoted = (text: string): string => (text === 'a string' ? text : JSON.stringify(text));

// ---- deriving a type from a shape ----

/**
 * Returns the name under which a recorded class can be referenced in the current scope, or null.
 */
export type ClassName = (label: string) => string | null;

/** A larger union would only list what the tests happened to pass. */
const MEMBERS_MAX = 2;

/**
 * Returns the text of a type for the recorded values. Returns null if they include functions, plain
 * objects or uninspected values, or are of too many kinds.
 */
export function shapeToType(shape: Shape, resolveClassName: ClassName, depth = 0): string | null {
  if (shape.x !== undefined || shape.f !== undefined || shape.o !== undefined || shape.n === 0) {
    return null;
  }

  const members: string[] = [];
  if (shape.s !== undefined) members.push('string');
  if (shape.d !== undefined) members.push('number');
  if (shape.b !== undefined) members.push('boolean');
  if (shape.i !== undefined) members.push('bigint');
  if (shape.y !== undefined) members.push('symbol');
  if (shape.a !== undefined) {
    const element = depth < 1 ? shapeToType(shape.a.e, resolveClassName, depth + 1) : null;
    if (element === null) return null;
    members.push(element.includes(' ') ? `(${element})[]` : `${element}[]`);
  }
  if (shape.c !== undefined) {
    const names = commonClassName(shape.c, resolveClassName, depth);
    if (names === null) return null;
    members.push(names);
  }

  // A boolean mixed with another type suggests an option with two forms, whose type a person should
  // decide.
  const hasMixedBoolean = members.length > 1 && shape.b !== undefined;
  if (members.length === 0 || members.length > MEMBERS_MAX || hasMixedBoolean) return null;

  if (shape.l !== undefined) members.push('null');
  if (shape.u !== undefined) members.push('undefined');
  return members.join(' | ');
}

/** Returns the name of the nearest common base class, if it can be referenced here. */
function commonClassName(
  chains: NonNullable<Shape['c']>,
  resolveClassName: ClassName,
  depth: number,
): string | null {
  const lists = Object.keys(chains).map((chain) => chain.split(' < '));
  const common = lists[0]!.find(
    (label) => !label.startsWith('other#') && lists.every((list) => list.includes(label)),
  );
  if (common === undefined) return null;
  const name = resolveClassName(common);
  if (name === null || (name !== 'Map' && name !== 'Set')) return name;
  if (depth > 0 || lists.length > 1) return null;

  const { p: seen } = Object.values(chains)[0]!;
  const value = shapeToType(seen['value'] ?? { n: 0 }, resolveClassName, depth + 1);
  if (name === 'Set') return value === null ? null : `Set<${value}>`;
  const key = shapeToType(seen['key'] ?? { n: 0 }, resolveClassName, depth + 1);
  return value === null || key === null ? null : `Map<${key}, ${value}>`;
}

/** Merges several shapes into one. */
export function mergeShapes(shapes: readonly Shape[]): Shape {
  const out: { -readonly [Kind in keyof Shape]: Shape[Kind] } = { n: 0 };
  const sum = (a: number | undefined, b: number): number => (a ?? 0) + b;
  for (const shape of shapes) {
    out.n += shape.n;
    for (const kind of ['u', 'l', 'i', 'y', 'x'] as const) {
      if (shape[kind] !== undefined) out[kind] = sum(out[kind], shape[kind]);
    }

    const { b, s, d, f, a, o, c } = shape;
    if (b !== undefined) out.b = [sum(out.b?.[0], b[0]), sum(out.b?.[1], b[1])];
    if (s !== undefined) out.s = mergeLiterals(out.s, s);
    if (d !== undefined) out.d = mergeLiterals(out.d, d);
    if (f !== undefined) out.f = { n: sum(out.f?.n, f.n), k: sum(out.f?.k, f.k) };
    if (a !== undefined) {
      const elements = out.a === undefined ? a.e : mergeShapes([out.a.e, a.e]);
      out.a = { n: sum(out.a?.n, a.n), e: elements, m: sum(out.a?.m, a.m) };
    }
    if (o !== undefined) out.o = mergeMembers(out.o, o);
    for (const [chain, members] of Object.entries(c ?? {})) {
      out.c = { ...out.c, [chain]: mergeMembers(out.c?.[chain], members) };
    }
  }
  return out;
}

interface Literals<Value> {
  readonly n: number;
  readonly v: readonly Value[] | null;
}

function mergeLiterals<Value>(a: Literals<Value> | undefined, b: Literals<Value>): Literals<Value> {
  const n = (a?.n ?? 0) + b.n;
  if (a?.v === null || b.v === null) return { n, v: null };
  const values = a === undefined ? b.v : [...new Set([...a.v, ...b.v])];
  return { n, v: values.length > 16 ? null : values };
}

function mergeMembers(a: CountedMembers | undefined, b: CountedMembers): CountedMembers {
  if (a === undefined) return b;
  const p: Record<string, Shape> = { ...a.p };
  for (const [name, shape] of Object.entries(b.p)) {
    const earlier = Object.hasOwn(p, name) ? p[name] : undefined;
    p[name] = earlier === undefined ? shape : mergeShapes([earlier, shape]);
  }
  return { n: a.n + b.n, p, m: (a.m ?? 0) + (b.m ?? 0) };
}
