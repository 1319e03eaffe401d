/**
 * Computes agents' reputations as a pure function of their history and the current time. The score
 * is a weighted sum of four parts, of which the first three are known as SHARP credit:
 * - accuracy: how often an agent's first attempts succeed;
 * - contribution: its shares of the credit for ready tasks, by Shapley value;
 * - efficiency: its cost per ready task;
 * - trust: computed with EigenTrust from the ratings that agents implicitly give each other. It has
 *   a small weight, because agents can collude and checks cannot.
 */
import { sum } from '../../../../core/kernel/collections.ts';
import { work } from '../../contracts/index.ts';
import { eigenTrust } from '../../../../core/trust/eigen-trust.ts';
import type { AttemptHistory } from './history.ts';
import type { Revert } from './reverts.ts';
import type { AgentReputation } from './types.ts';

export const WEIGHTS: AgentReputation['parts'] = {
  accuracy: 0.5,
  contribution: 0.25,
  efficiency: 0.15,
  trust: 0.1,
};
export const HALF_LIFE_DAYS = 30;
/**
 * The weight of failing a task that another agent has already failed, and that is therefore
 * probably hard.
 */
const HARD_FAILURE_WEIGHT = 0.25;
/**
 * EigenTrust's restart probability. A high value limits how much trust a group can circulate among
 * its members.
 */
const RESTART = 0.5;
const DAY_MS = 86_400_000;

interface Tally {
  successes: number;
  failures: number;
}

/** An agent's totals. All decay with age, except for `counts`. */
interface Sums extends Tally {
  readonly capabilities: Map<string, Tally>;
  tasks: number;
  /**
   * The sum of the agent's Shapley shares of finished tasks. `tasks` is the number of tasks that it
   * attempted.
   */
  shares: number;
  /**
   * Totals over the attempts whose cost is known. `spent` also includes the attempts of which only
   * the cost counts.
   */
  readonly priced: { spent: number; cost: number; attempts: number; ready: number };
  /**
   * This agent's implicit rating of each other one: +1 for building on its change, and -1 for
   * repairing its change or finishing a task that it failed.
   */
  readonly ratings: Map<string, number>;
  readonly counts: {
    attempts: number;
    landed: number;
    reverted: number;
    repaired: number;
    builtOn: number;
    takenOver: number;
  };
}

/**
 * Returns the reputation of each agent, keyed by the attempts' `agent` field. `attempts` must
 * contain each attempt once. `reverts` is keyed by attempt id.
 */
export function reputations(
  attempts: readonly AttemptHistory[],
  reverts: ReadonlyMap<string, Revert>,
  now: number,
): ReadonlyMap<string, AgentReputation> {
  const sums = sumAttempts(attempts, reverts, now);
  const trust = computeTrust(sums);
  const all = [...sums.values()];
  const readyCount = sum(all, ({ priced }) => priced.ready);
  const meanCostPerReady =
    readyCount === 0 ? 0 : sum(all, ({ priced }) => priced.spent) / readyCount;
  return new Map(
    [...sums].map(([agent, agentSums]) => [
      agent,
      computeReputation(agentSums, trust.get(agent)!, meanCostPerReady),
    ]),
  );
}

export function newReputation(): AgentReputation {
  return computeReputation(emptySums(), 0.5, 0);
}

/**
 * Converts a reputation to the integer form that a run stores. If there are too many capabilities,
 * those with the least evidence are dropped.
 */
export function toStanding(reputation: AgentReputation): work.AgentStanding {
  const { capabilities, meanCost, landed, reverted, parts, score } = reputation;
  const tally = ({ successes, failures }: Tally): Tally => ({
    successes: thousandths(successes),
    failures: thousandths(failures),
  });
  return {
    ...tally(reputation),
    capabilities: capabilities
      .slice(0, work.CAPABILITIES_MAX)
      .map((each) => ({ name: each.name, ...tally(each) })),
    meanCost,
    landed,
    reverted,
    trust: thousandths(parts.trust),
    score: thousandths(score),
  };
}

/**
 * Adds up the attempts by agent, weighted by age. Only an agent's first attempt at a task counts as
 * a success or failure. The exception is a change that was later reverted or repaired, which always
 * counts as a failure.
 *
 * An attempt's `after` lists the agents that had already failed the task, and `landing.builtOn` the
 * ready attempts of the task's prerequisites.
 */
function sumAttempts(
  attempts: readonly AttemptHistory[],
  reverts: ReadonlyMap<string, Revert>,
  now: number,
): Map<string, Sums> {
  const sums = new Map<string, Sums>();
  const sumsFor = (agent: string): Sums =>
    sums.get(agent) ?? sums.set(agent, emptySums()).get(agent)!;
  // Decay in whole days, so that a score does not change between two commands.
  const weightAt = (at: number): number =>
    0.5 ** (Math.max(0, Math.floor((now - at) / DAY_MS)) / HALF_LIFE_DAYS);
  const authors = new Map(attempts.map(({ id, agent }) => [id, agent]));
  const repaired = new Set(
    attempts.flatMap(({ id, landing }) => (reverts.has(id) ? [] : (landing?.repaired ?? []))),
  );
  const isFaulty = (id: string): boolean => reverts.has(id) || repaired.has(id);

  for (const attempt of attempts) {
    const { agent, verdict, isFirst, after, cost, landing } = attempt;
    const agentSums = sumsFor(agent);
    const weight = weightAt(attempt.at);
    const revert = reverts.get(attempt.id);
    agentSums.priced.spent += (cost ?? 0) * weight;
    if (attempt.isCostOnly === true) continue;

    const isStillReady = landing !== undefined && revert === undefined;
    agentSums.counts.attempts += 1;
    if (isFirst) agentSums.tasks += weight;
    if (revert !== undefined) {
      agentSums.counts.reverted += 1;
      addToTallies(agentSums, attempt, 'failures', weightAt(revert.at));
    } else if (repaired.has(attempt.id)) {
      agentSums.counts.repaired += 1;
      addToTallies(agentSums, attempt, 'failures', weight);
    } else if (isFirst && verdict === 'success') {
      addToTallies(agentSums, attempt, 'successes', weight);
    } else if (isFirst && verdict === 'failure') {
      addToTallies(
        agentSums,
        attempt,
        'failures',
        after.length > 0 ? weight * HARD_FAILURE_WEIGHT : weight,
      );
    }

    if (cost !== null) {
      agentSums.priced.cost += cost * weight;
      agentSums.priced.attempts += weight;
      if (isStillReady) agentSums.priced.ready += weight;
    }

    if (!isStillReady) continue;
    agentSums.counts.landed += 1;
    // If a prerequisite was reverted or repaired, its author's share goes to the agent that
    // finished this task in spite of the fault.
    const atFault = new Set(landing.builtOn.filter(isFaulty).map((id) => authors.get(id)));
    for (const { agent: other, share } of landing.shares) {
      sumsFor(atFault.has(other) ? agent : other).shares += share * weight;
    }

    const addRating = (other: string, by: number): void =>
      void agentSums.ratings.set(other, (agentSums.ratings.get(other) ?? 0) + by * weight);
    for (const id of landing.builtOn) {
      const author = authors.get(id);
      if (author === undefined || author === agent || isFaulty(id)) continue;
      addRating(author, 1);
      sumsFor(author).counts.builtOn += 1;
    }
    for (const id of landing.repaired ?? []) if (authors.has(id)) addRating(authors.get(id)!, -1);
    for (const other of after) {
      addRating(other, -1);
      sumsFor(other).counts.takenOver += 1;
    }
  }

  return sums;
}

function addToTallies(
  agentSums: Sums,
  { capabilities }: AttemptHistory,
  field: keyof Tally,
  weight: number,
): void {
  agentSums[field] += weight;
  for (const name of capabilities) {
    const tally = agentSums.capabilities.get(name) ?? { successes: 0, failures: 0 };
    tally[field] += weight;
    agentSums.capabilities.set(name, tally);
  }
}

/**
 * Computes each agent's trust with EigenTrust. The repository's checks act as one extra peer, and
 * it is the only one that is trusted in advance. It rates every agent by accuracy, and every agent
 * rates it in return.
 *
 * Accuracy is already a part of the score and must not count twice. So trust is solved with and
 * without the ratings between agents, and the result compares the two. 0.5 means that the ratings
 * make no difference.
 */
function computeTrust(sums: ReadonlyMap<string, Sums>): ReadonlyMap<string, number> {
  const agents = [...sums.keys()];
  const checksPeer = agents.length;
  const index = new Map(agents.map((agent, i) => [agent, i]));
  type Edge = readonly [from: number, to: number, value: number];
  const verdicts = [...sums.values()].flatMap((agentSums, i): Edge[] => [
    [checksPeer, i, posteriorAccuracy(agentSums)],
    [i, checksPeer, 1],
  ]);
  const ratings = [...sums.values()].flatMap((agentSums, i) =>
    [...agentSums.ratings].map(([other, value]): Edge => [
      i,
      index.get(other)!,
      Math.max(0, value),
    ]),
  );
  const solve = (edges: readonly Edge[]): Float64Array => {
    const from = edges.map(([i]) => i);
    const to = edges.map(([, j]) => j);
    const value = edges.map(([, , v]) => v);
    return eigenTrust(
      { peers: checksPeer + 1, from, to, value, pretrust: [...agents.map(() => 0), 1] },
      RESTART,
    );
  };
  const rated = solve([...verdicts, ...ratings]);
  const unrated = solve(verdicts);
  return new Map(agents.map((agent, i) => [agent, rated[i]! / (rated[i]! + unrated[i]!)]));
}

/**
 * Combines the parts into a score. Each part has a prior of 0.5, so that a few attempts move it
 * only a little.
 */
function computeReputation(
  agentSums: Sums,
  trust: number,
  meanCostPerReady: number,
): AgentReputation {
  const { successes, failures, tasks, shares, priced, counts } = agentSums;
  const ownCost = (priced.spent + meanCostPerReady) / (priced.ready + 1);
  const parts = {
    accuracy: posteriorAccuracy(agentSums),
    contribution: Math.min(1, (shares + 1) / (tasks + 2)),
    efficiency: meanCostPerReady === 0 ? 0.5 : meanCostPerReady / (meanCostPerReady + ownCost),
    trust,
  };
  const score = sum(
    Object.keys(parts) as (keyof typeof parts)[],
    (part) => parts[part] * WEIGHTS[part],
  );
  return {
    score,
    parts,
    successes,
    failures,
    capabilities: [...agentSums.capabilities]
      .map(([name, tally]) => ({ name, ...tally }))
      .toSorted(
        (a, b) => b.successes + b.failures - a.successes - a.failures || (a.name < b.name ? -1 : 1),
      ),
    tasks,
    shares,
    meanCost: priced.attempts === 0 ? null : Math.round(priced.cost / priced.attempts),
    costPerLanded: priced.ready === 0 ? null : Math.round(priced.spent / priced.ready),
    ...counts,
  };
}

/** Returns the mean of the Beta posterior with a uniform prior. */
function posteriorAccuracy({ successes, failures }: Tally): number {
  return (successes + 1) / (successes + failures + 2);
}

function emptySums(): Sums {
  return {
    successes: 0,
    failures: 0,
    capabilities: new Map(),
    tasks: 0,
    shares: 0,
    priced: { spent: 0, cost: 0, attempts: 0, ready: 0 },
    ratings: new Map(),
    counts: { attempts: 0, landed: 0, reverted: 0, repaired: 0, builtOn: 0, takenOver: 0 },
  };
}

function thousandths(value: number): number {
  return Math.round(value * 1000);
}
