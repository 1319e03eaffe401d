/**
 * Shows spending as key figures, a chart by day and tables. The Spending view uses it, and so can a
 * page about a part of that.
 */
import { formatSpending } from '../../../../core/kernel/cost-estimate.ts';
import { TimeChart } from '../components/time-chart.tsx';
import {
  type Column,
  Empty,
  endpoint,
  escapeInvisible,
  formatDollars,
  formatInteger,
  link,
  Load,
  Notice,
  Panel,
  plural,
  type Schema,
  Stats,
  Table,
  useLive,
  type View,
} from '../ui.ts';
import { notices } from './fleets/fleets-parts.tsx';
import './spending.css';

type Amount = Schema<'SpendingAmount'>;
type Group = Schema<'SpendingGroup'>;
type Row = Group & { readonly isRest?: true };

export const SPENDING_FILTERS = [
  'days',
  'from',
  'to',
  'source',
  'fleet',
  'agent',
  'model',
  'user',
] as const;
export type SpendingFilter = Readonly<
  Partial<Record<(typeof SPENDING_FILTERS)[number], string | undefined>>
>;

const TABLES = [
  ['agents', 'agent', 'Agent', ''],
  ['models', 'model', 'Model', 'Not named'],
  ['users', 'user', 'User', 'No user, or erased'],
] as const;

export const formatAmount = (amount: Amount): string => formatSpending(amount, formatDollars);

/**
 * For example, `<SpendingSummary filter={{ fleet, user }} />`. There is no table for what the
 * filter has already fixed.
 */
export function SpendingSummary({ filter }: { readonly filter: SpendingFilter }): View {
  const spending = useLive(endpoint('/spending', filter));
  const draw = ({ total, days = [], notes, to, ...tables }: Schema<'Spending'>): View => {
    const missing = [
      total.unknownAttempts > 0 && plural(total.unknownAttempts, 'attempt'),
      total.unpricedTokens > 0 && plural(total.unpricedTokens, 'token'),
    ].filter((text) => text !== false);
    const isEmpty = total.usd + total.tokens + total.unknownAttempts === 0;
    const unit = total.usd === 0 && total.tokens > 0 ? 'tokens' : 'usd';
    return (
      <div class="stack spending">
        {notices(notes)}
        <Stats
          items={[
            {
              label: days.length === 1 ? 'Total' : `Total of ${plural(days.length, 'day')}`,
              value: formatAmount(total),
            },
            days.length > 1 && {
              label: `${filter.to ? formatDay(to) : 'Today'} (UTC)`,
              value: formatAmount(days.at(-1)!),
            },
            { label: 'Tokens', value: formatInteger(total.tokens) },
          ]}
        />
        {missing.length > 0 && (
          <Notice>
            No cost is known for {missing.join(' and ')}, so the real cost may be higher. Give the
            agent or model a price.
          </Notice>
        )}
        {isEmpty ? (
          <Empty title="Nothing was spent on these days" />
        ) : (
          <>
            <TimeChart<Amount & { readonly day?: string }>
              title="By day (UTC)"
              href={link('/spending', filter)}
              shape="bars"
              points={days}
              total={total}
              series={[
                { name: unit === 'usd' ? 'spent' : unit, tone: 'ok', value: (one) => one[unit] },
              ]}
              format={unit === 'usd' ? formatDollars : formatInteger}
              {...(unit === 'usd' && { describe: formatAmount })}
              timeOf={({ day }) => formatDay(day!)}
              end={formatDay(to)}
            />
            <div class="spending-tables">
              {TABLES.map(([field, param, title, unnamed]) => {
                const { items = [], others = null } = tables[field] ?? {};
                const rest: Row[] =
                  others === null ? [] : [{ ...others, name: null, fleet: null, isRest: true }];
                const name = (row: Row): View => {
                  if (row.name === null) {
                    return (
                      <span class="dim">
                        {row.isRest ? `${formatInteger(others!.count)} more` : unnamed}
                      </span>
                    );
                  }
                  const scope =
                    param === 'model'
                      ? {}
                      : row.fleet === null
                        ? { source: 'runs' }
                        : { fleet: row.fleet };
                  return (
                    <span class="spending-name">
                      <a href={link('/spending', { ...filter, ...scope, [param]: row.name })}>
                        {escapeInvisible(row.name)}
                      </a>{' '}
                      {param !== 'model' && !filter.fleet && (
                        <span class="dim">in {row.fleet ?? 'runs'}</span>
                      )}
                    </span>
                  );
                };
                const columns: readonly Column<Row>[] = [
                  { title, kind: 'wide', cell: name },
                  {
                    title: 'Tokens',
                    kind: 'number',
                    cell: ({ tokens }) => (tokens === 0 ? '–' : formatInteger(tokens)),
                  },
                  { title: 'Cost', kind: 'number', cell: formatAmount },
                ];
                return (
                  !filter[param] && (
                    <Panel title={`By ${param}`}>
                      <Table
                        label={`Spending by ${param}`}
                        rows={[...items, ...rest]}
                        columns={columns}
                      />
                    </Panel>
                  )
                );
              })}
            </div>
          </>
        )}
      </div>
    );
  };
  return <Load of={spending}>{draw}</Load>;
}

function formatDay(day: string): string {
  return new Date(day).toLocaleDateString('en', {
    month: 'short',
    day: 'numeric',
    timeZone: 'UTC',
  });
}

/**
 * Returns a function that gives what a fleet, or one of its agents, has spent in 30 days, and the
 * link to those figures.
 */
export function useFleetSpending(
  only?: string,
): (fleet: string, agent?: string) => { text: string; tokens: string; href: string } {
  const { data } = useLive(
    endpoint('/spending', { source: 'fleets', fleet: only, groupBy: 'agent', limit: 10_000 }),
  );
  return (fleet, agent) => {
    const own =
      data?.agents?.items.filter(
        (one) => one.fleet === fleet && one.name === (agent ?? one.name),
      ) ?? [];
    const amount = { usd: 0, estimatedUsd: 0, tokens: 0, unpricedTokens: 0, unknownAttempts: 0 };
    for (const one of own) {
      for (const field of Object.keys(amount) as (keyof Amount)[]) amount[field] += one[field];
    }
    const [text, tokens] =
      data === undefined || (own.length === 0 && data.notes.length > 0)
        ? ['–', '–']
        : [formatAmount(amount), formatInteger(amount.tokens)];
    return { text, tokens, href: link('/spending', { fleet, agent }) };
  };
}
