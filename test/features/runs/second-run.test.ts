/**
 * Running a list again, through the CLI. `remaining-tasks.test.ts` has the ways in which a task is
 * merged or reverted.
 */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, expect, it, vi } from 'vitest';
import { commit, project } from './moving-main.ts';
import { git } from './repositories.ts';

const TIMEOUT = { timeout: 180_000 };
const FIRST = '- [ ] Add the first file (id: first)\n  DO first\n';
const SECOND = '- [ ] Describe it (id: second, needs: first)\n  DO second\n';
const GH = `#!/bin/sh
here=$(dirname "$0")
case $2 in
  create) cat > "$here/body"; echo https://example.invalid/pull/1 ;;
  view) cat "$here/state" ;;
esac`;

afterEach(() => void vi.unstubAllEnvs());

function listed(name) {
  const made = project(name, { 'tasks.md': FIRST });
  for (const id of ['first', 'second']) made.script(id, `echo ${id} > ${id}`);
  const flags = [
    'tasks.md',
    '--agent',
    `sh ${made.outside}/agent.sh`,
    '--no-sandbox',
    '--check',
    'true',
  ];
  return {
    ...made,
    run: () => made.typed('run', ...flags),
    plan: (...more) => made.typed('plan', ...flags, ...more),
  };
}

it(
  'a second run of a task list runs only the tasks that have not landed, even if a hook rewrote the rebased commit',
  TIMEOUT,
  async () => {
    const { top, run, plan, typed, calls } = listed('second-run');
    await run();
    commit(top, { 'tasks.md': FIRST + SECOND });
    writeFileSync(
      join(top, '.git/hooks/commit-msg'),
      '#!/bin/sh\ngrep -v Skein-Identity "$1" > "$1.new"; mv "$1.new" "$1"',
      {
        mode: 0o755,
      },
    );
    expect(await typed('land')).toMatchObject({ code: 0, how: 'rebase' });
    expect(git(top, 'log', '-1', '--format=%B')).toContain('Skein-Identity: ');
    const skipped = [{ id: 'first', reason: 'landed', commit: git(top, 'rev-parse', 'HEAD') }];
    expect(await run()).toMatchObject({
      code: 0,
      skipped,
      tasks: [{ id: 'second', state: 'landed' }],
    });
    expect(calls()).toEqual(['first', 'second']);

    git(top, 'merge', '--squash', 'skein/2');
    git(top, 'commit', '-qm', 'A message of my own');
    git(top, 'branch', '-D', 'skein/2');
    const all = await run();
    expect(all).toMatchObject({
      code: 0,
      tasks: [],
      probes: [],
      exit: { why: expect.stringContaining('every task was skipped') },
    });
    expect(calls()).toEqual([]);
    expect((await plan('--rerun')).tasks).toHaveLength(2);
  },
);

it(
  'a second run skips or repeats a task according to the state of the pull request that skein pr opened',
  TIMEOUT,
  async () => {
    const { top, outside, run, plan, typed, calls } = listed('second-run-pr');
    git(outside, 'clone', '-q', '--bare', top, 'origin.git');
    git(top, 'remote', 'add', 'origin', join(outside, 'origin.git'));
    writeFileSync(join(outside, 'gh'), GH, { mode: 0o755 });
    vi.stubEnv('PATH', `${outside}:${process.env.PATH}`);
    await run();
    const { url: pullRequest } = await typed('pr');
    const planWhen = (state) => (
      writeFileSync(join(outside, 'state'), JSON.stringify({ state })),
      plan()
    );
    expect(await plan()).toMatchObject({
      tasks: [],
      skipped: [{ reason: 'pull-request-unknown', pullRequest }],
    });
    expect(await planWhen('MERGED')).toMatchObject({
      tasks: [],
      skipped: [{ reason: 'pull-request-merged' }],
    });
    const closed = await planWhen('CLOSED');
    expect(closed.tasks).toHaveLength(1);
    expect(closed.notes).toContain(`run again, because ${pullRequest} was closed: first`);
    expect(await planWhen('OPEN')).toMatchObject({
      tasks: [],
      skipped: [{ reason: 'pull-request-open', pullRequest }],
    });

    commit(top, { 'tasks.md': FIRST + SECOND });
    const { code, notes } = await run();
    expect(code).toBe(0);
    expect(calls()).toEqual(['first', 'second']);
    expect(notes.join()).toContain(
      'without the code of a prerequisite that is only in a pull request: second (needs first)',
    );
    expect(readFileSync(join(outside, 'prompt'), 'utf8')).toContain('not in this checkout: first');

    // A squash that takes its message from the description, with other content than the run's.
    git(
      top,
      'commit',
      '--allow-empty',
      '-qm',
      `Add the first file (#1)\n\n${readFileSync(join(outside, 'body'), 'utf8')}`,
    );
    expect((await plan()).skipped).toMatchObject([
      { id: 'first', reason: 'landed' },
      { id: 'second', reason: 'ready' },
    ]);
  },
);
