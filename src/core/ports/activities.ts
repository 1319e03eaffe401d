/**
 * The port through which a host runs activities: the slow or external work, such as a command or a
 * model call, that actors request.
 */
import type { Id } from '../kernel/index.ts';
import type { Refusal } from '../protocol/index.ts';
import type { Activity, ActivityOutcome } from './actor.ts';

/**
 * An activity as the host starts it. `actor` is the one that requested it, and `causation` is the
 * id of the message that led to it.
 */
export interface ActivityRequest extends Activity {
  readonly actor: string;
  readonly key: string;
  /**
   * Stays the same when an idempotent activity runs again. Built from the realm, host, actor, key
   * and fencing token.
   */
  readonly idempotencyKey: string;
  readonly causation: Id | null;
}

/**
 * Runs activities. `done` is called exactly once for each `start`, never before `start` returns.
 */
export interface Activities {
  start(request: ActivityRequest, done: (outcome: ActivityOutcome) => void): void;
  /**
   * Requests cancellation. The activity still reports one outcome: `cancelled`, or its result if it
   * had already finished.
   */
  cancel(actor: string, key: string, fence: number): void;
}

/**
 * The last check before an activity starts, after the policy gate and halts have allowed it.
 * Returns null to let it start.
 */
export type Permit = (request: ActivityRequest) => Refusal | null;
