/**
 * When a Markdown file is imported again, the memories made from paragraphs that it no longer has
 * are outdated. This file finds them among the paragraphs that releases up to 0.3.0 imported.
 *
 * Those releases recorded only the file's name and not its path, so two files with the same name
 * can be confused. Paragraphs that were imported together therefore count as an earlier version of
 * the current file only if that file still has at least half of them.
 */
import type { ImportedNote } from '../../../../features/memory/transfer/store.ts';

const PAUSE_MS_MAX = 10_000; // the longest gap between two paragraphs of one import

/**
 * An imported paragraph. `changed` is when it was stored, `sequence` its position in its log, and
 * `name` its file's name.
 */
interface Paragraph {
  readonly id: string;
  readonly changed: number;
  readonly sequence: number;
  readonly name: string;
  readonly line: number;
}

/**
 * Compares the previously imported paragraphs (`notes`) with this import. `current` maps the memory
 * id of each paragraph in this import to its origin (`file:line`). Returns the ids of the outdated
 * paragraphs. `doubtful` has the file names whose old paragraphs are left alone, because they may
 * come from another file.
 */
export function compareEarlierNotes(
  notes: readonly ImportedNote[],
  current: ReadonlyMap<string, string>,
): { readonly outdated: string[]; readonly doubtful: Set<string> } {
  const names = new Set(Array.from(current.values(), originFileName));
  const paragraphs = notes.flatMap(({ id, origin, changed }): Paragraph[] => {
    const [, sequence] = id.split('.');
    const name = originFileName(origin);
    if (name === '' || !names.has(name)) return [];
    return [
      {
        id,
        name,
        changed,
        sequence: Number.parseInt(sequence!, 36),
        line: Number(origin!.slice(name.length + 1)),
      },
    ];
  });
  const outdated: string[] = [];
  const doubtful = new Set<string>();
  for (const sameName of Map.groupBy(paragraphs, ({ name }) => name).values()) {
    for (const file of splitIntoFiles(sameName)) {
      const kept = file.filter(({ id, name }) => originFileName(current.get(id)) === name);
      for (const { id, name } of file.filter((one) => !current.has(one.id))) {
        if (2 * kept.length >= file.length) outdated.push(id);
        else doubtful.add(name);
      }
    }
  }
  return { outdated, doubtful };
}

function originFileName(origin: string | null | undefined): string {
  return /^(.+):\d+$/s.exec(origin ?? '')?.[1] ?? '';
}

/**
 * Splits paragraphs by imported file. A file was stored from top to bottom, so a new one begins
 * where the line number does not increase, or after a pause.
 */
function splitIntoFiles(paragraphs: readonly Paragraph[]): Paragraph[][] {
  const files: Paragraph[][] = [];
  for (const one of paragraphs.toSorted(
    (a, b) => a.changed - b.changed || a.sequence - b.sequence || a.line - b.line,
  )) {
    const last = files.at(-1)?.at(-1);
    if (last !== undefined && one.line > last.line && one.changed - last.changed <= PAUSE_MS_MAX) {
      files.at(-1)!.push(one);
    } else {
      files.push([one]);
    }
  }
  return files;
}
