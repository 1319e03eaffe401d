/**
 * Admits a starting node to its cluster by adding it to the roster, the table of nodes in
 * PostgreSQL. A node is rejected if its database cannot commit, its name is taken, its clock is
 * skewed, or it cannot work with a node of a lower format.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { ClosedError, SkeinError } from '../../../core/kernel/index.ts';
import {
  describeMissingRoute,
  describeSoleNode,
} from '../../../migrations/features/fleet/cluster/nats-only.ts';
import { type Database, missingPrivileges, trialCommit } from '../../../runtime/postgres/index.ts';
import { describeOutdated, isOutdated, raiseFormat } from './format.ts';
import {
  forgetDeadNodes,
  isLive,
  type NodeEntry,
  readRoster,
  removeNode,
  type Roster,
  writeNode,
} from './roster.ts';
import type { FleetSettings, NodeInfo } from './types.ts';

const SKEW_MS_MAX = 5000;
const POLL_MS = 200;

interface EntryOptions {
  readonly signal: AbortSignal | undefined;
  /** Called if the node waits for at most a lease period. */
  readonly onWait: (detail: string) => void;
  /** Called if the node waits until another one is stopped. */
  readonly onBlocked: (detail: string) => void;
}

/**
 * Throws if the database cannot store a commit. Other missing privileges are a warning, since the
 * fleet may never need them.
 */
export async function checkDatabase(
  database: Database,
  onWarning: (detail: string) => void,
): Promise<void> {
  const missing = await missingPrivileges(database);
  if (missing !== null) onWarning(`${missing}, in PostgreSQL at ${database.name}`);
  await trialCommit(database);
}

/**
 * Adds the node to the roster, where each node holds a lease that it keeps renewing. A conflicting
 * node may have died before its lease expired, so this function waits: it throws if that node
 * renews its lease, and proceeds if the lease expires.
 *
 * In the roster, `session` identifies one process of a node. `replaces` is the `session` of this
 * node's previous process, whose entry is removed without waiting.
 */
export async function enterRoster(
  database: Database,
  fleet: FleetSettings,
  entry: NodeEntry,
  replaces: string | null,
  { signal, onWait, onBlocked }: EntryOptions,
): Promise<void> {
  await forgetDeadNodes(database, fleet.name);
  const seenExpiries = new Map<string, number>();
  const blockers = new Set<string>();
  for (; ; await sleep(POLL_MS)) {
    if (blockers.size > 0 && signal?.aborted === true) {
      throw new ClosedError(`the node ${entry.name} was stopped while it waited`);
    }
    const isAdmitted = await database.transaction(async (transaction) => {
      // The row lock serializes nodes that start at the same time.
      await transaction.query('SELECT 1 FROM skein.cluster_fleet WHERE name = $1 FOR UPDATE', [
        fleet.name,
      ]);
      const roster = await readRoster(transaction, fleet.name);
      const skew = clockProblem(roster);
      if (skew !== null) throw new SkeinError('clock-skew', skew);
      // Find the previous process's entry. `replaces` alone is not enough, because it was read from
      // the state directory, which may be a copy of one whose node is still alive. So the machine
      // and the directory's path must match too.
      const predecessor = roster.nodes.find(
        (one) =>
          one.session === replaces && one.machine === entry.machine && one.home === entry.home,
      );
      if (predecessor !== undefined) await removeNode(transaction, fleet.name, predecessor.session);
      const others = roster.nodes.filter((other) => other !== predecessor && isLive(other));
      const blocker = others.find(
        (other) => conflictWith(entry, other) === null && describeSoleNode(other) !== null,
      );
      if (blocker !== undefined) {
        if (!blockers.has(blocker.session)) onBlocked(describeSoleNode(blocker)!);
        blockers.add(blocker.session);
        return false;
      }

      const conflicts = others.flatMap((other) => {
        const error = conflictWith(entry, other);
        return error === null ? [] : [{ other, error }];
      });
      for (const { other, error } of conflicts) {
        // A later expiry than at the last poll means that the other node has renewed its lease, so
        // it is alive.
        if (other.expiresAt > (seenExpiries.get(other.session) ?? Infinity)) throw error;
        if (seenExpiries.size === 0) {
          onWait(
            `waiting up to ${fleet.leaseMs / 1000} s to see whether the node ${other.name} has ended`,
          );
        }
        seenExpiries.set(other.session, other.expiresAt);
      }
      if (conflicts.length > 0) return false;
      const liveNodes = async (): Promise<NodeInfo[]> =>
        (await readRoster(transaction, fleet.name)).nodes.filter(isLive);
      return (
        (await raiseFormat(transaction, fleet.name, liveNodes)) &&
        writeNode(transaction, fleet, entry)
      );
    });
    if (isAdmitted) return;
  }
}

/**
 * Returns the error that prevents `node` from running beside `other`, or null if there is none or
 * `other` is not alive.
 */
export function conflictWith(
  node: Pick<NodeEntry, 'name' | 'nats'>,
  other: NodeInfo,
): SkeinError | null {
  if (!isLive(other)) return null;
  if (isOutdated(other)) return new SkeinError('unsupported', describeOutdated(other));
  const where = `process ${other.pid} on ${other.machine}`;
  if (other.name === node.name) {
    return new SkeinError(
      'duplicate-node',
      `a node named ${other.name} is already up (${where}): stop it, or pass another --node`,
    );
  }
  const missingRoute = describeMissingRoute(node.nats, other);
  return missingRoute === null ? null : new SkeinError('nats-required', missingRoute);
}

/**
 * Describes an excessive clock skew, or returns null. Leases do not depend on a node's clock, but
 * timers, schedules and the times in the ledger do.
 */
export function clockProblem({ skewMs }: Pick<Roster, 'skewMs'>): string | null {
  if (Math.abs(skewMs) <= SKEW_MS_MAX) return null;
  const by = `${Math.round(Math.abs(skewMs) / 1000)} s ${skewMs > 0 ? 'ahead of' : 'behind'}`;
  return `this machine's clock is ${by} PostgreSQL's, and the limit is ${SKEW_MS_MAX / 1000} s: synchronize both with NTP`;
}
