/**
 * Detects latency anomalies in a mesh: an agent that became slow, an agent that is unpredictable, and a cluster whose agents all
 * shifted together. The first two are only reported. A coordinated shift may be manipulation, so it freezes the cluster's latency
 * estimates. "Impedance" is an agent's predicted latency, and a residual is log(measured / predicted).
 */
import type { Estimator } from './estimator.ts';
import { agentInstability, type Registry } from './registry.ts';

/** A spike is an impedance above this multiple of the agent's usual one. */
const SPIKE = 2;
/** The limit for the robust coefficient of variation of (measured / predicted). A steady agent is at 0.2 to 0.4. */
const UNSTABLE_ABOVE = 0.8;
/**
 * A shift is coordinated if at least this share of the responding agents moved in one direction by more than `COORDINATED_LOG`.
 * Five of eight independent agents are unlikely to do so by chance.
 */
const COORDINATED_SHARE = 0.6;
const COORDINATED_LOG = 0.4054651081081644; // ln 1.5, a factor of 1.5
const COORDINATED_MIN = 5;

export type Anomaly = 'spike' | 'unstable';

export function detectAnomalies({ registry }: Estimator, agent: number): readonly Anomaly[] {
  const found: Anomaly[] = [];
  if (registry.impedanceMs[agent]! > SPIKE * registry.usualMs[agent]!) found.push('spike');
  if (isUnstable(registry, agent)) found.push('unstable');
  return found;
}

export function isUnstable({ observations, residual }: Registry, agent: number): boolean {
  return observations[agent]! >= 20 && agentInstability(residual, agent) > UNSTABLE_ABOVE;
}

/**
 * Checks one round of a cluster's latency measurements, before the `Estimator` learns from them. Returns `moved` if the cluster's
 * agents shifted together, in which case the round must be ignored. If they also shifted the same way in the previous round, it
 * freezes the estimates and returns `frozen`. One shift is not enough for that, because a CPU stall of 100 ms also causes one.
 */
export function freezeIfCoordinated(
  estimator: Estimator,
  cluster: number,
  logResiduals: readonly number[],
): 'steady' | 'moved' | 'frozen' {
  if (logResiduals.length < COORDINATED_MIN) return 'steady';
  const slower = logResiduals.filter((each) => each > COORDINATED_LOG).length;
  const faster = logResiduals.filter((each) => each < -COORDINATED_LOG).length;
  const isCoordinated = Math.max(slower, faster) >= COORDINATED_SHARE * logResiduals.length;
  const direction = isCoordinated ? Math.sign(slower - faster) : 0;
  const before = estimator.moved.get(cluster) ?? 0;
  if (direction === 0) estimator.moved.delete(cluster);
  else estimator.moved.set(cluster, direction);
  if (direction === 0 || direction !== before) return direction === 0 ? 'steady' : 'moved';
  estimator.freeze(cluster);
  return 'frozen';
}
