/**
 * Removes from a list the tasks that an earlier run has done: those on the base branch, those in a
 * pull request, and those that are ready on a run's branch. It also explains why a task runs again.
 */
import { existsSync, realpathSync, statSync } from 'node:fs';
import { isAbsolute, join, relative, resolve } from 'node:path';
import type { work } from '../contracts/index.ts';
import { refuse } from '../../../platform/problem.ts';
import type { Outcome } from '../../../platform/types.ts';
import { ActivityError } from '../../../runtime/embedded/activity.ts';
import { repositoryPlaces } from '../../../runtime/embedded/places.ts';
import { IDENTITY_TRAILER } from '../delivery/core/commit-message.ts';
import { CommitLog } from '../history/earlier-work/commit-log.ts';
import { findLandedTasks } from '../history/earlier-work/landed-tasks.ts';
import { type Proposal, PullRequests } from '../history/earlier-work/pull-requests.ts';
import { findRunBranches } from '../history/earlier-work/run-branches.ts';
import { TaskMatcher } from '../history/earlier-work/task-matcher.ts';
import { type TaskOrigin, TEXT_MAX } from '../tasks/core/draft.ts';
import {
  collapse,
  identityName,
  NO_NAME,
  parseIdentity,
  withIdentities,
} from '../tasks/core/identity.ts';
import { readTasks, type Tasks } from '../tasks/read-tasks.ts';
import type { RunRequest } from '../types.ts';
import { type GitIo, repositoryAt } from '../workspace/io/repository/git.ts';
import type { OpenRepository } from '../workspace/io/repository/open.ts';
import { type Carried, ReadyWork, type Setup } from './ready-work.ts';

export interface RemainingTasks extends Tasks {
  readonly skipped: readonly work.SkippedTask[];
  /** Set if the run starts from the commits of ready tasks. */
  readonly start?: Pick<Carried, 'commit' | 'tree'>;
}

type Base = Pick<OpenRepository, 'top' | 'head' | 'branch'>;

const TASKS_SHOWN = 20; // per note; the JSON output has every skipped task
/** The list of the tasks that a program passes as objects. A path cannot have this form. */
const OBJECTS = '\0objects';

/**
 * Reads the request's tasks, and leaves out those that are done. Only the tasks of a file, and
 * objects with an id, are remembered. A message such as "Fix the lint errors" is a new request each
 * time.
 */
export async function readRemainingTasks(
  io: GitIo,
  base: Base,
  request: RunRequest,
  directory: string,
  setup: Setup,
): Promise<Outcome<RemainingTasks>> {
  const origins = new Map<string, TaskOrigin>();
  const read = await readTasks(
    { ...request, onOrigin: (id, origin) => origins.set(id, origin) },
    [],
    directory,
  );
  if (!read.ok) return read;

  const objects = new Map<string, TaskOrigin>();
  for (const { id, text = '' } of request.tasks ?? []) {
    if (id !== undefined) objects.set(id, { hasOwnId: true, section: [], text: collapse(text) });
  }
  const fromFile = withIdentities(read.value.list, origins, listName(request, base.top));
  const list = withIdentities(fromFile, objects, OBJECTS);
  if (request.rerun === true || list.every(({ identity }) => identity === undefined)) {
    return { ok: true, value: { ...read.value, list, skipped: [] } };
  }

  try {
    const ready = new ReadyWork(io, base.top, setup);
    const done = await findDone(io, base, request, list, ready);
    const carried = await carryPrerequisites(ready, base.head, list, done.skipped);
    if (!carried.ok) return carried;

    const { skipped, start } = carried.value;
    const notes = [...done.notes, ...carried.value.notes];
    const startBase = { ...base, head: start?.commit ?? base.head };
    const source = { list: listName(request, base.top), origins };
    const inheriting = await withInherited(io, startBase, list, skipped, source);
    const remaining = withoutSkipped(inheriting, skipped);
    return {
      ok: true,
      value: {
        ...read.value,
        start,
        list: remaining.list,
        skipped,
        notes: [...read.value.notes, ...notes, ...remaining.notes],
      },
    };
  } catch (error) {
    if (!(error instanceof ActivityError)) throw error;
    const next = 'repair the repository, or run every task with --rerun';
    return refuse({
      kind: 'missing',
      what: 'the history cannot be searched for tasks that have already landed',
      details: [error.message],
      next,
    });
  }
}

/**
 * Names the list by its path, which is the same in every clone if the list is in the repository.
 * All piped lists share a name.
 */
function listName({ cwd, tasksFile }: RunRequest, top: string): string {
  if (tasksFile === null || tasksFile === '-') return '';
  const given = resolve(cwd, tasksFile);
  const stats = statSync(given, { throwIfNoEntry: false });
  if (stats === undefined || !(stats.isFile() || stats.isDirectory())) return '';

  const path = realpathSync.native(given);
  const inside = relative(realpathSync.native(top), path);
  const isOutside = /^\.\.(?:\/|$)/.test(inside) || isAbsolute(inside);
  return isOutside ? path : inside || '.';
}

async function findDone(
  io: GitIo,
  { top, head, branch }: Base,
  request: RunRequest,
  tasks: readonly work.TaskSpec[],
  ready: ReadyWork,
): Promise<Pick<RemainingTasks, 'skipped' | 'notes'>> {
  const repository = await repositoryAt(io, top);
  const log = new CommitLog(io, repository);
  const matcher = new TaskMatcher(tasks, request.commitMessage);
  const baseName = branch?.replace('refs/heads/', '');
  const pullRequests = await PullRequests.open(top, request.forge, baseName);
  const { branches, edited } = await findRunBranches(
    log,
    { top, base: head, open: pullRequests.open },
    matcher,
  );
  const history = await findLandedTasks(
    log,
    head,
    ({ message }) => matcher.match(message),
    branches,
  );

  const skipped: work.SkippedTask[] = [];
  const reasons: [reason: string, task: string][] = [];
  const explain = (reason: string, id: string, commit?: string): void => {
    const task = commit === undefined ? id : `${id} (${commit.slice(0, 9)})`;
    reasons.push([reason, task]);
  };
  const here = baseName ?? 'the starting commit';

  for (const { id, title } of tasks) {
    const landed = history.landed.get(id);
    if (landed !== undefined) {
      skipped.push({ id, title, reason: 'landed', commit: landed });
      explain(`skipped, already on ${here}`, id, landed);
      continue;
    }

    const own = branches.filter(
      (runBranch) => runBranch.tasks.has(id) && !history.predatesRevert(runBranch, id),
    );
    const proposal = await pullRequests.find(id, own);
    const local = own.filter(({ kind }) => kind === 'local');
    const otherVersion = history.edited.get(id) ?? edited.get(id);
    const reused =
      proposal === undefined && local.length > 0 ? await ready.reuse(id, local) : undefined;

    if (proposal !== undefined && proposal.state !== 'closed') {
      const { state, commit, url } = proposal;
      const task: work.SkippedTask = {
        id,
        title,
        reason: `pull-request-${state}`,
        commit,
        branch: proposal.branch,
      };
      if (url !== undefined) task.pullRequest = url;
      skipped.push(task);
      explain(`skipped, ${describeProposal(proposal, here)}`, id);
    } else if (proposal !== undefined) {
      explain(`run again, because ${proposal.url} was closed`, id);
    } else if (typeof reused === 'string') {
      explain(`run again, because ${reused}`, id);
    } else if (reused !== undefined) {
      const { commit } = reused.tasks.get(id)!;
      skipped.push({ id, title, reason: 'ready', commit, branch: reused.name });
      explain(`skipped, ready on ${reused.name} (skein land ${reused.run})`, id, commit);
    } else if (history.reverted.has(id)) {
      explain('run again after a revert', id, history.reverted.get(id));
    } else if (otherVersion !== undefined) {
      explain('run again, because the task was edited after its commit', id, otherVersion);
    } else if (history.moved.has(id)) {
      explain(
        'run as new, although an equal task of another section or list has landed',
        id,
        history.moved.get(id),
      );
    }
  }

  const notes = [...Map.groupBy(reasons, ([reason]) => reason)].map(
    ([reason, all]) => `${reason}: ${formatList(all.map(([, task]) => task))}`,
  );
  if (skipped.length > 0) notes.push('--rerun also runs the skipped tasks');
  if (skipped.length < tasks.length) {
    if (pullRequests.failure !== null) {
      notes.push(
        `open pull requests could not be searched for these tasks: ${pullRequests.failure}`,
      );
    }
    if (existsSync(join(repository.commonDir, 'shallow'))) {
      notes.push(
        'this clone is shallow, so tasks that landed before its oldest commit run again: git fetch --unshallow',
      );
    }
  }
  return { skipped, notes: [...notes, ...history.notes] };
}

/** Builds the commit that has the ready tasks which the remaining ones need. */
async function carryPrerequisites(
  ready: ReadyWork,
  head: string,
  tasks: readonly work.TaskSpec[],
  skipped: readonly work.SkippedTask[],
): Promise<Outcome<Pick<RemainingTasks, 'skipped' | 'notes' | 'start'>>> {
  const nothingCarried = { ok: true, value: { skipped, notes: [] } } as const;
  if (!skipped.some(({ reason }) => reason === 'ready')) return nothingCarried;

  const byId = new Map(tasks.map((task) => [task.id, task]));
  const done = new Set(skipped.map(({ id }) => id));
  const remaining = tasks.filter(({ id }) => !done.has(id));
  const needs = remaining.flatMap((task) =>
    ready.prerequisites(task, byId).map((need) => ({ need, by: task.id })),
  );
  if (needs.length === 0) return nothingCarried;

  const dependants = Map.groupBy(needs, ({ need }) => need);
  const carried = await ready.carry(head, new Set(dependants.keys()));
  if (!carried.ok) return carried;

  const { tasks: commits, ...start } = carried.value;
  const withDependants = skipped.map((task) => {
    const carriedTasks = commits.get(task.id);
    if (carriedTasks === undefined) return task;
    const neededBy = dependants.get(task.id)!.map(({ by }) => by);
    return { ...task, carried: { tasks: carriedTasks, neededBy } };
  });
  const notes = [
    `the run starts from the ready commits that its tasks need: ${formatList([...dependants.keys()])}`,
  ];
  return {
    ok: true,
    value: { skipped: withDependants, notes, start: start.commit === head ? undefined : start },
  };
}

/** Whether the run starts with the code of a skipped task that others need. */
function isPresent(reason: work.SkippedTask['reason'] | undefined): boolean {
  return reason === 'landed' || reason === 'ready';
}

/**
 * Gives the remaining tasks the decision records of the tasks that they need and that landed in
 * earlier runs.
 */
async function withInherited(
  io: GitIo,
  { top, head }: Base,
  tasks: readonly work.TaskSpec[],
  skipped: readonly work.SkippedTask[],
  { list, origins }: { readonly list: string; readonly origins: ReadonlyMap<string, TaskOrigin> },
): Promise<readonly work.TaskSpec[]> {
  const reasons = new Map(skipped.map(({ id, reason }) => [id, reason]));
  const needs = new Map<string, string[]>();
  for (const task of tasks) {
    if (reasons.has(task.id)) continue;
    const present = task.needs.filter((id) => isPresent(reasons.get(id)));
    needs.set(task.id, [...present, ...(origins.get(task.id)?.doneNeeds ?? [])]);
  }
  const needed = new Set([...needs.values()].flat());
  if (needed.size === 0) return tasks;

  const { findInBase, inheritedResults, readReadyDecisions } =
    await import('../history/earlier-work/decisions.ts');
  const matcher = new TaskMatcher(tasks, undefined);
  // A task that the list marks as done has no spec, so it is recognised by its id.
  const ticked = new Set([...origins.values()].flatMap(({ doneNeeds = [] }) => doneNeeds));
  const byName = new Map([...ticked].map((id) => [identityName(list, id), id]));
  const idsOf = (identity: string, task: string): readonly string[] => {
    const { name } = parseIdentity(identity);
    const done = name === NO_NAME && ticked.has(task) ? task : byName.get(name);
    return done === undefined ? matcher.match(`${IDENTITY_TRAILER}: ${identity}`).same : [done];
  };

  const stored = await readReadyDecisions(repositoryPlaces(top));
  const ids = new Map<(typeof stored)[number], readonly string[]>();
  for (const decision of stored) {
    const { identity, result } = decision;
    if (identity !== undefined) ids.set(decision, idsOf(identity, result.task));
  }
  const wanted = stored.filter((decision) => ids.get(decision)?.some((id) => needed.has(id)));
  const present = await findInBase(io, top, head, wanted);

  return tasks.map((task) => {
    const ownNeeds = needs.get(task.id) ?? [];
    const own = present.filter((decision) =>
      ids.get(decision)?.some((id) => ownNeeds.includes(id)),
    );
    return own.length === 0 ? task : { ...task, inherited: inheritedResults(own) };
  });
}

function describeProposal({ state, url, branch, why }: Proposal, here: string): string {
  const name = url ?? `of ${branch}`;
  if (state === 'open') return `in the open pull request ${name}`;
  if (state === 'merged') {
    return `in the merged pull request ${name}, which was not found on ${here} (git pull)`;
  }
  const place = url === undefined ? `pushed to ${branch}, whose pull request` : `in ${url}, which`;
  return `${place} may be open; its state is unknown (${why})`;
}

/**
 * Removes the skipped tasks, and the dependencies on them. If a prerequisite is only in a pull
 * request, the run lacks its code. The user and the agent are then both told, so that the agent
 * asks instead of writing that code again.
 */
function withoutSkipped(
  tasks: readonly work.TaskSpec[],
  skipped: readonly work.SkippedTask[],
): Tasks {
  const done = new Map(skipped.map((task) => [task.id, task]));
  const lacking: string[] = [];
  const list = tasks.flatMap((task) => {
    if (done.has(task.id)) return [];
    const needs = task.needs.filter((need) => !done.has(need));
    const absent = task.needs
      .flatMap((need) => done.get(need) ?? [])
      .filter(({ reason }) => !isPresent(reason));
    if (absent.length === 0) return [{ ...task, needs }];

    lacking.push(`${task.id} (needs ${formatList(absent.map(({ id }) => id))})`);
    const commits = formatList(absent.map(({ id, commit }) => `${id} (commit ${commit})`));
    const text =
      `${task.text}\n\nThis task builds on work that is in a pull request, and not in this checkout: ${commits}. Do not redo that work. If the task cannot be done without it, change nothing and ask for it.`.trim();
    return [{ ...task, needs, text: text.length <= TEXT_MAX ? text : task.text }];
  });

  const note = `run without the code of a prerequisite that is only in a pull request: ${formatList(lacking)}. To build on that code, first merge and pull it, or start from its branch`;
  return { list, notes: lacking.length === 0 ? [] : [note] };
}

function formatList(items: readonly string[]): string {
  const shown = items.slice(0, TASKS_SHOWN).join(', ');
  return items.length > TASKS_SHOWN ? `${shown} and ${items.length - TASKS_SHOWN} more` : shown;
}
