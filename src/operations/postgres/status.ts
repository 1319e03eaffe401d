/** The status, health and metrics of a clustered fleet. */
import { existsSync } from 'node:fs';
import { changeWitness, nodeWitnessPath } from '../../runtime/postgres/index.ts';
import { ALERT_RULES } from '../../core/governance/alerts.ts';
import { activePolicy } from '../../features/fleet/cluster/control/policy-mirror.ts';
import { askNodes, readClusterStatus } from '../../features/fleet/cluster/control/status.ts';
import { dismissLosses, readLosses } from '../../features/fleet/cluster/lost-commits.ts';
import type { ClusterClient } from '../../features/fleet/index.ts';
import { clusterVitals } from '../../features/fleet/monitoring/vitals.ts';
import { loginName } from '../../features/fleet/engine/approvals/approval-signature.ts';
import {
  type Attention,
  flowAttention,
  haltAttention,
  deadLetterAttention,
  nodeAttention,
} from '../attention.ts';
import {
  connectorAttention,
  partitionAttention,
  type Health,
  parseNodeHealth,
} from '../attention.ts';
import { FLOW_HOST } from '../host-names.ts';
import { formatSamples, type Metrics, sampleLines } from '../metrics.ts';
import type { FleetStatus, NodeRow } from '../status.ts';

export async function readStatus(link: ClusterClient): Promise<FleetStatus> {
  const read = await readClusterStatus(link);
  const { flow, partitions, halts, unreached } = read;
  const [answers, policy, vitals] = await Promise.all([
    askNodes(link, read.nodes, 'health'),
    activePolicy(link.database),
    clusterVitals(link),
  ]);
  const partitionsOwnedBy = (node: string | null): string[] =>
    partitions.flatMap((one) => (one.node === node ? [one.name] : []));
  const nodes = answers.map(
    ({ node: { name, state, labels, machine, pid, startedAt }, answer }): NodeRow => {
      const row = {
        name,
        state,
        labels,
        machine,
        pid,
        startedAt: new Date(startedAt).toISOString(),
      };
      return { ...row, partitions: partitionsOwnedBy(name), ...parseNodeHealth(answer) };
    },
  );
  const dead = partitions.reduce((sum, { deadLetters }) => sum + (deadLetters ?? 0), 0);
  const attention = [
    ...halts.map(haltAttention),
    ...(await lossAttention(link)),
    ...nodes.flatMap(nodeAttention),
    ...unreached.map(({ region, problem }): Attention => ({
      kind: 'unreadable',
      subject: `region ${region}`,
      what: problem,
      next: '',
    })),
    ...partitionAttention(flow.name, flow.nodes.length, partitionsOwnedBy(null)),
    ...deadLetterAttention(FLOW_HOST + flow.name, dead, 'skein dlq'),
    ...flowAttention(flow),
    ...connectorAttention(flow.name, vitals.connectors),
  ];
  return {
    ...read,
    kind: 'postgres',
    database: link.database.name,
    leaseMs: link.fleet.leaseMs,
    attention,
    nodes,
    policy,
    vitals,
  };
}

/**
 * Collects the nodes' problems. A problem that starts with the name of an alert rule becomes an
 * alert, and any other becomes an item that needs an operator's `attention`.
 */
export async function readHealth(link: ClusterClient): Promise<Health> {
  const [nodes, owners] = await Promise.all([link.nodes(), link.owners()]);
  const unowned = owners.filter(({ node }) => node === null).map(({ host }) => host);
  const attention = partitionAttention(
    link.fleet.name,
    nodes.filter(({ state }) => state !== 'dead').length,
    unowned,
  );
  attention.push(...(await lossAttention(link)));
  const alerts: Health['alerts'][number][] = [];
  for (const { node, answer } of await askNodes(link, nodes, 'health')) {
    const health = parseNodeHealth(answer);
    const problems: string[] = [];
    for (const problem of health.problems) {
      const rule = ALERT_RULES.find(({ name }) => problem.startsWith(`${name}: `))?.name;
      if (rule === undefined) {
        problems.push(problem);
      } else {
        alerts.push({ subject: `node ${node.name}`, rule, detail: problem.slice(rule.length + 2) });
      }
    }
    attention.push(...nodeAttention({ ...node, ...health, problems }));
  }
  return { attention, alerts, unreadable: [] };
}

/**
 * Dismisses the reports of lost commits, and the evidence that the witnesses keep. Returns what
 * happened, as sentences.
 */
export async function dismissLoss(
  link: ClusterClient,
  home: string | null,
  by: string = loginName(),
): Promise<string[]> {
  const losses = await dismissLosses(link, by);
  // `verify` also reads the witness in this state directory, whose node may be stopped.
  const witness = home === null ? null : nodeWitnessPath(home, link.fleet.name);
  if (witness !== null && existsSync(witness)) {
    changeWitness(witness, (file) => file.dismissLosses());
  }
  const answers = await askNodes(link, await link.nodes(), 'dismiss-losses');
  return [
    ...(losses.length === 0
      ? ['no lost commits are reported']
      : losses.map((loss) => `dismissed: ${loss}`)),
    ...answers.flatMap(({ node, answer }) =>
      answer.ok
        ? []
        : `the witness of the node ${node.name} was not told (${answer.detail}): repeat this when it answers`,
    ),
  ];
}

async function lossAttention(link: ClusterClient): Promise<Attention[]> {
  const next =
    'repeat what was sent or decided in that time (topics are read again), then run skein status --dismiss-loss';
  return (await readLosses(link)).map((what) => ({
    kind: 'lost-commits',
    subject: FLOW_HOST + link.fleet.name,
    what,
    next,
  }));
}

/**
 * Returns the metric samples of every node, with a `node` label added. `skein_node_up` is 0 for a
 * node that does not answer.
 */
export async function readMetrics(link: ClusterClient): Promise<Metrics> {
  const answers = await askNodes(link, await link.nodes(), 'metrics');
  const lines = answers.flatMap(({ node, answer }) =>
    sampleLines(answer.ok ? `skein_node_up 1\n${answer['text'] as string}` : 'skein_node_up 0').map(
      (line) => line.replace(/[{ ]/, (end) => `{node="${node.name}"${end === '{' ? ',' : '} '}`),
    ),
  );
  const silent = answers.flatMap(({ node, answer }) =>
    answer.ok ? [] : [{ node: node.name, error: answer.detail }],
  );
  return {
    run: null,
    nodes: answers.map(({ node }) => node.name),
    silent,
    text: formatSamples(lines),
  };
}
