/** A scratch project for the guides about runs, in which `claude` is a script on the PATH. */
import { join } from 'node:path';
import { type Project, scratchProject } from './examples.ts';

/**
 * `edits` is a shell `case` body that matches on the task's text. Each attempt reports a cost of
 * `usd`.
 */
export function projectWithAgent(tasks: string, edits: string, usd = 0.01): Project {
  const result = JSON.stringify({
    type: 'result',
    subtype: 'success',
    is_error: false,
    result: 'Done',
    total_cost_usd: usd,
  });
  const project = scratchProject({
    git: true,
    files: {
      'tasks.md': tasks,
      'skein.yaml': "checks: ['test -f tasks.md']\n",
      'tools/claude': `#!/bin/sh\ncase $(cat "$SKEIN_TASK_FILE") in\n${edits}\nesac\necho '${result}'\n`,
    },
  });
  const PATH = `${join(project.directory, 'tools')}:${project.env.PATH}`;
  return {
    ...project,
    run: (example, options) => project.run(example, { ...options, env: { PATH, ...options?.env } }),
  };
}
