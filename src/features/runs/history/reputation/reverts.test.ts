import { execFileSync } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeEach, describe, expect, it } from 'vitest';
import { temporaryDirectory } from '../../../../../test/support/temporary.ts';
import { direct } from '../../../../runtime/embedded/exec.ts';
import { findReverts, type ReadyChange } from './reverts.ts';

let top = '';
let changes: ReadyChange[] = [];
const identity = {
  GIT_AUTHOR_NAME: 't',
  GIT_AUTHOR_EMAIL: 't@t',
  GIT_COMMITTER_NAME: 't',
  GIT_COMMITTER_EMAIL: 't@t',
};
const env = {
  PATH: process.env.PATH,
  GIT_CONFIG_GLOBAL: '/dev/null',
  GIT_EDITOR: 'true',
  ...identity,
};
const sh = (script: string): string =>
  execFileSync('sh', ['-ec', script], { cwd: top, env, stdio: 'pipe' }).toString().trim();
const reverted = async (): Promise<string[]> =>
  [...(await findReverts({ exec: direct }, top, changes, ['main'])).keys()].toSorted();

function commit(file: string, message: string): string {
  writeFileSync(join(top, file), file);
  return sh(`git add . && git commit -qm '${message}' && git rev-parse HEAD`);
}

// The run's branch has the changes a and b, and main has moved on.
beforeEach(() => {
  top = temporaryDirectory('reverts');
  sh('git init -qb main && git commit -qm Start --allow-empty && git checkout -qb skein/1');
  changes = ['a', 'b'].map((id) => {
    const since = Date.now();
    const readyCommit = commit(id, `Add ${id}\n\nSkein-Run: 1\nSkein-Task: ${id} 1`);
    return {
      id,
      commit: readyCommit,
      key: `1 ${id} 1`,
      subject: `Add ${id}`,
      since,
      at: Date.now(),
      shares: [],
      builtOn: [],
    };
  });
  sh('git checkout -q main');
  commit('other', 'Other work');
});

describe('findReverts', () => {
  const PICK = 'git cherry-pick main..skein/1';

  it.each([
    ['a commit of a merge', 'git merge skein/1; git revert skein/1', ['b']],
    ['a whole merge', 'git merge skein/1; git revert -m 1 HEAD', ['a', 'b']],
    ['a squash', 'git merge --squash skein/1; git commit; git revert HEAD', ['a', 'b']],
    ['a cherry-pick', `${PICK}; git revert HEAD~1`, ['a']],
    [
      'a reworded commit',
      `${PICK}; git commit --amend -m "$(git log -1 --format=%B | sed 1s/.*/New/)"; git revert HEAD`,
      ['b'],
    ],
    [
      'an abbreviated id',
      `${PICK}; git revert -n HEAD; git commit -m Undo -m "This reverts commit $(git log -1 --format=%h) (Add b)."`,
      ['b'],
    ],
    [
      'a commit that was rebased with its revert',
      `git checkout -b x main~1; ${PICK} -x; git revert HEAD; git rebase main`,
      ['b'],
    ],
    [
      'a pull request',
      `${PICK}; git revert -n HEAD; git commit -m 'Revert "Add b (#7)" (#8)' -m 'Reverts acme/app#7'`,
      ['b'],
    ],
    [
      'a commit on the base branch while another is checked out',
      `${PICK}; git revert HEAD; git checkout -b x HEAD~1`,
      ['b'],
    ],
    [
      'a fetched commit',
      `${PICK}; git revert HEAD; git update-ref refs/remotes/origin/main HEAD; git reset --hard HEAD~1`,
      ['b'],
    ],
  ])('finds the revert of %s', async (_, script, expected) => {
    sh(script);
    expect(await reverted()).toEqual(expected);
  });

  it.each([
    ['a commit', `${PICK}; git revert HEAD`, ['b']],
    ['a merge', 'git merge skein/1; git revert -m 1 HEAD', ['a', 'b']],
  ])('follows reverts of the revert of %s', async (_, script, expected) => {
    sh(`${script}; git update-ref refs/remotes/origin/main HEAD; git revert HEAD`);
    expect(await reverted()).toEqual([]);
    sh('git revert HEAD');
    expect(await reverted()).toEqual(expected);
  });

  it.each([
    ['a change that was picked again', `${PICK}; git revert HEAD; git cherry-pick skein/1`],
    [
      'a revert on an unmerged branch',
      `${PICK}; git checkout -b x; git revert HEAD; git checkout main`,
    ],
    [
      'the revert of another commit with the same subject',
      `${PICK}; touch c; git add c; git commit -m 'Add b'; git revert HEAD`,
    ],
    [
      'the same trailers from another clone',
      `touch c; git add c; git commit --date=2099-01-01T00:00 -m 'Add c' -m 'Skein-Run: 1\nSkein-Task: a 1'; git revert HEAD`,
    ],
    ['a branch without commits', 'git checkout --orphan empty; git branch -D main'],
  ])('blames nobody for %s', async (_, script) => {
    sh(script);
    expect(await reverted()).toEqual([]);
  });
});
