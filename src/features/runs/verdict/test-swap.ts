/**
 * Separates a change into its code and its tests, and builds trees that combine the code from one
 * side of the change (`before` or `after`) with the tests from the other side.
 */
import type { work } from '../contracts/index.ts';
import type { ChangedFile, FileVersion, TreeEditor } from '../checks/io/mixed-trees.ts';
import { type CheckUse, definesCheck } from './core/screening/check-scripts.ts';
import {
  baseName,
  isDocument,
  isLockFile,
  isManifest,
  isTestData,
  isTestFile,
} from './core/screening/file-roles.ts';
import { type Mixer, mixerForPath } from './core/screening/mixed-files.ts';

export interface Change {
  readonly trees: TreeEditor;
  readonly oldTree: string;
  readonly newTree: string;
  readonly files: readonly ChangedFile[];
  /** Verdicts whose test names reveal which source files and documents contain tests. */
  readonly verdicts: readonly work.CheckVerdict[];
}

export interface Swapped {
  readonly tree: string;
  /** The files whose tests were taken from the other side. */
  readonly tests: readonly ChangedFile[];
  /** The files whose check scripts or configuration were taken from the other side. */
  readonly settings: readonly ChangedFile[];
}

/**
 * Builds a tree with the code and dependencies of the side `codeSide`, and the tests, check scripts
 * and check configuration of the other side. `use` describes the scripts and tools of the checks.
 * `roleOverrides` replaces the path-based classification of the given files.
 */
export async function swapTests(
  change: Change,
  use: CheckUse,
  codeSide: 'before' | 'after',
  roleOverrides?: ReadonlyMap<string, 'code' | 'settings'>,
): Promise<Swapped> {
  const { trees, files } = change;
  const testSide = codeSide === 'after' ? 'before' : 'after';
  const named = filesNamedByTests(change.verdicts);
  const roles = files.map((file) => ({
    file,
    role: roleOverrides?.get(file.path) ?? classifyFile(file.path, use, named),
  }));
  // Only files whose role is a `Mixer` (an object) are combined by content, so load only their
  // text.
  await trees.load(
    roles.flatMap(({ file, role }) =>
      typeof role === 'object' ? [file.before, file.after, file.renamedFrom] : [],
    ),
  );

  const edits = new Map<string, FileVersion | null>();
  const swapped: Record<Mixer['holds'], ChangedFile[]> = { tests: [], settings: [] };
  for (const { file, role } of roles) {
    if (role === 'code') continue;
    const version = typeof role === 'string' ? file[testSide] : await mixVersions(file, role);
    if (version === file[codeSide]) continue;
    edits.set(file.path, version);
    swapped[typeof role === 'string' ? role : role.holds].push(file);
  }

  const [codeTree, testTree] =
    codeSide === 'after' ? [change.newTree, change.oldTree] : [change.oldTree, change.newTree];
  // If every changed file was swapped entirely, the result is simply the other side's tree.
  const isFullySwapped = files.every((file) => edits.get(file.path) === file[testSide]);
  return { ...swapped, tree: isFullySwapped ? testTree : await trees.edited(codeTree, edits) };

  async function mixVersions(file: ChangedFile, mixer: Mixer): Promise<FileVersion | null> {
    const own = file[codeSide];
    const counterpart = file[testSide] ?? file.renamedFrom;
    // If the file has no version on the other side, its inline tests are removed by mixing with ''.
    // A manifest keeps its scripts.
    const code = trees.text(own);
    const other =
      counterpart === undefined && mixer.holds === 'tests' ? '' : trees.text(counterpart);
    if (own === null || code === null || other === null) return own;
    const text = mixer.mix(code, other);
    if (text === code) return own;
    return text === other && counterpart !== undefined ? counterpart : trees.store(text, own.mode);
  }
}

/**
 * Returns a file's role, or a `Mixer` if the file may contain both code and tests or settings. A
 * mixer combines the code of one version with the tests or settings of another. `named` has the
 * file names that occur in test names.
 */
function classifyFile(
  path: string,
  use: CheckUse,
  named: ReadonlySet<string>,
): 'code' | Mixer['holds'] | Mixer {
  const containsTests = named.has(baseName(path));
  if ((isManifest(path) || isLockFile(path)) && !isTestData(path)) {
    return mixerForPath(path, false) ?? 'code';
  }
  if (isTestFile(path) || (containsTests && isDocument(path))) return 'tests';
  if (definesCheck(path, use)) return 'settings';
  return (
    mixerForPath(
      path,
      containsTests ||
        use.words?.has('doctest') === true ||
        use.words?.has('doctest-modules') === true,
    ) ?? 'code'
  );
}

/**
 * Returns the base names of the files that test names start with, as in `pkg/util.py::pkg.util.add`
 * or `src/../README.md - usage`.
 */
function filesNamedByTests(verdicts: readonly work.CheckVerdict[]): Set<string> {
  const names = verdicts.flatMap(({ tests }) => Object.keys(tests ?? {}));
  return new Set(names.map((name) => baseName(/^\S+?\.\w+(?=::| )/.exec(name)?.[0] ?? '')));
}
