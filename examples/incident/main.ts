/**
 * An API slows down and a fleet of shards repairs it. The incident gives the planner shard a second instance. The instance that
 * adds workers is killed, and the other continues after its last step. The service and the load are real and run on loopback.
 * Prints JSON when piped.
 *
 * The outcome is recorded in memory, in the state directory given as the argument (default: `.skein`). The next run recalls it and
 * starts with the capacity that worked.
 */
import { fork } from 'node:child_process';
import { once } from 'node:events';
import { setTimeout as after } from 'node:timers/promises';
import { incidentFleet, Repair } from './fleet.ts';
import { Screen } from './screen.ts';
import { Traffic } from './traffic.ts';

const SERVICE = 'api-service';
const WORKERS = 2;
const QUIET = 8; // requests a second; each worker does almost 10
const SURGE = 44;
const WANTED_MS = 500;
const LOOK_MS = 500;
const KILLED_AFTER = 2; // workers that the first planner has started
const GIVEN_UP_MS = 240_000; // only ends a demonstration that hangs

const screen = new Screen(WANTED_MS);
screen.begin('An API slows down', 'starting a service with two workers, and a fleet whose planner can grow to two instances');
const [port] = (await once(fork(new URL('service.ts', import.meta.url), [String(WORKERS)]), 'message')) as [number];
const url = `http://127.0.0.1:${port}`;

const planners = { killed: '', finishedBy: '' };
const app = await incidentFleet(url, screen, (workers, name, child) => {
  screen.workers = workers;
  screen.say(name, `worker ${workers} is up`);
  planners.finishedBy = name;
  if (workers !== WORKERS + KILLED_AFTER || planners.killed !== '') return;
  planners.killed = name;
  child.kill('SIGKILL');
  screen.say(name, `killed with SIGKILL while scaling up (process ${child.pid})`, 'alarm');
}).open({ home: process.argv[2] ?? '.skein' });

const traffic = new Traffic(url);
setTimeout(() => {
  screen.end({ ok: false, why: `not repaired within ${GIVEN_UP_MS / 1000} s` });
  process.exit(1);
}, GIVEN_UP_MS);

/** Measures the latency until it has had this status several times in a row. */
async function measureUntil(status: 'healthy' | 'degraded', times: number): Promise<string> {
  let p95 = 0;
  for (let inRow = 0; inRow < times;) {
    await after(LOOK_MS);
    const measured = traffic.p95(LOOK_MS);
    if (measured === null) continue;
    p95 = measured;
    screen.measured(p95);
    inRow = (p95 > WANTED_MS ? 'degraded' : 'healthy') === status ? inRow + 1 : 0;
  }
  screen.say('monitor', `measures ${p95.toFixed(0)} ms at p95: ${SERVICE} is ${status}`, status === 'healthy' ? 'good' : 'alarm');
  return status;
}

traffic.perSecond = QUIET;
await after(1000); // the first requests find everything cold
screen.workers = WORKERS;
screen.start();
await measureUntil('healthy', 4);
screen.say('customers', `traffic rises from ${QUIET} to ${SURGE} requests a second`);
traffic.perSecond = SURGE;
await measureUntil('degraded', 2);
const { id } = await app.send(Repair, { service: SERVICE });
const status = await measureUntil('healthy', 5);
await app.signal(id, 'healthy', true);
const { workers, recalled } = await app.result(id);
traffic.end();
await app.settled();
screen.say('application', 'resolves the incident, which retires a planner, and records the outcome in memory');
screen.end({ ok: true, ...planners, known: { status, workers }, recalled, refused: traffic.refused });
await app.close();
process.exit(0);
