/**
 * Finds the executable lines of JavaScript and TypeScript. V8 reports ranges of characters, which
 * include comments and types.
 */
import { createRequire } from 'node:module';
import type ts from 'typescript-classic';
import { sourceViews } from '../core/screening/source-views.ts';

/** Maps each executable line to the offsets of its first and last word or literal. */
export function javascriptLines(path: string, text: string): Map<number, number[]> {
  const source = /\.[cm]?tsx?$/.test(path) ? withoutTypes(path, text) : text;
  const { code } = sourceViews(source.replace(/^#!/, '//'), 'javascript');
  const lines = new Map<number, number[]>();
  let start = 0;
  for (const [index, line] of code.split('\n').entries()) {
    const words = [...line.matchAll(/[\p{L}\p{N}_$]+|"/gu)].filter(
      ([word]) => !/^(?:else|try|finally|do)$/.test(word),
    );
    if (words.length > 0) {
      lines.set(index + 1, [start + words[0]!.index, start + words.at(-1)!.index]);
    }
    start += line.length + 1;
  }
  return lines;
}

function withoutTypes(path: string, text: string): string {
  // `import` would first scan the compiler's 9 MB for its exports.
  const compiler = createRequire(import.meta.url)('typescript-classic') as typeof ts;
  const isType = (node: ts.Node): boolean =>
    (compiler.isTypeNode(node) && !compiler.isExpressionWithTypeArguments(node)) ||
    compiler.isInterfaceDeclaration(node) ||
    compiler.isTypeAliasDeclaration(node) ||
    compiler.isTypeParameterDeclaration(node) ||
    (compiler.isImportDeclaration(node) &&
      node.importClause?.phaseModifier === compiler.SyntaxKind.TypeKeyword) ||
    ((compiler.isExportDeclaration(node) ||
      compiler.isImportSpecifier(node) ||
      compiler.isExportSpecifier(node)) &&
      node.isTypeOnly) ||
    (compiler.isFunctionLike(node) && !('body' in node && node.body !== undefined)) ||
    (compiler.canHaveModifiers(node) &&
      node.modifiers?.some(({ kind }) => kind === compiler.SyntaxKind.DeclareKeyword) === true);

  let result = '';
  const visit = (node: ts.Node): void => {
    if (!isType(node)) {
      compiler.forEachChild(node, visit);
    } else if (node.pos >= result.length) {
      result +=
        text.slice(result.length, node.pos) +
        text.slice(node.pos, node.end).replaceAll(/[^\n]/g, ' ');
    }
  };
  visit(compiler.createSourceFile(path, text, compiler.ScriptTarget.Latest));
  return result + text.slice(result.length);
}
