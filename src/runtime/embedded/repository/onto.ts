/**
 * `skein land`: a run's commits onto the branch that the user has checked out. In two halves, because between them the caller
 * runs the checks on exactly the tree that would become theirs. The plan writes commits but moves nothing; applying it moves
 * the branch and its working tree together, forward only, and never over work that is not committed.
 */
import { readCommit, writeCommit } from './commits.ts';
import { git, type GitIo, repositoryAt } from './git.ts';
import { mergeTrees } from './compose.ts';
import { madeFrom } from './landed.ts';
import { landingOf, logOf } from './landing.ts';
import { baseRef, branchOf } from './names.ts';
import { readRef } from './refs.ts';

export interface LandPlan {
  readonly ok: true;
  /** fastForward: the run's own commits, as checked. rebase: the same changes, committed anew on today's HEAD. */
  readonly kind: 'nothing' | 'fastForward' | 'rebase';
  readonly branch: string;
  readonly from: string;
  readonly to: string;
  readonly tree: string;
  readonly commits: readonly { readonly task: string; readonly was: string; readonly commit: string }[];
  /** Commits on the run's branch that no task made. They are not landed. */
  readonly foreign: number;
}
export interface LandRefusal {
  readonly ok: false;
  readonly reason: 'no-run' | 'detached' | 'dirty' | 'unknown-task' | 'conflict' | 'moved' | 'hook' | 'signing' | 'regeneration';
  readonly message: string;
  readonly todo: string;
  /** Paths that are dirty or in conflict; lines that a hook or the signing program printed. */
  readonly paths: readonly string[];
}

const PATHS_MAX = 20;
const no = (reason: LandRefusal['reason'], message: string, todo: string, paths: readonly string[] = []): LandRefusal => ({
  ok: false,
  reason,
  message,
  todo,
  paths: paths.slice(0, PATHS_MAX),
});

interface Place {
  readonly branch: string | null;
  readonly head: string;
  readonly changed: readonly string[];
}

async function placeOf(io: GitIo, top: string): Promise<Place> {
  const asUser = { cwd: top, asUser: true };
  const [symbolic, head, status] = await Promise.all([
    git(io, ['symbolic-ref', '--quiet', 'HEAD'], asUser),
    git(io, ['rev-parse', '--verify', 'HEAD^{commit}'], asUser),
    git(io, ['status', '--porcelain', '-z', '--untracked-files=no', '--no-renames', '--ignore-submodules=untracked'], asUser),
  ]);
  const changed = status.out.split('\0').flatMap((line) => (line === '' ? [] : [line.slice(3)]));
  return { branch: symbolic.code === 0 ? symbolic.out.trim() : null, head: head.out.trim(), changed };
}

/** Puts the change from `base` to `change` on `onto`. `failure` says why derived files could not be regenerated. */
export type Rebase = (commits: {
  readonly base: string;
  readonly onto: string;
  readonly change: string;
}) => Promise<
  | { readonly ok: true; readonly tree: string }
  | { readonly ok: false; readonly conflicts: readonly string[]; readonly failure?: string }
>;

/** What landing the run, or only some of its tasks, on the checked-out branch would do. */
export async function planLand(
  io: GitIo,
  top: string,
  run: string,
  tasks?: readonly string[],
  rebase?: Rebase,
): Promise<LandPlan | LandRefusal> {
  const repository = await repositoryAt(io, top);
  const tip = await readRef(io, repository, branchOf(run));
  if (tip === null)
    return no('no-run', `run ${run} has no branch ${branchOf(run)}`, '`skein runs` lists the runs of this repository');
  const { branch, head, changed } = await placeOf(io, top);
  const short = `skein/${run}`;
  if (branch === null) {
    return no(
      'detached',
      `HEAD is detached at ${head.slice(0, 12)}: there is no branch to land on`,
      `git switch <branch>; landing would put the commits of ${short} on it`,
    );
  }
  if (changed.length > 0) {
    return no(
      'dirty',
      `${changed.length} uncommitted changes in ${top}`,
      'commit or stash them first: landing never overwrites them',
      changed,
    );
  }
  const base = await readRef(io, repository, baseRef(run));
  const since = base === null ? [] : [`^${base}`];
  const logged = await logOf(io, repository, ['--first-parent', tip, ...since]);
  const landings = logged.flatMap((commit) => landingOf(commit).map(({ task }) => ({ ...commit, task })));
  const missing = (tasks ?? []).filter((task) => !landings.some((one) => one.task === task));
  if (missing.length > 0)
    return no('unknown-task', `not landed in run ${run}: ${missing.join(', ')}`, `git log ${short} shows what has landed`);
  // What this branch already holds of the run, whether by fast-forward or committed anew by an earlier `land`.
  const here = await logOf(io, repository, [head, ...since]);
  const isHere = madeFrom(here);
  const ids = new Set([...landings, ...here].map(({ commit }) => commit));
  const foreign = base === null ? 0 : logged.filter(({ commit }) => !ids.has(commit)).length;
  const inside = { cwd: repository.commonDir, gitDir: repository.commonDir, objects: repository.objects };
  let onto = head;
  const commits: { task: string; was: string; commit: string }[] = [];
  for (const one of landings) {
    if ((tasks !== undefined && !tasks.includes(one.task)) || isHere(one)) continue;
    const was = await readCommit(io, one.commit, inside);
    let { commit } = one;
    if (was.parents[0] !== onto) {
      const sides = { base: was.parents[0]!, onto, change: one.commit };
      const merged: Awaited<ReturnType<Rebase>> = await (rebase?.(sides) ?? mergeTrees(io, inside, sides));
      if (!merged.ok) {
        if (merged.failure !== undefined) {
          const message = `the derived files of ${one.task} cannot be regenerated on ${branch}: ${merged.failure}`;
          return no('regeneration', message, `repair the command, or merge ${short} manually: git merge ${short}`);
        }
        const paths = merged.conflicts;
        return no(
          'conflict',
          `${one.task} conflicts with ${branch} in ${paths.slice(0, 5).join(', ')}`,
          `merge ${short} manually: git merge ${short}`,
          paths,
        );
      }
      if (merged.tree === (await readCommit(io, onto, inside)).tree) continue; // the branch has this change by another commit
      commit = await writeCommit(repository.objects, { ...was, tree: merged.tree, parents: [onto] });
    }
    commits.push({ task: one.task, was: one.commit, commit });
    onto = commit;
  }
  const { tree } = await readCommit(io, onto, inside);
  const kind = commits.length === 0 ? 'nothing' : commits.every((one) => one.was === one.commit) ? 'fastForward' : 'rebase';
  return { ok: true, kind, branch, from: head, to: onto, tree, commits, foreign };
}

/** Moves the checked-out branch with its working tree. Refuses when anything changed since the plan was made. */
export async function applyLand(
  io: GitIo,
  top: string,
  plan: LandPlan,
): Promise<{ readonly ok: true; readonly head: string } | LandRefusal> {
  const { branch, head, changed } = await placeOf(io, top);
  if (branch === plan.branch && head === plan.to) return { ok: true, head };
  if (branch !== plan.branch || head !== plan.from) {
    return no('moved', `${plan.branch} has moved since it was checked (${plan.from.slice(0, 12)})`, 'run `skein land` again');
  }
  if (changed.length > 0)
    return no('dirty', `${changed.length} uncommitted changes in ${top}`, 'commit or stash them first', changed);
  const args = ['merge', '--ff-only', '--no-autostash', '--no-verify-signatures', '--no-stat', '--quiet', plan.to];
  const done = await git(io, args, { cwd: top, asUser: true });
  if (done.code === 0) return { ok: true, head: plan.to };
  const paths = done.err.split('\n').flatMap((line) => (line.startsWith('\t') ? [line.trim()] : []));
  return no(
    'dirty',
    `git could not update ${plan.branch}: ${done.err.trim().split('\n')[0]}`,
    'move the named files away and run `skein land` again',
    paths,
  );
}
