/** Reads a change, and finds the hunks of its product files. */
import { setImmediate } from 'node:timers/promises';
import type { work } from '../../contracts/index.ts';
import { readCheckUse } from '../../checks/check-use.ts';
import type { TreeEditor } from '../../checks/io/index.ts';
import { type GitIo, readTree } from '../../workspace/io/index.ts';
import { definesCheck } from '../core/screening/check-scripts.ts';
import {
  isCiFile,
  isDocument,
  isLockFile,
  isManifest,
  isMedia,
  isRepositoryConfig,
  isTestFile,
} from '../core/screening/file-roles.ts';
import { isHandWritten } from '../core/screening/hand-written.ts';
import { type ChangedSource, findHunks } from '../core/strength/hunks.ts';
import { findEdits } from './find-edits.ts';

export interface ChangedSources {
  /** The product files that have hunks. */
  readonly files: readonly ChangedSource[];
  /** The test files that the change adds or edits. */
  readonly tests: readonly string[];
  /** A clause for each change to a product file that cannot be reverted. */
  readonly notReverted: readonly string[];
  /** True if the change is so large that some of its product files were not read. */
  readonly isPartial: boolean;
}

/**
 * No further file is read once a change exceeds one of these, which is far more than any time
 * budget can try.
 */
const READ_MAX = { files: 500, chars: 8 * 1024 * 1024, editedLines: 20_000, hunks: 2000 };
const HEAD_CHARS = 8192;
/** Type declarations, and hidden files such as `.gitignore`, which configure tools. */
const NOT_RUN = /\.(?:d\.[cm]?ts|pyi)$|(?:^|\/)\.[^/]*$/;
/** Any other `.txt` file may be a prompt, a template or data. */
const TEXT_DOCUMENT =
  /(?:^|\/)(?:docs?|documentation|licen[sc]es|news|changelog\.d)\/|(?:^|\/)(?:readme|licen[sc]e|change(?:log|s)|history|news|notes|notice|authors|contribut(?:ing|ors)|copying|install|todo)(?:[-_.][^/]*)?\.txt$/i;
const COVERAGE_REPORT =
  /(?:^|\/)coverage\/(?:lcov-report\/|tmp\/|.*\.(?:html|info|xml|out)$|coverage[^/]*\.json$)/;
const OTHER_ROLES = [isTestFile, isMedia, isLockFile, isManifest, isCiFile, isRepositoryConfig];

/**
 * Reads the change from `parent` to the payload's tree. The scripts of the checks in `specs` are no
 * product files.
 */
export async function readChangedSources(
  trees: TreeEditor,
  payload: work.CheckPayload,
  parent: string,
  specs: readonly work.CheckSpec[],
  io: GitIo,
): Promise<ChangedSources> {
  const changed = await trees.changes(await trees.readTreeId(parent), payload.tree);
  const tests = changed.flatMap(({ path, after }) =>
    after !== null && isTestFile(path) ? [path] : [],
  );
  const candidates = changed.filter(({ path }) => isProduct(path));
  const mayHaveScripts = candidates.length > 0 && payload.single?.altersChecks !== false;
  const use = mayHaveScripts
    ? await readCheckUse(await readTree(io, payload.repository, payload.tree), specs)
    : null;
  // A renamed file is compared with its original, whose removal is then no hunk.
  const renamed = new Set(candidates.map(({ renamedFrom }) => renamedFrom?.sha));
  const products = candidates
    .filter(({ path }) => use === null || !definesCheck(path, use))
    .filter(({ before, after }) => after !== null || !renamed.has(before!.sha));
  await trees.load(
    products
      .slice(0, READ_MAX.files)
      .flatMap(({ before, after, renamedFrom }) => [renamedFrom ?? before, after]),
  );

  const files: ChangedSource[] = [];
  const notReverted: string[] = [];
  const read = { chars: 0, editedLines: 0, hunks: 0 };
  for (const [at, { path, before, after, renamedFrom }] of products.entries()) {
    const isOverLimit =
      at >= READ_MAX.files ||
      read.chars > READ_MAX.chars ||
      read.editedLines > READ_MAX.editedLines ||
      read.hunks > READ_MAX.hunks;
    if (isOverLimit) return { files, tests, notReverted, isPartial: true };

    await setImmediate();
    const old = renamedFrom ?? before;
    const file = { path, before: trees.text(old), after: trees.text(after) };
    if (!isMaintained(path, (file.after ?? file.before ?? '').slice(0, HEAD_CHARS))) continue;
    const [kind] = [old, after].flatMap((version) =>
      version === null ? [] : (nonTextKind(version.mode, trees.text(version)) ?? []),
    );
    if (kind !== undefined) {
      notReverted.push(`${path} is ${kind}`);
      continue;
    }
    if (renamedFrom !== undefined) {
      notReverted.push(`the rename to ${path} cannot be reverted`);
    } else if (old !== null && after !== null && old.mode !== after.mode) {
      notReverted.push(`the mode of ${path} cannot be reverted`);
    }

    const edits = findEdits(file);
    const source = findHunks(file, edits);
    if (source.hunks.length > 0) files.push(source);
    read.chars += (file.before?.length ?? 0) + (file.after?.length ?? 0);
    read.editedLines += edits.reduce(
      (sum, edit) => sum + edit.oldEnd - edit.oldStart + edit.end - edit.start,
      0,
    );
    read.hunks += source.hunks.length;
  }
  return { files, tests, notReverted, isPartial: false };
}

function isProduct(path: string): boolean {
  const isProse = /\.txt$/i.test(path) ? TEXT_DOCUMENT.test(path) : isDocument(path);
  return (
    !isProse &&
    !NOT_RUN.test(path) &&
    !OTHER_ROLES.some((hasRole) => hasRole(path)) &&
    isMaintained(path, '')
  );
}

/**
 * Like `isHandWritten`, except that a directory named `coverage` may hold source as well as
 * reports.
 */
function isMaintained(path: string, head: string): boolean {
  return (
    !COVERAGE_REPORT.test(path) && isHandWritten(path.replaceAll(/(?<=^|\/)coverage\//g, ''), head)
  );
}

/** Says what a file with this git mode is, if it has no lines to revert. */
function nonTextKind(mode: string, text: string | null): string | null {
  if (mode === '120000') return 'a symbolic link';
  if (mode === '160000') return 'a submodule';
  if (text === null) return 'too large';
  return text.includes('\0') ? 'binary' : null;
}
