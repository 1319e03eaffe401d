/** Makes compiled code and declarations smaller. */
import ts from 'typescript-classic';

// The compiler's own `removeComments` would also remove the TSDoc from the declarations.
const printer = ts.createPrinter({ removeComments: true, newLine: ts.NewLineKind.LineFeed });

/** Tokens that need no space on either side, because none of them can join a neighbour to form another token. */
const TIGHT = new Set([',', ':', '=', '=>', '===', '!==', '&&', '||', '??', '?', '{', '}', '(', ')', ';', '[', ']']);

/**
 * Removes comments, indentation, the spaces around punctuation and a block's last semicolon. Lines and names stay, for stack
 * traces.
 */
export function compactJavaScript(code: string): string {
  return withoutSpaces(printer.printFile(parse(code)));
}

function withoutSpaces(code: string): string {
  const file = parse(code);
  const parts: string[] = [];
  let previous = '';
  let isAfterTerminator = false;
  const visit = (node: ts.Node): void => {
    if (!ts.isToken(node)) {
      for (const child of node.getChildren(file)) visit(child);
      return;
    }
    const start = node.getStart(file);
    const gap = code.slice(node.pos, start).replaceAll(/\n +/g, '\n');
    const token = code.slice(start, node.end);
    const isTight = TIGHT.has(previous) || TIGHT.has(token);
    if (token === '}' && isAfterTerminator) parts.pop();
    isAfterTerminator = token === ';' && !ts.isEmptyStatement(node.parent);
    parts.push(gap === ' ' && isTight ? '' : gap, token);
    previous = token;
  };
  visit(file);
  return parts.join('');
}

/** For declarations, which users read. Text inside literals is unchanged. */
export function indentWithTabs(code: string): string {
  const literals: (readonly [start: number, end: number])[] = [];
  const visit = (node: ts.Node): void => {
    const isLiteral = ts.isTemplateLiteral(node) || ts.isStringLiteral(node);
    if (!isLiteral) node.forEachChild(visit);
    else if (node.getText().includes('\n')) literals.push([node.getStart(), node.end]);
  };
  visit(parse(code));
  return code.replaceAll(/(?<=\n)(?: {4})+/g, (spaces, at: number) =>
    literals.some(([start, end]) => start < at && at < end) ? spaces : '\t'.repeat(spaces.length / 4),
  );
}

function parse(code: string): ts.SourceFile {
  return ts.createSourceFile('module.js', code, ts.ScriptTarget.Latest, true);
}
