/**
 * A program whose message `poison` kills it, beside messages that take longer. Prints the outcome
 * once all are finished.
 */
import { appendFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { agent, defineContract, fleet, Type } from 'skein/fleet';

const home = process.argv[2]!;
const Job = defineContract('test.event.job.v1', Type.String());
let isPoisoned = false;
let openSteps = 0;
const worker = agent('worker', { inputs: [Job], maxAttempts: 2 }, async (job, ctx) => {
  openSteps += 1;
  await ctx.step('paid', () => appendFileSync(join(home, 'steps'), `${job}\n`));
  openSteps -= 1;
  isPoisoned ||= job === 'poison';
  await sleep(100);
  // A step may run again if the process dies before its result is stored.
  const hasOpenStep = () => openSteps > 0;
  while (hasOpenStep()) await sleep(1);
  if (isPoisoned) process.kill(process.pid, 'SIGKILL');
});
const flow = await fleet({ name: 'test', inputs: [Job], agents: [worker] }).open({ home });
await Promise.all(['a', 'poison', 'b'].map((job) => flow.send(Job, job, job)));
await flow.settled();
const letters = (await flow.deadLetters()).map(({ bytes, detail }) => [
  JSON.parse(bytes!).data,
  detail,
]);
console.log(JSON.stringify({ letters, done: (await flow.status()).agents[0]!.done }));
await flow.close();
