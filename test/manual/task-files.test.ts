import { readFileSync } from 'node:fs';
import { describe, expect, it } from 'vitest';
import { ATTRIBUTES } from '../../src/features/runs/tasks/core/draft.ts';
import { parseTasks } from '../../src/features/runs/tasks/core/task-file.ts';
import { REVIEW_KINDS } from '../../src/features/runs/contracts/run-options.ts';
import { blockOf, blocksOf, scratchProject } from './examples.ts';

const REFERENCE = 'docs/reference/task-files.md';

describe('the task file reference', () => {
  it.each(['tasks.md', 'tasks.yaml', 'tasks.json'])('describes the same tasks in %s', (file) => {
    expect(parseTasks(blockOf(blocksOf(REFERENCE), { file }).text, file)).toMatchObject({
      ok: true,
      notes: [],
      tasks: [
        {
          id: 'names',
          title: 'Reject empty names',
          text: 'Keep the error messages as they are.',
          claims: ['src/parser/**'],
          checks: ['npm test'],
          estimate: 600_000,
        },
        {
          id: 'lint',
          title: 'Upgrade the linter',
          needs: ['names'],
          agent: 'claude',
          allow: ['dependency', 'check-config'],
          mends: 'npm run lint',
        },
      ],
    });
  });

  it('has a row for exactly the attributes that are read, and names every kind of review', () => {
    const page = readFileSync(new URL(`../../${REFERENCE}`, import.meta.url), 'utf8');
    const section = page.slice(page.indexOf('## Attributes'), page.indexOf('### '));
    const rows = new Map(
      [...section.matchAll(/^\| `(\w+)` \|(.*)$/gm)].map(([, key, rest]) => [key, rest!]),
    );
    expect(new Set(rows.keys())).toEqual(new Set([...ATTRIBUTES, 'title', 'text', 'given']));
    expect([...rows.get('allow')!.matchAll(/`([\w-]+)`/g)].map(([, kind]) => kind)).toEqual(
      REVIEW_KINDS,
    );
  });
});

describe('the reference of runs', () => {
  it('has an example whose two -m tasks are planned in dependency order', async () => {
    const page = blocksOf('docs/reference/run.md#give-tasks-without-a-file');
    const project = scratchProject({
      git: true,
      files: { 'fix.sh': '#!/bin/sh\n', 'skein.yaml': 'checks: ["true"]\n' },
    });
    const { code, stdout, stderr } = await project.run(blockOf(page, { language: 'sh' }));
    expect(code, stdout + stderr).toBe(0);
    expect(JSON.parse(stdout).tasks).toMatchObject([
      { id: 'parser' },
      { id: 'update-the-docs', needs: ['parser'] },
    ]);
  });
});
