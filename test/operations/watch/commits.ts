/**
 * A git remote in memory. A commit has files, which are merged one by one, so two changes of one
 * file conflict.
 */

export class Commits {
  all = [];
  branches = new Map();
  #byId = new Map();

  /** `author` is `skein` or a person's name. */
  create(author, parents, files) {
    const index = this.all.length;
    const ancestors = parents.reduce(
      (bits, parent) => bits | parent.ancestors,
      1n << BigInt(index),
    );
    const commit = { id: `${index}a`.padEnd(40, 'f'), index, author, parents, ancestors, files };
    this.all.push(commit);
    this.#byId.set(commit.id, commit);
    return commit;
  }

  change(author, parent, path) {
    return this.create(author, [parent], { ...parent.files, [path]: this.all.length });
  }

  /** Merges `other` into `head`, and resolves each conflict with new content. */
  merge(author, head, other) {
    if (contains(head, other)) return head;
    const { files, conflicts } = this.mergeFiles(head, other);
    for (const path of conflicts) files[path] = this.all.length;
    return this.create(author, [head, other], files);
  }

  mergeFiles(one, other) {
    const [ours, theirs, base] = [one.files, other.files, this.mergeBase(one, other).files];
    const paths = Object.keys({ ...ours, ...theirs });
    const merged = paths.map((path) => [
      path,
      ours[path] === base[path] ? theirs[path] : ours[path],
    ]);
    return {
      files: Object.fromEntries(merged.filter(([, content]) => content !== undefined)),
      conflicts: paths.filter((path) => new Set([ours[path], theirs[path], base[path]]).size === 3),
    };
  }

  hasConflict(one, other) {
    return this.mergeFiles(one, other).conflicts.length > 0;
  }

  mergeBase(one, other) {
    return this.all[(one.ancestors & other.ancestors).toString(2).length - 1];
  }

  /** The commits, other than merges, that `head` has and `base` lacks. */
  between(head, base) {
    return this.all.filter(
      (commit) => commit.parents.length === 1 && contains(head, commit) && !contains(base, commit),
    );
  }

  /** All commits that `head` has and `base` lacks, parents first. */
  log(head, base) {
    return this.all.filter((commit) => contains(head, commit) && !contains(base, commit));
  }

  hasMerges(head, base) {
    return this.log(head, base).some(({ parents }) => parents.length > 1);
  }

  get(id) {
    return this.#byId.get(id);
  }

  /** What a pull request from `head` to `base` shows. */
  diff(head, base) {
    const before = this.mergeBase(head, base).files;
    const paths = Object.keys({ ...before, ...head.files }).filter(
      (path) => before[path] !== head.files[path],
    );
    return paths.map((path) => `${path} ${head.files[path]}`);
  }

  /** The methods of `Remote` that `readBranchFacts`, `withBase` and `rebaseOwnCommits` use. */
  remote() {
    const get = (id) => this.#byId.get(id);
    return {
      pushed: async (branch) => this.branches.get(branch)?.id ?? null,
      mergeBase: async (one, other) => this.mergeBase(get(one), get(other)).id,
      contains: async (head, commit) => contains(get(head), get(commit)),
      countCommits: async (head, other) => this.between(get(head), get(other)).length,
      fetchCommit: async () => {},
      hasMerges: async (head, other) => this.hasMerges(get(head), get(other)),
      log: async (head, [base]) =>
        this.log(get(head), get(base)).map(({ id, parents, author }) => ({
          id,
          parents: parents.map((parent) => parent.id),
          task: author === 'skein' ? 'task' : '',
        })),
      copyCommit: async (id, { tree, parent }) =>
        this.create(get(id).author, [get(parent)], JSON.parse(tree)).id,
      tree: async (commit) => treeOf(get(commit).files),
      mergedTree: async (one, other) => {
        const { files, conflicts } = this.mergeFiles(get(one), get(other));
        return conflicts.length > 0 ? null : treeOf(files);
      },
    };
  }
}

export function contains(head, commit) {
  return (head.ancestors & commit.ancestors) === commit.ancestors;
}

function treeOf(files) {
  return JSON.stringify(files, Object.keys(files).toSorted());
}
