import { readFileSync } from 'node:fs';
import { describe, expect, it } from 'vitest';
import { ATTRIBUTES } from '../../src/features/runs/tasks/core/draft.ts';
import { parseTasks } from '../../src/features/runs/tasks/core/task-file.ts';
import { blockOf, blocksOf, scratchProject } from './examples.ts';

const REFERENCE = 'docs/reference/run.md';

describe('the task file reference', () => {
  it.each(['tasks.md', 'tasks.yaml'])('describes the same tasks in %s', (file) => {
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
          allow: ['dependency', 'check-config'],
          mends: 'npm run lint',
        },
      ],
    });
  });

  it('has a row for exactly the attributes that are read', () => {
    const page = readFileSync(new URL(`../../${REFERENCE}`, import.meta.url), 'utf8');
    const section = page.split('### Attributes')[1].split('\n#')[0];
    const rows = [...section.matchAll(/^\| `(\w+)` \|/gm)].map(([, key]) => key);
    expect(new Set(rows)).toEqual(new Set([...ATTRIBUTES, 'title', 'text', 'given']));
  });
});

describe('tasks without a file', () => {
  it('plans two -m tasks in dependency order', async () => {
    const project = scratchProject({
      git: true,
      files: { 'fix.sh': '#!/bin/sh\n', 'skein.yaml': 'checks: ["true"]\n' },
    });
    const { code, stdout, stderr } = await project.run(
      "skein plan --agent './fix.sh {task}' -m 'Fix the parser (id: parser)' -m 'Update the docs (needs: parser)'",
    );
    expect(code, stdout + stderr).toBe(0);
    expect(JSON.parse(stdout).tasks).toMatchObject([
      { id: 'parser' },
      { id: 'update-the-docs', needs: ['parser'] },
    ]);
  });
});
