/** The firing alerts of hosts and nodes with their runbooks, and the hosts, nodes and partitions that do not work. */
import { readFile } from 'node:fs/promises';
import type { Static } from 'typebox';
import type { ClusterClient } from '../../../features/fleet/index.ts';
import { ALERT_RULES, healthOf, listHosts, RUNBOOK, type StoredHost } from '../../../platform/index.ts';
import { Type } from '../../../core/protocol/index.ts';
import { type Attention, attentionOfHost, attentionOfNode, attentionOfPartitions, healthOfNode } from '../../shared/attention.ts';
import { Source } from './inbox-sources.ts';

export const Alert = Type.Object({
  subject: Type.String({ description: 'The host, node or fleet' }),
  rule: Type.String({ description: 'The alert rule, or a kind of `attention` in `skein status`' }),
  severity: Type.Enum(['page', 'ticket']),
  detail: Type.String(),
  advice: Type.String({ description: "What to do: the runbook's section in Markdown, or a short step; may be empty" }),
  runbook: Type.Union([Type.String(), Type.Null()], { description: 'The place of that section in the package' }),
});
export type Alert = Static<typeof Alert>;

/** The rules are evaluated every ten seconds, so asking more often than this gains little. */
export const ALERTS = new Source<Alert>('the alerts', 5000, async (context, reading) => {
  const { hosts, unreadable } = listHosts(context.home);
  reading.unreadable.push(...unreadable);
  await Promise.all([
    ...hosts.map((host) => reading.add(host.label, () => ofHost(host))),
    reading.addClusters(context, ofCluster),
  ]);
});

async function ofHost(host: StoredHost): Promise<Alert[]> {
  const health = await healthOf(host);
  const firing = (health?.alerts ?? []).map(({ rule, detail }) => ofRule(host.label, rule, detail));
  return [...attentionOfHost(host, health).map(ofAttention), ...(await Promise.all(firing))];
}

async function ofCluster(link: ClusterClient): Promise<Alert[]> {
  const { askNodes } = await import('../../../features/fleet/index.ts');
  const [nodes, owners] = await Promise.all([link.nodes(), link.owners()]);
  const unheld = owners.filter(({ node }) => node === null).map(({ host }) => host);
  const live = nodes.filter(({ state }) => state !== 'dead');
  const alerts = attentionOfPartitions(link.fleet.name, live.length, unheld).map(ofAttention);
  for (const { node, answer } of await askNodes(link, nodes, 'health')) {
    const health = healthOfNode(answer);
    const problems: string[] = [];
    for (const problem of health.problems) {
      const rule = ALERT_RULES.find(({ name }) => problem.startsWith(`${name}: `))?.name;
      if (rule === undefined) problems.push(problem);
      else alerts.push(await ofRule(`node ${node.name}`, rule, problem.slice(rule.length + 2)));
    }
    alerts.push(...attentionOfNode({ ...node, ...health, problems }).map(ofAttention));
  }
  return alerts;
}

function ofAttention({ kind, subject, what, next }: Attention): Alert {
  return { subject, rule: kind, severity: kind === 'interrupted' ? 'ticket' : 'page', detail: what, advice: next, runbook: null };
}

let runbook: Promise<string> | undefined;

async function ofRule(subject: string, rule: string, detail: string): Promise<Alert> {
  runbook ??= readFile(new URL(`../../../../${RUNBOOK}`, import.meta.url), 'utf8').catch(() => ''); // an image may omit the manual
  const section = (await runbook).split(/^#+ /m).find((text) => text.startsWith(`${rule}\n`));
  const severity = ALERT_RULES.find(({ name }) => name === rule)?.severity ?? 'ticket';
  return { subject, rule, severity, detail, advice: section?.slice(rule.length).trim() ?? '', runbook: `${RUNBOOK}#${rule}` };
}
