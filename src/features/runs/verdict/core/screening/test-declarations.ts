/**
 * Finds the tests, suites and helpers that a test file declares, and tells whether they reappear
 * elsewhere with the same body.
 */
import { groupBy } from '../../../../../core/kernel/collections.ts';
import { containsTestCases } from './ambiguous-files.ts';
import {
  joinTokens,
  outerTokens,
  type Source,
  type Span,
  splitTokens,
  unquote,
} from './source-tokens.ts';

/** `start` and `end` are indexes of tokens, and include decorators. */
export interface Declaration extends Span {
  readonly source: Source;
  readonly title: string;
  /** The title that JUnit's `@DisplayName` gives it. */
  readonly displayName: string | undefined;
  /** True if the title is an identifier, by which the runner may decide whether to collect it. */
  readonly isIdentifier: boolean;
  readonly isSuite: boolean;
  readonly parent: Declaration | undefined;
  /** The index of the token with the title. */
  readonly titleAt: number;
  /**
   * Returns its code without the title, comments, layout, and modifiers that skip it. Skips are
   * screened separately.
   */
  readonly body: () => string;
}

/** Words that an identifier follows, as in `def test_adds`. */
const KEYWORD = /^(?:def|func|fn|fun|function|sub|void|Task|class|mod|module|defmodule)$/;
/** Words that a string follows, as in `it('adds'` or `test "adds" do`. */
const CALL =
  /^(?:[xf]?(?:it|test|describe|context|specify)|suite|scenario|feature|should|group|subtest|testWidgets|Run|It|Describe|Context|TEST_CASE|\w+(?:Test|It))$/;
const GOOGLE_TEST = /^(?:TYPED_)?TEST(?:_[FP])?$/;
const SUITE = /^(?:class|mod|module|defmodule|suite|feature|group|[xf]?(?:describe|context))$/i;
const DECORATOR = /^(?:@|#|\[)$/;
const SKIPS_OR_NAMES = /^(?:@|# \[|\[) (?:\w+ \. )*(?:skip\w*|ignore|disabled|DisplayName)\b/i;
/** Deeper declarations are left out, which bounds how often a token is read. */
const DEPTH_MAX = 32;

export function readDeclarations(source: Source): Declaration[] {
  const { tokens } = source;
  const found: Declaration[] = [];
  const enclosing: Declaration[] = [];
  for (const [at, { text, lineStart }] of tokens.entries()) {
    while ((enclosing.at(-1)?.end ?? Infinity) <= at) enclosing.pop();
    const titleAt = enclosing.length < DEPTH_MAX ? findTitle(source, at) : null;
    if (titleAt === null) continue;

    const decorators = decoratorsAbove(source, lineStart);
    const label = decorators.find(({ start }) => tokens[start + 1]?.text === 'DisplayName');
    const end = statementEnd(source, at, titleAt);
    const isCall = CALL.test(text);
    const readBody = (): string => {
      const decoratorLines = decorators
        .map((line) => joinTokens(source, line))
        .filter((line) => !SKIPS_OR_NAMES.test(line));
      const modifiers = isCall ? joinModifiers(source, { start: at + 1, end: titleAt }) : '';
      const block = joinBlock(source, { start: titleAt + 1, end }, tokens[lineStart]!.indent ?? 0);
      return [...decoratorLines, modifiers, block].join('\n');
    };

    let body: string | undefined;
    const declaration: Declaration = {
      source,
      start: Math.max(decorators[0]?.start ?? lineStart, (found.at(-1)?.titleAt ?? -1) + 1),
      end,
      title: unquote(tokens[titleAt]!),
      displayName: label && unquote(tokens[label.start + 3] ?? tokens[label.start]!),
      isIdentifier: !isCall,
      isSuite: SUITE.test(text),
      parent: enclosing.at(-1),
      titleAt,
      body: () => (body ??= readBody()),
    };
    found.push(declaration);
    enclosing.push(declaration);
  }
  return found;
}

/** Returns the titles of a declaration and of those around it, innermost first. */
export function titlesOutward(declaration: Declaration | undefined): string[] {
  return declaration === undefined ? [] : [declaration.title, ...titlesOutward(declaration.parent)];
}

/** Identifies a declaration across the versions of its file. */
export function placeOf(declaration: Declaration): string {
  return [declaration.source.path, ...titlesOutward(declaration)].join('\0');
}

/** Returns the declarations that `others` lacks with the same place and body. */
export function withoutUnchanged(
  declarations: readonly Declaration[],
  others: readonly Declaration[],
): Declaration[] {
  const key = (declaration: Declaration): string =>
    [placeOf(declaration), declaration.displayName, declaration.body()].join('\0');
  const unchanged = groupBy(others, key);
  return declarations.filter((declaration) => unchanged.get(key(declaration))?.pop() === undefined);
}

const IMPORT =
  /^(?:import|from|use|using|package|namespace|require\w*|# include|(?:const|let|var) .{1,500} = require)\b/;

/**
 * Returns the deleted files whose whole content lives on in the other files. The runner's results
 * show later whether the moved tests still run. If no check runs them, only their names can suggest
 * it.
 */
export function findMovedFiles(
  before: readonly Source[],
  after: readonly Source[],
  isDeleted: (path: string) => boolean,
): Set<string> {
  const arrived = withoutUnchanged(
    after.flatMap(readDeclarations),
    before.flatMap(readDeclarations),
  );
  const byBody = groupBy(arrived, ({ body }) => body());
  const kept = new Set(
    after.flatMap((source) => physicalLines(source).map((line) => joinTokens(source, line))),
  );

  const moved = before.filter((source) => isDeleted(source.path) && isMoved(source, byBody, kept));
  return new Set(moved.map(({ path }) => path));
}

/**
 * Removes the copies of the file's functions from `byBody`. `kept` has the lines of the files that
 * may have received them.
 */
function isMoved(
  deleted: Source,
  byBody: ReadonlyMap<string, Declaration[]>,
  kept: ReadonlySet<string>,
): boolean {
  const declarations = readDeclarations(deleted);
  const functions = declarations.filter(
    ({ isSuite, parent }) => !isSuite && (parent?.isSuite ?? true),
  );
  const hasArrived = ({ title, isIdentifier, body }: Declaration): boolean => {
    const testPrefix = /^(?:test|Test|Example|Fuzz)/.exec(title)?.[0] ?? '';
    const prefix = isIdentifier ? testPrefix : '';
    const copies = byBody.get(body()) ?? [];
    const needsTestFile = containsTestCases(deleted.path) && (prefix !== '' || !isIdentifier);
    const at = copies.findIndex(
      (copy) =>
        copy.title.startsWith(prefix) && (!needsTestFile || containsTestCases(copy.source.path)),
    );
    if (at >= 0) copies.splice(at, 1);
    return at >= 0;
  };
  if (functions.length === 0 || !functions.every(hasArrived)) return false;

  // A script may also assert outside its functions.
  const { tokens } = deleted;
  const isExplained = new Uint8Array(tokens.length);
  for (const { start, end } of functions) isExplained.fill(1, start, end);
  for (const { titleAt } of declarations) isExplained[tokens[titleAt]!.lineStart] = 1;
  return physicalLines(deleted).every((line) => {
    const text = joinTokens(deleted, line);
    const isDocstring = line.end === line.start + 1 && tokens[line.start]!.isString;
    if (IMPORT.test(text)) {
      isExplained.fill(1, line.start, statementEnd(deleted, line.start, line.start));
    }
    const onlyClosesBlock = text === 'end' || !/\w/.test(text);
    return isExplained[line.start] === 1 || kept.has(text) || isDocstring || onlyClosesBlock;
  });
}

function physicalLines({ tokens }: Source): Span[] {
  const starts = tokens.flatMap(({ indent }, at) => (indent === null ? [] : at));
  return starts.map((start, index) => ({ start, end: starts[index + 1] ?? tokens.length }));
}

/** Returns the index of the title if the token at `at` starts a declaration, and otherwise null. */
function findTitle({ tokens }: Source, at: number): number | null {
  const textAt = (index: number): string => tokens[index]?.text ?? '';
  const word = textAt(at);
  if (GOOGLE_TEST.test(word)) {
    const hasTwoNames = textAt(at + 1) === '(' && textAt(at + 3) === ',' && textAt(at + 5) === ')';
    return hasTwoNames ? at + 4 : null;
  }

  if (KEYWORD.test(word)) {
    // In Go, a method's receiver precedes its name.
    const hasReceiver = word === 'func' && textAt(at + 1) === '(' && tokens[at]!.indent !== null;
    const nameAt = hasReceiver ? tokens[at + 1]!.last + 1 : at + 1;
    const isName = /^[\p{L}_`"]/u.test(textAt(nameAt)) && tokens[nameAt]?.indent === null;
    const isMember = textAt(at - 1) === '.';
    return isName && !isMember ? nameAt : null;
  }
  if (!CALL.test(word)) return null;

  // Pass modifiers, as in `it.skipIf(isWindows).each(table)('adds', …)`.
  let next = at + 1;
  for (let count = 0; count < DEPTH_MAX; count++) {
    const token = tokens[next];
    if (token === undefined) break;

    const isModifierArgument = token.text === '(' && /^[(.]$/.test(textAt(token.last + 1));
    const isTable = token.isString && textAt(next + 1) === '(';
    if (token.text === '.') next += 2;
    else if (isModifierArgument || isTable) next = token.last + 1;
    else break;
  }

  const title = textAt(next) === '(' ? next + 1 : next;
  const follower = textAt(textAt(title + 1) === ')' ? title + 2 : title + 1);
  const hasBody = /^(?:,|do|\{|=>)$/.test(follower) || textAt(next - 1) === 'todo';
  return tokens[title]?.isString === true && hasBody ? title : null;
}

function decoratorsAbove({ tokens }: Source, lineStart: number): Span[] {
  const lines: Span[] = [];
  let end = lineStart;
  while (end > 0 && lines.length < DEPTH_MAX) {
    const { lineStart: start, text: lastText } = tokens[end - 1]!;
    const { text, parent } = tokens[start]!;
    if (!DECORATOR.test(text) || parent !== tokens[lineStart]!.parent) break;
    // A one-line test, such as `#[test] fn adds() {}`, decorates nothing.
    if (lastText === '}') break;

    lines.unshift({ start, end });
    end = start;
  }
  return lines;
}

/**
 * Returns the index after the statement that starts at `first`. It includes the token `from`, and
 * the block that it heads.
 */
function statementEnd({ tokens, syntax }: Source, first: number, from: number): number {
  const { parent, lineStart } = tokens[first]!;
  const base = tokens[lineStart]!.indent ?? 0;
  const endsAtSemicolon = syntax !== 'python' && syntax !== 'ruby';

  let at = first;
  for (; at < tokens.length; at = tokens[at]!.last + 1) {
    if (at <= from) continue;
    const { text, indent, parent: ownParent } = tokens[at]!;
    if (ownParent !== parent || (text === ';' && endsAtSemicolon)) break;
    if (text === 'end' && indent === base) return at + 1;
    const opensBlock = text === '{' && tokens[at - 1]?.text !== '}';
    if (indent !== null && indent <= base && !opensBlock) break;
  }
  return at;
}

function joinModifiers(source: Source, range: Span): string {
  const modifiers = splitTokens(source, { ...range, end: range.end - 1 }, /^\.$/).map((modifier) =>
    joinTokens(source, modifier),
  );
  return modifiers.filter((modifier) => !/^(?:skip|skipIf|runIf)\b/.test(modifier)).join('.');
}

/**
 * In Python, indentation is code, a docstring is not, and a function that becomes a method gains
 * `self`.
 */
function joinBlock(source: Source, block: Span, base: number): string {
  if (source.syntax !== 'python') return joinTokens(source, block);
  const { tokens } = source;
  const starts = [
    block.start,
    ...outerTokens(source, block).filter((at) => tokens[at]!.indent !== null),
  ];
  const isCode = ({ start, end }: Span): boolean =>
    end > start + 1 || (end > start && !tokens[start]!.isString);
  const depthOf = ({ start }: Span): number => (tokens[start]!.indent ?? base) - base;

  return starts
    .map((start, index) => ({ start, end: starts[index + 1] ?? block.end }))
    .filter(isCode)
    .map((line) => `${depthOf(line)} ${joinTokens(source, line)}`)
    .join('\n')
    .replace(/^0 \( self(?: ,)?(?= )/, '0 (');
}
