/** Finds the types that users write themselves, as opposed to those that they only receive. */
import ts from 'typescript-classic';
import { resolve } from './exports.ts';

/**
 * The declarations that a parameter of these functions, or of a method of what they return, refers
 * to. What Skein also produces, such as a contract or a stored message, is handed back and not written.
 */
export function findPassedTypes(functions: readonly ts.Node[]): ReadonlySet<ts.Node> {
  const { returned } = follow(functions, new Set());
  const { passed, received } = follow(functions, returned);
  return new Set([...passed].filter((node) => !received.has(node) || !isRecord(node)));
}

/** Stored or received data, as opposed to options: it has several fields that are required. */
function isRecord(node: ts.Node): boolean {
  if (!ts.isInterfaceDeclaration(node)) return false;
  return node.members.filter(({ questionToken }) => questionToken === undefined).length > 2;
}

function follow(
  functions: readonly ts.Node[],
  handedBack: ReadonlySet<ts.Node>,
): Record<'passed' | 'received' | 'returned', Set<ts.Node>> {
  const passed = new Set<ts.Node>();
  const received = new Set<ts.Node>();
  const returned = new Set<ts.Node>();

  const visit = (node: ts.Node, isPassed: boolean): void => {
    if (ts.isFunctionLike(node)) {
      // The arguments of a callback travel in the opposite direction.
      for (const { type } of node.parameters) {
        if (type !== undefined) visit(type, !isPassed);
      }
      if (node.type === undefined || isPassed) return;
      const result = resultOf(node.type);
      if (result !== undefined) returned.add(result);
      visit(node.type, false);
      return;
    }

    // Borrowing some members of a type says nothing about the others.
    if (ts.isIndexedAccessTypeNode(node) || nameIn(node) === 'Pick') return;

    const declaration = referredTo(node);
    const seen = isPassed ? passed : received;
    const isNew = declaration !== undefined && !seen.has(declaration);
    if (isNew && !(isPassed && handedBack.has(declaration))) {
      seen.add(declaration);
      visit(declaration, isPassed);
    }
    node.forEachChild((child) => visit(child, isPassed));
  };

  for (const each of functions) visit(each, false);
  return { passed, received, returned };
}

/** The `T` of `T`, `Promise<T>` or `Promise<Outcome<T>>`. */
function resultOf(type: ts.TypeNode): ts.Node | undefined {
  if (!ts.isTypeReferenceNode(type)) return undefined;
  const isWrapper = ['Promise', 'Outcome'].includes(type.typeName.getText());
  return isWrapper ? resultOf(type.typeArguments![0]!) : referredTo(type);
}

function referredTo(node: ts.Node): ts.Node | undefined {
  const name = nameIn(node);
  return name === undefined ? undefined : resolve(node, name);
}

function nameIn(node: ts.Node): string | undefined {
  if (ts.isTypeReferenceNode(node)) return node.typeName.getText();
  return ts.isExpressionWithTypeArguments(node) ? node.expression.getText() : undefined;
}
