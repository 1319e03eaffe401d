/**
 * Puts a run's ready commits on another branch, for `skein land` and `skein pr`. It tries each
 * known version of a change with `applyChange`, and otherwise says what the task's agent has to
 * resolve.
 */
import type { work } from '../../contracts/index.ts';
import { READY } from '../../contracts/stored-names.ts';
import { accountedHunks, describeAccounted } from '../../contracts/accounted-hunks.ts';
import { readCommit, writeTemporaryCommit } from '../../workspace/io/repository/commits.ts';
import { git } from '../../workspace/io/repository/git.ts';
import type { ObjectOptions } from '../../workspace/io/repository/merge-commits.ts';
import { listBlobIds } from '../../workspace/io/repository/read-tree.ts';
import type { Blocked, Rebase } from '../../workspace/io/repository/transplant.ts';
import { findTreeEntry } from '../../workspace/io/repository/resolve-conflicts.ts';
import { editTree, listTreeFiles, type TreeEntry } from '../../workspace/io/repository/trees.ts';
import type { RunView } from '../../types.ts';
import { isProse } from '../core/combinations.ts';
import {
  combinedField,
  FAILS_ON_TIP,
  REJECTED_COMBINATION,
  UNVERIFIED_COMBINATION,
} from '../core/conflicts.ts';
import type { LandSite } from '../land-site.ts';
import { composeRegenerated, recheck } from '../recheck.ts';
import { amendingPicks } from '../core/merges.ts';
import { markConflicts } from './marked-workspace.ts';
import { FileLines } from './file-lines.ts';
import { applyChange } from './apply-change.ts';
import { areVerified, findChangingTasks, findLeftOutLines } from './other-changes.ts';

/**
 * Which results are checked one by one. The caller checks the final tree, which suffices for prose.
 * If that check fails, `all` finds the combination that is to blame. With `every`, clean merges are
 * checked too, also by the checks that it lists.
 */
export type PlacementChecks =
  | 'none'
  | 'code'
  | 'all'
  | { readonly every: readonly work.CheckSpec[] };

type Request = Parameters<Rebase>[0];
type Applied =
  | { readonly ok: true; readonly tree: string; readonly combined: readonly string[] }
  | Blocked;

/** The difference between two commits. */
interface Change {
  readonly base: string;
  readonly change: string;
}

interface Version extends Change {
  /** What the run added to the agent's change, such as its reproduction. */
  readonly rest?: Change;
  /** Set if the run never checked this version. */
  readonly isUnchecked?: true;
  readonly notes?: readonly string[];
}

export class Placement {
  /** The files in which the insertions of both sides were kept. */
  readonly combined: Set<string> = new Set();
  /** Whether a result depends on checks that a plain merge would not need. */
  isTentative = false;
  readonly #notes: string[] = [];
  readonly #site: LandSite;
  readonly #objects: ObjectOptions;
  readonly #view: RunView;
  readonly #checks: PlacementChecks;
  readonly #rules: { readonly attributes: string; readonly combines: work.Combines };

  constructor(
    site: LandSite,
    objects: ObjectOptions,
    view: RunView,
    checks: PlacementChecks,
    combines: work.Combines = 'all',
  ) {
    this.#site = site;
    this.#objects = objects;
    this.#view = view;
    this.#checks = checks;
    this.#rules = { attributes: view.run.spec.base, combines };
  }

  /** What was done beyond git's merge. */
  get notes(): string[] {
    if (this.combined.size === 0) return [...this.#notes];
    return [...this.#notes, `kept the lines of both sides in ${[...this.combined].join(', ')}`];
  }

  readonly rebase: Rebase = async (request) => {
    const amended = amendingPicks(this.#view.tasks).get(request.change);
    if (amended !== undefined) return this.rebase({ ...request, ...amended });

    const { tree, parents } = await readCommit(this.#site.io, request.change, this.#objects);
    const change =
      parents.join() === request.base ? request.change : await this.#commit(tree, request.base);

    let blocked: Blocked | undefined;
    for (const version of await this.#versions({ ...request, change })) {
      const placed = await this.#place(version, request);
      if (placed.ok) {
        for (const path of placed.combined) this.combined.add(path);
        this.#notes.push(...(version.notes ?? []));
        this.isTentative ||= placed.combined.length > 0 || version.isUnchecked === true;
        return placed;
      }
      if (placed.failure !== undefined) return placed;
      if (version.change === change) blocked = placed;
    }
    return { ...blocked!, pick: { change, onto: request.onto } };
  };

  /** The commit itself is always among them. */
  async #versions({ base, change, onto, leftOut }: Request): Promise<Version[]> {
    const exact: Version[] = [];
    const earlier: Version[] = [];
    for (const { merge, commit, follows, spec, attempts } of this.#view.tasks.toReversed()) {
      if (merge?.pick !== change || commit === null) continue;
      const accounted = accountedHunks(attempts).map(describeAccounted);
      const notes = [`${follows}: its agent resolved a conflict, as ${spec.id}`, ...accounted];
      const version = { base: merge.commit, change: commit, notes };
      const isExact = (await this.#tree(merge.commit)) === (await this.#tree(onto));
      if (isExact) exact.push(version);
      else earlier.push(version);
    }

    const task = this.#view.tasks.find(
      ({ commit, merge }) => commit === change && merge === undefined,
    );
    if (task === undefined || leftOut.length === 0) return [...exact, { base, change }, ...earlier];

    const { written, unresolved } = await this.#agentVersions(task, {
      base,
      change,
      onto,
      leftOut,
    });
    const versions = [...exact, written, { base, change }, ...earlier, unresolved];
    return versions.filter((version) => version !== undefined);
  }

  /**
   * A commit lacks the lines that its task wrote but an earlier task had added too, such as an
   * import. If that task is left out, the change is needed as it was `written`, or as it was while
   * its conflict with that task was still `unresolved`.
   */
  async #agentVersions(
    task: work.TaskRecord,
    request: Request,
  ): Promise<{ written?: Version; unresolved?: Version }> {
    const { io } = this.#site;
    const at = task.attempts.findIndex(({ outcome }) => outcome === READY);
    const ready = task.attempts[at];
    if (ready === undefined) return {};
    const written = await this.#storedChange(ready);
    if (written === undefined) return {};

    const composed = await applyChange(io, this.#objects, {
      ...written,
      onto: request.base,
      ...this.#rules,
    });
    if (composed.conflicts.length > 0) return {};
    let rest: Change | undefined;
    if (composed.tree !== (await this.#tree(request.change))) {
      rest = { base: await this.#commit(composed.tree, request.base), change: request.change };
    }

    const before = await listBlobIds(io, this.#objects, written.base);
    const parent = await listBlobIds(io, this.#objects, request.base);
    const target = await listBlobIds(io, this.#objects, request.onto);
    const after = await listBlobIds(io, this.#objects, written.change);
    const meetsLeftOut = [...after].some(
      ([path, blob]) =>
        blob !== before.get(path) &&
        parent.get(path) !== before.get(path) &&
        parent.get(path) !== target.get(path),
    );
    const versions = meetsLeftOut ? { written: { ...written, rest } } : {};

    const first = task.attempts[at - 1];
    const other = first?.conflict?.with.find((id) => request.leftOut.includes(id));
    if (first === undefined || other === undefined) return versions;
    if (!isAsAcceptable(task, first, ready)) return versions;
    const stored = await this.#storedChange(first);
    if (stored === undefined || !(await this.#editsOnlyConflicts(stored, written))) return versions;

    const note = `${task.spec.id}: taken as it was before its conflict with ${other}, which is left out`;
    return { ...versions, unresolved: { ...stored, rest, isUnchecked: true, notes: [note] } };
  }

  async #editsOnlyConflicts({ change }: Change, resolution: Change): Promise<boolean> {
    const { io } = this.#site;
    const { tree, conflicts } = await markConflicts(
      io,
      this.#objects,
      { ...this.#rules, rejected: change },
      change,
      resolution.base,
    );
    const given = await listTreeFiles(io, this.#objects, tree);
    const resolved = await listBlobIds(io, this.#objects, resolution.change);
    return [...given.keys(), ...resolved.keys()].every(
      (path) => given.get(path) === resolved.get(path) || conflicts.includes(path),
    );
  }

  /**
   * Tasks that land out of order insert their lines in another order. A file that has become
   * complete gets that of the run.
   */
  async #inRunOrder(tree: string, onto: string, combined: readonly string[]): Promise<string> {
    if (combined.length === 0) return tree;
    const { io } = this.#site;
    const { tip, spec } = this.#view.run;
    const tipLines = new FileLines(io, this.#objects, tip);
    const changes = await tipLines.changes(await this.#commit(tree, onto), tip, combined);

    const edits = new Map<string, TreeEntry | null>();
    for (const [path, missing] of changes) {
      if (missing.size > 0) continue;
      const authors = await findChangingTasks(io, this.#objects, {
        from: spec.base,
        to: onto,
        paths: [path],
      });
      if (!authors.includes(null)) {
        edits.set(path, await findTreeEntry(io, this.#objects, tip, path));
      }
    }

    if (edits.size === 0) return tree;
    return (await editTree(io, this.#objects, tree, edits)) ?? tree;
  }

  /** A restored run may have its branch, but not the commits of its attempts. */
  async #storedChange({ base, change }: work.AttemptRecord): Promise<Change | undefined> {
    if (change === null) return undefined;
    const { code } = await git(this.#site.io, ['cat-file', '-e', change], this.#objects);
    return code === 0 ? { base, change } : undefined;
  }

  async #place(version: Version, request: Request): Promise<Applied> {
    const { onto } = request;
    const applied = await this.#apply(version, onto);
    if (!applied.ok) return applied;
    const result = await this.#commit(applied.tree, onto);

    if (request.leftOut.length > 0) {
      const sides = { ...version, onto, result };
      const copied = [...(await findLeftOutLines(this.#site.io, this.#objects, sides))];
      if (copied.length > 0) {
        const lines = copied.map(([path, line]) => `${path}: ${line}`).join('\n');
        return {
          ok: false,
          conflicts: copied.map(([path]) => path),
          rejection: `Remove the lines of tasks that are left out, such as:\n${lines}`,
        };
      }
    }

    const whole = version.rest === undefined ? applied : await this.#apply(version.rest, result);
    if (!whole.ok) return whole;
    const combined = [...new Set([...applied.combined, ...whole.combined])];
    const tree = await this.#inRunOrder(whole.tree, onto, combined);
    const rejection = await this.#whyRejected(version, request, tree, combined);
    if (rejection !== null) return { ok: false, conflicts: combined, rejection };
    return { ok: true, tree, combined };
  }

  async #apply({ base, change }: Change, onto: string): Promise<Applied> {
    const sides = { base, change, onto, ...this.#rules };
    if (this.#view.run.spec.regenerate === undefined) {
      const { tree, conflicts, combined } = await applyChange(this.#site.io, this.#objects, sides);
      return conflicts.length === 0 ? { ok: true, tree, combined } : { ok: false, conflicts };
    }

    const composed = await composeRegenerated(this.#site, this.#view, sides);
    if (!composed.ok) {
      if (composed.conflicts.length > 0) return composed;
      // A failure without conflicts means that the change has no effect.
      return { ok: true, tree: await this.#tree(onto), combined: [] };
    }

    const failure = composed.regeneration?.failed?.cause;
    if (failure !== undefined) return { ok: false, conflicts: [], failure };
    return { ok: true, tree: composed.tree, combined: composed.combined ?? [] };
  }

  async #whyRejected(
    { base, change, isUnchecked }: Version,
    request: Request,
    tree: string,
    combined: readonly string[],
  ): Promise<string | null> {
    const { onto } = request;
    const paths = combined.filter((path) => !isProse(path));
    const ranges = [
      { from: request.base, to: request.change },
      { from: base, to: onto },
    ];
    for (const range of ranges) {
      if (!(await areVerified(this.#site.io, this.#objects, { ...range, paths }))) {
        return UNVERIFIED_COMBINATION;
      }
    }

    const added = typeof this.#checks === 'object' ? this.#checks.every : undefined;
    const pathsToCheck = this.#checks === 'all' ? combined : paths;
    const needsCheck = added !== undefined || isUnchecked === true || pathsToCheck.length > 0;
    if (this.#checks === 'none' || !needsCheck) return null;

    const commits = this.#view.tasks
      .filter(({ commit }) => commit === request.change)
      .map(({ spec }) => ({ task: spec.id }));
    const plan = { from: onto, to: await this.#commit(tree, onto), commits };
    const sides = { base, change, ...combinedField(this.#view.run, paths) };
    const checked = await recheck(this.#site, this.#view, plan, {
      added,
      sides: paths.length > 0 ? sides : undefined,
      single: isUnchecked && { parent: onto, claims: [], altersChecks: true },
    });

    if (checked.violations.length > 0) {
      const heading = combined.length > 0 ? REJECTED_COMBINATION : FAILS_ON_TIP;
      return `${heading}\n${checked.failure}`;
    }
    const reviewReason = isUnchecked ? checked.review?.[0]?.detail : undefined;
    return checked.untested ?? reviewReason ?? null;
  }

  async #tree(commit: string): Promise<string> {
    return (await readCommit(this.#site.io, commit, this.#objects)).tree;
  }

  #commit(tree: string, parent: string): Promise<string> {
    return writeTemporaryCommit(this.#objects.objects, tree, parent);
  }
}

/**
 * Whether the `first` change lacks nothing that its resolution has: no reply, no approval and no
 * evidence.
 */
function isAsAcceptable(
  { messages = [] }: work.TaskRecord,
  first: work.AttemptRecord,
  resolution: work.AttemptRecord,
): boolean {
  const hasPersonActed =
    resolution.approval !== undefined ||
    messages.some(({ fence: attemptNumber }) => attemptNumber === resolution.fence);
  const hasSameLabel = first.assessment?.label === resolution.assessment?.label;
  return (
    first.fence === resolution.resolves &&
    first.review?.length === 0 &&
    hasSameLabel &&
    !hasPersonActed
  );
}
