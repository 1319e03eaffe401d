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

type Mutable<T> = { -readonly [Key in keyof T]: T[Key] };
type Fields<Payload, Name extends keyof Payload> = Mutable<Pick<Payload, Name>>;

export function baselinePayload(run: work.RunRecord, now: number): work.BaselinePayload {
  const { spec, tip, tipTree = spec.baseTree, deadline } = run;
  const budget = Math.max(0, deadline - now);
  const payload = { ...checkFields(run), commit: tip, tree: tipTree, budget };
  return spec.regenerate === undefined ? payload : { ...payload, regenerate: spec.regenerate };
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
  const earlierWork: Fields<work.WorkspacePayload, 'carry' | 'draft' | 'isCorrection'> = {};
  if (from !== null && role === undefined && canResolve(run, task, agent)) {
    earlierWork.carry = carrySettings(run, task);
  }
  if (draft !== undefined) earlierWork.draft = draft;
  if (isCorrection || isRevision) earlierWork.isCorrection = true;

  const installOnline =
    mayInstallOnline(run, task.spec) || (from === null && tipInstallsOnline(tasks));
  return {
    ...runFields(run),
    task: task.spec.id,
    ...followsField(task),
    fence: attemptNumber,
    base,
    from,
    ...earlierWork,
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

  const lastFollowed = task.attempts.findLast(
    (other) => other !== attempt && other.lane === undefined,
  );
  const previous = attempt.isEarly ? undefined : lastFollowed;
  // `applied` is false if the interrupted attempt's edits did not apply to the new workspace. The
  // agent's conversation (`session`) then describes files that are gone, so drop it.
  const editsLost = previous?.resumable === true && previous.change !== null && !workspace.applied;
  const session = editsLost ? null : task.session;

  const visible = visibleAttempts(agents, task);
  const dependencies = visibleDependencies(task, tasks);
  const hasDependencies = task.spec.needs.length + dependencies.results.length > 0;
  const seesEarlierRuns =
    attempt.role === undefined && !attempt.isCandidate && task.follows === undefined;
  const earlierRuns = seesEarlierRuns ? task.spec.inherited?.earlier : undefined;

  const payload: Mutable<work.AgentPayload> = {
    ...runFields(run),
    task: withEarlierFailure(task.spec),
    fence: attempt.fence,
    agent,
    workspace: workspace.path,
    ...(attempt.role && { role: attempt.role }),
    ...checksForAgent(run.spec),
    ...feedbackFields(task, visible),
    session,
    budget: budgetFor(run, tasks, task, agent),
    sandbox,
    continues: previous?.resumable === true && (workspace.applied || session !== null),
    ...conversationFields(run, task),
    ...attachmentFields(run, task),
    ...(hasDependencies && { dependencies }),
    ...earlierField(visible, earlierRuns),
  };

  const hasDecisions = dependencies.results.some(
    ({ decisionRecord }) => (decisionRecord?.decisions.length ?? 0) > 0,
  );
  if (agent.kind === 'model' || hasDecisions) {
    payload.commits = { run: run.spec.base, attempt: attempt.base };
  }
  return payload;
}

/** The earlier attempts whose errors and decisions the task's last attempt may see. */
function visibleAttempts(
  agents: work.RunSpec['agents'],
  task: work.TaskRecord,
): work.AttemptRecord[] {
  const attempt = lastAttempt(task);
  if (attempt.isCandidate) return [];

  const hasRivals = taskRivals(agents, task.spec).length > 0;
  return task.attempts.filter(
    (earlier) =>
      earlier !== attempt &&
      earlier.role === attempt.role &&
      (!attempt.isRevision || authorsTurn(task).includes(earlier)) &&
      (!hasRivals || earlier.agent === attempt.agent),
  );
}

function visibleDependencies(
  task: work.TaskRecord,
  tasks: ReadonlyMap<string, work.TaskRecord>,
): work.Dependencies {
  const needed = dependencyResults(task.spec, tasks);
  if (lastAttempt(task).role === undefined) return needed;
  // The author of a reproduction gets no decisions at all, because a task that it needs may be an
  // earlier fix of the same fault.
  return { ...needed, results: needed.results.map(withoutDecisions) };
}

/** Tells the agent what went wrong before, and whether it corrects or revises a reproduction. */
function feedbackFields(task: work.TaskRecord, visible: readonly work.AttemptRecord[]) {
  const { resolves, isRevision } = lastAttempt(task);
  // The change that conflicted has already corrected what failed before it.
  const correctedUpTo = (task.conflict?.finished && resolves) ?? 0;
  const failures = visible
    .filter((earlier) => earlier.failure !== '' && earlier.fence > correctedUpTo)
    .map(({ failure }) => failure);

  const fields: Fields<work.AgentPayload, 'failures' | 'isCorrection' | 'isRevision' | 'question'> =
    { failures };
  if (task.correcting !== undefined) {
    fields.failures = [task.correcting];
    fields.isCorrection = true;
  }
  if (isRevision) {
    fields.isRevision = true;
    const asked = authorsQuestion(task);
    if (asked) fields.question = asked.question;
  }
  return fields;
}

function conversationFields(run: work.RunRecord, task: work.TaskRecord) {
  const isAuthor = lastAttempt(task).role !== undefined;
  const texts = isAuthor
    ? [conversationForAuthor(task)]
    : [resolutionText(task), conversationText(task)];
  const conversation = texts.filter((text) => text !== null).join('\n\n');

  const fields: Fields<work.AgentPayload, 'mayAsk' | 'isAnswering' | 'conversation'> = {};
  if (mayAsk(run, task)) fields.mayAsk = true;
  if (findQuestions(task).length > 0) fields.isAnswering = true;
  if (conversation !== '') fields.conversation = conversation;
  return fields;
}

/** The checks that an agent's prompt names, and the services that it needs to run them. */
export function checksForAgent(
  spec: Pick<work.RunSpec, 'checks' | 'access'>,
): Pick<work.AgentPayload, 'checks' | 'checksOmitted' | 'services'> {
  const checks = spec.checks.filter(isSafeForAgent);
  const named = checks
    .slice(0, CHECKS_NAMED)
    .map(({ name, command, directory }) => ({ name, command, directory }));
  const checksOmitted = checks.length - named.length;
  return { checks: named, ...(checksOmitted > 0 && { checksOmitted }), ...servicesField(spec) };
}

/** An agent has the network, so it is not told to run a step that may publish something. */
function isSafeForAgent({ step, kind, command }: work.CheckSpec): boolean {
  if (step === undefined) return true;
  const isPlainCommand = !/[\n;|&]|\{\w+:/.test(command);
  return isPlainCommand && (kind !== 'build' || /\bbuild$/.test(command));
}

/** An agent gets the services of the tests, or else those of any check. */
function servicesField({
  checks,
  access,
}: Pick<work.RunSpec, 'checks' | 'access'>): Pick<work.AgentPayload, 'services'> {
  const withServices = checks.filter(({ job }) => (job?.services.length ?? 0) > 0);
  const check = withServices.find(({ kind }) => kind === 'tests') ?? withServices.at(-1);
  const configured = access?.privateServices ?? access?.composeServices ?? [];
  if (check === undefined && configured.length === 0) return {};

  const services = { checks: check === undefined ? [] : [check] };
  return { services: access ? { ...services, access } : services };
}

/**
 * Builds the payload that collects the agent's diff from its workspace and screens it.
 *
 * `guards` are the check commands of ready and queued tasks. If a task claims a file by name,
 * edits to that file are normally exempt from review. `waivesNothing` turns the exemption off, for
 * merges and for tasks that a person added to a live run (`addedBy`).
 */
export function takePayload(
  run: work.RunRecord,
  tasks: readonly work.TaskRecord[],
  task: TakingTask,
): work.TakePayload {
  const { fence: attemptNumber, base, role, agent, editedBy, resolves } = lastAttempt(task);
  const { conflict } = task;

  const origin: Fields<
    work.TakePayload,
    'reproductionBy' | 'isEdit' | 'waivesNothing' | 'holdsUnclaimed'
  > = {};
  if (role !== undefined) origin.reproductionBy = agent;
  if (editedBy !== undefined) origin.isEdit = true;
  if (task.addedBy !== undefined) origin.waivesNothing = true;
  if (isAmended(task)) origin.holdsUnclaimed = true;

  const earlier = tasks.filter(({ state, landing }) => state === READY || landing !== null);
  const payload: Mutable<work.TakePayload> = {
    ...runFields(run),
    task: task.spec.id,
    fence: attemptNumber,
    workspace: task.workspace,
    base,
    spec: task.spec,
    ...origin,
    checks: run.spec.checks,
    guards: guardChecks(earlier).map(({ command }) => command),
  };
  if (run.spec.regenerate !== undefined) payload.derived = run.spec.regenerate.paths;

  if (conflict && resolves !== undefined) {
    const resolution = { ...carrySettings(run, task), change: conflict.change };
    const isRevised = conflict.finished?.replies !== replyCount(task);
    payload.resolves = isRevised ? { ...resolution, isRevised } : resolution;
  }
  const answers = collectAnswers(task);
  if (answers) payload.answers = answers;
  if (conflict?.approved && role === undefined) {
    payload.approved = conflict.approved.change;
    payload.approvedReasons = conflict.approved.approval.reasons;
  }

  if (isPick(task)) {
    payload.spec = { ...task.spec, claims: pickClaims(tasks, task) };
  } else if (task.merge?.prepared !== undefined) {
    const { onto, combines } = task.merge.prepared;
    const merge = { commit: task.merge.commit, onto };
    payload.merge = combines ? { ...merge, attributes: run.spec.base, combines } : merge;
    payload.spec = { ...task.spec, claims: mergeClaims(tasks) };
    payload.waivesNothing = true;
  }
  return payload;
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
  const payload = {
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
  };

  const regenerates =
    run.spec.regenerate !== undefined || committedReproduction(task) !== undefined;
  return regenerates ? { ...payload, regenerates } : payload;
}

export function reviewerPayload(
  run: work.RunRecord,
  task: work.TaskRecord,
  tasks: ReadonlyMap<string, work.TaskRecord>,
  reviewer: work.AgentSpec,
): work.ReviewerPayload {
  const { setup, sandbox } = run.spec;
  const { fence: attemptNumber, base, change, patch, assessment } = lastAttempt(task);
  const conversation = conversationText(task);
  const text = conversation === null ? task.spec.text : `${task.spec.text}\n\n${conversation}`;

  const payload: Mutable<work.ReviewerPayload> = {
    ...runFields(run),
    task: { ...task.spec, text },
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
  };

  const draft = findEarlierReview(task)?.tests;
  if (draft) payload.draft = draft;
  const accounted = accountedHunks(task.attempts);
  if (accounted.length > 0) payload.accounted = accounted;
  return payload;
}

function attachmentFields(
  { spec }: work.RunRecord,
  { messages = [] }: work.TaskRecord,
): Pick<work.AgentPayload, 'attachments' | 'images'> {
  const images = [spec, ...messages].flatMap((source) => source.images ?? []);
  const fields: Fields<work.AgentPayload, 'attachments' | 'images'> = {};
  if (spec.attachments !== undefined) fields.attachments = spec.attachments;
  if (images.length > 0) fields.images = images;
  return fields;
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
