// A task stays one task through replies, holds and merges, in the terminal and over HTTP.
import { execFileSync } from 'node:child_process';
import { appendFileSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { FIX, project, REPRODUCTION } from '../features/runs/evidence/project.ts';
import { skeinInProcess } from '../features/runs/process.ts';
import { fleetOf, git, repository } from '../features/runs/repositories.ts';
import { startApi } from './http/fixture.ts';

function terminal(top, agent) {
  git(top, 'config', 'user.name', 'Dev');
  git(top, 'config', 'user.email', 'dev@example.invalid');
  const script = join(dirname(top), 'agent.sh');
  writeFileSync(script, agent);
  const text = async (...args) => {
    const { out, err } = await skeinInProcess(top, args, { SKEIN_OUTPUT: 'text' });
    return out + err;
  };
  const json = async (...args) => (await skeinInProcess(top, args)).document;
  return {
    top,
    text,
    json,
    run: (...args) => text('run', ...args, `--agent=sh ${script}`, '--no-sandbox'),
  };
}

const changedLines = (diff) => diff.match(/^[+-](?![+-]).*/gm);

describe('a task with replies', { timeout: 120_000 }, () => {
  const AGENT = `if grep -q '^<<<<' a.txt; then
  grep -v '^[<=>|]' NEWS.md > kept; mv kept NEWS.md; echo theirs and a > a.txt; exit
fi
case "$SKEIN_TASK" in
*'Add CI'*) echo 'test: {}' > .gitlab-ci.yml; seq -f locked-%g 30 > flake.lock;;
*'Say more'*) echo second >> NEWS.md; echo 'I said more.';;
*notes*) echo first >> NEWS.md; echo a > a.txt; echo 'I wrote the notes.';;
*) echo foreign >> NEWS.md; echo b > b.txt;;
esac`;
  let user, api, summary;
  const get = async (path) => (await api.request('GET', path)).body;

  beforeAll(async () => {
    user = terminal(repository('rounds', { 'NEWS.md': 'news\n', 'a.txt': 'old\n' }), AGENT);
    await user.run(
      '-m',
      'Write notes (id: notes)',
      '-m',
      'Add a notice (id: notice, needs: notes)',
      '--check=true',
    );
    summary = await user.text('reply', 'note', '-m', 'Say more');
    api = await startApi({ cwd: user.top });
  }, 120_000);
  afterAll(() => api?.close());

  it("has one row in the run's summary, with the size of its whole change", async () => {
    expect(summary).toMatch(/ready +2 of 2 tasks\n.*notes .* 2 files +\+3 -1/);
    expect(summary + (await user.text('status'))).not.toContain('notes.2');
    expect(await user.text('runs')).toContain('2 of 2 tasks done');
  });

  it('lists its follow-up as a separate task in JSON output', async () => {
    const { tasks } = await user.json('runs', 'show');
    expect(tasks.at(-1)).toMatchObject({
      id: 'notes.2',
      content: { filesTotal: 1 },
      cumulative: { filesTotal: 2 },
    });
    expect((await user.json('review', 'notes')).changes.map(({ task }) => task)).toEqual([
      'notes',
      'notes.2',
    ]);
    expect((await get('/runs/1/tasks')).total).toBe(3);
  });

  it('shows its first change and its follow-ups in one conversation', async () => {
    const conversation = /I wrote the notes.*Say more.*I said more/s;
    expect(await user.text('review', 'notes')).toMatch(conversation);
    expect(await user.text('explain', 'note')).toMatch(conversation);
    expect(await user.text('logs', 'note')).toMatch(/I wrote the notes.*I said more/s);
    expect(JSON.stringify((await get('/runs/1/tasks/notes?grouped=true')).conversation)).toMatch(
      conversation,
    );
  });

  it('has a combined diff that excludes a task landed in between, and a separate diff of its last follow-up', async () => {
    expect(changedLines(await user.text('review', 'notes'))).toEqual([
      '+first',
      '+second',
      '-old',
      '+a',
    ]);
    expect(changedLines(await user.text('review', 'notes.2'))).toEqual(['+second']);
  });

  it('is not found by a prefix that another task shares', async () => {
    expect(await user.text('land', 'not')).toMatch(/2 task ids begin with not\s+notes\s+notice/);
  });

  it("includes a merge's conflict resolution in its diff, but not the lines merged in from the other branch", async () => {
    appendFileSync(join(user.top, 'NEWS.md'), 'incoming\n');
    writeFileSync(join(user.top, 'a.txt'), 'theirs\n');
    writeFileSync(join(user.top, 'incoming.txt'), 'incoming\n');
    git(user.top, 'add', '-A');
    git(user.top, 'commit', '-q', '-m', 'Work meanwhile');
    await (
      await (await fleetOf(user.top)).merge('1', 'HEAD', { task: 'notes' })
    ).value.resumed.ended;
    const [whole] = (await user.json('review', 'notes')).cumulative;
    expect(changedLines(whole.diff)).toEqual(['+first', '+second', '-theirs', '+theirs and a']);
    expect((await get('/board?grouped=true')).items.map(({ title }) => title).toSorted()).toEqual([
      'Add a notice',
      'Write notes',
    ]);
  });

  it('shows its whole change while it is held, with the lock file folded', async () => {
    expect(await user.text('reply', 'notes', '-m', 'Add CI')).toContain(
      'next: skein review 1 notes\n',
    );
    const review = await user.text('review');
    expect(changedLines(review)).toEqual([
      '+test: {}',
      '+first',
      '+second',
      '-theirs',
      '+theirs and a',
    ]);
    expect(review).toContain('flake.lock  +30 -0  lock file, folded');
    expect((await get('/held-changes')).items).toMatchObject([{ filesTotal: 4 }]);
  });

  it('can be approved and landed by a prefix of its id', async () => {
    expect(await user.text('approve', 'note')).toContain('notes is ready');
    await user.text('land', 'note', 'noti');
    expect(readFileSync(join(user.top, '.gitlab-ci.yml'), 'utf8')).toBe('test: {}\n');
  });
});

it(
  'the summary names a conflict between tasks, and skein review shows the resolved diff after a conflicting skein land',
  { timeout: 120_000 },
  async () => {
    const agent = `if grep -q '^<<<<' value; then grep -v '^[<=>|]\\|old' value | sort -u | xargs > kept; mv kept value; else echo "$SKEIN_TASK" > value; fi`;
    const user = terminal(repository('conflict', { value: 'old\n' }), agent);
    const summary = await user.run(
      '-m',
      'left (id: left)',
      '-m',
      'right (id: right)',
      '--check=true',
    );
    const [, first] =
      /conflict with (\w+) in value; resolved by/.exec(summary) ?? expect.unreachable(summary);
    writeFileSync(join(user.top, 'value'), 'a\n');
    git(user.top, 'commit', '-qam', 'Work meanwhile');
    await user.text('land', '1', first.slice(0, 2));
    expect(changedLines(await user.text('review', first))).toEqual(['-a', `+a ${first}`]);
    expect(await user.text('runs', 'show')).toMatch(/landed +1 of 2 tasks/);
  },
);

describe('a task that adds a dependency', { timeout: 120_000 }, () => {
  const manifest = (version) =>
    `echo '${JSON.stringify({ type: 'module', scripts: { test: 'node --test' }, dependencies: { 'skein-test-greeting': version } })}' > package.json`;

  it('shows its reproduction test while it is held for review, without storing that test in git', async () => {
    const agent = `case "$SKEIN_PROMPT" in 'Write a reproduction'*)\n${REPRODUCTION}exit;; esac\n${FIX}${manifest('1.0.0')}`;
    const user = terminal(project(), agent);
    expect(await user.run('-m', 'A blank field must be 0 (id: blank)', '--reproduce')).toContain(
      'blank.test.js (reproduction)',
    );
    const [{ diff, reasons }] = (await user.json('review')).held;
    expect(reasons[0].detail).toContain('untested');
    const [, blob] = /b\/blank.test.js\nnew file.*\nindex 0+\.\.(\w+)/.exec(diff);
    expect(git(user.top, 'cat-file', '--batch-all-objects', '--batch-check')).not.toContain(blob);
    expect((await user.json('open', 'blank')).notes.join()).toContain(
      'cannot be installed offline',
    );
  });

  it('can be run in the checkout from skein open, where installed packages do not count as edits', async () => {
    const top = repository('new', { 'SPEC.md': 'A program that greets.\n' });
    const source = join(dirname(top), 'package');
    mkdirSync(source);
    writeFileSync(join(source, 'package.json'), '{"name":"skein-test-greeting","version":"1.0.0"}');
    writeFileSync(join(source, 'index.js'), 'console.log("hello");');
    execFileSync('tar', ['-czf', join(top, 'greeting.tgz'), 'package'], { cwd: dirname(top) });
    const user = terminal(
      top,
      `${manifest('file:greeting.tgz')}; echo 'import "skein-test-greeting";' | tee main.js > main.test.js`,
    );
    git(top, 'add', '-A');
    git(top, 'commit', '-q', '-m', 'Add the package');
    expect(await user.text('plan', 'SPEC.md')).toContain('skein plan --from SPEC.md');

    const summary = await user.run(
      '-m',
      'Greet (id: greet)',
      '--allow=dependency',
      '--allow=check-config',
      '--allow=lock-file',
    );
    expect(summary).toContain('passed: npm test');
    expect(summary).not.toContain('no check was found');
    const { path } = await user.json('open', 'gr');
    expect(await user.json('open', 'gr')).toMatchObject({ hasEdits: false, notes: [] });
    expect(execFileSync(process.execPath, ['main.js'], { cwd: path, encoding: 'utf8' })).toBe(
      'hello\n',
    );
  });
});
