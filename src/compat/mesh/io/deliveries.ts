/**
 * Passes a mesh agent's messages to the default export of the user's `work` module. Broadcasts are delivered once and in order,
 * and other messages as they arrive. An agent's `context` is a hash of the broadcasts that it has received, or 0 for none. A
 * broadcast that an agent missed is later "replayed" to it, possibly with several texts in one payload (`told.isAgain`).
 */
import { encodeAnswer } from './answers.ts';
import { payloadFields, type DecodedBroadcast } from './context.ts';
import { BroadcastTracker } from './broadcast-tracker.ts';
import { Cancelled, type ModuleCalls } from './module-calls.ts';
import type { AgentCall, AgentProgram } from './work.ts';

/**
 * The time limit of a replayed broadcast's call. It is also the grace period of a new broadcast's call: how long its result is
 * still awaited after its signal was aborted.
 */
export const BROADCAST_MS_MAX = 60_000;

export interface Delivery {
  readonly agent: number;
  readonly operation: string;
  readonly verb: string;
  readonly payload: unknown;
  /** The decoded broadcast if this is a mesh-wide one, otherwise null. */
  readonly told: DecodedBroadcast | null;
  readonly context: number;
  /** The operation's target time, or null if it has none. */
  readonly at: number | null;
  readonly deadline: () => number;
  /** Whether the agent has been halted or restarted since the delivery began. */
  readonly isStopped: () => boolean;
  /** Called when the replay of a text fails. The agent continues without it. */
  readonly onSkipped: (error: unknown, text: string, context: number) => void;
}

export class Deliveries {
  readonly tracker: BroadcastTracker = new BroadcastTracker();
  readonly #program: AgentProgram;
  readonly #calls: ModuleCalls;
  readonly #now: () => number;
  readonly #isPoison: (agent: number, textHash: number) => boolean;

  /** `isPoison` tells whether the agent was quarantined because of the text with this hash. */
  constructor(
    program: AgentProgram,
    calls: ModuleCalls,
    now: () => number,
    isPoison: (agent: number, textHash: number) => boolean,
  ) {
    this.#program = program;
    this.#calls = calls;
    this.#now = now;
    this.#isPoison = isPoison;
  }

  /** Resolves with the answer. Rejects with `Cancelled` if the call was cut short. */
  async deliver(delivery: Delivery): Promise<string> {
    const { agent, told, isStopped } = delivery;
    if (told === null) return this.#call(delivery, {}, delivery.deadline, 0);
    const answer = await this.tracker.deliver(agent, told.context, told.texts, async (text, context) => {
      if (isStopped()) throw new Cancelled('the agent was stopped');
      // An agent with an empty context may have to skip old broadcasts that are no longer kept. Only its first text carries their
      // number (`leftOut`).
      const isFirst = delivery.context === 0 && context === told.context;
      const fields = { text, context: isFirst ? 0 : context, leftOut: isFirst ? told.leftOut : 0, replay: told.isAgain };
      if (!told.isAgain) return this.#call(delivery, fields, delivery.deadline, BROADCAST_MS_MAX);
      try {
        if (this.#isPoison(agent, this.#calls.hashText(text))) {
          throw new Error('not replayed, because the agent was quarantined for it');
        }
        const deadline = this.#now() + BROADCAST_MS_MAX;
        return await this.#call(delivery, fields, () => deadline, 0);
      } catch (error) {
        if (isStopped()) throw error;
        delivery.onSkipped(error, text, context); // one bad text must not hold up the later ones
        return '';
      }
    });
    return typeof answer === 'string' ? answer : '';
  }

  /**
   * Calls the module once. `overrides` replaces fields of the module's argument. `graceMs` is how long the result is still
   * awaited after the call's signal is aborted.
   */
  async #call(delivery: Delivery, overrides: Partial<AgentCall>, deadline: () => number, graceMs: number): Promise<string> {
    const { agent, operation, verb, payload, context, at } = delivery;
    const controller = new AbortController();
    const { signal } = controller;
    const time = at === null || overrides.replay === true ? {} : { at };
    const call = { agent, verb, ...payloadFields(payload), ...time, context, leftOut: 0, replay: false, signal, ...overrides };
    const program = this.#program;
    try {
      return await this.#calls.run(
        { agent, operation, text: call.text, controller, deadline, graceMs },
        (waitingOn) => program({ ...call, idempotencyKey: operation, waitingOn }),
        encodeAnswer,
      );
    } catch (error) {
      // If the module throws during its grace period, report the cancellation instead. The error would be counted against the
      // agent, as a conflict. The module's own errors are recognized by their `cause`, because `ModuleCalls.run` wraps them.
      throw graceMs > 0 && signal.aborted && (error as Error).cause !== undefined ? signal.reason : error;
    }
  }
}
