/** `skein status` for a cluster: its nodes, partitions, queues, halts, budgets and policy. */
import { plural } from '../../../core/kernel/plural.ts';
import { estimateSuffix } from '../../../core/kernel/cost-estimate.ts';
import { formatDuration } from '../../../core/kernel/duration.ts';
import type { FleetStatus, NodeRow } from '../../../operations/index.ts';
import { bytes, type Cell, clean, type Style, table } from '../../shared/terminal.ts';
import { agentTable, flowTable } from '../commands/flow.ts';
import { attentionLines, connectorLines, scheduleLines } from '../home/status.ts';

type BudgetStatus = NonNullable<FleetStatus['flow']['status']['budget']>;

export function clusterText(status: FleetStatus, style: Style): string[] {
  const { flow, database, partitions, policy, attention, nodes, vitals } = status;
  return [
    [
      `${style.paint('strong', `fleet ${flow.name}`)}  ${clean(database)}, ${plural(partitions.length, 'partition')}, ` +
        (policy === null ? 'no active policy' : `policy ${clean(policy.slice(0, 12))}`),
    ],
    attentionLines(attention, [flow.name], style),
    nodeLines(nodes, style),
    flowTable([flow], style, [flow.name]),
    agentTable(flow, style),
    connectorLines(new Map([[flow.name, vitals]]), style),
    scheduleLines(new Map([[flow.name, vitals]]), style),
    budgetLines(flow.status, style),
    [`${style.paint('strong', 'store')}  ${bytes(vitals.storeBytes)}`],
  ].flatMap((lines, i) => (i === 0 || lines.length === 0 ? lines : ['', ...lines]));
}

function nodeLines(nodes: readonly NodeRow[], style: Style): string[] {
  const rows = nodes.map(({ name, state, answered, partitions, labels, machine, pid }): Cell[] => [
    { text: clean(name), tone: 'strong' },
    {
      text: answered || state === 'dead' ? state : `${state}, no answer`,
      tone: answered ? 'plain' : 'alarm',
    },
    { text: partitions.map((host) => host.split('/')[1] ?? '0').join(' ') || '-' },
    { text: clean(`${machine}, process ${pid}`), tone: 'dim' },
    {
      text: clean(
        Object.entries(labels)
          .map((label) => label.join('='))
          .join(' '),
      ),
      tone: 'dim',
    },
  ]);
  const head = [plural(nodes.length, 'node'), 'state', 'partitions', 'machine', 'labels'].map(
    (text): Cell => ({
      text,
      tone: 'dim',
    }),
  );
  return nodes.length === 0 ? [] : table(style, [head, ...rows], [4, 3], 0);
}

function budgetLines({ budget, agents }: FleetStatus['flow']['status'], style: Style): string[] {
  const rows = [{ name: 'all agents', budget }, ...agents].flatMap(
    ({ name, budget: own }): Cell[][] =>
      own === null
        ? []
        : [
            [
              { text: clean(name) },
              { text: budgetText(own), tone: own.exhausted ? 'alarm' : 'plain' },
            ],
          ],
  );
  return rows.length === 0 ? [] : [style.paint('strong', 'spending'), ...table(style, rows, [0])];
}

function budgetText({ limit, used, exhausted, isEstimate }: BudgetStatus): string {
  const amount = (unit: 'usd' | 'tokens', name: string): string =>
    `${used[unit]}${limit?.[unit] === undefined ? '' : ` of ${limit[unit]}`} ${name}`;
  const window = limit?.perMs === undefined ? '' : ` per ${formatDuration(limit.perMs)}`;
  return `${amount('usd', 'USD')}${estimateSuffix({ isEstimate })}, ${amount('tokens', 'tokens')}${window}${exhausted ? ': exhausted' : ''}`;
}
