/** Follows the memory guide from top to bottom. */
import { expect, test } from 'vitest';
import { followGuide } from './guide.ts';
import { projectWithAgent } from './run-project.ts';

/**
 * Commits the task that it was given, so that the test can see which notes it had, and proposes a
 * memory.
 */
const AGENT = `*) cp "$SKEIN_TASK_FILE" task.json; skein memory learn 'The logo needs a light variant' >&2;;`;

test('the memory guide works as written', async () => {
  const project = projectWithAgent('', AGENT);
  await followGuide('docs/guides/memory.md', project);

  const { memories } = JSON.parse((await project.run('git show skein/1:task.json')).stdout);
  expect(memories).toMatchObject([{ text: expect.stringContaining('Theme colours') }]);
  const { found } = JSON.parse((await project.run('skein memory recall build TZ')).stdout);
  expect(found).toMatchObject([{ text: 'The build needs Node 24' }]);
}, 300_000);
