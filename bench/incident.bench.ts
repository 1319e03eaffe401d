/**
 * The shards of the incident example against one agent, on the example's service and traffic. Each
 * repair has a new service and state directory. The repair is sequential, so this measures
 * coordination and failover, and no gain from parallel work.
 */
import { type ChildProcess, fork } from 'node:child_process';
import { once } from 'node:events';
import { rmSync } from 'node:fs';
import { Alert, incidentFleet } from '../examples/incident/fleet.ts';
import { Traffic } from '../examples/incident/traffic.ts';
import type { Measurement } from '../tools/bench/measurement.ts';
import { temporary } from '../tools/bench/repositories.ts';
import { singleAgentFleet } from './incident/single-agent.ts';

const ROUNDS = 3;
const WORKERS = 2;
const CUSTOMERS = 7;
const KILL_AT_WORKERS = 4;

/** Both count from the detection. */
interface Recovery {
  readonly scaledMs: number;
  readonly resolvedMs: number;
}

export default async function incidentBench(): Promise<readonly Measurement[]> {
  await repair('shards', false); // loads the modules that both sides use
  return [...(await compare('No failure', false)), ...(await compare('Planner killed', true))];
}

async function compare(label: string, killsPlanner: boolean): Promise<Measurement[]> {
  const shards: Recovery[] = [];
  const single: Recovery[] = [];
  for (let round = 0; round < ROUNDS; round++) {
    shards.push(await repair('shards', killsPlanner));
    single.push(await repair('one agent', killsPlanner));
  }

  const row = (name: string, key: keyof Recovery): Measurement => ({
    name: `${label}: ${name}`,
    unit: 'ms',
    samples: shards.map((recovery) => recovery[key]),
    baseline: { name: 'one agent', samples: single.map((recovery) => recovery[key]) },
  });
  return [
    row('until the last worker is up', 'scaledMs'),
    row('until the repair is verified', 'resolvedMs'),
  ];
}

async function repair(responder: 'shards' | 'one agent', killsPlanner: boolean): Promise<Recovery> {
  const service = fork(new URL('../examples/incident/service.ts', import.meta.url), [
    String(WORKERS),
  ]);
  const [port] = (await once(service, 'message')) as [number];
  const url = `http://127.0.0.1:${port}`;
  const traffic = new Traffic();
  const isHealthy = async (): Promise<boolean> => (await traffic.nextRound()).queued === 0;

  let scaledAt = Number.NaN;
  let wasKilled = false;
  const onWorker = (workers: number, _name: string, planner: ChildProcess): void => {
    if (workers === CUSTOMERS) scaledAt = performance.now();
    if (killsPlanner && workers === KILL_AT_WORKERS) wasKilled ||= planner.kill('SIGKILL');
  };
  const ended = new AbortController();
  const scenario = [url, { say: () => {} }, isHealthy, onWorker] as const;
  const definition =
    responder === 'shards'
      ? incidentFleet(...scenario)
      : singleAgentFleet(ended.signal, ...scenario);
  const home = temporary('incident');
  const app = await definition.open({ home });

  const firstCheck = isHealthy();
  traffic.customers = CUSTOMERS;
  const sending = traffic.run(url);
  try {
    if (await firstCheck) throw new Error('the traffic did not overload the service');
    const detectedAt = performance.now();
    await app.call(Alert, { service: 'api-service', queued: CUSTOMERS - WORKERS });
    await app.settled();
    if (wasKilled !== killsPlanner) throw new Error(`${responder}: the planner was not killed`);
    return { scaledMs: scaledAt - detectedAt, resolvedMs: performance.now() - detectedAt };
  } finally {
    traffic.customers = 0;
    await sending;
    await app.close();
    ended.abort();
    service.kill();
    rmSync(home, { recursive: true, force: true });
  }
}
