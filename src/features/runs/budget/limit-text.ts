/** Words the message for a limit that was reached, with the command that continues. */
import type { work } from '../contracts/index.ts';
import { costLimit, runCostLimit } from './cost-limit.ts';

type LimitedRun = Pick<work.RunSpec, 'run' | 'limits' | 'agents' | 'reviewer'>;

/**
 * Describes an exceeded limit and how to continue. For example: "agent claude used 5.2 M tokens,
 * and 5 M is the limit for all of its attempts; continue with skein resume 12 --limit
 * claude.tokens=10M".
 *
 * `spec` tells the run's cost limit from the daily budget. For any other limit, the run's number is
 * enough.
 *
 * A spender other than a run passes its own wording: `all` replaces "the run", and `again` replaces
 * the resume command.
 */
export function formatExceededLimit(
  { scope, who, what, used, max, share, isUnpriced }: work.Over,
  spec: LimitedRun | string,
  wording?: { readonly all: string; readonly again: string },
): string {
  const { all, again } = wording ?? {
    all: 'the run',
    again: `skein resume ${typeof spec === 'string' ? spec : spec.run}`,
  };
  if (isUnpriced === true) {
    return `no price is known for the model of agent ${who}, so a cost limit of ${formatAmount(max, what)} cannot be enforced; declare its price in skein.yaml, and start again`;
  }
  if (share === true) {
    return `the agent on task ${who} used ${formatAmount(used, what)}, and the cost limit had ${formatAmount(max, what)} left for it`;
  }
  const subject = {
    attempt: `the agent on task ${who}`,
    agent: `agent ${who}`,
    run: all === 'the run' ? `run ${who}` : all,
  }[scope];
  const allowed = {
    attempt: 'for each attempt',
    agent: 'for all of its attempts',
    run: `for ${all}`,
  }[scope];
  const key = { attempt: 'each', agent: who, run: 'run' }[scope];
  const flag =
    scope === 'run' && what === 'cost'
      ? '--max-cost '
      : `--limit ${key}.${what === 'wallTime' ? 'minutes' : what}=`;
  const limit =
    what === 'cost' || what === 'wallTime'
      ? formatAmount(max, what)
      : `${abbreviate(max)}${what === 'memory' ? 'B' : ''}`;
  const reached =
    scope === 'run' && what === 'cost' && typeof spec !== 'string'
      ? reachedCostLimits(spec, used)
      : null;
  // `--yes` is added because `skein resume` asks before it raises a limit, and the command may be
  // run without a terminal.
  const raised = `${reached?.flags ?? flag + doubledLimit(max, what)}${all === 'the run' ? ' --yes' : ''}`;
  if (reached?.isDaily === true) {
    return `${subject} used ${formatAmount(used, what)} and reached ${reached.names}; continue with ${again} ${raised}`;
  }
  if (used < max) {
    return `${subject} has ${formatAmount(max - used, what)} left of ${limit}, too little for one more attempt; continue with ${again} ${raised}`;
  }
  return `${subject} used ${formatAmount(used, what)}, and ${limit} is the limit ${allowed}; continue with ${again} ${raised}`;
}

export interface ReachedCostLimits {
  readonly isOwn: boolean;
  readonly isDaily: boolean;
  readonly names: string;
  /** The flags that raise them. */
  readonly flags: string;
}

/**
 * Says which cost limits stopped a run that has cost `spent`: the lower one, and also the other if
 * it has no room for an attempt. That attempt is expected to cost as much as the most expensive one
 * of `tasks`.
 */
export function reachedCostLimits(
  { limits, agents, reviewer }: LimitedRun,
  spent: number,
  tasks: readonly work.TaskRecord[] = [],
): ReachedCostLimits {
  const highestCost = tasks
    .flatMap(({ attempts }) => attempts)
    .reduce((most, { cost }) => Math.max(most, cost ?? 0), 0);
  const needed =
    spent +
    Math.max(1, highestCost, ...agents.map(({ attemptPrice }) => attemptPrice ?? 0)) +
    (reviewer?.attemptPrice ?? 0);
  const isReached = (ceiling: number): boolean => ceiling === costLimit(limits) || ceiling < needed;
  const { day } = limits;
  const own = runCostLimit(limits);
  const isOwn = own !== null && isReached(own);
  const isDaily = day !== undefined && isReached(day.ceiling);

  const names = isOwn ? ['the cost limit'] : [];
  const flags = isOwn ? [`--max-cost ${suggestedUsd(own, needed - own)}`] : [];
  if (isDaily) {
    names.push(`the daily budget of ${formatAmount(day.max, 'cost')}`);
    flags.push(`--max-cost-day ${suggestedUsd(day.max, needed - day.ceiling)}`);
  }
  return { isOwn, isDaily, names: names.join(' and ') || 'the cost limit', flags: flags.join(' ') };
}

/**
 * A higher cost limit, in whole USD: twice `max`, plus the `shortfall` for the next attempt if
 * doubling would not cover it.
 */
export function suggestedUsd(max: number, shortfall: number): number {
  return Math.max(1, Math.ceil((2 * max + (shortfall > max ? shortfall : 0)) / 1e6));
}

/**
 * Describes the limit that stopped a program other than an agent. The text is the same for every
 * program that it stops.
 */
export function formatProgramLimit({ scope, what, max }: work.Over): string {
  const key = `${scope === 'run' ? 'run' : 'each'}.${what}`;
  return `it exceeded the limit ${key} (${formatAmount(max, what)}); raise it under limits: in skein.yaml`;
}

const UNITS = {
  cost: 'USD',
  tokens: 'tokens',
  memory: 'B of memory',
  processes: 'processes',
  files: 'open files',
} as const;

function formatAmount(value: number, what: work.Over['what']): string {
  if (what === 'wallTime') return `${minutes(value)} minutes`;
  if (what === 'cost') return `${(value / 1e6).toFixed(2)} USD`;
  return `${abbreviate(value)}${what === 'memory' ? '' : ' '}${UNITS[what]}`;
}

/** Twice the limit, in the syntax of `--limit`. */
function doubledLimit(max: number, what: work.Over['what']): string {
  if (what === 'wallTime') return String(minutes(2 * max));
  return what === 'cost'
    ? String(suggestedUsd(max, 0))
    : abbreviate(Math.max(1, 2 * max)).replace(' ', '');
}

function minutes(ms: number): number {
  return Math.ceil(ms / 6_000) / 10;
}

function abbreviate(value: number): string {
  const [size, letter] =
    value >= 1e9 ? [1e9, 'G'] : value >= 1e6 ? [1e6, 'M'] : value >= 1e4 ? [1e3, 'k'] : [1, ''];
  return `${String(Math.round((value / size) * 10) / 10)}${letter === '' ? '' : ` ${letter}`}`;
}
