/**
 * Finds the named functions in a JavaScript or TypeScript file, each with the edits that make it
 * return `undefined` immediately. Verification uses this to test whether a change's tests depend on
 * its new functions. This module loads the TypeScript parser, so it is imported on demand.
 */
import ts from 'typescript-classic';
import { sourceViews } from '../core/screening/source-views.ts';
import { bodyLines, type Edit, insertion, type SourceFunction } from './functions.ts';

type Callable = ts.FunctionLikeDeclaration & { readonly body: ts.ConciseBody };

/**
 * A condition that is always true, but not known to the type checker as such. With a plain `true`,
 * the original body would be unreachable, where the checker stops narrowing types and could report
 * errors.
 */
const ALWAYS = '0 < 1';

/** Switches ESLint and oxlint off for the rest of the file. */
const NO_LINTS = '/* eslint-disable */';

/** Includes nested functions, such as the methods of an object that a factory returns. */
export function javascriptFunctions(source: string, path: string): SourceFunction[] {
  const file = ts.createSourceFile(path, source, ts.ScriptTarget.Latest, true);
  const { text } = sourceViews(source, 'javascript');
  const found: { node: Callable; name: string; key: string }[] = [];
  // Functions that top-level code calls. They get no edits, because the module needs them to load.
  const calledOnLoad = new Set<string>();

  const visit = (node: ts.Node, owner: string): void => {
    const name = isCallable(node) ? functionName(node) : null;
    if (name !== null) found.push({ node: node as Callable, name, key: `${owner}.${name}` });
    const scope = name ?? (ts.isClassLike(node) ? node.name?.text : undefined);
    if (ts.isCallExpression(node) || ts.isNewExpression(node) || ts.isDecorator(node)) {
      if (!ts.findAncestor(node, isCallable)) calledOnLoad.add(node.expression.getText());
    }
    ts.forEachChild(node, (child) =>
      visit(child, scope === undefined ? owner : `${owner}.${scope}`),
    );
  };
  visit(file, '');

  const emptyValue = /\.[cm]?tsx?$/.test(path) ? 'undefined as never' : 'undefined';
  return found.map(({ node, name, key }) => ({
    name,
    key,
    body: ts.isBlock(node.body)
      ? text.slice(node.body.getStart() + 1, node.body.end - 1)
      : `return ${text.slice(node.body.getStart(), node.body.end)}`,
    parameters: source.slice(node.parameters.pos, node.parameters.end),
    edits:
      ts.isConstructorDeclaration(node) || calledOnLoad.has(name)
        ? []
        : emptyingEdits(node, emptyValue),
  }));
}

function isCallable(node: ts.Node): node is Callable {
  return ts.isFunctionLike(node) && 'body' in node && node.body !== undefined;
}

/** Returns null for an anonymous function, such as a callback. */
function functionName(node: Callable): string | null {
  if (ts.isConstructorDeclaration(node)) return 'constructor';
  const { parent } = node;
  if (
    ts.isVariableDeclaration(parent) ||
    ts.isPropertyAssignment(parent) ||
    ts.isPropertyDeclaration(parent)
  ) {
    return parent.name.getText();
  }
  if (node.name !== undefined) return node.name.getText();
  if (ts.isBinaryExpression(parent) && parent.operatorToken.kind === ts.SyntaxKind.EqualsToken) {
    return parent.left.getText().split('.').at(-1)!;
  }
  return ts.isExportAssignment(parent) || ts.isFunctionDeclaration(node) ? 'default' : null;
}

function emptyingEdits(node: Callable, emptyValue: string): Edit[] {
  const { body } = node;
  if (!ts.isBlock(body)) {
    const guard = `${ALWAYS} ? (${emptyValue}) : (`;
    return [insertion(body.getStart(), guard, `${NO_LINTS} ${guard}`), insertion(body.end, ')')];
  }
  const guard = `if (${ALWAYS}) return${ts.isSetAccessor(node) ? '' : ` ${emptyValue}`};`;
  const at = body.getStart() + 1;
  return [
    insertion(
      at,
      ` ${guard}`,
      bodyLines(node.getSourceFile().text, at, [NO_LINTS, '// prettier-ignore', guard]),
    ),
  ];
}
