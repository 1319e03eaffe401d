/** Makes compiled code smaller while it stays readable. */
import ts from 'typescript-classic';

// The compiler's own `removeComments` would also remove the TSDoc from the declarations.
const printer = ts.createPrinter({ removeComments: true, newLine: ts.NewLineKind.LineFeed });

/** Removes comments, and indents with tabs. */
export function compactJavaScript(code: string): string {
  return indentWithTabs(printer.printFile(parse(code)));
}

/** Also for declarations. Text inside literals is unchanged. */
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
