/**
 * Validates the type annotations that a change adds to a file, and reports the rule and line for
 * each one that must not land. It relies on the compiler and on a "recording" of the values that
 * each function received during the tests, and rejects whatever neither can confirm. The built-in
 * agents use these rules to filter their proposals, and the judge applies them to any agent's
 * change.
 *
 * In the recording, a function's `Slot` holds its number of `calls` and a `Shape` for each argument
 * (`given`). A shape counts the values seen, in total (`n`) and by kind: `u` undefined, `s` string,
 * `d` number, `b` boolean, and so on (see shapes.ts).
 */
import type classic from 'typescript-classic';
import type { Compiler } from './compiler.ts';
import {
  listClasses,
  codeHash,
  listFunctions,
  ownerName,
  valueParameters,
  type FunctionNode,
} from './functions.ts';
import type { FileRecording } from './record.ts';
import { accepts, mergeShapes, type SameClass, type Shape, type Slot } from './shapes.ts';
import { readDeclaredTypes, type DeclaredTypes } from './declared-types.ts';

type TypeScript = typeof classic;

/**
 * Why a change is rejected:
 * - `untrue`: the tests or the code contradict the type, or it cannot be verified.
 * - `any`: the type is too general.
 * - `only-nullish`: it allows only null or undefined.
 * - `unlike-dts`: it differs from the package's `.d.ts` files.
 * - `needless`: the compiler already infers it.
 * - `no-evidence`: no recorded value supports it.
 * - `noise`: it is hard to read, or the change adds or suppresses errors.
 */
export type Rule =
  | 'untrue'
  | 'any'
  | 'only-nullish'
  | 'unlike-dts'
  | 'needless'
  | 'no-evidence'
  | 'noise';

export interface TypeViolation {
  readonly rule: Rule;
  /** For example `lib/x.js:12: data is null, the tests pass a string`. */
  readonly detail: string;
  /** The index in the file of the function concerned, or -1 if there is none. */
  readonly place: number;
}

/** A type annotation in a file. `place` is the index of its function in the file. */
export interface TypeAnnotation {
  readonly place: number;
  /** The parameter's index, or -1 for the result, -2 for `this` and -3 for a variable or member. */
  readonly index: number;
  readonly name: string;
  readonly node: classic.TypeNode;
  readonly line: number;
  readonly declaration: classic.Node;
}

export interface FileAnnotations {
  readonly source: classic.SourceFile;
  readonly functions: readonly FunctionNode[];
  readonly declared: readonly TypeAnnotation[];
  /** Casts and non-null assertions, which no rule can verify. */
  readonly loose: readonly { readonly text: string; readonly line: number }[];
}

/**
 * Collects all explicit type annotations in a file, each with the declaration that it applies to.
 */
export function collectAnnotations(ts: TypeScript, source: classic.SourceFile): FileAnnotations {
  const functions = listFunctions(ts, source);
  const declared: TypeAnnotation[] = [];
  const loose: { text: string; line: number }[] = [];
  const lineNumber = (node: classic.Node): number =>
    source.getLineAndCharacterOfPosition(node.getStart(source)).line + 1;

  functions.forEach((node, place) => {
    valueParameters(ts, node).forEach((parameter, index) => {
      const type = parameter.type ?? ts.getJSDocType(parameter);
      if (type !== undefined) {
        declared.push({
          place,
          index,
          name: parameter.name.getText(source),
          node: type,
          line: lineNumber(type),
          declaration: parameter,
        });
      }
    });

    const result = node.type ?? ts.getJSDocReturnType(node);
    if (result !== undefined) {
      declared.push({
        place,
        index: -1,
        name: 'the result',
        node: result,
        line: lineNumber(result),
        declaration: node,
      });
    }
    const self = ts.getJSDocThisTag(node)?.typeExpression?.type;
    if (self !== undefined) {
      declared.push({
        place,
        index: -2,
        name: 'this',
        node: self,
        line: lineNumber(self),
        declaration: node,
      });
    }
  });

  let enclosingPlace = -1;
  const visit = (node: classic.Node): void => {
    const place = functions.indexOf(node as FunctionNode);
    const outer = enclosingPlace;
    if (place >= 0) enclosingPlace = place;

    if (ts.isVariableDeclaration(node) || ts.isPropertyDeclaration(node)) {
      const type = node.type ?? ts.getJSDocType(node);
      if (
        type !== undefined &&
        !(node.initializer !== undefined && functions.includes(node.initializer as FunctionNode))
      ) {
        declared.push({
          place: enclosingPlace,
          index: -3,
          name: node.name.getText(source),
          node: type,
          line: lineNumber(type),
          declaration: node,
        });
      }
    } else if (ts.isBinaryExpression(node) && ts.isExpressionStatement(node.parent)) {
      const type =
        ts.getJSDocTypeTag(node)?.typeExpression.type ??
        ts.getJSDocTypeTag(node.parent)?.typeExpression.type;
      if (type !== undefined) {
        declared.push({
          place: enclosingPlace,
          index: -3,
          name: node.left.getText(source),
          node: type,
          line: lineNumber(type),
          declaration: node.left,
        });
      }
    } else if (ts.isParenthesizedExpression(node)) {
      const type = ts.getJSDocTypeTag(node)?.typeExpression.type;
      if (type !== undefined) loose.push({ text: type.getText(source), line: lineNumber(type) });
    } else if (
      ts.isAsExpression(node) ||
      ts.isTypeAssertionExpression(node) ||
      ts.isNonNullExpression(node)
    ) {
      loose.push({ text: node.getText(source), line: lineNumber(node) });
    }

    ts.forEachChild(node, visit);
    enclosingPlace = outer;
  };

  visit(source);
  return { source, functions, declared, loose };
}

const annotationKey = (
  { place, index, name, node }: TypeAnnotation,
  source: classic.SourceFile,
): string => `${place} ${index} ${name} ${node.getText(source)}`;

/**
 * Returns the annotations that were added to a file and the violations among them. `before` is the
 * file's text in the base commit.
 */
export function validateNewTypes(
  compiler: Compiler,
  path: string,
  before: string,
  recording: FileRecording | null,
  packageDirectory: string,
): { readonly added: readonly TypeAnnotation[]; readonly refused: readonly TypeViolation[] } {
  const { ts } = compiler;
  const source = compiler.source(path);
  if (source === undefined) return { added: [], refused: [] };

  const old = collectAnnotations(
    ts,
    ts.createSourceFile(path, before, ts.ScriptTarget.Latest, true),
  );
  const current = collectAnnotations(ts, source);
  const remainingOld = new Map<string, number>();
  const sameCode = codeHash(ts, path, before) === codeHash(ts, path, source.text);
  for (const type of old.declared) {
    remainingOld.set(
      annotationKey(type, old.source),
      (remainingOld.get(annotationKey(type, old.source)) ?? 0) + 1,
    );
  }
  const added = current.declared.filter((type) => {
    const key = annotationKey(type, source);
    const left = remainingOld.get(key) ?? 0;
    remainingOld.set(key, left - 1);
    return left <= 0;
  });

  const refused: TypeViolation[] = [];
  const knownLoose = new Set(old.loose.map(({ text }) => text));
  for (const { text, line } of current.loose) {
    if (!knownLoose.has(text)) {
      refused.push({
        rule: 'untrue',
        detail: `${path}:${line}: ${text} is a cast, which cannot be verified`,
        place: -1,
      });
    }
  }

  const suppressed =
    /@ts-(?:ignore|expect-error|nocheck)|eslint-disable|oxlint-disable|biome-ignore/g;
  if ((source.text.match(suppressed)?.length ?? 0) > (before.match(suppressed)?.length ?? 0)) {
    refused.push({
      rule: 'noise',
      detail: `${path}: suppresses an error instead of fixing it`,
      place: -1,
    });
  }
  if (added.length === 0) return { added, refused };

  const evidence =
    recording !== null && recording.code === codeHash(ts, path, source.text) ? recording : null;
  const isSameClass = classMatcher(compiler);
  const publishedTypes = readDeclaredTypes(compiler, packageDirectory);
  for (const type of added) {
    const at = `${path}:${type.line}:`;
    const reason = validateAnnotation(
      compiler,
      type,
      current,
      evidence,
      isSameClass,
      publishedTypes,
      sameCode,
    );
    if (reason !== null) {
      refused.push({ rule: reason.rule, detail: `${at} ${reason.detail}`, place: type.place });
    }
  }
  return { added, refused };
}

/**
 * Returns the first rule that one annotation breaks, or null.
 *
 * A parameter's type must admit the recorded values. If the package publishes a declaration for it,
 * the type must agree with that. If not, two more rules apply: the tests must pass in every kind of
 * value that the type allows, and the function's own runtime checks must not contradict it.
 *
 * `sameCode` is true if the change touched only comments and types.
 */
function validateAnnotation(
  compiler: Compiler,
  type: TypeAnnotation,
  current: FileAnnotations,
  evidence: FileRecording | null,
  isSameClass: SameClass,
  publishedTypes: DeclaredTypes,
  sameCode: boolean,
): { rule: Rule; detail: string } | null {
  const { ts } = compiler;
  const checker = compiler.program.getTypeChecker();
  const { name } = type;
  const text = type.node.getText(current.source);

  const vaguePart = findVagueType(ts, type.node);
  if (vaguePart !== null) {
    return { rule: 'any', detail: `${name} is ${text}: ${vaguePart} is too general` };
  }
  const readabilityProblem = findReadabilityProblem(ts, type.node);
  if (readabilityProblem !== null) {
    return { rule: 'noise', detail: `${name}: ${readabilityProblem}` };
  }

  const written = checker.getTypeFromTypeNode(type.node);
  if ((written.flags & (ts.TypeFlags.Any | ts.TypeFlags.Unknown)) !== 0) {
    return {
      rule: 'any',
      detail: `${name} is ${text}, which resolves to ${checker.typeToString(written)}`,
    };
  }
  const nullish =
    ts.TypeFlags.Null | ts.TypeFlags.Undefined | ts.TypeFlags.Void | ts.TypeFlags.Never;
  if (
    type.index !== -1 &&
    (written.isUnion() ? written.types : [written]).every(
      (member) => (member.flags & nullish) !== 0,
    )
  ) {
    return { rule: 'only-nullish', detail: `${name} is only ${text}` };
  }

  if (type.index === -3) return validateVariable(compiler, type, written);
  const node = current.functions[type.place]!;
  const parameter = type.index >= 0 ? valueParameters(ts, node)[type.index]! : null;
  const declared = parameter === null ? written : checker.getTypeAtLocation(parameter);

  if (parameter !== null) {
    const published = publishedTypes.parameter(node, type.index);
    if (published !== null) {
      const unlike = published.unlike(declared);
      if (unlike !== null) {
        return {
          rule: 'unlike-dts',
          detail: `${name} is ${checker.typeToString(declared)}, the package declares ${unlike}`,
        };
      }
    }
    const namesake =
      published === null ? publishedTypes.namesake(node, type.index, declared) : null;
    if (namesake !== null) {
      return {
        rule: 'unlike-dts',
        detail: `${name} is ${checker.typeToString(declared)}, the package declares ${namesake} for that name`,
      };
    }

    const slot = evidence?.functions[type.place] ?? null;
    if (slot === null) {
      if (published !== null) return null;
      return {
        rule: 'no-evidence',
        detail:
          evidence === null && !sameCode
            ? `${name}: the code changed too, so the recorded values no longer apply`
            : `${name} is ${text}, the tests never reach it`,
      };
    }

    const seen = parameterShape(ts, node, type.index, slot);
    if (seen.n === (seen.u ?? 0) && published === null) {
      return { rule: 'no-evidence', detail: `${name} is ${text}, the tests never pass it` };
    }

    const acceptance = accepts(ts, checker, declared, seen, isSameClass);
    if (acceptance.answer === 'no') {
      return {
        rule: 'untrue',
        detail: `${name} is ${checker.typeToString(declared)}, the tests pass ${acceptance.because}`,
      };
    }
    if (acceptance.answer === 'unknown' && published === null) {
      return {
        rule: 'untrue',
        detail: `${name} is ${checker.typeToString(declared)}: cannot be verified, the tests pass ${acceptance.because}`,
      };
    }

    const untestedKind = published === null ? findUntestedKind(ts, declared, seen) : null;
    if (untestedKind !== null) {
      return {
        rule: 'no-evidence',
        detail: `${name} is ${checker.typeToString(declared)}, the tests never pass ${untestedKind}`,
      };
    }
    const contradictingCheck =
      published === null ? findContradictingCheck(compiler, node, parameter, declared, seen) : null;
    if (contradictingCheck !== null) {
      return {
        rule: 'untrue',
        detail: `${name} is ${checker.typeToString(declared)}, but the code checks ${contradictingCheck}`,
      };
    }
    return null;
  }

  const slot = evidence?.functions[type.place] ?? null;
  if (slot === null) {
    return { rule: 'no-evidence', detail: `${name} is ${text}, the tests never reach it` };
  }
  const seen = type.index === -1 ? slot.result : slot.self;
  const asynchronous =
    (ts.getCombinedModifierFlags(node) & ts.ModifierFlags.Async) !== 0 ||
    node.asteriskToken !== undefined;
  // The compiler checks the result type of an async function or generator.
  if (type.index === -1 && asynchronous) return null;

  const holds = accepts(ts, checker, declared, seen, isSameClass);
  if (holds.answer === 'yes') return null;
  return {
    rule: 'untrue',
    detail: `${name} is ${text}: ${holds.answer === 'no' ? 'the tests saw' : 'cannot be verified, the tests saw'} ${holds.because}`,
  };
}

/**
 * Validates a variable's type. It is accepted if the compiler knows the type of every value
 * assigned to the variable.
 */
function validateVariable(
  compiler: Compiler,
  type: TypeAnnotation,
  written: classic.Type,
): { rule: Rule; detail: string } | null {
  const { ts } = compiler;
  const checker = compiler.program.getTypeChecker();
  const name =
    ts.isVariableDeclaration(type.declaration) || ts.isPropertyDeclaration(type.declaration)
      ? type.declaration.name
      : type.declaration;
  const symbol = checker.getSymbolAtLocation(name);
  if (symbol === undefined) {
    return { rule: 'no-evidence', detail: `${type.name}: its assignments cannot be traced` };
  }
  // A `let` without an initializer is undefined until it is assigned. If a closure captures it, the
  // compiler cannot detect an earlier read, so the type must include undefined.
  if (
    ts.isVariableDeclaration(type.declaration) &&
    type.declaration.initializer === undefined &&
    !ts.isForOfStatement(type.declaration.parent.parent)
  ) {
    const members = written.isUnion() ? written.types : [written];
    if (
      !members.some((member) => (member.flags & ts.TypeFlags.Undefined) !== 0) &&
      isCaptured(ts, checker, type.declaration, symbol)
    ) {
      return {
        rule: 'untrue',
        detail: `${type.name} is ${type.node.getText()}, but undefined until it is first set`,
      };
    }
  }
  const unknown = findUntypedWrite(ts, checker, compiler, symbol, written);
  return unknown === null
    ? null
    : { rule: 'no-evidence', detail: `${type.name} is ${type.node.getText()}: ${unknown}` };
}

/** Whether a variable is used inside a function other than the one that declares it. */
function isCaptured(
  ts: TypeScript,
  checker: classic.TypeChecker,
  declaration: classic.VariableDeclaration,
  symbol: classic.Symbol,
): boolean {
  const declaringScope = ts.findAncestor(
    declaration,
    (node) => ts.isFunctionLike(node) || ts.isSourceFile(node),
  );
  let captured = false;
  const visit = (node: classic.Node): void => {
    if (
      ts.isIdentifier(node) &&
      node.text === symbol.name &&
      node !== declaration.name &&
      checker.getSymbolAtLocation(node) === symbol
    ) {
      captured ||=
        ts.findAncestor(node, (up) => ts.isFunctionLike(up) || ts.isSourceFile(up)) !==
        declaringScope;
    }
    if (!captured) ts.forEachChild(node, visit);
  };
  visit(declaration.getSourceFile());
  return captured;
}

const INSERTING_METHODS = new Set(['push', 'unshift', 'splice', 'fill', 'add', 'set', 'concat']);

/**
 * Looks for a write to the variable `symbol` that could break its annotation. Describes the first
 * one, or returns null. Such a write is one of these:
 * - assigning a value of unknown type;
 * - inserting such a value, if the variable is an array, Map or Set;
 * - passing that array, Map or Set to an untyped parameter.
 */
function findUntypedWrite(
  ts: TypeScript,
  checker: classic.TypeChecker,
  compiler: Compiler,
  symbol: classic.Symbol,
  written: classic.Type,
): string | null {
  const containsAny = (type: classic.Type, depth = 0): boolean => {
    // The compiler infers `never` for the elements of an empty array, which is as uninformative as
    // `any`.
    if ((type.flags & (ts.TypeFlags.Any | ts.TypeFlags.Never)) !== 0) return true;
    if (depth > 2) return false;
    if (type.isUnion()) return type.types.some((member) => containsAny(member, depth + 1));
    return (
      checker.isArrayLikeType(type) &&
      checker
        .getTypeArguments(type as classic.TypeReference)
        .some((arg) => containsAny(arg, depth + 1))
    );
  };

  const container =
    checker.isArrayLikeType(written) ||
    ['Map', 'Set', 'WeakMap', 'WeakSet'].includes(written.symbol?.name ?? '');
  const describeWrite = (node: classic.Node): string => {
    const source = node.getSourceFile();
    return `line ${source.getLineAndCharacterOfPosition(node.getStart(source)).line + 1} assigns ${node.getText(source).slice(0, 60)}, whose type is not known`;
  };

  let problem: string | null = null;
  for (const path of compiler.files) {
    const source = compiler.source(path);
    if (source === undefined || problem !== null) continue;
    const visit = (node: classic.Node): void => {
      if (problem !== null) return;

      if (
        (ts.isIdentifier(node) || ts.isPrivateIdentifier(node)) &&
        node.text === symbol.name &&
        checker.getSymbolAtLocation(node) === symbol
      ) {
        const reference =
          ts.isPropertyAccessExpression(node.parent) && node.parent.name === node
            ? node.parent
            : node;
        const up = reference.parent;
        if (
          ts.isBinaryExpression(up) &&
          up.left === reference &&
          up.operatorToken.kind >= ts.SyntaxKind.FirstAssignment &&
          up.operatorToken.kind <= ts.SyntaxKind.LastAssignment
        ) {
          if (
            containsAny(checker.getTypeAtLocation(up.right)) &&
            !(ts.isArrayLiteralExpression(up.right) && up.right.elements.length === 0)
          ) {
            problem = describeWrite(up.right);
          }
        } else if (ts.isVariableDeclaration(up) && up.name === reference) {
          if (
            up.initializer !== undefined &&
            containsAny(checker.getTypeAtLocation(up.initializer)) &&
            !(ts.isArrayLiteralExpression(up.initializer) && up.initializer.elements.length === 0)
          ) {
            problem = describeWrite(up.initializer);
          }
        } else if (
          container &&
          ts.isPropertyAccessExpression(up) &&
          up.expression === reference &&
          ts.isCallExpression(up.parent)
        ) {
          if (INSERTING_METHODS.has(up.name.text)) {
            for (const argument of up.parent.arguments) {
              if (containsAny(checker.getTypeAtLocation(argument))) {
                problem ??= describeWrite(argument);
              }
            }
          }
        } else if (
          container &&
          ts.isElementAccessExpression(up) &&
          up.expression === reference &&
          ts.isBinaryExpression(up.parent) &&
          up.parent.left === up
        ) {
          if (containsAny(checker.getTypeAtLocation(up.parent.right))) {
            problem = describeWrite(up.parent.right);
          }
        } else if (container && ts.isCallExpression(up) && up.arguments.includes(reference)) {
          const parameter = checker.getContextualType(reference);
          if (parameter === undefined || containsAny(parameter)) problem = describeWrite(reference);
        }
      }

      ts.forEachChild(node, visit);
    };
    visit(source);
  }

  return problem;
}

/**
 * Returns the shape of the values recorded for one parameter. An omitted argument counts as
 * `undefined`.
 */
export function parameterShape(
  ts: TypeScript,
  node: FunctionNode,
  index: number,
  slot: Slot,
): Shape {
  const parameter = valueParameters(ts, node)[index]!;
  if (parameter.dotDotDotToken !== undefined) {
    const elements = mergeShapes(slot.given.slice(index));
    return { n: slot.calls, a: { n: slot.calls, e: elements, m: 0 } };
  }
  const seen = slot.given[index] ?? { n: 0 };
  const left = slot.calls - seen.n;
  const shape = left > 0 ? { ...seen, n: slot.calls, u: (seen.u ?? 0) + left } : seen;
  if (parameter.initializer === undefined || shape.u === undefined) return shape;
  const { u, ...given } = shape; // the default value replaces undefined
  return { ...given, n: shape.n - u };
}

/** Returns the part of a type that is too general, such as `any`, `object` or `{}`, or null. */
function findVagueType(ts: TypeScript, node: classic.TypeNode): string | null {
  let word: string | null = null;
  const visit = (inner: classic.Node): void => {
    if (
      inner.kind === ts.SyntaxKind.AnyKeyword ||
      inner.kind === ts.SyntaxKind.JSDocAllType ||
      inner.kind === ts.SyntaxKind.JSDocUnknownType ||
      inner.kind === ts.SyntaxKind.ObjectKeyword ||
      inner.kind === ts.SyntaxKind.UnknownKeyword
    ) {
      word ??= inner.getText();
    }
    if (
      ts.isTypeReferenceNode(inner) &&
      ts.isIdentifier(inner.typeName) &&
      ['Function', 'Object', 'function', 'Any'].includes(inner.typeName.text)
    ) {
      word ??= inner.typeName.text;
    }
    if (ts.isTypeLiteralNode(inner) && inner.members.length === 0) word ??= '{}';
    ts.forEachChild(inner, visit);
  };
  visit(node);
  return word;
}

const LITERALS_MAX = 4; // a longer union of literals only lists what the tests happened to pass
const MEMBERS_MAX = 4; // a larger object type should be named by a person
const TEXT_MAX = 120;

function findReadabilityProblem(ts: TypeScript, node: classic.TypeNode): string | null {
  let found: string | null =
    node.getText().length > TEXT_MAX ? `${node.getText().slice(0, 60)}… is too long to read` : null;
  const visit = (inner: classic.Node): void => {
    if (
      ts.isUnionTypeNode(inner) &&
      inner.types.filter(
        (type) => ts.isLiteralTypeNode(type) && !/^(?:null|true|false)$/.test(type.getText()),
      ).length > LITERALS_MAX
    ) {
      found ??= 'a list of literals taken from what tests pass';
    }
    if (ts.isTypeLiteralNode(inner) && inner.members.length > MEMBERS_MAX) {
      found ??= `an object type of ${inner.members.length} members without a name`;
    }
    if (ts.isImportTypeNode(inner) && /node_modules|^["']\//.test(inner.argument.getText())) {
      found ??= `${inner.getText()} contains a path that is specific to this machine`;
    }
    ts.forEachChild(inner, visit);
  };
  visit(node);
  return found;
}

/**
 * Returns a kind of value that the type allows but that no test supplies, or null. There is no
 * evidence that the code handles such a value.
 */
function findUntestedKind(ts: TypeScript, declared: classic.Type, seen: Shape): string | null {
  const { TypeFlags } = ts;
  if (!declared.isUnion()) return null;
  const kinds: readonly (readonly [number, unknown, string])[] = [
    [TypeFlags.StringLike, seen.s, 'a string'],
    [TypeFlags.NumberLike, seen.d, 'a number'],
    [TypeFlags.BooleanLike, seen.b, 'a boolean'],
    [TypeFlags.BigIntLike, seen.i, 'a bigint'],
    [TypeFlags.ESSymbolLike, seen.y, 'a symbol'],
    [TypeFlags.Object, seen.a ?? seen.c ?? seen.o ?? seen.f ?? seen.x, 'an object'],
  ];
  for (const [flags, values, name] of kinds) {
    if (values === undefined && declared.types.some((member) => (member.flags & flags) !== 0)) {
      return name;
    }
  }
  return null;
}

/**
 * Looks for a runtime check of the parameter that would be pointless if the declared type were
 * right, such as `x ?? 0` on a type that excludes null. Such a check suggests that the function
 * accepts more than the tests supply. Returns the check's text, or null.
 */
function findContradictingCheck(
  compiler: Compiler,
  node: FunctionNode,
  parameter: classic.ParameterDeclaration,
  declared: classic.Type,
  seen: Shape,
): string | null {
  const { ts } = compiler;
  const checker = compiler.program.getTypeChecker();
  const { name } = parameter;
  if (!ts.isIdentifier(name)) return null;

  const symbol = checker.getSymbolAtLocation(name);
  const { TypeFlags } = ts;
  const members = declared.isUnion() ? declared.types : [declared];
  const has = (flags: number): boolean => members.some((member) => (member.flags & flags) !== 0);
  const isCallable = members.some((member) => member.getCallSignatures().length > 0);
  const object = members.some(
    (member) => (member.flags & TypeFlags.Object) !== 0 && member.getCallSignatures().length === 0,
  );
  const nullish = has(TypeFlags.Null | TypeFlags.Undefined);
  const mayBeFalsy =
    nullish ||
    has(TypeFlags.BooleanLike) ||
    (seen.s?.v?.includes('') ?? false) ||
    (seen.d?.v?.includes(0) ?? false);

  const allowsTypeof: Readonly<Record<string, boolean>> = {
    string: has(TypeFlags.StringLike),
    number: has(TypeFlags.NumberLike),
    boolean: has(TypeFlags.BooleanLike),
    bigint: has(TypeFlags.BigIntLike),
    symbol: has(TypeFlags.ESSymbolLike),
    undefined: has(TypeFlags.Undefined),
    function: isCallable,
    object: object || has(TypeFlags.Null),
  };

  let contradiction: string | null = null;
  // A validator such as `isFoo` or `assertFoo` is meant to accept any value, whatever the tests
  // supply.
  const isValidator = /(?:^|[.[\s])(?:is|assert|validate|check|ensure|verify)(?![a-z])[\w$]*$/.test(
    ownerName(ts, node.getSourceFile(), node.body!.getStart()),
  );
  const isParameter = (expression: classic.Expression): boolean =>
    ts.isIdentifier(expression) &&
    expression.text === name.text &&
    checker.getSymbolAtLocation(expression) === symbol;

  const visit = (inner: classic.Node): void => {
    if (contradiction !== null) return;
    if (ts.isBinaryExpression(inner)) {
      const { left, right, operatorToken } = inner;
      const text = inner.getText().slice(0, 80);
      const equality = /^[!=]==?$/.test(operatorToken.getText());
      for (const [one, other] of [
        [left, right],
        [right, left],
      ] as const) {
        if (!equality) break;
        if (
          ts.isTypeOfExpression(one) &&
          isParameter(one.expression) &&
          ts.isStringLiteralLike(other)
        ) {
          // A `typeof` test contradicts the type in a validator, if it tests for a kind that the
          // type excludes, or if the type is not a union and so leaves nothing to test.
          if (isValidator || allowsTypeof[other.text] !== true || members.length < 2) {
            contradiction = `\`${text}\``;
          }
        }
        if (isParameter(one)) {
          const loose = operatorToken.getText().length === 2;
          if (
            other.kind === ts.SyntaxKind.NullKeyword &&
            !(loose ? nullish : has(TypeFlags.Null))
          ) {
            contradiction = `\`${text}\``;
          }
          if (
            ts.isIdentifier(other) &&
            other.text === 'undefined' &&
            !(loose ? nullish : has(TypeFlags.Undefined))
          ) {
            contradiction = `\`${text}\``;
          }
          if (
            (other.kind === ts.SyntaxKind.TrueKeyword ||
              other.kind === ts.SyntaxKind.FalseKeyword) &&
            (!has(TypeFlags.BooleanLike) || (!nullish && members.length < 2))
          ) {
            contradiction = `\`${text}\``;
          }
        }
      }

      if (
        operatorToken.kind === ts.SyntaxKind.InstanceOfKeyword &&
        isParameter(left) &&
        (isValidator || members.length < 2)
      ) {
        contradiction = `\`${text}\``;
      }
      if (
        operatorToken.kind === ts.SyntaxKind.QuestionQuestionToken &&
        isParameter(left) &&
        !nullish
      ) {
        contradiction = `\`${text}\``;
      }
      if (
        (operatorToken.kind === ts.SyntaxKind.BarBarToken ||
          operatorToken.kind === ts.SyntaxKind.AmpersandAmpersandToken) &&
        isParameter(left) &&
        !mayBeFalsy
      ) {
        contradiction = `\`${text}\``;
      }
    }

    if (
      ts.isPrefixUnaryExpression(inner) &&
      inner.operator === ts.SyntaxKind.ExclamationToken &&
      isParameter(inner.operand) &&
      !mayBeFalsy
    ) {
      contradiction = `\`${inner.getText()}\``;
    }
    if (
      (ts.isIfStatement(inner) || ts.isWhileStatement(inner)) &&
      isParameter(inner.expression) &&
      !mayBeFalsy
    ) {
      contradiction = `\`if (${name.text})\``;
    }
    if (ts.isConditionalExpression(inner) && isParameter(inner.condition) && !mayBeFalsy) {
      contradiction = `\`${name.text} ?\``;
    }

    if (
      (ts.isPropertyAccessExpression(inner) ||
        ts.isElementAccessExpression(inner) ||
        ts.isCallExpression(inner)) &&
      inner.questionDotToken !== undefined &&
      isParameter(inner.expression) &&
      !nullish
    ) {
      contradiction = `\`${inner.getText().slice(0, 60)}\``;
    }
    if (
      ts.isCallExpression(inner) &&
      inner.arguments.length >= 1 &&
      isParameter(inner.arguments[0]!) &&
      (isValidator || members.length < 2) &&
      /(?:^|\.)(?:isArray|isBuffer|isInteger|isFinite|isNaN|String|Number|Boolean|isView|toString\.call)$/.test(
        inner.expression.getText(),
      )
    ) {
      contradiction = `\`${inner.getText().slice(0, 60)}\``;
    }

    ts.forEachChild(inner, visit);
  };

  visit(node.body!);
  return contradiction;
}

/** Returns a predicate for whether a class label in a recording refers to a given compiler type. */
export function classMatcher(compiler: Compiler): SameClass {
  const { ts } = compiler;
  return (label, type) => {
    const symbol = type.symbol as classic.Symbol | undefined;
    if (symbol === undefined) return false;
    if (!label.startsWith('own:')) {
      const outside = (symbol.declarations ?? []).every(
        (node) => compiler.checkoutPath(node.getSourceFile().fileName) === null,
      );
      return (
        !label.startsWith('other#') &&
        outside &&
        label.slice(label.indexOf('#') + 1) === symbol.name
      );
    }
    const [, path, kind, number] = /^own:(.*)#([fc])(\d+)$/.exec(label) ?? [];
    const source = path === undefined ? undefined : compiler.source(path);
    if (source === undefined) return false;
    const owner: classic.Node | undefined =
      kind === 'c'
        ? listClasses(ts, source)[Number(number)]
        : listFunctions(ts, source)[Number(number)];
    return (symbol.declarations ?? []).some(
      (node) =>
        node === owner ||
        (ts.isVariableDeclaration(node) && node.initializer === owner) ||
        (ts.isBinaryExpression(node) && node.right === owner),
    );
  };
}
