/**
 * Computes what is left of the cost limits, on which all running attempts draw together. Amounts
 * are in millionths of a USD.
 */
import type { work } from '../contracts/index.ts';
import { AGENT_FORMATS } from '../contracts/run-options.ts';
import { costLimit } from './cost-limit.ts';

/**
 * The run that the limits apply to. `used` has each agent's cost and tokens so far, and
 * `spent` is the total cost. Neither includes running attempts.
 */
export interface Spender extends Pick<work.RunRecord, 'used' | 'spent'> {
  readonly spec: Pick<work.RunRecord['spec'], 'run' | 'limits' | 'agents' | 'reviewer'>;
}

type AttemptUsage = Pick<
  work.AttemptRecord,
  'agent' | 'budget' | 'cost' | 'endedAt' | 'durationMs'
> &
  Partial<
    Pick<work.AttemptRecord, 'fence' | 'outcome' | 'reviewCost' | 'lane' | 'automatic' | 'editedBy'>
  >;

/** The fields needed from a task. `reviewer` is set while its change awaits the run's reviewer. */
export interface TaskUsage extends Pick<work.TaskRecord, 'state' | 'reviewer' | 'metered'> {
  readonly spec?: Pick<work.TaskSpec, 'id'>;
  readonly attempts: readonly AttemptUsage[];
}

/** What a running attempt or review takes from the limits. */
export interface Draw {
  readonly id: string;
  readonly agent: string;
  /** What it has cost so far, or its flat price. */
  readonly cost: number;
  /** What it is expected to cost in all. This delays other attempts, but stops none. */
  readonly reserved: number;
}

export function drawId(task: string, attemptNumber: number): string {
  return `${task}/${attemptNumber}`;
}

/** The price of one attempt, unless the agent is expected to report its cost. */
export function flatPrice(agent: work.AgentSpec | undefined): number | null {
  return agent === undefined || AGENT_FORMATS[agent.usage].costReport === 'expected'
    ? null
    : agent.attemptPrice;
}

export function agentNamed(spec: Spender['spec'], name: string): work.AgentSpec | undefined {
  return spec.agents.find((agent) => agent.name === name);
}

/** Lists the attempts and reviews that were admitted and are not charged yet. */
export function runningDraws({ spec }: Spender, tasks: Iterable<TaskUsage>): Draw[] {
  const draws: Draw[] = [];
  for (const task of tasks) {
    for (const attempt of task.attempts) {
      // Only an early attempt has a state of its own.
      const progress = attempt === task.attempts.at(-1) ? task : attempt.lane;
      const isReview = progress === task && task.state === 'vetting' && task.reviewer != null;
      const hasAgent = attempt.automatic === undefined && attempt.editedBy === undefined;
      const isRunning =
        hasAgent && (progress?.state === 'preparing' || progress?.state === 'working');
      if (!isReview && !isRunning) continue;

      const agent = isReview ? spec.reviewer : agentNamed(spec, attempt.agent);
      const metered = progress?.state === 'preparing' ? null : progress?.metered;
      const cost = metered?.cost ?? flatPrice(agent) ?? 0;
      const reserved = Math.max(cost, (isReview ? task.reviewer?.budget : attempt.budget) ?? 0);
      draws.push({
        id: drawId(task.spec?.id ?? '', attempt.fence ?? 0),
        agent: agent?.name ?? attempt.agent,
        cost,
        reserved,
      });
    }
  }
  return draws;
}

/**
 * A cost limit. `used` includes the `draws` on it, and `held` is what they have reserved beyond
 * that.
 */
export interface CostBalance {
  readonly limit: work.Over;
  readonly held: number;
  readonly draws: readonly Draw[];
}

/** Returns the balances of the cost limits that apply to an agent: its own, and that of the run. */
export function costBalances(run: Spender, running: readonly Draw[], agent: string): CostBalance[] {
  const { limits } = run.spec;
  const agentMax = limits.agents?.find(({ name }) => name === agent)?.cost ?? null;
  const scopes = [
    { scope: 'agent', who: agent, max: agentMax, spent: run.used?.[agent]?.cost ?? 0 },
    { scope: 'run', who: run.spec.run, max: costLimit(limits), spent: run.spent },
  ] as const;

  return scopes.flatMap(({ scope, who, max, spent }): CostBalance[] => {
    if (max === null) return [];
    const draws = running.filter((draw) => scope === 'run' || draw.agent === agent);
    const used = draws.reduce((total, { cost }) => total + cost, spent);
    const held = draws.reduce((total, { cost, reserved }) => total + reserved - cost, 0);
    return [{ limit: { scope, who, what: 'cost', used, max }, held, draws }];
  });
}

/**
 * The most that an attempt may cost if the `others` spend nothing more, or null if no cost limit
 * applies.
 */
export function spendingCap(
  run: Spender,
  others: readonly Draw[],
  agent: work.AgentSpec,
): number | null {
  if (agent.usage === 'none') return agent.attemptPrice ?? run.spec.limits.each?.cost ?? null;
  const least = AGENT_FORMATS[agent.usage].budgetMicrosMin ?? 1;
  const left = costBalances(run, others, agent.name).map(({ limit }) =>
    Math.max(least, limit.max - limit.used),
  );
  const cap = Math.min(run.spec.limits.each?.cost ?? Infinity, ...left);
  return cap === Infinity ? null : cap;
}
