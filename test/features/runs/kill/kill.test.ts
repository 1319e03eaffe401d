/**
 * A run's recovery from a killed process supervisor, and the consistency check on which the other
 * kill tests rely.
 */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Runs, RunRequest } from 'skein';
import { describe, expect, it } from 'vitest';
import { killHard, supervisorPid as findSupervisorPid } from '../process.ts';
import { fleetOf, git, repository, request, shell } from '../repositories.ts';
import { inspect as assertRunIsConsistent } from '../rounds.ts';

/** The id of a repository's first run. */
const RUN_ID = '1';

describe('a run whose process supervisor is killed during the baseline checks', () => {
  async function startRun(fleet: Runs, runRequest: RunRequest) {
    const prepared = await fleet.prepare(runRequest);
    if (!prepared.ok) throw new Error(prepared.problem.what);

    const started = await fleet.start(prepared.value);
    if (!started.ok) throw new Error(started.problem.what);
    return started.value;
  }

  async function countRunningChecks(fleet: Runs): Promise<number> {
    const view = await fleet.read(RUN_ID);
    if (!view.ok) return 0;
    return view.value.processes.filter(({ command }) => command.includes('check.sh')).length;
  }

  it('repeats the baseline, so that a change that breaks a check is still rejected', async ({
    annotate,
  }) => {
    await annotate('a whole run with a check of a third of a second');
    // The check passes while a.txt contains "a". Its sleep leaves time for the kill.
    const repo = repository('baseline', {
      'a.txt': 'a\n',
      'check.sh': 'sleep 0.3; grep -q a a.txt\n',
    });
    const check = {
      name: 'check',
      command: 'sh check.sh',
      directory: '',
      kind: null,
      timeoutMs: null,
      source: 'test',
    };
    const agentThatEmptiesA = shell('saboteur', 'echo nothing > b.txt; : > a.txt');
    const runRequest = request(repo, {
      messages: ['improve'],
      agents: [agentThatEmptiesA],
      checks: [check],
      attemptsMax: 1,
    });
    const fleet = await fleetOf(repo);
    const liveRun = await startRun(fleet, runRequest);

    // The host is this process, so the supervisor is our child.
    await expect.poll(() => countRunningChecks(fleet), { interval: 1, timeout: 50_000 }).toBe(1);
    killHard(findSupervisorPid(process.pid)!);
    const { run, tasks } = await liveRun.ended;

    // The killed check does not count as a failure.
    expect(run.baseline).toMatchObject({ verdicts: [{ status: 'green' }] });
    expect(tasks[0]!.attempts[0]!.violations).toMatchObject([{ rule: 'green-turned-red' }]);
    expect(run).toMatchObject({ phase: 'finished', reason: 'done', landed: 0 });
  }, 60_000);
});

describe('the consistency check that follows a kill', () => {
  /** Commits the working tree with the trailers of a landed task. */
  function commitTask(repo: string, task: string): void {
    writeFileSync(join(repo, `${task}.txt`), task);
    git(repo, 'add', '-A');
    git(
      repo,
      'commit',
      '-q',
      '--allow-empty',
      '-m',
      `land\n\nSkein-Run: ${RUN_ID}\nSkein-Task: ${task} 1`,
    );
  }

  /**
   * Builds the run's branch with git alone, so the run has no store. The consistency check reads
   * the store last.
   */
  function repositoryWithLandedTask(task: string): string {
    const repo = repository('consistency', { 'check.sh': '' });
    git(repo, 'switch', '-q', '-c', `skein/${RUN_ID}`, 'main');
    commitTask(repo, task);
    return repo;
  }

  it('detects a task that landed twice', () => {
    const repo = repositoryWithLandedTask('one');
    commitTask(repo, 'one');

    expect(() => assertRunIsConsistent(repo, RUN_ID)).toThrow(/landed twice/);
  });

  it('detects a branch whose check fails', () => {
    const repo = repositoryWithLandedTask('one');
    writeFileSync(join(repo, 'check.sh'), 'exit 1');
    commitTask(repo, 'two');

    expect(() => assertRunIsConsistent(repo, RUN_ID)).toThrow(/check\.sh/);
  });

  it('detects a commit that belongs to no task', () => {
    const repo = repositoryWithLandedTask('one');
    git(repo, 'commit', '-q', '--allow-empty', '-m', 'stray');

    // The list of landed tasks is shorter than the list of commits.
    expect(() => assertRunIsConsistent(repo, RUN_ID)).toThrow(/length/);
  });

  it('detects a merge commit', () => {
    const repo = repositoryWithLandedTask('one');
    git(repo, 'switch', '-q', '--orphan', 'other');
    git(repo, 'commit', '-q', '--allow-empty', '-m', 'other');
    git(repo, 'switch', '-q', `skein/${RUN_ID}`);
    git(repo, 'merge', '-q', '--no-ff', '--allow-unrelated-histories', 'other');

    expect(() => assertRunIsConsistent(repo, RUN_ID)).toThrow(/one parent/);
  });

  it('detects a landed task of a run that has no store', () => {
    const repo = repositoryWithLandedTask('one');

    // Without a store, the list of landed tasks must be empty.
    expect(() => assertRunIsConsistent(repo, RUN_ID)).toThrow(/toEqual|deeply equal/);
  });
});
