/**
 * Implements `skein land`, which puts a run's commits on the branch that the user has checked out.
 * It has two phases, so that the caller can run the checks on the exact resulting tree in between.
 * `planLand` writes commits but moves no ref. `applyLand` fast-forwards the branch and its working
 * tree, and never overwrites uncommitted work. `top` is always the root directory of the user's
 * working tree.
 */
import { readCommit } from './commits.ts';
import { git, type GitIo, gitOk, repositoryAt } from './git.ts';
import { derivedCommitMatcher, RunHistory } from './landed.ts';
import { mergeBase } from './merge-commits.ts';
import { runBranchRef } from './names.ts';
import { inspectMove, overlapping } from './obstacles.ts';
import { type Blocked, type ReadyCommit, Transplant, type TransplantPlan } from './transplant.ts';

/** What is to land where, which is known even if it conflicts. */
export interface LandOutline {
  readonly branch: string;
  /** The branch's current commit. */
  readonly from: string;
  /** The selected tasks, and the other ready tasks that the branch lacks. */
  readonly tasks: readonly string[];
  readonly leftOut: readonly string[];
  readonly commits: readonly { readonly task: string; readonly was: string }[];
}
export interface LandPlan extends LandOutline {
  readonly ok: true;
  /**
   * `fastForward` lands the run's own commits as they were checked. `rebase` commits the same
   * changes again on the current HEAD.
   */
  readonly kind: 'nothing' | 'fastForward' | 'rebase';
  /** Landing moves the branch to the commit `to`, whose tree is `tree`. */
  readonly to: string;
  readonly tree: string;
  /**
   * The commits to land. `was` is the id on the run's branch, and `commit` is the id on the user's
   * branch.
   */
  readonly commits: readonly {
    readonly task: string;
    readonly was: string;
    readonly commit: string;
  }[];
  /** The number of commits on the run's branch that no task created. They are not landed. */
  readonly foreign: number;
  /** The number of tracked files with uncommitted edits. The landing does not touch them. */
  readonly uncommitted: number;
}
export interface LandRefusal {
  readonly ok: false;
  readonly reason:
    | 'no-run'
    | 'detached'
    | 'dirty'
    | 'unknown-task'
    | 'conflict'
    | 'moved'
    | 'hook'
    | 'signing'
    | 'regeneration';
  readonly message: string;
  /**
   * What the user can do about the refusal. Empty if git alone would bring in tasks that are left
   * out.
   */
  readonly todo: string;
  /** The dirty or conflicting paths, or the output lines of a hook or the signing program. */
  readonly paths: readonly string[];
  /** For a conflict, the tasks that conflict and the other tasks that would have landed. */
  readonly tasks?: { readonly conflicting: readonly string[]; readonly others: readonly string[] };
  /** For a conflict, the landing that it prevents, and what an agent has to resolve first. */
  readonly conflict?: LandOutline & Pick<Blocked, 'pick' | 'rejection'>;
}

interface LandRules extends Pick<TransplantPlan, 'rebase' | 'amended'> {
  readonly findSquashed?: (head: string) => Promise<readonly string[]>;
}

const PATHS_MAX = 20;
const refuse = (
  reason: LandRefusal['reason'],
  message: string,
  todo: string,
  paths: readonly string[] = [],
): LandRefusal => ({
  ok: false,
  reason,
  message,
  todo,
  paths: paths.slice(0, PATHS_MAX),
});

interface WorkingTreeState {
  readonly branch: string | null;
  readonly head: string;
  readonly changed: readonly string[];
}

async function readWorkingTreeState(io: GitIo, top: string): Promise<WorkingTreeState> {
  const asUser = { cwd: top, asUser: true };
  const [symbolic, head, status] = await Promise.all([
    git(io, ['symbolic-ref', '--quiet', 'HEAD'], asUser),
    git(io, ['rev-parse', '--verify', 'HEAD^{commit}'], asUser),
    git(
      io,
      [
        'status',
        '--porcelain',
        '-z',
        '--untracked-files=no',
        '--no-renames',
        '--ignore-submodules=untracked',
      ],
      asUser,
    ),
  ]);
  const changed = status.out.split('\0').flatMap((line) => (line === '' ? [] : [line.slice(3)]));
  return {
    branch: symbolic.code === 0 ? symbolic.out.trim() : null,
    head: head.out.trim(),
    changed,
  };
}

/**
 * Plans landing the run, or only the given `tasks`, on the checked-out branch. It goes through the
 * tasks' commits (`landings`), oldest first, while `onto` tracks the tip that the branch would have
 * so far:
 * - A commit that the branch already has is skipped. `findSquashed` names the tasks that it has
 *   without their trailers.
 * - A commit whose parent is `onto` is used as it is.
 * - Any other commit is cherry-picked by `Transplant`, with `rebase` if given, or with a plain
 *   three-way merge.
 */
export async function planLand(
  io: GitIo,
  top: string,
  run: string,
  tasks?: readonly string[],
  { rebase, amended, findSquashed }: LandRules = {},
): Promise<LandPlan | LandRefusal> {
  const repository = await repositoryAt(io, top);
  const history = await RunHistory.read(io, top, run);
  if (history === null) {
    return refuse(
      'no-run',
      `run ${run} has no branch ${runBranchRef(run)}`,
      '`skein runs` lists the runs of this repository',
    );
  }
  const { branch, head, changed } = await readWorkingTreeState(io, top);
  const runBranchName = `skein/${run}`;
  if (branch === null) {
    return refuse(
      'detached',
      `HEAD is detached at ${head.slice(0, 12)}: there is no branch to land on`,
      `git switch <branch>; landing would put the commits of ${runBranchName} on it`,
    );
  }
  const { tip, base, landings } = history;
  const missing = (tasks ?? []).filter(
    (task) => !landings.some((landing) => landing.task === task),
  );
  if (missing.length > 0) {
    return refuse(
      'unknown-task',
      `not ready in run ${run}: ${missing.join(', ')}`,
      `git log ${runBranchName} shows what is ready`,
    );
  }
  // Find the run's commits that the branch already contains, either fast-forwarded or rewritten by
  // an earlier `skein land`.
  const branchCommits = await history.since(head);
  const isDerived = derivedCommitMatcher(branchCommits);
  const squashed = new Set(branchCommits.length === 0 ? [] : await findSquashed?.(head));
  const isOnBranch = (landing: ReadyCommit): boolean =>
    isDerived(landing) || squashed.has(landing.task);
  const ids = new Set([...landings, ...branchCommits].map(({ commit }) => commit));
  let foreign = base === null ? 0 : history.commits.filter(({ commit }) => !ids.has(commit)).length;
  const gitOptions = {
    cwd: repository.commonDir,
    gitDir: repository.commonDir,
    objects: repository.objects,
  };
  let onto = head;
  const commits: { task: string; was: string; commit: string }[] = [];
  const conflicts = new Map<string, Blocked>();
  const isSelected = (task: string): boolean => tasks?.includes(task) ?? true;
  const leftOut = landings.filter((landing) => !isSelected(landing.task) && !isOnBranch(landing));
  // The user's HEAD, or null if it shares no history with the run.
  const upstream = (await mergeBase(io, gitOptions, tip, head)) === null ? null : head;
  const transplant = new Transplant(io, gitOptions, { tip, upstream, leftOut, rebase, amended });
  const pending = landings.filter((landing) => isSelected(landing.task) && !isOnBranch(landing));
  const outline = {
    branch,
    from: head,
    tasks: tasks ?? landings.map(({ task }) => task),
    leftOut: leftOut.map(({ task }) => task),
  };
  const mergeAdvice = async (): Promise<string> =>
    leftOut.length === 0 ? manualMergeAdvice(io, top, head, runBranchName) : '';
  for (const landing of pending) {
    const [parent, merged] = (await readCommit(io, landing.commit, gitOptions)).parents;
    const picked =
      parent === onto && amended?.has(landing.commit) !== true
        ? { ok: true as const, commit: landing.commit }
        : await transplant.pick(landing.commit, onto);
    if (!picked.ok) {
      // `failure` means that derived files, which a command generates from other files, could not
      // be regenerated.
      if (picked.failure !== undefined && conflicts.size === 0) {
        const message = `the derived files of ${landing.task} cannot be regenerated on ${branch}: ${picked.failure}`;
        return refuse(
          'regeneration',
          message,
          ['repair the command', await mergeAdvice()].filter(Boolean).join(', or '),
        );
      }
      conflicts.set(landing.task, picked);
      continue;
    }
    // If a merge commit adds nothing, it is dropped. The commits that it had merged then count as
    // `foreign`, since they are not landed.
    if (merged !== undefined && picked.commit === onto) {
      foreign += Number(
        await gitOk(io, ['rev-list', '--count', merged, `^${onto}`, `^${parent}`], gitOptions),
      );
    }
    if (picked.commit === onto) continue; // the branch already has this change from another commit
    commits.push({ task: landing.task, was: landing.commit, commit: picked.commit });
    onto = picked.commit;
  }
  const [conflict] = conflicts;
  if (conflict !== undefined) {
    const [task, { conflicts: paths, pick, rejection }] = conflict;
    const without = leftOut.length === 0 ? '' : ` (left out: ${formatPaths(outline.leftOut)})`;
    const name = branch.replace('refs/heads/', '');
    const what =
      paths.length === 0
        ? `fails the checks on ${name}`
        : `conflicts with ${name} in ${paths.slice(0, 5).join(', ')}`;
    const message = `${task} ${what}${without}`;
    const others = [...new Set(commits.map((landing) => landing.task))].filter(
      (other) => !conflicts.has(other),
    );
    const refusal = refuse('conflict', message, await mergeAdvice(), paths);
    const prevented = {
      ...outline,
      commits: pending.map((landing) => ({ task: landing.task, was: landing.commit })),
      pick,
      rejection,
    };
    return {
      ...refusal,
      conflict: prevented,
      tasks: { conflicting: [...conflicts.keys()], others },
    };
  }
  const overwriteRefusal =
    commits.length === 0
      ? null
      : await checkUncommittedWork(io, top, { from: head, to: onto }, changed);
  if (overwriteRefusal !== null) return overwriteRefusal;
  const { tree } = await readCommit(io, onto, gitOptions);
  const kind =
    commits.length === 0
      ? 'nothing'
      : commits.every((landing) => landing.was === landing.commit)
        ? 'fastForward'
        : 'rebase';
  return {
    ok: true,
    kind,
    ...outline,
    to: onto,
    tree,
    commits,
    foreign,
    uncommitted: changed.length,
  };
}

/**
 * Returns a refusal if the move would overwrite uncommitted work, else null. `edited` lists the
 * tracked files with edits.
 */
async function checkUncommittedWork(
  io: GitIo,
  top: string,
  { from, to }: Pick<LandPlan, 'from' | 'to'>,
  edited: readonly string[],
): Promise<LandRefusal | null> {
  const { paths, obstacles } = await inspectMove(io, top, from, to);
  const edits = overlapping(edited, paths);
  if (edits.length > 0) {
    const message = `uncommitted changes in ${top} touch files that the run changes: ${formatPaths(edits)}`;
    return refuse(
      'dirty',
      message,
      'commit or stash those files and repeat the `skein land` command; other edits can stay',
      edits,
    );
  }
  if (obstacles.length === 0) return null;
  const message = `landing would overwrite untracked or ignored files in ${top}: ${formatPaths(obstacles)}`;
  return refuse(
    'dirty',
    message,
    'move those files away and repeat the `skein land` command',
    obstacles,
  );
}

/**
 * Returns advice for merging by hand. A non-fast-forward merge always overwrites ignored files, so
 * the advice names those at risk.
 */
async function manualMergeAdvice(
  io: GitIo,
  top: string,
  head: string,
  branch: string,
): Promise<string> {
  const { obstacles } = await inspectMove(io, top, head, `refs/heads/${branch}`);
  const first =
    obstacles.length === 0
      ? ''
      : `move ${formatPaths(obstacles)} away, which a merge would overwrite, then `;
  return `${first}merge ${branch} manually: git merge ${branch}`;
}

function formatPaths(paths: readonly string[]): string {
  return `${paths.slice(0, PATHS_MAX).join(', ')}${paths.length > PATHS_MAX ? ` and ${paths.length - PATHS_MAX} more` : ''}`;
}

/**
 * Moves the checked-out branch and its working tree. Refuses if the branch has moved or uncommitted
 * work is in the way.
 */
export async function applyLand(
  io: GitIo,
  top: string,
  plan: LandPlan,
): Promise<{ readonly ok: true; readonly head: string } | LandRefusal> {
  const { branch, head, changed } = await readWorkingTreeState(io, top);
  if (branch === plan.branch && head === plan.to) return { ok: true, head };
  if (branch !== plan.branch || head !== plan.from) {
    return refuse(
      'moved',
      `${plan.branch} has moved since it was checked (${plan.from.slice(0, 12)})`,
      'repeat the `skein land` command',
    );
  }
  const overwriteRefusal = await checkUncommittedWork(io, top, plan, changed);
  if (overwriteRefusal !== null) return overwriteRefusal;
  const flags = [
    '--ff-only',
    '--no-overwrite-ignore',
    '--no-autostash',
    '--no-verify-signatures',
    '--no-stat',
    '--quiet',
  ];
  const done = await git(io, ['merge', ...flags, plan.to], { cwd: top, asUser: true });
  if (done.code === 0) return { ok: true, head: plan.to };
  const paths = done.err
    .split('\n')
    .flatMap((line) => (line.startsWith('\t') ? [line.trim()] : []));
  return refuse(
    'dirty',
    `git could not update ${plan.branch}: ${done.err.trim().split('\n')[0]}`,
    `${paths.length > 0 ? 'move the named files away' : 'resolve what `git status` reports'} and repeat the \`skein land\` command`,
    paths,
  );
}
