import { expect, test } from 'vitest';
import { blockOf, blocksOf, scratchProject } from './examples.ts';

const page = blocksOf('docs/reference/mesh-routing.md');

test('a pipeline skips an excluded class', async () => {
  const { code, stdout, stderr } = await scratchProject({ files: page }).run(
    blockOf(page, { file: 'main.ts' }),
  );
  expect(code, stderr).toBe(0);
  expect(stdout).toBe(blockOf(page, { language: 'text' }).text);
}, 120_000);

test('the commands change the routing of a running fleet', async () => {
  const project = scratchProject();
  project.write({
    'lab.ts': `import { fleet, person } from 'skein/fleet';
      export default fleet({ name: 'lab', agents: [person('ann')] });`,
  });
  const fleet = project.start('skein up lab.ts');
  await fleet.waitFor(/"started"/);
  for (const [heading, expected] of [
    ['Excluding a class', '"inference"'],
    ['Calibration', '"ann"'],
    ['On-call hours', 'America/New_York'],
  ]) {
    const { code, stdout, stderr } = await project.run(blockOf(page, { heading }));
    expect(code, stdout + stderr).toBe(0);
    expect(stdout).toContain(expected);
  }
  await fleet.stop();
}, 300_000);
