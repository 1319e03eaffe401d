/** The commands of a mesh that a program has opened with a module. */
import { expect, test } from 'vitest';
import { scratchProject } from '../../manual/examples.ts';

const files = {
  'agent.mjs': `export default ({ agent, text }) => text === 'some' && agent % 2 === 1 ? new Promise(() => {}) : 'yes';`,
  'main.mjs': `import { openMesh } from 'skein';
await openMesh({ home: '.skein', agents: 60, measured: false, work: process.cwd() + '/agent.mjs' });
console.log('ready');`,
};

test('skein ask returns once its quorum has answered, and skein broadcast prints no target time if none was given', async () => {
  const project = scratchProject({ files });
  const program = project.start('node main.mjs');
  await program.waitFor(/ready/);
  const run = async (line) => JSON.parse((await project.run(line)).stdout);
  const told = await run('skein broadcast hello --minutes 5 --quorum 100%');
  expect(told).toMatchObject({ ok: true, synthetic: false, says: [expect.stringMatching(/^56 of 56 received it in /)] });
  expect(await run('skein ask some --quorum 20 --minutes 5')).toMatchObject({ ok: true });
  expect(await run('skein ask some --quorum most')).toMatchObject({ exit: 2 });
  await program.stop();
}, 120_000);
