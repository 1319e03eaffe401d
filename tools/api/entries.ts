/**
 * What the API reference says about each export. Functions, option types and types with methods get
 * a heading. Every other export gets one line.
 */
import ts from 'typescript-classic';
import { code, definition, list } from '../reference/markdown.ts';
import { mentionsDefault, summarize } from '../reference/summary.ts';
import { descriptionOf, isInternal } from './comments.ts';
import type { Export } from './exports.ts';
import {
  type Base,
  baseOf,
  basesOf,
  isObjectType,
  type Member,
  membersOf,
  nameOf,
  type ObjectType,
  signaturesOf,
} from './members.ts';
import { findPassedTypes } from './passed-types.ts';
import { formatMember, formatSignature, formatType } from './signatures.ts';

export interface Entry {
  readonly hasHeading: boolean;
  readonly text: string;
}

export interface Catalog {
  readonly exported: ReadonlySet<ts.Node>;
  readonly passed: ReadonlySet<ts.Node>;
  /** For each member, the export that describes it. Others that inherit it only name it. */
  readonly owners: ReadonlyMap<Member, string>;
}

const SAID_BY_SIGNATURE = /^(?:The )?(?:options|argument|result) of `[\w.]+`\.$/i;

export function catalogOf(exports: readonly Export[]): Catalog {
  const declarations = exports.flatMap((each) => each.declarations);
  const exported = new Set(declarations);
  const owned = exports.flatMap(({ name, declarations: nodes }) =>
    nodes
      .filter(isObjectType)
      .flatMap((node) => membersOf(node, exported))
      .map((member) => [member, name] as const),
  );
  return {
    exported,
    passed: findPassedTypes(declarations.filter(ts.isFunctionDeclaration)),
    owners: new Map(owned.toReversed()),
  };
}

export function entryOf({ name, declarations, specifier }: Export, catalog: Catalog): Entry {
  const description = [specifier, ...declarations].map(descriptionOf).find((text) => text !== '');
  if (description === undefined) throw new Error(`the public export ${name} needs a TSDoc comment`);

  const shown = declarations.filter((each) => !isInternal(each));
  const functions = shown.filter(ts.isFunctionDeclaration);
  if (functions.length > 0) return headed(name, functionBlocks(name, functions, description));

  const summary = summarize(description);
  const node = shown.find(isObjectType) ?? shown[0];
  if (node !== undefined && isObjectType(node)) return objectEntry(name, node, summary, catalog);

  const isPassed = node !== undefined && catalog.passed.has(node);
  if (isPassed && ts.isTypeAliasDeclaration(node)) {
    return { hasHeading: false, text: aliasLine(name, node.type, summary) };
  }
  return { hasHeading: false, text: definition(code(name), summary) };
}

function headed(name: string, blocks: readonly string[]): Entry {
  const text = [`### ${code(name)}`, ...blocks.filter((block) => block !== '')].join('\n\n');
  return { hasHeading: true, text };
}

function functionBlocks(
  name: string,
  functions: readonly ts.FunctionDeclaration[],
  description: string,
): string[] {
  const overloads = functions.filter(({ body }) => body === undefined);
  return (overloads.length > 0 ? overloads : functions).flatMap((each, index) => [
    code(formatSignature(name, each)),
    summarize(index === 0 ? description : descriptionOf(each)),
  ]);
}

function objectEntry(
  name: string,
  node: ObjectType,
  summary: string,
  { exported, passed, owners }: Catalog,
): Entry {
  const members = membersOf(node, exported);
  const bases = basesOf(node).filter(
    ({ declaration }) =>
      declaration === undefined || exported.has(declaration) || !isObjectType(declaration),
  );
  const inheritance = bases.length === 0 ? '' : `Extends ${bases.map(formatBase).join(' and ')}.`;

  const hasMethods = members.some((member) => signaturesOf(member).length > 0);
  const hasDefaults = members.some((member) => /\bDefault\b/.test(descriptionOf(member)));
  if (passed.has(node) || hasMethods || hasDefaults) {
    const byOwner = Map.groupBy(members, (member) => owners.get(member)!);
    const lines = [...byOwner].flatMap(([owner, group]) =>
      owner === name ? memberLines(group) : [`${namesOf(group)}: As in ${code(owner)}.`],
    );
    const introduction = `${summary.replace(SAID_BY_SIGNATURE, '')} ${inheritance}`.trim();
    return headed(name, [introduction, list(lines)]);
  }

  // The classes without methods are errors, which all have a `name` and a base.
  const isError = ts.isClassDeclaration(node);
  const fields = members.filter((member) => !isError || nameOf(member) !== 'name');
  const contents = fields.length === 0 ? '' : `Has ${namesOf(fields)}.`;
  const purpose = isError || fields.length === 0 || mentionsDefault(summary) ? summary : '';
  const parts = [purpose, isError ? '' : inheritance, contents].filter((part) => part !== '');
  return { hasHeading: false, text: definition(code(name), parts.join(' ')) };
}

function namesOf(members: readonly Member[]): string {
  return code([...new Set(members.map(nameOf))].join(', '));
}

/** The overloads of a method share a line. */
function memberLines(members: readonly Member[]): string[] {
  return [...Map.groupBy(members, nameOf).values()].map((overloads) => {
    const forms = new Set(overloads.flatMap(formatMember));
    const descriptions = overloads
      .map(descriptionOf)
      .filter((text, index) => index === 0 || mentionsDefault(text));
    const text = [...descriptions.map(summarize), ...overloads.flatMap(nestedDefaults)];
    return definition([...forms].map(code).join(', '), text.join(' '));
  });
}

/** The defaults of fields whose type is written inside another one. */
function nestedDefaults(node: ts.Node): string[] {
  const found: string[] = [];
  const visit = (child: ts.Node): void => {
    if (ts.isBlock(child)) return;
    if (ts.isPropertySignature(child) && mentionsDefault(descriptionOf(child))) {
      found.push(definition(code(nameOf(child)), summarize(descriptionOf(child))));
    }
    child.forEachChild(visit);
  };
  node.forEachChild(visit);
  return found;
}

function aliasLine(name: string, type: ts.TypeNode, summary: string): string {
  const text = [summary, ...nestedDefaults(type)].join(' ');
  if (ts.isTypeReferenceNode(type) && type.typeName.getText() === 'Pick') {
    return definition(code(name), `${text} Has ${formatBase(baseOf(type))}.`);
  }
  const value = formatType(type);
  return definition(
    code(value === undefined || value === 'Function' ? name : `${name} = ${value}`),
    text,
  );
}

function formatBase({ name, picked, omitted, isPartial }: Base): string {
  if (picked !== undefined) return `${code(name)} (only ${code(picked.join(', '))})`;
  if (omitted !== undefined) return `${code(name)} (without ${code(omitted.join(', '))})`;
  return isPartial === true ? `${code(name)} (all optional)` : code(name);
}
