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

const YES: Judgement = { answer: 'yes', because: '' };
const DEPTH = 6;

/** Returns the worse of two judgements, in the order `no`, `unknown`, `yes`. */
const worse = (a: Judgement, b: Judgement): Judgement =>
  a.answer === 'no' || (a.answer === 'unknown' && b.answer !== 'no') ? a : b;

/**
 * Keeps only the primitive values of a shape, for which a mismatch with a type is certain. Without
 * `strictNullChecks` every type admits null and undefined, so they are dropped too.
 */
export function primitivePart({ n, u, l, b, s, d, i, y }: Shape, strictNullChecks: boolean): Shape {
  const kinds = { ...(strictNullChecks && { u, l }), b, s, d, i, y };
  return {
    n,
    ...(Object.fromEntries(
      Object.entries(kinds).filter(([, seen]) => seen !== undefined),
    ) as typeof kinds),
  } as Shape;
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
  if (depth > DEPTH) {
    return { answer: 'unknown', because: 'a value that is nested too deeply to check' };
  }

  const members = type.isUnion() ? type.types : [type];
  const hasFlags = (flags: number): boolean =>
    members.some((member) => (member.flags & flags) !== 0);
  const no = (because: string): Judgement => ({ answer: 'no', because });
  const unknown = (because: string): Judgement => ({ answer: 'unknown', because });
  const constraint = members.find(
    (member) => (member.flags & (TypeFlags.TypeParameter | TypeFlags.Conditional)) !== 0,
  );
  if (constraint !== undefined) return unknown('a type parameter');

  const acceptsAnyObject = (member: classic.Type): boolean =>
    (member.flags & TypeFlags.NonPrimitive) !== 0 ||
    member.symbol?.name === 'Object' ||
    checker.typeToString(member) === '{}';

  let overall = YES;
  const combine = (judgement: Judgement): void => void (overall = worse(judgement, overall));
  const bestOfMembers = (
    judgeMember: (member: classic.Type) => Judgement,
    otherwise: string,
  ): Judgement => {
    let best: Judgement | null = null;
    for (const member of members) {
      const judgement = judgeMember(member);
      // Among equal answers, prefer a specific reason to the generic `otherwise`.
      if (best === null || (best.answer === judgement.answer && best.because === otherwise)) {
        best = judgement;
      } else {
        best = better(judgement, best);
      }
    }
    return best ?? no(otherwise);
  };

  const acceptsNested = (of: classic.Type, seen: Shape, name: string): Judgement => {
    const judgement = accepts(ts, checker, of, seen, isSameClass, depth + 1);
    return judgement.answer === 'yes'
      ? YES
      : { ...judgement, because: `${name} ${judgement.because}` };
  };

  if (shape.u !== undefined && !hasFlags(TypeFlags.Undefined | TypeFlags.Void)) {
    combine(no('undefined'));
  }
  if (shape.l !== undefined && !hasFlags(TypeFlags.Null)) combine(no('null'));
  if (shape.i !== undefined && !hasFlags(TypeFlags.BigInt)) combine(no('a bigint'));
  if (shape.y !== undefined && !hasFlags(TypeFlags.ESSymbol)) combine(no('a symbol'));
  if (shape.b !== undefined && !hasFlags(TypeFlags.Boolean)) {
    const literal = (value: 'true' | 'false'): boolean =>
      members.some(
        (member) =>
          (member.flags & TypeFlags.BooleanLiteral) !== 0 && checker.typeToString(member) === value,
      );
    if (shape.b[0] > 0 && !literal('true')) combine(no('true'));
    if (shape.b[1] > 0 && !literal('false')) combine(no('false'));
  }

  if (shape.s !== undefined && !hasFlags(TypeFlags.String)) {
    const literals = new Set(
      members.flatMap((member) => (member.isStringLiteral() ? [member.value] : [])),
    );
    const outside =
      shape.s.v === null ? 'a string' : shape.s.v.find((value) => !literals.has(value));
    if (outside !== undefined) {
      combine(
        hasFlags(TypeFlags.StringMapping | TypeFlags.TemplateLiteral)
          ? unknown('a string')
          : no(quoted(outside)),
      );
    }
  }
  if (shape.d !== undefined && !hasFlags(TypeFlags.Number)) {
    const literals = new Set(
      members.flatMap((member) => (member.isNumberLiteral() ? [member.value] : [])),
    );
    if (shape.d.v === null || shape.d.v.some((value) => value === null || !literals.has(value))) {
      combine(no('a number'));
    }
  }

  if (shape.f !== undefined) {
    combine(
      bestOfMembers((member) => {
        if (member.symbol?.name === 'Function' || acceptsAnyObject(member)) return YES;
        return member.getCallSignatures().length + member.getConstructSignatures().length > 0
          ? unknown('a function, whose signature was not seen')
          : no('a function');
      }, 'a function'),
    );
  }

  if (shape.a !== undefined) {
    const { e: elements, m: more } = shape.a;
    combine(
      bestOfMembers((member) => {
        if (acceptsAnyObject(member)) return YES;
        if (!checker.isArrayLikeType(member)) {
          return isStructural(ts, member) ? unknown('an array') : no('an array');
        }
        if (elements.n === 0) return YES;
        if (checker.isTupleType(member)) return unknown('an array for a tuple');
        const of = member.getNumberIndexType();
        if (of === undefined) return unknown('an array');
        const judgement = acceptsNested(of, elements, '[]');
        return judgement.answer === 'yes' && more > 0 ? YES : judgement;
      }, 'an array'),
    );
  }

  if (shape.o !== undefined) {
    const seen = shape.o;
    combine(
      bestOfMembers((member) => {
        if (acceptsAnyObject(member)) return YES;
        if ((member.flags & (TypeFlags.Object | TypeFlags.Intersection)) === 0) {
          return no('an object');
        }
        if (checker.isArrayLikeType(member) || member.getCallSignatures().length > 0) {
          return no('an object');
        }

        let judgement = YES;
        for (const property of member.getProperties()) {
          const declared = checker.getTypeOfSymbol(property);
          const values = seen.p[property.name];
          const optional = (property.flags & ts.SymbolFlags.Optional) !== 0;
          if (values === undefined || values.n < seen.n) {
            if (!optional) {
              judgement = worse(
                (seen.m ?? 0) > 0 ? unknown(`an object`) : no(`.${property.name} missing`),
                judgement,
              );
            }
          }
          if (values !== undefined) {
            judgement = worse(acceptsNested(declared, values, `.${property.name}`), judgement);
          }
        }

        const index = member.getStringIndexType();
        if (index !== undefined) {
          for (const [name, values] of Object.entries(seen.p)) {
            if (member.getProperty(name) === undefined) {
              judgement = worse(acceptsNested(index, values, `.${name}`), judgement);
            }
          }
        }
        return judgement;
      }, 'an object'),
    );
  }

  for (const [chain, seen] of Object.entries(shape.c ?? {})) {
    const labels = chain.split(' < ');
    const name = `an instance of ${labels[0]!.replace(/^.*#/, '') || 'a class without a name'}`;
    combine(
      bestOfMembers((member) => {
        if (acceptsAnyObject(member)) return YES;
        if ((member.flags & (TypeFlags.Object | TypeFlags.Intersection)) === 0) return no(name);
        const at = labels.findIndex((label) => isSameClass(label, member));
        if (at < 0) return isStructural(ts, member) ? unknown(name) : no(name);
        const args = checker.getTypeArguments(member as classic.TypeReference);
        if (labels[at] === 'global#Map' && args.length >= 2) {
          return worse(
            acceptsNested(args[0]!, seen.p['key'] ?? { n: 0 }, 'key'),
            acceptsNested(args[1]!, seen.p['value'] ?? { n: 0 }, 'value'),
          );
        }
        if (labels[at] === 'global#Set' && args.length >= 1) {
          return acceptsNested(args[0]!, seen.p['value'] ?? { n: 0 }, 'value');
        }
        return labels[at] === 'global#Promise'
          ? unknown('a promise, whose value was not seen')
          : YES;
      }, name),
    );
  }

  if (shape.x !== undefined) combine(unknown('a value that could not be inspected'));
  return overall;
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

// ---- deriving a type from a shape
// -------------------------------------------------------------------------------------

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
    const of = depth < 1 ? shapeToType(shape.a.e, resolveClassName, depth + 1) : null;
    if (of === null) return null;
    members.push(of.includes(' ') ? `(${of})[]` : `${of}[]`);
  }
  if (shape.c !== undefined) {
    const names = commonClassName(shape.c, resolveClassName, depth);
    if (names === null) return null;
    members.push(names);
  }
  // A boolean mixed with another type suggests an option with two forms, whose type a person should
  // decide.
  if (
    members.length === 0 ||
    members.length > MEMBERS_MAX ||
    (members.length > 1 && shape.b !== undefined)
  ) {
    return null;
  }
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
  const key =
    name === 'Map' ? shapeToType(seen['key'] ?? { n: 0 }, resolveClassName, depth + 1) : '';
  if (value === null || key === null) return null;
  return name === 'Map' ? `Map<${key}, ${value}>` : `Set<${value}>`;
}

/** Merges several shapes into one. */
export function mergeShapes(shapes: readonly Shape[]): Shape {
  const out: Record<string, unknown> & { n: number } = { n: 0 };
  const sum = (a: unknown, b: number): number => ((a as number | undefined) ?? 0) + b;
  for (const shape of shapes) {
    out.n += shape.n;
    for (const kind of ['u', 'l', 'i', 'y', 'x'] as const) {
      if (shape[kind] !== undefined) out[kind] = sum(out[kind], shape[kind]);
    }
    if (shape.b !== undefined) {
      const [yes, no] = (out['b'] as [number, number] | undefined) ?? [0, 0];
      out['b'] = [yes + shape.b[0], no + shape.b[1]];
    }
    for (const kind of ['s', 'd'] as const) {
      const from = shape[kind];
      if (from === undefined) continue;
      const into = out[kind] as { n: number; v: unknown[] | null } | undefined;
      const both =
        into === undefined
          ? from.v
          : into.v === null || from.v === null
            ? null
            : [...new Set([...into.v, ...from.v])];
      out[kind] = { n: sum(into?.n, from.n), v: both === null || both.length > 16 ? null : both };
    }
    if (shape.f !== undefined) {
      const into = out['f'] as { n: number; k: number } | undefined;
      out['f'] = { n: sum(into?.n, shape.f.n), k: sum(into?.k, shape.f.k) };
    }
    if (shape.a !== undefined) {
      const into = out['a'] as NonNullable<Shape['a']> | undefined;
      out['a'] = {
        n: sum(into?.n, shape.a.n),
        e: into === undefined ? shape.a.e : mergeShapes([into.e, shape.a.e]),
        m: sum(into?.m, shape.a.m),
      };
    }
    if (shape.o !== undefined) {
      out['o'] = mergeMembers(out['o'] as NonNullable<Shape['o']> | undefined, shape.o);
    }
    for (const [chain, from] of Object.entries(shape.c ?? {})) {
      const into = (out['c'] as Record<string, NonNullable<Shape['o']>> | undefined) ?? {};
      out['c'] = { ...into, [chain]: mergeMembers(into[chain], from) };
    }
  }
  return out;
}

function mergeMembers(
  a: (Members & { n: number }) | undefined,
  b: Members & { n: number },
): Members & { n: number } {
  if (a === undefined) return b;
  const p: Record<string, Shape> = { ...a.p };
  for (const [name, shape] of Object.entries(b.p)) {
    p[name] = p[name] === undefined ? shape : mergeShapes([p[name], shape]);
  }
  return { n: a.n + b.n, p, m: (a.m ?? 0) + (b.m ?? 0) };
}
