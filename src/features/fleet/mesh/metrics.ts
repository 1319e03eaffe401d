/** The counters of coordinated actions, on the node that was asked to conduct them. */
import type { Telemetry } from '../../../core/ports/index.ts';
import type { ActResult } from './types.ts';

export function countResult(telemetry: Telemetry, { decision, counts }: ActResult): void {
  telemetry.measure(`skein_mesh_actions_total{decision="${decision}"}`, 1);
  for (const outcome of ['committed', 'aborted', 'missed', 'failed', 'unknown'] as const)
    telemetry.measure(`skein_mesh_member_outcomes_total{outcome="${outcome}"}`, counts[outcome]);
  telemetry.measure('skein_mesh_commits_outside_window_total', counts.committed - counts.insideWindow);
}
