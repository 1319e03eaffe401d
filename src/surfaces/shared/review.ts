/**
 * Reads what awaits a person's approval, for `skein review`: the messages that a fleet's policy holds, and the held changes of a
 * run. Each comes with the commands that approve or reject it.
 */
import { StorageError } from '../../core/kernel/index.ts';
import { shellWord } from '../../core/kernel/shell-quote.ts';
import { describeApproval } from '../../core/structures/data-summary.ts';
import { pendingApprovals } from '../../features/flow/approval-store.ts';
import { reproductionPatch } from '../../features/run/history/reproduction-patch.ts';
import { findApprovals, isApprovalId } from '../../operations/approvals.ts';
import type { Deployment, StoredApprovals } from '../../operations/index.ts';
import { failure, unwrap } from '../../platform/problem.ts';
import { attemptMarks } from './diff-marks.ts';
import { heldTasks } from './held-tasks.ts';
import { iso, taskDocument } from './summary.ts';
import { isHeldForReproduction } from './summary-text.ts';

export type Review = Awaited<ReturnType<typeof readReview>>;

/**
 * The messages that await approval. `words` are the command's positional arguments. Returns null in two cases:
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
  return deployment.kind === 'directory' && found.flows.length + found.unreadable.length === 0 ? null : found;
}

/**
 * Reads the messages and changes to review. `words` are either approval ids, or a run and its tasks. `flags` are appended to the
 * suggested commands for messages. In the result, `named` says whether `words` selected particular items.
 */
export async function readReview(deployment: Deployment, words: readonly string[], flags: readonly string[]) {
  const waiting = await waitingMessages(deployment, words, true);
  const messages = waiting && listMessages(waiting, flags);
  const runs = deployment.kind === 'directory' ? await deployment.runs() : null;
  // The result has only messages in three cases: the deployment is a cluster, the user asked for particular messages, or there is
  // a flow but no run.
  if (runs === null || (messages !== null && (words.length > 0 || (await runs.list()).length === 0)))
    return { run: null, tasks: [], held: [], marks: [], named: words.length > 0, messages };
  const { run, named, view, tasks: records } = unwrap(await heldTasks(runs, words));
  const tasks = records.map((task) => taskDocument(run, task));
  const changes = tasks.map(({ attempts }) => attempts.at(-1)!.change!);
  const { diffs } = await runs.evidence(run, changes);
  const reproductions = await Promise.all(
    tasks.map(async (task, i) => (isHeldForReproduction(task) ? reproductionPatch(runs.repository, run, records[i]!) : null)),
  );
  const held = tasks.map(({ id, title, attempts, needsReview = [], flagged, verdicts, evidence }, i) => {
    const [{ agent, files, filesTotal, said = '' }, change] = [attempts.at(-1)!, changes[i]!];
    const commandArguments = `${run} ${shellWord(id)} --change ${change.slice(0, 12)}`;
    const commands = { approve: `skein approve ${commandArguments}`, reject: `skein reject ${commandArguments} -m REASON` };
    // `reasons` are why the change is held. `flagged` lists its new dependencies and network calls.
    const reviewReasons = { reasons: needsReview, ...(flagged === undefined ? {} : { flagged }), verdicts };
    return {
      task: id,
      title,
      agent,
      change,
      ...reviewReasons,
      files,
      filesTotal,
      said,
      diff: diffs.get(change) ?? null,
      ...(evidence === undefined ? {} : { evidence }),
      ...(reproductions[i] == null ? {} : { reproduction: reproductions[i] }),
      ...commands,
    };
  });
  const marks = records.map((task) => attemptMarks(view.tasks, task, task.attempts.at(-1)!));
  return { run, tasks, held, marks, named, messages };
}

export function reviewDocument({ run, held, messages }: Review): object {
  return { schema: 'skein.review.v1', run, held, ...messages };
}

function listMessages({ flows, unreadable }: StoredApprovals, flags: readonly string[]) {
  const command = (verb: string, id: string): string => ['skein', verb, id, ...flags].join(' ');
  try {
    const approvals = pendingApprovals(flows).map((request) => ({
      ...request,
      summary: describeApproval(request),
      requestedAt: iso(request.requestedAt),
      approve: command('approve', request.id),
      reject: `${command('reject', request.id)} -m REASON`,
    }));
    return { approvals, unreadable };
  } catch (error) {
    throw error instanceof StorageError ? failure('missing', error.message, 'skein verify --all') : error;
  }
}
