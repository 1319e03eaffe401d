/** What the agents of `skein watch` work with, and how they call the forge and the tracker. */
import type { RunningFleet } from '../../features/fleet/index.ts';
import type { AgentContext } from '../../features/fleet/engine/index.ts';
import { ForgeError } from '../../core/ports/forge-error.ts';
import type { CodingAgent } from '../coding/agent.ts';
import type { BranchFacts } from '../coding/branch-facts.ts';
import { RETRY_FOREVER } from './messages.ts';
import { type Sources, ticketBranch } from './observation.ts';
import type { Rules } from './rules.ts';
import type { TicketState } from './ticket-state.ts';

export interface Service extends Sources, Rules {
  readonly coder: Pick<
    CodingAgent,
    'contract' | 'branchFacts' | 'pullRequestTemplate' | 'repositoryLabels'
  >;
  readonly fleet: () => Promise<Pick<RunningFleet, 'send' | 'cancel'>>;
}

/**
 * Runs a call of the forge or the tracker as a step. If the service refuses, the error is returned
 * instead of thrown, so that it does not undo the rest of the handler.
 */
export function serviceStep<T>(
  ctx: Pick<AgentContext, 'step'>,
  name: string,
  call: (signal: AbortSignal) => Promise<T>,
): Promise<T | Error> {
  const refusal = (error: unknown): Error => {
    if (isRefusal(error)) return new Error(error.message);
    throw error;
  };
  return ctx.step(name, ({ signal }) => call(signal).catch(refusal), RETRY_FOREVER) as Promise<
    T | Error
  >;
}

export function isRefusal(error: unknown): error is ForgeError {
  return error instanceof ForgeError && error.code === 'refused';
}

/** Asks git about the branch of a ticket that has a pull request. */
export function inspectBranch(
  { coder }: Service,
  ticket: string,
  state: TicketState,
  signal: AbortSignal,
): Promise<BranchFacts> {
  const { base, approvals } = state.seen!;
  const question = {
    branch: ticketBranch(ticket),
    base,
    approved: Object.values(approvals),
    bases: state.verdict?.bases ?? [],
  };
  return coder.branchFacts(question, signal);
}
