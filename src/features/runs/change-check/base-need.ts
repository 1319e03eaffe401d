/**
 * Decides whether a change can only be judged against the results of its base, even if all its own
 * checks pass.
 */
import type { work } from '../contracts/index.ts';
import type { ActivityIo, Places } from '../../../runtime/embedded/index.ts';
import type { Prepared } from '../types.ts';
import { type ChangedFile, TreeEditor } from '../checks/io/index.ts';
import { addedLines } from '../verdict/added-code.ts';
import { baseName, isCode, isDocument, isTestFile } from '../verdict/core/screening/file-roles.ts';
import { withRustTests } from '../verdict/core/screening/rust-tests.ts';
import { mayGenerateTests } from '../verdict/generated-tests.ts';

interface Site {
  readonly io: ActivityIo;
  readonly places: Places;
  readonly run: string;
  readonly spec: Prepared['spec'];
}

export async function isBaseNeeded(
  { io, places, run, spec }: Site,
  taken: work.TakeResult,
): Promise<boolean> {
  // A test that failed at the base may be what earns the required label.
  if (spec.evidence?.require !== undefined) return true;
  const { repository, baseTree } = spec;
  const trees = await TreeEditor.open(io, places, { run, repository });
  const files = await trees.changes(baseTree, taken.tree);
  if (taken.altersChecks === true && !(await editsOnlyRustCode(trees, files))) return true;
  return (
    (await mayDropTests(trees, files)) ||
    mayGenerateTests(io, { repository, tree: baseTree }, trees, files)
  );
}

/**
 * Whether code gains an exit, which can end one of several test programs, or a document loses an
 * example that may be a doctest.
 */
async function mayDropTests(trees: TreeEditor, files: readonly ChangedFile[]): Promise<boolean> {
  await trees.load(
    files.flatMap(({ path, before, after }) =>
      isCode(path) || isDocument(path) ? [before, after] : [],
    ),
  );
  return files.some(({ path, ...versions }) => {
    const before = trees.text(versions.before) ?? '';
    const after = trees.text(versions.after) ?? '';
    if (!isDocument(path)) return /exit\s*\(/i.test(addedLines({ path, before, after }));
    return /^\s*(?:```|>>> )/m.test(addedLines({ path, before: after, after: before }));
  });
}

/** Screening takes any Rust file for a possible test, because tests lie inside the sources. */
async function editsOnlyRustCode(
  trees: TreeEditor,
  files: readonly ChangedFile[],
): Promise<boolean> {
  const sources = files.filter(({ path }) => !isDocument(path));
  if (
    files.some(({ path }) => isTestFile(path)) ||
    sources.some(({ path }) => !path.endsWith('.rs') || baseName(path) === 'build.rs')
  ) {
    return false;
  }
  await trees.load(sources.flatMap(({ before, after }) => [before, after]));
  return (
    sources.length > 0 &&
    sources.every(({ path, ...versions }) => {
      const before = trees.text(versions.before);
      const after = trees.text(versions.after);
      if (before === null || after === null || withRustTests(after, before) !== after) return false;
      // Without its `mod` line, or behind a new `cfg`, a module's tests are not compiled.
      const edited =
        `${addedLines({ path, before, after })}\n${addedLines({ path, before: after, after: before })}`.split(
          '\n',
        );
      return !edited.some((line) => /\bmod\b|\bcfg\b|\bmacro_rules\b/.test(line));
    })
  );
}
