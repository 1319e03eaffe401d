/**
 * Pairs the tests that a change renamed or moved, by finding the declaration behind each name that
 * a runner reports.
 */
import { groupBy } from '../../../../core/kernel/collections.ts';
import type { work } from '../../contracts/index.ts';
import { readSource } from './screening/source-tokens.ts';
import {
  type Declaration,
  readDeclarations,
  titlesOutward,
  withoutUnchanged,
} from './screening/test-declarations.ts';
import { withoutSuffix } from './test-names.ts';

/** Maps the previous name of a test to its new name. */
export type Moves = ReadonlyMap<string, string>;

type Results = Pick<work.CheckVerdict, 'tests' | 'files'>;

export interface EditedTestFile {
  readonly path: string;
  /** A version is '' where the file does not exist. */
  readonly before: string;
  readonly after: string;
}

/**
 * Pairs each test that is no longer reported with a new one that has the same body, one to one. The
 * new test must pass, unless both are skipped.
 */
export function findMoves(
  before: Results,
  after: Results,
  files: readonly EditedTestFile[],
): Moves {
  const lost = Object.entries(before.tests ?? {}).filter(
    ([name]) => after.tests?.[name] === undefined,
  );
  const gained = Object.entries(after.tests ?? {}).filter(
    ([name]) => before.tests?.[name] === undefined,
  );
  if (lost.length === 0 || gained.length === 0) return new Map();

  const old = files.flatMap((file) => readDeclarations(readSource(file.path, file.before)));
  const current = files.flatMap((file) => readDeclarations(readSource(file.path, file.after)));
  // A test whose declaration is unchanged came or went for another reason, such as an edit of the
  // data that it loops over.
  const bodies = new Map<string, number>();
  const identifyOld = identifier(withoutUnchanged(old, current), before, bodies);
  const identifyNew = identifier(withoutUnchanged(current, old), after, bodies);
  const waiting = groupBy(gained, ([name, state]) => `${state} ${identifyNew(name)}`);

  const moves = new Map<string, string>();
  for (const [name, state] of lost) {
    const identity = identifyOld(name);
    if (identity === null) continue;
    const [successor] =
      waiting.get(`${state === 'skip' ? state : 'pass'} ${identity}`)?.pop() ?? [];
    if (successor !== undefined) moves.set(name, successor);
  }
  return moves;
}

/** What a runner fills in: `%s`, `$name`, `${name}`, `#{name}` and `{0}`. */
const PLACEHOLDER = /%[a-z#$]|[$#]?\{[^{}]*\}|\$[\w.]+/;

/**
 * Returns a function that gives equal identities to tests with the same body and parameters, or
 * null if it finds no declaration. A test without a literal title is identified by the suite around
 * it. `bodies` numbers the bodies.
 */
function identifier(
  declarations: readonly Declaration[],
  { files }: Results,
  bodies: Map<string, number>,
): (test: string) => string | null {
  const candidates = declarations.flatMap((declaration) => {
    const { title, displayName, source, body } = declaration;
    if (!bodies.has(body())) bodies.set(body(), bodies.size);
    // Go prints the spaces in a subtest's title as underscores.
    const printed = source.path.endsWith('.go')
      ? title.replaceAll(' ', '_')
      : title.replaceAll(/\\(["'`\\])/g, '$1').trim();
    const titles = displayName === undefined ? [printed] : [printed, displayName];
    return titles.map((text) => ({
      declaration,
      parts: text.split(PLACEHOLDER),
      body: bodies.get(body())!,
    }));
  });

  return (test) => {
    const name = withoutSuffix(test);
    const matches = candidates.flatMap(({ declaration, parts, body }) => {
      const match = matchTitle(
        name,
        parts,
        declaration.isIdentifier && !declaration.title.startsWith('Test'),
      );
      if (match === null) return [];
      const { path } = declaration.source;
      const isInFile = files?.[test] === path || name.includes(path);
      const scope = titlesOutward(declaration.parent).filter((title) => name.includes(title));
      return {
        ...match,
        body,
        rank: [match.end, Number(isInFile), [...parts, ...scope].join('').length],
      };
    });
    const compare = (a: number[], b: number[]): number =>
      a.map((value, at) => b[at]! - value).find((gap) => gap !== 0) ?? 0;
    const [best] = matches.toSorted((a, b) => compare(a.rank, b.rank));
    if (best === undefined) return null;

    // Namesakes that cannot be told apart must all keep their bodies.
    const tied = new Set(
      matches.flatMap(({ rank, body }) => (compare(rank, best.rank) === 0 ? body : [])),
    );
    const rest = name.slice(best.end).replace(/^(?: \([\w.]+\)|\(\)|\))$/, '');
    return JSON.stringify([[...tied].toSorted((a, b) => a - b), best.values, rest]);
  };
}

/**
 * Finds the last place where the name has the title's `parts`, and returns its end and the values
 * between the parts.
 */
function matchTitle(
  name: string,
  parts: readonly string[],
  isNoSubtest: boolean,
): { end: number; values: string[] } | null {
  const [first = '', ...others] = parts;
  const separator = first === '' ? name.lastIndexOf(' > ') : -1;
  const start =
    first === '' ? (separator < 0 ? 0 : separator + ' > '.length) : name.lastIndexOf(first);
  // A subtest follows a slash, and may have the name of an unrelated function.
  if (start < 0 || (start > 0 && !(isNoSubtest ? /[ .:#$+]/ : /[ .:/]/).test(name[start - 1]!))) {
    return null;
  }

  const values: string[] = [];
  let end = start + first.length;
  for (const [index, part] of others.entries()) {
    const at = part === '' && index === others.length - 1 ? name.length : name.indexOf(part, end);
    if (at < 0) return null;
    values.push(name.slice(end, at));
    end = at + part.length;
  }
  return end > start && !/\w/.test(name[end] ?? '') ? { end, values } : null;
}
