/** docs/getting-started.md from the empty directory to the landed commits. */
import { expect, test } from 'vitest';
import { runReportLines } from '../../src/surfaces/cli/run/report.ts';
import { styleFor } from '../../src/surfaces/shared/terminal.ts';
import { blockOf, blocksOf, scratchProject } from './examples.ts';
import { followGuide } from './guide.ts';

const page = blocksOf('docs/getting-started.md');
const withoutIds = (text: string): string[] =>
  text.replaceAll(/\b[0-9a-f]{9}\b/g, 'ID').split('\n');

test('one task lands, one is rejected, and one is held, approved and landed', async () => {
  const project = scratchProject();
  const step = (heading: string) =>
    project.run(blockOf(page, { heading, language: 'sh' }), { cwd: 'skein-demo' });
  const created = await project.run(blockOf(page, { heading: 'Create a project' }));
  expect(created.code, created.stderr).toBe(0);

  const ran = await step('Run the tasks');
  expect(ran.code, ran.stdout).toBe(1);
  const style = styleFor(
    { isTTY: true, columns: 100, colors: 1 },
    { NO_COLOR: '1', LANG: 'C.UTF-8' },
    'linux',
  );
  const printed = withoutIds(runReportLines(JSON.parse(ran.stdout), style).join('\n'));
  expect(
    withoutIds(blockOf(page, { heading: 'Read the result' }).text).filter(
      (line) => !printed.includes(line),
    ),
  ).toEqual([]);
  expect(project.read('skein-demo/math.mjs')).toContain('a - b');
  expect(project.read('skein-demo/.skein/runs/1/report.html')).toContain('Simplify double()');

  const reader = {
    ...project,
    run: (command, options) => project.run(command, { ...options, cwd: 'skein-demo' }),
  };
  await followGuide('docs/getting-started.md#ask-why', reader);

  const approved = await step('Approve the held change');
  expect(approved.code, approved.stdout).toBe(0);
  expect(approved.stdout).toMatch(/"skein resume 1",\s+"skein land 1"/);
  const landed = await step('Land on your branch');
  expect(landed.code, landed.stdout).toBe(0);
  const log = await project.run('git log --format=%s', { cwd: 'skein-demo' });
  expect(log.stdout).toBe('Run the tests in CI\nFix add()\nAdd the example project\n');
  expect(project.read('skein-demo/math.mjs')).toMatch(/a \+ b[^]*x \* 2/);
});
