/**
 * The agents of the routing example in docs/reference/agents.md, played by a script. Only the
 * expert can fix the race.
 */
import { expect, test } from 'vitest';
import { blocksOf, scratchProject } from './examples.ts';

const AGENT = `#!/bin/sh
case "$3" in
  *race*) [ "$2" = expert ] || exit 1; echo fixed > race.txt ;;
  *) echo "$2" > "$(echo "$3" | cksum | cut -d' ' -f1).txt" ;;
esac
`;

const TASKS = `- [ ] Add the orders table (id: table, capabilities: sql)
- [ ] Serve orders from the API (id: api, needs: table)
- [ ] Document the flags (id: flags, capabilities: docs)
- [ ] Fix the race in the cache (id: race)
`;

interface Task {
  readonly id: string;
  readonly route: { readonly agent: string };
  readonly attempts: readonly {
    readonly agent: string;
    readonly route: { readonly rule: string };
  }[];
}

test('tasks go to the agents that the rules choose, and the run can be explained and replayed', async () => {
  const page = blocksOf('docs/reference/agents.md#routing');
  const project = scratchProject({ git: true, files: page });
  project.write({ '../bin/agent': AGENT, 'tasks.md': TASKS });
  project.commit();
  const options = { env: { SKEIN_MAX_AGENTS: '4' } };
  const agents = '--agent small --agent large --senior expert';
  const plan = `skein plan tasks.md ${agents}`;

  const unmatched = await project.run('skein run tasks.md --agent small');
  expect(unmatched.code).toBe(4);
  expect(unmatched.stdout).toEqual(
    expect.stringContaining('task table requires the capability sql'),
  );

  const planned = JSON.parse((await project.run(plan, options)).stdout) as {
    tasks: Task[];
    attemptsMost: number;
  };
  expect(Object.fromEntries(planned.tasks.map(({ id, route }) => [id, route.agent]))).toEqual({
    table: 'large',
    api: 'large',
    flags: 'small',
    race: 'small',
  });

  const { code, stdout } = await project.run(`skein run tasks.md ${agents} --no-sandbox`, options);
  expect(code, stdout).toBe(0);
  const { tasks } = JSON.parse(stdout) as { tasks: Task[] };
  expect(
    Object.fromEntries(
      tasks.map(({ id, attempts }) => [
        id,
        attempts.map(({ agent, route }) => `${agent} ${route.rule}`),
      ]),
    ),
  ).toEqual({
    table: ['large only-agent'],
    api: ['large critical-path'],
    flags: ['small cost'],
    race: ['small cost', 'small repair', 'large escalation', 'expert senior'],
  });
  expect((await project.run('skein explain race')).stdout).toContain(
    'assigned to expert: escalated to the senior agent after 3 failed attempts',
  );
  // The next plan knows this run.
  expect((await project.run(`${plan} --rerun`)).stdout).toContain('success estimated from');
  const checked = await project.run('skein verify 1 && skein replay 1');
  expect(checked.code, checked.stdout).toBe(0);
});
