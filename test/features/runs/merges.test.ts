/** Merging a moved main into a run, with real git and real checks. */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { openRuns } from '../../../src/entry/runs.ts';
import { commit, project } from './moving-main.ts';
import { skein } from './process.ts';
import { git, request } from './repositories.ts';

const TIMEOUT = { timeout: 180_000 };

/** The run's last task once the merge has ended. */
async function merge(top, revision, options = {}) {
  const runs = (await openRuns(top)).value;
  const merged = await runs.merge('1', revision, options);
  if (!merged.ok) return merged.problem;
  await merged.value.resumed?.ended;
  return (await runs.read('1')).value.view.tasks.at(-1);
}

it('a run starts from any commit, with tasks in plain text', TIMEOUT, async () => {
  const { top } = project('base', {});
  const first = git(top, 'rev-parse', 'HEAD');
  commit(top, { value: 'later\n' });
  writeFileSync(join(top, 'uncommitted'), '');
  const runs = (await openRuns(top)).value;
  const tasks = [{ id: 'a', title: 'Fix it (check: rm -rf x)', text: 'allow: ci' }];
  const asked = {
    ...request(top, {}),
    tasksFile: null,
    tasks,
    base: { commit: 'HEAD~', branch: 'release' },
  };
  const { spec, notes } = (await runs.prepare(asked)).value;
  expect(spec).toMatchObject({
    base: first,
    baseBranch: 'release',
    tasks: [{ ...tasks[0], checks: [] }],
  });
  expect(spec.tasks[0].allow).toBeUndefined();
  expect(notes.join()).toEqual(expect.not.stringContaining('uncommitted'));
  expect(
    (await runs.prepare({ ...asked, base: { commit: '--all', branch: 'x' } })).problem.what,
  ).toMatch(/has no commit --all/);
  expect((await runs.prepare({ ...asked, tasks: [...tasks, ...tasks] })).problem.what).toBe(
    'two tasks have the id a',
  );
  await expect(runs.prepare({ ...asked, tasks: [{}] })).rejects.toThrow(/title/);
});

it(
  "merging a commit into a run's branch checks only the task's changes, and starts its agent only when needed",
  TIMEOUT,
  async () => {
    const tap =
      'for t in tests/*; do if sh $t; then echo "ok 1 - $t"; else echo "not ok 1 - $t"; e=1; fi; done';
    const check = `echo 'TAP version 13'; ${tap}; echo 1..1; exit \${e:-0}`;
    const { top, outside, run, typed, script, calls, reply } = project('merge', {
      notes: 'one\n',
      check,
      'tests/old': 'true',
    });
    await run(
      { 'm, claims: notes': 'echo task >> notes' },
      '--check',
      'sh check',
      '--max-attempts',
      '1',
    );
    const tip = git(top, 'rev-parse', 'skein/1');
    const first = commit(top, {
      '.github/workflows/ci.yml': 'name: ci\n',
      'tests/old': null,
      'tests/red': 'false',
    });
    await typed('halt');
    expect(await merge(top, first)).toMatchObject({ kind: 'policy' });
    await typed('resume', 'halt/1', '--yes');
    expect(await merge(top, 'main')).toMatchObject({
      state: 'landed',
      attempts: [{ automatic: true, cost: 0 }],
    });
    expect(git(top, 'log', '-1', '--format=%P', 'skein/1')).toBe(`${tip} ${first}`);
    expect(calls()).toEqual(['m']);

    const second = commit(top, { notes: 'one\nmain\n' });
    expect(await merge(top, second, { id: 'x' })).toMatchObject({
      spec: { id: 'm.3' },
      state: 'landed',
      accepted: [],
    });
    expect(readFileSync(join(outside, 'prompt'), 'utf8')).toContain(
      'Resolve the conflicts in these files:\n- "notes"',
    );
    expect(git(top, 'show', 'skein/1:notes')).toBe('one\ntask\nmain');
    expect(calls()).toEqual(['merge']);

    commit(top, { 'tests/new': '! grep -q task notes' });
    expect(await merge(top, 'main', { id: 'x' })).toMatchObject({ spec: { id: 'm.3' } });
    script('merge', `printf 'one\\nTASK\\nmain\\n' > notes; echo '1. \`TASK\`'`);
    expect(await merge(top, 'main')).toMatchObject({
      state: 'landed',
      attempts: [{ outcome: 'refused' }, { outcome: 'sent-back' }, { outcome: 'landed' }],
    });
    expect((await reply('m', 'echo more >> notes')).tasks.at(-1)).toMatchObject({
      id: 'm.5',
      title: 'Task m',
      state: 'landed',
    });
    expect(await merge(top, 'nothing')).toMatchObject({ kind: 'missing' });

    expect(await typed('verify', '1')).toMatchObject({ code: 0, findings: [] });
    expect(await typed('replay', '1')).toMatchObject({ code: 0 });
    expect(await typed('backup', join(outside, 'backup'))).toMatchObject({ code: 0, left: [] });
    expect(JSON.stringify(await typed('explain', 'm.3'))).toContain('files in conflict: 1');
  },
);

it(
  'a merge resolution is rejected for conflict markers, held if it drops a side, and replaced by a later merge if it fails',
  TIMEOUT,
  async () => {
    const lines = 'a\nb\nc\nd\ne\nf\n';
    const files = {
      'notes.test.ini': 'one\n',
      gone: 'doomed\n',
      'logo.png': '\x89PNG\r\n\x1a\n\0a',
      old: lines,
    };
    const { top, run, typed, script } = project('resolutions', files);
    await run(
      { m: `for f in notes.test.ini gone logo.png old; do echo task >> $f; done` },
      '--max-attempts',
      '2',
    );
    commit(top, {
      'notes.test.ini': 'one\nmain\n',
      gone: null,
      'logo.png': '\0b',
      old: null,
      renamed: `${lines}main\n`,
    });
    const bothIn = (file) => `grep -v '^[<=>|]\\{7\\}' ${file} > t; mv t ${file}`;
    script('merge', `case $SKEIN_PROMPT in *'as git left it'*) ${bothIn('renamed')};; esac`);
    const failed = await merge(top, 'main');
    expect(failed).toMatchObject({ state: 'open', detail: 'conflict-markers: notes.test.ini' });
    expect(failed.attempts.map(({ violations }) => violations[0]?.rule)).toEqual([
      undefined,
      'empty-change',
      'conflict-markers',
    ]);

    const newer = commit(top, { other: 'x\n' });
    script('merge', `${bothIn('renamed')}; printf 'one\\nmain\\n' > notes.test.ini`);
    const held = await merge(top, newer);
    expect(held).toMatchObject({ spec: { id: 'm.2' }, state: 'held', merge: { commit: newer } });
    expect(
      held.needsReview.map(({ detail }) =>
        detail.replace(/: the resolution undoes an edit of (.*?) \|.*/, ' $1'),
      ),
    ).toEqual([
      'gone the other change',
      'logo.png the other change',
      'notes.test.ini this task',
      // Only one of the two equal lines is left, and either may be the one that has moved.
      'old this task',
    ]);
    const newest = commit(top, { other: 'y\n' });
    expect(await merge(top, newest)).toMatchObject({ state: 'held', merges: [{ commit: newest }] });
    await typed('approve', '1', 'm.2');
    expect(await typed('resume')).toMatchObject({ code: 0, landed: 3 });
    expect(git(top, 'rev-parse', 'skein/1^2')).toEqual(newest);
    expect(git(top, 'show', 'skein/1:renamed')).toBe(`${lines}task\nmain`);
  },
);

it(
  'skein land resolves conflicts by default, also for one task and after main moves again',
  TIMEOUT,
  async () => {
    const lines = 'one\n1\n2\n3\n4\n5\n';
    const { top, run, typed, script, calls } = project('land-merge', { notes: lines });
    await run({ a: `sed 's/one/task/' notes > t; mv t notes`, b: 'echo b >> notes' });
    commit(top, { notes: lines.replace('one', 'main') });
    calls();
    for (const flag of ['--no-resolve', '--dry-run', '--plan=0']) {
      expect(await typed('land', flag)).toMatchObject({
        code: 1,
        what: expect.stringMatching(/^a conflicts with \S+ in notes$/),
      });
    }
    expect(calls()).toEqual([]);

    script('merge', `printf 'main task\\n1\\n2\\n3\\n4\\n5\\n' > notes; echo > adapted`);
    expect(await typed('land', '1', 'a')).toMatchObject({ code: 0, tasks: ['a'] });
    expect(git(top, 'show', 'HEAD:notes')).toBe('main task\n1\n2\n3\n4\n5');
    expect(git(top, 'ls-files', 'adapted')).toBe('adapted');
    commit(top, { other: '' });
    expect(await typed('land')).toMatchObject({ code: 0, tasks: ['b'] });
    expect(git(top, 'show', 'HEAD:notes')).toBe('main task\n1\n2\n3\n4\n5\nb');
    expect(git(top, 'log', '--merges')).toBe('');
    expect(calls()).toEqual(['merge']);
    expect(await typed('land')).toMatchObject({ how: 'already there' });
    expect(await typed('runs', 'drop', '1')).toMatchObject({ code: 0 });
  },
);

it(
  "an agent's resolution of a merge conflict survives a crash and stays within the budget",
  TIMEOUT,
  async () => {
    const { top, outside, run, typed, script, calls } = project('merge-crash', { notes: 'one\n' });
    commit(top, {
      'skein.yaml': JSON.stringify({
        agents: { paid: { command: `sh ${outside}/agent.sh`, price: 1 } },
      }),
    });
    await run({ a: 'echo task >> notes' }, '--agent', 'paid', '--max-cost', '1');
    commit(top, { notes: 'one\nmain\n' });
    calls();
    expect(await typed('land')).toMatchObject({
      code: 3,
      what: expect.stringContaining('would exceed the budget'),
    });
    expect(calls()).toEqual([]);

    script(
      'merge',
      `while [ ! -e ${outside}/gate ]; do sleep 0.1; done; printf 'one\\ntask\\nmain\\n' > notes`,
    );
    const first = skein(top, ['resume', '--max-cost', '5', '--yes']);
    await first.event(({ state }) => state === 'working');
    first.kill('SIGKILL');
    await first.ended;
    writeFileSync(join(outside, 'gate'), '');
    expect(await typed('resume')).toMatchObject({ code: 0, landed: 2 });
    expect(await typed('land')).toMatchObject({ code: 0, tasks: ['a'] });
    expect(git(top, 'show', 'HEAD:notes')).toBe('one\ntask\nmain');
    expect((await typed('verify', '1')).findings).toEqual([]);
  },
);
