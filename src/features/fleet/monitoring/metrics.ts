/** The metrics and the readiness of a running fleet. */
import { join } from 'node:path';
import { type Alert, STORE_FAILING } from '../../../core/governance/index.ts';
import { errorMessage } from '../../../core/kernel/index.ts';
import {
  formatPrometheus,
  HaltRegister,
  type Metrics,
  type Readiness,
} from '../../../runtime/embedded/index.ts';
import type { Flow } from '../engine/index.ts';
import { fleetHaltScopes } from '../names.ts';

export async function renderFleetMetrics(
  flow: Pick<Flow, 'status'>,
  telemetry: Metrics,
  memoryMetrics: Readonly<Record<string, number>>,
  isStoreFailing = false,
): Promise<string> {
  // Skip the agents' status while the store is failing, so that the other metrics, which matter
  // most then, are still served.
  const { agents } = isStoreFailing ? { agents: [] } : await flow.status();
  const queues = agents.flatMap(
    ({ name, waiting, running, done, failed, given_up: dead, breaker, awaitingBudget = 0 }) =>
      Object.entries({
        waiting,
        running,
        completed_total: done,
        failed_attempts_total: failed,
        dead_letters_total: dead,
        breaker_open: Number(breaker !== undefined),
        awaiting_budget: awaitingBudget,
      }).map(([what, value]) => ({
        metric: `skein_agent_${what}`,
        labels: `{agent="${name}"}`,
        value,
      })),
  );
  const memory = Object.entries(memoryMetrics).map(([metric, value]) => ({
    metric,
    labels: '',
    value,
  }));
  return formatPrometheus([...queues, ...telemetry.read(), ...memory]);
}

export async function fleetReadiness(
  flow: Flow,
  home: string,
  name: string,
  isStopping: boolean,
): Promise<Readiness> {
  if (isStopping) return { status: 'not-ready', reasons: ['the fleet is stopping'] };
  const failures = storeFailures(flow.host.alerts);
  if (failures.length > 0) return { status: 'not-ready', reasons: failures };
  try {
    await flow.status();
    const halts = describeActiveHalts(home, fleetHaltScopes(name));
    if (halts.length > 0) return { status: 'not-ready', reasons: halts };
  } catch (error) {
    return { status: 'not-ready', reasons: [errorMessage(error)] };
  }
  const reasons = flow.host.alerts.map(({ rule, detail }) => `${rule}: ${detail}`);
  return { status: reasons.length > 0 ? 'degraded' : 'ready', reasons };
}

export function storeFailures(alerts: readonly Alert[]): string[] {
  return alerts.flatMap(({ rule, detail }) =>
    rule === STORE_FAILING ? [`${rule}: ${detail}`] : [],
  );
}

export function describeActiveHalts(home: string, scopes: readonly string[]): string[] {
  const register = new HaltRegister({ path: join(home, 'halt.db') });
  try {
    return register
      .read()
      .inForce(scopes)
      .map(({ level, order }) => `${order.scope} is ${level}`);
  } finally {
    register.close();
  }
}
