/**
 * Follows re-exports to the declarations behind them. It reads syntax only, which is enough because
 * exports state their types.
 */
import { readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import ts from 'typescript-classic';

export interface Export {
  readonly name: string;
  /** The last `// # Title` comment above it in the entry file. */
  readonly section: string;
  /** The entry point, such as `skein/fleet`, that the opening comment of its file names. */
  readonly entryPoint: string | undefined;
  /** Several for an overloaded function; none for a namespace or a name from another package. */
  readonly declarations: readonly ts.Statement[];
  /** The element of the export list, which may have a comment of its own. */
  readonly specifier: ts.ExportSpecifier;
}

const parsed = new Map<string, ts.SourceFile>();

/**
 * The names in the file's `export { ... } from` statements and behind its `export * from`, in their
 * order and each once.
 */
export function exportsOf(path: string): readonly Export[] {
  const { statements, text } = parse(path);
  const entryPoint = /^\/\*\*[\s*]+`(skein\/[\w-]+)`/.exec(text)?.[1];
  let section = '';
  const all = statements.flatMap((statement) => {
    if (
      ts.isExportDeclaration(statement) &&
      statement.exportClause === undefined &&
      !statement.isTypeOnly
    ) {
      return exportsOf(join(dirname(path), (statement.moduleSpecifier as ts.StringLiteral).text));
    }
    section = [...statement.getFullText().matchAll(/^\/\/ # (.+)$/gm)].at(-1)?.[1] ?? section;
    return specifiersOf(statement).map((specifier) => {
      const name = specifier.name.text;
      return { name, section, entryPoint, specifier, declarations: declarationsOf(path, name) };
    });
  });
  return all.filter(({ name }, i) => all.findIndex((each) => each.name === name) === i);
}

/** The declaration of a type that the file of `node` names, unless it is from another package. */
export function resolve(node: ts.Node, name: string): ts.Statement | undefined {
  return declarationsOf(node.getSourceFile().fileName, name).find(
    (each) => !ts.isVariableStatement(each) && !ts.isFunctionDeclaration(each),
  );
}

function declarationsOf(path: string, name: string): readonly ts.Statement[] {
  const { statements } = parse(path);
  // A name may be imported first and exported by a separate statement.
  const specifier = [...statements.flatMap(importsOf), ...statements.flatMap(specifiersOf)].find(
    (each) => each.name.text === name,
  );
  const from =
    specifier === undefined
      ? undefined
      : ts.findAncestor(specifier, isModuleStatement)?.moduleSpecifier;
  const original = specifier?.propertyName?.text ?? name;
  if (from === undefined) {
    return statements.filter((statement) => declaredNames(statement).includes(original));
  }
  const target = (from as ts.StringLiteral).text;
  return target.startsWith('.') ? declarationsOf(join(dirname(path), target), original) : [];
}

function specifiersOf(statement: ts.Statement): readonly ts.ExportSpecifier[] {
  const clause = ts.isExportDeclaration(statement) ? statement.exportClause : undefined;
  return clause !== undefined && ts.isNamedExports(clause) ? clause.elements : [];
}

function importsOf(statement: ts.Statement): readonly ts.ImportSpecifier[] {
  const bindings = ts.isImportDeclaration(statement)
    ? statement.importClause?.namedBindings
    : undefined;
  return bindings !== undefined && ts.isNamedImports(bindings) ? bindings.elements : [];
}

function isModuleStatement(node: ts.Node): node is ts.ImportDeclaration | ts.ExportDeclaration {
  return ts.isImportDeclaration(node) || ts.isExportDeclaration(node);
}

function declaredNames(statement: ts.Statement): readonly (string | undefined)[] {
  if (ts.isVariableStatement(statement)) {
    return statement.declarationList.declarations.map(({ name }) => name.getText());
  }
  return [(statement as ts.DeclarationStatement).name?.text];
}

function parse(path: string): ts.SourceFile {
  if (!parsed.has(path)) {
    parsed.set(
      path,
      ts.createSourceFile(path, readFileSync(path, 'utf8'), ts.ScriptTarget.Latest, true),
    );
  }
  return parsed.get(path)!;
}
