/** `skein approve` and `skein reject` for the messages of a fleet. */
import { resolve } from 'node:path';
import { type Decided, openDecider } from '../../../features/flow/approval-store.ts';
import { shellWord } from '../../../core/kernel/shell-quote.ts';
import type { Problem } from '../../../platform/index.ts';
import type { Parsed } from '../../shared/flags.ts';
import { emit, type ExitCode, fail, type Surface, wantsJson } from '../../shared/surface.ts';
import { clean, plural } from '../../shared/terminal.ts';
import { homeWords, type Selection } from './selection.ts';

/** Exits 0 when every decision is durable. */
export async function decideMessages(
  decision: 'approve' | 'reject',
  { signers, flows, unreadable, named }: Selection,
  flags: Parsed,
  surface: Surface,
): Promise<ExitCode> {
  const json = wantsJson(surface, flags.on('json'));
  const review = ['skein review', ...homeWords(flags).map(shellWord)].join(' ');
  const refuse = (kind: Problem['kind'], what: string, details: readonly string[] = []): ExitCode =>
    fail(surface, json, { kind, what, details, next: review });
  const requests = flows
    .flatMap((flow) => flow.records.map((record) => ({ flow, record })))
    .toSorted((a, b) => a.record.at - b.record.at);
  const comment = flags.text('message') ?? '';
  const key = flags.text('key');
  if (requests.length === 0) return refuse('refused', 'no message waits for approval', unreadable);
  // Even a single one is named: it may have arrived after the operator last looked.
  if (!named && !flags.on('all'))
    return refuse('usage', `${plural(requests.length, 'message')} to review: name the ids, or add --all`);
  if (flags.text('change') !== null) return refuse('usage', '--change applies to the task of a run, not to a message');
  if (decision === 'reject' && comment.trim() === '') return refuse('usage', 'a rejection needs a reason: add -m REASON');
  const decider = openDecider(signers, decision, { comment, key: key === null ? null : resolve(surface.cwd, key) });
  if (!decider.ok) return fail(surface, json, decider.problem);
  const approvals: (Decided & { id: string; fleet: string; type: string; hash: string })[] = [];
  for (const { flow, record } of requests) {
    // oxlint-disable-next-line no-await-in-loop -- a stopped flow's store has one writer at a time
    const decided = await decider.value(flow, record);
    if (!decided.ok) {
      const earlier = approvals.length === 0 ? [] : [`the decision was recorded for ${approvals.map(({ id }) => id).join(', ')}`];
      return fail(surface, json, { ...decided.problem, details: [...decided.problem.details, ...earlier] });
    }
    approvals.push({ id: record.id, fleet: flow.name, type: record.message.type, hash: record.hash, ...decided.value });
  }
  emit(surface, json, { schema: 'skein.approval-decision.v1', decision, comment, approvals, unreadable }, (style) => [
    ...approvals.map(({ id, fleet, type, by, applied }) => {
      const effect = decision === 'approve' ? 'is released' : 'becomes a dead letter';
      const when = applied === 'now' ? '' : ` when ${fleet} next starts`;
      return `${style.paint('strong', id)} ${clean(`${decision === 'approve' ? 'approved' : 'rejected'} by ${by}: ${type} ${effect}${when}`)}`;
    }),
    ...unreadable.map((problem) => style.paint('alarm', clean(problem))),
  ]);
  return 0;
}
