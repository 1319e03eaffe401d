// A repository whose skein.yaml defines scripted agents, for runs that a server starts as processes
// of their own.
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'vitest';
import { taskDirectory } from '../../../src/features/runs/workspace/io/index.ts';
import { readHostFile } from '../../../src/runtime/embedded/control/host-file.ts';
import { isAlive } from '../../../src/runtime/embedded/index.ts';
import { repositoryPlaces } from '../../../src/runtime/embedded/places.ts';
import { fleetOf, git, repository } from '../../features/runs/repositories.ts';
import { WAIT } from './runs-fixture.ts';

// A task that starts with "Slow" waits twice for the test, which creates the ignored files `step.1`
// and `step.2` in its clone.
const AGENT = `case "$SKEIN_TASK" in
  Slow*)
    echo "first line" > notes.txt; echo "key $START_TEST_TOKEN" > key.txt
    until [ -e step.1 ]; do sleep 0.1; done
    echo "second line" >> notes.txt; rm key.txt
    until [ -e step.2 ]; do sleep 0.1; done;;
  Stubborn*) case "$SKEIN_PROMPT" in *please*) echo fine > value; echo good >> value;; *) echo bad > value;; esac;;
  *) echo "token: \${SKEIN_API_TOKEN:-none}" > "added-$(ls | wc -l | tr -d ' ').txt";;
esac`;

export const CONFIG = `checks: [grep -q good value]
evidence: quick
limits: { cost: 5, attempts: 1 }
agents:
  script:
    command: sh agent.sh
    price: 0.25
    description: Follows a script
    pass-env: [START_TEST_TOKEN, SKEIN_API_TOKEN]
  absent: { command: no-such-program, price: 0 }
`;

function scriptedRepository(): string {
  return repository('start', {
    value: 'good\n',
    'agent.sh': AGENT,
    'skein.yaml': CONFIG,
    '.gitignore': 'step.*\nignored/\n',
    'tasks.md':
      '- [ ] Write one (id: one)\n- [ ] Write two (id: two, needs: one, checks: test -e value)\n',
  });
}

export async function startScene(top = scriptedRepository()) {
  git(top, 'config', 'user.name', 'Dev');
  git(top, 'config', 'user.email', 'dev@example.invalid');
  const runs = await fleetOf(top);
  const places = repositoryPlaces(top);
  const clone = (run: string, task: string) => join(taskDirectory(places, run, task), 'tree');
  const view = async (run: string) => (await runs.read(run)).value.view;

  /** Ends the process of a run, as `kill` does. */
  async function stop(run: string, signal = 'SIGTERM') {
    const host = readHostFile(places.hostFile(run))?.process;
    if (host === undefined || !isAlive(host)) return;
    process.kill(host.pid, signal);
    await expect.poll(() => isAlive(host), WAIT).toBe(false);
  }

  return {
    top,
    runs,
    clone,
    view,
    stop,
    step: (run: string, task: string, step: number) =>
      writeFileSync(join(clone(run, task), `step.${step}`), ''),
    /**
     * Waits until the run has ended with its tasks in these states, and its process has let go of
     * it.
     */
    async ends(run: string, ...states: string[]) {
      const now = async () => {
        const { run: record, tasks } = await view(run);
        return [
          record.endedAt !== null,
          readHostFile(places.hostFile(run)),
          ...tasks.map(({ state }) => state),
        ];
      };
      await expect.poll(now, { ...WAIT, interval: 250 }).toEqual([true, null, ...states]);
    },
    async ledger(run: string) {
      const { ledger } = await runs.evidence(run, []);
      expect(ledger).toMatchObject({ sound: true });
      return ledger.rows.map(({ body }) => body);
    },
    async close() {
      for (const { run } of await runs.list()) await stop(run);
    },
  };
}
