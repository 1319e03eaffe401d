/**
 * Delivers the work of a run: to the checked-out branch, or as a pull request. The run's ledger
 * records deliveries and "outward actions", which change something outside the machine, such as a
 * push.
 *
 * A `Site` is the repository with its paths and halts. For a stored run, `reading.owner` is the
 * process that has it open, or null.
 */
import { READY } from '../../features/runs/contracts/stored-names.ts';
import { setTimeout as sleep } from 'node:timers/promises';
import type { work } from '../../features/runs/contracts/index.ts';
import { errorMessage } from '../../core/kernel/index.ts';
import { shellWord } from '../../core/kernel/shell-quote.ts';
import { nextStep } from '../../platform/next-step.ts';
import { ProblemError, refuse, unwrap } from '../../platform/problem.ts';
import type { Outcome } from '../../platform/types.ts';
import type {
  RunRequest,
  LandOptions,
  LandReport,
  PublishOptions,
  PullRequest,
  ResolveOptions,
  TaskPullRequest,
} from '../../features/runs/types.ts';
import type { Resolver } from '../../features/runs/delivery/conflicts/request-resolution.ts';
import type { LandSite } from '../../features/runs/delivery/land-site.ts';
import { type Site, storedRun } from './run-records.ts';

// A ledger write is retried, because a host that is starting or closing owns the run's store but
// does not accept commands.
const RECORD_TRIES = 150;
const RECORD_RETRY_MS = 200;
const ACTIONS_PER_MESSAGE = 100;
const SETTLED: ReadonlySet<work.TaskState> = new Set([
  READY,
  'held',
  'needs-input',
  'open',
  'failed',
  'blocked',
]);

type Entry =
  | { readonly kind: 'delivery'; readonly delivery: work.Delivery }
  | { readonly kind: 'dismissal'; readonly dismissal: work.Dismissal }
  | { readonly kind: 'outward'; readonly outward: work.Outward };

/**
 * Lands a run, or the given tasks of it, on the checked-out branch. If `options.by` names a person,
 * the landing is also recorded in the run's ledger. That is impossible for an interrupted run (no
 * owner and no end time), so such a run is then refused.
 */
export async function land(
  site: Site,
  run: string,
  tasks: readonly string[],
  options: LandOptions = {},
): Promise<Outcome<LandReport>> {
  const stored = await storedRun(site, run);
  if (!stored.ok) return stored;
  const { landRun } = await import('../../features/runs/delivery/land-run.ts');
  const { specForLanding } = await import('./stored-sandbox.ts');
  const { run: record } = stored.value.view;
  const view = {
    ...stored.value.view,
    run: { ...record, spec: await specForLanding(site, record.spec) },
  };
  const { by = '', dryRun = false } = options;
  const resolve = resolverFor(site, run, options);
  if (by === '' || dryRun) {
    return landRun({ ...landSite(site), parseChecks }, view, tasks, options, resolve);
  }
  const recordable = await checkRecordable(site, run, 'a landing');
  if (!recordable.ok) return recordable;
  const landed = await landRun({ ...landSite(site), parseChecks }, view, tasks, options, resolve);
  if (!landed.ok || landed.value.how === 'already there') return landed;
  const { branch, from, to, notes = [] } = landed.value;
  const failure = await recordInLedger(site, by, (person) => ({
    kind: 'delivery',
    delivery: { run, by: person, branch, from, to },
  })).catch(errorMessage);
  if (failure === null) return landed;
  return {
    ok: true,
    value: {
      ...landed.value,
      notes: [...notes, `the ledger may not have this landing: ${failure}`],
    },
  };
}

/**
 * Fails for an interrupted run, whose ledger cannot be opened without restarting its agents.
 * `action` is what would be missing.
 */
export async function checkRecordable(
  site: Site,
  run: string,
  action: string,
): Promise<Outcome<null>> {
  const stored = await storedRun(site, run);
  if (!stored.ok) return stored;
  const isInterrupted =
    stored.value.reading.owner === null && stored.value.view.run.endedAt === null;
  if (!isInterrupted) return { ok: true, value: null };
  const what = `run ${run} was interrupted, so its ledger cannot record ${action}`;
  return refuse({ kind: 'refused', what, ...nextStep('resume-run', run) });
}

function landSite(site: Site): Site & LandSite {
  return {
    ...site,
    sandboxProblem: async (spec) =>
      (await import('./stored-sandbox.ts')).storedSandboxProblem(site, spec),
  };
}

async function parseChecks(text: string): Promise<Pick<RunRequest, 'checks' | 'jobs'>> {
  const { configuredChecks, configuredJobs, parseSkeinText } =
    await import('../../features/runs/config/index.ts');
  const file = unwrap(await parseSkeinText(text));
  return {
    checks: configuredChecks([], file),
    ...(file.jobs && { jobs: configuredJobs(file.jobs) }),
  };
}

/** Records in the run's ledger that a person has set a task aside, together with its follow-ups. */
export async function dismiss(
  site: Site,
  run: string,
  id: string,
  by = '',
): Promise<Outcome<work.TaskRecord>> {
  const stored = await storedRun(site, run);
  if (!stored.ok) return stored;
  const { view, reading } = stored.value;
  const { catchProblem, findTask } = await import('../../features/runs/delivery/reply-to-task.ts');
  const { originalId, progressMark } = await import('../../features/runs/delivery/dismissals.ts');
  return catchProblem(async () => {
    const task = findTask(view, id);
    if (reading.owner !== null && !SETTLED.has(task.state)) {
      throw new ProblemError({
        kind: 'refused',
        what: `task ${id} is still in progress`,
        next: `skein task cancel ${shellWord(id)} --run ${run}`,
        step: { action: 'show-run', run, task: id },
      });
    }
    if (reading.owner === null && view.run.endedAt === null) {
      throw new ProblemError({
        kind: 'refused',
        what: `run ${run} was interrupted, so its ledger cannot record that`,
        next: `skein resume ${run}, or skein runs drop ${run}`,
        step: { action: 'resume-run', run },
      });
    }
    const dismissal = { run, task: originalId(task), mark: progressMark(task) };
    const failure = await recordInLedger(site, by, (person) => ({
      kind: 'dismissal',
      dismissal: { ...dismissal, by: person },
    }));
    if (failure !== null) {
      throw new ProblemError({
        kind: 'refused',
        what: `task ${id} was not dismissed: ${failure}`,
        ...nextStep('show-run', run),
      });
    }
    return task;
  });
}

/**
 * Records outward actions, such as pushes and pull requests, in the run's ledger. Returns a warning
 * if that failed.
 */
export async function recordSent(
  site: Site,
  run: string,
  all: readonly work.OutwardAction[],
): Promise<string[]> {
  for (let start = 0; start < all.length; start += ACTIONS_PER_MESSAGE) {
    const actions = all.slice(start, start + ACTIONS_PER_MESSAGE);
    const failure = await recordInLedger(site, '', (by) => ({
      kind: 'outward',
      outward: { run, by, actions },
    })).catch(errorMessage);
    if (failure !== null) return [`the ledger may not have what was sent: ${failure}`];
  }
  return [];
}

/**
 * Appends an entry to a run's ledger: through its host if the run is live, and otherwise by
 * reopening the ended run. `by` is first resolved to a person's name, which `buildEntry` receives.
 * Returns null on success, and otherwise the reason for the failure.
 */
async function recordInLedger(
  site: Site,
  by: string,
  buildEntry: (person: string) => Entry,
): Promise<string | null> {
  const { resolvePersonName, sendSigned } =
    await import('../../features/runs/delivery/signed-commands.ts');
  const entry = buildEntry(await resolvePersonName(site.repository, by));
  const data =
    entry.kind === 'delivery'
      ? entry.delivery
      : entry.kind === 'dismissal'
        ? entry.dismissal
        : entry.outward;
  for (let tries = 0; tries < RECORD_TRIES; tries++) {
    const stored = await storedRun(site, data.run);
    if (!stored.ok) return stored.problem.what;
    const { view, reading } = stored.value;
    if (reading.owner === null) {
      if (view.run.endedAt === null) return 'the run was interrupted';
      const live = await (await import('./run-start.ts')).reopenRun(site, view, entry);
      return live.ok ? live.value.ended.then(() => null) : live.problem.what;
    }
    const reply = await sendSigned(site.places, entry.kind, data);
    if (reply.kind === 'answer') return reply.answer.ok ? null : reply.answer.detail;
    if (reply.kind === 'no-answer') return reply.detail;
    await sleep(RECORD_RETRY_MS);
  }
  return "the run's host does not listen";
}

export async function publish(
  site: Site,
  run: string,
  text: { readonly title: string; readonly body: string } | null,
  options: PublishOptions = {},
): Promise<Outcome<PullRequest>> {
  const stored = await storedRun(site, run);
  if (!stored.ok) return stored;
  const { publishRun } = await import('../../features/runs/delivery/publish-run.ts');
  const { view } = stored.value;
  return withRecordedActions(
    site,
    run,
    (recordingSite) =>
      publishRun(recordingSite, view, text, options, resolverFor(site, run, options)),
    withNotes,
  );
}

export async function publishTasks(
  site: Site,
  run: string,
  tasks: readonly string[],
  options: PublishOptions = {},
): Promise<Outcome<readonly TaskPullRequest[]>> {
  const stored = await storedRun(site, run);
  if (!stored.ok) return stored;
  const publishing = await import('../../features/runs/delivery/publish-tasks.ts');
  return withRecordedActions(
    site,
    run,
    (recordingSite) =>
      publishing.publishTasks(
        recordingSite,
        stored.value.view,
        tasks,
        options,
        resolverFor(site, run, options),
      ),
    (results, notes) => results.map((result) => withNotes(result, notes)),
  );
}

/**
 * Calls `send` and records its outward actions in the ledger, even if it fails. If recording fails,
 * `annotate` adds the warning to the result.
 */
async function withRecordedActions<T>(
  site: Site,
  run: string,
  send: (site: Site & LandSite) => Promise<Outcome<T>>,
  annotate: (value: T, notes: readonly string[]) => T,
): Promise<Outcome<T>> {
  const recordable = await checkRecordable(site, run, 'a push');
  if (!recordable.ok) return recordable;

  const actions: work.OutwardAction[] = [];
  const outcome = await send({ ...landSite(site), onSent: (action) => actions.push(action) }).catch(
    async (error: unknown) => {
      await recordSent(site, run, actions);
      throw error;
    },
  );
  const notes = await recordSent(site, run, actions);
  if (notes.length === 0) return outcome;
  if (outcome.ok) return { ok: true, value: annotate(outcome.value, notes) };
  return {
    ok: false,
    problem: { ...outcome.problem, details: [...outcome.problem.details, ...notes] },
  };
}

function withNotes<T extends PullRequest>(result: T, notes: readonly string[]): T {
  return { ...result, notes: [...(result.notes ?? []), ...notes] };
}

/**
 * Returns a function that asks the run to resolve a merge conflict, or undefined unless
 * `options.resolve` is set.
 */
function resolverFor(site: Site, run: string, options: ResolveOptions): Resolver | undefined {
  if (options.resolve !== true) return undefined;
  // Loaded at the first conflict, because most landings have none.
  return async (...request) =>
    (await (await import('./run-start.ts')).resolver(site, run, options))(...request);
}
