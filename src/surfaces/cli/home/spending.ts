/**
 * Reads and renders the spending in `skein status`: a summary of the last week or, with
 * `--spending`, tables.
 */
import { plural } from '../../../core/kernel/plural.ts';
import { formatSpending } from '../../../core/kernel/cost-estimate.ts';
import { FLOW_HOST } from '../../../operations/host-names.ts';
import type { Deployment, Spending, SpendingTable, Status } from '../../../operations/index.ts';
import { readSpending } from '../../../operations/spending.ts';
import { ProblemError } from '../../../platform/problem.ts';
import { hideLogins } from '../../shared/surface.ts';
import { type Cell, clean, money, type Style, table } from '../../shared/terminal.ts';

const SUMMARY_DAYS = 7;
const SUMMARY_NAMES = 3;

/**
 * `subject` is what the command has named, and `days` the value of `--spending`. A named run shows
 * only its own cost.
 */
export async function statusSpending(
  deployment: Deployment,
  status: Status,
  subject: string | null,
  days: number | null,
): Promise<Spending | null> {
  const isNamed = status.kind === 'directory' && subject !== null;
  const fleet = isNamed
    ? status.hosts?.hosts
        .find(({ name }) => name.startsWith(FLOW_HOST))
        ?.name.slice(FLOW_HOST.length)
    : undefined;
  if (isNamed && fleet === undefined) {
    if (days === null) return null;
    throw new ProblemError({
      kind: 'usage',
      what: `--spending applies to everything or to one fleet, not to ${subject}`,
      next: 'skein status --spending',
    });
  }
  const range =
    days === null ? { days: SUMMARY_DAYS, groupBy: ['day', 'agent', 'model'] as const } : { days };
  const spending = await readSpending([deployment], { ...range, fleet });
  return { ...spending, notes: spending.notes.map(hideLogins) };
}

export function spendingLines(
  { total, days = [], agents, models, users, notes }: Spending,
  style: Style,
): string[] {
  const isSpent = ({ usd, tokens, unknownAttempts }: Spending['total']): boolean =>
    usd + tokens + unknownAttempts > 0;
  const warnings = notes.map((note) => style.paint('alarm', `  ${clean(note)}`));
  // The summary needs a figure. Attempts that reported nothing are in the tables of `--spending`.
  if (users === undefined && total.usd + total.tokens === 0 && notes.length === 0) return [];
  const period =
    days.length === 1 ? '' : `, ${formatAmount(total)} in ${plural(days.length, 'day')}`;
  const head = `${style.paint('strong', 'spending')}  ${formatAmount(days.at(-1)!)} today (UTC)${period}`;
  const tables = [
    ['agent', namedRows(agents, '')],
    ['model', namedRows(models, 'not named')],
    ['user', namedRows(users, 'no user, or erased')],
  ] as const;
  if (users === undefined) {
    const rows = tables.slice(0, 2).map(([title, all]): Cell[] => {
      const shown = all
        .slice(0, SUMMARY_NAMES)
        .map(([name, amount]) => `${name} ${formatAmount(amount)}`);
      return [
        { text: `by ${title}`, tone: 'dim' },
        { text: [...shown, ...(all.length > SUMMARY_NAMES ? ['...'] : [])].join(', ') },
      ];
    });
    const more = style.paint('dim', '  by day and user: skein status --spending 30');
    return ['', head, ...(isSpent(total) ? [...table(style, rows, [1]), more] : []), ...warnings];
  }
  const byDay = days.filter(isSpent).map((one) => [one.day, one] as const);
  const sections = [['day', byDay] as const, ...tables].flatMap(([title, all]) => {
    const rows = all.map(([name, amount]): Cell[] => [
      { text: name },
      { text: formatAmount(amount) },
      { text: amount.tokens === 0 ? '' : plural(amount.tokens, 'token'), tone: 'dim' },
    ]);
    return rows.length === 0
      ? []
      : ['', style.paint('strong', `by ${title}`), ...table(style, rows, [0])];
  });
  return ['', head, ...warnings, ...sections];
}

function namedRows(
  groups: SpendingTable | undefined,
  unnamed: string,
): (readonly [string, Spending['total']])[] {
  const { items = [], others = null } = groups ?? {};
  const rows = items.map((item) => {
    const name =
      item.name === null
        ? unnamed
        : clean(item.fleet === null ? item.name : `${item.fleet}/${item.name}`);
    return [name, item] as const;
  });
  return others === null ? rows : [...rows, [`${others.count} more`, others]];
}

function formatAmount(amount: Spending['total']): string {
  return formatSpending(amount, (usd) => money(usd * 1e6));
}
