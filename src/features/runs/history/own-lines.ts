/**
 * Separates a task's edits of a file from those that others made between its rounds. A three-way
 * merge cannot, because it conflicts on neighbouring lines, as in a changelog. So each line is
 * followed through the edits.
 */

/**
 * One edit of the file. `patch` is a unified diff without context, and `result` is the text after
 * it.
 */
export interface FileEdit {
  readonly by: 'task' | 'others';
  readonly patch: string;
  readonly result: string;
}

interface Line {
  readonly text: string;
  readonly addedBy?: FileEdit['by'];
  removedBy?: FileEdit['by'];
}

/**
 * Returns two texts that differ in exactly the task's lines. Its line that others have replaced
 * since still counts as added.
 */
export function separateOwnLines(
  original: string,
  edits: readonly FileEdit[],
): { readonly before: string; readonly after: string } {
  const lines = edits.reduce(
    applyEdit,
    splitLines(original).map((text): Line => ({ text })),
  );
  return {
    before: joinLines(
      lines.filter(({ addedBy, removedBy }) => addedBy !== 'task' && removedBy !== 'others'),
    ),
    after: joinLines(
      lines.filter(
        ({ addedBy, removedBy }) =>
          removedBy === undefined || (addedBy === 'task' && removedBy === 'others'),
      ),
    ),
  };
}

/** Removed lines stay in the list, so that they keep their place among the others. */
function applyEdit(lines: readonly Line[], { by, patch, result }: FileEdit): Line[] {
  const present = lines.filter(({ removedBy }) => removedBy === undefined);
  const texts = splitLines(result);
  const insertedAfter = new Map<Line | undefined, Line[]>();
  for (const header of patch.matchAll(/(?<![^\n])@@ -(\d+)(?:,(\d+))? \+(\d+)(?:,(\d+))? @@/g)) {
    const [from = 0, removed = 0, to = 0, added = 0] = header
      .slice(1)
      .map((number) => Number(number ?? 1));
    // An empty range names the line before it.
    const end = removed === 0 ? from : from - 1 + removed;
    for (const line of present.slice(end - removed, end)) line.removedBy = by;
    insertedAfter.set(
      present[end - 1],
      texts.slice(to - 1, to - 1 + added).map((text) => ({ text, addedBy: by })),
    );
  }
  return [
    ...(insertedAfter.get(undefined) ?? []),
    ...lines.flatMap((line) => [line, ...(insertedAfter.get(line) ?? [])]),
  ];
}

function splitLines(text: string): string[] {
  return text.match(/[^\n]*\n|[^\n]+/g) ?? [];
}

function joinLines(lines: readonly Line[]): string {
  return lines
    .map(({ text }, at) => (at === lines.length - 1 || text.endsWith('\n') ? text : `${text}\n`))
    .join('');
}
