/**
 * Finds the outdated paragraphs among those that earlier releases imported. They have the name of their file but not its path, so
 * the paragraphs that were imported together count as an earlier version of a note only if it still has at least half of them.
 */
import type { ImportedNote } from './store.ts';

const PAUSE_MS_MAX = 10_000; // between two paragraphs of one import

interface Paragraph {
  readonly id: string;
  readonly changed: number;
  readonly sequence: number;
  readonly name: string;
  readonly line: number;
}

/** `current`: by id, the origin of each paragraph in this import. `doubtful` has the names of notes that may be other files. */
export function compareEarlierNotes(
  notes: readonly ImportedNote[],
  current: ReadonlyMap<string, string>,
): { readonly outdated: string[]; readonly doubtful: Set<string> } {
  const names = new Set(Array.from(current.values(), fileNameOf));
  const paragraphs = notes.flatMap(({ id, origin, changed }): Paragraph[] => {
    const [[, sequence], name] = [id.split('.'), fileNameOf(origin)];
    if (name === '' || !names.has(name)) return [];
    return [{ id, name, changed, sequence: Number.parseInt(sequence!, 36), line: Number(origin!.slice(name.length + 1)) }];
  });
  const [outdated, doubtful] = [[] as string[], new Set<string>()];
  for (const together of Map.groupBy(paragraphs, ({ name }) => name).values())
    for (const file of splitIntoFiles(together)) {
      const kept = file.filter(({ id, name }) => fileNameOf(current.get(id)) === name);
      for (const { id, name } of file.filter((one) => !current.has(one.id)))
        if (2 * kept.length >= file.length) outdated.push(id);
        else doubtful.add(name);
    }
  return { outdated, doubtful };
}

function fileNameOf(origin: string | null | undefined): string {
  return /^(.+):\d+$/s.exec(origin ?? '')?.[1] ?? '';
}

/** A file was stored from top to bottom, so another begins where the line does not grow. */
function splitIntoFiles(paragraphs: readonly Paragraph[]): Paragraph[][] {
  const files: Paragraph[][] = [];
  for (const one of paragraphs.toSorted((a, b) => a.changed - b.changed || a.sequence - b.sequence || a.line - b.line)) {
    const last = files.at(-1)?.at(-1);
    if (last !== undefined && one.line > last.line && one.changed - last.changed <= PAUSE_MS_MAX) files.at(-1)!.push(one);
    else files.push([one]);
  }
  return files;
}
