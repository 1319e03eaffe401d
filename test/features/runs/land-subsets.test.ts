/** Landing some of a run's overlapping tasks, in any order. */
import { describe, expect, it } from 'vitest';
import { openRuns } from '../../../src/entry/runs.ts';
import { commit } from './moving-main.ts';
import { entry, overlapping, tested, TIMEOUT, untested } from './overlapping-tasks.ts';
import { git } from './repositories.ts';

const waiting = async (typed) => ((await typed('status')).inbox ?? []).map(({ task }) => task);

describe("skein land for a subset of a run's tasks, without an agent,", TIMEOUT, () => {
  it('lands tested tasks in reverse order, without lines of a dismissed task', async () => {
    const { top, together, typed, show } = overlapping('reversed', {
      '.gitattributes': 'setting merge=union\n',
    });
    await together(
      Object.fromEntries(
        ['ant', 'bee', 'cat'].map((id) => [
          id,
          `${tested(id)}; ${entry(id)}; echo ${id} >> setting`,
        ]),
      ),
    );
    await typed('task', 'dismiss', 'bee');
    expect(await typed('land', 'cat', '--no-resolve')).toMatchObject({ code: 0, tasks: ['cat'] });
    expect(await typed('land', '--no-resolve')).toMatchObject({
      code: 0,
      combined: ['CHANGES.md', 'lib.js', 'test/all.js'],
    });
    expect(show('HEAD:setting')).toBe('none\ncat\nant');
    expect(git(top, 'diff', 'HEAD~2')).not.toContain('bee');
    expect(show('HEAD')).toContain('Skein-Completion: verified by');
    expect(await waiting(typed)).toEqual([]);
  });

  it('keeps a line that both the selected task and an excluded task added', async () => {
    const { together, typed, show } = overlapping('shared-heading');
    await together({
      a: `echo '## Next' >> CHANGES.md; ${entry('a')}`,
      b: `echo '## Next' >> CHANGES.md; ${entry('b')}`,
    });
    await typed('land', 'b', '--no-resolve');
    expect(show('HEAD:CHANGES.md')).toBe('# Changes\n## Next\n- b');
  });

  it('lands a task as it was before its conflict with an excluded task', async () => {
    const { together, typed, show, script } = overlapping('before-conflict');
    script('merge', 'echo a and b > setting');
    await together({ a: 'echo a > setting', b: 'echo b > setting' });
    expect(await typed('land', 'b', '--no-resolve')).toMatchObject({ code: 0 });
    expect(show('HEAD:setting')).toBe('b');
  });

  it('refuses a task whose conflict resolution also edited another file, instead of losing that edit', async () => {
    const { together, typed, script } = overlapping('repaired-too');
    script('merge', 'echo a and b > setting; echo safe > mode');
    await together({ a: 'echo a > setting', b: 'echo b > setting; echo risky > mode' });
    expect(await typed('land', 'b', '--no-resolve')).toMatchObject({ code: 1 });
  });

  it("restores the run's order of a file's lines once all tasks have landed, even in reverse order", async () => {
    const { run, typed, show } = overlapping('run-order');
    await run({ a: `echo '## Next' >> CHANGES.md; ${entry('a')}`, 'b, needs: a': entry('b') });
    await typed('land', '1', 'b');
    await typed('land', '1', 'a');
    expect(show('HEAD:CHANGES.md')).toBe('# Changes\n## Next\n- a\n- b');
  });

  it("reports a conflict instead of letting git's union merge bring in an excluded task's line", async () => {
    const { run, typed } = overlapping('edited-union', {
      '.gitattributes': 'CHANGES.md merge=union\n',
    });
    await run({ a: entry('a'), 'b, needs: a': `printf '# Changes\\n- a.\\n- b.\\n' > CHANGES.md` });
    expect(await typed('land', '1', 'b', '--no-resolve')).toMatchObject({
      code: 1,
      details: ['CHANGES.md'],
    });
  });

  it('skips a configured check that the run replaced because it cannot run here', async () => {
    const { run, typed } = overlapping('replaced-check', {
      'skein.yaml': 'checks: [no-such-program]',
    });
    await run({ a: entry('a') });
    expect(await typed('land')).toMatchObject({ code: 0 });
  });

  it('recognizes a squashed task whose line was edited later', async () => {
    const { top, run, typed } = overlapping('squashed');
    await run({ a: entry('a') });
    git(top, 'merge', '--squash', 'skein/1');
    git(top, 'commit', '-qm', 'Squash');
    commit(top, { 'CHANGES.md': '# Changes\n- reworded\n' });
    expect(await typed('land')).toMatchObject({ code: 0, how: 'already there' });
  });

  it.each([
    ['configured', { 'skein.yaml': 'checks: ["! grep -q DEBUG CHANGES.md"]' }],
    [
      'detected',
      {
        'package.json': '{"scripts":{"test":"sh no-debug.sh"}}',
        'no-debug.sh': '! grep -q DEBUG CHANGES.md',
      },
    ],
  ])('runs a %s check that the branch has gained', async (kind, files) => {
    const { top, run, typed } = overlapping(`${kind}-check`);
    await run({ a: entry('DEBUG'), b: entry('b') });
    commit(top, files);
    expect(await typed('land', 'a', '--no-resolve')).toMatchObject({
      code: 1,
      what: expect.stringContaining('fail the checks'),
    });
    expect(await typed('land', 'b')).toMatchObject({ code: 0 });
  });

  it('names the ready tasks of older runs if the newest has none', async () => {
    const { run, typed } = overlapping('older-run');
    await run({ a: entry('a') });
    await run({ b: 'exit 1' }, '--max-attempts', '1');
    expect(await typed('land')).toMatchObject({
      code: 1,
      details: ['ready in run 1: a'],
      next: 'skein land a',
    });
  });
});

describe("landing on a branch that has a person's newer commit", TIMEOUT, () => {
  it('has the agent repair the task that merges cleanly and fails the checks', async () => {
    const { top, run, typed, script, show, prompt, resolutions } = overlapping('clean-failure', {
      name: 'old\n',
    });
    await run(
      { a: entry('a'), b: 'echo old > caller' },
      '--check',
      'test ! -e caller || cmp name caller',
    );
    commit(top, { name: 'newer\n' });
    expect((await typed('land', '--no-resolve')).next).toContain(
      'let an agent repair that: skein land 1',
    );

    script('merge', 'cp name caller');
    expect(await typed('land')).toMatchObject({ code: 0, tasks: ['a', 'b'] });
    expect(resolutions()).toBe(1);
    expect(prompt()).toMatch(/DO b.*Change name.*cmp name caller/s);
    expect(show('HEAD:caller')).toBe('newer');
  });

  it("holds a resolution that replaces the person's line, whatever its agent answers", async () => {
    const { top, run, typed, script, show } = overlapping('persons-line');
    await run({ a: 'echo a > setting' });
    commit(top, { setting: 'mine\n' });
    script('merge', "echo both > setting; echo '1-2. `both`'");
    expect((await typed('land')).what).toContain('undoes an edit of the other change | + mine');
    expect(show('HEAD:setting')).toBe('mine');
  });
});

describe('landing a task that edits the lines of an excluded task', TIMEOUT, () => {
  const ANSWER = "echo '1. `b`'";

  async function stacked(name) {
    const site = overlapping(name);
    await site.run(
      {
        a: `printf 'a\\nonly a\\n' > setting`,
        'b, needs: a': `printf 'a and b\\nonly a\\n' > setting`,
      },
      '--check',
      'grep -q good val*',
    );
    site.calls();
    return site;
  }

  it("has its agent resolve the conflict for the user's branch, and leaves the run's branch unchanged", async () => {
    const { top, typed, script, show, resolutions } = await stacked('separated');
    const tip = git(top, 'rev-parse', 'skein/1');
    const refused = await typed('land', '1', 'b', '--no-resolve');
    expect(refused.next).toBe('let its agent resolve the conflict: skein land 1 b');

    script('merge', `echo b > setting; ${ANSWER}`);
    expect(await typed('land', '1', 'b')).toMatchObject({ code: 0, tasks: ['b'] });
    expect(show('HEAD:setting')).toBe('b');
    expect(await waiting(typed)).toEqual(['a']);

    script('merge', `printf 'a and b\\nonly a\\n' > setting`);
    expect(await typed('land')).toMatchObject({ code: 0, tasks: ['a'] });
    expect(resolutions()).toBe(3);
    expect(git(top, 'rev-parse', 'skein/1')).toBe(tip);
    expect(await waiting(typed)).toEqual([]);
    expect(await typed('verify', '1')).toMatchObject({ code: 0, findings: [] });
    expect(await typed('replay', '1')).toMatchObject({ code: 0 });
  });

  it('holds a resolution that copies an excluded line, and reuses it once approved although the branch has moved', async () => {
    const { top, typed, script, resolutions } = await stacked('copied');
    script('merge', `printf 'b\\nonly a\\n' > setting; ${ANSWER}`);
    expect((await typed('land', '1', 'b')).what).toContain(
      'adds a line of a task that is left out: only a',
    );
    await typed('approve', '1', 'b.2');
    commit(top, { other: '' });
    expect(await typed('land', '1', 'b')).toMatchObject({ code: 0 });
    expect(resolutions()).toBe(2);
  });

  it('keeps the edits that a reply added to the conflict resolution when the whole run lands later', async () => {
    const { typed, script, reply, show } = await stacked('amended');
    script('merge', `echo b > setting; echo bad > value; ${ANSWER}`);
    await typed('land', '1', 'b');
    script('merge', 'echo b > setting; echo good > value; echo asked > extra');
    await reply('b', 'true');
    script('merge', `printf 'a and b\\nonly a\\n' > setting`);
    expect(await typed('land')).toMatchObject({ code: 0, tasks: ['a', 'b'] });
    expect(show('HEAD:extra')).toBe('asked');
  });

  it('leaves no task waiting for the user if the conflict resolution fails and the whole run lands instead', async () => {
    const { typed, script } = await stacked('abandoned');
    script('merge', `echo b > setting; echo bad > value; ${ANSWER}`);
    expect((await typed('land', '1', 'b')).what).toContain('is not done');
    expect(await typed('land')).toMatchObject({ code: 0, tasks: ['a', 'b'] });
    expect(await waiting(typed)).toEqual([]);
    expect(await typed('reply', '1', 'b', '-m', 'More')).toMatchObject({
      code: 1,
      what: expect.stringContaining('has landed'),
    });
  });
});

it(
  'skein land --plan lets an agent resolve a conflict only if the previewed plan included that resolution',
  TIMEOUT,
  async () => {
    const { top, run, typed, show } = overlapping('planned');
    await run({ a: untested('a') });
    commit(top, { 'lib.js': 'exports.names = [];\nexports.mine = 1;\n' });
    const { plan, conflicts } = (
      await (await openRuns(top)).value.land('1', [], { dryRun: true, plansResolution: true })
    ).value;
    expect(conflicts).toEqual([expect.stringContaining('in lib.js')]);
    expect(await typed('land', '--plan', '0')).toMatchObject({ code: 1 });
    expect(await typed('land', '--plan', plan)).toMatchObject({ code: 0 });
    expect(show('HEAD:lib.js')).toMatch(/mine.*\n.*'a'/);
  },
);

it.each([
  ['keeps both sides of verified code', 'b', []],
  ['goes to the agent if a test is shadowed', 'a', ['merge']],
])("a merge of another run's work %s", TIMEOUT, async (_, name, wanted) => {
  const { top, together, calls } = overlapping(`merged-${name}`);
  await together({ a: tested('a') });
  await together({ b: tested('b', name) });
  calls();
  const runs = (await openRuns(top)).value;
  const { tasks } = await (await runs.merge('1', 'skein/2')).value.resumed.ended;
  expect(calls()).toEqual(wanted);
  expect(tasks[1].attempts[0].outcome).toBe(wanted.length === 0 ? 'landed' : 'conflict');
});
