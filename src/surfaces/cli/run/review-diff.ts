/**
 * Prints a diff on a terminal, with the marks of its evidence in a margin. Piped output is JSON,
 * which has the plain patch.
 */
import { spellOut } from '../../../core/structures/invisible-text.ts';
import { readDiff } from '../../shared/diff/diff.ts';
import { type DiffMark, type LineMark, markLegend } from '../../shared/diff-marks.ts';
import { clean, type Style } from '../../shared/terminal.ts';
import { fileRole, isFolded } from '../../shared/folded-files.ts';

export function diffLines(diff: string, style: Style, marks: readonly DiffMark[] = []): string[] {
  const lines = diff.replace(/\n$/, '').split('\n');
  const painted = lines.map((line) =>
    style.paint(
      line.startsWith('+') ? 'strong' : line.startsWith('-') ? 'alarm' : 'dim',
      spellOut(line),
    ),
  );
  const marked = marks.length === 0 ? new Map<number, LineMark>() : marksByIndex(lines, marks);
  if (marked.size === 0) return painted;
  const legend = markLegend([...marked.values()]).map(({ symbol, meaning }) =>
    style.paint('conflict', `${symbol} ${meaning}`),
  );
  const body = painted.flatMap((line, index) => {
    const { symbol = ' ', notes = [] } = marked.get(index) ?? {};
    return [
      `${style.paint('conflict', symbol)} ${line}`,
      ...notes.map((note) => style.paint('conflict', `  ^ ${clean(note)}`)),
    ];
  });
  return [...body, '', ...legend];
}

/**
 * Puts the migrations of a patch first, and takes out the files that a review folds. `migrations`
 * and `folded` have a line for each.
 */
export function arrangeDiff(diff: string): {
  readonly rest: string;
  readonly migrations: string[];
  readonly folded: string[];
} {
  const files = diff.split(/(?<=\n)(?=diff --git )/).map((section) => {
    const path =
      (/^diff --git a\/(.+) b\/\1\n/.exec(section) ?? /^rename to (.+)$/m.exec(section))?.[1] ?? '';
    const hunks = section.slice(section.indexOf('\n@@ '));
    const added = hunks.split('\n+').length - 1;
    const removed = hunks.split('\n-').length - 1;
    return {
      section,
      path,
      role: fileRole(path),
      lines: added + removed,
      heading: `${path}  +${added} -${removed}`,
    };
  });

  const migrations = files.filter(({ role }) => role === 'migration');
  const folded = files.filter(({ path, lines }) => isFolded(path, lines, migrations.length > 0));
  const others = files.filter((file) => file.role !== 'migration' && !folded.includes(file));
  return {
    rest: [...migrations, ...others]
      .map(({ section }) => section.replace(/(?<=[^\n])$/, '\n'))
      .join(''),
    migrations: migrations.map(({ heading }) => `migration: ${heading}`),
    folded: folded.map(
      ({ heading, role }) => `${heading}  ${role}, folded; git show and --json have its lines`,
    ),
  };
}

/**
 * Finds the marked lines of a patch. Git lists a file's removed lines, and its added lines, in the
 * order of its rows.
 */
function marksByIndex(lines: readonly string[], marks: readonly DiffMark[]): Map<number, LineMark> {
  const files = readDiff(lines.join('\n'), marks);
  const marked = new Map<number, LineMark>();
  let pending: Record<string, Iterator<LineMark | undefined>> = {};
  let fileCount = 0;
  let isInHunk = false;
  for (const [index, line] of lines.entries()) {
    if (line.startsWith('diff --git ')) {
      const rows = files[fileCount++]!.hunks.flatMap((hunk) => hunk.rows).filter(
        ({ same }) => !same,
      );
      pending = {
        '+': rows.flatMap(({ after, mark }) => (after === null ? [] : [mark])).values(),
        '-': rows
          .flatMap(({ before, after, mark }) =>
            before === null ? [] : [after === null ? mark : undefined],
          )
          .values(),
      };
      isInHunk = false;
    } else if (line.startsWith('@@ ')) {
      isInHunk = true;
    } else if (isInHunk) {
      const mark = pending[line.charAt(0)]?.next().value as LineMark | undefined;
      if (mark !== undefined) marked.set(index, mark);
    }
  }
  return marked;
}
