/**
 * Reads the status of a clustered fleet from its database, and asks its nodes for their health and
 * metrics.
 */
import { basename } from 'node:path';
import { haltedState } from '../../../../core/protocol/halts/halt-levels.ts';
import { SkeinError } from '../../../../core/kernel/index.ts';
import { toHaltRow } from '../../../../platform/halt/orders.ts';
import type { HaltRow } from '../../../../platform/halt/types.ts';
import type { ControlAnswer } from '../../../../runtime/embedded/index.ts';
import type { UnreachedRegion } from '../../../../runtime/postgres/index.ts';
import { type BudgetStatus, totalBudget } from '../../engine/core/limits/budgets.ts';
import { FLOW_ACTOR, WHOLE } from '../../engine/core/plan.ts';
import { readStatus, STATUS_TABLES } from '../../engine/core/reports/status.ts';
import type { FlowHalt } from '../../engine/inspection/halt-state.ts';
import type { FlowSnapshot } from '../../engine/inspection/inspect.ts';
import { partitionCount, partitionHost } from '../../names.ts';
import { mergeStatus } from '../../partition/status.ts';
import type { ClusterClient } from '../client.ts';
import { isLive } from '../roster.ts';
import type { ClusterLink, NodeInfo } from '../types.ts';
import { ClusterHaltLog } from './halt-log.ts';
import { countByAudience, readAccounts, readPartitions, type StoredPartition } from './stored.ts';
import { migrateControl } from './tables.ts';

const ANSWER_MS = 3000;

export interface PartitionRow {
  readonly name: string;
  /** The node that owns the partition, or null if none does. */
  readonly node: string | null;
  /**
   * The number of unfinished messages. This and `deadLetters` are null if the database of the
   * partition's region was not read.
   */
  readonly open: number | null;
  readonly deadLetters: number | null;
}

export interface ClusterStatus {
  /** The status of all partitions combined. `nodes` lists the live nodes. */
  readonly flow: FlowSnapshot & { readonly nodes: readonly string[] };
  readonly nodes: readonly NodeInfo[];
  readonly partitions: readonly PartitionRow[];
  readonly halts: readonly HaltRow[];
  /**
   * The regions whose own database could not be read. Their partitions are missing from the counts
   * in `flow`. Their spending is still included in the budgets, because it is copied to the main
   * database.
   */
  readonly unreached: readonly UnreachedRegion[];
}

export async function readClusterStatus(link: ClusterClient): Promise<ClusterStatus> {
  const { database, fleet } = link;
  await migrateControl(database);
  const [nodes, owners, stored, log, accounts, { unreached }] = await Promise.all([
    link.nodes(),
    link.owners(),
    readPartitions(link, FLOW_ACTOR, STATUS_TABLES),
    ClusterHaltLog.open(database).then((halts) => halts.read()),
    readAccounts(link),
    link.stores(),
  ]);
  const statuses = new Map(stored.map(({ name, records }) => [name, readStatus(records)?.status]));
  const merged = mergeStatus([...statuses.values()].filter((one) => one !== undefined));
  // Totals one budget over the spending accounts of all partitions. It uses the current time,
  // because a stored account may belong to a window that has since ended. `budgetName` is an
  // agent's name, or `WHOLE` for the fleet.
  const budgetStatus = (budgetName: string): BudgetStatus | null => {
    const own = [...(accounts.get(budgetName)?.values() ?? [])];
    return own.length === 0 ? null : totalBudget(own, own[0]!.limit, Date.now());
  };
  const agents = merged.agents.map((agent) => ({ ...agent, budget: budgetStatus(agent.name) }));
  const counted = await Promise.all(stored.map((partition) => countByAudience(link, partition)));
  const letters: Record<string, number> = {};
  for (const [audience, count] of counted.flatMap((counts) => [...counts])) {
    letters[basename(audience)] = (letters[basename(audience)] ?? 0) + count;
  }
  const halts = log.inForce(null).map((one) => toHaltRow(one, log));
  const partitions = Array.from(
    { length: partitionCount(fleet, owners) },
    (_, number): PartitionRow => {
      const name = partitionHost(fleet.name, number);
      const node = owners.find(({ host }) => host === name)?.node ?? null;
      if (unreached.some((one) => one.partitions.includes(name))) {
        return { name, node, open: null, deadLetters: null };
      }
      return {
        name,
        node,
        open: statuses.get(name)?.open ?? 0,
        deadLetters: [
          ...(counted[stored.findIndex((one) => one.name === name)]?.values() ?? []),
        ].reduce((sum, count) => sum + count, 0),
      };
    },
  );
  const flow = {
    name: fleet.name,
    pid: null,
    nodes: nodes.filter(isLive).map(({ name }) => name),
    halt: fleetHaltState(halts, fleet.name, agents),
    asOf: Math.max(0, ...stored.map(({ asOf }) => asOf)),
    status: { ...merged, agents, budget: budgetStatus(WHOLE) },
    letters,
  };
  return { flow, nodes, partitions, halts, unreached };
}

/**
 * Returns the partitions that were ever opened, and the names of their agents, which each partition
 * stores in its `outline` table.
 */
export async function readOutlines(
  link: ClusterClient,
): Promise<{ partitions: StoredPartition[]; agents: string[] }> {
  const partitions = await readPartitions(link, FLOW_ACTOR, ['outline']);
  const agents = partitions.flatMap(
    ({ records }) => readStatus(records)?.status.agents.map(({ name }) => name) ?? [],
  );
  return { partitions, agents: [...new Set(agents)] };
}

export interface NodeReply {
  readonly node: NodeInfo;
  readonly answer: ControlAnswer;
}

/**
 * Sends a request to every node. A node that does not answer gets a failed reply with the reason.
 */
export function askNodes(
  link: ClusterLink,
  nodes: readonly NodeInfo[],
  verb: 'health' | 'metrics' | 'dismiss-losses',
): Promise<NodeReply[]> {
  const ask = (node: NodeInfo): Promise<ControlAnswer> =>
    link.ask({ node: node.name }, { verb }, { timeoutMs: ANSWER_MS }).catch((error: unknown) => {
      if (!(error instanceof SkeinError)) throw error;
      return { ok: false, detail: error.message };
    });
  const expired: ControlAnswer = { ok: false, detail: 'its lease has expired' };
  return Promise.all(
    nodes.map(async (node) => ({ node, answer: isLive(node) ? await ask(node) : expired })),
  );
}

/**
 * Summarizes the halts that apply to the whole fleet or to a part of it. `halts` must be sorted
 * with the most severe first.
 */
function fleetHaltState(
  halts: readonly HaltRow[],
  fleet: string,
  agents: readonly { readonly name: string }[],
): FlowHalt | null {
  const whole = ['global', 'host/flow', `host/flow/${fleet}`, `agent/${fleet}`];
  const parts = new Set(agents.flatMap(({ name }) => [`agent/${name}`, `agent/${fleet}:${name}`]));
  return haltedState(
    halts.find(({ scope }) => whole.includes(scope)),
    halts.filter(({ scope }) => parts.has(scope) || scope.startsWith(`host/flow/${fleet}/`)),
  );
}
