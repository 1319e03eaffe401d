// A live run in a real repository. Its scripted agent keeps the run alive with the task `slow`
// until that is cancelled.
import { writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { expect } from 'vitest';
import { fleetOf, git, repository, request, shell } from '../../features/runs/repositories.ts';
import { startApi } from './fixture.ts';

export const MARKUP = '<img src=x onerror=alert(1)>';
export const SECRET = 'hunter2-hunter2-hunter2';
export const WAIT = { timeout: 60_000, interval: 50 };

const AGENT = `case "$SKEIN_TASK" in
  Tune*)
    echo '${MARKUP}'; echo "token $RUNS_TEST_TOKEN"
    if [ -n "$SKEIN_FAILURE" ]; then echo '# again' >> .github/workflows/ci.yml; exit; fi
    echo '# ${MARKUP}' >> .github/workflows/ci.yml
    mv old.txt 'new näme.txt'; printf '\\0\\1' > logo.bin; seq 1200 > long.txt; printf 'one 2 three' > words.txt
    rm docs; mkdir docs; echo inner > docs/a.md;;
  Slow*) seq -f 'line %g of a long transcript, which needs more than one page' 3000; echo waiting; while :; do sleep 0.2; done;;
  Ask*) case "$SKEIN_TASK" in *staging*) echo staging >> answer.txt;; *) echo 'Which database for ${MARKUP}?';; esac;;
  Break*) echo bad > value;;
  Workflow*) echo 'name: other' > .github/workflows/other.yml;;
  *) echo x > "added-$$.txt";;
esac`;

export async function startRun(messages: readonly string[]) {
  const top = repository('console', {
    value: 'good\n',
    '.github/workflows/ci.yml': 'name: ci\n',
    'old.txt': 'stays the same\n',
    'words.txt': 'one two three\n',
    docs: 'a file\n',
  });
  git(top, 'config', 'user.name', 'Dev');
  git(top, 'config', 'user.email', 'dev@example.invalid');
  const script = join(dirname(top), 'agent.sh');
  writeFileSync(script, AGENT);
  process.env.RUNS_TEST_TOKEN = SECRET;
  const fleet = await fleetOf(top);
  const prepared = await fleet.prepare(
    request(top, {
      messages: ['Slow work (id: slow)', `Tune CI ${MARKUP} (id: ci)`, ...messages],
      agents: [{ ...shell('script', `sh ${script}`), timeoutMs: 900_000, attemptPrice: 250_000 }],
      checks: [
        {
          name: null,
          command: 'grep -q good value',
          directory: '',
          kind: null,
          timeoutMs: null,
          source: '--check',
        },
      ],
      passEnv: ['RUNS_TEST_TOKEN'],
      attemptsMax: 1,
      costMax: 5_000_000,
      wallTimeMs: 900_000,
      sandbox: false,
    }),
  );
  const started = prepared.ok ? await fleet.start(prepared.value) : prepared;
  if (!started.ok) throw new Error(started.problem.what);
  const live = started.value;
  const api = await startApi({ cwd: top });
  const taskOf = (id: string) => live.view().tasks.find(({ spec }) => spec.id === id);
  return {
    top,
    fleet,
    live,
    api,
    reaches: (id: string, state: string, attempts = 1) =>
      expect
        .poll(() => [taskOf(id)?.state, taskOf(id)?.attempts.length], WAIT)
        .toEqual([state, attempts]),
    async ledger() {
      const { ledger } = await fleet.evidence('1', []);
      expect(ledger).toMatchObject({ sound: true });
      return ledger.rows.map(({ body }) => body);
    },
    async close() {
      live.kill();
      await live.ended;
      delete process.env.RUNS_TEST_TOKEN;
      await api.close();
    },
  };
}
