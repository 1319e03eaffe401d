import { readdirSync } from 'node:fs';
import { expect, test } from 'vitest';
import { documentOf, projectOfExample } from '../features/fleet/running-fleets.ts';
import { blockOf, blocksOf } from './examples.ts';

test('a short soak with a kill loses nothing, leaves nothing behind, and is not a pass', { timeout: 300_000 }, async () => {
  const page = blocksOf('docs/guides/testing.md#soak-testing');
  const project = projectOfExample('hello');
  project.write(page);
  const command = blockOf(page, { language: 'sh' })
    .text.replace('--minutes 30', '--minutes 0.03')
    .replace('--kills 5', '--kills 1');
  expect(await documentOf(project, command, 3)).toMatchObject({
    verdict: 'too-short',
    findings: [],
    kills: 1,
    inputs: { sent: 9, lost: 0, doubled: 0 },
  });
  expect(readdirSync(project.env.TMPDIR).filter((name) => name.startsWith('skein-soak'))).toEqual([]);
  expect(readdirSync(project.directory)).not.toContain('.skein');
});
