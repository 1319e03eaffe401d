/**
 * Edits and merges git trees in memory, for the simple cases that cover most tasks. Each function
 * returns exactly the tree that git would produce, or null if the case has to be left to git.
 * Consecutive tasks share almost all of their trees, so recent ones are cached.
 */
import { gitFailure, git, type GitIo, type GitOptions } from './git.ts';
import { type LooseObject, looseObject, writeObject } from './loose-object.ts';

export interface TreeEntry {
  /** In octal, as stored in a tree: `100644`, `40000`. */
  readonly mode: string;
  readonly sha: string;
}

/**
 * A tree's entries by name. Names are raw bytes decoded as Latin-1, which preserves non-UTF-8 names
 * and sorts as git does.
 */
type Tree = ReadonlyMap<string, TreeEntry>;
type Options = GitOptions & { readonly objects: string };

const FOLDER = '40000';
const EMPTY: Tree = new Map();
const ENTRIES_MAX = 50_000; // cache limit, about 10 MB
const treeCache = new Map<string, Tree>();
let cachedEntries = 0;

/**
 * Returns `tree` with the given files set, or removed where the value is null. Returns null if a
 * file would replace a folder or the reverse.
 */
export async function editTree(
  io: GitIo,
  options: Options,
  tree: string,
  edits: ReadonlyMap<string, TreeEntry | null>,
): Promise<string | null> {
  const writer = new TreeWriter(tree);
  // Applies edits, whose paths are relative to one folder, to that folder's tree, and recurses into
  // its subfolders.
  const edit = async (
    sha: string | undefined,
    folderEdits: readonly (readonly [string, TreeEntry | null])[],
  ): Promise<Tree | null> => {
    const entries = new Map(await readTreeEntries(io, options, sha));
    const editsBySubfolder = new Map<string, (readonly [string, TreeEntry | null])[]>();
    for (const [path, entry] of folderEdits) {
      const slash = path.indexOf('/');
      const name = slash < 0 ? path : path.slice(0, slash);
      if (slash >= 0) {
        editsBySubfolder.set(name, [
          ...(editsBySubfolder.get(name) ?? []),
          [path.slice(slash + 1), entry],
        ]);
      } else if (entries.get(name)?.mode === FOLDER) {
        return null;
      } else if (entry === null) {
        entries.delete(name);
      } else {
        entries.set(name, entry);
      }
    }
    for (const [name, subfolderEdits] of editsBySubfolder) {
      const folder = entries.get(name);
      const edited =
        folder === undefined || folder.mode === FOLDER
          ? await edit(folder?.sha, subfolderEdits)
          : null;
      if (edited === null) return null;
      writer.put(entries, name, edited);
    }
    return entries;
  };
  const root = await edit(
    tree,
    [...edits].map(([path, entry]) => [Buffer.from(path).toString('latin1'), entry]),
  );
  return root === null ? null : writer.finish(options.objects, root);
}

/**
 * Three-way merge of trees, for sides that changed different files. Returns null if both changed
 * the same file, or if one removed a folder that the other changed.
 */
export async function mergeDisjoint(
  io: GitIo,
  options: Options,
  base: string,
  ours: string,
  theirs: string,
): Promise<string | null> {
  const writer = new TreeWriter(base);
  // Merges one folder. The arguments are its tree ids in the base, ours and theirs, or undefined
  // where it does not exist.
  const merge = async (...shas: readonly (string | undefined)[]): Promise<Tree | null> => {
    const [baseEntries = EMPTY, ourEntries = EMPTY, theirEntries = EMPTY] = await Promise.all(
      shas.map((sha) => readTreeEntries(io, options, sha)),
    );
    const entries = new Map(ourEntries);
    for (const name of new Set([...baseEntries.keys(), ...theirEntries.keys()])) {
      const baseEntry = baseEntries.get(name);
      const ourEntry = ourEntries.get(name);
      const theirEntry = theirEntries.get(name);
      if (isSame(baseEntry, theirEntry)) continue;
      if (isSame(baseEntry, ourEntry)) {
        if (theirEntry === undefined) entries.delete(name);
        else entries.set(name, theirEntry);
        continue;
      }
      const areFolders =
        ourEntry?.mode === FOLDER &&
        theirEntry?.mode === FOLDER &&
        (baseEntry?.mode ?? FOLDER) === FOLDER;
      const merged = areFolders ? await merge(baseEntry?.sha, ourEntry.sha, theirEntry.sha) : null;
      if (merged === null) return null;
      writer.put(entries, name, merged);
    }
    return entries;
  };
  const root = await merge(base, ours, theirs);
  return root === null ? null : writer.finish(options.objects, root);
}

/** Maps the path of every non-folder entry in a tree to its object id, in git's order. */
export async function listTreeFiles(
  io: GitIo,
  options: GitOptions,
  tree: string,
): Promise<Map<string, string>> {
  return new Map(
    [...(await listTreeEntries(io, options, tree))].map(([path, { sha }]) => [path, sha]),
  );
}

/** Like `listTreeFiles`, but with the modes. */
export async function listTreeEntries(
  io: GitIo,
  options: GitOptions,
  tree: string,
): Promise<Map<string, TreeEntry>> {
  const files = new Map<string, TreeEntry>();
  // Adds a folder's files to `files`. Returns false if `trees` lacks the folder or one of its
  // subfolders.
  const visit = (sha: string, folder: string, trees: ReadonlyMap<string, Tree>): boolean => {
    const entries = trees.get(sha);
    if (entries === undefined) return false;
    for (const [name, entry] of entries) {
      if (entry.mode !== FOLDER) files.set(utf8(folder + name), entry);
      else if (!visit(entry.sha, `${folder}${name}/`, trees)) return false;
    }
    return true;
  };
  // Try the cache first, and otherwise load all subtrees with one git process.
  if (!visit(tree, '', treeCache)) visit(tree, '', await load(io, options, tree, true));
  return files;
}

/**
 * Buffers the tree objects of one result, so that nothing is written if the operation falls back to
 * git.
 */
class TreeWriter {
  /** Any object id of the repository. Its length selects SHA-1 or SHA-256. */
  readonly #sampleId: string;
  readonly #objects: LooseObject[] = [];

  constructor(sampleId: string) {
    this.#sampleId = sampleId;
  }

  /**
   * Sets the subfolder `name` of `parent`, or removes it if it is empty, because git stores no
   * empty folders.
   */
  put(parent: Map<string, TreeEntry>, name: string, folder: Tree): void {
    if (folder.size === 0) parent.delete(name);
    else parent.set(name, { mode: FOLDER, sha: this.#add(folder) });
  }

  /** Writes all buffered trees durably and returns the id of the root. */
  async finish(objects: string, root: Tree): Promise<string> {
    const sha = this.#add(root);
    await Promise.all(this.#objects.map((object) => writeObject(objects, object)));
    return sha;
  }

  /**
   * Encodes a tree in git's format, buffers it and returns its id. Git sorts a folder as if its
   * name ended in `/`.
   */
  #add(tree: Tree): string {
    const key = ([name, { mode }]: readonly [string, TreeEntry]): string =>
      mode === FOLDER ? `${name}/` : name;
    const sorted = [...tree].toSorted((a, b) => (key(a) < key(b) ? -1 : 1));
    const size = sorted.reduce(
      (sum, [name, { mode, sha }]) => sum + mode.length + name.length + 2 + sha.length / 2,
      0,
    );
    const content = Buffer.alloc(size);
    let at = 0;
    for (const [name, { mode, sha }] of sorted) {
      at += content.write(`${mode} ${name}\0`, at, 'latin1');
      at += content.write(sha, at, 'hex');
    }
    const object = looseObject('tree', content, this.#sampleId);
    this.#objects.push(object);
    cacheTree(object.sha, new Map(sorted));
    return object.sha;
  }
}

const isSame = (a: TreeEntry | undefined, b: TreeEntry | undefined): boolean =>
  a?.sha === b?.sha && a?.mode === b?.mode;
const utf8 = (name: string): string =>
  /[\x80-\xff]/.test(name) ? Buffer.from(name, 'latin1').toString('utf8') : name;

async function readTreeEntries(
  io: GitIo,
  options: GitOptions,
  sha: string | undefined,
): Promise<Tree> {
  return sha === undefined
    ? EMPTY
    : (treeCache.get(sha) ?? (await load(io, options, sha, false)).get(sha)!);
}

/** Reads a tree from git, with all its subtrees if `deep` is set. The result is keyed by id. */
async function load(
  io: GitIo,
  options: GitOptions,
  root: string,
  deep: boolean,
): Promise<ReadonlyMap<string, Tree>> {
  const args = ['ls-tree', '-z', '--full-tree', ...(deep ? ['-r', '-t'] : []), root];
  const done = await git(io, args, options);
  if (done.code !== 0 || done.outputLimit) throw gitFailure(args, options, done);
  const byPath = new Map([['', new Map<string, TreeEntry>()]]);
  const trees = new Map([[root, byPath.get('')!]]);
  for (
    let at = 0, end = done.bytes.indexOf(0);
    end >= 0;
    at = end + 1, end = done.bytes.indexOf(0, at)
  ) {
    // Each entry is `<mode> <type> <id>`, a tab (byte 9) and the path. Decode each field
    // separately, because a slice of one long string would keep the whole string in memory.
    const tab = done.bytes.indexOf(9, at);
    const mode = done.bytes.toString('latin1', at, at + 6).replace(/^0/, '');
    const entry = { mode, sha: done.bytes.toString('latin1', tab - root.length, tab) };
    const path = done.bytes.toString('latin1', tab + 1, end);
    const slash = path.lastIndexOf('/');
    byPath.get(path.slice(0, slash + 1))!.set(path.slice(slash + 1), entry);
    if (!deep || mode !== FOLDER) continue;
    const folder = new Map<string, TreeEntry>();
    byPath.set(`${path}/`, folder);
    trees.set(entry.sha, folder);
  }
  for (const [sha, tree] of trees) cacheTree(sha, tree);
  return trees;
}

function cacheTree(sha: string, tree: Tree): void {
  if (treeCache.has(sha)) return;
  if (cachedEntries + tree.size > ENTRIES_MAX) {
    treeCache.clear();
    cachedEntries = 0;
  }
  treeCache.set(sha, tree);
  cachedEntries += tree.size + 1;
}
