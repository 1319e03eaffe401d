/**
 * Ends a ticket's turn that release 0.3.0 had begun. Its stored steps are read back in their order,
 * and none that is unfinished is carried out, because the next turn decides afresh. The exception
 * is a round, whose request may have been sent: it is recorded, so that it is not paid for twice.
 */
import type { AgentContext } from '../../../features/fleet/engine/index.ts';
import { runServices } from '../../../features/fleet/engine/execution/context-services.ts';
import { firstRound, roundForComments } from '../../../operations/watch/feedback.ts';
import { Changed } from '../../../operations/watch/messages.ts';
import type { Observation } from '../../../operations/watch/observation.ts';
import type { RoundAction } from '../../../operations/watch/rules.ts';
import {
  type Round,
  type TicketState,
  withHandled,
} from '../../../operations/watch/ticket-state.ts';

type Send = (state: TicketState, action: RoundAction) => Promise<Pick<Round, 'message' | 'key'>>;

/** Call it before the turn's first step. It marks a new turn in its step log. */
export function isEarlierTurn(ctx: AgentContext<TicketState>): boolean {
  return !ctx.patched('merge-queue');
}

export async function endEarlierTurn(
  ctx: AgentContext<TicketState>,
  ticket: string,
  send: Send,
): Promise<TicketState> {
  let { state } = ctx;
  let observation: Observation | null = null;
  let isForCi = false;
  const stored = [...runServices(ctx)!.execution.log.operations.values()].toSorted(
    (a, b) => a.at - b.at,
  );
  for (const { name } of stored) {
    if (name === 'start work') {
      const action = earlierRound(state, observation!, isForCi);
      if (action.task !== undefined) {
        state = withHandled({ ...state, task: action.task }, action.handles);
      }
      const round = await send(state, action);
      state = {
        ...state,
        round: { ...round, handles: action.handles },
        work: round.message,
        failure: null,
      };
      continue;
    }
    const result = await ctx.step<unknown>(name, () => null);
    isForCi ||= name === 'read log';
    if (name === 'read' && result !== null) observation = result as Observation;
    if (name === 'publish' && result !== null && !(result instanceof Error)) {
      const { number, url } = result as NonNullable<TicketState['pull']>;
      state = { ...state, pull: { number, url } };
    }
  }
  ctx.emit(Changed, { ticket });
  return state;
}

/** The round that 0.3.0 chose. It gave every comment to the agent, and its remarks had no place. */
function earlierRound(state: TicketState, earlier: Observation, isForCi: boolean): RoundAction {
  const plain = { is: 'round', cause: '', handles: {} } as const;
  if (isForCi) {
    const failed = earlier
      .pull!.checks.filter((check) => check.state === 'failed')
      .map(({ name }) => JSON.stringify(name));
    const reply = {
      text: `CI failed on the pull request: ${failed.join(', ').slice(0, 4000)}`,
      by: 'CI',
    };
    return { ...plain, reply, handles: { failedHead: earlier.pull!.head } };
  }
  const remarks = earlier.remarks.map((remark) => ({ ...remark, place: 'ticket' as const }));
  const observation = { ...earlier, remarks, activation: { by: '', how: 'labelled' } } as const;
  const action =
    state.task === null ? firstRound(state, observation, []) : roundForComments(state, observation);
  return action?.is === 'round' ? action : plain;
}
