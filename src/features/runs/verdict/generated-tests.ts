/**
 * Finds out whether a change touches code from which tests are generated, such as a list over which
 * a test file loops. Such a change can remove tests without editing a test file, which only the
 * base's results reveal.
 */
import type { ChangedFile, TreeEditor } from '../checks/io/index.ts';
import type { GitIo } from '../workspace/io/index.ts';
import { baseName, isCode, isDocument } from './core/screening/file-roles.ts';
import { grepTree } from '../checks/io/tree-search.ts';

/** A loop, a table of cases or a condition in a test file, with what follows it on the line. */
const GENERATOR = String.raw`(\bfor\b.*\b(of|in|range)\b|\bfor *\(|\.(each|for|runIf)\b|\b(parametrize|params|MethodSource|EnumSource)\b|^ {0,4}if\b).*|.*\.(forEach|map)\(`;
const TEST_FILES = [':(icase)*test*', ':(icase)*spec*'];
/**
 * A top-level statement starts on a line that is not indented, and does not only close a bracket.
 */
const STATEMENT_START = /\n(?=[^\s)\]}])/;
const FUNCTION_OR_CLASS =
  /^(?:\w+ +)*?(?:class|enum|function\*?|def|func|fn) +(?:\([^)]*\) *)?([\w$]+)/;
const WITHOUT_VALUES =
  /^(?:import|from|package|use|type|interface|export +(?:type|interface))\b|^[/#*@'"]/;
const KEYWORDS =
  /^(?:export|default|module|exports|const|let|var|pub|static|async|if|for|of|in|range|true|false|test|it)$/;

export async function mayGenerateTests(
  io: GitIo,
  base: { readonly repository: string; readonly tree: string },
  trees: TreeEditor,
  files: readonly ChangedFile[],
): Promise<boolean> {
  const existing = files.filter(({ path, before }) => before !== null && !isDocument(path));
  await trees.load(existing.flatMap(({ before, after }) => [before, after]));
  const names = existing.flatMap(({ path, before, after }) =>
    isCode(path)
      ? editedNames(path, trees.text(before) ?? '', trees.text(after) ?? '')
      : stem(path),
  );
  if (names.length === 0) return false;
  const lines = await grepTree(io, base, ['-o', '-E', '-e', GENERATOR], TEST_FILES);
  const used = new Set(lines?.flatMap((line) => line.match(/[\w$]+/g) ?? []));
  return lines === null || names.some((name) => used.has(name));
}

const stem = (path: string): string => baseName(path).split('.')[0]!;

/**
 * Returns the names under which a test could reach what the added, edited and removed top-level
 * statements define.
 */
function editedNames(path: string, before: string, after: string): string[] {
  const statements = (text: string): Set<string> =>
    new Set(text.split(STATEMENT_START).map((each) => each.trimEnd()));
  const old = statements(before);
  const now = statements(after);
  const edited = [
    ...[...old].filter((each) => !now.has(each)),
    ...[...now].filter((each) => !old.has(each)),
  ];

  return edited.flatMap((statement) => {
    const name = FUNCTION_OR_CLASS.exec(statement)?.[1];
    if (name !== undefined || WITHOUT_VALUES.test(statement)) return name ?? [];
    const subject = /^[^=(\n]*/.exec(statement)![0].match(/[A-Za-z_$][\w$]*/g) ?? [];
    const members = [
      ...statement.matchAll(/(?:^[ \t]{1,4}|[{,] *)([A-Za-z_$][\w$]*) *[:=](?![=>])/gm),
    ].map(([, member]) => member!);
    const isWholeModule = /^(?:export +default|module\.exports *=)/.test(statement);
    return [...subject, ...members, ...(isWholeModule ? [stem(path)] : [])].filter(
      (word) => !KEYWORDS.test(word),
    );
  });
}
