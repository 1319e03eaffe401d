/**
 * Finds the type declarations that the package's entry points lead to, and removes the others.
 * Users cannot import those.
 */
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname, resolve } from 'node:path';
import ts from 'typescript-classic';

/** The package exports contracts as whole namespaces, so any name in these files may be public. */
const NAMESPACES = /[\\/]core[\\/]contracts[\\/]/;

/**
 * The declaration files that `entryPoints` import, directly or not, and the entry points
 * themselves.
 */
export function reachableFiles(entryPoints: readonly string[]): ReadonlySet<string> {
  const reached = new Set(entryPoints);
  for (const file of reached) {
    for (const [, name] of readFileSync(file, 'utf8').matchAll(
      /(?:from|import\(?)\s*["'](\.[^"']+)\.[jt]s["']/g,
    )) {
      const imported = resolve(dirname(file), `${name!}.d.ts`);
      if (existsSync(imported)) reached.add(imported);
    }
  }
  return reached;
}

/**
 * Rewrites the declaration files `paths` without the declarations, imports and exports that no
 * public name leads to. Names are matched as text, which errs on the side of keeping: a declaration
 * that shares a name with a public one stays.
 */
export function removeInternalDeclarations(
  paths: Iterable<string>,
  isEntryPoint: (path: string) => boolean,
): void {
  const files = [...paths].map((path) =>
    ts.createSourceFile(path, readFileSync(path, 'utf8'), ts.ScriptTarget.Latest, true),
  );
  const isPublic = ({ fileName }: ts.SourceFile): boolean =>
    isEntryPoint(fileName) || NAMESPACES.test(fileName);
  const internal = files.filter((file) => !isPublic(file));
  const byName = Map.groupBy(internal.flatMap(namedNodes), ({ name }) => name);
  const reached = new Set(files.filter(isPublic).flatMap(referencedNames));
  for (const name of reached) {
    for (const { node } of byName.get(name) ?? []) {
      for (const next of referencedNames(node)) reached.add(next);
    }
  }

  const isNeeded = (node: ts.Node): boolean => {
    const names = namedNodes(node);
    // `export *` has no name.
    return names.length === 0 || names.some(({ name }) => reached.has(name));
  };
  for (const file of internal) {
    const statements = file.statements
      .filter(isNeeded)
      .map((statement) => printStatement(statement, isNeeded).trim());
    writeFileSync(file.fileName, `${statements.join('\n') || 'export {};'}\n`);
  }
}

/** The statement with its comments. The list of an import or export keeps only the needed names. */
function printStatement(statement: ts.Statement, isNeeded: (node: ts.Node) => boolean): string {
  const list = ts.isImportDeclaration(statement)
    ? statement.importClause?.namedBindings
    : ts.isExportDeclaration(statement)
      ? statement.exportClause
      : undefined;
  if (list === undefined || !('elements' in list)) return statement.getFullText();
  const { text } = statement.getSourceFile();
  const kept = [...list.elements].filter(isNeeded).map((element) => element.getFullText());
  return `${text.slice(statement.pos, list.getStart())}{${kept.join(',')} }${text.slice(list.end, statement.end)}`;
}

/** The declarations, imports and exports in `node`, with the name that each introduces. */
function namedNodes(node: ts.Node): { readonly name: string; readonly node: ts.Node }[] {
  const { name } = node as { readonly name?: ts.Node };
  if (name !== undefined && ts.isIdentifier(name)) return [{ name: name.text, node }];
  return children(node).flatMap(namedNodes);
}

/** The identifiers in `node`, except for the plain names of members and parameters. */
function referencedNames(node: ts.Node): string[] {
  if (ts.isIdentifier(node)) return [node.text];
  const ownName =
    ts.isTypeElement(node) || ts.isClassElement(node) || ts.isParameter(node)
      ? node.name
      : undefined;
  return children(node).flatMap((child) =>
    child === ownName && ts.isIdentifier(child) ? [] : referencedNames(child),
  );
}

function children(node: ts.Node): ts.Node[] {
  const found: ts.Node[] = [];
  node.forEachChild((child) => void found.push(child));
  return found;
}
