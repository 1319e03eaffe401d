// The labels and places of tasks, for a real run whose branches people then change with git.
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { Deliveries } from '../../../src/features/runs/delivery/deliveries.ts';
import { newAttempt, newTask } from '../../../src/features/runs/core/records.ts';
import {
  completionLabel,
  completionText,
} from '../../../src/features/runs/contracts/completion.ts';
import { describeCandidates } from '../../../src/surfaces/http/routes/runs/runs-candidates.ts';
import { attemptLabel, taskLabel } from '../../../src/surfaces/shared/task-evidence.ts';
import { git, repository, request, runToEnd, shell } from '../../features/runs/repositories.ts';
import { startApi } from './fixture.ts';
import { WAIT } from './runs-fixture.ts';

describe('the git location of a landed task', { timeout: 120_000 }, () => {
  let top, api, base, fix, notes;

  /** The places of `fix` and `notes`, read without a cache. */
  async function places() {
    const commits = { base, tasks: new Map(Object.entries({ fix, notes })) };
    const found = await new Deliveries(top).read({ run: '1', startedAt: null, landed: 2, commits });
    return [...found.places.values()].map(
      ({ kind, branch, isChanged }) => `${kind} ${branch}${isChanged ? ' changed' : ''}`,
    );
  }
  function commitFile(path, text, ...flags) {
    writeFileSync(join(top, path), text);
    git(top, 'add', path);
    git(top, 'commit', '-q', ...flags);
  }
  const moveMain = () => commitFile('other', 'other\n', '-m', 'Other work');

  beforeAll(async () => {
    top = repository('places', { value: 'bad\n' });
    git(top, 'config', 'user.name', 'Dev');
    git(top, 'config', 'user.email', 'dev@example.invalid');
    const agents = [
      shell(
        'script',
        'case "$SKEIN_TASK" in Fix*) echo good > value;; *) echo note > notes;; esac',
      ),
    ];
    const checks = [
      {
        name: null,
        command: 'test -f value',
        directory: '',
        kind: null,
        timeoutMs: null,
        source: '--check',
      },
    ];
    const messages = [
      'Fix the value (id: fix, checks: grep -q good value)',
      'Write notes (id: notes, needs: fix)',
    ];
    await runToEnd(
      top,
      request(top, {
        messages,
        agents,
        checks,
        sandbox: false,
        evidence: 'off',
        wallTimeMs: 900_000,
      }),
    );
    [base, fix, notes] = git(top, 'rev-parse', 'main', 'skein/1~', 'skein/1').split('\n');
    api = await startApi({ cwd: top });
  }, 240_000);
  beforeEach(() => {
    git(top, 'checkout', '-q', '-B', 'main', base);
    git(top, 'branch', '-f', 'skein/1', notes);
  });
  afterAll(() => api?.close());

  it('is reported with its label, and follows a merge and a reset', async () => {
    const rows = () => expect.poll(async () => (await api.get('/runs/1/tasks')).body.items, WAIT);
    const onRunBranch = { kind: 'run-branch', branch: 'skein/1', isChanged: false };
    await rows().toMatchObject([
      { state: 'landed', label: 'verified', place: onRunBranch },
      { state: 'landed', label: 'unverified', place: onRunBranch },
    ]);
    expect((await api.get('/runs/1/landing')).body.changes).toMatchObject([
      { task: 'fix', title: 'Fix the value', label: 'verified' },
      { task: 'notes', label: 'unverified' },
    ]);
    git(top, 'merge', '-q', fix);
    await rows().toMatchObject([
      { place: { kind: 'user-branch', branch: 'main' } },
      { place: onRunBranch },
    ]);
    expect((await api.get('/runs/1')).body).toMatchObject({
      landed: 2,
      landedOn: { tasks: 1 },
      onlyOnRunBranch: 1,
    });
    git(top, 'reset', '-q', '--hard', base);
    await rows().toMatchObject([{ place: onRunBranch }, { place: onRunBranch }]);
  });

  it('is the checked-out branch after a merge, also once the branch of the run is deleted', async () => {
    moveMain();
    git(top, 'merge', '-q', '--no-edit', 'skein/1');
    git(top, 'branch', '-D', 'skein/1');
    expect(await places()).toEqual(['user-branch main', 'user-branch main']);
    git(top, 'revert', '--no-edit', notes);
    expect(await places()).toEqual(['user-branch main', 'reverted main']);
  });

  it('is found after a squash with a message of its own', async () => {
    git(top, 'merge', '-q', '--squash', 'skein/1');
    git(top, 'commit', '-q', '-m', 'A pull request (#7)');
    expect(await places()).toEqual(['user-branch main', 'user-branch main']);
  });

  it('says that a rebased or amended change is no longer the one that was checked', async () => {
    git(top, 'checkout', '-q', 'skein/1');
    commitFile('notes', 'edited\n', '--amend', '--no-edit');
    git(top, 'checkout', '-q', 'main');
    moveMain();
    git(top, 'cherry-pick', fix);
    expect(await places()).toEqual(['user-branch main changed', 'run-branch skein/1 changed']);
  });

  it('is missing if neither branch has it', async () => {
    git(top, 'branch', '-f', 'skein/1', fix);
    expect(await places()).toEqual(['run-branch skein/1', 'missing skein/1']);
  });

  it('is recognised by its trailers if git has pruned the original commit', async () => {
    moveMain();
    git(top, 'cherry-pick', fix);
    git(top, 'branch', '-D', 'skein/1');
    const commits = { base, tasks: new Map([['fix', 'a'.repeat(40)]]) };
    const found = await new Deliveries(top).read({ run: '1', startedAt: null, landed: 1, commits });
    expect(found.places.get('fix')).toEqual({
      kind: 'user-branch',
      branch: 'main',
      isChanged: true,
    });
  });
});

describe('an evidence label', () => {
  const task = (fields) => ({ ...newTask({ id: 'a' }, 0), ...fields });
  const assessment = {
    review: [],
    verifiedBy: ['a test'],
    crossTests: [],
    measured: { notMeasured: [] },
  };
  const candidate = (fence, outcome) => ({
    ...newAttempt({ fence }, 0),
    isCandidate: true,
    outcome,
    assessment,
  });

  it('is at most verified without an evidence record, and says that nothing was measured', () => {
    const unchecked = ['test strength not measured'];
    expect(taskLabel(task({ state: 'landed', verifiedBy: ['a test'] }))).toEqual({
      label: 'verified',
      unchecked,
    });
    expect(taskLabel(task({ state: 'landed' }))).toEqual({ label: 'unverified', unchecked });
    expect(taskLabel(task({ state: 'held' }))).toEqual({ label: 'unverified', unchecked });
    expect(taskLabel(task({ state: 'working' })).label).toBeNull();
  });

  it('is accompanied by warnings about a check that could not run and a reproduction test that fails', () => {
    const evidence = {
      label: 'verified',
      notMeasured: [],
      reproduction: { status: 'fails', failed: 1, failing: ['b'], detail: '' },
    };
    expect(
      taskLabel(
        task({ state: 'landed', evidence, verdicts: [{ check: 'lint', status: 'unavailable' }] }),
      ).unchecked,
    ).toEqual(['the check lint could not run', 'reproduction: 1 test fails with the change: b']);
  });

  it("comes from the task's final evidence for the landed attempt, and is absent for a rejected attempt", () => {
    const attempts = [candidate(1, 'refused'), candidate(2, 'outscored'), candidate(3, 'landed')];
    const landed = task({
      state: 'landed',
      attempts,
      evidence: { label: 'unverified', notMeasured: [] },
    });
    expect(attempts.map((attempt) => attemptLabel(landed, attempt))).toEqual([
      null,
      'verified',
      'unverified',
    ]);
  });

  it('is parsed back from the completion text that a fleet has stored', () => {
    const phrases = [
      completionText([], ['a'], [], { label: 'confirmed', candidates: { total: 2 } }),
      completionText([], ['confirmed']),
      completionText([], [], ['new']),
      completionText([{ status: 'unavailable' }], []),
    ];
    expect(phrases.map(completionLabel)).toEqual([
      'confirmed',
      'verified',
      'unverified',
      'unverified',
    ]);
  });

  it('explains why the best candidate was not the one that was used', () => {
    const comparison = {
      total: 2,
      ranked: [1, 2],
      decidedBy: ['order'],
      differences: [],
      differencesOmitted: 0,
    };
    const attempts = [candidate(1, 'conflict'), candidate(2, 'landed')];
    expect(describeCandidates(task({ state: 'landed', attempts, comparison })).reasons).toEqual([
      'Attempt 1 ranks above attempt 2: it came first, and the evidence is equal.',
      'Attempt 2 was used instead of attempt 1 (conflict).',
    ]);
  });
});
