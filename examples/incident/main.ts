/**
 * An API slows down and a fleet of shards repairs it. The incident gives the planner shard a second
 * instance. The instance that adds workers is killed, and the other continues after its last step.
 * The service and the load are real and run on loopback. The monitor counts queued requests, and
 * only reports their latency, which depends on the machine. When piped, the demo prints JSON, and
 * the narration goes to standard error.
 *
 * A burst of capacity forecasts then overloads the infrastructure shard, which gets an instance
 * with forecasting as its role.
 *
 * The outcome is recorded in memory, in the state directory given as the argument (default:
 * `.skein`). The next run recalls it and starts with the capacity that worked.
 */
import { fork } from 'node:child_process';
import { once } from 'node:events';
import { Alert, Forecast, incidentFleet, Service } from './fleet.ts';
import { Screen } from './screen.ts';
import { type Round, Traffic } from './traffic.ts';

const SERVICE = 'api-service';
const WORKERS = 2;
const NEW_CUSTOMERS = 5;
const WANTED_MS = 500;
const GROWTHS = [1.5, 2, 3, 4, 5, 10];
const KILLED_AFTER = 2; // workers that the first planner has started

const screen = new Screen(WANTED_MS);
screen.begin(
  'An API slows down',
  `Starting a service with two workers, and a fleet whose planner can grow to two instances.
Follow the seven numbered steps. One planner is killed in mid-repair, and another continues after its last step.
Afterwards, a burst of forecasts makes the fleet rebalance a role.`,
);
const [port] = (await once(
  fork(new URL('service.ts', import.meta.url), [String(WORKERS)]),
  'message',
)) as [number];
const url = `http://127.0.0.1:${port}`;

const traffic = new Traffic();
traffic.customers = WORKERS;
screen.workers = WORKERS;
const sending = traffic.run(url);

const findings: Round[] = [];

async function isHealthy(): Promise<boolean> {
  const round = await traffic.nextRound();
  findings.push(round);
  const { requests, queued, p95Ms } = round;
  const finding = `${queued} of ${requests} requests wait for a worker, p95 ${p95Ms} ms`;
  screen.say(
    'monitor',
    `${finding}: ${SERVICE} is ${queued === 0 ? 'healthy' : 'degraded'}`,
    queued === 0 ? 'good' : 'alarm',
  );
  return queued === 0;
}

let killAt = Infinity;
const planners = { killed: '', finishedBy: '' };
const app = await incidentFleet(url, screen, isHealthy, (workers, name, child) => {
  screen.workers = workers;
  screen.say(name, `worker ${workers} is up`);
  planners.finishedBy = name;
  if (workers !== killAt || planners.killed !== '') return;
  planners.killed = name;
  child.kill('SIGKILL');
  screen.say(name, `killed with SIGKILL while scaling up (process ${child.pid})`, 'alarm');
}).open({ home: process.argv[2] ?? '.skein' });

await app.settled(); // an interrupted demonstration may have left its repair unfinished
await traffic.nextRound(); // the first requests find everything cold
traffic.on('round', ({ p95Ms }) => screen.measured(p95Ms));
screen.start();
await isHealthy();

killAt = screen.workers + KILLED_AFTER;
traffic.customers = screen.workers + NEW_CUSTOMERS;
screen.say(
  'customers',
  `traffic rises from ${WORKERS} to ${traffic.customers} concurrent requests`,
);
while (await isHealthy());
const detected = findings.at(-1)!;
const detectedAt = performance.now();
await app.call(Alert, { service: SERVICE, queued: detected.queued });
await app.settled();
const recoveryMs = Math.round(performance.now() - detectedAt);
traffic.customers = 0;
await sending;

screen.say('review', `asks infrastructure for ${GROWTHS.length} capacity forecasts at once`);
await Promise.all(GROWTHS.map((growth) => app.call(Forecast, { growth })));
const { value: known } = await app.call(Service.Delta, { entity: SERVICE });
await app.close();
screen.end({
  ok: true,
  ...planners,
  known: known ?? {},
  refused: traffic.refused,
  recoveryMs,
  detected,
  verified: findings.at(-1)!,
});
process.exit(0);
