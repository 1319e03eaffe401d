/**
 * Looks up the parameter types that a package's published declaration files (`.d.ts`) give to its
 * exported functions, so that new annotations in the implementation can agree with them. Functions
 * are matched by export name, and methods through the instance type of their exported class.
 * Overloads are merged, so a parameter may have any type that one of them allows.
 */
import type classic from 'typescript-classic';
import { parseJson } from '../../../../core/kernel/parse-json.ts';
import type { Compiler } from './compiler.ts';
import { ownerName, type FunctionNode } from './functions.ts';
import { relativeImport } from './imports.ts';
import { typedEntryPoints, type Manifest } from './packages.ts';

export interface DeclaredParameter {
  /**
   * Returns null if `type` is equivalent to the declared type. Otherwise returns the declared type
   * as text.
   */
  unlike(type: classic.Type): string | null;
  readonly text: string;
  /**
   * Returns the declared type as it could be written in the file `path`, or null if it has no
   * importable name.
   */
  written(path: string): { readonly type: string; readonly optional: boolean } | null;
}

export interface DeclaredTypes {
  parameter(node: FunctionNode, index: number): DeclaredParameter | null;
  /**
   * Looks for a declared function with the same name as `node`. If its parameter at `index` differs
   * from `type`, returns the declared type as text, and otherwise null. This is the fallback for a
   * function that cannot be traced to its export, such as a nested one. A conflict with a namesake
   * is reason enough to leave the annotation to a person.
   */
  namesake(node: FunctionNode, index: number, type: classic.Type): string | null;
}

interface DeclarationIndex {
  /** The declared signatures, by the function or class that implements them. */
  readonly signaturesByNode: ReadonlyMap<classic.Node, readonly classic.Signature[]>;
  readonly byName: ReadonlyMap<string, readonly classic.SignatureDeclaration[]>;
  /** The path of the first entry point's declaration file, or '' if there is none. */
  readonly typesFile: string;
}

/** Reads the declared types of the package in `directory`. */
export function readDeclaredTypes(compiler: Compiler, directory: string): DeclaredTypes {
  const { ts, program } = compiler;
  const checker = program.getTypeChecker();
  const { signaturesByNode, byName, typesFile } = indexDeclarations(compiler, directory);

  // Returns the text by which the file `path` can refer to a type: a primitive's name, or
  // `import('…').Name` for a non-generic export of the declaration file. Returns null for any other
  // type.
  const importableName = (type: classic.Type, path: string): string | null => {
    const plain =
      ts.TypeFlags.String |
      ts.TypeFlags.Number |
      ts.TypeFlags.BooleanLike |
      ts.TypeFlags.BigInt |
      ts.TypeFlags.ESSymbol |
      ts.TypeFlags.Null;
    if ((type.flags & ts.TypeFlags.BooleanLike) !== 0) return 'boolean';
    if ((type.flags & plain) !== 0) return checker.typeToString(type);

    const symbol = type.aliasSymbol ?? type.symbol;
    if (symbol === undefined) return null;
    const typeArguments =
      type.aliasTypeArguments ?? checker.getTypeArguments(type as classic.TypeReference);
    if (typeArguments.length > 0) return null;

    const declaringFile = symbol.declarations?.[0]?.getSourceFile().fileName;
    if (declaringFile !== compiler.virtualPath(typesFile)) return null;
    const source = program.getSourceFile(declaringFile);
    if (source === undefined) return null;
    const module = checker.getSymbolAtLocation(source);
    if (module === undefined || !checker.getExportsOfModule(module).includes(symbol)) return null;

    const specifier = relativeImport(path, typesFile.replace(/\.d\.([cm]?)ts$/, '.$1js'));
    return `import('${specifier}').${symbol.name}`;
  };

  const requiredParameterCount = (signature: classic.Signature): number =>
    (signature.declaration?.parameters ?? []).filter(
      (parameter) =>
        ts.isParameter(parameter) &&
        parameter.questionToken === undefined &&
        parameter.dotDotDotToken === undefined &&
        parameter.initializer === undefined,
    ).length;

  // Whether `type` differs from the union of the declared `types`, ignoring null and undefined. A
  // declared `any` or `unknown` always differs.
  const differs = (types: readonly classic.Type[], type: classic.Type): boolean => {
    const nonNullable = (of: classic.Type): classic.Type => checker.getNonNullableType(of);
    const isAnyOrUnknown = types.some(
      (declared) => (declared.flags & (ts.TypeFlags.Any | ts.TypeFlags.Unknown)) !== 0,
    );
    const acceptsAllDeclared =
      !isAnyOrUnknown &&
      types.every((declared) =>
        checker.isTypeAssignableTo(nonNullable(declared), nonNullable(type)),
      );
    const parts = type.isUnion() ? type.types : [type];
    const nullish = ts.TypeFlags.Null | ts.TypeFlags.Undefined;
    const isWithinDeclared = parts
      .filter((part) => (part.flags & nullish) === 0)
      .every((part) => types.some((declared) => checker.isTypeAssignableTo(part, declared)));
    return !acceptsAllDeclared || !isWithinDeclared;
  };

  const formatUnion = (types: readonly classic.Type[]): string =>
    [...new Set(types.map((type) => checker.typeToString(type)))].join(' | ');

  return {
    namesake(node, index, type) {
      const name =
        ownerName(ts, node.getSourceFile(), node.body!.getStart()).split('.').at(-1) ?? '';
      const types = (byName.get(name) ?? []).flatMap(({ parameters }) => {
        const parameter = parameters[index];
        return parameter === undefined ? [] : [checker.getTypeAtLocation(parameter)];
      });
      const isGeneric = types.some(({ flags }) => (flags & ts.TypeFlags.TypeParameter) !== 0);
      return types.length > 0 && !isGeneric && differs(types, type) ? formatUnion(types) : null;
    },

    parameter(node, index) {
      const signatures = signaturesByNode.get(
        ts.isConstructorDeclaration(node) ? node.parent : node,
      );
      if (signatures === undefined) return null;
      const types = signatures.flatMap((signature) => {
        const symbol = signature.parameters[index];
        return symbol === undefined ? [] : [checker.getTypeOfSymbol(symbol)];
      });
      if (types.length === 0) return null;

      const text = formatUnion(types);
      return {
        text,
        written(path) {
          const members = types.flatMap((type) =>
            type.isUnion() && type.aliasSymbol === undefined ? type.types : [type],
          );
          const typeNames = new Set<string>();
          for (const type of members) {
            if ((type.flags & ts.TypeFlags.Undefined) !== 0) continue;
            const typeName = importableName(type, path);
            if (typeName === null) return null;
            typeNames.add(typeName);
          }
          if (typeNames.size === 0 || typeNames.size > 3) return null;

          const minRequired = Math.min(...signatures.map(requiredParameterCount));
          return { type: [...typeNames].join(' | '), optional: index >= minRequired };
        },
        unlike(type) {
          return differs(types, type) ? text : null;
        },
      };
    },
  };
}

/**
 * Indexes the declarations of the package in `directory`, both by the function that implements each
 * one and by name.
 */
function indexDeclarations(compiler: Compiler, directory: string): DeclarationIndex {
  const { ts, program } = compiler;
  const checker = program.getTypeChecker();
  const signaturesByNode = new Map<classic.Node, readonly classic.Signature[]>();
  let typesFile = '';

  const resolveAlias = (symbol: classic.Symbol): classic.Symbol =>
    (symbol.flags & ts.SymbolFlags.Alias) !== 0 ? checker.getAliasedSymbol(symbol) : symbol;

  // Follows aliases and assignments from a symbol to the function or class that implements it.
  const resolveFunction = (symbol: classic.Symbol | undefined): classic.Node | undefined => {
    if (symbol === undefined) return undefined;
    for (const declaration of resolveAlias(symbol).declarations ?? []) {
      if (ts.isFunctionLike(declaration) || ts.isClassLike(declaration)) return declaration;
      if (ts.isVariableDeclaration(declaration) && declaration.initializer !== undefined) {
        return resolveExpression(declaration.initializer);
      }
      if (ts.isBinaryExpression(declaration)) return resolveExpression(declaration.right);
      if (ts.isPropertyAccessExpression(declaration) && ts.isBinaryExpression(declaration.parent)) {
        return resolveExpression(declaration.parent.right);
      }
      if (ts.isPropertyAssignment(declaration)) return resolveExpression(declaration.initializer);
      if (ts.isShorthandPropertyAssignment(declaration)) {
        return resolveFunction(checker.getShorthandAssignmentValueSymbol(declaration));
      }
    }
    return undefined;
  };

  const resolveExpression = (expression: classic.Expression): classic.Node | undefined => {
    if (
      ts.isFunctionExpression(expression) ||
      ts.isArrowFunction(expression) ||
      ts.isClassExpression(expression)
    ) {
      return expression;
    }
    if (ts.isIdentifier(expression) || ts.isPropertyAccessExpression(expression)) {
      return resolveFunction(checker.getSymbolAtLocation(expression));
    }
    if (ts.isBinaryExpression(expression)) return resolveExpression(expression.right);
    return undefined;
  };

  // Records the declared signatures of an implementation, and then those of its methods.
  const linkDeclaration = (
    implementation: classic.Symbol | undefined,
    declared: classic.Type,
  ): void => {
    if (implementation === undefined) return;
    const node = resolveFunction(implementation);
    if (node === undefined || signaturesByNode.has(node)) return;
    const calls = [...declared.getCallSignatures(), ...declared.getConstructSignatures()];
    if (calls.length === 0) return;
    signaturesByNode.set(node, calls);

    let owner = resolveAlias(implementation);
    if (ts.isFunctionLike(node) || ts.isClassLike(node)) {
      owner = (node as { symbol?: classic.Symbol }).symbol ?? owner;
    }
    for (const signature of calls) {
      const instance = signature.getReturnType();
      for (const member of owner.members?.values() ?? []) {
        const declaredSymbol = instance.getProperty(member.name);
        if (declaredSymbol !== undefined) {
          linkDeclaration(member, checker.getTypeOfSymbol(declaredSymbol));
        }
      }
    }
  };

  const byName = new Map<string, classic.SignatureDeclaration[]>();
  const indexByName = (declaration: classic.SourceFile): void => {
    const add = (name: classic.Node | undefined, signature: classic.SignatureDeclaration): void => {
      if (name === undefined) return;
      const text = name.getText(declaration);
      byName.set(text, [...(byName.get(text) ?? []), signature]);
    };
    const visit = (node: classic.Node): void => {
      if (
        ts.isMethodSignature(node) ||
        ts.isMethodDeclaration(node) ||
        ts.isFunctionDeclaration(node)
      ) {
        add(node.name, node);
      } else if (ts.isPropertySignature(node) || ts.isPropertyDeclaration(node)) {
        if (node.type !== undefined && ts.isFunctionTypeNode(node.type)) add(node.name, node.type);
      }
      ts.forEachChild(node, visit);
    };
    visit(declaration);
  };

  const manifestPath = directory === '' ? 'package.json' : `${directory}/package.json`;
  const manifest = parseJson(compiler.text(manifestPath), {}) as Manifest;
  const entryPoints = typedEntryPoints(manifest, directory, (path) => compiler.text(path) !== '');
  for (const { code, types } of entryPoints) {
    const implementation = program.getSourceFile(compiler.virtualPath(code));
    const declaration = program.getSourceFile(compiler.virtualPath(types));
    if (implementation === undefined || declaration === undefined) continue;
    const implementationModule = checker.getSymbolAtLocation(implementation);
    const declarationModule = checker.getSymbolAtLocation(declaration);
    if (implementationModule === undefined || declarationModule === undefined) continue;
    typesFile ||= types;

    // `export=` is the symbol for `export = x` and `module.exports = x`.
    const declaredExport = declarationModule.exports?.get('export=' as classic.__String);
    const value = implementationModule.exports?.get('export=' as classic.__String);
    if (declaredExport !== undefined) {
      linkDeclaration(value, checker.getTypeOfSymbol(resolveAlias(declaredExport)));
    }

    indexByName(declaration);
    const declaredExports = new Map(
      checker.getExportsOfModule(declarationModule).map((symbol) => [symbol.name, symbol]),
    );
    for (const symbol of checker.getExportsOfModule(implementationModule)) {
      const declaredSymbol = declaredExports.get(symbol.name);
      if (declaredSymbol === undefined) continue;
      linkDeclaration(symbol, checker.getTypeOfSymbol(resolveAlias(declaredSymbol)));
    }
  }
  return { signaturesByNode, byName, typesFile };
}
