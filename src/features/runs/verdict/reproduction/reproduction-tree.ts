/**
 * Adds the files of a reproduction to a git tree, or takes them out again, and keeps what others
 * wrote at the same paths.
 */
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { work } from '../../contracts/index.ts';
import type { ActivityIo } from '../../../../runtime/embedded/index.ts';
import { git, gitFailure, gitOk, type GitOptions } from '../../workspace/io/repository/git.ts';
import type { FileVersion, TreeEditor } from '../../checks/io/index.ts';
import { holdsTestCases, renameTestFile, replaceIdentifiers } from '../core/rename-test-file.ts';
import { parentDirectory } from '../core/screening/file-roles.ts';
import { readReproductionFiles, type ReproductionFile } from './reproduction-files.ts';

interface GitSite {
  readonly io: ActivityIo;
  readonly options: GitOptions;
}
type TreeSite = GitSite & { readonly trees: TreeEditor };

/** Up to this number, the exit code of `git merge-file` counts conflicts. */
const CONFLICTS_MAX = 127;

/**
 * `superseded` is the committed version that `tests` revises. `before` is the commit without the
 * fixing agent's edits.
 */
export async function addReproduction(
  site: TreeSite,
  tree: string,
  tests: work.Reproduction,
  superseded?: { readonly tests: work.KeptReproduction; readonly before: string },
): Promise<{ readonly tree: string; readonly renamed: readonly work.RenamedTests[] }> {
  const files = await readReproductionFiles(site.io.blobs, tests);
  const outdated =
    superseded === undefined ? [] : await readReproductionFiles(site.io.blobs, superseded.tests);
  const edits = new Map<string, FileVersion>();
  const renamed: work.RenamedTests[] = [];
  const writtenFor = tests.failsAt?.tree ?? null; // a reviewer's files are all new

  for (const file of files) {
    const old = outdated.find(({ path }) => path === file.path);
    const oldName = superseded?.tests.renamed?.find(({ from }) => from === file.path);
    const updated =
      old &&
      (await updateInPlace(
        site,
        tree,
        superseded!.before,
        underName(old, oldName),
        underName(file, oldName),
      ));
    const used = [...files.map(({ path }) => path), ...edits.keys()];
    const name =
      updated === undefined ? await freeName(site, file, writtenFor, tree, used) : oldName;
    const placed = underName(file, name);
    const content = updated ?? (await mergeInto(site, placed, writtenFor, tree));
    edits.set(placed.path, await store(site, content, file.mode));
    if (name !== undefined) renamed.push(name);
  }

  const rest =
    superseded === undefined ? tree : await removeReproduction(site, tree, superseded.tests);
  return { tree: await site.trees.edited(rest, edits), renamed };
}

/**
 * Returns `tree` without the committed tests. A file stays as it is if someone has edited them, or
 * the lines next to them.
 */
export async function removeReproduction(
  site: TreeSite,
  tree: string,
  kept: work.KeptReproduction,
): Promise<string> {
  const edits = new Map<string, FileVersion | null>();
  for (const file of await readReproductionFiles(site.io.blobs, kept)) {
    const name = kept.renamed?.find(({ from }) => from === file.path);
    const { path, content, mode } = underName(file, name);
    const current = await readBlob(site, tree, path);
    const rest = await mergeLines(
      site,
      [current, content, await readBlob(site, kept.writtenFor, path)],
      [],
    );
    // Other tests may have come to rely on a helper or a fixture.
    if (rest === null || (rest.length === 0 && !holdsTestCases(path, String(content)))) continue;
    edits.set(path, rest.length === 0 ? null : await store(site, rest, mode));
  }
  return site.trees.edited(tree, edits);
}

/**
 * Returns the file's content. If the file has also changed between the trees `base` and `current`,
 * usually because the fixing agent added tests to it, the lines of both sides are kept. The checks
 * then judge the result.
 */
export async function mergeInto(
  site: GitSite,
  file: ReproductionFile,
  base: string | null,
  current: string,
): Promise<Buffer> {
  const ancestor = await readBlob(site, base, file.path);
  const ours = await readBlob(site, current, file.path);
  // `--diff3` keeps git from treating lines that both sides added, such as a closing brace, as
  // shared.
  return (
    (await mergeLines(site, [ours, ancestor, file.content], ['--union', '--diff3'])) ?? file.content
  );
}

/** Empty if the tree has no such file. */
export async function readBlob(
  { io, options }: GitSite,
  tree: string | null,
  path: string,
): Promise<Buffer> {
  if (tree === null) return Buffer.alloc(0);
  return (await git(io, ['cat-file', 'blob', `${tree}:${path}`], options)).bytes;
}

export function underName(
  file: ReproductionFile,
  name: Omit<work.RenamedTests, 'from'> | undefined,
): ReproductionFile {
  if (name === undefined) return file;
  // Latin-1 keeps the bytes of any encoding.
  const text = replaceIdentifiers(file.path, file.content.toString('latin1'), name.names);
  return { ...file, path: name.path, content: Buffer.from(text, 'latin1') };
}

/** Whether each line of `content` is in one of `sources`, apart from its indentation. */
export function hasAllLines(content: Buffer, ...sources: readonly Buffer[]): boolean {
  const lines = (text: Buffer): string[] =>
    text
      .toString('latin1')
      .split('\n')
      .map((line) => line.trim());
  const known = new Set(sources.flatMap(lines));
  return lines(content).every((line) => known.has(line));
}

/**
 * Returns another name for a file that is new since `base`, if `tree` has a different file of its
 * name.
 */
async function freeName(
  site: GitSite,
  { path, content }: ReproductionFile,
  base: string | null,
  tree: string,
  used: readonly string[],
): Promise<work.RenamedTests | undefined> {
  const other = await readBlob(site, tree, path);
  if (
    other.length === 0 ||
    other.equals(content) ||
    (await readBlob(site, base, path)).length > 0
  ) {
    return undefined;
  }
  const listing = await gitOk(
    site.io,
    ['ls-tree', '-z', '--name-only', `${tree}:${parentDirectory(path)}`],
    site.options,
  );
  const taken = new Set([
    ...used,
    ...listing.split('\0').map((name) => join(parentDirectory(path), name)),
  ]);
  const file = renameTestFile({ path, text: String(content) }, String(other), (name) =>
    taken.has(name),
  );
  return file === null ? undefined : { from: path, path: file.path, names: file.names };
}

/**
 * Applies the revision to the committed file, or returns undefined if `tree` no longer has that.
 * The fixing agent's edits of that file stay if they leave the revised tests whole. Otherwise the
 * file continues from its version in `before`.
 */
async function updateInPlace(
  site: GitSite,
  tree: string,
  before: string,
  old: ReproductionFile,
  revised: ReproductionFile,
): Promise<Buffer | undefined> {
  const current = await readBlob(site, tree, old.path);
  if (current.length === 0) return undefined;
  const update = async (ours: Buffer): Promise<Buffer> =>
    (await mergeLines(site, [ours, old.content, revised.content], ['--theirs'])) ?? revised.content;
  const withEdits = await update(current);
  return hasAllLines(revised.content, withEdits)
    ? withEdits
    : update(await readBlob(site, before, old.path));
}

/**
 * Merges `[ours, ancestor, theirs]`. Returns null for a conflict, which any two edits of a binary
 * file are.
 */
async function mergeLines(
  site: GitSite,
  versions: readonly [Buffer, Buffer, Buffer],
  flags: readonly string[],
): Promise<Buffer | null> {
  const [ours, ancestor, theirs] = versions;
  if (ours.equals(ancestor)) return theirs;
  if (versions.some((content) => content.includes(0))) return null;
  return withFiles(site, versions, async (paths) => {
    const args = ['merge-file', '--stdout', ...flags, ...paths];
    const merged = await git(site.io, args, site.options);
    if (merged.code > CONFLICTS_MAX) throw gitFailure(args, site.options, merged);
    return merged.code === 0 ? merged.bytes : null;
  });
}

async function store(site: GitSite, content: Buffer, mode: string): Promise<FileVersion> {
  const hash = (paths: readonly string[]): Promise<string> =>
    gitOk(site.io, ['hash-object', '-w', '--no-filters', ...paths], site.options);
  return { mode, sha: await withFiles(site, [content], hash) };
}

async function withFiles<T>(
  { options }: GitSite,
  contents: readonly Buffer[],
  use: (paths: string[]) => Promise<T>,
): Promise<T> {
  const directory = await mkdtemp(join(options.cwd, 'reproduction-'));
  try {
    const paths = contents.map((_, at) => join(directory, String(at)));
    for (const [at, content] of contents.entries()) await writeFile(paths[at]!, content);
    return await use(paths);
  } finally {
    await rm(directory, { recursive: true, force: true });
  }
}
