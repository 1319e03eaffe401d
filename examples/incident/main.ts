/**
 * An API slows down and a fleet of shards repairs it. One shard measures latency and another requests capacity. The planner that
 * adds workers is killed, and a second planner takes over. The service and the load are real and run on loopback. Prints JSON
 * when piped.
 *
 * The outcome is recorded in memory, in the state directory given as the argument (default: `.skein`). The next run recalls it and
 * starts with the capacity that worked.
 */
import { type ChildProcess, fork } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as after } from 'node:timers/promises';
import { openMemory, openShard } from 'skein';
import type { Told } from './planner.ts';
import { recallWorkers, recordOutcome } from './playbook.ts';
import { Screen } from './screen.ts';
import { TIMING } from './timing.ts';
import { Traffic } from './traffic.ts';

const SERVICE = 'api-service';
const APPLICATION = { domain: 'application' };
const WORKERS = 2;
const [QUIET, SURGE] = [40, 220]; // requests a second; each worker does some 48
const WANTED_MS = 100;
const LOOK_MS = 500;
const KILLED_AFTER = 2; // workers that the first planner has started
const WELL_LOOKS = 5; // in a row: two until it is called healthy, three that it stays so
const DRAINED_MS = 5500; // for those who wait already, and for these looks
const GIVEN_UP_MS = 30_000;

const home = mkdtempSync(join(tmpdir(), 'skein-incident-'));
const screen = new Screen(WANTED_MS);
const children: ChildProcess[] = [];
process.on('exit', () => {
  for (const child of children) child.kill('SIGKILL');
  rmSync(home, { recursive: true, force: true });
});

function start(program: string, ...args: string[]): ChildProcess {
  const child = fork(new URL(program, import.meta.url), args);
  children.push(child);
  return child;
}

screen.begin('An API slows down', 'starting a service with two workers, and four shards, two of which can plan capacity');
const service = start('service.ts', String(WORKERS));
const [port] = (await once(service, 'message')) as [number];
const url = `http://127.0.0.1:${port}`;

const planners = ['planner-1', 'planner-2'].map((name) => ({ name, child: start('planner.ts', home, name, url) }));
for (const { name, child } of planners) child.on('message', (told: Told) => hear(name, child, told));
const incident = Promise.withResolvers<void>();
const common = { home, kind: 'domain', timing: TIMING, growth: { helpersMax: 0 } } as const;
const [infrastructure, application] = await Promise.all([
  openShard({ ...common, name: 'infrastructure', scope: { domain: 'infrastructure' } }),
  openShard({ ...common, name: 'application', scope: APPLICATION }),
  ...planners.map(({ child }) => once(child, 'message')),
]);
application.subscribe({ scope: APPLICATION }, ({ values }) => values['status'] === 'degraded' && incident.resolve());
const memory = await openMemory({ home: process.argv[2] ?? '.skein' });

let killed: string | null = null;
function hear(name: string, child: ChildProcess, told: Told): void {
  if (told.is === 'plan') {
    const { perSecond, requestMs, workers } = told.state;
    const why = told.isRecalled ? 'as last time' : `for ${perSecond} requests a second at ${requestMs.toFixed(0)} ms each`;
    screen.say(name, `plans ${told.workers} workers ${why}; there are ${workers} (fence ${told.fence})`);
  }
  if (told.is !== 'started') return;
  screen.workers = told.workers;
  screen.say(name, `worker ${told.workers} is up`);
  if (killed !== null || told.workers < WORKERS + KILLED_AFTER) return;
  killed = name;
  child.kill('SIGKILL');
  screen.say(name, `killed with SIGKILL while scaling up (process ${child.pid})`, 'alarm');
}

const traffic = new Traffic(url);
const late = setTimeout(() => {
  screen.end({ ok: false, why: `not repaired within ${GIVEN_UP_MS / 1000} s` });
  process.exit(1);
}, GIVEN_UP_MS);

traffic.perSecond = QUIET;
await after(1000); // the first requests find everything cold
screen.workers = WORKERS;
screen.start();

/** The infrastructure shard measures, and tells all when two measurements in a row say something else than before. */
const health = { status: '', last: '', wellLooks: 0 };
const measuring = setInterval(() => {
  const p95 = traffic.p95(LOOK_MS);
  if (p95 === null) return;
  screen.measured(p95);
  const now = p95 > WANTED_MS ? 'degraded' : 'healthy';
  const isSure = now === health.last;
  health.last = now;
  health.wellLooks = now === 'healthy' ? health.wellLooks + 1 : 0;
  if (!isSure || now === health.status) return;
  health.status = now;
  screen.say(
    'infrastructure',
    `measures ${p95.toFixed(0)} ms at p95: ${SERVICE} is ${now}`,
    now === 'healthy' ? 'good' : 'alarm',
  );
  void infrastructure.share(SERVICE, { status: now, p95_ms: Math.round(p95) }, { type: 'health_node', scope: APPLICATION });
}, LOOK_MS);

await after(4 * LOOK_MS);
screen.say('customers', `traffic rises from ${QUIET} to ${SURGE} requests a second`);
traffic.perSecond = SURGE;

await incident.promise;
screen.say('application', `owns ${SERVICE} and requests capacity_planner`);
const recalled = await recallWorkers(memory, SERVICE);
if (recalled !== null) screen.say('application', `recalls that ${recalled} workers repaired the last incident`);
const isRepaired = (): boolean => health.wellLooks >= WELL_LOOKS;
/** Done is what the other shard measures, not what was answered: until then it is asked again. */
for (let n = 1; !isRepaired(); n++) {
  const wanted = n === 1 ? recalled : null; // if that was not enough, the planner measures
  const answer = await application.need('capacity_planner', wanted, { entity: SERVICE, urgency: 'high', key: `incident ${n}` });
  if (!answer.ok) {
    screen.end({ ok: false, why: answer.detail });
    process.exit(1);
  }
  const workers = answer.result;
  if (typeof workers !== 'number') throw new TypeError('capacity_planner must return the number of workers');
  // The last word of the planner that was killed may have come here and not to the other one: a conflict, until who heard it says more.
  await application.share(SERVICE, { workers });
  screen.say('application', `is told that ${workers} workers are running, and waits for latency to recover`);
  for (const until = performance.now() + DRAINED_MS; !isRepaired() && performance.now() < until;) await after(LOOK_MS / 5);
}
clearInterval(measuring);
const { shards } = await application.status();
const by = planners.find(({ name }) => name !== killed)!;
clearTimeout(late);
const known = application.entity(SERVICE)!;
traffic.end();
await recordOutcome(memory, SERVICE, SURGE, Number(known.values['workers']));
await memory.close();
screen.say('application', 'records the outcome in memory');
screen.end({
  ok: true,
  killed: killed!,
  finishedBy: by.name,
  shards: shards.map(({ name }) => name),
  known: known.values,
  recalled,
  refused: traffic.refused,
});
by.child.send('retire');
await Promise.all([once(by.child, 'exit'), infrastructure.retire().then(() => application.retire())]);
process.exit(0);
