import { setTimeout as sleep } from 'node:timers/promises';
import { expect, it } from 'vitest';
import { scratchProject } from './examples.ts';

const FILES = {
  'ticker.ts': `import { setTimeout as sleep } from 'node:timers/promises';
import { agent, defineContract, fleet, Type } from 'skein/fleet';

const Tick = defineContract('ticker.event.tick.v1', Type.Object({ n: Type.Integer() }, { additionalProperties: false }));

const count = agent('count', { inputs: [Tick], order: 'all' }, async ({ n }, { signal }) => {
  await sleep(100, null, { signal }); // pass the signal to everything that you wait for
  console.log(\`tick \${n}\`);
});

const app = await fleet({ name: 'ticker', agents: [count] }).open({ home: '.skein' });
for (let n = 1; ; n++) {
  await app.send(Tick, { n });
  await sleep(250);
}
`,
};

async function succeeds(project, command) {
  const { code, stdout, stderr } = await project.run(command);
  expect(code, stdout + stderr).toBe(0);
  return stdout;
}

it('halts a flow, which continues after the resume', async () => {
  const project = scratchProject({ git: true, files: FILES });
  const flow = project.start('exec node ticker.ts');
  await flow.waitFor(/tick 1\n/);

  const halted = await project.run("skein halt --reason 'unexpected spending'");
  expect(halted.code, halted.stdout + halted.stderr).toBe(0);
  expect(JSON.parse(halted.stdout)).toMatchObject({
    id: 'halt/1',
    level: 'HALTED',
    reason: 'unexpected spending',
    answers: [{ who: 'host ticker', acknowledged: true, left: [] }],
  });
  // A halted agent tries to start a message from time to time, which counts as running until the
  // halt refuses it.
  let count;
  do [count] = JSON.parse((await project.run('skein flow')).stdout).flows[0].agents;
  while (count.running > 0);
  const later = JSON.parse((await project.run('skein flow')).stdout).flows[0];
  expect(later).toMatchObject({ halt: 'halted', agents: [{ done: count.done }] });

  const resumed = await project.run('skein explain halt/1 && skein resume halt/1 --yes');
  expect(resumed.code, resumed.stdout + resumed.stderr).toBe(0);
  await flow.waitFor(new RegExp(`tick ${count.done + 2}\n`));
  await flow.stop();
  expect(JSON.parse((await project.run('skein halt --list')).stdout).halts).toEqual([]);
}, 120_000);

it('halts a running flow from another process, and resumes it without losing a message', async () => {
  const project = scratchProject({ files: FILES });
  const status = async () =>
    JSON.parse(await succeeds(project, 'skein flow show ticker')).agents[0];
  const ticker = project.start('exec node ticker.ts');
  await ticker.waitFor(/tick 2\n/);

  expect(await succeeds(project, 'skein halt')).toContain('halt/1');
  const halted = await status();
  let later = halted;
  while (later.waiting < halted.waiting + 4) later = await sleep(250).then(status);
  expect(later.done).toBe(halted.done);

  await succeeds(project, 'skein resume halt/1 --yes');
  const last = later.done + later.waiting + 1;
  await ticker.waitFor(new RegExp(`tick ${last}\n`));
  const { stdout } = await ticker.stop();
  // A handler that the halt interrupted after printing runs again.
  const ticks = [...new Set(stdout.match(/\d+/g))].map(Number);
  expect(ticks.slice(0, last)).toEqual(Array.from({ length: last }, (_, n) => n + 1));
});
