/** `skein review`, `approve` and `reject` for the messages of a clustered fleet. */
import { readClusterApprovals } from '../../../features/fleet/cluster/control/approvals.ts';
import { ClusterHaltLog } from '../../../features/fleet/cluster/control/halt-log.ts';
import { unreadRegions } from '../../../features/fleet/cluster/control/stored.ts';
import { migrateControl } from '../../../features/fleet/cluster/control/tables.ts';
import { approversOf } from '../../../features/flow/approval-signature.ts';
import type { Parsed } from '../../shared/flags.ts';
import { emit, type ExitCode, type Surface } from '../../shared/surface.ts';
import { decideMessages } from '../approvals/decision.ts';
import { listApprovals } from '../approvals/listing.ts';
import { isApprovalId, selectFrom } from '../approvals/selection.ts';
import { signerOf } from './halt-database.ts';
import { withCluster } from './link.ts';

/** Lists them if there is no decision. Null if the words name the tasks of a run. */
export async function approvals(
  decision: 'approve' | 'reject' | null,
  flags: Parsed,
  surface: Surface,
): Promise<ExitCode | null> {
  const ids = [...new Set(flags.words)];
  if (!ids.every(isApprovalId)) return null;
  return withCluster(flags, surface, async (link, json) => {
    await migrateControl(link.database);
    const { authority } = await (await ClusterHaltLog.open(link.database)).read();
    const flows = await readClusterApprovals(link, ({ id }) => decision === null && (ids.length === 0 || ids.includes(id)));
    const selected = selectFrom(flows, await unreadRegions(link), ids, () => ({
      own: signerOf(null, flags, surface),
      approvers: approversOf(authority),
    }));
    if (!selected.ok) return selected.problem;
    if (decision !== null) return decideMessages(decision, selected.value, flags, surface);
    const listed = listApprovals(selected.value, flags);
    if (!listed.ok) return listed.problem;
    emit(surface, json, { schema: 'skein.review.v1', run: null, held: [], ...listed.value.fields }, listed.value.lines);
    return 0;
  });
}
