/**
 * Builds the payloads of the activities that the run's actor starts, from the run's records. The
 * payloads of checks and landings are built in delivery/core/landing-queue.ts. In all of them, the
 * attempt number serves as a fencing token. `budget` is a time limit in milliseconds for a baseline
 * or probe, and an amount of money for an agent or reviewer.
 */
import { assert } from '../../../core/kernel/index.ts';
import { drawId, runningDraws, spendingCap } from '../budget/draws.ts';
import type { work } from '../contracts/index.ts';
import { READY } from '../contracts/stored-names.ts';
import { conversationText, mayAsk } from '../agents/core/conversation.ts';
import {
  authorsQuestion,
  authorsTurn,
  committedReproduction,
  conversationForAuthor,
  currentReproduction,
  isAmended,
} from '../agents/core/revisions.ts';
import { commitMessage } from '../delivery/core/commit-message.ts';
import { guardChecks, tipInstallsOnline } from '../delivery/core/landing-queue.ts';
import { canResolve, carrySettings, resolutionText } from '../delivery/core/conflicts.ts';
import { isPick, mergeClaims, pickClaims } from '../delivery/core/merges.ts';
import { collectAnswers, findQuestions } from '../delivery/core/resolutions.ts';
import { accountedHunks } from '../contracts/accounted-hunks.ts';
import { findEarlierReview } from '../delivery/core/reviewer-tests.ts';
import { withEarlierFailure } from '../tasks/core/earlier-failure.ts';
import { requirementsLeft } from '../verdict/core/objections.ts';
import { lastAttempt, queuedAttempt } from './records.ts';
import type { QueuedTask, TakingTask } from './task-states.ts';
import { mayInstallOnline } from '../verdict/core/review.ts';
import { dependencyResults, earlierField, withoutDecisions } from './results.ts';
import { taskRivals } from '../agents/core/rivals.ts';
import { replyCount } from '../agents/core/turns.ts';

/** More checks than this, as in a large monorepo, would crowd the task out of the prompt. */
const CHECKS_NAMED = 12;

export function baselinePayload(run: work.RunRecord, now: number): work.BaselinePayload {
  const { spec, tip, tipTree = spec.baseTree, deadline } = run;
  return {
    ...checkFields(run),
    commit: tip,
    tree: tipTree,
    budget: Math.max(0, deadline - now),
    ...(spec.regenerate === undefined ? {} : { regenerate: spec.regenerate }),
  };
}

export function probePayload(
  run: work.RunRecord,
  probe: work.ProbeSpec,
  tryNumber: number,
  budget: number,
): work.ProbePayload {
  const { base, baseTree } = run.spec;
  return {
    ...checkFields(run),
    probe,
    fence: tryNumber,
    commit: base,
    tree: baseTree,
    baseline: run.baseline!.blob,
    budget,
  };
}

/**
 * Builds the payload that prepares a workspace. `from` is the commit whose edits the workspace
 * starts with, or null for a clean tree. `installOnline` allows downloading dependencies.
 */
export function workspacePayload(
  run: work.RunRecord,
  tasks: readonly work.TaskRecord[],
  task: work.TaskRecord,
  from: string | null,
): work.WorkspacePayload {
  const { fence: attemptNumber, base, role, isCorrection, isRevision, agent } = lastAttempt(task);
  const { setup, sandbox } = run.spec;

  const drafted = authorsTurn(task).findLast((attempt) => attempt.draft !== undefined);
  const draft = role === undefined ? undefined : (drafted?.draft ?? currentReproduction(task));
  const installOnline =
    mayInstallOnline(run, task.spec) || (from === null && tipInstallsOnline(tasks));

  return {
    ...runFields(run),
    task: task.spec.id,
    ...followsField(task),
    fence: attemptNumber,
    base,
    from,
    ...(from !== null &&
      role === undefined &&
      canResolve(run, task, agent) && { carry: carrySettings(run, task) }),
    ...(draft === undefined ? {} : { draft }),
    ...(isCorrection || isRevision ? { isCorrection: true } : {}),
    setup,
    sandbox,
    installOnline,
  };
}

/**
 * Returns the `follows` field, with which a follow-up task reuses the workspace directory of the
 * original task. A reproduction gets a directory of its own, because agent programs keep their
 * conversations and notes by directory. So does a candidate that runs beside another.
 */
export function followsField({
  follows,
  spec,
  attempts,
  slot = 0,
}: work.TaskRecord): Pick<work.WorkspacePayload, 'follows'> {
  if (attempts.at(-1)?.role !== undefined) return { follows: `${spec.id} (reproduction)` };
  if (slot !== 0) return { follows: `${follows ?? spec.id} (candidate ${slot})` };
  return follows === undefined ? {} : { follows };
}

/**
 * Builds the payload that runs the agent. It includes the errors and decisions of the task's
 * earlier attempts. A rival sees only those of its own attempts, a candidate sees none, and neither
 * side of a reproduction sees the other's.
 */
export function agentPayload(
  run: work.RunRecord,
  task: work.TaskRecord,
  workspace: work.WorkspaceResult,
  tasks: ReadonlyMap<string, work.TaskRecord>,
): work.AgentPayload {
  const { agents, sandbox } = run.spec;
  const attempt = lastAttempt(task);
  const agent = agents.find(({ name }) => name === attempt.agent);
  assert(
    agent,
    `attempt ${task.spec.id}/${attempt.fence} names the unknown agent ${attempt.agent}`,
  );

  const previous = attempt.isEarly
    ? undefined
    : task.attempts.findLast((each) => each !== attempt && each.lane === undefined);
  // `applied` is false if the interrupted attempt's edits did not apply to the new workspace. The
  // agent's conversation (`session`) then describes files that are gone, so drop it.
  const editsLost = previous?.resumable === true && previous.change !== null && !workspace.applied;
  const session = editsLost ? null : task.session;

  const hasRivals = taskRivals(agents, task.spec).length > 0;
  const isRelevant = (earlier: work.AttemptRecord): boolean =>
    earlier !== attempt &&
    earlier.role === attempt.role &&
    !attempt.isCandidate &&
    (!attempt.isRevision || authorsTurn(task).includes(earlier)) &&
    (!hasRivals || earlier.agent === attempt.agent);

  const texts =
    attempt.role === undefined
      ? [resolutionText(task), conversationText(task)]
      : [conversationForAuthor(task)];
  const conversation = texts.filter((text) => text !== null).join('\n\n') || null;

  // The change that conflicted has already corrected what failed before it.
  const correctedUpTo = (task.conflict?.finished && attempt.resolves) ?? 0;
  const failures = task.attempts
    .filter((each) => each.failure !== '' && each.fence > correctedUpTo && isRelevant(each))
    .map((each) => each.failure);

  const asked = authorsQuestion(task);
  const needed = dependencyResults(task.spec, tasks);
  // The author of a reproduction gets no decisions at all, because a task that it needs may be an
  // earlier fix of the same fault.
  const dependencies =
    attempt.role === undefined
      ? needed
      : { ...needed, results: needed.results.map(withoutDecisions) };
  const seesEarlierRuns =
    attempt.role === undefined && !attempt.isCandidate && task.follows === undefined;
  const hasDecisions = dependencies.results.some(
    ({ decisionRecord }) => (decisionRecord?.decisions.length ?? 0) > 0,
  );

  return {
    ...runFields(run),
    task: withEarlierFailure(task.spec),
    fence: attempt.fence,
    agent,
    workspace: workspace.path,
    ...(attempt.role === undefined ? {} : { role: attempt.role }),
    ...checksForAgent(run.spec),
    ...(task.correcting === undefined
      ? { failures }
      : { failures: [task.correcting], isCorrection: true }),
    ...(attempt.isRevision ? { isRevision: true, ...(asked && { question: asked.question }) } : {}),
    session,
    budget: budgetFor(run, tasks, task, agent),
    sandbox,
    continues: previous?.resumable === true && (workspace.applied || session !== null),
    ...(mayAsk(run, task) ? { mayAsk: true } : {}),
    ...(findQuestions(task).length > 0 && { isAnswering: true }),
    ...(conversation === null ? {} : { conversation }),
    ...attachmentFields(run, task),
    ...(task.spec.needs.length + dependencies.results.length === 0 ? {} : { dependencies }),
    ...earlierField(
      task.attempts.filter(isRelevant),
      seesEarlierRuns ? task.spec.inherited?.earlier : undefined,
    ),
    ...(agent.kind === 'model' || hasDecisions
      ? { commits: { run: run.spec.base, attempt: attempt.base } }
      : {}),
  };
}

/** The checks that an agent's prompt names, and the services that it needs to run them. */
export function checksForAgent(
  spec: Pick<work.RunSpec, 'checks' | 'access'>,
): Pick<work.AgentPayload, 'checks' | 'checksOmitted' | 'services'> {
  // An agent has the network, so it is not told to run a step that may publish something.
  const checks = spec.checks.filter(
    ({ step, kind, command }) =>
      step === undefined ||
      (!/[\n;|&]|\{\w+:/.test(command) && (kind !== 'build' || /\bbuild$/.test(command))),
  );
  return {
    checks: checks
      .slice(0, CHECKS_NAMED)
      .map(({ name, command, directory }) => ({ name, command, directory })),
    ...(checks.length > CHECKS_NAMED ? { checksOmitted: checks.length - CHECKS_NAMED } : {}),
    ...servicesField(spec),
  };
}

/** An agent gets the services of the tests, or else those of any check. */
function servicesField({
  checks,
  access,
}: Pick<work.RunSpec, 'checks' | 'access'>): Pick<work.AgentPayload, 'services'> {
  const withServices = checks.filter(({ job }) => (job?.services.length ?? 0) > 0);
  const check = withServices.find(({ kind }) => kind === 'tests') ?? withServices.at(-1);
  if (
    check === undefined &&
    (access?.privateServices ?? access?.composeServices ?? []).length === 0
  ) {
    return {};
  }
  return { services: { checks: check === undefined ? [] : [check], ...(access && { access }) } };
}

/**
 * Builds the payload that collects the agent's diff from its workspace and screens it.
 *
 * `guards` are the check commands of landed and queued tasks. If a task claims a file by name,
 * edits to that file are normally exempt from review. `waivesNothing` turns the exemption off, for
 * merges and for tasks that a person added to a live run (`addedBy`).
 */
export function takePayload(
  run: work.RunRecord,
  tasks: readonly work.TaskRecord[],
  task: TakingTask,
): work.TakePayload {
  const { fence: attemptNumber, base, role, agent, editedBy, resolves } = lastAttempt(task);
  const { merge, conflict } = task;
  const earlier = tasks.filter(({ state, landing }) => state === READY || landing !== null);
  const isRevised = conflict?.finished?.replies !== replyCount(task);
  const answers = collectAnswers(task);

  return {
    ...runFields(run),
    task: task.spec.id,
    fence: attemptNumber,
    workspace: task.workspace,
    base,
    spec: task.spec,
    ...(role === undefined ? {} : { reproductionBy: agent }),
    ...(editedBy === undefined ? {} : { isEdit: true }),
    ...(task.addedBy === undefined ? {} : { waivesNothing: true }),
    ...(isAmended(task) ? { holdsUnclaimed: true } : {}),
    checks: run.spec.checks,
    guards: guardChecks(earlier).map(({ command }) => command),
    ...(run.spec.regenerate === undefined ? {} : { derived: run.spec.regenerate.paths }),
    ...(conflict &&
      resolves !== undefined && {
        resolves: {
          ...carrySettings(run, task),
          change: conflict.change,
          ...(isRevised && { isRevised }),
        },
      }),
    ...(answers && { answers }),
    ...(conflict?.approved &&
      role === undefined && {
        approved: conflict.approved.change,
        approvedReasons: conflict.approved.approval.reasons,
      }),
    ...(isPick(task) && { spec: { ...task.spec, claims: pickClaims(tasks, task) } }),
    ...(merge?.prepared === undefined || isPick(task)
      ? {}
      : {
          merge: {
            commit: merge.commit,
            onto: merge.prepared.onto,
            ...(merge.prepared.combines && {
              attributes: run.spec.base,
              combines: merge.prepared.combines,
            }),
          },
          spec: { ...task.spec, claims: mergeClaims(tasks) },
          waivesNothing: true,
        }),
  };
}

/**
 * Builds the payload that vets a collected change with quick checks before it enters the landing
 * queue. `unstable` lists the checks and tests that were flaky in the baseline, and `serial` is
 * true if checks must not run concurrently.
 */
export function vetPayload(
  run: work.RunRecord,
  task: work.TaskRecord,
  taken: work.TakeResult,
): work.VetPayload {
  const { blob, unstable, serial } = run.baseline!;
  const { fence: attemptNumber, base, agent, baseline = blob } = lastAttempt(task);
  return {
    ...checkFields(run),
    task: task.spec,
    fence: attemptNumber,
    change: taken.commit,
    tree: taken.tree,
    base,
    paths: taken.files.map(({ path }) => path),
    folders: taken.folders,
    agent,
    baseline,
    unstable: [...unstable, ...(task.merge?.prepared?.unstable ?? [])],
    serial,
    ...(run.spec.regenerate === undefined && committedReproduction(task) === undefined
      ? {}
      : { regenerates: true }),
  };
}

export function reviewerPayload(
  run: work.RunRecord,
  task: work.TaskRecord,
  tasks: ReadonlyMap<string, work.TaskRecord>,
  reviewer: work.AgentSpec,
): work.ReviewerPayload {
  const { setup, sandbox } = run.spec;
  const { fence: attemptNumber, base, change, patch, assessment } = lastAttempt(task);
  const draft = findEarlierReview(task)?.tests;
  const accounted = accountedHunks(task.attempts);
  const conversation = conversationText(task);
  return {
    ...runFields(run),
    task:
      conversation === null
        ? task.spec
        : { ...task.spec, text: `${task.spec.text}\n\n${conversation}` },
    fence: attemptNumber,
    agent: reviewer,
    budget: budgetFor(run, tasks, task, reviewer),
    sandbox,
    base,
    change: change!,
    patch: patch!,
    setup,
    ...attachmentFields(run, task),
    ...checksForAgent(run.spec),
    requirements: requirementsLeft(assessment?.measured),
    installOnline: mayInstallOnline(run, task.spec),
    ...(draft && { draft }),
    ...(accounted.length > 0 && { accounted }),
  };
}

function attachmentFields(
  { spec }: work.RunRecord,
  { messages = [] }: work.TaskRecord,
): Pick<work.AgentPayload, 'attachments' | 'images'> {
  const images = [spec, ...messages].flatMap((source) => source.images ?? []);
  return {
    ...(spec.attachments !== undefined && { attachments: spec.attachments }),
    ...(images.length > 0 && { images }),
  };
}

/** What the cost limits have left for the agent that now starts on `task`. */
function budgetFor(
  run: work.RunRecord,
  tasks: ReadonlyMap<string, work.TaskRecord>,
  task: work.TaskRecord,
  agent: work.AgentSpec,
): number | null {
  const own = drawId(task.spec.id, lastAttempt(task).fence);
  const others = runningDraws(run, tasks.values()).filter(({ id }) => id !== own);
  return spendingCap(run, others, agent);
}

/** Builds the payload that applies a queued change on top of the commit `onto`. */
export function composePayload(
  run: work.RunRecord,
  task: QueuedTask,
  onto: string,
  now: number,
): work.ComposePayload {
  const { fence: attemptNumber, change, base } = task.landing;
  const message = commitMessage({
    run: run.spec,
    task: task.spec,
    attempt: queuedAttempt(task),
    merge: task.merge,
  });
  const time = Math.floor(now / 1000);
  const payload = {
    ...runFields(run),
    task: task.spec.id,
    fence: attemptNumber,
    change,
    base,
    onto,
    message,
    time,
    attributes: run.spec.base,
  };

  if (task.merge?.prepared === undefined) return { ...payload, combines: 'all' };
  if (isPick(task)) return { ...payload, onto: task.merge.commit };
  return {
    ...payload,
    combines: 'prose',
    merge: task.merge.commit,
    base: task.merge.prepared.onto,
  };
}

function runFields({
  spec: { run, repository },
}: work.RunRecord): Pick<work.RunSpec, 'run' | 'repository'> {
  return { run, repository };
}

function checkFields(
  run: work.RunRecord,
): Pick<work.RunSpec, 'run' | 'repository' | 'checks' | 'setup' | 'sandbox'> {
  const { checks, setup, sandbox } = run.spec;
  return { ...runFields(run), checks, setup, sandbox };
}
