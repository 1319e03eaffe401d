/** The project's own lint rules, as an oxlint plugin. */

interface SyntaxNode {
  readonly type: string;
  readonly elements?: readonly (SyntaxNode | null)[];
  readonly expression?: SyntaxNode;
}

interface RuleContext {
  readonly sourceCode: { getText(node: SyntaxNode): string };
  report(problem: { readonly node: SyntaxNode; readonly message: string }): void;
}

/** Refuses `[a, b] = [x, y]`, unless it only swaps its targets. */
function noTupleAssignment(context: RuleContext): object {
  const sortedElements = ({ elements = [] }: SyntaxNode): string =>
    elements
      .map((element) =>
        element === null ? '' : context.sourceCode.getText(element).replaceAll('!', ''),
      )
      .toSorted()
      .join();
  const check = (target: SyntaxNode, value: SyntaxNode | null): void => {
    const list = value?.type === 'TSAsExpression' ? value.expression : value;
    if (target.type !== 'ArrayPattern' || list?.type !== 'ArrayExpression') return;
    if (list.elements?.some((element) => element?.type === 'SpreadElement')) return;
    if (sortedElements(target) !== sortedElements(list)) {
      context.report({ node: target, message: 'Assign each value in a statement of its own.' });
    }
  };
  return {
    VariableDeclarator: ({ id, init }: { id: SyntaxNode; init: SyntaxNode | null }) =>
      check(id, init),
    AssignmentExpression: ({ left, right }: { left: SyntaxNode; right: SyntaxNode }) =>
      check(left, right),
  };
}

const plugin: object = {
  meta: { name: 'skein' },
  rules: { 'no-tuple-assignment': { create: noTupleAssignment } },
};
export default plugin;
