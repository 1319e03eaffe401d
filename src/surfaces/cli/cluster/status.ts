/** `skein status` for a cluster: its nodes, partitions, queues, halts, budgets and policy. */
import { activePolicy } from '../../../features/fleet/cluster/control/policy-mirror.ts';
import {
  askNodes,
  type ClusterStatus,
  type NodeReply,
  readClusterStatus,
} from '../../../features/fleet/cluster/control/status.ts';
import type { NodeInfo } from '../../../features/fleet/cluster/types.ts';
import { formatDuration } from '../../../core/kernel/duration.ts';
import { type Attention, attentionOfNode, attentionOfPartitions, healthOfNode, type NodeHealth } from '../../shared/attention.ts';
import type { Parsed } from '../../shared/flags.ts';
import { endOf, haltWords, iso } from '../../shared/summary.ts';
import { emit, type ExitCode, type Surface } from '../../shared/surface.ts';
import { type Cell, clean, plural, type Style, table } from '../../shared/terminal.ts';
import { agentTable, documentOf, flowTable } from '../commands/flow.ts';
import { attentionOfFlow } from '../home/overview.ts';
import { attentionLines } from '../home/status.ts';
import { withCluster } from './link.ts';

type BudgetStatus = NonNullable<ClusterStatus['flow']['status']['budget']>;

interface NodeRow extends Pick<NodeInfo, 'name' | 'state' | 'labels' | 'machine' | 'pid'>, NodeHealth {
  readonly startedAt: string;
  readonly partitions: readonly string[];
}

export function status(flags: Parsed, surface: Surface): Promise<ExitCode | null> {
  return withCluster(flags, surface, async (link, json) => {
    const read = await readClusterStatus(link);
    const { flow, partitions, halts } = read;
    const [answers, policy] = await Promise.all([askNodes(link, read.nodes, 'health'), activePolicy(link.database)]);
    const nodes = answers.map((reply) => nodeRow(reply, read));
    const attention = attentionOf(read, nodes);
    const document = {
      schema: 'skein.cluster-status.v1',
      fleet: flow.name,
      database: link.database.name,
      leaseMs: link.fleet.leaseMs,
      attention,
      nodes,
      partitions,
      unreached: read.unreached,
      flows: [documentOf(flow)],
      halts: halts.map((halt) => ({ ...halt, at: iso(halt.at) })),
      policy,
    };
    emit(surface, json, document, (style) =>
      [
        [
          `${style.paint('strong', `fleet ${flow.name}`)}  ${clean(link.database.name)}, ${plural(partitions.length, 'partition')}, ` +
            (policy === null ? 'no active policy' : `policy ${clean(policy.slice(0, 12))}`),
        ],
        attention.length === 0 ? ['nothing needs attention'] : attentionLines(attention, style),
        nodeLines(nodes, style),
        flowTable([flow], style),
        agentTable(flow, style),
        budgetLines(read, style),
      ].flatMap((lines, i) => (i === 0 || lines.length === 0 ? lines : ['', ...lines])),
    );
    return 0;
  });
}

function nodeRow({ node, answer }: NodeReply, read: ClusterStatus): NodeRow {
  const { name, state, labels, machine, pid, startedAt } = node;
  const partitions = read.partitions.flatMap((one) => (one.node === name ? [one.name] : []));
  return { name, state, labels, machine, pid, startedAt: iso(startedAt), partitions, ...healthOfNode(answer) };
}

function attentionOf({ flow, partitions, halts, unreached }: ClusterStatus, nodes: readonly NodeRow[]): Attention[] {
  const found = halts.map((halt): Attention => ({ kind: 'halt', subject: halt.id, what: haltWords(halt), next: endOf(halt) }));
  const add = (kind: Attention['kind'], subject: string, what: string, next = ''): void =>
    void found.push({ kind, subject, what, next });
  found.push(...nodes.flatMap(attentionOfNode));
  for (const { region, problem } of unreached) add('unreadable', `region ${region}`, problem);
  const unheld = partitions.filter(({ node }) => node === null).map(({ name }) => name);
  found.push(...attentionOfPartitions(flow.name, flow.nodes.length, unheld));
  const dead = partitions.reduce((sum, { deadLetters }) => sum + (deadLetters ?? 0), 0);
  if (dead > 0) add('dead-letters', `host/flow/${flow.name}`, plural(dead, 'dead letter'), 'skein dlq');
  return [...found, ...attentionOfFlow(flow)];
}

function nodeLines(nodes: readonly NodeRow[], style: Style): string[] {
  const rows = nodes.map(({ name, state, answered, partitions, labels, machine, pid }): Cell[] => [
    { text: clean(name), tone: 'strong' },
    { text: answered || state === 'dead' ? state : `${state}, no answer`, tone: answered ? 'plain' : 'alarm' },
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
  const head = [plural(nodes.length, 'node'), 'state', 'partitions', 'machine', 'labels'].map((text): Cell => ({
    text,
    tone: 'dim',
  }));
  return nodes.length === 0 ? [] : table(style, [head, ...rows], [4, 3], 0);
}

function budgetLines(
  {
    flow: {
      status: { budget, agents },
    },
  }: ClusterStatus,
  style: Style,
): string[] {
  const rows = [{ name: 'all agents', budget }, ...agents].flatMap(({ name, budget: own }): Cell[][] =>
    own === null ? [] : [[{ text: clean(name) }, { text: budgetText(own), tone: own.exhausted ? 'alarm' : 'plain' }]],
  );
  return rows.length === 0 ? [] : [style.paint('strong', 'spending'), ...table(style, rows, [0])];
}

function budgetText({ limit, used, exhausted }: BudgetStatus): string {
  const amount = (unit: 'usd' | 'tokens', name: string): string =>
    `${used[unit]}${limit?.[unit] === undefined ? '' : ` of ${limit[unit]}`} ${name}`;
  const window = limit?.perMs === undefined ? '' : ` per ${formatDuration(limit.perMs)}`;
  return `${amount('usd', 'USD')}, ${amount('tokens', 'tokens')}${window}${exhausted ? ': exhausted' : ''}`;
}
