/**
 * Collects the status of everything in a state directory except its runs: fleets and flows,
 * memories, other hosts, and the problems that need attention.
 */
import { errorMessage } from '../../core/kernel/index.ts';
import { shellWord } from '../../core/kernel/shell-quote.ts';
import { fileBacklog } from '../../features/fleet/backlog/file.ts';
import { embeddedSource, readOutline } from '../../features/fleet/inspect/source.ts';
import { embeddedVitals } from '../../features/fleet/monitoring/vitals.ts';
import { type FlowSnapshot, readFlows } from '../../features/fleet/engine/inspection/inspect.ts';
import { listMemories } from '../../features/memory/list-memories.ts';
import { displayName } from '../../platform/host-address.ts';
import { countByAudience } from '../../platform/dead-letters.ts';
import { fetchHostHealth, type StoredHost } from '../../platform/stored-hosts.ts';
import type { HaltRow } from '../../platform/index.ts';
import {
  type Attention,
  flowAttention,
  haltAttention,
  hostAttention,
  deadLetterAttention,
} from '../attention.ts';
import { connectorAttention, hostState, stoppedAttention } from '../attention.ts';
import { findHost } from '../host-names.ts';
import type { HostRow, HostsStatus } from '../status.ts';

export async function inspectHosts(
  home: string,
  hosts: readonly StoredHost[],
  unreadable: readonly string[] = [],
  halts: readonly HaltRow[] = [],
): Promise<HostsStatus> {
  const inspected = await Promise.all(hosts.map(inspect));
  const read = readFlows(home);
  const flows = read.flows.filter(({ name }) => findHost(hosts, `flow/${name}`) !== null);
  const outlines = await Promise.all(
    flows.flatMap(({ name }) => embeddedSource(home, name) ?? []).map(readOutline),
  );
  const fleets = outlines.flatMap((outline) => (outline?.isFleet === true ? [outline.name] : []));
  const stateOf = (fleet: string): HostRow['state'] | undefined =>
    inspected.find(({ row }) => row.name === `host/flow/${fleet}`)?.row.state;
  const isRunning = (fleet: string): boolean => stateOf(fleet) === 'running';
  const stopped = flows.filter(({ name }) => fleets.includes(name) && stateOf(name) === 'stopped');
  const stoppedItems = await Promise.all(stopped.map((flow) => inspectStopped(home, flow)));
  const vitals = await Promise.all(
    fleets.map(async (name) => [name, await embeddedVitals(home, name, isRunning(name))] as const),
  );
  return {
    home,
    halts,
    attention: [
      ...halts.map(haltAttention),
      ...flows.flatMap(flowAttention),
      ...stoppedItems.flat(),
      ...vitals.flatMap(([name, { connectors }]) => connectorAttention(name, connectors)),
      ...inspected.flatMap(({ attention }) => attention),
      ...[...new Set([...unreadable, ...read.unreadable])].map((what): Attention => ({
        kind: 'unreadable',
        subject: '',
        what,
        next: 'skein verify --all',
      })),
    ],
    flows,
    fleets,
    vitals: new Map(vitals),
    memories: listMemories(home)
      .filter(({ ledger }) => hosts.some(({ label }) => label === ledger))
      .map(({ host, ledger, pid, isEncrypted }) => ({ host, ledger, pid, encrypted: isEncrypted })),
    hosts: inspected.map(({ row }) => row),
  };
}

async function inspect(
  host: StoredHost,
): Promise<{ readonly row: HostRow; readonly attention: readonly Attention[] }> {
  const { label: name, pid } = host;
  const health = await fetchHostHealth(host);
  const deadLetters = countLetters(host);
  const attention = [
    ...hostAttention(host, health),
    ...deadLetterAttention(
      name,
      deadLetters ?? 0,
      `skein dlq --run ${shellWord(displayName(name))}`,
    ),
  ];
  // An exhausted budget and a failing source or sink have their own entries.
  for (const { rule, detail, runbook } of health?.alerts ?? []) {
    if (rule !== 'budget-exhausted' && rule !== 'connector-failing') {
      attention.push({ kind: 'alert', subject: name, what: `${rule}: ${detail}`, next: runbook });
    }
  }
  return {
    row: {
      name,
      state: hostState(host, health),
      pid,
      asOf: new Date(host.asOf).toISOString(),
      deadLetters,
    },
    attention,
  };
}

async function inspectStopped(home: string, flow: FlowSnapshot): Promise<Attention[]> {
  try {
    return stoppedAttention(flow, await fileBacklog(home, flow.name).count());
  } catch (error) {
    return [
      {
        kind: 'unreadable',
        subject: `host/flow/${flow.name}`,
        what: errorMessage(error),
        next: '',
      },
    ];
  }
}

function countLetters({ store }: StoredHost): number | null {
  try {
    return [...countByAudience(store).values()].reduce((sum, count) => sum + count, 0);
  } catch (error) {
    if ((error as Error).name !== 'StoreError') throw error;
    return null;
  }
}
