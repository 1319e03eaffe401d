/**
 * Implements `skein open`: a git worktree with a task's work, for a person to edit. A marker ref
 * records the checkout's content at the time when it was opened, or when its edits were last
 * submitted. Edits since then are merged with the task's latest work, so that neither side's
 * changes are lost.
 */
import { existsSync } from 'node:fs';
import { readdir, readFile, rm } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import type { work } from '../contracts/index.ts';
import { READY } from '../contracts/stored-names.ts';
import { ProblemError } from '../../../platform/problem.ts';
import { buildCommit, writeCommit } from '../workspace/io/repository/commits.ts';
import { mergeTrees, runtimeGit } from '../workspace/io/repository/compose.ts';
import { taskSlug } from '../workspace/io/repository/names.ts';
import type { RunView, TaskCheckout } from '../types.ts';
import { isFinderFile } from '../../../runtime/embedded/paths.ts';
import { asUser } from './as-user.ts';
import type { Preparation } from './checkout-dependencies.ts';
import { type CheckoutSite, editedTree, git, stageAll } from './checkout-git.ts';
import { saveEndedSession, sessionFiles } from './session-files.ts';
import { writeAtomic } from '../../../runtime/embedded/atomic-file.ts';

export type { CheckoutSite };

/** A person's version of a task's change. */
export interface Edits {
  readonly edit: NonNullable<work.Reply['edit']>;
  /** Marks the edits as submitted. Call it once the run has received them. */
  markHandedIn(): Promise<void>;
}

export interface CheckoutLocation {
  readonly path: string;
  /** The marker ref. */
  readonly ref: string;
}

/** Creates the checkout, or updates an existing one if it has no new edits. */
export async function openCheckout(
  site: CheckoutSite,
  view: RunView,
  task: work.TaskRecord,
): Promise<TaskCheckout> {
  const { run } = view;
  const location = taskCheckoutLocation(site, run, task);
  const { path } = location;
  const isLent = await saveEndedSession(site, location.path);
  const { commit } = latestWork(run, task);
  if (isLent || !(await updateCheckout(site, location, commit))) {
    return { path, hasEdits: true, ...(await readPreparation(path)).last?.result };
  }
  return { path, hasEdits: false, ...(await prepare(site, view, path, commit)) };
}

/** Checks out `commit`. Returns false, and changes nothing, if the checkout has new edits. */
export async function updateCheckout(
  site: CheckoutSite,
  { path, ref }: CheckoutLocation,
  commit: string,
): Promise<boolean> {
  if (existsSync(path)) {
    if ((await editedTree(path, ref)) !== null) return false;
    // Stage everything, so that the checkout below also removes new files that were already
    // submitted.
    await stageAll([], path);
    await git(path, 'checkout', '--quiet', '--force', '--detach', commit);
  } else {
    await git(site.repository, 'worktree', 'add', '--quiet', '--force', '--detach', path, commit);
  }
  await git(site.repository, 'update-ref', ref, commit);
  return true;
}

export async function commitEdits(
  { io, places, repository }: CheckoutSite,
  run: work.RunRecord,
  tree: string,
  parent: string,
): Promise<string> {
  const { objects } = await runtimeGit(io, places, { run: run.spec.run, repository });
  return writeCommit(
    objects,
    buildCommit({ tree, parent, message: 'edits\n', author: 'agent', time: 0 }),
  );
}

/**
 * Provides the dependencies once for each commit, so that opening the task again keeps what the
 * person has installed.
 */
async function prepare(
  site: CheckoutSite,
  view: RunView,
  path: string,
  commit: string,
): Promise<Preparation> {
  const { file, last } = await readPreparation(path);
  if (last?.commit === commit) return last.result;
  for (const entry of (await git(path, 'ls-files', '-z', '--others', '--directory')).split('\0')) {
    if (basename(entry) === 'node_modules') {
      await rm(join(path, entry), { recursive: true, force: true });
    }
  }
  const result = await (
    await import('./checkout-dependencies.ts')
  ).provideCheckout(site, view, { clone: path, commit, gitDirectory: dirname(file) });
  // A copied file that this commit does not ignore would be handed in as an edit.
  await git(path, 'clean', '--quiet', '--force', '-d', '--exclude=node_modules');
  await writeAtomic(file, JSON.stringify({ commit, result }));
  return result;
}

async function readPreparation(path: string) {
  const file = join(await git(path, 'rev-parse', '--absolute-git-dir'), 'skein-prepared.json');
  const last = existsSync(file)
    ? (JSON.parse(await readFile(file, 'utf8')) as { commit: string; result: Preparation })
    : null;
  return { file, last };
}

/**
 * Commits the checkout's new edits, merged with the task's latest work. Returns null if there is no
 * checkout or no new edit, and throws `ProblemError` if the edits conflict with newer work.
 */
export async function collectEdits(
  site: CheckoutSite,
  run: work.RunRecord,
  task: work.TaskRecord,
): Promise<Edits | null> {
  const { io, repository, places } = site;
  const { path, ref } = taskCheckoutLocation(site, run, task);
  if (await saveEndedSession(site, path)) {
    const next =
      'exit that session, which hands in its edits, or send only a message with --no-edits';
    throw new ProblemError({
      kind: 'refused',
      what: `task ${task.spec.id} is open in a session; nothing was sent`,
      next,
    });
  }
  const tree = existsSync(path) ? await editedTree(path, ref) : null;
  if (tree === null) return null;
  const options = await runtimeGit(io, places, { run: run.spec.run, repository });
  const opened = await git(repository, 'rev-parse', '--verify', ref);
  const edited = await commitEdits(site, run, tree, opened);
  const latest = latestWork(run, task);
  const merged = await mergeTrees(io, options, {
    base: opened,
    onto: latest.commit,
    change: edited,
  });
  if (!merged.ok) {
    const what = `your edits conflict with newer work on task ${task.spec.id}; nothing was sent`;
    const next = `git -C ${path} stash --include-untracked, then skein open ${run.spec.run} ${task.spec.id}, then git -C ${path} stash pop`;
    throw new ProblemError({ kind: 'refused', what, next, details: merged.conflicts });
  }
  const change = await commitEdits(site, run, merged.tree, latest.base);
  await git(repository, 'update-ref', `${ref}-edits`, change);
  return {
    edit: { change, base: latest.base, step: task.step },
    markHandedIn: async () => void (await git(repository, 'update-ref', ref, edited)),
  };
}

/** Returns the paths of the run's checkouts that have unsubmitted edits. */
export async function editedCheckouts(site: CheckoutSite, run: string): Promise<string[]> {
  const all = await listCheckouts(site, run);
  const hasEdits = async (location: CheckoutLocation): Promise<boolean> =>
    (await saveEndedSession(site, location.path)) ||
    (await editedTree(location.path, location.ref)) !== null;
  const answers = await Promise.all(all.map((location) => hasEdits(location).catch(() => true)));
  return all.flatMap(({ path }, i) => (answers[i] === true ? [path] : []));
}

export async function removeCheckouts(site: CheckoutSite, run: string): Promise<void> {
  for (const { path } of await listCheckouts(site, run)) {
    await sessionFiles(site, path).then(
      (files) => files.remove(),
      () => undefined,
    );
    await asUser(site.repository, ['git', 'worktree', 'remove', '--force', path]);
  }
  await rm(checkoutLocation(site, run, '').path, { recursive: true, force: true });
}

async function listCheckouts(site: CheckoutSite, run: string): Promise<CheckoutLocation[]> {
  const { path } = checkoutLocation(site, run, '');
  const names = existsSync(path) ? await readdir(path) : [];
  return names
    .filter((name) => !isFinderFile(name))
    .map((slug) => checkoutLocation(site, run, slug));
}

export function taskCheckoutLocation(
  site: CheckoutSite,
  run: work.RunRecord,
  task: work.TaskRecord,
): CheckoutLocation {
  return checkoutLocation(site, run.spec.run, taskSlug(task.follows ?? task.spec.id));
}

/**
 * Returns the checkout's directory and its marker ref. `slug` is the task's id in a form that is
 * safe in file names. A follow-up uses the slug of its original task. If `slug` is '', the path is
 * the directory of all the run's checkouts.
 */
function checkoutLocation({ places }: CheckoutSite, run: string, slug: string): CheckoutLocation {
  return {
    path: join(places.home, 'checkouts', run, slug),
    ref: `refs/skein/${run}/${slug}/checkout`,
  };
}

/**
 * Returns the task's newest change and the commit that it is based on. If the task is ready or
 * has no change, both are the tip of the run's branch.
 */
export function latestWork(
  { tip }: work.RunRecord,
  task: work.TaskRecord,
): { readonly commit: string; readonly base: string } {
  const last =
    task.state === READY ? undefined : task.attempts.findLast(({ change }) => change !== null);
  return last === undefined
    ? { commit: tip, base: tip }
    : { commit: last.change!, base: last.base };
}
