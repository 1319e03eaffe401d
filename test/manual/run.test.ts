/** The examples of docs/reference/run.md. */
import { expect, test } from 'vitest';
import { type Block, blockOf, blocksOf, type Project } from './examples.ts';
import { projectWithAgent } from './run-project.ts';

const page = blocksOf('docs/reference/run.md');
const TASKS = '- [ ] Write the parser (id: parser)\n- [ ] Write the manual (id: docs)\n';
const EDITS = '*"Write the parser"*) echo parser > parser.txt ;;\n*) echo manual > manual.txt ;;';

async function output(project: Project, example: Block | string): Promise<string> {
  const { code, stdout, stderr } = await project.run(example);
  expect(code, stdout + stderr).toBe(0);
  return stdout;
}

test('a landed run is inspected and dropped', async () => {
  const project = projectWithAgent(TASKS, EDITS);
  await output(project, 'skein run tasks.md --agent claude && skein land');
  const logs = JSON.parse(await output(project, 'skein logs 1 parser'));
  expect(logs.attempts).toMatchObject([{ task: 'parser', agent: 'claude', outcome: 'landed' }]);
  expect(project.read('parser.txt')).toBe('parser\n');
  expect(project.read('manual.txt')).toBe('manual\n');
  expect(await output(project, blockOf(page, { file: 'land-newest.ts' }))).toBe(
    'main: already there\n',
  );
  expect(await output(project, blockOf(page, { heading: 'Earlier runs' }))).toContain(
    'claude finished 2 of 2 tasks',
  );
  expect(await output(project, 'git branch --list "skein/*"')).toBe('');
});
