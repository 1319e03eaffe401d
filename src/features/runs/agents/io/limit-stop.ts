/**
 * Chooses the moment at which an agent that has reached a limit is stopped: before it asks its
 * model again, but not while it finishes.
 */
import type { work } from '../../contracts/index.ts';
import { AGENT_FORMATS } from '../../contracts/run-options.ts';
import type { ExecResult } from '../../../../runtime/embedded/exec.ts';
import type { Usage } from './usage.ts';
import { hasOwnTokenPrice } from './cost/call-tally.ts';

const GRACE_MS = 1_000; // for an agent's last output

export class LimitStop {
  readonly #payload: Pick<work.AgentPayload, 'agent' | 'budget'>;
  readonly #stop: AbortController;
  #over: work.Over | null = null;
  #tokensAtLimit = Infinity;
  #grace: NodeJS.Timeout | undefined;
  /**
   * The agent's last message at the time of its last tool call. While that is still its last
   * message, it will ask again.
   */
  #saidAtCall: string | null = null;

  constructor(payload: Pick<work.AgentPayload, 'agent' | 'budget'>, stop: AbortController) {
    this.#payload = payload;
    this.#stop = stop;
  }

  onToolCall({ said }: Usage): void {
    this.#saidAtCall = said;
  }

  onUsage(usage: Usage, over: work.Over | null): void {
    if (this.#stop.signal.aborted) return;
    // A cost limit can turn out not to be reached, because it allows for answers that may never
    // come.
    if (this.#over?.what !== 'tokens') this.#over = over;
    if (over === null) return this.cancel();
    const tokens = usage.tokens ?? 0;
    const hasAskedAgain = tokens > this.#tokensAtLimit;
    this.#tokensAtLimit = Math.min(this.#tokensAtLimit, tokens);

    this.#grace ??= setTimeout(() => this.#stop.abort(), GRACE_MS);
    const willAskAgain =
      isSharedCostLimit(over) && usage.said === this.#saidAtCall && !this.#stopsItself(usage);
    if (!usage.saidDone && (hasAskedAgain || willAskAgain)) this.#stop.abort();
  }

  cancel(): void {
    clearTimeout(this.#grace);
    this.#grace = undefined;
    this.#tokensAtLimit = Infinity;
  }

  /**
   * The limit that ended the agent. One that exits by itself has finished, unless it gave up at the
   * budget that it was given.
   */
  endedBy({ ended }: ExecResult, usage: Usage): work.Over | null {
    if (ended !== 'exit' || this.#over === null) return this.#over;
    return isSharedCostLimit(this.#over) &&
      !usage.saidDone &&
      (this.#stop.signal.aborted || this.#stopsItself(usage))
      ? this.#over
      : null;
  }

  #stopsItself({ cost }: Usage): boolean {
    if (hasOwnTokenPrice(this.#payload.agent)) return false; // it was given no budget
    return (
      hasSpentBudget(this.#payload, cost ?? 0) &&
      AGENT_FORMATS[this.#payload.agent.usage].budgetMicrosMin !== null
    );
  }
}

/** Allows for a program that takes its budget in coarser units. */
export function hasSpentBudget(
  { agent, budget }: Pick<work.AgentPayload, 'agent' | 'budget'>,
  cost: number,
): boolean {
  return (
    budget !== null && cost > 0 && cost + (AGENT_FORMATS[agent.usage].budgetMicrosMin ?? 1) > budget
  );
}

function isSharedCostLimit({ what, scope, share }: work.Over): boolean {
  return what === 'cost' && (scope !== 'attempt' || share === true);
}
