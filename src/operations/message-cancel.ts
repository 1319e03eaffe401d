/**
 * Cancels the unfinished messages that match a filter, in two phases: a plan lists them, and then
 * exactly those are cancelled.
 */
import { errorMessage, SkeinError } from '../core/kernel/index.ts';
import type { FleetConnection, MessageFilter } from '../features/fleet/index.ts';
import { ProblemError } from '../platform/problem.ts';
import type { Deployment } from './deployment.ts';
import { searchMessages } from './message-search.ts';

/** The most messages that one plan lists. */
const PLAN_MAX = 100_000;
const CONCURRENT_CANCELS = 16;

export interface CancelPlan {
  /**
   * The message ids, newest first, so that cancelling a message does not start the next one with
   * the same ordering key.
   */
  readonly ids: readonly string[];
  /**
   * Message counts by agent and state. A message that several agents receive is counted once for
   * each agent.
   */
  readonly groups: readonly {
    readonly agent: string;
    readonly state: string;
    readonly count: number;
  }[];
  readonly summary: string;
  /** Why some matching messages may be missing from `ids`. */
  readonly notes: readonly string[];
}

export interface CancelledMessages {
  readonly cancelled: readonly string[];
  /** Messages that had already ended, by themselves or together with another cancelled message. */
  readonly gone: readonly string[];
  readonly failed: readonly { readonly id: string; readonly error: string }[];
}

/** Lists the messages that would be cancelled. Changes nothing. */
export async function planCancel(
  deployment: Deployment,
  fleet: string,
  filter: MessageFilter,
): Promise<CancelPlan> {
  const { isFinal } = await import('../features/fleet/inspect/rows.ts');
  const { state = 'open' } = filter;
  if (isFinal(state)) {
    throw new ProblemError({
      kind: 'usage',
      what: `a ${state} message cannot be cancelled`,
      next: state === 'failed' ? 'skein dlq drop --all' : '',
      ...(state === 'failed' && { step: { action: 'show-dead-letters' } }),
    });
  }
  const { items, next, notes, isComplete } = await searchMessages(
    deployment,
    fleet,
    { ...filter, state },
    { limit: PLAN_MAX },
  );
  const groups = Map.groupBy(items, (one) => `${one.agent} ${one.state}`);
  const more =
    next === null ? [] : [`More than ${PLAN_MAX} messages match: repeat this for the older ones.`];
  return {
    ids: [...new Set(items.map(({ id }) => id))],
    groups: Array.from(groups.values(), (all) => ({
      agent: all[0]!.agent,
      state: all[0]!.state,
      count: all.length,
    })),
    summary:
      'Each is cancelled at every agent that has it, with the work that it has caused. Running handlers are aborted, and their compensations run.',
    notes: [...(isComplete ? [] : notes), ...more],
  };
}

/**
 * Cancels the messages, and records `person` in the ledger. One failure does not stop the others,
 * unless the fleet has stopped.
 */
export async function cancelMessages(
  fleet: FleetConnection,
  ids: readonly string[],
  person?: string,
): Promise<CancelledMessages> {
  const result: { [List in keyof CancelledMessages]: CancelledMessages[List][number][] } = {
    cancelled: [],
    gone: [],
    failed: [],
  };
  let fleetStoppedError: SkeinError | null = null;
  const queue = new Set(ids).values();
  const cancelQueued = async (): Promise<void> => {
    for (const id of queue) {
      try {
        if (fleetStoppedError !== null) throw fleetStoppedError;
        const wasOpen = await fleet.request({
          op: 'cancel',
          id,
          ...(person !== undefined && { person }),
        });
        result[wasOpen ? 'cancelled' : 'gone'].push(id);
      } catch (error) {
        if (error instanceof SkeinError && ['not-running', 'closed'].includes(error.code)) {
          fleetStoppedError = error;
        }
        result.failed.push({ id, error: errorMessage(error) });
      }
    }
  };
  await Promise.all(Array.from({ length: CONCURRENT_CANCELS }, cancelQueued));
  return result;
}
