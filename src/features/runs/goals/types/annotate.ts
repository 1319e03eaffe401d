/**
 * Writes proposed types into a source file in the file's own style. JavaScript gets JSDoc blocks
 * with matching indentation and line endings, and existing blocks are extended rather than
 * duplicated. TypeScript gets real annotations. A new block goes above any directive comment, such
 * as `eslint-disable-next-line`, which must stay next to its line. This file does not check whether
 * a type is correct.
 */
import type classic from 'typescript-classic';
import { listFunctions, valueParameters, type FunctionNode } from './functions.ts';

type TypeScript = typeof classic;

export interface ParameterType {
  readonly index: number;
  readonly type: string;
  readonly optional: boolean;
  readonly rest: boolean;
}

/** Types for one function. `place` is the function's index in the file. */
export interface FunctionTypes {
  readonly kind: 'function';
  readonly place: number;
  readonly parameters: readonly ParameterType[];
}

/** A type for a non-function declaration. `start` is the offset of its statement. */
export interface StatementType {
  readonly kind: 'statement';
  readonly start: number;
  readonly type: string;
}

export type Proposal = FunctionTypes | StatementType;

interface Edit {
  readonly at: number;
  readonly end: number;
  readonly text: string;
}

const insertion = (at: number, text: string): Edit => ({ at, end: at, text });

const DIRECTIVE =
  /^(?:\/\*+|\/\/)\s*(?:eslint-disable|(?:c8|v8|istanbul) ignore|node:coverage|@ts-|prettier-ignore|biome-ignore|oxlint-disable|oxfmt-ignore|#__|@__|webpack|global |exported )/;

/**
 * Returns the text with the types written in. Proposals that have no suitable position are skipped.
 */
export function withTypes(
  ts: TypeScript,
  path: string,
  text: string,
  proposals: readonly Proposal[],
): string {
  const source = ts.createSourceFile(path, text, ts.ScriptTarget.Latest, true);
  const functions = listFunctions(ts, source);
  const functionEdits = isTypeScriptFile(path) ? typeScriptEdits : jsDocEdits;
  const edits = proposals.flatMap((proposal) => {
    if (proposal.kind === 'statement') return statementEdits(ts, source, proposal);
    const node = functions[proposal.place];
    return node === undefined ? [] : functionEdits(ts, source, node, proposal);
  });

  // Apply the last edit first, so that the offsets of the others stay valid.
  edits.sort((a, b) => b.at - a.at || b.end - a.end);
  let out = text;
  for (const { at, end, text: added } of edits) out = out.slice(0, at) + added + out.slice(end);
  return out;
}

export const isTypeScriptFile = (path: string): boolean => /\.[cm]?tsx?$/.test(path);

/**
 * Whether a function can be annotated. In TypeScript it always can. In JavaScript, a JSDoc block
 * must fit above it, and must not merely repeat parameters that the class's JSDoc documents.
 */
export function canAnnotate(
  ts: TypeScript,
  source: classic.SourceFile,
  node: FunctionNode,
): boolean {
  if (isTypeScriptFile(source.fileName)) return true;
  const documented = documentedByClass(ts, node);
  const hasUndocumented = valueParameters(ts, node).some(
    ({ name }) => !ts.isIdentifier(name) || !documented.includes(name.text),
  );
  return findJsDocHost(ts, source, node) !== null && (hasUndocumented || documented.length === 0);
}

/**
 * Adds `: type` to each untyped parameter. An arrow function such as `x => x` also gets parentheses
 * around its parameter.
 */
function typeScriptEdits(
  ts: TypeScript,
  source: classic.SourceFile,
  node: FunctionNode,
  types: FunctionTypes,
): Edit[] {
  const edits: Edit[] = [];
  const parameters = valueParameters(ts, node);
  for (const { index, type, optional, rest } of types.parameters) {
    const parameter = parameters[index];
    if (parameter === undefined || parameter.type !== undefined) continue;

    const needsMark =
      optional &&
      !rest &&
      parameter.initializer === undefined &&
      parameter.questionToken === undefined;
    const mark = needsMark ? '?' : '';
    const annotation = rest ? `: ${parenthesize(type)}[]` : `${mark}: ${type}`;
    const lacksParentheses =
      ts.isArrowFunction(node) &&
      !source.text.slice(node.getStart(source), node.body.pos).includes('(');
    if (lacksParentheses) {
      edits.push(insertion(parameter.name.end, `${annotation})`));
      edits.push(insertion(parameter.getStart(source), '('));
    } else {
      edits.push(insertion(parameter.name.end, annotation));
    }
  }
  return edits;
}

/** Wraps a compound type, such as a union, so that `[]` or `...` applies to all of it. */
function parenthesize(type: string): string {
  return type.includes(' ') ? `(${type})` : type;
}

/**
 * Returns the statement or member that would carry the function's JSDoc block. Returns null if
 * there is none, or if it is not the first thing on its line.
 */
function findJsDocHost(
  ts: TypeScript,
  source: classic.SourceFile,
  node: FunctionNode,
): classic.Node | null {
  let host: classic.Node | null = null;
  const parent = node.parent;
  if (ts.isFunctionDeclaration(node) || ts.isClassElement(node)) {
    host = node;
  } else if (ts.isVariableDeclaration(parent) && parent.initializer === node) {
    const list = parent.parent;
    if (
      ts.isVariableDeclarationList(list) &&
      list.declarations.length === 1 &&
      ts.isVariableStatement(list.parent)
    ) {
      host = list.parent;
    }
  } else if (ts.isPropertyAssignment(parent) || ts.isPropertyDeclaration(parent)) {
    host = parent;
  } else if (ts.isMethodDeclaration(node)) {
    host = node;
  } else if (
    ts.isBinaryExpression(parent) &&
    parent.operatorToken.kind === ts.SyntaxKind.EqualsToken &&
    parent.right === node &&
    ts.isExpressionStatement(parent.parent)
  ) {
    host = parent.parent;
  }
  return host !== null && startsLine(source.text, host.getStart(source)) ? host : null;
}

function startsLine(text: string, at: number): boolean {
  return /^[ \t]*$/.test(text.slice(lineStart(text, at), at));
}

function lineStart(text: string, at: number): number {
  return text.lastIndexOf('\n', at - 1) + 1;
}

/**
 * Writes the `@param` tags. A function without JSDoc gets a new block. In an existing block,
 * missing tags are added, and tags without a type get one.
 */
function jsDocEdits(
  ts: TypeScript,
  source: classic.SourceFile,
  node: FunctionNode,
  types: FunctionTypes,
): Edit[] {
  const host = findJsDocHost(ts, source, node);
  if (host === null) return [];

  const parameters = valueParameters(ts, node);
  const documented = documentedByClass(ts, node);
  const tags = types.parameters.flatMap(({ index, type, optional, rest }) => {
    const name = parameters[index]?.name;
    if (name === undefined || !ts.isIdentifier(name) || documented.includes(name.text)) return [];
    const tagType = rest ? `...${parenthesize(type)}` : type;
    const tagName = optional && !rest ? `[${name.text}]` : name.text;
    return [{ name: name.text, type: tagType, line: `@param {${tagType}} ${tagName}` }];
  });
  if (tags.length === 0) return [];

  const block = ts.getJSDocCommentsAndTags(host).findLast((comment) => ts.isJSDoc(comment));
  if (block === undefined) {
    const lines = tags.map(({ line }) => line);
    return [newBlock(ts, source, host, lines)];
  }

  const edits: Edit[] = [];
  const known = [...(block.tags ?? [])].filter(ts.isJSDocParameterTag);
  const missing: string[] = [];
  for (const tag of tags) {
    const existing = known.find(({ name }) => ts.isIdentifier(name) && name.text === tag.name);
    if (existing === undefined) {
      missing.push(tag.line);
    } else if (existing.typeExpression === undefined) {
      const nameStart = existing.name.getStart(source);
      const at = existing.isBracketed ? source.text.lastIndexOf('[', nameStart) : nameStart;
      edits.push(insertion(at, `{${tag.type}} `));
    }
  }
  if (missing.length > 0) edits.push(extendBlock(source, block, known.at(-1), missing));
  return edits;
}

/**
 * Returns the constructor parameters that the class's JSDoc already documents. The compiler ignores
 * them there, but repeating them would be redundant for readers.
 */
function documentedByClass(ts: TypeScript, node: FunctionNode): string[] {
  if (!ts.isConstructorDeclaration(node)) return [];
  return ts
    .getJSDocCommentsAndTags(node.parent)
    .flatMap((block) => (ts.isJSDoc(block) ? [...(block.tags ?? [])] : []))
    .flatMap((tag) =>
      ts.isJSDocParameterTag(tag) && ts.isIdentifier(tag.name) ? [tag.name.text] : [],
    );
}

const lineEnd = (text: string): string => (text.includes('\r\n') ? '\r\n' : '\n');

function indentAt(text: string, at: number): string {
  return text.slice(lineStart(text, at), at).replace(/[^ \t].*/s, '');
}

function newBlock(
  ts: TypeScript,
  source: classic.SourceFile,
  host: classic.Node,
  lines: readonly string[],
): Edit {
  const { text } = source;
  let at = host.getStart(source, false);
  const above = ts.getLeadingCommentRanges(text, host.getFullStart()) ?? [];
  for (const comment of above.toReversed()) {
    if (!DIRECTIVE.test(text.slice(comment.pos, comment.end)) || !startsLine(text, comment.pos)) {
      break;
    }
    at = comment.pos;
  }

  const indent = indentAt(text, at);
  const eol = lineEnd(text);
  const isOneLine =
    lines.length === 1 &&
    (indent !== '' || !text.slice(host.getStart(source), host.end).includes('\n'));
  const newLine = `${eol}${indent}`;
  if (isOneLine) return insertion(at, `/** ${lines[0]} */${newLine}`);
  const block = ['/**', ...lines.map((line) => ` * ${line}`), ' */'].join(newLine);
  return insertion(at, `${block}${newLine}`);
}

/**
 * Adds tag lines to an existing JSDoc block. `after` is its last `@param` tag, if any. A one-line
 * block becomes a multi-line one.
 */
function extendBlock(
  source: classic.SourceFile,
  block: classic.JSDoc,
  after: classic.JSDocTag | undefined,
  lines: readonly string[],
): Edit {
  const { text } = source;
  const eol = lineEnd(text);
  const indent = indentAt(text, block.pos);
  const added = lines.map((line) => `${indent} * ${line}`).join(eol);

  const inner = text.slice(block.pos, block.end);
  if (!inner.includes('\n')) {
    const words = inner.slice(3, -2).trim();
    const kept: string[] = [];
    if (words !== '') kept.push(`${indent} * ${words}`);
    const isDescription = words !== '' && !words.startsWith('@');
    if (isDescription) kept.push(`${indent} *`);
    return {
      at: block.pos,
      end: block.end,
      text: ['/**', ...kept, added, `${indent} */`].join(eol),
    };
  }

  // Insert after the last existing `@param`, else before the first other tag, else at the end after
  // a blank line.
  if (after !== undefined) {
    const next = block.tags?.find((tag) => tag.pos > after.pos);
    let at = lineStart(text, next?.pos ?? block.end - 1);
    // Insert before any blank lines that follow the tag.
    while (/^[ \t]*\*?[ \t]*\r?\n$/.test(text.slice(lineStart(text, at - 1), at))) {
      at = lineStart(text, at - 1);
    }
    return insertion(at, `${added}${eol}`);
  }
  const first = block.tags?.[0];
  if (first !== undefined) return insertion(lineStart(text, first.pos), `${added}${eol}`);
  return insertion(lineStart(text, block.end - 1), `${indent} *${eol}${added}${eol}`);
}

/** Puts a one-line `@type` block above a statement that starts its line and has no JSDoc yet. */
function statementEdits(
  ts: TypeScript,
  source: classic.SourceFile,
  { start, type }: StatementType,
): Edit[] {
  const { text } = source;
  if (!startsLine(text, start)) return [];

  let found: classic.Node | undefined;
  const visit = (node: classic.Node): void => {
    const canHaveType = ts.isStatement(node) || ts.isPropertyDeclaration(node);
    if (node.getStart(source, false) === start && canHaveType) found ??= node;
    if (node.pos <= start && node.end > start) ts.forEachChild(node, visit);
  };
  visit(source);
  if (found === undefined || ts.getJSDocCommentsAndTags(found).length > 0) return [];

  const edit = newBlock(ts, source, found, [`@type {${type}}`]);
  const oneLine = edit.text.replace(/^\/\*\*\s+(?:\*\s+)?(@type \{.*\})\s*\*\//s, '/** $1 */');
  return [{ ...edit, text: oneLine }];
}
