/**
 * Updates the metrics of the mesh's coordinated actions. They are counted on the node that received
 * the `act` request.
 */
import type { Telemetry } from '../../../core/ports/index.ts';
import type { ActResult } from './types.ts';

export function countResult(telemetry: Telemetry, { decision, counts, members }: ActResult): void {
  telemetry.measure(`skein_mesh_actions_total{decision="${decision}"}`, 1);
  for (const outcome of ['committed', 'aborted', 'missed', 'failed', 'unknown'] as const) {
    telemetry.measure(`skein_mesh_member_outcomes_total{outcome="${outcome}"}`, counts[outcome]);
  }
  if (counts.failed > 0) {
    const conflicts = members.filter(({ conflict }) => conflict !== undefined);
    telemetry.measure('skein_mesh_conflicts_total{event="reported"}', conflicts.length);
  }
  telemetry.measure(
    'skein_mesh_commits_outside_window_total',
    counts.committed - counts.insideWindow,
  );
}
