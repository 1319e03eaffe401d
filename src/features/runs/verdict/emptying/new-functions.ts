/**
 * "Empties" the functions that a change adds, so that verification can see whether the tests
 * notice. An emptied function returns an empty value immediately, and the code still compiles and
 * loads. Making it throw would prove less, because even a test without assertions would then fail.
 */
import type { Edit, SourceFunction } from './functions.ts';
import { goFunctions } from './go.ts';
import { javaFunctions } from './java.ts';
import { pythonFunctions } from './python.ts';
import { rustFunctions } from './rust.ts';

/**
 * The text of a file before and after the change. A text is '' if the file does not exist on that
 * side.
 */
export interface SourceChange {
  readonly path: string;
  readonly before: string;
  readonly after: string;
}

export interface Emptied {
  /** The names of all new functions. */
  readonly names: readonly string[];
  /** The new text of each file in which a function was emptied. */
  readonly files: ReadonlyMap<string, string>;
  /** The same files with the `lintSafe` form of each edit. */
  readonly lintSafeFiles: ReadonlyMap<string, string>;
  /**
   * True if the functions were made to panic instead, because none of them has a return type with a
   * known empty value.
   */
  readonly panics: boolean;
}

type Reader = (source: string, path: string) => SourceFunction[];

export async function emptyNewFunctions(changes: readonly SourceChange[]): Promise<Emptied> {
  const parsedFiles = [];
  for (const { path, before, after } of changes) {
    const reader = await functionFinder(path);
    if (reader !== null) {
      parsedFiles.push({ path, after, old: reader(before, path), now: reader(after, path) });
    }
  }

  // A function that was moved or renamed is not new code.
  const oldBodies = new Set(parsedFiles.flatMap(({ old }) => old.map(({ body }) => compact(body))));
  const added = parsedFiles.map(({ path, after, old, now }) => {
    const known = new Set(old.map(({ key }) => key));
    const functions = now.filter(({ key }) => !known.has(key));
    const targets = functions.filter(
      (each) => each.edits.length > 0 && !isTrivial(each) && !oldBodies.has(compact(each.body)),
    );
    return { path, after, functions, targets };
  });

  const all = added.flatMap(({ targets }) => targets);
  // A panic fails any test that calls the function, so it proves less than an empty value. It is
  // used only if no function can return an empty value. Otherwise functions without one are left
  // unchanged.
  const panics = all.length > 0 && all.every((each) => each.panics === true);
  const files = new Map<string, string>();
  const lintSafeFiles = new Map<string, string>();
  for (const { path, after, targets } of added) {
    const edits = targets.flatMap((each) => (each.panics === true && !panics ? [] : each.edits));
    if (edits.length === 0) continue;
    const lintSafeEdits = edits.map((edit) => ({ ...edit, text: edit.lintSafe ?? edit.text }));
    files.set(path, applyEdits(after, edits));
    lintSafeFiles.set(path, applyEdits(after, lintSafeEdits));
  }
  return {
    names: added.flatMap(({ functions }) => functions.map(({ name }) => name)),
    files,
    lintSafeFiles,
    panics,
  };
}

async function functionFinder(path: string): Promise<Reader | null> {
  if (/\.[cm]?[jt]sx?$/.test(path)) return (await import('./javascript.ts')).javascriptFunctions;
  const readers = [
    ['.py', pythonFunctions],
    ['.go', goFunctions],
    ['.rs', rustFunctions],
    ['.java', javaFunctions],
  ] as const;
  return readers.find(([extension]) => path.endsWith(extension))?.[1] ?? null;
}

const compact = (body: string): string => body.replaceAll(/\s+/g, ' ').trim();

const ONLY_THROWS = /^(?:throw|raise|panic!?|todo!|unimplemented!|unreachable!)(?![\w$])/;
/** Words that may appear in a constant expression, besides strings and numbers. */
const CONSTANT_WORDS = new Set(
  `return pass true false null nil undefined True False None NaN NotImplemented new Ok Err Some String Vec vec from into to_string
  to_owned Default default Promise resolve reject Error errors New fmt Errorf List Map Set Optional of empty string int any`.split(
    /\s+/,
  ),
);

/**
 * Whether a function only throws, or returns a constant or a parameter. Such a function is little
 * more than a stub. A test that fails when it is emptied does not show that real work was done.
 */
function isTrivial({ body, parameters }: SourceFunction): boolean {
  // Replace strings with `0`, and drop statements that only mark a variable as used.
  const statements = body
    .replaceAll(/"(?:[^"\\\n]|\\.)*"|'(?:[^'\\\n]|\\.)*'|`[^`$]*`/g, '0')
    .replaceAll(/^[ \t]*(?:(?:let )?_ =|void|del) [\w, ]+;?/gm, '')
    .trim();
  if (ONLY_THROWS.test(statements)) return true;

  // The identifiers in the body, without field labels and `CONSTANT_WORDS`.
  const words = (
    statements.replaceAll(/[\w$]+:(?!:)/g, '').match(/(?<![\w$])[\p{L}_$][\p{L}\w$]*/gu) ?? []
  ).filter((word) => !CONSTANT_WORDS.has(word));
  if (words.length === 0) return true;
  const isOnlyReturned =
    !/[-+*/%<>=!&|^~?[]|\d/.test(statements) && !statements.includes(`${words[0]}(`);
  return (
    words.length === 1 && isOnlyReturned && parameters.split(/[^\p{L}\w$]+/u).includes(words[0]!)
  );
}

function applyEdits(source: string, edits: readonly Edit[]): string {
  let result = '';
  let at = 0;
  for (const { start, end, text } of edits.toSorted((a, b) => a.start - b.start)) {
    result += source.slice(at, start) + text;
    at = end;
  }
  return result + source.slice(at);
}
