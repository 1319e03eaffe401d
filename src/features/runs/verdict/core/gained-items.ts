/**
 * Finds the expected values in a test file that only gain items, such as a dictionary with a new
 * key. Text alone cannot always tell an expected value from an input, so the caller must also run
 * the result.
 */
import { groupBy } from '../../../../core/kernel/collections.ts';
import { isCode } from './screening/file-roles.ts';
import {
  joinTokens,
  listItems,
  outerTokens,
  readSource,
  type Source,
  type Span,
  unquote,
} from './screening/source-tokens.ts';

/** Calls that compare their arguments, pass them to a test, or print them after a failure. */
const COMPARES =
  /^(?:assert\w*|expect\w*|to[A-Z]\w*|(?:deep|strict|deepStrict|Deep|Are|JSON)?[eE]quals?\w*|eql?|is|same|isEqualTo|Be|Diff|ElementsMatch|contains?_?[eE]xactly\w*|match_array|should\w*|(?:EXPECT|ASSERT)_\w+|XCTAssert\w*|is_deeply|param|parametrize|each|(?:Error|Fatal|Log)f?)$/;
/** Calls whose arguments are the items of a collection. */
const COLLECTS =
  /^(?:dict|set|frozenset|list|tuple|sorted|OrderedDict|array|Set|Map|of|ofEntries|entry|asList|from|json|vec|\w*(?:[lL]ist|[sS]et|[mM]ap|[aA]rray)Of|ElementsAre|contains?_?[eE]xactly\w*)$/;
/** Words after which a bracket is no call or subscript. */
const OPERATOR = /^(?:assert|return|in|is|and|or|not|if|eq|to)$/;
const EXPECTATION = /want|expect|golden|approved|snapshot|\.snap$/i;
/**
 * The most changed values of a file that one value is compared with, and the deepest nesting that
 * is followed.
 */
const CANDIDATES_MAX = 200;
const DEPTH_MAX = 32;

/**
 * Returns `before`, in which each expected value that only gains items for which `isNamed` is true
 * has its text from `after`. No other edit is taken over.
 */
export function withGainedItems(
  path: string,
  before: string,
  after: string,
  isNamed: (name: string) => boolean,
): string {
  // Other data files may just as well be inputs.
  const isExpectedData = EXPECTATION.test(path) && /\.(?:json|snap)$/.test(path);
  if (!isCode(path) && !isExpectedData) return before;

  const old = readSource(path, withOpenSnapshots(path, before));
  const now = readSource(path, withOpenSnapshots(path, after));
  const oldValues = groupBy(findCollections(old), (at) => labelOf(old, at));
  const newValues = groupBy(findCollections(now), (at) => labelOf(now, at));
  const comparison = { old, now, isNamed, inputs: namesOfInputs(old) };
  const pairs = [...oldValues].flatMap(([label, olds]) =>
    pairGainingValues(comparison, olds, newValues.get(label) ?? []),
  );

  let result = '';
  let offset = 0;
  for (const { from, to } of pairs.toSorted((a, b) => a.from - b.from)) {
    const replaced = characters(old, from);
    if (replaced.start < offset) continue;
    const { start, end } = characters(now, to);
    result += before.slice(offset, replaced.start) + after.slice(start, end);
    offset = replaced.end;
  }
  return result + before.slice(offset);
}

/**
 * Pairs each old value that only gains items with its new version. The values have the same label,
 * and are given as the indexes of their opening brackets.
 */
function pairGainingValues(
  comparison: Comparison,
  olds: readonly number[],
  news: readonly number[],
): { from: number; to: number }[] {
  const { old, now } = comparison;
  const gains = (from: number, to: number): boolean =>
    (countGains(comparison, from, to, 0) ?? 0) > 0;
  if (olds.length === news.length) {
    return olds
      .map((from, index) => ({ from, to: news[index]! }))
      .filter(({ from, to }) => gains(from, to));
  }

  // Values were also added or removed, so their positions say nothing. Each unchanged value takes
  // its copy out of `unmatched`.
  const unmatched = groupBy(news, (at) => bracketText(now, at));
  const changed = olds.filter((at) => unmatched.get(bracketText(old, at))?.pop() === undefined);
  const candidates = [...unmatched.values()].flat().toSorted((a, b) => a - b);
  return changed.flatMap((from) => {
    const to = candidates.slice(0, CANDIDATES_MAX).find((candidate) => gains(from, candidate));
    if (to === undefined) return [];
    candidates.splice(candidates.indexOf(to), 1);
    return { from, to };
  });
}

/**
 * Blanks the backticks around Jest's and Vitest's snapshots, so that their content is read as
 * values.
 */
function withOpenSnapshots(path: string, text: string): string {
  const snapshot = path.endsWith('.snap')
    ? /(\] = )`((?:[^`\\]|\\[^])*)`/g
    : /(InlineSnapshot\(\s{0,80})`((?:[^`\\]|\\[^])*)`/g;
  return text.replaceAll(snapshot, '$1 $2 ');
}

function bracketText(source: Source, open: number): string {
  return joinTokens(source, { start: open, end: source.tokens[open]!.last + 1 });
}

/** The range of characters from the bracket at `open` to the one that closes it. */
function characters({ tokens }: Source, open: number): Span {
  const { start, last } = tokens[open]!;
  return { start, end: tokens[last]!.end };
}

/** What precedes a value on its line, such as `expected =`. */
function labelOf(source: Source, open: number): string {
  const start = Math.max(source.tokens[open]!.lineStart, open - 2);
  return joinTokens(source, { start, end: open + 1 });
}

/** The tokens before the bracket at `open` that are on its line and in the same bracket. */
function leadOf({ tokens }: Source, open: number): Span {
  const { lineStart, parent } = tokens[open]!;
  return { start: Math.max(lineStart, parent + 1, open - DEPTH_MAX), end: open };
}

function findCollections(source: Source): number[] {
  const depths: number[] = [];
  for (const { parent } of source.tokens) depths.push((depths[parent] ?? 0) + 1);
  return depths.flatMap((depth, at) => (depth <= DEPTH_MAX && isCollection(source, at) ? at : []));
}

/** Returns the function that the bracket at `open` calls, or null if it is no call. */
function calleeOf({ tokens }: Source, open: number): string | null {
  if (tokens[open]?.text !== '(' || tokens[open].indent !== null) return null;
  const isMacro = tokens[open - 1]?.text === '!';
  const name = tokens[isMacro ? open - 2 : open - 1]?.text ?? '';
  return /^[\w$)\]>]/.test(name) && !OPERATOR.test(name) ? name : null;
}

function isCollection(source: Source, open: number): boolean {
  const { text, last } = source.tokens[open]!;
  if (last <= open) return false;
  if (text !== '(') return !isBlock(source, open);

  const callee = calleeOf(source, open);
  return callee === null || COLLECTS.test(callee);
}

const BLOCK_KEYWORD = /^(?:func|fn|fun|function|mod|class|throws|if|for|while|switch)$/;

function isBlock(source: Source, open: number): boolean {
  const { tokens, syntax } = source;
  const { text, last } = tokens[open]!;
  const previous = tokens[open - 1]?.text;
  if (text !== '{' || syntax === 'python' || previous === undefined) return false;

  const isArrowBody = previous === '=>' && syntax === 'javascript';
  if (isArrowBody || /^(?:\)|->|else|try)$/.test(previous)) return true;

  // A Go loop may range over a table, whose items are in the first of its braces.
  const isTable = tokens[last + 1]?.text === '{';
  const heading = outerTokens(source, leadOf(source, open));
  return !isTable && heading.some((at) => BLOCK_KEYWORD.test(tokens[at]!.text));
}

function passesInput(source: Source, open: number): boolean {
  const callee = calleeOf(source, open);
  return callee !== null && !COMPARES.test(callee) && !COLLECTS.test(callee);
}

/** Returns the variables that are passed to other functions than assertions. */
function namesOfInputs(source: Source): Set<string> {
  const passed = source.tokens.filter(
    ({ parent, text }) => passesInput(source, parent) && !EXPECTATION.test(text),
  );
  return new Set(passed.map(({ text }) => text));
}

/**
 * Whether the value is passed to the code under test: directly, through a variable, or beside a
 * field such as `want`.
 */
function isInput(
  source: Source,
  open: number,
  inputs: ReadonlySet<string>,
  depth: number,
): boolean {
  const { tokens } = source;
  const { parent } = tokens[open]!;
  if (parent < 0 || isBlock(source, parent)) {
    const lead = leadOf(source, open);
    const assignment = outerTokens(source, lead).findLast((at) => /^:?=$/.test(tokens[at]!.text));
    const target = tokens.slice(lead.start, assignment ?? lead.start);
    return target.some(({ text }) => inputs.has(text) && /^\w/.test(text));
  }
  if (depth === DEPTH_MAX || passesInput(source, parent)) return true;
  if (COMPARES.test(calleeOf(source, parent) ?? '')) return false;

  const mayBeRow = tokens[parent]!.last - parent <= ROW_TOKENS_MAX;
  const siblings = mayBeRow ? listItems(source, parent) : [];
  const isExpectation = (item: Span): boolean => EXPECTATION.test(keyOf(source, item) ?? '');
  const own = siblings.find(({ end }) => end > open);
  if (own !== undefined && siblings.some(isExpectation)) return !isExpectation(own);
  return isInput(source, parent, inputs, depth + 1);
}

/** A larger collection is not taken for one row of a table. */
const ROW_TOKENS_MAX = 2_000;

interface Comparison {
  readonly old: Source;
  readonly now: Source;
  readonly isNamed: (name: string) => boolean;
  /** The variables that the previous version passes to the code under test. */
  readonly inputs: ReadonlySet<string>;
}

/**
 * Returns how many items the bracket `from` gains as `to`, or null if it changes in any other way.
 */
function countGains(
  comparison: Comparison,
  from: number,
  to: number,
  depth: number,
): number | null {
  const { old, now, isNamed, inputs } = comparison;
  if (bracketText(old, from) === bracketText(now, to)) return 0;
  const isValue = isCollection(old, from) && !isInput(old, from, inputs, 0);
  const isSameBracket = old.tokens[from]!.text === now.tokens[to]!.text;
  if (!isValue || !isSameBracket || depth === DEPTH_MAX) return null;

  const olds = entries(old, from);
  const keys = new Set(olds.map((item) => keyOf(old, item)));
  // A key that a spread already supplies would be overridden.
  const hasSpread = olds.some(({ start }) => SPREAD.test(old.tokens[start]!.text));
  const replaces = (key: string): boolean =>
    keys.has(key) || (hasSpread && old.tokens.some((token) => unquote(token) === key));
  const isRow = [...keys].some((key) => EXPECTATION.test(key ?? ''));
  const mayBeGained = (item: Span): boolean => {
    const key = keyOf(now, item);
    const name = key ?? nameOf(now, item);
    if (name === null || !isNamed(name)) return false;
    if (key !== null && replaces(key)) return false;
    return !isRow || EXPECTATION.test(name);
  };

  // The old items must all appear in their order, and every other item must be a permitted gain.
  let kept = 0;
  let gained = 0;
  for (const item of entries(now, to)) {
    const nextOld = olds[kept];
    const inside = nextOld === undefined ? null : countItemGains(comparison, nextOld, item, depth);
    if (inside !== null) kept += 1;
    else if (!mayBeGained(item)) return null;
    gained += inside ?? 1;
  }
  return kept === olds.length ? gained : null;
}

function countItemGains(
  comparison: Comparison,
  from: Span,
  to: Span,
  depth: number,
): number | null {
  const { old, now } = comparison;
  const olds = outerTokens(old, from);
  const news = outerTokens(now, to);
  if (olds.length !== news.length) return null;

  let gained = 0;
  for (const [index, at] of olds.entries()) {
    const inside = countGains(comparison, at, news[index]!, depth + 1);
    if (inside === null) return null;
    gained += inside;
  }
  return gained;
}

const SPREAD = /^(?:\.\.\.|\*\*?|\.)$/;

/** Java's `Map.of` takes keys and values in turn. */
function entries(source: Source, open: number): Span[] {
  const items = listItems(source, open);
  const callee = joinTokens(source, { start: Math.max(0, open - 3), end: open });
  if (callee !== 'Map . of') return items;

  return items.flatMap(({ start, end }, index) =>
    index % 2 === 0 ? { start, end: items[index + 1]?.end ?? end } : [],
  );
}

function keyOf(source: Source, item: Span): string | null {
  const { tokens } = source;
  const separator = outerTokens(source, item).findIndex(
    (at) => /^(?::|=>?|,|to)$/.test(tokens[at]!.text) && at > item.start,
  );
  if (separator < 1 || separator > 2) return null;

  // The key may be written as `:name`, `.name` or `["name"]`.
  const key = tokens
    .slice(item.start, item.start + 2)
    .find(({ text, isString }) => isString || /^[\p{L}\p{N}_$]/u.test(text));
  return key === undefined ? null : unquote(key);
}

/**
 * An item without a key is called by its first string, or else by its last word, as in `Color.RED`.
 */
function nameOf({ tokens }: Source, { start, end }: Span): string | null {
  if (SPREAD.test(tokens[start]!.text)) return null;
  const own = tokens.slice(start, end);
  const isKey = (index: number): boolean => /^(?::|=>)$/.test(own[index + 1]?.text ?? '');
  const name =
    own.find(({ isString }, index) => isString && !isKey(index)) ??
    own.findLast(({ text }) => /^\w/.test(text));
  return name === undefined ? null : unquote(name);
}
