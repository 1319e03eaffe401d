/**
 * Finds the lines that two changes inserted at one place and that no test runs. Nothing has judged
 * their combination.
 */
import type { work } from '../../contracts/index.ts';
import type { ActivityIo } from '../../../../runtime/embedded/index.ts';
import { type Checks, runChecks, TreeEditor } from '../../checks/io/index.ts';
import { changedLinesProbe } from '../../verdict/changed-code.ts';
import { isTestFile } from '../../verdict/core/screening/file-roles.ts';
import { combineCoverage } from '../../verdict/coverage/line-coverage.ts';
import { findEdits } from '../../verdict/strength/find-edits.ts';

/**
 * Returns the first such line of each combined source file, as `path:line`. A file that coverage
 * does not show has none.
 */
export async function findUnrunInsertions(
  checks: Checks,
  payload: work.CheckPayload,
  sides: work.CheckedSides,
  specs: readonly work.CheckSpec[],
  io: ActivityIo,
): Promise<string[]> {
  const lines = await readInsertedLines(
    await TreeEditor.open(io, checks.options.places, payload),
    sides,
    payload.tree,
  );
  if (lines.size === 0) return [];

  const probe = await changedLinesProbe(lines, payload, io);
  const { serial, unstable } = payload;
  const wants = ({ kind }: work.CheckSpec): boolean => kind === 'tests';
  const { results } = await runChecks(
    checks,
    payload,
    { checks: specs, wants, blames: () => false, serial, unstable, probe },
    io,
  );
  const { files } = combineCoverage(
    results.map(({ spec, verdict }) => ({ ...verdict, spec })),
    lines,
  );
  return [...files].flatMap(([path, { executable, ran }]) => {
    const unrun = [...lines.get(path)!].find((line) => executable.has(line) && !ran.has(line));
    return unrun === undefined ? [] : `${path}:${unrun}`;
  });
}

/** By file, the lines of each hunk of `tree` to which both sides have contributed. */
async function readInsertedLines(
  trees: TreeEditor,
  { base, change, combined }: work.CheckedSides,
  tree: string,
): Promise<Map<string, Set<number>>> {
  const isSource = ({ path }: { readonly path: string }): boolean =>
    combined.includes(path) && !isTestFile(path);
  const sinceBase = (await trees.changes(base, tree)).filter(isSource);
  const sinceChange = (await trees.changes(change, tree)).filter(isSource);
  await trees.load([...sinceBase, ...sinceChange].flatMap(({ before, after }) => [before, after]));

  const hunks = (files: typeof sinceBase, wanted: string): number[][] =>
    files
      .filter(({ path }) => path === wanted)
      .flatMap(({ path, before, after }) =>
        findEdits({ path, before: trees.text(before), after: trees.text(after) }),
      )
      .map(({ start, end }) =>
        Array.from({ length: end - start }, (_, offset) => start + offset + 1),
      );
  const inserted = new Map<string, Set<number>>();
  for (const { path } of sinceBase) {
    const ofOther = new Set(hunks(sinceChange, path).flat());
    const mixed = hunks(sinceBase, path).filter(
      (lines) =>
        lines.some((line) => ofOther.has(line)) && lines.some((line) => !ofOther.has(line)),
    );
    if (mixed.length > 0) inserted.set(path, new Set(mixed.flat()));
  }
  return inserted;
}
