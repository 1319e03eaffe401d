/** The examples of docs/reference/sandbox.md#limits. */
import { expect, test } from 'vitest';
import { blockOf, blocksOf } from './examples.ts';
import { projectWithAgent } from './run-project.ts';

const page = blocksOf('docs/reference/sandbox.md#limits');
const TASKS = '- [ ] First (id: a)\n- [ ] Second (id: b, needs: a)\n';
const EDITS = '*) echo line >> notes.txt ;;';

test('the flags and skein.yaml set the same limits', async () => {
  const project = projectWithAgent(TASKS, EDITS);
  const { limits } = JSON.parse(
    (await project.run(blockOf(page, { heading: 'Limits', language: 'sh' }))).stdout,
  );
  expect(limits).toMatchObject({
    wallTimeMs: 30 * 60_000,
    costMax: 5_000_000,
    each: { memory: 4e9 },
    agents: [{ name: 'claude', atOnce: 2 }],
  });
  project.write(page);
  const fromFile = JSON.parse((await project.run('skein plan tasks.md --agent claude')).stdout);
  // The default follows free memory.
  expect(fromFile.limits).toEqual({ ...limits, agentsMax: expect.any(Number) });
});

test('a run that its cost limit stopped prints the command that finishes it', async () => {
  const project = projectWithAgent(TASKS, EDITS, 3);
  const resume = blockOf(page, { heading: 'Continue after a limit' });
  const stopped = await project.run('skein run tasks.md --agent claude --max-cost 5');
  expect(JSON.parse(stopped.stdout)).toMatchObject({
    landed: 1,
    exit: { code: 3, why: expect.stringContaining(resume.text.trim()) },
  });
  expect(JSON.parse((await project.run(resume)).stdout)).toMatchObject({
    landed: 2,
    exit: { code: 0 },
  });
});
