import { expect, it } from 'vitest';
import { blockOf, blocksOf, scratchProject } from './examples.ts';

const page = blocksOf('docs/reference/halts.md');

it('halts a flow, which continues after the resume', async () => {
  const project = scratchProject({ git: true, files: page });
  const flow = project.start(blockOf(page, { file: 'ticker.ts' }));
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
