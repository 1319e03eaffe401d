/**
 * `skein pr` with real git and a stand-in for `gh`. test/real/pull-requests.test.ts uses a real
 * forge.
 */
import { afterEach, expect, it, vi } from 'vitest';
import { hostedProject } from './hosted.ts';
import { sentBy } from './moving-main.ts';
import { git } from './repositories.ts';
import { startApi } from '../../surfaces/http/fixture.ts';

const TIMEOUT = { timeout: 180_000 };

afterEach(() => void vi.unstubAllEnvs());

/** By task: the pull request that the console's board links to. */
async function linkedOnBoard(cwd) {
  const api = await startApi({ cwd });
  const { body } = await api.get('/board');
  await api.close();
  return Object.fromEntries(body.items.map(({ task, pullRequest }) => [task, pullRequest]));
}

it(
  "publishing a run again keeps users' commits and edits, and resolves a conflict with main",
  TIMEOUT,
  async () => {
    const { top, origin, run, typed, reply, pulls, edit, push, calls } = hostedProject('pr-run', {
      notes: 'one\n',
    });
    await run({ m: 'echo task >> notes' });
    expect(await typed('pr')).toMatchObject({
      code: 0,
      url: 'https://example.invalid/pull/1',
      title: 'Task m',
    });
    edit(0, { title: 'WIP: Task m', body: `Mine\n\n${pulls()[0].body}` });
    const [theirs, main] = [
      push('skein/1', { theirs: '' }),
      push('main', { notes: 'one\nmain\n' }),
    ];
    await reply('m', 'echo > more; echo Added more.');
    expect(await linkedOnBoard(top)).toEqual({ m: pulls()[0].url, 'm.2': null });
    calls();
    expect(await typed('pr', '--print')).toMatchObject({ published: false });
    expect(await typed('pr', '--no-resolve')).toMatchObject({
      code: 4,
      what: expect.stringContaining('git push'),
    });
    expect(calls()).toEqual([]);
    expect(await typed('pr')).toMatchObject({
      code: 0,
      updated: true,
      body: expect.stringContaining('Added more.'),
    });
    expect(pulls()).toMatchObject([
      { title: 'WIP: Task m', body: expect.stringMatching(/^Mine[^]*Added more/) },
    ]);
    expect(git(origin, 'rev-list', theirs, main, '^skein/1')).toBe('');
    expect(git(origin, 'show', 'skein/1:notes')).toBe('one\ntask\nmain');
    expect(calls()).toEqual(['merge']);

    const pull = { sent: 'pull-request', branch: 'skein/1', url: 'https://example.invalid/pull/1' };
    const pushed = { sent: 'push', remote: 'origin', commit: git(origin, 'rev-parse', 'skein/1') };
    await typed('halt');
    expect(await typed('pr')).toMatchObject({ code: 3 });
    expect(await sentBy(top)).toMatchObject([
      { sent: 'push' },
      { ...pull, isNew: true },
      pushed,
      { ...pull, isNew: false },
    ]);
    expect(await typed('verify', '1')).toMatchObject({ code: 0, findings: [] });
    expect(await typed('replay', '1')).toMatchObject({ code: 0 });
  },
);

it(
  "a task's pull request is stacked on those of the tasks it builds on, and one failure does not stop the others",
  TIMEOUT,
  async () => {
    const { top, origin, other, run, typed, reply, pulls, push, calls } = hostedProject(
      'pr-tasks',
      { notes: 'one\n' },
    );
    const tasks = {
      a: 'echo a > a',
      b: 'echo b > b',
      'both, needs: a, b': 'echo > both',
      taken: 'echo > taken',
    };
    expect(await run(tasks)).toMatchObject({ code: 0 });
    git(other, 'push', '-q', 'origin', 'main:refs/heads/skein/1-taken');
    expect(await typed('pr', '1', 'bth')).toMatchObject({
      code: 2,
      what: expect.stringContaining('did you mean both'),
    });
    const all = await typed('pr', '--each');
    expect(all.code).toBe(1);
    expect(all.pullRequests.find(({ task }) => task === 'taken').why).toBe(
      'origin has a branch skein/1-taken that is not from this run',
    );
    expect(
      pulls()
        .map(({ head, baseRefName }) => `${head} ${baseRefName}`)
        .toSorted(),
    ).toEqual(['skein/1-a main', 'skein/1-b main', 'skein/1-both skein/1-b']);
    expect((await sentBy(top)).flatMap(({ url }) => url ?? [])).toEqual(
      pulls().map(({ url }) => url),
    );
    expect(await linkedOnBoard(top)).toMatchObject({
      b: pulls().find(({ head }) => head === 'skein/1-b').url,
      taken: null,
    });
    const filesOf = (task) =>
      git(origin, 'diff', '--name-only', `main...skein/1-${task}`).split('\n');
    expect(['a', 'b', 'both'].map(filesOf)).toEqual([['a'], ['b'], ['a', 'b', 'both']]);

    const theirs = push('skein/1-b', { b: 'b\ntheirs\n' });
    await reply('b', 'echo again >> b; echo b >> a');
    calls();
    const again = await typed('pr', '1', 'b');
    expect(again).toMatchObject({ code: 0, task: 'b', updated: true, base: 'skein/1-a' });
    expect(git(origin, 'rev-list', theirs, '^skein/1-b')).toBe('');
    expect(calls()).toEqual(['merge']);
    expect(['a', 'b'].map((file) => git(origin, 'show', `skein/1-b:${file}`))).toEqual([
      'a\nb',
      'b\nagain\ntheirs',
    ]);
  },
);

it(
  "a task's pull request excludes an adjacent task's lines, and follows the base once that task is merged",
  TIMEOUT,
  async () => {
    const { origin, run, typed, pulls, calls } = hostedProject('pr-neighbours', {
      'CHANGES.md': '# Changes\n',
      index: 'one\n',
    });
    const change = (id) => `echo '- ${id}' >> CHANGES.md; echo ${id} >> index`;
    await run({ a: change('a'), b: change('b') });
    calls();
    expect(await typed('pr', '1', 'b')).toMatchObject({ code: 0, base: 'main' });
    expect(pulls()).toHaveLength(1);
    expect(git(origin, 'show', 'skein/1-b:CHANGES.md')).toBe('# Changes\n- b');
    expect(calls()).toEqual([]);

    await typed('pr', '1', 'a');
    git(origin, 'update-ref', 'refs/heads/main', 'skein/1-a');
    expect(await typed('pr', '1', 'b')).toMatchObject({ code: 0, updated: true });
    expect(git(origin, 'diff', '--numstat', 'main', 'skein/1-b')).toBe(
      '1\t0\tCHANGES.md\n1\t0\tindex',
    );
    expect(git(origin, 'rev-list', 'main', '^skein/1-b')).toBe('');
  },
);

it(
  'skein pr --each refuses a task whose new check fails only on top of the remote branch',
  TIMEOUT,
  async () => {
    const { origin, outside, script, typed, push } = hostedProject('pr-first-check', {});
    const testFile = (body) => `require("node:test")("works", () => { ${body} });\n`;
    script(
      'first',
      `echo '{"scripts":{"test":"node --test"}}' > package.json; printf %s '${testFile('')}' > a.test.js`,
    );
    const ran = await typed(
      'run',
      '-m',
      'Add the first test (id: a)',
      '--agent',
      `sh ${outside}/first.sh`,
      '--no-sandbox',
    );
    expect(ran.tasks).toMatchObject([
      { state: 'landed', verdicts: [{ check: 'npm test', status: 'green' }] },
    ]);

    push('main', { 'b.test.js': testFile('throw new Error();') });
    expect(JSON.stringify(await typed('pr', '--each'))).toContain(
      'task a fails the checks on a branch of its own',
    );
    expect(git(origin, 'branch', '--list', 'skein/*')).toBe('');

    push('main', { 'b.test.js': null });
    expect(await typed('pr', '--each')).toMatchObject({ code: 0 });
  },
);

it(
  'skein pr --each and skein land accept a new check that also failed in the run',
  TIMEOUT,
  async () => {
    const { origin, outside, script, typed, push } = hostedProject('pr-failing-check', {});
    const failing = 'require("node:test")("works", () => { throw new Error(); });';
    script(
      'first',
      `echo '{"scripts":{"test":"node --test"}}' > package.json; echo '${failing}' > a.test.js`,
    );
    const ran = await typed(
      'run',
      '-m',
      'Add the first test (id: a)',
      '--agent',
      `sh ${outside}/first.sh`,
      '--no-sandbox',
    );
    // The stored reason is that of earlier releases, without the field.
    expect(ran.tasks[0].needsReview).toContainEqual({
      kind: 'check-config',
      detail: 'npm test is a new check, and it fails',
    });
    expect((await typed('approve', '1', 'a')).tasks).toMatchObject([
      { state: 'landed', verdicts: [{ status: 'red' }] },
    ]);

    push('main', { 'other.txt': 'moved\n' });
    expect(await typed('pr', '--each')).toMatchObject({ code: 0 });
    expect(git(origin, 'show', 'skein/1-a:a.test.js')).toBe(failing);
    expect(await typed('land')).toMatchObject({
      code: 0,
      verdicts: [{ check: 'npm test', status: 'red' }],
    });
  },
);
