/**
 * Follows the guides about runs of coding agents from top to bottom, and checks the opening
 * examples of their reference pages.
 */
import { expect, test } from 'vitest';
import { parseSkeinFile } from '../../src/features/runs/config/index.ts';
import { blockOf, blocksOf } from './examples.ts';
import { followGuide } from './guide.ts';
import { shopProject } from './shop-project.ts';

const TIMEOUT_MS = 600_000;

/** Stands in for `gh pr create`. test/real/pull-requests.test.ts uses a real forge. */
const GH = `#!/bin/sh
[ "$1 $2" = 'pr create' ] || exit 1
cat > "$HOME/pull-request.md"
echo https://github.com/acme/shop/pull/12
`;

test.each(['run', 'agents', 'checks', 'evidence', 'check', 'review'])(
  'the %s guide works as written',
  (name) => followGuide(`docs/guides/${name}.md`, shopProject()),
  TIMEOUT_MS,
);

test('the git guide works as written', { timeout: TIMEOUT_MS }, async () => {
  const project = shopProject();
  project.write({ '../bin/gh': GH });
  const remote = await project.run(
    'git clone -q --bare . ../origin.git && git remote add origin ../origin.git',
  );
  expect(remote.code, remote.stderr).toBe(0);
  await followGuide('docs/guides/git.md', project);
  expect(project.read('../home/pull-request.md')).toContain('Add a cart total');
  expect((await project.run('git -C ../origin.git show skein/1:src/cart.js')).stdout).toContain(
    'function total',
  );
});

test('the goals guide works as written', { timeout: TIMEOUT_MS }, async () => {
  const project = shopProject({
    'src/cart.js': "import './tax.js';\n",
    'src/tax.js': "import './cart.js';\n",
  });
  await followGuide('docs/guides/goals.md', project);
  expect((await project.run('git show skein/2:todo.txt')).stdout).toBe('Call the bank\n');
});

test.each([
  ['run', 'run'],
  ['agents', 'agents'],
  ['check', 'check'],
  ['evidence', 'evidence'],
  ['git', 'git'],
  ['goals', 'goals'],
])('%s.md opens with a command of the %s guide', (page, guide) => {
  const opening = blockOf(blocksOf(`docs/reference/${page}.md`), { language: 'sh' });
  const commands = blocksOf(`docs/guides/${guide}.md`).filter((block) => block.language === 'sh');
  expect(commands.map((block) => block.text)).toContain(opening.text);
});

test.each(['agents', 'checks', 'review', 'sandbox', 'watch'])(
  'the YAML of %s.md is a valid skein.yaml',
  (page) => {
    const snippets = blocksOf(`docs/reference/${page}.md`).filter(
      (block) => block.language === 'yaml',
    );
    expect(snippets).not.toHaveLength(0);
    for (const { text } of snippets) expect(parseSkeinFile(text).problem, text).toBeUndefined();
  },
);
