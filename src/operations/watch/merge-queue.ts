/**
 * Lets tickets merge one at a time. The first ticket of the queue brings its branch up to date and
 * waits for CI, while the others wait, so that each is updated only once. The merge itself is done
 * here, by a handler that runs alone, so two merges never overlap, even after a ticket has lost its
 * turn. Where the forge has its own queue, tickets take no turns here.
 */
import { errorMessage } from '../../core/kernel/index.ts';
import type { AgentContext } from '../../features/fleet/engine/index.ts';
import { Changed, type MergeOutcome, type QueuePlace } from './messages.ts';
import { nextAction } from './next-action.ts';
import { observe } from './observation.ts';
import { remember } from './remember.ts';
import { inspectBranch, type Service, serviceStep } from './service.ts';
import type { TicketState } from './ticket-state.ts';

export interface QueueState {
  readonly tickets: readonly string[];
  /** When the first ticket's turn ends. */
  readonly until: number;
}

/**
 * After this time, the first ticket loses its turn to one that is waiting, so that stalled CI
 * cannot stop all merges.
 */
const TURN_MS = 60 * 60_000;

/**
 * Adds a ticket to the queue unless it is there, or removes it. Each ticket whose turn begins or is
 * taken away is woken.
 */
export function changeQueue(
  ctx: AgentContext<QueueState>,
  ticket: string,
  isJoining: boolean,
): QueuePlace {
  const [first] = ctx.state.tickets;
  const isExpired =
    isJoining && first !== undefined && first !== ticket && ctx.now >= ctx.state.until;
  const tickets = ctx.state.tickets.filter((queued) =>
    queued === ticket ? isJoining : !isExpired || queued !== first,
  );
  if (isJoining && !tickets.includes(ticket)) tickets.push(ticket);
  const [next] = tickets;
  const until = next === first ? ctx.state.until : ctx.now + TURN_MS;
  if (isExpired) ctx.emit(Changed, { ticket: first });
  if (next !== undefined && next !== first && next !== ticket) ctx.emit(Changed, { ticket: next });
  ctx.setState({ tickets, until });
  return { ahead: next === undefined || next === ticket ? null : next, until };
}

/**
 * Merges the ticket's pull request if that is still its next action. A halt or an outage may have
 * delayed this for long.
 */
export async function mergeTicket(
  service: Service,
  ctx: AgentContext<QueueState>,
  {
    ticket,
    stored,
    head,
  }: { readonly ticket: string; readonly stored: TicketState; readonly head: string },
): Promise<MergeOutcome> {
  const { number } = stored.pull!;
  const forge = service.forge!;
  const outcome = await serviceStep(ctx, 'merge', async (signal): Promise<MergeOutcome> => {
    await service.settings?.refresh();
    const observation = await observe(service, ticket, number, true);
    const { state: pullState, mergeQueue } = observation.pull!;
    if (pullState === 'merged') return { is: 'merged' };
    if (mergeQueue === 'queued') return { is: 'enqueued' };
    const state = remember(stored, observation, service, Date.now());
    const branch = await inspectBranch(service, ticket, state, signal);
    const action = nextAction(state, { ...observation, branch, ahead: null }, service, Date.now());
    if (action.is !== 'merge' || action.head !== head) return { is: 'changed' };
    const isQueued = mergeQueue === 'required' && forge.enqueue !== undefined;
    const reason = await (isQueued ? forge.enqueue!(number, head) : forge.merge(number, head));
    return reason === null ? { is: isQueued ? 'enqueued' : 'merged' } : { is: 'refused', reason };
  });
  return outcome instanceof Error ? { is: 'refused', reason: errorMessage(outcome) } : outcome;
}
