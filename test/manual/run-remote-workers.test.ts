/**
 * The example of docs/reference/git.md#remote-workers. Each host is a directory, and `ssh` is a
 * script that runs its command there.
 */
import { expect, test } from 'vitest';
import { blockOf, blocksOf } from './examples.ts';
import { projectWithAgent } from './run-project.ts';

test('a task runs on a worker and lands locally', async () => {
  const project = projectWithAgent('- [ ] Write a note\n', '*) echo note > note.txt ;;');
  project.write({
    'tools/ssh': `#!/bin/sh\ncd '${project.directory}/..'/"$3" && SKEIN_CACHE=$PWD/cache exec sh -c "$4"\n`,
  });
  await project.run('git clone -q . ../build1/app && git clone -q . ../build2/src/app');
  const example = blockOf(blocksOf('docs/reference/git.md#remote-workers'), {
    heading: 'Remote workers',
  });
  const { code, stdout } = await project.run(example);
  expect(code, stdout).toBe(0);
  expect(JSON.parse(stdout).tasks[0].attempts).toMatchObject([
    { outcome: 'landed', machine: expect.stringMatching(/^build/) },
  ]);
});
