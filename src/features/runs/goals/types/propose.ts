/**
 * Proposes type annotations, either from values recorded during the tests (the `recorder` agent) or
 * from usage through the compiler's quick fixes (the `infer` agent). A function gets a proposal
 * only if all its untyped parameters can be typed, since a partial JSDoc block would be misleading.
 */
import type classic from 'typescript-classic';
import {
  isTypeScriptFile,
  canAnnotate,
  type FunctionTypes,
  type ParameterType,
  type Proposal,
} from './annotate.ts';
import type { Compiler } from './compiler.ts';
import { relativeImport } from './imports.ts';
import { listClasses, listFunctions, valueParameters, type FunctionNode } from './functions.ts';
import type { FileRecording } from './record.ts';
import { shapeToType, type ClassName } from './shapes.ts';
import { readDeclaredTypes } from './declared-types.ts';
import { parameterShape, collectAnnotations } from './type-validation.ts';

/** Error codes for a parameter with an implicit `any` type. */
const UNTYPED_PARAMETER = new Set([7006, 7019, 7051]);
/** Error codes for a variable or member with an implicit `any` type. */
const UNTYPED_VARIABLE = new Set([7034, 7008, 7005, 7018, 7022]);
/** The fewest recorded values from which a type is inferred. Fewer could be a coincidence. */
const VALUES_MIN = 3;

interface UntypedFunction {
  readonly node: FunctionNode;
  readonly place: number;
  /** Indices of the parameters that have no type. */
  readonly untyped: readonly number[];
}

/** Returns the functions that have implicit-`any` parameters and can be annotated. */
function untypedFunctions(compiler: Compiler, path: string): UntypedFunction[] {
  const { ts } = compiler;
  const source = compiler.source(path);
  if (source === undefined) return [];
  const starts = new Set(
    compiler
      .diagnose()
      .items.filter((item) => item.path === path && UNTYPED_PARAMETER.has(item.code))
      .map(({ start }) => start),
  );
  const found: UntypedFunction[] = [];
  listFunctions(ts, source).forEach((node, place) => {
    const parameters = valueParameters(ts, node);
    const untyped = parameters.flatMap((parameter, index) =>
      starts.has(parameter.getStart(source)) || starts.has(parameter.name.getStart(source))
        ? [index]
        : [],
    );
    const hasSimpleParameters = parameters.every(
      (parameter) =>
        ts.isIdentifier(parameter.name) ||
        parameter.type !== undefined ||
        ts.getJSDocType(parameter) !== undefined,
    );
    if (untyped.length > 0 && hasSimpleParameters && canAnnotate(ts, source, node)) {
      found.push({ node, place, untyped });
    }
  });
  return found;
}

/**
 * Proposes parameter types from the recorded values. A function's `slot` has its number of
 * completed `calls` and, in `given`, a "shape" per argument. A shape summarises the values seen:
 * - `n` counts them all;
 * - `u` counts those that were `undefined`;
 * - `a.e` is the shape of the elements of arrays.
 */
export function proposeFromRecording(
  compiler: Compiler,
  path: string,
  recording: FileRecording,
  packageDirectory: string,
): Proposal[] {
  const { ts } = compiler;
  const declaredTypes = readDeclaredTypes(compiler, packageDirectory);
  const out: Proposal[] = [];

  for (const { node, place, untyped } of untypedFunctions(compiler, path)) {
    const slot = recording.functions[place];
    if (slot === null || slot === undefined || slot.calls < VALUES_MIN) continue;

    const resolveClassName = classNameResolver(compiler, path, node);
    const types: ParameterType[] = [];
    const parameters = valueParameters(ts, node);
    for (const index of untyped) {
      // Prefer the package's published declarations to whatever the tests happen to pass.
      const declared = declaredTypes.parameter(node, index)?.written(path) ?? null;
      if (declared !== null) {
        types.push({ index, ...declared, rest: false });
        continue;
      }

      const seen = parameterShape(ts, node, index, slot);
      const rest = parameters[index]!.dotDotDotToken !== undefined;
      const shape = rest ? seen.a?.e : seen;
      if (shape === undefined || shape.n - (shape.u ?? 0) < VALUES_MIN) break;
      const omitted = slot.calls - (slot.given[index]?.n ?? 0) > 0;
      // A parameter that was `undefined` is optional if some call omitted it, or if all later
      // parameters are optional too. Before a parameter that is always passed, `undefined` is an
      // ordinary value.
      const optional =
        !rest &&
        shape.u !== undefined &&
        (omitted ||
          parameters
            .slice(index + 1)
            .every(
              (later, i) =>
                later.initializer !== undefined ||
                (parameterShape(ts, node, index + 1 + i, slot).u ?? 0) > 0,
            ));

      const { u: _, ...shapeWithoutUndefined } = shape;
      const type = shapeToType(optional || rest ? shapeWithoutUndefined : shape, resolveClassName);
      if (type === null) break;
      types.push({ index, type, optional, rest });
    }
    if (types.length === untyped.length) out.push({ kind: 'function', place, parameters: types });
  }

  return out;
}

/**
 * Well-known classes that may be named in a type. Streams and emitters are excluded, because the
 * subclass that a test passes is arbitrary.
 */
const WELL_KNOWN_CLASSES: Readonly<Record<string, string>> = {
  'global#Buffer': 'Buffer',
  'global#Date': 'Date',
  'global#RegExp': 'RegExp',
  'global#Map': 'Map',
  'global#Set': 'Set',
  'global#URL': 'URL',
  'global#URLSearchParams': 'URLSearchParams',
  'global#Error': 'Error',
  'global#AbortSignal': 'AbortSignal',
  'node:http#IncomingMessage': "import('node:http').IncomingMessage",
  'node:http#ServerResponse': "import('node:http').ServerResponse",
};

/**
 * Returns a function that turns a recorded class label into a type name that is valid at `node`, or
 * null. The package's own classes have the label `own:<path>#c<n>` for the n-th class of a file, or
 * `own:<path>#f<n>` for its n-th function, used as a constructor.
 */
function classNameResolver(compiler: Compiler, path: string, node: FunctionNode): ClassName {
  const { ts } = compiler;
  const checker = compiler.program.getTypeChecker();
  const inScope = (name: string): classic.Symbol | undefined =>
    checker.resolveName(
      name,
      node,
      ts.SymbolFlags.Value | ts.SymbolFlags.Type | ts.SymbolFlags.Alias,
      false,
    );
  return (label) => {
    const own = /^own:(.*)#([fc])(\d+)$/.exec(label);
    if (own === null) {
      const wellKnown = WELL_KNOWN_CLASSES[label];
      if (wellKnown === undefined) return null;
      // A class in the package may shadow the name.
      const symbol = inScope(wellKnown);
      const shadowed =
        symbol?.declarations?.some(
          (one) => compiler.checkoutPath(one.getSourceFile().fileName) !== null,
        ) ?? false;
      return shadowed ? null : wellKnown;
    }
    const [, file, kind, number] = own;
    const source = compiler.source(file!);
    if (source === undefined) return null;
    const owner =
      kind === 'c'
        ? listClasses(ts, source)[Number(number)]
        : listFunctions(ts, source)[Number(number)];
    const name =
      owner?.name?.getText(source) ??
      (owner !== undefined && ts.isVariableDeclaration(owner.parent)
        ? owner.parent.name.getText(source)
        : undefined);
    if (name === undefined || !/^[A-Z]\w*$/.test(name)) return null;
    const localSymbol = inScope(name);
    if (
      localSymbol?.declarations?.some(
        (one) => compiler.checkoutPath(one.getSourceFile().fileName) !== null,
      ) === true
    ) {
      return name;
    }
    const specifier = relativeImport(path, file!);
    const module = checker.getSymbolAtLocation(source);
    const exported =
      module !== undefined &&
      checker.getExportsOfModule(module).some((symbol) => symbol.name === name);
    return exported ? `import('${specifier}').${name}` : null;
  };
}

/**
 * Applies the compiler's "infer from usage" fix to a copy of the text, and proposes the types that
 * it wrote if they are simple.
 */
export function proposeFromUsage(compiler: Compiler, path: string): Proposal[] {
  const { ts } = compiler;
  const source = compiler.source(path);
  if (source === undefined) return [];
  const out: Proposal[] = [];
  for (const { node, place, untyped } of untypedFunctions(compiler, path)) {
    const parameters = valueParameters(ts, node);
    const name = parameters[untyped[0]!]!.name;
    const fixed = fixedText(compiler, path, name.getStart(source), name.end, 7006);
    if (fixed === null) continue;
    const after = ts.createSourceFile(path, fixed, ts.ScriptTarget.Latest, true);
    const types = collectAnnotations(ts, after).declared;
    const found = untyped.flatMap((index): ParameterType[] => {
      const type = types.find((one) => one.place === place && one.index === index);
      if (type === undefined) return [];
      const parameter = valueParameters(ts, listFunctions(ts, after)[place]!)[index]!;
      const rest = parameter.dotDotDotToken !== undefined;
      const bracketed =
        ts.getJSDocParameterTags(parameter).some((tag) => tag.isBracketed) ||
        parameter.questionToken !== undefined;
      const text = type.node
        .getText(after)
        .replace(/^\.\.\./, '')
        .replace(/\s+/g, ' ');
      return [
        {
          index,
          type: rest && isTypeScriptFile(path) ? text.replace(/\[\]$/, '') : text,
          optional: bracketed,
          rest,
        },
      ];
    });
    if (found.length === untyped.length && found.every(({ type }) => isSimpleType(type))) {
      out.push({ kind: 'function', place, parameters: found } satisfies FunctionTypes);
    }
  }
  return [...out, ...variablesFromUsage(compiler, path)];
}

/**
 * Proposes types for variables and members that the compiler can infer from the values assigned to
 * them.
 */
function variablesFromUsage(compiler: Compiler, path: string): Proposal[] {
  const { ts } = compiler;
  const source = compiler.source(path);
  if (source === undefined) return [];
  const out: Proposal[] = [];
  for (const { start, code } of compiler
    .diagnose()
    .items.filter((item) => item.path === path && UNTYPED_VARIABLE.has(item.code))) {
    const token = tokenAt(ts, source, start);
    if (token === null) continue;
    const fixed = fixedText(compiler, path, token.getStart(source), token.end, code);
    if (fixed === null) continue;
    const after = ts.createSourceFile(path, fixed, ts.ScriptTarget.Latest, true);
    const existing = new Map<string, number>();
    for (const { node, name } of collectAnnotations(ts, source).declared) {
      existing.set(`${name} ${node.getText(source)}`, 1);
    }
    // The `index` -3 marks the annotation of a variable or member, as opposed to a parameter or
    // return type.
    const added = collectAnnotations(ts, after).declared.find(
      ({ index, name, node }) => index === -3 && !existing.has(`${name} ${node.getText(after)}`),
    );
    const statement = statementAt(ts, source, token);
    const type = added?.node.getText(after).replace(/\s+/g, ' ');
    if (type === undefined || statement === null || !isSimpleType(type)) continue;
    const at = statement.getStart(source, false);
    if (!out.some((one) => one.kind === 'statement' && one.start === at)) {
      out.push({ kind: 'statement', start: at, type });
    }
  }
  return out;
}

/**
 * Returns the file's text after applying the compiler's "infer from usage" quick fix, or null if
 * there is none.
 */
function fixedText(
  compiler: Compiler,
  path: string,
  start: number,
  end: number,
  code: number,
): string | null {
  const { ts, service } = compiler;
  const fixes = service.getCodeFixesAtPosition(
    compiler.virtualPath(path),
    start,
    end,
    [code],
    ts.getDefaultFormatCodeSettings('\n'),
    {},
  );
  const fix = fixes.find(({ fixName }) => fixName === 'inferFromUsage');
  const changes = fix?.changes.find(
    ({ fileName }) => fileName === compiler.virtualPath(path),
  )?.textChanges;
  if (changes === undefined || fix!.changes.length !== 1) return null;
  let text = compiler.text(path);
  for (const { span, newText } of changes.toSorted((a, b) => b.span.start - a.span.start)) {
    text = text.slice(0, span.start) + newText + text.slice(span.start + span.length);
  }
  return text;
}

/**
 * Whether a type is simple enough to accept: a name, an array or collection of names, or a union of
 * up to three.
 */
function isSimpleType(type: string): boolean {
  return (
    type.length <= 60 &&
    !/[{}<>()=]/.test(
      type
        .replace(/\(([\w | ]+)\)\[\]/g, '$1')
        .replace(/^(?:Map|Set|Array|Promise)<([\w, |[\]]+)>$/, '$1'),
    ) &&
    !/\b(?:any|unknown|object|Object|Function|never)\b/.test(type) &&
    type.split('|').length <= 3
  );
}

function tokenAt(
  ts: typeof classic,
  source: classic.SourceFile,
  start: number,
): classic.Node | null {
  let found: classic.Node | null = null;
  const visit = (node: classic.Node): void => {
    if (node.getStart(source) <= start && start < node.end) {
      if (node.getStart(source) === start) found = node;
      ts.forEachChild(node, visit);
    }
  };
  visit(source);
  return found;
}

/**
 * Returns the statement or class member that declares the token, if a JSDoc type can be written
 * above it.
 */
function statementAt(
  ts: typeof classic,
  source: classic.SourceFile,
  token: classic.Node,
): classic.Node | null {
  for (let node: classic.Node = token; node !== source; node = node.parent) {
    if (ts.isPropertyDeclaration(node)) return node;
    if (ts.isVariableStatement(node)) {
      return node.declarationList.declarations.length === 1 ? node : null;
    }
    // An assignment declares something only if its target is a member, as in `this.x = 1`.
    if (ts.isExpressionStatement(node)) {
      return ts.isBinaryExpression(node.expression) &&
        ts.isPropertyAccessExpression(node.expression.left)
        ? node
        : null;
    }
    if (ts.isStatement(node) || ts.isFunctionLike(node)) return null;
  }
  return null;
}
