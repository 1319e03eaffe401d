import { readdirSync } from 'node:fs';
import { expect, test } from 'vitest';
import { documentOf } from '../features/fleet/running-fleets.ts';
import { blockOf, blocksOf, scratchProject } from './examples.ts';

test(
  'a short soak test with a kill loses and leaks nothing, but does not count as a pass',
  { timeout: 300_000 },
  async () => {
    const page = blocksOf('docs/guides/testing.md');
    const project = scratchProject({ files: page });
    const command = blockOf(page, { containing: 'skein soak' }).text;
    expect(await documentOf(project, command, 3)).toMatchObject({
      verdict: 'too-short',
      findings: [],
      kills: 1,
      inputs: { sent: 30, lost: 0, doubled: 0 },
    });
    expect(readdirSync(project.env.TMPDIR).filter((name) => name.startsWith('skein-soak'))).toEqual(
      [],
    );
    expect(readdirSync(project.directory)).not.toContain('.skein');
  },
);
