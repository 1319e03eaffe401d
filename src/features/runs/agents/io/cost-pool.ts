/**
 * The money that the running attempts of a run share. It tells each of them when the rest no longer
 * pays for its next answer.
 */
import type { Spender } from '../../budget/allowance.ts';
import { type CostBalance, costBalances, type Draw, drawId } from '../../budget/draws.ts';
import type { work } from '../../contracts/index.ts';
import { AGENT_FORMATS } from '../../contracts/run-options.ts';

/**
 * What is charged and what is running, by the owner's records. They lag behind the agents' output.
 */
export type RecordedCosts = () => { readonly run: Spender; readonly draws: readonly Draw[] };

export type PooledPayload = Pick<work.AgentPayload, 'task' | 'fence' | 'agent'>;

export interface PooledAttempt {
  /**
   * Records the attempt's cost so far, and returns the limit that leaves no room for its next
   * answer. An attempt that has cost nothing, or has a flat price, takes nothing more from the pool
   * and is never stopped.
   */
  at(cost: number | null, isDone?: boolean): work.Over | null;
  end(): void;
}

interface Member {
  readonly agent: string;
  cost: number;
  /** The cost of the last answer, which stands for that of the next. */
  answerCost: number;
  over: work.Over | null;
  readonly onStop: () => void;
}

export class CostPool {
  readonly #recorded: RecordedCosts | undefined;
  readonly #members = new Map<string, Member>();

  /** Without `recorded`, the limits are kept elsewhere, and only `stop` ends an attempt. */
  constructor(recorded?: RecordedCosts) {
    this.#recorded = recorded;
  }

  join(
    { task, fence: attemptNumber, agent }: PooledPayload,
    onStop: () => void = () => {},
  ): PooledAttempt {
    const id = drawId(task.id, attemptNumber);
    const member: Member = { agent: agent.name, cost: 0, answerCost: 0, over: null, onStop };
    this.#members.set(id, member);
    return {
      at: (cost, isDone = false) => {
        if (this.#recorded === undefined || cost === null || cost === 0) return member.over;
        if (cost === member.cost && !isDone) return member.over;
        member.answerCost = isDone ? 0 : Math.max(0, cost - member.cost);
        member.cost = cost;
        const balances = this.#balances(this.#recorded(), id, agent);
        member.over =
          balances.find(({ limit, held }) => limit.used + (isDone ? 0 : held) > limit.max)?.limit ??
          null;
        return member.over;
      },
      end: () => void this.#members.delete(id),
    };
  }

  /** Stops an attempt at a limit that another machine keeps. */
  stop({ task, fence: attemptNumber }: PooledPayload, over: work.Over): void {
    const member = this.#members.get(drawId(task.id, attemptNumber));
    if (member === undefined) return;
    member.over = over;
    member.onStop();
  }

  /**
   * Holds one answer for every other agent, which has a request in flight. So has this one by the
   * time that its count arrives, unless the program first compares the count with its budget.
   */
  #balances(
    { run, draws: recorded }: ReturnType<RecordedCosts>,
    ownId: string,
    agent: work.AgentSpec,
  ): CostBalance[] {
    const { budgetMicrosMin } = AGENT_FORMATS[agent.usage];
    const draws = new Map(recorded.map((draw) => [draw.id, { ...draw, reserved: draw.cost }]));
    for (const [id, { agent: name, cost, answerCost }] of this.#members) {
      const next = id === ownId ? (budgetMicrosMin ?? answerCost) : answerCost;
      if (cost > 0) draws.set(id, { id, agent: name, cost, reserved: cost + next });
    }
    return costBalances(run, [...draws.values()], agent.name);
  }
}
