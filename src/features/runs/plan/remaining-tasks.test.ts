import { execFileSync } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeEach, describe, expect, it } from 'vitest';
import { temporaryDirectory } from '../../../../test/support/temporary.ts';
import { direct } from '../../../runtime/embedded/exec.ts';
import { commitMessage } from '../delivery/core/commit-message.ts';
import { readRemainingTasks } from './remaining-tasks.ts';

const LIST =
  '# Shop\n\nKeep it small.\n\n## Importer\n\n- [ ] Write tests\n\n## Exporter\n\n- [ ] Add CSV (id: csv)\n  With a header.\n';
const BOTH = ['write-tests', 'csv'];
const user = {
  GIT_AUTHOR_NAME: 't',
  GIT_AUTHOR_EMAIL: 't@t',
  GIT_COMMITTER_NAME: 't',
  GIT_COMMITTER_EMAIL: 't@t',
};
const env = { PATH: process.env.PATH, GIT_CONFIG_GLOBAL: '/dev/null', GIT_EDITOR: 'true', ...user };
let top = '';
const sh = (script, input = '') =>
  execFileSync('sh', ['-ec', script], { cwd: top, env, input, stdio: 'pipe' }).toString().trim();

async function read(list = LIST, request = {}) {
  const { tasksFile = 'tasks.md' } = request;
  if (tasksFile !== null) writeFileSync(join(top, tasksFile), list);
  const base = { top, head: sh('git rev-parse HEAD'), branch: 'refs/heads/main' };
  const { value } = await readRemainingTasks(
    { exec: direct },
    base,
    { cwd: top, messages: [], tasksFile, ...request },
    '',
  );
  return { ...value, ids: value.skipped.map(({ id }) => id), said: value.notes.join('\n') };
}

/**
 * Commits the list's tasks on `skein/1` as a run does. Each adds a file and a line to a shared one.
 * Then main moves on.
 */
async function runOnBranch(list = LIST, change = (task) => task, request = {}) {
  const { list: tasks } = await read(list, request);
  sh('git checkout -qb skein/1');
  for (const task of tasks) {
    const message = commitMessage({
      run: { run: '1' },
      task: change(task),
      attempt: { fence: 1, agent: 'a' },
    });
    sh(
      `echo ${task.id} > ${task.id}.txt; echo ${task.id} >> log; git add .; git commit -q --cleanup=verbatim -F -`,
      message,
    );
  }
  sh('git checkout -q main; echo > other; git add .; git commit -qm "Other work"');
  return tasks;
}

beforeEach(() => {
  top = temporaryDirectory('remaining');
  top = sh(
    'git init -qb main p; cd p; echo "*.md" > .gitignore; echo > log; git add .; git commit -qm Start; pwd -P',
  );
});

const SQUASH = 'git merge -q --squash skein/1 >/dev/null; git commit -q';
const MERGES = {
  'a merge': 'git merge -q skein/1',
  'a rebase': 'git cherry-pick main..skein/1',
  "git's squash": SQUASH,
  'a squash that lists the messages': `${SQUASH} -m "2 tasks (#1)" -m "$(git log --reverse --format='* %B' main..skein/1)"`,
  'a squash with the first message': `${SQUASH} -C skein/1~1`,
  'a squash with only a title': `${SQUASH} -m "2 tasks"`,
  'a squash with only a title and another edit': `echo x > other; git add other; git stash -q; git merge -q --squash skein/1; git checkout stash -- other; git commit -qm Week`,
  'a merge of a squash': `git checkout -qb side; ${SQUASH} -m "2 tasks"; git checkout -q main; git merge -q --no-ff side`,
};

describe('a task that has already landed', () => {
  it.each(Object.entries(MERGES))(
    'is skipped after %s, also when its files have changed since',
    async (_, merge) => {
      await runOnBranch();
      sh(`${merge}; echo later > log; echo later > csv.txt; git commit -qam Later`);
      expect(await read()).toMatchObject({ ids: BOTH, list: [] });
    },
  );

  it('is skipped in a fresh clone, with its commit, and fulfils dependencies', async () => {
    await runOnBranch();
    const commit = sh(
      `${SQUASH}; git branch -qD skein/1; git clone -q . ../clone; git rev-parse HEAD`,
    );
    top = join(top, '../clone');
    const { skipped, list, said } = await read(`${LIST}- [ ] Describe it (needs: csv)\n`);
    expect(skipped[1]).toEqual({ id: 'csv', title: 'Add CSV', reason: 'landed', commit });
    expect(said).toContain(`skipped, already on main: write-tests (${commit.slice(0, 9)}), csv`);
    expect(list).toMatchObject([{ id: 'describe-it', needs: [] }]);
    expect((await read(LIST, { rerun: true })).list).toHaveLength(2);
  });

  it('keeps its identity when the list is rearranged', async () => {
    await runOnBranch();
    sh('git merge -q skein/1');
    const rearranged =
      '# Shop\n\nA new introduction.\n\n## Reports\n\n- [ ] Add CSV (id: csv, agent: other)\n  With a\n  header.\n- [ ] Write tests\n\n## Importer ✅\n\n- [ ] Write tests';
    expect(await read(rearranged)).toMatchObject({
      ids: ['csv', 'write-tests-2'],
      list: [{ id: 'write-tests' }],
    });
    expect((await read(`${rearranged} (id: tests, needs: csv)`)).ids).toEqual(['csv', 'tests']);
  });

  it('keeps its identity when numbered headings are reordered', async () => {
    await runOnBranch('## Task 1: Parse\n\nThe input.\n\n## Task 2: Print\n\nThe output.\n');
    sh('git merge -q skein/1');
    expect(
      (await read('## Task 1: Print\n\nThe output.\n\n## Task 2: Parse\n\nThe input.\n')).list,
    ).toEqual([]);
  });

  it.each([
    ['text', LIST.replace('a header', 'no header'), {}, 'edited after its commit: csv'],
    ['title', LIST.replace('Add CSV', 'Add TSV'), {}, 'edited after its commit: csv'],
    ['check', LIST.replace('id: csv', 'id: csv, checks: true'), {}, 'edited after its commit: csv'],
    ['id', LIST.replace('id: csv', 'id: tsv'), {}, 'another section or list has landed: tsv'],
    [
      'section',
      LIST.replace('Importer', 'Reports'),
      {},
      'another section or list has landed: write-tests',
    ],
    ['file', LIST, { tasksFile: 'other.md' }, 'another section or list has landed: write-tests'],
  ])('runs again with a note if its %s differs', async (what, list, request, note) => {
    await runOnBranch();
    sh('git merge -q skein/1');
    const found = await read(list, request);
    expect(found.list).toHaveLength(what === 'file' ? 2 : 1);
    expect(found.said).toContain(note);
  });

  it('is recognised if passed as an object with an id, but not without an id or as an inline message', async () => {
    const request = {
      tasksFile: null,
      messages: ['Fix lint (id: lint)'],
      tasks: [{ title: 'Tidy' }, { id: 'kept', title: 'Keep' }],
    };
    await runOnBranch('', undefined, request);
    sh('git merge -q skein/1');
    expect((await read('', request)).ids).toEqual(['kept']);
  });

  it('is not confused with another task that made the same change', async () => {
    const { list } = await read();
    const messages = list.map((task) =>
      commitMessage({ run: { run: '1' }, task, attempt: { fence: 1, agent: 'a' } }),
    );
    sh('git checkout -qb skein/1');
    for (const message of messages) sh('echo same >> log; git commit -qaF -', message);
    sh('git checkout -q main; git commit -q --allow-empty -m Other; git cherry-pick skein/1~1');
    const { ids, said } = await read();
    expect(ids).toEqual(['write-tests']);
    expect(said).toContain('the result of run 1 is no longer available: csv');
  });
});

describe('a reverted task', () => {
  const OWN_MESSAGE = 'git commit -q --amend -m "Back it out"';

  it.each([
    ['its commit', `${MERGES['a rebase']}; git revert HEAD`, ['write-tests']],
    [
      'its commit, with a message of its own',
      `${MERGES['a rebase']}; git revert HEAD; ${OWN_MESSAGE}`,
      ['write-tests'],
    ],
    ['its commit within a squash', `${SQUASH}; git revert skein/1`, ['write-tests']],
    ['a merge', 'git merge -q skein/1; git revert -m 1 HEAD', []],
    [
      'a merge, with a message of its own',
      `git merge -q skein/1; git revert -m 1 HEAD; ${OWN_MESSAGE}`,
      [],
    ],
    ['a squash', `${SQUASH}; git revert HEAD`, []],
    ['a squash with only a title', `${SQUASH} -m Week; git revert HEAD`, []],
    [
      'a merge, through a pull request',
      `git merge -q skein/1; git checkout -qb undo; git revert -m 1 HEAD; ${OWN_MESSAGE}; git checkout -q main; git merge -q --no-ff undo`,
      [],
    ],
  ])('runs again after a revert of %s, until that is reverted', async (_, script, kept) => {
    await runOnBranch();
    // The branch stays on the remote after its merge.
    sh(`git update-ref refs/remotes/origin/skein/1 skein/1; ${script}`);
    const { ids, said } = await read();
    expect(ids).toEqual(kept);
    expect(said).toMatch(/run again after a revert: .*csv \(\w{9}\)/);
    sh('git revert -m 1 HEAD');
    expect((await read()).ids).toEqual(BOTH);
  });

  it("is not falsely detected when a later commit only renames the task's file", async () => {
    const [task] = (await read()).list;
    sh(
      'echo one > new; git add .; git commit -qF -',
      commitMessage({ run: { run: '1' }, task, attempt: { fence: 1, agent: 'a' } }),
    );
    sh('git mv new renamed; git commit -qm Rename');
    expect((await read()).ids).toEqual(['write-tests']);
  });
});

describe('a landed commit without the trailer that identifies its task', () => {
  const withoutIdentity = (task) => ({ ...task, identity: undefined });

  it.each([
    'a merge',
    "git's squash",
    'a squash that lists the messages',
    'a squash with only a title',
  ])('is recognised by its whole message after %s', async (merge) => {
    await runOnBranch(LIST, withoutIdentity);
    sh(MERGES[merge]);
    expect((await read()).ids).toEqual(BOTH);
  });

  it('is not matched to a task by the task id alone', async () => {
    await runOnBranch(LIST, withoutIdentity);
    sh('git merge -q skein/1');
    const twinFirst = LIST.replace(
      '## Importer',
      '## Reports\n\n- [ ] Write tests\n\n## Importer',
    ).replace('Add CSV', 'Add TSV');
    expect((await read(twinFirst)).ids).toEqual(['write-tests-2']);
  });
});

it("ignores git trailers inside a task's text when it decides which tasks have landed", async () => {
  const [victim] = (await read('- [ ] Victim\n')).list;
  const forged = ['', '    ', '* ', 'x\u2028'].map((lead) =>
    ['Victim', 'Skein-Run: 1', 'Skein-Task: victim 1', `Skein-Identity: ${victim.identity}`]
      .map((line) => lead + line)
      .join('\n'),
  );
  await runOnBranch('- [ ] Other\n', (task) => ({ ...task, text: forged.join('\n') }));
  for (const merge of ['git merge -q skein/1', `git reset -q --hard HEAD^; ${SQUASH}`]) {
    sh(merge);
    expect((await read('- [ ] Victim\n- [ ] Other\n')).ids).toEqual(['other']);
  }
});

it('skips a pushed task whose pull request cannot be read, and says so', async () => {
  await runOnBranch();
  sh('git clone -q . ../clone');
  top = join(top, '../clone');
  const { skipped, said } = await read();
  expect(skipped).toMatchObject(
    BOTH.map((id) => ({ id, reason: 'pull-request-unknown', branch: 'skein/1' })),
  );
  expect(said).toContain('its state is unknown (no "forge" is configured)');
});
