/**
 * Divides the credit for a run's ready work among its agents, by Shapley value: each agent's
 * average contribution over all coalitions (subsets) of the agents. The algorithms are in
 * `core/structures`.
 *
 * An "item" is something that a change closes (fixes): a diagnostic, a finding or a test. An
 * attempt lists its items in `vet.closed`, and `vet.more` counts those that did not fit in the
 * list. If several agents made a valid change for a ready task, those that closed an item share it
 * evenly.
 */
import type { RunView } from '../../types.ts';
import type { work } from '../../contracts/index.ts';
import { READY } from '../../contracts/stored-names.ts';
import { seededRandom } from '../../../../core/kernel/index.ts';
import { coverageShares, shapleyValues, type Worth } from '../../../../core/structures/credit.ts';

export interface Credit {
  /** The number of distinct items that the ready changes closed. The shares sum to it. */
  readonly items: number;
  /**
   * The number of closed items that were only counted and not listed, and are therefore in no
   * agent's share.
   */
  readonly unlisted: number;
  /** Largest first. An agent that tried but closed nothing has a share of 0. */
  readonly shares: readonly { readonly agent: string; readonly share: number }[];
}

/**
 * The outcomes of valid changes, which were checked and not rejected. A change is valid even if a
 * rival's change became ready instead.
 */
const VALID_OUTCOMES: ReadonlySet<work.AttemptRecord['outcome']> = new Set([
  READY,
  'outscored',
  'candidate',
]);
/**
 * The fraction of a task's value that depends on its prerequisites. A coalition of agents earns it
 * only in proportion to how much of the prerequisites the coalition also did.
 */
const DEPENDENT_PART = 0.25;

/**
 * Returns the Shapley shares of a ready task, among its own agents and those of its ready
 * `prerequisites`. They sum to 1.
 */
export function taskShares(
  task: work.TaskRecord,
  prerequisites: readonly work.TaskRecord[],
): Credit['shares'] {
  const items = [task, ...prerequisites].map(agentsByItem);
  const agents = [...new Set(items.flat(2))];
  // For each task, a function that gives the fraction of its items that a coalition closed.
  // `isMember[i]` is 1 if agent `i` is in the coalition.
  const [ownWorth, ...prerequisiteWorths] = items.map((closers): Worth => {
    const itemsByAgents = Map.groupBy(
      closers.map((names) => names.map((name) => agents.indexOf(name))),
      String,
    );
    const groups = [...itemsByAgents.values()].map((same) => ({
      players: same[0]!,
      count: same.length,
    }));
    return (isMember) =>
      groups.reduce(
        (sum, { players, count }) => sum + (players.some((i) => isMember[i] === 1) ? count : 0),
        0,
      ) / closers.length;
  });
  const worth: Worth = (isMember) =>
    ownWorth!(isMember) *
    (1 -
      DEPENDENT_PART +
      prerequisiteWorths.reduce((part, done) => part && part * done(isMember), DEPENDENT_PART));
  // Seed the sampling with the task id, so that every read gives the same score.
  const values = shapleyValues(agents.length, worth, seededRandom(task.spec.id));
  return agents.map((agent, i) => ({ agent, share: values[i]! })).filter(({ share }) => share > 0);
}

/** Returns each agent's share of all items that the run's ready changes closed. */
export function runCredit({ tasks }: Pick<RunView, 'tasks'>): Credit {
  const agents = new Map<string, number>();
  const items = new Map<string, number>();
  // Parallel arrays: agent `player[i]` closed `item[i]`.
  const player: number[] = [];
  const item: number[] = [];
  let unlisted = 0;
  const indexFor = (known: Map<string, number>, name: string): number => {
    const number = known.get(name) ?? known.size;
    known.set(name, number);
    return number;
  };
  for (const task of tasks) {
    const readyAttempt = task.attempts.findLast((attempt) => attempt.outcome === READY);
    const closed = new Set(readyAttempt?.vet?.closed ?? []);
    unlisted += readyAttempt?.vet?.more ?? 0;
    for (const attempt of task.attempts) {
      const agent = indexFor(agents, attempt.agent);
      if (!VALID_OUTCOMES.has(attempt.outcome) || attempt.vet === null) continue;
      for (const name of attempt.vet.closed) {
        if (!closed.has(name)) continue;
        player.push(agent);
        item.push(indexFor(items, name));
      }
    }
  }
  const shares = coverageShares({ players: agents.size, items: items.size, player, item });
  return {
    items: items.size,
    unlisted,
    shares: [...agents.keys()]
      .map((agent, at) => ({ agent, share: shares[at]! }))
      .toSorted((a, b) => b.share - a.share || (a.agent < b.agent ? -1 : 1)),
  };
}

/**
 * Returns, for each item of a ready task, the agents that closed it. If the task lists no items,
 * it counts as a single item that the landing agent closed.
 */
function agentsByItem({ attempts }: work.TaskRecord): string[][] {
  const readyAttempt = attempts.findLast(({ outcome }) => outcome === READY)!;
  const closers = new Map(readyAttempt.vet?.closed.map((item): [string, string[]] => [item, []]));
  for (const { agent, outcome, vet } of attempts) {
    if (VALID_OUTCOMES.has(outcome)) {
      for (const item of vet?.closed ?? []) closers.get(item)?.push(agent);
    }
  }
  return closers.size === 0 ? [[readyAttempt.agent]] : [...closers.values()];
}
