/** The public members of an interface or class, and the types that it inherits from. */
import ts from 'typescript-classic';
import { isInternal } from './comments.ts';
import { resolve } from './exports.ts';

export type ObjectType = ts.InterfaceDeclaration | ts.ClassDeclaration;
export type Member = (ts.TypeElement | ts.ClassElement) & { readonly type?: ts.TypeNode };

/** A type after `extends`, without the `Pick`, `Omit` or `Partial` around it. */
export interface Base {
  readonly name: string;
  /** Undefined if it comes from another package or the language. */
  readonly declaration: ts.Statement | undefined;
  readonly picked?: readonly string[];
  readonly omitted?: readonly string[];
  readonly isPartial?: boolean;
}

export function isObjectType(node: ts.Node): node is ObjectType {
  return ts.isInterfaceDeclaration(node) || ts.isClassDeclaration(node);
}

/** Includes the members of bases that are not `exported`, because those have no entry. */
export function membersOf(node: ObjectType, exported: ReadonlySet<ts.Node>): Member[] {
  const own = [...node.members].filter(isPublic);
  const inherited = basesOf(node).flatMap(({ declaration, picked, omitted = [] }) => {
    if (declaration === undefined || exported.has(declaration) || !isObjectType(declaration)) {
      return [];
    }
    return membersOf(declaration, exported).filter((member) => {
      const name = nameOf(member);
      const isOverridden = own.some((other) => nameOf(other) === name);
      return (picked?.includes(name) ?? true) && !omitted.includes(name) && !isOverridden;
    });
  });
  return [...own, ...inherited];
}

export function basesOf(node: ObjectType): Base[] {
  const clause = node.heritageClauses?.find(({ token }) => token === ts.SyntaxKind.ExtendsKeyword);
  return clause?.types.map(baseOf) ?? [];
}

export function baseOf(type: ts.NodeWithTypeArguments): Base {
  const name = type.getText().replace(/<[^]*/, '');
  const [inner, keys] = type.typeArguments ?? [];
  if (inner !== undefined && ts.isTypeReferenceNode(inner)) {
    if (name === 'Pick') return { ...baseOf(inner), picked: stringsIn(keys!) };
    if (name === 'Omit') return { ...baseOf(inner), omitted: stringsIn(keys!) };
    if (name === 'Readonly') return baseOf(inner);
    if (name === 'Partial') return { ...baseOf(inner), isPartial: true };
  }
  return { name, declaration: resolve(type, name) };
}

export function nameOf(member: Member): string {
  return member.name?.getText() ?? '';
}

/** The signatures of a method, or of a field whose value is a function. */
export function signaturesOf(member: Member): readonly ts.SignatureDeclaration[] {
  if (ts.isAccessor(member)) return [];
  if (ts.isFunctionLike(member)) return [member];
  const { type } = member;
  if (type === undefined) return [];
  if (ts.isFunctionTypeNode(type)) return [type];
  return ts.isTypeLiteralNode(type) ? type.members.filter(ts.isCallSignatureDeclaration) : [];
}

function isPublic(member: Member): boolean {
  const flags = ts.getCombinedModifierFlags(member);
  const isRestricted = (flags & ts.ModifierFlags.NonPublicAccessibilityModifier) !== 0;
  const isCallable = ts.isCallSignatureDeclaration(member);
  // Other names are private (`#x`), symbols, or exist only for the compiler (`'~input'`).
  const isPlain = /^\w+$/.test(nameOf(member));
  return (isPlain || isCallable) && !isRestricted && !isInternal(member);
}

/** The members of a union of string literals, which may have a name. */
function stringsIn(type: ts.TypeNode): string[] {
  const named = ts.isTypeReferenceNode(type) ? resolve(type, type.getText()) : undefined;
  return [...(named ?? type).getText().matchAll(/'(\w+)'/g)].map(([, key]) => key!);
}
