/** Removes the comments of type declarations that no public name leads to. An editor never shows them. */
import { readFileSync, writeFileSync } from 'node:fs';
import ts from 'typescript-classic';

/** The package exports the contracts as whole namespaces, so every name in them is public. */
const NAMESPACES = /[\\/]core[\\/]contracts[\\/]/;
const printer = ts.createPrinter({ removeComments: true, newLine: ts.NewLineKind.LineFeed });

/** Rewrites the declaration files `paths`. Names are matched as text, so a declaration that shares a public name keeps its comments. */
export function removeInternalComments(paths: readonly string[], isEntryPoint: (path: string) => boolean): void {
  const files = paths.map((path) => ts.createSourceFile(path, readFileSync(path, 'utf8'), ts.ScriptTarget.Latest));
  const [publicFiles, otherFiles] = [files.filter(isWhollyPublic), files.filter((file) => !isWhollyPublic(file))];
  function isWhollyPublic({ fileName }: ts.SourceFile): boolean {
    return isEntryPoint(fileName) || NAMESPACES.test(fileName);
  }

  const byName = Map.groupBy(otherFiles.flatMap(namedNodes), ({ name }) => name);
  const reached = new Set(publicFiles.flatMap(referencedNames));
  for (const name of reached)
    for (const { node } of byName.get(name) ?? []) for (const next of referencedNames(node)) reached.add(next);

  for (const file of otherFiles) {
    const statements = file.statements.map((statement) =>
      namedNodes(statement).some(({ name }) => reached.has(name))
        ? statement.getFullText(file).trim()
        : printer.printNode(ts.EmitHint.Unspecified, statement, file),
    );
    writeFileSync(file.fileName, `${statements.join('\n')}\n`);
  }
}

/** The declarations, imports and exports in `node`, with the name that each introduces. */
function namedNodes(node: ts.Node): { readonly name: string; readonly node: ts.Node }[] {
  const { name } = node as { readonly name?: ts.Node };
  if (name !== undefined && ts.isIdentifier(name)) return [{ name: name.text, node }];
  return children(node).flatMap(namedNodes);
}

/** The identifiers in `node`, except for the names of members and parameters. */
function referencedNames(node: ts.Node): string[] {
  if (ts.isIdentifier(node)) return [node.text];
  const ownName = ts.isTypeElement(node) || ts.isClassElement(node) || ts.isParameter(node) ? node.name : undefined;
  return children(node).flatMap((child) => (child === ownName ? [] : referencedNames(child)));
}

function children(node: ts.Node): ts.Node[] {
  const found: ts.Node[] = [];
  node.forEachChild((child) => void found.push(child));
  return found;
}
