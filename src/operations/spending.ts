/**
 * Adds up what runs and fleets have spent, by day, agent, model and end user. A day is a calendar
 * day in UTC, like the window of a fleet's daily budget. `skein status`, the API and the console
 * all get their figures here.
 */
import { errorMessage } from '../core/kernel/errors.ts';
import { ProblemError } from '../platform/problem.ts';
import type { Deployment } from './deployment.ts';
import type { SpendingEntry, SpendingRange, SpendingSheet } from './spending-sources.ts';

const DAY_MS = 86_400_000;
const DAYS_DEFAULT = 30;
const DAYS_MAX = 366;
const GROUPS_DEFAULT = 100;

export const SPENDING_GROUPS = ['day', 'agent', 'model', 'user'] as const;

export interface SpendingQuery {
  /** The first and the last day, as `YYYY-MM-DD`. Default: the `days` days that end today. */
  readonly from?: string | undefined;
  readonly to?: string | undefined;
  readonly days?: number | undefined;
  /** Default: all. */
  readonly groupBy?: readonly (typeof SPENDING_GROUPS)[number][] | undefined;
  readonly source?: 'runs' | 'fleets' | undefined;
  readonly fleet?: string | undefined;
  readonly agent?: string | undefined;
  readonly model?: string | undefined;
  readonly user?: string | undefined;
  /** The most agents, models and users to list. */
  readonly limit?: number | undefined;
}

export interface SpendingAmount {
  /** The known cost, including `estimatedUsd`. */
  readonly usd: number;
  readonly estimatedUsd: number;
  readonly tokens: number;
  /**
   * The tokens, and the attempts of coding agents, whose cost is unknown and so missing from `usd`.
   */
  readonly unpricedTokens: number;
  readonly unknownAttempts: number;
}

/** The most expensive groups, and the sum of the others. Together they make up the total. */
export interface SpendingTable {
  /**
   * `fleet` is null for runs, and for a model. `name` is null for an unknown model, and for
   * spending without a user.
   */
  readonly items: readonly (SpendingAmount & {
    readonly name: string | null;
    readonly fleet: string | null;
  })[];
  readonly others: (SpendingAmount & { readonly count: number }) | null;
}

export interface Spending {
  readonly from: string;
  readonly to: string;
  readonly timeZone: 'UTC';
  readonly total: SpendingAmount;
  /** Every day of the range, oldest first. */
  readonly days?: readonly (SpendingAmount & { readonly day: string })[];
  readonly agents?: SpendingTable;
  readonly models?: SpendingTable;
  readonly users?: SpendingTable;
  /** What the figures are missing. */
  readonly notes: readonly string[];
}

/**
 * Reads the spending of these deployments together. One that cannot be read is named in `notes`.
 */
export async function readSpending(
  deployments: readonly Pick<Deployment, 'spending'>[],
  query: SpendingQuery,
  now: number = Date.now(),
): Promise<Spending> {
  const {
    groupBy = SPENDING_GROUPS,
    fleet,
    agent,
    model,
    user,
    source,
    limit = GROUPS_DEFAULT,
  } = query;
  const { from, until } = parseRange(query, now);
  const hasRuns = source !== 'fleets' && fleet === undefined && user === undefined;
  const range: SpendingRange = {
    from,
    until,
    fleet,
    user,
    hasRuns,
    hasFleets: source !== 'runs',
    byUser: groupBy.includes('user'),
  };
  const unreadable = (error: unknown): SpendingSheet => ({
    totals: [],
    byUser: [],
    notes: [`Not included: ${errorMessage(error)}`],
  });
  const sheets = await Promise.all(
    deployments.map((deployment) => deployment.spending(range).catch(unreadable)),
  );
  const isWanted = (entry: SpendingEntry): boolean =>
    entry.at >= from &&
    entry.at < until &&
    entry.agent === (agent ?? entry.agent) &&
    entry.model === (model ?? entry.model);
  const totals = sheets.flatMap((sheet) => sheet.totals.filter(isWanted));
  const byDay = Map.groupBy(totals, ({ at }) => Math.floor((at - from) / DAY_MS));
  const days = Array.from({ length: (until - from) / DAY_MS }, (_, i) => ({
    day: formatDay(from + i * DAY_MS),
    ...sum(byDay.get(i) ?? []),
  }));
  const byUser = sheets.flatMap((sheet) => sheet.byUser.filter(isWanted));
  // What remains of the totals had no user, or its user was erased.
  const userKey = (entry: SpendingEntry): GroupKey =>
    entry.user === undefined ? [null, null] : [entry.user, entry.fleet];
  const withRemainder = (): SpendingEntry[] =>
    user === undefined ? [...byUser, ...totals, ...byUser.map(negate)] : byUser;
  return {
    from: formatDay(from),
    to: formatDay(until - DAY_MS),
    timeZone: 'UTC',
    total: sum(totals),
    ...(groupBy.includes('day') && { days }),
    ...(groupBy.includes('agent') && {
      agents: tabulate(totals, (entry) => [entry.agent, entry.fleet], limit),
    }),
    ...(groupBy.includes('model') && {
      models: tabulate(totals, (entry) => [entry.model ?? null, null], limit),
    }),
    ...(range.byUser && { users: tabulate(withRemainder(), userKey, limit) }),
    notes: [...new Set(sheets.flatMap(({ notes }) => notes))],
  };
}

type GroupKey = readonly [name: string | null, fleet: string | null];

function tabulate(
  entries: readonly SpendingEntry[],
  key: (entry: SpendingEntry) => GroupKey,
  limit: number,
): SpendingTable {
  const groups = Array.from(
    Map.groupBy(entries, (entry) => JSON.stringify(key(entry))),
    ([id, members]) => ({ id, members, amount: sum(members) }),
  )
    .filter(({ amount }) => amount.usd + amount.tokens + amount.unknownAttempts > 0)
    .toSorted(
      (a, b) =>
        b.amount.usd - a.amount.usd || b.amount.tokens - a.amount.tokens || (a.id < b.id ? -1 : 1),
    );
  const rest = groups.slice(limit);
  return {
    items: groups.slice(0, limit).map(({ members, amount }) => {
      const [name, fleet] = key(members[0]!);
      return { name, fleet, ...amount };
    }),
    others:
      rest.length === 0
        ? null
        : { count: rest.length, ...sum(rest.flatMap(({ members }) => members)) },
  };
}

const FIELDS = [
  'nanoUsd',
  'estimatedNanoUsd',
  'tokens',
  'unpricedTokens',
  'unknownAttempts',
] as const;

function sum(entries: readonly SpendingEntry[]): SpendingAmount {
  const total = (field: (typeof FIELDS)[number]): number =>
    Math.max(
      0,
      entries.reduce((all, entry) => all + (entry[field] ?? 0), 0),
    );
  return {
    usd: total('nanoUsd') / 1e9,
    estimatedUsd: total('estimatedNanoUsd') / 1e9,
    tokens: total('tokens'),
    unpricedTokens: total('unpricedTokens'),
    unknownAttempts: total('unknownAttempts'),
  };
}

function negate(entry: SpendingEntry): SpendingEntry {
  const { user: _user, ...negated } = entry;
  for (const field of FIELDS) negated[field] = -(entry[field] ?? 0);
  return negated;
}

/** Returns the start of the first day and the end of the last. */
function parseRange(
  { from: first, to, days }: SpendingQuery,
  now: number,
): { readonly from: number; readonly until: number } {
  if (first !== undefined && days !== undefined) {
    throw new ProblemError({
      kind: 'usage',
      what: '"from" excludes "days"',
      next: 'pass one of them',
    });
  }
  const until = (to === undefined ? now - (now % DAY_MS) : parseDay('to', to)) + DAY_MS;
  const from =
    first === undefined ? until - (days ?? DAYS_DEFAULT) * DAY_MS : parseDay('from', first);
  const count = (until - from) / DAY_MS;
  if (count >= 1 && count <= DAYS_MAX) return { from, until };
  const what =
    count < 1
      ? `the range ends on ${formatDay(until - DAY_MS)}, before it starts`
      : `the range has ${count} days`;
  throw new ProblemError({ kind: 'usage', what, next: `choose a range of 1 to ${DAYS_MAX} days` });
}

function parseDay(name: string, text: string): number {
  const at = /^2\d{3}-\d\d-\d\d$/.test(text) ? Date.parse(text) : Number.NaN;
  if (!Number.isNaN(at) && formatDay(at) === text) return at;
  throw new ProblemError({
    kind: 'usage',
    what: `"${name}" must be a date such as 2026-03-14, got ${JSON.stringify(text)}`,
    next: '',
  });
}

function formatDay(at: number): string {
  return new Date(at).toISOString().slice(0, 10);
}
