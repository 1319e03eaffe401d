/** The list of tasks that need a person, and the commands that finish a task by its id. */
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { pullRequestText } from '../../../src/features/runs/delivery/pull-request-text.ts';
import { dailyProject } from './daily-project.ts';
import { skein } from './process.ts';
import { fleetOf, git } from './repositories.ts';

const FIRST = 'Write the first file (id: first)';
const SECOND = 'Write the second file (id: second, needs: first)';

describe("the tasks that need the user's attention", { timeout: 240_000 }, () => {
  it('are listed across runs and can be finished without a run number', async () => {
    const { top, give, json, text, waiting } = dailyProject();
    await give('Run the tests in CI (id: ci)', 'Break the parser (id: break)');
    await give('Add a licence (id: licence)');
    await give('Write a note (id: note)');
    expect(await waiting()).toEqual([
      'question licence',
      'change ci',
      'failed break',
      'ready note',
    ]);
    expect((await json('review')).inbox).toEqual((await json('status')).inbox);
    expect((await text('status')).text).toMatch(
      /Which licence should I use\?.*ci: \.gitlab-ci\.yml.*very broken.*skein land note/,
    );

    await json('reply', 'licence', '-m', 'Use MIT');
    await json('approve', 'ci');
    await json('task', 'dismiss', 'break');
    expect((await waiting()).toSorted()).toEqual(['ready ci', 'ready licence', 'ready note']);
    expect((await text('land')).text).toMatch(
      /landed: note.*still ready, of other runs: licence, ci/,
    );
    for (const task of ['ci', 'licence']) {
      expect((await text('land', task)).text).toContain(`landed: ${task}`);
    }
    expect(await waiting()).toEqual([]);
    expect(readFileSync(join(top, 'LICENSE'), 'utf8')).toBe('MIT\n');
    expect((await text('status')).text).toMatch(/^no task needs you run 3/);
    expect((await text('verify', '1')).code).toBe(0);
  });

  it('leave the list when git brings them to the branch, and return when that is undone', async () => {
    const { top, give, waiting } = dailyProject();
    await give('Write a note (id: note)');
    git(top, 'merge', '-q', '--ff-only', 'skein/1');
    expect(await waiting()).toEqual([]);
    git(top, 'reset', '-q', '--hard', 'HEAD~');
    expect(await waiting()).toEqual(['ready note']);
    writeFileSync(join(top, '.skein/runs/1/cache/outline.json'), '{ torn');
    expect(await waiting()).toEqual(['ready note']);
  });

  it('cost nothing more once they are dismissed, until they get a reply', async () => {
    const { top, json, text, waiting } = dailyProject({ price: 1 });
    const titles = ['Break the parser (id: break)', 'Write a note (id: note)', FIRST];
    const options = [
      '--agent=one',
      '--no-sandbox',
      '--evidence=off',
      '--max-attempts=1',
      '--max-agents=1',
    ];
    const attempts = ({ tasks }) =>
      Object.fromEntries(tasks.map((task) => [task.id, task.attempts.length]));
    const stopped = await json(
      'run',
      ...titles.flatMap((title) => ['-m', title]),
      ...options,
      '--max-cost=1',
    );
    expect(attempts(stopped)).toEqual({ break: 1, note: 0, first: 0 });
    expect((await json('status')).inbox.find(({ task }) => task === 'first').next).toBe(
      'skein resume 1 --max-cost 2 --yes',
    );

    await json('task', 'dismiss', 'break', 'note');
    const resumed = await json('resume', '1', '--max-cost=9', '--yes');
    expect(attempts(resumed)).toEqual({ break: 1, note: 0, first: 1 });
    expect(resumed.exit).toEqual({ code: 0, why: 'all remaining tasks landed; 2 dismissed' });
    expect(await waiting()).toEqual(['ready first']);

    await json('reply', '1', 'note', '-m', 'Use MIT');
    expect(git(top, 'show', 'skein/1:LICENSE')).toBe('MIT');
    expect((await waiting()).toSorted()).toEqual(['ready first', 'ready note']);
    expect((await text('verify', '1')).code).toBe(0);
  });

  it('keep the edits of an attempt that waited for the reproduction when they are dismissed', async () => {
    const { top, json } = dailyProject();
    const agent = join(top, '..', 'slow-author.sh');
    const marker = join(top, '..', 'resumed');
    writeFileSync(
      agent,
      `case "$SKEIN_PROMPT" in 'Write a reproduction'*) [ -e ${marker} ] || sleep 200;; *Continue*) echo 2 > more.txt;; *) echo 1 > paid.txt;; esac`,
    );
    const options = [
      '--agent',
      `sh ${agent}`,
      '--no-sandbox',
      '--evidence=off',
      '--reproduce',
      '--max-agents=2',
    ];
    const { pid, ended } = skein(top, ['run', '-m', 'Write a file (id: file)', ...options]);
    const fixer = async () =>
      (await json('status'))?.summary?.tasks[0].attempts.find(({ role }) => role === undefined);
    await expect
      .poll(async () => (await fixer())?.durationMs, { timeout: 120_000, interval: 200 })
      .toBeTypeOf('number');
    process.kill(pid, 'SIGTERM');
    await ended;

    writeFileSync(marker, '');
    await json('task', 'dismiss', 'file');
    expect(await json('resume', '1')).toMatchObject({ phase: 'finished', exit: { code: 0 } });
    await json('reply', '1', 'file', '-m', 'Continue');
    expect(git(top, 'show', 'skein/1:paid.txt')).toBe('1');
  });

  it('are refused as ambiguous if several have the same id', async () => {
    const { top, give, text } = dailyProject();
    await give('Write a note (id: note)');
    await give('Write another note (id: note)');
    const before = git(top, 'rev-parse', 'HEAD');
    const { code, text: said } = await text('land', 'note');
    expect(code).toBe(2);
    expect(git(top, 'rev-parse', 'HEAD')).toEqual(before);
    expect(said).toMatch(/Write another note.*Write a note/);
    expect((await text('land', '1', 'note')).code).toBe(0);
    expect((await text('land', 'note')).code).toBe(0);
  });
});

describe('a finished task that is ready to land', { timeout: 240_000 }, () => {
  const ran = ({ tasks }) => tasks.map(({ id }) => id);

  it('is skipped when its task list runs again, and later tasks start from its commit', async () => {
    const { top, list, run, text, waiting } = dailyProject();
    const { tasks } = await run(list(FIRST));
    const again = await run(list(FIRST));
    expect(again).toMatchObject({
      tasks: [],
      skipped: [{ id: 'first', reason: 'ready', branch: 'skein/1' }],
      exit: { code: 0 },
    });
    expect(ran(await run(list(FIRST, SECOND)))).toEqual(['second']);
    expect(git(top, 'rev-parse', 'skein/3~')).toBe(tasks[0].commit);
    expect((await text('land', 'second')).text).toContain('landed: first, second');
    expect(await waiting()).toEqual([]);
    // A short run must close the memory that it has opened.
    expect((await text('status')).text).toMatch(/memories default stopped/);
  });

  it('runs again with --rerun, other agents or evidence, after its dismissal, or from -m', async () => {
    const { give, json, list, run } = dailyProject();
    await run(list(FIRST));
    await json('task', 'dismiss', 'first');
    for (const more of [[], ['--rerun'], ['--agent=two'], ['--evidence=off']]) {
      expect(ran(await run(list(FIRST), ...more)), more.join()).toEqual(['first']);
    }
    expect(ran(await run(list(FIRST)))).toEqual([]);
    await give(FIRST);
    expect(ran(await give(FIRST))).toEqual(['first']);
  });

  it('does not land with its run once it is dismissed', async () => {
    const { top, give, json, text } = dailyProject();
    await give(FIRST, 'Add a dependency (id: dependency)');
    await json('task', 'dismiss', 'first');
    expect((await text('status')).text).toMatch(/first [^✓]* dismissed/);
    expect((await text('runs', 'show')).text).toMatch(
      /ready 1 of 2 tasks .* dismissed 1 task first/,
    );
    expect((await text('land')).text).toMatch(
      /install them with: npm install.*left out first: it was dismissed/,
    );
    expect(existsSync(join(top, 'first.txt'))).toBe(false);
    expect(git(top, 'log', '-1', '--format=%s')).toBe('Add a dependency');
  });

  it('is shown with every file of its commit, and can take the change of another candidate', async () => {
    const { top, json, run, text } = dailyProject();
    const { tasks } = await run(
      '-m',
      'A blank field must be 0 (id: blank)',
      '--agent=two',
      '--reproduce',
      '--candidates=2',
      '--evidence=off',
    );
    const files = 'files: README.md, blank.test.js (reproduction), parse.js';
    expect((await text('runs', 'show', '1')).text).toContain(files);
    expect((await text('review', 'blank')).text).toContain('+++ b/blank.test.js');
    const { view } = (await (await fleetOf(top)).read('1')).value;
    expect(pullRequestText(view).body).toMatch(/blank\.test\.js.*reproduction/);

    const { fence, agent } = tasks[0].attempts.find(({ outcome }) => outcome === 'outscored');
    await json('reply', 'blank', `--attempt=${fence}`);
    await json('land', 'blank');
    expect(readFileSync(join(top, 'README.md'), 'utf8')).toBe(
      `# Parse\nA blank field is 0 (${agent}).\n`,
    );
    expect(existsSync(join(top, 'blank.test.js'))).toBe(true);
  });
});
