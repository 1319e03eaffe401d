/** `skein approve` and `skein reject` for fleet messages that a policy holds for approval. */
import { resolve } from 'node:path';
import { plural } from '../../../core/kernel/plural.ts';
import { TOOL_TYPE } from '../../../core/structures/data-summary.ts';
import { decideApprovals } from '../../../operations/approvals.ts';
import type { StoredApprovals } from '../../../operations/index.ts';
import { ProblemError } from '../../../platform/problem.ts';
import type { Parsed } from '../../shared/flags.ts';
import type { Surface, Reply } from '../../shared/surface.ts';
import { clean } from '../../shared/terminal.ts';
import { listMessages } from '../../shared/review.ts';
import { confirmPlan } from '../confirmation.ts';
import { locationArguments, requestLines } from './listing.ts';

/**
 * Records the decision on the selected messages. The command exits with 0 once every decision is
 * durable.
 */
export async function decideMessages(
  decision: 'approve' | 'reject',
  waiting: StoredApprovals,
  flags: Parsed,
  surface: Surface,
): Promise<Reply> {
  const review = ['skein review', ...locationArguments(flags)].join(' ');
  const { flows, unreadable } = waiting;
  const comment = flags.text('message') ?? '';
  const count = flows.reduce((sum, { records }) => sum + records.length, 0);
  if (count === 0) {
    throw new ProblemError({
      kind: 'refused',
      what: 'no message waits for approval',
      next: review,
      details: unreadable,
    });
  }
  // Even a single message must be named, because it may have arrived after the operator last
  // reviewed the list.
  if (flags.words.length === 0 && !flags.on('all')) {
    throw new ProblemError({
      kind: 'usage',
      what: `${plural(count, 'message')} to review: name the ids, or add --all`,
      next: review,
    });
  }
  if (flags.text('change') !== null) {
    throw new ProblemError({
      kind: 'usage',
      what: '--change applies to the task of a run, not to a message',
      next: review,
    });
  }
  if (decision === 'reject' && comment.trim() === '') {
    throw new ProblemError({
      kind: 'usage',
      what: 'a rejection needs a reason: add -m REASON',
      next: review,
    });
  }
  if (decision === 'approve' && flags.words.length === 0) {
    await confirmMessages(waiting, flags, surface);
  }
  const key = flags.text('key');
  const tellUser = decision === 'reject' && flags.on('tell-user');
  const approvals = await decideApprovals(waiting, decision, {
    comment,
    tellUser,
    key: key === null ? null : resolve(surface.cwd, key),
  });
  const text: Reply['text'] = (style) => [
    ...approvals.map(({ id, fleet, type, by, applied }) => {
      const isToolCall = type === TOOL_TYPE;
      const effect =
        decision === 'approve' ? 'is released' : isToolCall ? 'is denied' : 'becomes a dead letter';
      const when = applied === 'now' ? '' : ` when ${fleet} next starts`;
      return `${style.paint('strong', id)} ${clean(`${decision === 'approve' ? 'approved' : 'rejected'} by ${by}: ${isToolCall ? 'the tool call' : type} ${effect}${when}`)}`;
    }),
    ...unreadable.map((problem) => style.paint('alarm', clean(problem))),
  ];
  return {
    document: { schema: 'skein.approval-decision.v1', decision, comment, approvals, unreadable },
    text,
  };
}

/**
 * Shows the messages that `--all` selects, and throws unless the user confirms. One that arrives
 * meanwhile is not among them.
 */
async function confirmMessages(
  waiting: StoredApprovals,
  flags: Parsed,
  surface: Surface,
): Promise<void> {
  if (flags.on('yes')) return;
  const { approvals } = listMessages(waiting, []);
  const plan = approvals.flatMap((request) => requestLines(request, flags));
  const refused = await confirmPlan(flags, surface, 'approves every waiting message', plan);
  if (refused === null) return;
  const ids = approvals.map(({ id }) => id);
  const byName = ['skein approve', ...ids, ...locationArguments(flags)].join(' ');
  throw new ProblemError(refused.kind === 'usage' ? { ...refused, next: byName } : refused);
}
