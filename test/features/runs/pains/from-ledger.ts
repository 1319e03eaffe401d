/**
 * A run as its signed ledger alone tells it. What a surface makes of this and of the records has to
 * be the same.
 */
import type { LedgerRow, RunView } from '../../../../src/entry/index.ts';
import type { work } from '../../../../src/features/runs/contracts/index.ts';
import { sum } from '../../../../src/features/runs/budget/allowance.ts';
import { formatExceededLimit } from '../../../../src/features/runs/budget/limit-text.ts';

const LOST = 1e15; // whatever no entry gives: no run shows such a number, and still it is a time

type Attempt = Pick<work.AttemptRecord, 'fence' | 'agent' | 'cost' | 'durationMs' | 'over'>;
type Cost = Attempt & {
  readonly task: string;
  readonly declared: number | null;
  readonly tokens: number | null;
};

/** Words come from the records, numbers from entries. Of a run that ended after one sitting. */
export function fromLedger({ run, tasks }: RunView, rows: readonly LedgerRow[]): RunView {
  const of = <T>(kind: string): (T & { readonly at: number })[] =>
    rows.filter((row) => row.kind === kind).map(({ at, body }) => ({ ...(body as T), at }));
  const [begun] = of<{ limits: work.Limits; tasks: number }>('config');
  const { limits, at: startedAt } = begun!;
  const costs = of<Cost>('cost').map((each) => ({ ...each, cost: each.cost ?? each.declared }));
  const landed = of<{ task: string }>('effect').map(({ task }) => task);
  const alerts = of<work.AlertRecord>('decision').filter((each) => 'alert' in each);
  const conflicts = of('decision').filter((each) => 'conflicting' in each);
  const used: Record<string, work.Used> = {};
  for (const { agent, cost, tokens, isEstimate } of costs) {
    used[agent] = sum(used[agent] ?? { cost: 0, tokens: 0 }, {
      cost: cost ?? 0,
      tokens: tokens ?? 0,
      isEstimate,
    });
  }
  return {
    run: {
      ...forget(run),
      spec: { ...run.spec, limits },
      startedAt,
      deadline: startedAt + limits.wallTime,
      endedAt: of('checkpoint').at(-1)!.at,
      landed: landed.length,
      spent: costs.reduce((all, { cost }) => all + (cost ?? 0), 0),
      unknownCosts: costs.filter(({ cost }) => cost === null).length,
      used,
      alerts: [...new Map(alerts.map((each) => [each.rule + each.labels, each])).values()].toSorted(
        (a, b) => b.at - a.at,
      ),
    },
    tasks: tasks.slice(0, begun!.tasks).map((task) => {
      const own = costs.filter((each) => each.task === task.spec.id);
      const over = own.at(-1)?.over;
      return {
        ...forget(task),
        state: landed.includes(task.spec.id) ? 'landed' : 'open',
        detail:
          over === undefined
            ? task.detail.replaceAll(/\d/g, '')
            : formatExceededLimit(over, run.spec.run),
        attempts: own.map(({ fence, agent, cost, durationMs }, n) => {
          const { conflict, ...attempt } = forget(task.attempts[n]!);
          const filesTotal = conflicts.findLast(
            (each) => each.task === task.spec.id && each.fence <= fence,
          )?.conflictingTotal;
          return {
            ...attempt,
            ...(conflict && { conflict: { ...conflict, filesTotal } }),
            fence,
            agent,
            cost,
            durationMs,
          };
        }),
      };
    }),
    probes: [],
  };
}

function forget<T>(value: T): T {
  if (typeof value === 'number') return LOST as T;
  if (typeof value !== 'object' || value === null) return value;
  if (Array.isArray(value)) return value.map(forget) as T;
  return Object.fromEntries(
    Object.entries(value).map(([name, each]) => [name, forget<unknown>(each)]),
  ) as T;
}
