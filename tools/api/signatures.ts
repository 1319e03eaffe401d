/** Signatures and types as a reader needs them: without generics and modifiers. */
import ts from 'typescript-classic';
import { resolve } from './exports.ts';
import { type Member, nameOf, signaturesOf } from './members.ts';

/** Generic types that only the compiler cares about. Their first argument stands for them. */
const TRANSPARENT = new Set(['NoInfer', 'Readonly', 'NonNullable']);
const PLAIN = new Set(['string', 'number', 'unknown', 'Millis', 'Id', 'AbortSignal']);

/** Such as `open(options?: OpenFleetOptions): Promise<RunningFleet>`. */
export function formatSignature(name: string, signature: ts.SignatureDeclaration): string {
  const result = signature.type === undefined ? undefined : formatType(signature.type);
  const parameters = signature.parameters.filter((each) => each.name.getText() !== 'this');
  const call = `${name}(${parameters.map(formatParameter).join(', ')})`;
  return result === undefined || !isInformative(signature.type!) ? call : `${call}: ${result}`;
}

/** Such as `order?: 'key' | 'all'`, or one signature for each overload of a method. */
export function formatMember(member: Member): string[] {
  const name = `${nameOf(member)}${isOptional(member) ? '?' : ''}`;
  const signatures = signaturesOf(member);
  if (signatures.length > 0) return signatures.map((each) => formatSignature(name, each));

  const type = member.type === undefined ? undefined : formatType(member.type);
  return [isObvious(nameOf(member), type) ? name : `${name}: ${type}`];
}

/** Undefined if the type is inferred or computed, so that its text would not help. */
export function formatType(type: ts.TypeNode): string | undefined {
  if (ts.isParenthesizedTypeNode(type)) return formatType(type.type);
  if (ts.isTypeOperatorNode(type)) {
    return type.operator === ts.SyntaxKind.ReadonlyKeyword ? formatType(type.type) : undefined;
  }
  if (ts.isArrayTypeNode(type)) {
    const element = formatOperand(type.elementType);
    return element === undefined ? undefined : `${element}[]`;
  }
  if (ts.isUnionTypeNode(type)) {
    const variants = type.types.filter(({ kind }) => kind !== ts.SyntaxKind.UndefinedKeyword);
    return joinAll(variants.map(formatOperand), ' | ');
  }
  if (ts.isIntersectionTypeNode(type)) {
    const parts = type.types.map(formatOperand).filter((part) => part !== undefined);
    return parts.length === 0 ? undefined : parts.join(' & ');
  }
  if (ts.isTypeLiteralNode(type)) {
    const names = type.members.map(formatField);
    if (names.length === 0) return undefined;
    return names.some((name) => !/^[\w$]/.test(name)) ? undefined : `{ ${names.join(', ')} }`;
  }
  if (ts.isFunctionTypeNode(type)) return 'Function';
  if (ts.isTypeReferenceNode(type)) return formatReference(type);
  return ts.isLiteralTypeNode(type) || ts.isToken(type) ? type.getText() : undefined;
}

function formatReference(type: ts.TypeReferenceNode): string | undefined {
  const name = type.typeName.getText();
  const [first, second] = type.typeArguments ?? [];
  if (isTypeParameter(type, name)) return undefined;
  if (first === undefined) return name;
  if (TRANSPARENT.has(name)) return formatType(first);

  const subject = formatType(first);
  if (name === 'Pick' || name === 'Omit') {
    const keys = formatType(second!);
    return subject === undefined ? undefined : `${name}<${subject}, ${keys}>`;
  }
  // The arguments of Skein's own types carry inferred contracts and states.
  if (name !== 'Outcome' && resolve(type, name) !== undefined) return name;
  const all = joinAll(type.typeArguments!.map(formatType), ', ');
  return all === undefined ? undefined : `${name}<${all}>`;
}

/** A field of an inline type has only its name, unless it tells the variants of a union apart. */
function formatField(field: Member): string {
  const name = `${nameOf(field)}${isOptional(field) ? '?' : ''}`;
  const { type } = field;
  return type !== undefined && ts.isLiteralTypeNode(type) ? `${name}: ${type.getText()}` : name;
}

function isOptional(member: Member): boolean {
  return 'questionToken' in member && member.questionToken !== undefined;
}

function formatOperand(type: ts.TypeNode): string | undefined {
  const text = formatType(type);
  const isCompound = ts.isParenthesizedTypeNode(type) && / [|&] /.test(text ?? '');
  return isCompound ? `(${text})` : text;
}

function formatParameter(parameter: ts.ParameterDeclaration): string {
  const { dotDotDotToken, questionToken, initializer, type } = parameter;
  const name = `${dotDotDotToken === undefined ? '' : '...'}${parameter.name.getText()}`;
  if (initializer !== undefined && /^(?:'.*'|true|false|[\d_]+)$/.test(initializer.getText())) {
    return `${name} = ${initializer.getText()}`;
  }
  const label = questionToken === undefined && initializer === undefined ? name : `${name}?`;
  // Users get a context or a state from Skein, and only hand it on.
  const isHandedOn =
    name === 'state' || (name === 'ctx' && ts.isFunctionDeclaration(parameter.parent));
  const text =
    type !== undefined && !isHandedOn && isInformative(type) ? formatType(type) : undefined;
  return isObvious(name, text) ? label : `${label}: ${text}`;
}

/** A description says whether a value is a string or a number, and `contract` names `Contract`. */
function isObvious(name: string, type: string | undefined): boolean {
  if (type === undefined) return true;
  return PLAIN.has(type) || type.toLowerCase() === name.toLowerCase();
}

/** Whether a type names fields, values or another type to look up. A `string` does not. */
function isInformative(type: ts.TypeNode): boolean {
  return /[{']|\b(?!(?:Promise|Function|Record|Iterable)\b)[A-Z]/.test(formatType(type) ?? '');
}

function isTypeParameter(node: ts.Node, name: string): boolean {
  const declares = (ancestor: ts.Node): boolean =>
    (ancestor as ts.SignatureDeclaration).typeParameters?.some((each) => each.name.text === name) ??
    false;
  return ts.findAncestor(node, declares) !== undefined;
}

function joinAll(parts: readonly (string | undefined)[], separator: string): string | undefined {
  return parts.includes(undefined) ? undefined : parts.join(separator);
}
