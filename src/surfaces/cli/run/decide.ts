/**
 * The implementation of `skein approve` and `skein reject`. They apply to two kinds of thing: a
 * run's changes that are held for review, and a fleet's messages that wait for approval. This file
 * works out which the user means. It handles the changes itself, and leaves the messages to
 * `decideMessages`.
 */
import { taskDetailText } from '../../../core/structures/plain-names.ts';
import { shellWord } from '../../../core/kernel/shell-quote.ts';
import { listTasks } from '../../../operations/repo/open.ts';
import type { Runs } from '../../../operations/repo/index.ts';
import type { LiveRun, ReviewDecision, RunView } from '../../../features/runs/index.ts';
import { dailyBudgetOptions } from '../../../features/runs/config/request.ts';
import { ProblemError, unwrap } from '../../../platform/problem.ts';
import type { Parsed } from '../../shared/flags.ts';
import { waitingMessages } from '../../shared/review.ts';
import { decideMessages } from '../approvals/decision.ts';
import { reviewTarget } from '../approvals/listing.ts';
import { heldTasks } from '../../shared/held-tasks.ts';
import { confirmPlan } from '../confirmation.ts';
import { operate } from '../deployment.ts';
import { continuedSettings, failOnExit, unrepeatedFlagNotes } from './continuing.ts';
import { conflictResolutionOptions } from './resolve-options.ts';
import { askWhichTask } from './chosen-task.ts';
import { heldLines, rememberedPart } from './report.ts';
import { createRunDisplay, superviseRun } from './supervise.ts';
import { readyStatusText } from '../../shared/summary-text.ts';
import { keepReport } from '../../report/write.ts';
import type { RunSummary } from '../../shared/schema.ts';
import { summarise } from '../../shared/summary.ts';
import { emit, type ExitCode, type Reply, type Surface, wantsJson } from '../../shared/surface.ts';
import { clean, type Style, wrap } from '../../shared/terminal.ts';
import { dismissedTasks } from '../../../features/runs/delivery/dismissals.ts';
import { readChangeSizes } from '../../../features/runs/history/task-change.ts';
import { READY, RUNNABLE } from '../../../features/runs/contracts/stored-names.ts';

/**
 * Exits with 0 once every rejection is recorded, or every approved change is on the run's branch
 * and `fail-on` is met. If a rejection has resumed the run, the command ends like `skein resume`.
 */
export function decide(
  decision: ReviewDecision['decision'],
  flags: Parsed,
  surface: Surface,
): Promise<ExitCode | Reply> {
  return operate(flags, surface, reviewTarget(flags), async (deployment) => {
    // Null if the arguments name a run or a task, or if the state directory has no fleet or flow.
    const showsData = decision === 'approve' && flags.on('all') && !flags.on('yes');
    const messages = await waitingMessages(deployment, flags.words, showsData);
    if (deployment.kind === 'postgres' || (messages !== null && flags.words.length > 0)) {
      return decideMessages(decision, messages!, flags, surface);
    }
    const runs = await deployment.runs();
    const held = await heldTasks(runs, flags.words, askWhichTask(surface));
    // Without arguments, the held changes of the newest run take precedence over waiting messages.
    // If there are runs but the lookup failed, `decideChanges` reports that failure.
    const hasChanges = held.ok ? held.value.tasks.length > 0 : (await runs.list()).length > 0;
    if (
      messages !== null &&
      !hasChanges &&
      (!held.ok || messages.flows.some(({ records }) => records.length > 0))
    ) {
      return decideMessages(decision, messages, flags, surface);
    }
    if (decision === 'reject' && flags.on('tell-user')) {
      throw new ProblemError({
        kind: 'usage',
        what: '--tell-user applies to a message, not to the task of a run',
        next: 'skein review',
      });
    }
    return decideChanges(decision, runs, held, flags, surface);
  });
}

async function decideChanges(
  decision: ReviewDecision['decision'],
  runs: Runs,
  held: Awaited<ReturnType<typeof heldTasks>>,
  flags: Parsed,
  surface: Surface,
): Promise<ExitCode> {
  const json = wantsJson(surface, flags.on('json'));
  if (flags.text('key') !== null) {
    throw new ProblemError({
      kind: 'usage',
      what: '--key signs a decision about a message, not about a change',
      next: 'skein review',
    });
  }
  if (!held.ok) throw new ProblemError(held.problem);
  const { run, tasks, named } = held.value;
  const ids = tasks.map(({ spec }) => spec.id);
  if (ids.length === 0) {
    const elsewhere = (await listTasks(runs)).waiting.filter(({ kind }) => kind === 'change');
    const commands = elsewhere
      .slice(0, 10)
      .map((one) => `skein ${decision} ${one.run} ${shellWord(one.task)}`);
    throw new ProblemError({
      kind: 'refused',
      what: `run ${run} has no change that needs review`,
      next: commands.length === 0 ? `skein status ${run}` : 'skein review',
      details: commands,
    });
  }
  if (ids.length > 1 && !named && !flags.on('all')) {
    throw new ProblemError({
      kind: 'usage',
      what: `${ids.length} changes need review: ${ids.join(', ')}; name the tasks, or add --all`,
      next: `skein review ${run}`,
    });
  }
  if (ids.length > 1 && flags.text('change') !== null) {
    throw new ProblemError({
      kind: 'usage',
      what: '--change identifies the change of one task',
      next: `skein ${decision} ${run} TASK --change COMMIT`,
    });
  }
  if (decision === 'approve' && !named && flags.on('all')) {
    const plan = tasks.flatMap(({ spec, needsReview = [] }) => [
      `${spec.id}  ${spec.title}`,
      ...needsReview.map(({ kind, detail }) => `  ${kind}: ${detail}`),
    ]);
    const refused = await confirmPlan(
      flags,
      surface,
      `approves every held change of run ${run}`,
      plan,
    );
    if (refused !== null) throw new ProblemError(refused);
  }
  let { view } = held.value;
  // What the run added to the repository's memory while it carried out each decision.
  const memoryReports: NonNullable<RunView['memory']>[] = [];
  const settings =
    decision === 'reject' ? unwrap(await continuedSettings(flags, surface, runs.repository)) : null;
  // One may end before the next rejection arrives, which then starts another.
  const sessions: LiveRun[] = [];
  for (const [at, { spec, attempts }] of tasks.entries()) {
    const change = flags.text('change') ?? attempts.at(-1)!.change!;
    // A server that runs this command for a person passes that person's name.
    const by = surface.env['SKEIN_ON_BEHALF_OF'] ?? '';
    const decided = await runs.review(run, {
      ...(decision === 'approve' &&
        (await conflictResolutionOptions(flags, surface, runs.repository))),
      ...(settings && dailyBudgetOptions(settings)),
      onResume: (session) => sessions.push(session),
      task: spec.id,
      decision,
      comment: flags.text('message') ?? '',
      change,
      ...(by === '' ? {} : { by }),
    });
    if (!decided.ok) {
      await sessions.at(-1)?.ended;
      const earlier =
        at === 0 ? [] : [`the decision was recorded for ${ids.slice(0, at).join(', ')}`];
      throw new ProblemError({
        ...decided.problem,
        details: [...decided.problem.details, ...earlier],
      });
    }
    view = decided.value;
    if (view.memory !== undefined) memoryReports.push(view.memory);
  }

  const resumed = sessions.at(-1);
  if (resumed !== undefined) {
    const notes = unrepeatedFlagNotes(resumed.view());
    const options = {
      fleet: runs,
      json,
      failOnOpen: settings?.failOnOpen === true,
      agentsFound: [],
      notes,
    };
    return superviseRun(resumed, createRunDisplay(surface, json), surface, options);
  }

  const summary = await refreshSummary(runs, view, surface);
  const results = summary.tasks.filter(({ id }) => ids.includes(id));
  const next = nextCommands(summary);
  const areAllReady = results.every(({ state }) => state === READY);
  const exit = decision === 'reject' ? 0 : areAllReady ? await failOnExit(view, flags, surface) : 1;
  const remembered = memoryReports.flatMap((one) => one.remembered);
  const notes = [...new Set(memoryReports.flatMap((one) => one.notes))];
  const memory = memoryReports.length === 0 ? {} : { remembered, notes };
  emit(
    surface,
    json,
    { schema: 'skein.review-decision.v1', run, decision, tasks: results, ...memory, next, exit },
    (style) => [
      ...results.flatMap((task) => resultLines(decision, task, style)),
      ...rememberedPart({ remembered }, style),
      ...notes.flatMap((note) => wrap(style, clean(note), 0)),
      '',
      ...next.map((line) => `${style.paint('dim', 'next:')}  ${line}`),
    ],
  );
  return exit;
}

/** Summarizes the run. If it has ended, its HTML report is rewritten too. */
async function refreshSummary(runs: Runs, view: RunView, surface: Surface): Promise<RunSummary> {
  const context = {
    versions: surface.versions,
    now: surface.now(),
    failOnOpen: false,
    agentsFound: [],
    notes: [],
    interrupted: false,
    sizes: await readChangeSizes(runs.repository, view),
    dismissed: await dismissedTasks(runs.repository, view),
  };
  const summary = summarise(view, context);
  if (summary.endedAt !== null) await keepReport(runs, summary, view, surface);
  return summary;
}

/**
 * Suggests what to do next. Answering agents and reviewing changes come first. Then the run is
 * resumed if tasks can continue, and otherwise landed. A task in the state `open` was given up, but
 * a resume tries it again.
 */
function nextCommands({ run, tasks: all, endedAt }: RunSummary): string[] {
  const tasks = all.filter(({ dismissed }) => dismissed !== true);
  const hasTaskIn = (...states: readonly string[]): boolean =>
    tasks.some(({ state }) => states.includes(state));
  const replies = tasks.flatMap(({ state, next }) => (state === 'needs-input' ? [next!] : []));
  const review = [...replies, ...(hasTaskIn('held') ? [`skein review ${run}`] : [])];
  if (endedAt === null) return [...review, `skein status ${run}`];
  if (
    hasTaskIn(RUNNABLE, 'queued') ||
    (!hasTaskIn('held', 'needs-input') && hasTaskIn('waiting'))
  ) {
    return [...review, `skein resume ${run}`];
  }
  const retry = hasTaskIn('open') ? [`skein resume ${run}`] : [];
  const land =
    hasTaskIn('held') || (hasTaskIn('open') && !hasTaskIn(READY)) ? [] : [`skein land ${run}`];
  return [...review, ...retry, ...land];
}

function resultLines(
  decision: ReviewDecision['decision'],
  task: RunSummary['tasks'][number],
  style: Style,
): string[] {
  const id = style.paint('strong', clean(task.follows ?? task.id));
  if (decision === 'reject') {
    return [`${id} was rejected; its next attempt receives the diff and your reason`];
  }
  if (task.state === READY) {
    return [
      `${id} is ready as ${task.commit!.slice(0, 9)}`,
      ...wrap(style, clean(readyStatusText(task)), 2),
    ];
  }
  if (task.state === 'held') {
    return [
      `${id} was approved, but checking it on the current tip found more to review`,
      ...heldLines(task, style),
    ];
  }
  if (task.state === 'queued') {
    return [`${id} was approved, but the run stopped before it was committed`];
  }
  return [
    `${id} was approved, but could not be committed on the current tip`,
    ...wrap(style, clean(taskDetailText(task.detail)), 2),
  ];
}
