/** Reads a fleet's health graph from its store. */
import type { EntityState } from '../shards/entity-state.ts';
import {
  HEALTH_KIND,
  healthGraph,
  type HealthNode,
  type HealthReport,
} from '../shards/health-graph.ts';
import type { FleetSource } from './source.ts';
import { listStates } from './states.ts';

export async function readHealthGraph(source: FleetSource): Promise<HealthNode[]> {
  const reports = new Map<string, HealthReport | null>();
  for (const state of await listStates(source, `entity-${HEALTH_KIND}`)) {
    if (typeof state.key === 'string') {
      reports.set(state.key, ((await state.load()) as EntityState).fields);
    }
  }
  return healthGraph(reports);
}
