/** The examples of the guides run, git, logs and review. */
import { expect, test } from 'vitest';
import { type Block, blockOf, blocksOf, type Project } from './examples.ts';
import { projectWithAgent } from './run-project.ts';

const guide = (name: string, anchor = ''): Block[] => blocksOf(`docs/guides/${name}.md${anchor}`);
const TASKS = '- [ ] Write the parser (id: parser)\n- [ ] Write the manual (id: docs)\n';
const EDITS = '*"Write the parser"*) echo parser > parser.txt ;;\n*) echo manual > manual.txt ;;';

async function output(project: Project, example: Block | string): Promise<string> {
  const { code, stdout, stderr } = await project.run(example);
  expect(code, stdout + stderr).toBe(0);
  return stdout;
}

test('run: tasks are planned, run and landed, and the run is inspected and dropped', async () => {
  const project = projectWithAgent(TASKS, EDITS);
  await output(project, blockOf(guide('run'), { heading: 'Running tasks' }));
  expect([project.read('parser.txt'), project.read('manual.txt')]).toEqual(['parser\n', 'manual\n']);
  expect(await output(project, blockOf(guide('run'), { file: 'land-newest.ts' }))).toBe('main: already there\n');
  expect(await output(project, blockOf(guide('run'), { heading: 'Earlier runs' }))).toContain('claude landed 2 of 2 tasks');
  expect(await output(project, 'git branch --list "skein/*"')).toBe('');
});

test('logs and git: a transcript is printed, and one task lands before the other', async () => {
  const project = projectWithAgent(TASKS, EDITS);
  await output(project, 'skein run tasks.md --agent claude');
  const logs = JSON.parse(await output(project, blockOf(guide('run', '#see-what-an-agent-did'), { language: 'sh' })));
  expect(logs.attempts).toMatchObject([{ task: 'parser', agent: 'claude', outcome: 'landed' }]);
  await output(project, blockOf(guide('git'), { language: 'sh' }));
  expect(await output(project, 'git log --format=%s')).toBe('Write the parser\nWrite the manual\nInitial commit\n');
});

test('review: one held change is approved, and the other is rejected and redone', async () => {
  const project = projectWithAgent(
    '- [ ] Add a pipeline (id: pipeline)\n- [ ] Name the maintainers (id: owners)\n',
    `*"Add a pipeline"*) echo 'test: {}' > .gitlab-ci.yml ;;
     *) if rm CODEOWNERS; then echo team > maintainers.txt; else echo '* @team' > CODEOWNERS; fi ;;`,
  );
  expect((await project.run('skein run tasks.md --agent claude')).code).toBe(1);
  await output(project, blockOf(guide('review'), { language: 'sh' }));
  expect(await output(project, 'git diff --name-only HEAD skein/1')).toBe('.gitlab-ci.yml\nmaintainers.txt\n');
});
