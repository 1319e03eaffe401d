/** `skein flow`, `metrics` and `logs` for a clustered fleet. */
import { tellPartition } from '../../../features/fleet/cluster/control/approvals.ts';
import { askNodes, readClusterStatus, readOutlines } from '../../../features/fleet/cluster/control/status.ts';
import { readStoredDecisions, unreadRegions } from '../../../features/fleet/cluster/control/stored.ts';
import type { Parsed } from '../../shared/flags.ts';
import type { ExitCode, Surface } from '../../shared/surface.ts';
import { clean } from '../../shared/terminal.ts';
import { flowCommand, type Flows } from '../commands/flow.ts';
import { type FlowLedger, printLogs } from '../home/logs.ts';
import { grouped, labelled } from '../home/metrics.ts';
import { withCluster } from './link.ts';

export async function flow(flags: Parsed, surface: Surface): Promise<ExitCode | null> {
  if (flags.words[0] === 'fuzz') return null;
  return withCluster(flags, surface, (link) =>
    flowCommand(flags, surface, async () => {
      // Only a fleet of one partition can have a canary.
      const decide: Flows['decide'] = async (name, canary, to, by) => {
        const told = await tellPartition(link, name, { verb: 'decide', ...canary, to, by }, `skein flow show ${name}`);
        return told.ok ? { ok: true, value: 'live' } : told;
      };
      return {
        ok: true,
        value: { home: null, flows: [(await readClusterStatus(link)).flow], unreadable: await unreadRegions(link), decide },
      };
    }),
  );
}

/** The samples of each node, with a `node` label. `skein_node_up` is 0 for one that does not answer. */
export async function metrics(flags: Parsed, surface: Surface): Promise<ExitCode | null> {
  if (flags.on('rules')) return null;
  return withCluster(flags, surface, async (link) => {
    const answers = await askNodes(link, await link.nodes(), 'metrics');
    const lines = answers.flatMap(({ node, answer }) =>
      labelled(`node="${node.name}"`, answer.ok ? `skein_node_up 1\n${answer['text'] as string}` : 'skein_node_up 0'),
    );
    const text = grouped(lines);
    const silent = answers.flatMap(({ node, answer }) => (answer.ok ? [] : [{ node: node.name, error: answer.detail }]));
    const document = { schema: 'skein.metrics.v1', run: null, nodes: answers.map(({ node }) => node.name), silent, text };
    if (answers.length === 0) surface.stderr.write(`no node of the fleet ${link.fleet.name} is running\n`);
    for (const { node, error } of silent) surface.stderr.write(`${clean(`no metrics of the node ${node}: ${error}`)}\n`);
    surface.stdout.write(flags.on('json') ? `${JSON.stringify(document)}\n` : text);
    return 0;
  });
}

export function logs(flags: Parsed, surface: Surface): Promise<ExitCode | null> {
  return withCluster(flags, surface, async (link) => {
    const { partitions, agents } = await readOutlines(link);
    for (const problem of await unreadRegions(link)) surface.stderr.write(`${clean(problem)}\n`);
    const ledgers = partitions.map((partition): FlowLedger => ({
      fleet: link.fleet.name,
      partition: partition.name,
      read: (...range) => readStoredDecisions(link, partition, ...range),
    }));
    return printLogs(ledgers, agents, flags.words[1], flags, surface);
  });
}
