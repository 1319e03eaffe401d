/**
 * Chooses small faults to inject into the changed lines. It works on tokens, so that one set of
 * rules serves many languages and no compiler is loaded. Binary operators count only between
 * spaces, which excludes generics, pointers and signs.
 */
import { withoutRustTests } from '../screening/rust-tests.ts';
import { sourceViews, type Syntax, syntaxForPath } from '../screening/source-views.ts';
import { blankSpans, findOutsideBrackets } from './brackets.ts';
import { type ChangedSource, splitLines } from './hunks.ts';
import { withoutPythonTypes, withoutTypeScriptTypes } from './type-annotations.ts';

export const MUTANTS_MAX = 8;

/**
 * Replaces the columns `[start, end)` of a line with `to`. `change` completes the sentence "no test
 * would notice if".
 */
export interface Mutant {
  readonly path: string;
  readonly line: number;
  readonly start: number;
  readonly end: number;
  readonly to: string;
  readonly change: string;
}

type LineMutant = Omit<Mutant, 'path' | 'line'> & { readonly kind: Kind };

/** In order of preference: the later kinds more often leave the behaviour as it was. */
const KINDS = [
  'logic',
  'condition',
  'comparison',
  'negation',
  'arithmetic',
  'boolean',
  'boundary',
  'number',
] as const;
type Kind = (typeof KINDS)[number];

const SWAPS: ReadonlyMap<string, readonly [string, Kind]> = new Map(
  (
    [
      ['===', '!==', 'comparison'],
      ['==', '!=', 'comparison'],
      ['is', 'is not', 'comparison'],
      ['in', 'not in', 'comparison'],
      ['<', '<=', 'boundary'],
      ['>', '>=', 'boundary'],
      ['&&', '||', 'logic'],
      ['and', 'or', 'logic'],
      ['+', '-', 'arithmetic'],
      ['+=', '-=', 'arithmetic'],
      ['true', 'false', 'boolean'],
      ['True', 'False', 'boolean'],
    ] as const
  ).flatMap(([a, b, kind]): [string, readonly [string, Kind]][] => [
    [a, [b, kind]],
    [b, [a, kind]],
  ]),
);
const PYTHON_TOKENS =
  /(?<= )(?:[=!]=|[<>]=?|[+-]=?|is not|is|not in|in|and|or)(?=\s)|\b(?:True|False)\b|(?<!is )\bnot (?!in\b)/g;
const C_TOKENS =
  /(?<= )(?:[=!]==?|[<>]=?|[+-]=?|&&|\|\|)(?=\s)|(?<![\w$.])(?:true|false)\b(?!:)|(?<=[\s(])!(?=[\w$(])/g;
const SMALL_NUMBER =
  /(?<=(?:[=<>+-] |[=[(:]|, |return )-?)\d(?=\s*(?:$|[,;:)\]{]|[-+*&|?]|and\b|or\b))/g;
/** The start of a statement or call that only logs, asserts or builds an error. */
const MESSAGE =
  /\b(?:raise|throw|assert)\s|\b(?:(?:console|_?log|_?logger|logging|slog|warnings)\.\w+|\w*(?:Error|Exception|Warning)|Errorf|errors\.New|warn\w*|debug\w*|panic|e?print(?:ln|f)?|assert\w*)!?\(/gi;
/**
 * Skipping a cache or a log message changes no result, and a test cannot take the branch of another
 * platform.
 */
const UNOBSERVABLE =
  /cache|memo(?!ry)|debug|verbose|platform|version_info|TYPE_CHECKING|__name__ ==/i;
/** A longer line is data. */
const LINE_CHARS_MAX = 400;

export function hasMutationOperators(path: string): boolean {
  return (syntaxForPath(path) ?? 'shell') !== 'shell';
}

/**
 * Returns at most `MUTANTS_MAX` mutants, spread over the hunks, their lines and the kinds of fault.
 */
export function chooseMutants(files: readonly ChangedSource[]): Mutant[] {
  const candidates = files.flatMap(allMutants);
  const chosen: typeof candidates = [];
  while (chosen.length < MUTANTS_MAX && candidates.length > 0) {
    const costs = candidates.map((one, at) => {
      const inHunk = chosen.filter(({ hunk }) => hunk === one.hunk);
      const onLine = inHunk.filter(({ line }) => line === one.line);
      const alike = chosen.filter(({ kind }) => kind === one.kind);
      // The last term breaks ties evenly across a large change, instead of in favour of its first
      // lines.
      return (
        inHunk.length * 1000 +
        onLine.length * 100 +
        alike.length * 10 +
        KINDS.indexOf(one.kind) +
        ((at * 0.618) % 1)
      );
    });
    chosen.push(...candidates.splice(costs.indexOf(costs.reduce((a, b) => Math.min(a, b))), 1));
  }
  return chosen.map(({ path, line, start, end, to, change }) => ({
    path,
    line,
    start,
    end,
    to,
    change,
  }));
}

export function applyMutant(text: string, { line, start, end, to }: Mutant): string {
  return splitLines(text)
    .map((one, at) => (at + 1 === line ? one.slice(0, start) + to + one.slice(end) : one))
    .join('');
}

function allMutants({
  path,
  after,
  hunks,
}: ChangedSource): (Mutant & { kind: Kind; hunk: object })[] {
  if (after === null || !hasMutationOperators(path)) return [];
  const syntax = syntaxForPath(path)!;
  const lines = mutableCode(path, after, syntax).split('\n');
  return hunks.flatMap((hunk) =>
    hunk.lines.flatMap((line) =>
      mutateLine(lines[line - 1]!, syntax).map((mutant) => ({ ...mutant, path, line, hunk })),
    ),
  );
}

/** Blanks everything that must not be mutated. Offsets are preserved. */
function mutableCode(path: string, source: string, syntax: Syntax): string {
  let { code } = sourceViews(path.endsWith('.rs') ? withoutRustTests(source) : source, syntax);
  if (syntax === 'python') code = withoutPythonTypes(code);
  else if (/\.[cm]?tsx?$/.test(path)) code = withoutTypeScriptTypes(code);
  const messages = [...code.matchAll(MESSAGE)].map(({ index, 0: head }): [number, number] => [
    index + head.length,
    findOutsideBrackets(code, index + head.length, head.endsWith('(') ? '' : ';\n'),
  ]);
  return blankSpans(code, messages);
}

function mutateLine(code: string, syntax: Syntax): LineMutant[] {
  if (code.length > LINE_CHARS_MAX || /^\s*(?:#|@|import\b|from\b)/.test(code)) return [];
  const isBranch = /\b(?:el)?if\b/.test(code);
  if (isBranch && UNOBSERVABLE.test(code)) return [];

  const isLoop = /\bfor\b/.test(code);
  const found = forcedConditions(code, syntax);
  for (const { index: start, 0: from } of `${code}\n`.matchAll(
    syntax === 'python' ? PYTHON_TOKENS : C_TOKENS,
  )) {
    const end = start + from.length;
    const [to, kind] = SWAPS.get(from) ?? ['', 'negation'];
    // `+` beside a string is a concatenation, and `in` after `for` is no comparison.
    const isConcatenation = kind === 'arithmetic' && code.includes('"');
    const isIteration = from === 'in' && (isLoop || !isBranch);
    if (isConcatenation || isIteration) continue;
    found.push({
      start,
      end,
      to,
      kind,
      change: `${from.trim()} were ${to === '' ? 'dropped' : to}`,
    });
  }

  for (const { index: start, 0: from } of code.matchAll(SMALL_NUMBER)) {
    const to = String(Number(from) + 1);
    found.push({ start, end: start + 1, to, kind: 'number', change: `${from} were ${to}` });
  }
  return found;
}

/**
 * Forces the condition of an `if` that fits on the line. The condition stays in the code, because
 * some compilers reject a variable that is no longer used.
 */
function forcedConditions(code: string, syntax: Syntax): LineMutant[] {
  const head = (
    syntax === 'python' ? /^\s*(?:el)?if / : /^[\s}]*(?:else )?if ?(?=\()|^[\s}]*(?:else )?if /
  ).exec(code);
  if (head === null || syntax === 'ruby') return [];

  let start = head[0].length;
  let end = findOutsideBrackets(code, start, syntax === 'python' ? ':' : '{');
  if (syntax !== 'python' && code[start] === '(') {
    const close = findOutsideBrackets(code, start + 1, '');
    // In Go and Rust, a parenthesis may enclose only the first part of the condition.
    if (!/^\s*[-+*/%&|=!<>.]/.test(code.slice(close + 1))) {
      start = start + 1;
      end = close;
    }
  }
  // A condition that declares a variable cannot be forced.
  if (end >= code.length || /;|:=|\blet\b/.test(code.slice(start, end))) return [];

  const [always, never] =
    syntax === 'python' ? [' or True', ' and False'] : [' || true', ' && false'];
  const hasAlternatives = /\|\||\bor\b|\?|\belse\b/.test(code.slice(start, end));
  const at = code[end] === '{' && code[end - 1] === ' ' ? end - 1 : end;
  const force = (to: string, value: string): LineMutant => ({
    start: at,
    end: at,
    to,
    kind: 'condition',
    change: `the condition were always ${value}`,
  });
  // Appending `and False` would disable only the last alternative.
  if (hasAlternatives) {
    return /\?|\belse\b/.test(code.slice(start, end)) ? [] : [force(always, 'true')];
  }
  return [force(always, 'true'), force(never, 'false')];
}
