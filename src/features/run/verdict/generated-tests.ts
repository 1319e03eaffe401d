/**
 * Finds out whether a change touches code from which tests are generated, such as a list over which a test file loops. Such a
 * change can remove tests without editing a test file, which only the base's results reveal.
 */
import type { ChangedFile, TreeEditor } from '../checks/io/index.ts';
import type { GitIo } from '../workspace/io/index.ts';
import { baseName, isCode, isDocument } from './core/screening/file-roles.ts';
import { grepTree } from './tree-search.ts';

/** A loop, a table of cases or a condition in a test file, with what follows it on the line. */
const GENERATOR = String.raw`(\bfor\b.*\b(of|in|range)\b|\bfor *\(|\.(each|for|runIf)\b|\b(parametrize|params|MethodSource|EnumSource)\b|^ {0,4}if\b).*|.*\.(forEach|map)\(`;
const TEST_FILES = [':(icase)*test*', ':(icase)*spec*'];
/** A top-level variable, constant, enum or function in the common languages. */
const DECLARATION =
  /^(?:export +)?(?:default +|pub +|public +|async +)*(?:const|let|var|enum|class|function|def|func|static) +([\w$]+)|^(?:(?:module\.)?exports\.)?([\w$]+) *(?::[^=\n]+)?=(?!=)/gm;

export async function mayGenerateTests(
  io: GitIo,
  base: { readonly repository: string; readonly tree: string },
  trees: TreeEditor,
  files: readonly ChangedFile[],
): Promise<boolean> {
  const existing = files.filter(({ path, before }) => before !== null && !isDocument(path));
  await trees.load(existing.flatMap(({ before, after }) => [before, after]));
  const names = existing.flatMap(({ path, before, after }) =>
    isCode(path) ? editedDeclarations(trees.text(before) ?? '', trees.text(after) ?? '') : baseName(path).split('.')[0]!,
  );
  if (names.length === 0) return false;
  const lines = await grepTree(io, base, ['-o', '-E', '-e', GENERATOR], TEST_FILES);
  const used = new Set(lines?.flatMap((line) => line.match(/[\w$]+/g) ?? []));
  return lines === null || names.some((name) => used.has(name));
}

/** Returns the names of the top-level declarations whose text, up to the next one, is no longer in the file. */
function editedDeclarations(before: string, after: string): string[] {
  const starts = [...before.matchAll(DECLARATION)];
  return starts.flatMap((match, at) => {
    const text = before.slice(match.index, starts[at + 1]?.index).trimEnd();
    return after.includes(text) ? [] : (match[1] ?? match[2]!);
  });
}
