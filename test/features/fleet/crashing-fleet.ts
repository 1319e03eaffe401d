/**
 * A program that handles eight messages, and prints the outcome. Its mode says what their steps do:
 * - `kill`: the process is killed once all are in their first step.
 * - `meet`, `meet later`: the first, or the second, step ends only once all are in it.
 * - `poison`: the messages 2 and 7 kill the process, while the others that run beside them are
 *   unfinished.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { agent, defineContract, fleet, Type } from 'skein/fleet';

const [home, mode] = process.argv.slice(2);
const JOBS = [0, 1, 2, 3, 4, 5, 6, 7];
const Job = defineContract('job', Type.Integer());
const everybody = Promise.withResolvers();
let arrived = 0;
let inFirstStep = 0;
let mostInFirstStep = 0;
let isPoisoned = false;

function meet() {
  arrived += 1;
  if (arrived === JOBS.length) everybody.resolve();
  return everybody.promise;
}

async function firstStep(job) {
  inFirstStep += 1;
  mostInFirstStep = Math.max(mostInFirstStep, inFirstStep);
  isPoisoned ||= mode === 'poison' && [2, 7].includes(job);
  await sent;
  await (mode === 'kill' || mode === 'meet' ? meet() : sleep(500));
  if (mode === 'kill' || isPoisoned) process.kill(process.pid, 'SIGKILL');
  inFirstStep -= 1;
}

const worker = agent('worker', { inputs: [Job], maxAttempts: 1 }, async (job, ctx) => {
  await ctx.step('first', () => firstStep(job));
  if (mode === 'meet later') await ctx.step('second', meet);
});
const opening = fleet({ name: 'test', agents: [worker] }).open({ home });
const sent = opening.then((opened) =>
  Promise.all(JOBS.map((job) => opened.send(Job, job, `job-${job}`))),
);
const app = await opening;
await sent;
await app.settled();
const letters = (await app.deadLetters())
  .map(({ bytes }) => JSON.parse(bytes).data)
  .toSorted((a, b) => a - b);
console.log(
  JSON.stringify({ letters, done: (await app.status()).agents[0].done, mostInFirstStep }),
);
await app.close();
