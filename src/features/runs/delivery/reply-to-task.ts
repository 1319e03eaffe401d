/**
 * Implements `skein reply` and `skein open`. A reply sends a person's message and edits to a task,
 * through the live run or by resuming the run.
 */
import { randomUUID } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import { work } from '../contracts/index.ts';
import { READY } from '../contracts/stored-names.ts';
import { hint } from '../../../core/kernel/edit-distance.ts';
import { readImages, storeImages } from '../tasks/attached-images.ts';
import { currentTask, hasReply, replyRejectionReason } from '../agents/core/conversation.ts';
import { imageNames } from '../verdict/core/task-content.ts';
import { resolveCommit } from '../workspace/io/repository/open.ts';
import { editsOfAttempt } from './other-attempt.ts';
import { resolvePersonName, sendSigned, wellFormed } from './signed-commands.ts';
import { type CheckoutSite, collectEdits, openCheckout } from './task-checkout.ts';
import type { LiveRun, Replied, ReplyOptions, RunView, TaskCheckout } from '../types.ts';
import { nextStep } from '../../../platform/next-step.ts';
import { ProblemError, unwrap } from '../../../platform/problem.ts';
import type { Outcome } from '../../../platform/types.ts';
import type { ReviewSite } from './review-run.ts';
import type { HostReply } from '../../../runtime/embedded/control/host-file.ts';
import { inferErrorCode } from '../../../migrations/features/runs/delivery/uncoded-answers.ts';

// Delivery is retried, because a host that is starting or closing has the store open but is not
// listening.
export const TRIES_MAX = 150;
const RETRY_MS = 200;
/**
 * The text of a reply that has only images. The run treats a message without text as one that it
 * need not pass on.
 */
const SEE_IMAGES = 'See the attachment.';

export interface ReplySite extends CheckoutSite, Pick<ReviewSite, 'read'> {
  /** Resumes the run with the reply. */
  resume(reply: work.Reply): Promise<Outcome<LiveRun>>;
}

/**
 * Sends the message, and any new edits from the task's `skein open` checkout. It repeats until the
 * run's committed state has the reply. If this call had to resume the run, the result has that run
 * in `resumed`.
 */
export function replyToTask(
  site: ReplySite,
  run: string,
  task: string,
  message: string,
  options: ReplyOptions,
): Promise<Outcome<Replied>> {
  return catchProblem(async () => {
    const id = checkedId(options.id ?? randomUUID());
    const written = wellFormed(message).trim();
    const text = written === '' && (options.images ?? []).length > 0 ? SEE_IMAGES : written;
    if (text.length > work.REPLY_CHARS_MAX) {
      throw new ProblemError({
        kind: 'usage',
        what: `the reply has ${text.length} characters; the limit is ${work.REPLY_CHARS_MAX}`,
        next: 'shorten it, or point to a file',
      });
    }
    if (options.attempt !== undefined && text !== '') {
      throw new ProblemError({
        kind: 'usage',
        what: 'a reply has either a message or an attempt',
        next: 'pick the attempt first, and then send the message',
      });
    }

    const images = unwrap(await readImages(options.images ?? []));
    const by = await resolvePersonName(site.repository, options.by);
    let edits: Awaited<ReturnType<typeof collectEdits>> = null;
    let resumed: LiveRun | null = null;
    for (let tries = 0; tries < TRIES_MAX; tries++) {
      const { view, live }: RunState =
        resumed === null ? unwrap(await site.read()) : { view: resumed.view(), live: true };
      const current = findTask(view, task);

      if (view.tasks.some((one) => hasReply(one, id))) {
        const stored = current.messages?.find((one) => one.id === id);
        // The run has a reply with this id, so check that it is the same one. The texts of old
        // messages are emptied to save space, so an empty stored text matches anything.
        const hasSameImages = imageNames(stored) === imageNames(images.field);
        if (
          stored === undefined ||
          (stored.text !== '' && stored.text !== text) ||
          !hasSameImages
        ) {
          throw new ProblemError({
            kind: 'refused',
            what: `nothing was sent: another reply of run ${run} has the id ${id}`,
            next: 'use a new id',
          });
        }
        await edits?.markHandedIn();
        return { task: current, edited: edits !== null, resumed };
      }

      if (options.attempt !== undefined) {
        edits = await editsOfAttempt(site, view, task, options.attempt);
      } else {
        edits = options.edits === false ? null : await collectEdits(site, view.run, current);
      }
      if (text === '' && edits === null) {
        throw new ProblemError({
          kind: 'usage',
          what: `there is no message, and task ${task} has no new edits to hand in`,
          next: `skein reply ${run} ${task} -m TEXT`,
          step: { action: 'correct-input' },
        });
      }

      const reply = {
        run,
        task,
        id,
        by,
        text,
        ...images.field,
        ...(edits === null ? {} : { edit: edits.edit }),
      };
      const why = replyRejectionReason(view.run, view.tasks.length, current, reply);
      if (why !== null) {
        throw new ProblemError({ kind: 'refused', what: why, ...nextStep('show-run', run) });
      }
      await refuseObsoletePick(site, view, current);

      await storeImages(site.places, run, images.contents);
      const opened: LiveRun | null = await deliverReply(site, reply, live);
      resumed ??= opened;
    }

    throw new ProblemError({
      kind: 'refused',
      what: `run ${run} did not take the reply`,
      ...nextStep('show-run', run),
    });
  });
}

/**
 * An unfinished pick would take the reply, but is never delivered once its commit has landed
 * without it.
 */
async function refuseObsoletePick(
  { io, repository }: ReplySite,
  { run: { spec }, tasks }: RunView,
  { state, merge, follows }: work.TaskRecord,
): Promise<void> {
  const picked = tasks.find(({ commit }) => commit === merge?.pick);
  if (state === READY || picked === undefined) return;
  const { findTasksOn } = await import('./task-places.ts');
  const head = await resolveCommit(io, repository, 'HEAD');
  const commits = { base: spec.base, tasks: new Map([[picked.spec.id, picked.commit!]]) };
  if (head === null || (await findTasksOn(io, repository, spec.run, commits, head)).size === 0) {
    return;
  }
  throw new ProblemError({
    kind: 'refused',
    what: `task ${follows} has landed without the resolution that would receive this reply`,
    next: 'give it as a new task: skein run -m TEXT',
    step: { action: 'start-run' },
  });
}

export function openTask(
  site: Omit<ReplySite, 'resume'>,
  task: string,
): Promise<Outcome<TaskCheckout>> {
  return catchProblem(async () => {
    const { view } = unwrap(await site.read());
    return openCheckout(site, view, findTask(view, task));
  });
}

/** A run's committed state, and whether a process has the run open. */
interface RunState {
  readonly view: RunView;
  readonly live: boolean;
}

export function checkedId(id: string): string {
  if (/^[!-~]{1,100}$/.test(id)) return id;
  throw new ProblemError({
    kind: 'usage',
    what: 'the id of a reply has 1 to 100 printable ASCII characters, without spaces',
    next: '',
  });
}

/**
 * Makes one attempt to deliver a reply. Returns the run if it had to be resumed, and otherwise
 * null.
 */
export async function deliverReply(
  site: ReplySite,
  reply: work.Reply,
  live: boolean,
): Promise<LiveRun | null> {
  if (live) return send(site, reply).then(() => null);
  const opened = await site.resume(reply);
  // Resuming fails if another reply resumed the run in the meantime. That is no error: return null,
  // and the caller retries.
  return opened.ok || !unwrap(await site.read()).live ? unwrap(opened) : null;
}

async function send({ places }: ReplySite, reply: work.Reply): Promise<void> {
  const answer = await sendSigned(places, 'reply', reply);
  const detail = findReplyFailure(answer);
  if (detail !== null) {
    throw new ProblemError({ kind: 'refused', what: detail, ...nextStep('show-run', reply.run) });
  }
  await sleep(answer.kind === 'answer' ? 20 : RETRY_MS);
}

/** Why the reply failed for good. Null if it was delivered, or if another try may deliver it. */
export function findReplyFailure(reply: HostReply): string | null {
  if (reply.kind === 'no-answer') return reply.detail;
  if (reply.kind !== 'answer' || reply.answer.ok) return null;

  // A run that has just ended rejects the reply, and is resumed on the next try.
  const { detail, code = inferErrorCode(detail) } = reply.answer;
  return code === 'closed' ? null : detail;
}

export function findTask({ run, tasks }: RunView, id: string): work.TaskRecord {
  const task = currentTask(tasks, id);
  if (task !== undefined) return task;
  const ids = tasks.map(({ spec }) => spec.id);
  throw new ProblemError({
    kind: 'usage',
    what: `run ${run.spec.run} has no task ${id}${hint(id, ids)}`,
    ...nextStep('show-run', run.spec.run),
  });
}

/** Runs an operation, and converts a thrown `ProblemError` to a failed outcome. */
export async function catchProblem<T>(operation: () => Promise<T>): Promise<Outcome<T>> {
  try {
    return { ok: true, value: await operation() };
  } catch (error) {
    if (!(error instanceof ProblemError)) throw error;
    return { ok: false, problem: error.problem };
  }
}
