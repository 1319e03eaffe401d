/**
 * Computes the readiness of a cluster node, for health checks. It asks no other node, so that their
 * failure does not take this one out of service.
 */
import type { Alert } from '../../../core/governance/index.ts';
import { errorMessage } from '../../../core/kernel/index.ts';
import type { Readiness } from '../monitoring/health.ts';
import { describeActiveHalts, storeFailures } from '../monitoring/metrics.ts';
import { fleetHaltScopes } from '../names.ts';
import type { Node } from './node.ts';

export function nodeReadiness(node: Node, alerts: readonly Alert[]): Readiness {
  try {
    const reasons = [
      ...node.notReady(),
      ...new Set(storeFailures(alerts)),
      ...describeActiveHalts(node.home, fleetHaltScopes(node.fleet.name)),
    ];
    if (reasons.length > 0) return { status: 'not-ready', reasons };
  } catch (error) {
    return { status: 'not-ready', reasons: [errorMessage(error)] };
  }
  const reasons = [
    ...node.degraded(),
    ...new Set(alerts.map(({ rule, detail }) => `${rule}: ${detail}`)),
  ];
  return { status: reasons.length > 0 ? 'degraded' : 'ready', reasons };
}
