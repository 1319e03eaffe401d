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
  const edits: Edit[] = [];
  for (const proposal of proposals) {
    if (proposal.kind === 'function') {
      const node = functions[proposal.place];
      if (node !== undefined) {
        edits.push(
          ...(isTypeScriptFile(path)
            ? typeScriptEdits(ts, source, node, proposal)
            : jsDocEdits(ts, source, node, proposal)),
        );
      }
    } else {
      edits.push(...statementEdits(ts, source, proposal));
    }
  }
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
    const lacksParentheses =
      ts.isArrowFunction(node) &&
      !source.text.slice(node.getStart(source), node.body.pos).includes('(');
    const mark =
      optional &&
      parameter.initializer === undefined &&
      parameter.questionToken === undefined &&
      !rest
        ? '?'
        : '';
    const written = `${mark}: ${rest ? (type.includes(' ') ? `(${type})[]` : `${type}[]`) : type}`;
    edits.push({
      at: parameter.name.end,
      end: parameter.name.end,
      text: lacksParentheses ? `${written})` : written,
    });
    if (lacksParentheses) {
      edits.push({ at: parameter.getStart(source), end: parameter.getStart(source), text: '(' });
    }
  }
  return edits;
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
  return /^[ \t]*$/.test(text.slice(text.lastIndexOf('\n', at - 1) + 1, at));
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
    return [
      {
        name: name.text,
        type: rest ? `...${type.includes(' ') ? `(${type})` : type}` : type,
        optional: optional && !rest,
      },
    ];
  });
  const blocks = ts.getJSDocCommentsAndTags(host).filter((block) => ts.isJSDoc(block));
  const block = blocks.at(-1);
  if (tags.length === 0) return [];
  const written = tags.map(
    ({ name, type, optional }) => `@param {${type}} ${optional ? `[${name}]` : name}`,
  );
  if (block === undefined) return [newBlock(ts, source, host, written)];

  const edits: Edit[] = [];
  const known = [...(block.tags ?? [])].filter(ts.isJSDocParameterTag);
  const missing: string[] = [];
  tags.forEach((tag, i) => {
    const existing = known.find(({ name }) => ts.isIdentifier(name) && name.text === tag.name);
    if (existing === undefined) {
      missing.push(written[i]!);
    } else if (existing.typeExpression === undefined) {
      const at = existing.name.getStart(source);
      edits.push({
        at: existing.isBracketed ? source.text.lastIndexOf('[', at) : at,
        end: existing.isBracketed ? source.text.lastIndexOf('[', at) : at,
        text: `{${tag.type}} `,
      });
    }
  });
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
  const start = text.lastIndexOf('\n', at - 1) + 1;
  return /^[ \t]*/.exec(text.slice(start, at))![0];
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
  const block = isOneLine
    ? `/** ${lines[0]} */`
    : ['/**', ...lines.map((line) => ` * ${line}`), ' */'].join(`${eol}${indent}`);
  return { at, end: at, text: `${block}${eol}${indent}` };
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
    const kept =
      words === ''
        ? []
        : words.startsWith('@')
          ? [`${indent} * ${words}`]
          : [`${indent} * ${words}`, `${indent} *`];
    return {
      at: block.pos,
      end: block.end,
      text: ['/**', ...kept, added, `${indent} */`].join(eol),
    };
  }
  // Insert after the last existing `@param`, else before the first other tag, else at the end after
  // a blank line.
  const first = block.tags?.[0];
  const lineStart = (at: number): number => text.lastIndexOf('\n', at - 1) + 1;
  if (after !== undefined) {
    const next = block.tags?.find((tag) => tag.pos > after.pos);
    const end = next === undefined ? lineStart(block.end - 1) : lineStart(next.pos);
    let at = end;
    // Insert before any blank lines that follow the tag.
    while (/^[ \t]*\*?[ \t]*\r?\n$/.test(text.slice(lineStart(at - 1), at))) at = lineStart(at - 1);
    return { at, end: at, text: `${added}${eol}` };
  }
  if (first !== undefined) {
    return { at: lineStart(first.pos), end: lineStart(first.pos), text: `${added}${eol}` };
  }
  const end = lineStart(block.end - 1);
  return { at: end, end, text: `${indent} *${eol}${added}${eol}` };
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
    if (
      node.getStart(source, false) === start &&
      (ts.isStatement(node) || ts.isPropertyDeclaration(node))
    ) {
      found ??= node;
    }
    if (node.pos <= start && node.end > start) ts.forEachChild(node, visit);
  };
  visit(source);
  if (found === undefined || ts.getJSDocCommentsAndTags(found).length > 0) return [];
  return [newBlock(ts, source, found, [`@type {${type}}`])].map((edit) => ({
    ...edit,
    text: edit.text.replace(/^\/\*\*\s+(?:\*\s+)?(@type \{.*\})\s*\*\//s, '/** $1 */'),
  }));
}
