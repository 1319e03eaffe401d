/**
 * Reads when a skip applies, and decides whether one condition holds only where another does. When
 * in doubt, it does not.
 */
import { groupBy } from '../../../../../core/kernel/collections.ts';
import {
  joinTokens,
  listItems,
  outerTokens,
  type Source,
  type Span,
  splitTokens,
} from './source-tokens.ts';

/** A string is a term that is not analysed. An empty `all` is always true. */
export type Condition =
  | string
  | { readonly all: readonly Condition[] }
  | { readonly any: readonly Condition[] }
  | { readonly not: Condition };

export interface SkipReading {
  /** What the skip does and what it is attached to, without its reason or condition. */
  readonly effect: string;
  readonly condition: Condition;
  /** The same condition with the file's constants replaced by their values. */
  readonly expanded: Condition;
  readonly isConditional: boolean;
}

const VERB =
  /skip|only|todo|fail|fixme|^ignore$|(?:dis|en)abled|runIf|pending|incomplete|inconclusive|cfg_attr|^[xf](?:it|test|describe|context|specify)$/i;
const CONDITIONAL_VERB = /if$|unless$|importorskip|cfg_attr/i;
const INVERTED_VERB = /runIf|unless$|enabled/i;
const BRANCH = /^(?:if|unless|else|elif|elsif|except|catch|rescue|case|when|switch|default)$/;
const ALTERNATIVE = /^(?:else|elif|elsif)$/;
/** A longer condition is compared as written, which bounds the time that a comparison takes. */
const CONDITION_TOKENS_MAX = 100;
/** The most tokens of a line that are read, outside its brackets. Only generated code has more. */
const LINE_TOKENS_MAX = 500;

/**
 * Returns a function that reads the skip whose pattern matched a range of tokens. It returns null
 * for an unknown form.
 */
export function skipReader(source: Source): (match: Span) => SkipReading | null {
  const headings = findHeadings(source);
  const constants = findConstants(source);
  return (match) => {
    const offset = source.tokens
      .slice(match.start, match.end)
      .findIndex(({ text, isString }) => !isString && VERB.test(text));
    if (offset < 0) return null;
    const read = (known: Constants): Omit<SkipReading, 'expanded'> =>
      readSkip(source, match.start + offset, headings, known);
    return { ...read(new Map()), expanded: read(constants).condition };
  };
}

/** Whether `wider` holds wherever `narrower` does. */
export function implies(narrower: Condition, wider: Condition): boolean {
  if (isAny(narrower)) return narrower.any.every((part) => implies(part, wider));
  if (isAll(wider)) return wider.all.every((part) => implies(narrower, part));
  if (isAny(wider) && wider.any.some((part) => implies(narrower, part))) return true;

  if (typeof narrower === 'string') return narrower === wider;
  if (isAll(narrower)) return narrower.all.some((part) => implies(part, wider));
  return isNot(wider) && implies(wider.not, narrower.not);
}

const isAll = (condition: Condition) => typeof condition !== 'string' && 'all' in condition;
const isAny = (condition: Condition) => typeof condition !== 'string' && 'any' in condition;
const isNot = (condition: Condition) => typeof condition !== 'string' && 'not' in condition;

type Constants = ReadonlyMap<string, Span>;

function readSkip(
  source: Source,
  verbAt: number,
  headings: ReadonlyMap<number, number>,
  constants: Constants,
): Omit<SkipReading, 'expanded'> {
  const { tokens } = source;
  const { text: verb, lineStart, parent } = tokens[verbAt]!;
  const parse = (range: Span): Condition => parseCondition(source, range, constants);

  // The branches around the skip: before or after it on its line, and above it.
  let calleeAt = verbAt;
  while (calleeAt > lineStart + 1 && tokens[calleeAt - 1]!.text === '.') calleeAt -= 2;
  const branches = enclosingBranches(source, lineStart, headings, parse);
  const isInBranch = BRANCH.test(tokens[lineStart]!.text);
  if (isInBranch) {
    branches.push(branchCondition(source, { start: lineStart, end: calleeAt }, parse));
  }
  const rest = { start: verbAt + 1, end: lineEnd(source, verbAt) };
  const modifier = outerTokens(source, rest).find((at) => /^(?:if|unless)$/.test(tokens[at]!.text));
  if (modifier !== undefined) {
    branches.push(branchCondition(source, { start: modifier, end: rest.end }, parse));
  }

  const { conditionAt, settings } = readArguments(source, verbAt, verb);
  const all = [...branches];
  if (conditionAt !== undefined) {
    const own = parse(conditionAt);
    all.push(INVERTED_VERB.test(verb) ? negate(own) : own);
  }

  const kind = /only|^f(?:it|describe|context)$|fail|importorskip/i.exec(verb)?.[0] ?? 'skip';
  const isFocus = /^(?:only|f(?:it|describe|context))$/.test(kind);
  const leadStart = tokens[parent]?.text === '(' ? parent + 1 : Math.max(lineStart, parent + 1);
  const lead = isInBranch ? '' : joinTokens(source, { start: leadStart, end: calleeAt });
  return {
    effect: [kind, lead, ...settings].join('\0'),
    condition: { all },
    isConditional: !isFocus && (CONDITIONAL_VERB.test(verb) || branches.length > 0),
  };
}

/** Finds a skip's condition and its other settings among its arguments. Its reason is left out. */
function readArguments(
  source: Source,
  verbAt: number,
  verb: string,
): { conditionAt: Span | undefined; settings: string[] } {
  const { tokens } = source;
  const items = tokens[verbAt + 1]?.text === '(' ? listItems(source, verbAt + 1) : [];
  const [first, ...others] = items.filter(
    ({ start }) => !/^(?:reason|disabledReason|msg)$/.test(tokens[start]!.text),
  );
  const isText = ({ start }: Span): boolean => {
    const hasPrefix = /^[rfu]$/.test(tokens[start]!.text);
    return tokens[hasPrefix ? start + 1 : start]!.isString;
  };

  // The first argument of a conditional skip is its condition, even if it is a string.
  const takesCondition = CONDITIONAL_VERB.test(verb);
  const hasCondition = first !== undefined && (takesCondition || !isText(first));
  const takesSettings = takesCondition || verb === 'xfail';
  const settings = others
    .filter((item) => takesSettings && (verb === 'importorskip' || !isText(item)))
    .map((item) => joinTokens(source, item).replace(/^ignore = .*/, 'ignore'));
  return { conditionAt: hasCondition ? first : undefined, settings };
}

function enclosingBranches(
  source: Source,
  lineStart: number,
  headings: ReadonlyMap<number, number>,
  parse: (range: Span) => Condition,
): Condition[] {
  const { tokens } = source;
  const branches: Condition[] = [];
  let inner = lineStart;
  let start = headings.get(inner);
  while (start !== undefined && branches.length < CONDITION_TOKENS_MAX) {
    const isAlternative = ALTERNATIVE.test(tokens[inner]!.text);
    if (isAlternative || BRANCH.test(tokens[start]!.text)) {
      // Where braces close one branch and open the next, the line has the whole chain. The skip's
      // own branch ends it.
      const end = lineEnd(source, start);
      const line = outerTokens(source, { start, end });
      const block = line.find((at) => at < inner && tokens[at]!.last > inner);
      const condition = branchCondition(source, { start, end: block ?? end }, parse);
      branches.push(isAlternative && block === undefined ? negate(condition) : condition);
    }
    inner = start;
    start = headings.get(inner);
  }
  return branches;
}

/** `heading` starts with a word such as `if`. */
function branchCondition(
  source: Source,
  heading: Span,
  parse: (range: Span) => Condition,
): Condition {
  const { tokens } = source;
  const word = tokens[heading.start]!.text;
  const endsWithOpener = /^(?::|\{|then)$/.test(tokens[heading.end - 1]!.text);
  const end = endsWithOpener ? heading.end - 1 : heading.end;
  const parts = outerTokens(source, { start: heading.start, end });

  const hasElse = parts.some((at) => tokens[at]!.text === 'else');
  if (/^(?:if|elif|elsif|unless)$/.test(word) && !hasElse) {
    const condition = parse({ start: heading.start + 1, end });
    return word === 'unless' ? negate(condition) : condition;
  }

  // Any other heading is one term: its text without its blocks.
  const texts = parts.map((at) => {
    const { text, last } = tokens[at]!;
    return text === '{' ? '' : joinTokens(source, { start: at, end: last + 1 });
  });
  return texts.join(' ');
}

function lineEnd({ tokens }: Source, from: number): number {
  const { lineStart, parent } = tokens[from]!;
  let at = from;
  for (let count = 0; count < LINE_TOKENS_MAX; count++) {
    const token = tokens[at];
    if (token?.lineStart !== lineStart || token.parent !== parent) break;
    at = token.last + 1;
  }
  return at;
}

/**
 * Maps the start of each line to that of the line which it is indented under. An `else` maps to the
 * branch before it.
 */
function findHeadings({ tokens }: Source): Map<number, number> {
  const headings = new Map<number, number>();
  const open: { readonly at: number; readonly indent: number }[] = [];
  for (const [at, { text, indent, lineStart }] of tokens.entries()) {
    if (indent === null || lineStart !== at || text === '{') continue;
    const depth = ALTERNATIVE.test(text) ? indent + 1 : indent;
    while ((open.at(-1)?.indent ?? -1) >= depth) open.pop();
    const heading = open.at(-1);
    if (heading !== undefined) headings.set(at, heading.at);
    open.push({ at, indent });
  }
  return headings;
}

/** Returns the values of the top-level names that the file assigns only once. */
function findConstants(source: Source): Constants {
  const { tokens } = source;
  const assignments = tokens.flatMap(({ text }, at) => (at > 0 && /^:?=$/.test(text) ? at : []));
  const byName = groupBy(assignments, (at) => tokens[at - 1]!.text);

  const constants = new Map<string, Span>();
  for (const [name, [at, ...others]] of byName) {
    if (at === undefined || others.length > 0) continue;
    const { lineStart } = tokens[at]!;
    if (tokens[lineStart]!.indent !== 0) continue;

    const limit = at + CONDITION_TOKENS_MAX;
    const end = Math.min(lineEnd(source, at), limit);
    const [value] = splitTokens(source, { start: at + 1, end }, /^;$/);
    if (value !== undefined && value.end < limit) constants.set(name, value);
  }
  return constants;
}

function parseCondition(source: Source, range: Span, constants: Constants): Condition {
  const { tokens } = source;
  const { start, end } = range;
  if (end - start > CONDITION_TOKENS_MAX) {
    return source.text.slice(tokens[start]!.start, tokens[end - 1]!.end);
  }

  const text = joinTokens(source, range);
  // These bind more loosely than `or`.
  const isCompound = outerTokens(source, range).some((at) =>
    /^(?:\?|;|if|lambda|=>|:=)$/.test(tokens[at]!.text),
  );
  if (start >= end || isCompound) return text;

  const parse = (part: Span): Condition => parseCondition(source, part, constants);
  const alternatives = splitTokens(source, range, /^(?:or|\|\|)$/);
  if (alternatives.length > 1) return { any: alternatives.map(parse) };
  const requirements = splitTokens(source, range, /^(?:and|&&)$/);
  if (requirements.length > 1) return { all: requirements.map(parse) };

  const first = tokens[start]!;
  if (/^(?:not|!)$/.test(first.text)) return negate(parse({ start: start + 1, end }));
  if (first.text === '(' && first.last === end - 1) {
    return parse({ start: start + 1, end: end - 1 });
  }

  const value = constants.get(text);
  if (value !== undefined) return parseCondition(source, value, new Map());
  return platformTerm(text) ?? text;
}

function negate(condition: Condition): Condition {
  return isNot(condition) ? condition.not : { not: condition };
}

const PLATFORMS: Readonly<Record<string, RegExp>> = {
  windows: /^(?:win|win32|windows|nt)$/,
  macos: /^(?:mac|macos|osx|darwin)$/,
  linux: /^linux$/,
  pypy: /^pypy$/,
};
const PLATFORM_SYNTAX =
  /^(?:is|on|os|sys|system|platform|name|process|python|implementation|runtime|goos|target|starts|with|startswith|[=!]==?|=|[.()"])$/;

/**
 * Gives the usual ways to ask for a platform one form, such as `WIN` and
 * `platform.system() == "Windows"`.
 */
function platformTerm(text: string): Condition | null {
  const spaced = text.replaceAll(/(?<=\b(?:is|on|starts))(?=[A-Z])|_/g, ' ').toLowerCase();
  const words: readonly string[] = spaced.match(/\w+|[=!]=*|\S/g) ?? [];
  const [name = '', ...otherNames] = words.filter((word) => !PLATFORM_SYNTAX.test(word));
  const [comparison, ...otherComparisons] = words.filter((word) => word.includes('='));
  const [platform] = Object.entries(PLATFORMS).find(([, pattern]) => pattern.test(name)) ?? [];
  if (platform === undefined || otherNames.length > 0 || otherComparisons.length > 0) return null;

  const term = `on ${platform}`;
  return comparison?.startsWith('!') ? { not: term } : term;
}
