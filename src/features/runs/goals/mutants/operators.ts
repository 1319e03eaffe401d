/**
 * Generates mutants of a JavaScript or TypeScript file: small single changes in behaviour that a
 * test covering the line should detect. They are derived from the syntax tree, never from the text.
 * The following are not mutated:
 * - comments, strings, types, imports, logging and error messages
 * - code where the mutant is known to be equivalent, such as `<` versus `<=` when taking a minimum
 * - code that is not expected to be tested: coverage-ignore comments, and platform or environment
 *   conditions
 */
import type ts from 'typescript-classic';
import { escapeRegExp } from '../../../../core/kernel/escape-regexp.ts';

export interface Mutant {
  readonly path: string;
  readonly line: number;
  /** `start` and `end` are the offsets of the text `from`, which the mutant replaces with `to`. */
  readonly start: number;
  readonly end: number;
  /**
   * The offset at which to look up whether a test executes the mutant: the start of the whole
   * expression. Coverage counts an operator as part of its right operand, which `&&` or `||` may
   * skip, so the operator's own offset would be wrong.
   */
  readonly reachedAt: number;
  /** The first line of the enclosing expression or statement, shown if no test reaches it. */
  readonly within: string;
  readonly from: string;
  readonly to: string;
  /** Completes the sentence "a test would not notice if", for example `< were <=`. */
  readonly says: string;
  /**
   * Priority for reporting. Rank 1 is a changed operator, index or length, which a test can nearly
   * always detect. Rank 2 is a changed boolean or return, where the original may be only an
   * optimisation that no test could observe.
   */
  readonly rank: 1 | 2;
}

type Ts = typeof ts;

/** A larger file is probably data, or would use up the whole time limit. */
const FILE_CHARS_MAX = 400_000;

const LOGGING =
  /^(?:console|log|logger|debug|debuglog|trace|warn|warning|process\.emitWarning|assert)\b|\b(?:debug|trace|info|warn|emitWarning|deprecate\w*)$/i;
const ENVIRONMENT_CHECK =
  /\bprocess\.(?:platform|env|versions?|arch|stdout|stderr)\b|\bNODE_ENV\b|\bis(?:Windows|Win|Node\w*|Browser)\b|\bos\.platform\b/i;
/** Names that suggest caching. Skipping a cache lookup changes only speed, not results. */
const CACHE_NAME = /cache|memo|seen|visited/i;
/** Callback-like names. The value of `return done(err)` is normally unused. */
const CALLBACK =
  /(?:^|\.)(?:cb|callback|done|next|resolve|reject|fn|emit|send|end|nextTick|queueMicrotask|setImmediate|setTimeout|destroy)$/i;
const COVERAGE_COMMENT =
  /(?:istanbul|c8|v8|node:coverage)\s+(ignore|disable|enable)(?:\s+(next|start|stop|else|if|file))?(?:\s+(\d+))?/g;

const SWAPS: Readonly<Record<string, string>> = {
  '===': '!==',
  '!==': '===',
  '==': '!=',
  '!=': '==',
  '<': '<=',
  '<=': '<',
  '>': '>=',
  '>=': '>',
  '&&': '||',
  '||': '&&',
  '+': '-',
  '-': '+',
};

/**
 * Returns all mutants of a file in source order. Never throws. A file that does not parse has none.
 */
export function generateMutants(parser: Ts, path: string, text: string): Mutant[] {
  if (text.length > FILE_CHARS_MAX) return [];
  const kind = /\.[cm]?tsx?$/.test(path)
    ? path.endsWith('x')
      ? parser.ScriptKind.TSX
      : parser.ScriptKind.TS
    : parser.ScriptKind.JSX;
  const source = parser.createSourceFile(path, text, parser.ScriptTarget.Latest, true, kind);
  if ((source as unknown as { parseDiagnostics?: unknown[] }).parseDiagnostics?.length) return [];
  const K = parser.SyntaxKind;
  const ignored = ignoredLines(text);
  const found: Mutant[] = [];
  visit(source);
  return found.toSorted((a, b) => a.start - b.start);

  function visit(node: ts.Node): void {
    if (isExcluded(node)) return;
    if (parser.isBinaryExpression(node)) mutateBinary(node);
    else if (node.kind === K.TrueKeyword || node.kind === K.FalseKeyword) mutateBoolean(node);
    else if (parser.isReturnStatement(node)) mutateReturn(node);
    else if (parser.isNumericLiteral(node)) mutateNumber(node);
    parser.forEachChild(node, visit);
  }

  function isExcluded(node: ts.Node): boolean {
    if (parser.isTypeNode(node) && !parser.isExpressionWithTypeArguments(node)) return true;
    if (
      parser.isImportDeclaration(node) ||
      parser.isExportDeclaration(node) ||
      parser.isInterfaceDeclaration(node) ||
      parser.isTypeAliasDeclaration(node) ||
      parser.isEnumDeclaration(node) ||
      parser.isJsxAttribute(node) ||
      parser.isThrowStatement(node) ||
      parser.isDecorator(node) ||
      node.kind === K.DeclareKeyword
    ) {
      return true;
    }
    if (
      parser.canHaveModifiers(node) &&
      parser.getModifiers(node)?.some((one) => one.kind === K.DeclareKeyword)
    ) {
      return true;
    }
    if (
      parser.isNewExpression(node) &&
      /(?:Error|Exception)$/.test(node.expression.getText(source))
    ) {
      return true;
    }
    if (parser.isCallExpression(node)) {
      const callee = node.expression.getText(source);
      if (
        LOGGING.test(callee) ||
        /^Symbol(?:\.for)?$|\.(?:sort|toSorted)$/.test(callee) ||
        callee === 'require'
      ) {
        return true;
      }
    }
    return (
      parser.isIfStatement(node) &&
      /\b(?:debug|verbose|logger)\b/i.test(node.expression.getText(source))
    );
  }

  function mutateBinary(node: ts.BinaryExpression): void {
    const from = node.operatorToken.getText(source);
    const to = SWAPS[from];
    if (to === undefined) return;
    const left = node.left.getText(source);
    const right = node.right.getText(source);
    if (ENVIRONMENT_CHECK.test(left) || ENVIRONMENT_CHECK.test(right)) return;
    if ((from === '+' || from === '-') && !isArithmetic(node)) return;
    if (
      /^[<>]=?$/.test(from) &&
      (isLoopBound(node) || isMinOrMax(node, left, right) || isEqualityHandled(node, left, right))
    ) {
      return;
    }
    addMutant(node.operatorToken, to, `${from} were ${to}`, 1, node);
  }

  /**
   * Whether a `+` or `-` is numeric. Replacing `+` with `-` in a string concatenation is not a
   * realistic mistake.
   */
  function isArithmetic(node: ts.BinaryExpression): boolean {
    const isStringLike = (part: ts.Expression): boolean =>
      parser.isStringLiteralLike(part) ||
      parser.isTemplateExpression(part) ||
      (parser.isParenthesizedExpression(part) && isStringLike(part.expression)) ||
      (parser.isBinaryExpression(part) && (isStringLike(part.left) || isStringLike(part.right))) ||
      (parser.isCallExpression(part) &&
        /(?:toString|join|slice|String|concat|repeat|replace|stringify|trim|toFixed|padStart|padEnd)$/.test(
          part.expression.getText(source),
        ));
    let whole: ts.Node = node;
    while (
      parser.isBinaryExpression(whole.parent) &&
      whole.parent.operatorToken.kind === K.PlusToken
    ) {
      whole = whole.parent;
    }
    if (node.operatorToken.kind === K.MinusToken) return true;
    // A sum of two names could be a concatenation, so require an operand that looks numeric.
    const numeric = (part: ts.Expression): boolean =>
      parser.isNumericLiteral(part) ||
      /(?:length|size|count|index|idx|offset|pos|position|start|end|num|len|\bi|\bj|\bn)$/i.test(
        part.getText(source),
      );
    return !isStringLike(whole as ts.Expression) && (numeric(node.left) || numeric(node.right));
  }

  /**
   * Loop bounds are skipped, because one extra step past the end of a list or string usually has no
   * effect.
   */
  function isLoopBound(node: ts.Node): boolean {
    let at = node;
    while (parser.isBinaryExpression(at.parent) || parser.isParenthesizedExpression(at.parent)) {
      at = at.parent;
    }
    const { parent } = at;
    return (
      (parser.isForStatement(parent) && parent.condition === at) ||
      ((parser.isWhileStatement(parent) || parser.isDoStatement(parent)) &&
        parent.expression === at)
    );
  }

  /**
   * Detects a minimum or maximum, such as `a < b ? a : b` or `if (a < b) b = a`, where `<` and `<=`
   * give the same result.
   */
  function isMinOrMax(node: ts.BinaryExpression, left: string, right: string): boolean {
    const { parent } = node;
    if (parser.isConditionalExpression(parent) && parent.condition === node) {
      const branches = [parent.whenTrue.getText(source), parent.whenFalse.getText(source)];
      return (
        branches.some((one) => one === left || one === right) ||
        branches.every((one) => /^-?1$/.test(one))
      );
    }
    if (!parser.isIfStatement(parent) || parent.expression !== node) return false;
    const then = parent.thenStatement.getText(source).replaceAll(/^[{\s]+|[};\s]+$/g, '');
    return [`${left} = ${right}`, `${right} = ${left}`].includes(then);
  }

  /**
   * Whether an earlier comparison in the function, such as `if (n === 0) return`, already handles
   * equality. `n < 0` and `n <= 0` are then equivalent.
   */
  function isEqualityHandled(node: ts.Node, left: string, right: string): boolean {
    let scope: ts.Node = node.parent;
    while (!parser.isFunctionLike(scope) && !parser.isSourceFile(scope)) scope = scope.parent;
    const before = text.slice(scope.getStart(source), node.getStart(source));
    return (
      [left, right].every((side) => side.length < 200) &&
      ['==', '!='].some((operator) =>
        [`${left} ${operator}`, `${right} ${operator}`].some(
          (start) =>
            before.includes(start) &&
            new RegExp(
              `=\\s*${escapeRegExp(start.startsWith(left) ? right : left)}(?![\\w.(\\[])`,
            ).test(before.slice(before.indexOf(start))),
        ),
      )
    );
  }

  function mutateBoolean(node: ts.Node): void {
    const { parent } = node;
    const name = parser.isPropertyAssignment(parent) ? parent.name.getText(source) : '';
    // Property descriptor flags and similar markers rarely affect tested behaviour.
    if (
      /^(?:enumerable|configurable|writable|__esModule|strict|recursive)$/.test(name) ||
      ENVIRONMENT_CHECK.test(parent.getText(source).slice(0, 500))
    ) {
      return;
    }
    const to = node.kind === K.TrueKeyword ? 'false' : 'true';
    addMutant(node, to, `${node.getText(source)} were ${to}`, 2);
  }

  // Removes an early return (the last statement of an `if` without `else`), or makes any other
  // return give `undefined`.
  function mutateReturn(node: ts.ReturnStatement): void {
    const guard = parser.isIfStatement(node.parent)
      ? node.parent
      : parser.isBlock(node.parent) &&
          parser.isIfStatement(node.parent.parent) &&
          node.parent.statements.at(-1) === node
        ? node.parent.parent
        : null;
    const value = node.expression?.getText(source) ?? '';
    if (guard !== null && guard.elseStatement === undefined && hasFollowingStatements(guard)) {
      const condition = guard.expression.getText(source);
      if (
        CACHE_NAME.test(condition) ||
        CACHE_NAME.test(value) ||
        ENVIRONMENT_CHECK.test(condition)
      ) {
        return;
      }
      // Skip a shortcut such as `if (Array.isArray(list)) return list`, because the remaining code
      // often gives the same result.
      if (
        node.expression !== undefined &&
        parser.isIdentifier(node.expression) &&
        condition.includes(value)
      ) {
        return;
      }
      addMutant(node, ';', 'the early return were gone', 2);
      return;
    }
    const { expression } = node;
    if (
      expression === undefined ||
      !(
        parser.isIdentifier(expression) ||
        parser.isPropertyAccessExpression(expression) ||
        parser.isCallExpression(expression)
      )
    ) {
      return;
    }
    if (
      value === 'undefined' ||
      (parser.isCallExpression(expression) && CALLBACK.test(expression.expression.getText(source)))
    ) {
      return;
    }
    addMutant(
      expression,
      'undefined',
      `undefined were returned instead of ${value.length > 40 ? 'the value' : value}`,
      2,
    );
  }

  /** Whether statements follow the `if`, so that removing its early return makes a difference. */
  function hasFollowingStatements(statement: ts.IfStatement): boolean {
    const { parent } = statement;
    return (
      (parser.isBlock(parent) || parser.isCaseOrDefaultClause(parent)) &&
      parent.statements.at(-1) !== statement
    );
  }

  /** Mutates a one-digit index or length, as in `x.slice(1)` or `x.length === 3`. */
  function mutateNumber(node: ts.NumericLiteral): void {
    const { parent } = node;
    if (!/^[0-9]$/.test(node.text) || node.getText(source) !== node.text) return;
    const compared =
      parser.isBinaryExpression(parent) &&
      /^[!=]==?$/.test(parent.operatorToken.getText(source)) &&
      /(?:length|size|charCodeAt\(.*\)|indexOf\(.*\))$/.test(parent.left.getText(source));
    const isIndexArgument =
      parser.isCallExpression(parent) &&
      /\.(?:slice|substring|substr|charAt|charCodeAt|codePointAt|at|splice|subarray)$/.test(
        parent.expression.getText(source),
      );
    const to = String(Number(node.text) + 1);
    if (compared || isIndexArgument) addMutant(node, to, `${node.text} were ${to}`, 1);
  }

  function addMutant(
    node: ts.Node,
    to: string,
    says: string,
    rank: Mutant['rank'],
    within: ts.Node = node,
  ): void {
    const start = node.getStart(source);
    const from = text.slice(start, node.getEnd());
    const { line } = source.getLineAndCharacterOfPosition(start);
    // Keep only single-line mutants, so that a one-line shell command can reproduce each.
    if (from.includes('\n') || ignored(line)) return;
    found.push({
      path,
      line: line + 1,
      start,
      end: node.getEnd(),
      reachedAt: within.getStart(source),
      within: within.getText(source).split('\n')[0]!,
      from,
      to,
      says,
      rank,
    });
  }
}

/**
 * Returns a predicate for whether a 0-based line is excluded by the project's coverage comments.
 */
function ignoredLines(text: string): (line: number) => boolean {
  const lines = text.split('\n');
  const out = new Set<number>();
  let inIgnoredBlock = false;
  lines.forEach((line, n) => {
    if (inIgnoredBlock) out.add(n);
    for (const [, directive, what, count] of line.matchAll(COVERAGE_COMMENT)) {
      if (what === 'file') {
        for (let i = 0; i < lines.length; i += 1) out.add(i);
      } else if (what === 'start' || directive === 'disable') {
        inIgnoredBlock = true;
      } else if (what === 'stop' || directive === 'enable') {
        inIgnoredBlock = false;
      } else {
        for (
          let i = n;
          i <= n + (count === undefined ? blockLength(lines, n + 1) : Number(count));
          i += 1
        ) {
          out.add(i);
        }
      }
    }
  });
  return (line) => out.has(line);
}

/**
 * Estimates the number of lines in the statement that `ignore next` covers, from its indentation.
 */
function blockLength(lines: readonly string[], from: number): number {
  const depth = (line: string): number => line.length - line.trimStart().length;
  const base = depth(lines[from] ?? '');
  let n = 1;
  while (
    from + n < lines.length &&
    n < 200 &&
    (depth(lines[from + n]!) > base ||
      (/^\s*[})\]]/.test(lines[from + n]!) && depth(lines[from + n]!) === base))
  ) {
    n += 1;
  }
  return n;
}

export function applyMutant(text: string, mutant: Mutant): string {
  return text.slice(0, mutant.start) + mutant.to + text.slice(mutant.end);
}

/**
 * Returns a sed script that applies the mutant by replacing the n-th occurrence of its text in the
 * line. Returns null if sed could not address that occurrence.
 */
export function sedScript(text: string, mutant: Mutant): string | null {
  const begin = text.lastIndexOf('\n', mutant.start - 1) + 1;
  const end = text.indexOf('\n', mutant.end);
  const line = text.slice(begin, end < 0 ? text.length : end);
  let nth = 1;
  let at = line.indexOf(mutant.from);
  for (
    ;
    at >= 0 && at !== mutant.start - begin;
    at = line.indexOf(mutant.from, at + mutant.from.length)
  ) {
    nth += 1;
  }
  if (at < 0) return null;
  const from = mutant.from.replaceAll(/[\\/.*[\]^$]/g, '\\$&');
  return `${mutant.line}s/${from}/${mutant.to.replaceAll(/[\\/&]/g, '\\$&')}/${nth === 1 ? '' : nth}`;
}
