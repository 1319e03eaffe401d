/**
 * Records what becomes of conflicts in the ledger, the incidents and the metrics, and takes an
 * operator's resolution.
 */
import { randomUUID } from 'node:crypto';
import { sha256Hex, SkeinError } from '../../../core/kernel/index.ts';
import type { Telemetry } from '../../../core/ports/index.ts';
import type { ActRequest, MemberConflict, MeshHealth } from './core/index.ts';
import type { MeshAccounts } from './accounts.ts';
import type { Sector } from './sector.ts';
import type { ActResult } from './types.ts';

/** The parts of `MeshNode` that the handling of conflicts uses. */
export interface ConflictNode extends Pick<Sector, 'clock' | 'guard' | 'keys' | 'warn'> {
  readonly spending: MeshAccounts;
  readonly telemetry: Telemetry;
  act(request: ActRequest, local: boolean): Promise<ActResult>;
  status(summaries: boolean): Promise<MeshHealth>;
  change(how: 'heal', names: readonly string[] | undefined): Promise<string[]>;
  updateConflicts(conflicts: readonly MemberConflict[], isResolved: boolean): void;
}

/**
 * Records one event for conflicts of the same operation and type. `by` is the strategy or the
 * member that resolved them. Rejects if the ledger is unavailable.
 */
export async function recordConflicts(
  { spending, telemetry }: ConflictNode,
  kind: 'contradicted' | 'escalated' | 'resolved',
  conflicts: readonly MemberConflict[],
  by?: string,
): Promise<void> {
  const { operation, type: conflict, member } = conflicts[0]!;
  const facts = { conflict, members: conflicts.length, ...(by !== undefined && { by }) };
  const membersSha256 = sha256Hex(JSON.stringify(conflicts.map((one) => one.member).toSorted()));
  await spending.record({ operation, part: kind, member, membersSha256, ...facts }, randomUUID());

  spending.history.addIncidents([{ at: Date.now(), kind, name: member, ...facts }]);
  telemetry.measure(`skein_mesh_conflicts_total{event="${kind}"}`, conflicts.length);
}

/** Implements `FleetMesh.resolve`. */
export async function resolveByHand(
  node: ConflictNode,
  member: string,
  note: string,
): Promise<void> {
  const conflict = (await node.status(false)).conflicts.find((one) => one.member === member);
  if (conflict === undefined) {
    const next = 'see skein mesh conflicts --open, or release an absent member with skein heal';
    throw new SkeinError(
      'not-found',
      `no connected member called ${member} has an open conflict: ${next}`,
    );
  }
  await recordConflicts(node, 'resolved', [conflict], `an operator: ${note}`);
  await node.change('heal', [member]);
}

/** Implements `FleetMesh.heal`, which also ends the conflicts of the members that it releases. */
export async function healByHand(
  node: ConflictNode,
  members: readonly string[] | undefined,
): Promise<string[]> {
  const { conflicts } = await node.status(false);
  const healed = await node.change('heal', members);

  const released = new Set(healed);
  const ended = conflicts.filter(({ member }) => released.has(member));
  for (const group of Map.groupBy(
    ended,
    ({ type, operation }) => `${type} ${operation}`,
  ).values()) {
    await recordConflicts(node, 'resolved', group, 'an operator, with heal');
  }
  return healed;
}
