/**
 * `openRuns`: every operation on the runs, halts and ledgers of one repository. The operations are
 * in the files beside this one.
 */
// oxlint-disable-next-line import/no-unassigned-import -- registers the schema validator for the code that this file loads
import '../../runtime/embedded/schema-library.ts';
import { existsSync } from 'node:fs';
import { basename, dirname, join, resolve } from 'node:path';
import { checkArgument, checkOptions, is } from '../../core/kernel/options.ts';
import { withCheckedArguments } from './arguments.ts';
import type { GitIo } from '../../features/runs/workspace/io/index.ts';
import { direct } from '../../runtime/embedded/exec.ts';
import { repositoryPlaces } from '../../runtime/embedded/places.ts';
import type { AgentMemory } from '../../features/runs/types.ts';
import { Halts } from '../../platform/halt/halts.ts';
import { refuse } from '../../platform/problem.ts';
import type { Outcome } from '../../platform/types.ts';
import { isRestoring } from '../backup/restoring.ts';
import type { Runs } from './types.ts';
import {
  type Site,
  listRuns,
  readRun,
  runMetrics,
  runEvidence,
  saveReport,
  savedReport,
  runAccess,
} from './run-records.ts';
import { dismiss, land, publish, publishTasks, recordSent } from './land.ts';
import type { PreviewListener, TaskPreview } from './preview.ts';
import type { TaskList } from './task-list.ts';
import { liftHalt, thaw } from './lift-halts.ts';
import { orderHalt } from './run-halts.ts';

/**
 * Opens the git repository that contains the directory `cwd`, and finishes an interrupted
 * `skein restore` there.
 *
 * With `home`, opens that state directory instead. If it is not the `.skein` of a repository, it
 * has halts, ledgers and dead letters, but no runs.
 *
 * The limits and the sandbox setting of the repository's `skein.yaml` apply wherever a request sets
 * none. `sandbox: false` is like `--no-sandbox` on every command.
 *
 * Expected failures, such as a directory outside any repository, resolve to
 * `{ ok: false, problem }`. A rejected promise is a bug.
 *
 * @example
 * const opened = await openRuns(process.cwd());
 * if (!opened.ok) throw new Error(opened.problem.what);
 * for (const { run, landed, tasks } of await opened.value.list()) console.log(`run ${run}: ${landed} of ${tasks} done`);
 */
export async function openRuns(
  cwd: string,
  options: { readonly home?: string; readonly sandbox?: boolean } = {},
): Promise<Outcome<Runs>> {
  checkArgument('openRuns', 'cwd', cwd, is.path);
  checkOptions('openRuns', options, { home: is.path, sandbox: is.boolean });
  const { home, sandbox } = options;
  if (home === undefined) return openRepository(cwd, sandbox);
  const path = resolve(cwd, home);
  const parent = dirname(path);
  if (basename(path) === '.skein' && existsSync(join(parent, '.git'))) {
    const opened = await openRepository(parent, sandbox);
    // If the repository cannot be opened, go on to open the state directory alone: a halt must work
    // even where git is missing or refuses the repository.
    if (opened.ok || !existsSync(path) || isRestoring(parent)) return opened;
  }
  if (isRestoring(parent, path)) {
    const restored = await (await import('../backup/restore.ts')).finishRestore(parent, path);
    if (!restored.ok) return restored;
  }
  const places = repositoryPlaces(parent, process.env, path);
  return {
    ok: true,
    value: createRuns({
      io: { exec: direct },
      repository: parent,
      hasGit: false,
      places,
      halts: new Halts(places),
    }),
  };
}

async function openRepository(cwd: string, sandbox: boolean | undefined): Promise<Outcome<Runs>> {
  const io: GitIo = { exec: direct };
  const { locateRepository } = await import('../../features/runs/workspace/io/repository/open.ts');
  const found = await locateRepository(io, cwd);
  if (!found.ok) return refuse({ kind: 'missing', what: found.message, next: found.todo });
  const { top } = found;
  if (isRestoring(top)) {
    const restored = await (await import('../backup/restore.ts')).finishRestore(top);
    if (!restored.ok) return restored;
  }
  const places = repositoryPlaces(top);
  return {
    ok: true,
    value: createRuns({
      io,
      repository: top,
      hasGit: true,
      places,
      halts: new Halts(places),
      sandbox,
    }),
  };
}

/** The `Site` (repository, paths and halts) behind each `Runs` object. */
const sites = new WeakMap<Runs, Site>();

/**
 * Returns a `Runs` for the same directory that attributes its halt orders to `person`. A server
 * uses it to sign on a user's behalf.
 */
export function actingFor(runs: Runs, person: string): Runs {
  const site = sites.get(runs);
  return site === undefined ? runs : createRuns({ ...site, halts: new Halts(site.places, person) });
}

/**
 * Returns a view of the same repository in which runs use `memory` instead of the repository's own
 * memory.
 */
export function usingMemory(runs: Runs, memory: AgentMemory): Runs {
  return createRuns({ ...sites.get(runs)!, memory });
}

/** Records sent notifications in the run's ledger. Returns a warning if that failed. */
export function recordNotifications(
  runs: Runs,
  run: string,
  sent: Parameters<typeof recordSent>[2],
): Promise<string[]> {
  return recordSent(sites.get(runs)!, run, sent);
}

/** Lists the tasks that need a person: those of all runs, or of `only` one. */
export async function listTasks(runs: Runs, only?: string): Promise<TaskList> {
  return (await import('./task-list.ts')).readTaskList(siteOf(runs), only);
}

export async function listTaskIds(runs: Runs): Promise<Map<string, string[]>> {
  return (await import('./task-list.ts')).readTaskIds(siteOf(runs));
}

/** Starts a task's application in the sandbox. Throws `ProblemError` if it cannot start. */
export async function previewTask(
  runs: Runs,
  run: string,
  task: string,
  listener: PreviewListener,
): Promise<TaskPreview> {
  return (await import('./preview.ts')).previewTask(siteOf(runs), run, task, listener);
}

export function siteOf(runs: Runs): Site {
  const places = repositoryPlaces(runs.repository, process.env, runs.home);
  return (
    sites.get(runs) ?? {
      io: { exec: direct },
      repository: runs.repository,
      hasGit: true,
      places,
      halts: new Halts(places),
    }
  );
}

function createRuns(site: Site): Runs {
  const { repository, places, halts } = site;
  // Loaded on demand, because `status` and `halt` must start quickly.
  const loadRunStart = () => import('./run-start.ts');
  const loadTaskEditing = () => import('../../features/runs/delivery/edit-tasks.ts');
  const loadLedgers = () => import('./ledger-queries.ts');
  const loadRetention = () => import('./retention.ts');
  const loadReputation = () => import('../../features/runs/history/reputation/reputation.ts');
  const runs = withCheckedArguments({
    repository,
    home: places.home,

    prepare: async (request) => (await loadRunStart()).prepareRun(site, request),
    draft: async (request, options) =>
      (await import('./draft-plan.ts')).draftPlan(site, request, options),
    check: async (options = {}) => (await import('./check-change.ts')).check(site, options),
    start: async (prepared, options) => (await loadRunStart()).startRun(site, prepared, options),
    resume: async (run, limits, options) =>
      (await loadRunStart()).resumeRun(site, run, limits, options),
    raised: async (run, limits) => (await loadRunStart()).limitsRaisedBy(site, run, limits),
    review: async (run, decision) => (await loadRunStart()).decideReview(site, run, decision),
    reply: async (run, task, text, options = {}) =>
      (await loadRunStart()).reply(site, run, task, text, options),
    merge: async (run, commit, options = {}) =>
      (await loadRunStart()).merge(site, run, commit, options),
    open: async (run, task) =>
      (await import('../../features/runs/delivery/reply-to-task.ts')).openTask(
        { ...site, ...runAccess(site, run) },
        task,
      ),
    addTasks: async (run, file, options = {}) =>
      (await loadTaskEditing()).addTasks(runAccess(site, run), run, file, options),
    addTask: async (run, task, options = {}) =>
      (await loadTaskEditing()).addTask(runAccess(site, run), run, task, options),
    cancelTask: async (run, task, options = {}) =>
      (await loadTaskEditing()).cancelTask(runAccess(site, run), run, task, options),
    dismissTask: (run, task, options = {}) => dismiss(site, run, task, options.by),

    list: () => listRuns(site),
    read: (run) => readRun(site, run),
    metrics: (run) => runMetrics(site, run),
    evidence: (run, commits) => runEvidence(site, run, commits),
    keepReport: (run, page) => saveReport(site, run, page),
    reportOf: (run) => savedReport(site, run),

    land: (run, tasks, options) => land(site, run, tasks, options),
    publish: (run, text, options) => publish(site, run, text, options),
    publishTasks: (run, tasks, options) => publishTasks(site, run, tasks, options),

    drop: async (run, options) => (await loadRetention()).dropRun(site, run, options),
    prune: async (options) => (await loadRetention()).pruneRuns(site, options),

    agents: async (configured = []) => (await loadReputation()).listAgents(site, configured),
    resetAgent: async (name) => (await loadReputation()).resetAgent(site, name),

    halt: (request) => orderHalt(site, request),
    resumeHalt: (id, reason, key) => liftHalt(site, id, reason, key),
    thaw: (scope, key) => thaw(site, scope, key),
    halts: () => halts.list(),
    operators: (key) => halts.operators(key),
    setOperators: (authority, key) => halts.setOperators(authority, key),
    drill: async () => (await import('../../platform/halt/drill.ts')).drill(places),

    verify: async (run, options) => (await loadLedgers()).verifyOne(site, run, options),
    verifyAll: async (against, options) =>
      (await loadLedgers()).verifyAll(site, against, options?.since === 'against'),
    prove: async (run, entry) => (await loadLedgers()).prove(site, run, entry),
    replay: async (run) => (await loadLedgers()).replay(site, run),
    explain: async (run, subject) => (await loadLedgers()).explain(site, run, subject),
    fork: async (run, entry) => (await loadLedgers()).fork(site, run, entry),
    deadLetters: async (run) => (await loadLedgers()).readLetters(site, run),
    settleDeadLetter: async (run, key, action) =>
      (await loadLedgers()).decideLetter(site, run, key, action),
  });
  sites.set(runs, site);
  return runs;
}
