/**
 * Lists and decides the approval requests of a clustered fleet. Requests are read from the
 * database, and a decision is sent to the node that owns the request's partition.
 */
import { type Json, SkeinError } from '../../../../core/kernel/index.ts';
import { hostAddress } from '../../../../platform/host-address.ts';
import { refuse } from '../../../../platform/problem.ts';
import type { Outcome } from '../../../../platform/types.ts';
import type { ControlAnswer, ControlRequest } from '../../../../runtime/embedded/index.ts';
import { recordValue } from '../../../../core/ports/tables.ts';
import type { FlowApprovals } from '../../engine/approvals/approval-store.ts';
import { APPROVAL_TABLE, type ApprovalRecord } from '../../engine/core/approvals.ts';
import { FLOW_ACTOR } from '../../engine/core/plan.ts';
import { loadPayload } from '../../engine/storage/payloads.ts';
import type { ClusterClient } from '../client.ts';
import { isLive } from '../roster.ts';
import type { ClusterLink } from '../types.ts';
import { readPartitions, storedBlobs } from './stored.ts';

/**
 * Returns the approval requests of each partition. Large payloads are fetched only for the requests
 * that `isShown` selects.
 */
export async function readClusterApprovals(
  link: ClusterClient,
  isShown: (record: ApprovalRecord) => boolean,
): Promise<FlowApprovals[]> {
  const partitions = await readPartitions(link, FLOW_ACTOR, [APPROVAL_TABLE]);
  const loaded = new Map<Json, Json>();
  const flows = partitions.map(({ name, records }): FlowApprovals => ({
    name: link.fleet.name,
    address: hostAddress('flow', name),
    records: records.map(({ value }) => recordValue(APPROVAL_TABLE, value)),
    load: (stored) => loaded.get(stored) ?? stored,
    async deliver(decision) {
      const outcome = await commandPartition(
        link,
        name,
        { verb: 'approval', decision: { ...decision } },
        'skein review',
      );
      return outcome.ok ? { ok: true, value: { by: decision.by, applied: 'now' } } : outcome;
    },
  }));
  for (const [i, { records }] of flows.entries()) {
    const blobs = await storedBlobs(link, partitions[i]!);
    for (const { id, message } of records.filter(isShown)) {
      loaded.set(message.data, await loadPayload(blobs, message.data, `the message of ${id}`));
    }
  }
  return flows;
}

/**
 * Sends a control request to a partition. It waits while another node takes the partition over, but
 * fails at once if no node is running. `next` is the command to suggest to the user if the request
 * is rejected.
 */
export async function commandPartition(
  link: ClusterLink,
  host: string,
  request: ControlRequest,
  next: string,
): Promise<Outcome<null>> {
  const result = await askPartition(link, host, request, next);
  return result.ok ? { ok: true, value: null } : result;
}

/** Like `commandPartition`, and returns the answer. */
export async function askPartition(
  link: ClusterLink,
  host: string,
  request: ControlRequest,
  next: string,
): Promise<Outcome<ControlAnswer>> {
  try {
    if (!(await link.nodes()).some(isLive)) {
      return refuse({
        kind: 'refused',
        what: `no node of the fleet ${link.fleet.name} is running`,

        next: 'start one with skein up, then repeat the command',
      });
    }
    const answer = await link.ask({ host }, request);
    return answer.ok
      ? { ok: true, value: answer }
      : refuse({ kind: 'refused', what: answer.detail, next });
  } catch (error) {
    if (!(error instanceof SkeinError)) throw error;
    return refuse({ kind: 'refused', what: error.message, next: 'skein status' });
  }
}
