/**
 * Reads what awaits a person's approval, for `skein review`: the messages that a fleet's policy
 * holds, and the tasks of all runs that need a person. Each comes with the commands that deal with
 * it.
 */
import type { work } from '../../features/runs/contracts/index.ts';
import { READY } from '../../features/runs/contracts/stored-names.ts';
import { StorageError } from '../../core/kernel/index.ts';
import { shellWord } from '../../core/kernel/shell-quote.ts';
import { describeApproval } from '../../core/structures/data-summary.ts';
import { pendingApprovals } from '../../features/fleet/engine/approvals/approval-store.ts';
import { reproductionPatch } from '../../features/runs/history/reproduction-patch.ts';
import type { RunView } from '../../features/runs/index.ts';
import { findApprovals, isApprovalId } from '../../operations/approvals.ts';
import type { Deployment, StoredApprovals } from '../../operations/index.ts';
import type { Runs, WaitingTask } from '../../operations/repo/index.ts';
import { listTasks } from '../../operations/repo/open.ts';
import type { TaskSearch } from '../../operations/run-names.ts';
import { ProblemError, unwrap } from '../../platform/problem.ts';
import { attemptMarks, shownCommit, withoutShifted } from './diff-marks.ts';
import { heldRecords, namedRecords, namedTasks } from './held-tasks.ts';
import { withIsoRejections } from './rejections.ts';
import { iso } from './iso-time.ts';
import { taskDocument } from './summary.ts';
import { isHeldForReproduction } from './summary-text.ts';
import { waitingDocuments } from './waiting-tasks.ts';
import { currentRound, roundsOf } from '../../features/runs/task-rounds.ts';
import {
  changeParts,
  type ChangeSize,
  changeSize,
  isComposite,
  readTaskChange,
} from '../../features/runs/history/task-change.ts';
import { wholeTaskDocument } from './whole-tasks.ts';
import { type ConversationEntry, taskConversation } from './task-conversation.ts';
import { textWithImages } from '../../features/runs/verdict/evidence-display.ts';
import { originalId } from '../../features/runs/delivery/dismissals.ts';

export type Review = Awaited<ReturnType<typeof readReview>>;

/**
 * The messages that await approval. `words` are the command's positional arguments. Returns null in
 * two cases:
 * - `words` name a run or a task instead of approval requests.
 * - The state directory has no fleet or flow.
 */
export async function waitingMessages(
  deployment: Deployment,
  words: readonly string[],
  withData: boolean,
): Promise<StoredApprovals | null> {
  if (words.length > 0 && !words.some(isApprovalId)) return null;
  const found = await findApprovals(deployment, words, withData);
  return deployment.kind === 'directory' && found.flows.length + found.unreadable.length === 0
    ? null
    : found;
}

/**
 * Reads the messages and changes to review. `words` are either approval ids, or a run and its
 * tasks. `flags` are appended to the suggested commands for messages. In the result, `named` says
 * whether `words` selected particular items.
 */
export async function readReview(
  deployment: Deployment,
  words: readonly string[],
  flags: readonly string[],
  ask?: TaskSearch['ask'],
) {
  const waiting = await waitingMessages(deployment, words, true);
  const messages = waiting && listMessages(waiting, flags);
  const runs = deployment.kind === 'directory' ? await deployment.runs() : null;
  // The result has only messages in three cases: the deployment is a cluster, the user asked for
  // particular messages, or there is a flow but no run.
  if (
    runs === null ||
    (messages !== null && (words.length > 0 || (await runs.list()).length === 0))
  ) {
    return {
      run: null,
      shown: [],
      tasks: [],
      inbox: [],
      unreadableRuns: [],
      named: words.length > 0,
      messages,
    };
  }
  const found = unwrap(await namedTasks(runs, words, { ...(ask && { ask }) }));
  const { run, view, ids } = found;
  const records = ids.length === 0 ? await heldRecords(runs, view) : namedRecords(found);
  const list = await listTasks(runs);
  const isMeant = (one: WaitingTask): boolean =>
    words.length === 0 ||
    (one.run === run && (ids.length === 0 || ids.includes(one.task) || ids.includes(one.original)));
  const inbox = waitingDocuments(list).filter((_, at) => isMeant(list.waiting[at]!));
  // `skein land` takes a task's finished follow-ups too.
  const withFollowUps = view.tasks.filter(
    (task) =>
      records.includes(task) ||
      (task.state === READY &&
        task.merge === undefined &&
        records.some(({ spec, state }) => state === READY && spec.id === task.follows)),
  );
  const shown = await Promise.all(
    withFollowUps.map((record) => describeChange(runs, view, [record])),
  );
  // The id of a follow-up names that round alone.
  const wanted = ids.length === 0 ? records.map(originalId) : ids;
  const tasks = await Promise.all(
    view.tasks
      .filter(({ spec }) => wanted.includes(spec.id))
      .map(async (record) => {
        const rounds = record.follows === undefined ? roundsOf(view.tasks, record) : [record];
        return (
          (rounds.length === 1 ? shown[withFollowUps.indexOf(record)] : undefined) ??
          describeChange(runs, view, rounds)
        );
      }),
  );
  return {
    run,
    shown,
    tasks,
    inbox,
    unreadableRuns: list.unreadable,
    named: ids.length > 0,
    messages,
  };
}

/**
 * `document` has the diff that these rounds of a task would land or, if the last is unfinished,
 * that with its last change.
 */
async function describeChange(runs: Runs, view: RunView, rounds: readonly work.TaskRecord[]) {
  const { run } = view.run.spec;
  const record = currentRound(rounds);
  const parts = changeParts(rounds);
  const { diff, size, shifted } = await readDiff(runs, run, parts);
  const task = wholeTaskDocument(rounds.map((round) => taskDocument(run, round, size)));
  const { id, title, needsReview = [], flagged, leftOut, verdicts, evidence } = task;
  const attempt = record.attempts.findLast(({ change }) => change !== null);
  const commit = parts.at(-1)?.commit ?? null;
  const reproduction = isHeldForReproduction(task)
    ? await reproductionPatch(runs.repository, run, record)
    : null;
  const { agent = '', change = null, said = '' } = attempt ?? {};
  const { files = [], filesTotal = 0 } = size ?? task.content ?? attempt ?? {};
  const commandArguments = `${run} ${shellWord(id)} --change ${change?.slice(0, 12)}`;
  const commands = {
    approve: `skein approve ${commandArguments}`,
    reject: `skein reject ${commandArguments} -m REASON`,
  };
  const document = {
    task: id,
    title,
    agent,
    change,
    commit,
    // `reasons` are why the change is held. `flagged` lists its new dependencies and network calls.
    reasons: needsReview,
    ...(flagged === undefined ? {} : { flagged }),
    ...(leftOut && { leftOut }),
    verdicts,
    files,
    filesTotal,
    said,
    diff,
    ...(evidence === undefined ? {} : { evidence }),
    ...(reproduction === null ? {} : { reproduction }),
  };
  const marks =
    attempt === undefined || commit !== shownCommit(record, attempt)
      ? { marks: [], unmarked: [] }
      : attemptMarks(view.tasks, record, attempt);
  return {
    task,
    document,
    commands: record.state === 'held' ? commands : null,
    ...withoutShifted(marks, shifted),
    rounds: rounds.map(({ spec }) => spec.id),
    commits: parts.map((part) => part.commit),
    hasPendingTests: parts.at(-1)?.pending !== undefined,
    conversation:
      (record.messages ?? []).length === 0 ? [] : taskConversation(rounds).map(withImageNames),
  };
}

function withImageNames(entry: ConversationEntry): ConversationEntry {
  return { from: entry.from, by: entry.by, text: textWithImages(entry), at: entry.at };
}

/**
 * `diff` is null if it is too large or cannot be read. `size` is set if no single commit has the
 * change.
 */
async function readDiff(
  runs: Runs,
  run: string,
  parts: ReturnType<typeof changeParts>,
): Promise<{
  readonly diff: string | null;
  readonly size?: ChangeSize;
  readonly shifted?: readonly string[];
}> {
  if (!isComposite(parts)) {
    const { diffs } = await runs.evidence(
      run,
      parts.map(({ commit }) => commit),
    );
    return { diff: diffs.get(parts[0]?.commit ?? '') ?? null };
  }
  const change = await readTaskChange(runs.repository, run, parts);
  if (!change.ok) return { diff: null };
  const patches = change.value.files.map(({ diff }) => ('patch' in diff ? diff.patch : null));
  return {
    diff: patches.includes(null) ? null : patches.join(''),
    size: changeSize(change.value),
    shifted: change.value.shifted,
  };
}

/**
 * `held` has the held changes of the one run and `changes` its other named tasks, round by round.
 * `cumulative` has the whole change of those with several rounds, and `inbox` what waits in the
 * runs that were asked for.
 */
export function reviewDocument({
  run,
  shown,
  tasks,
  inbox,
  unreadableRuns,
  messages,
}: Review): object {
  const held = shown.flatMap(({ document, commands }) =>
    commands === null ? [] : { ...document, ...commands },
  );
  const changes = shown.flatMap(({ document, commands }) => (commands === null ? document : []));
  const cumulative = tasks.flatMap(({ document, rounds }) =>
    rounds.length > 1 ? { ...document, rounds } : [],
  );
  const further = {
    ...(cumulative.length > 0 && { cumulative }),
    ...(changes.length > 0 && { changes }),
    ...(unreadableRuns.length > 0 && { unreadableRuns }),
  };
  return {
    schema: 'skein.review.v1',
    run,
    held,
    ...(run !== null && { inbox }),
    ...further,
    ...messages,
  };
}

export function listMessages({ flows, unreadable }: StoredApprovals, flags: readonly string[]) {
  const command = (verb: string, id: string): string => ['skein', verb, id, ...flags].join(' ');
  try {
    const approvals = pendingApprovals(flows).map((request) => ({
      ...withIsoRejections(request),
      summary: describeApproval(request),
      requestedAt: iso(request.requestedAt),
      approve: command('approve', request.id),
      reject: `${command('reject', request.id)} -m REASON`,
    }));
    return { approvals, unreadable };
  } catch (error) {
    throw error instanceof StorageError
      ? new ProblemError({ kind: 'missing', what: error.message, next: 'skein verify --all' })
      : error;
  }
}
