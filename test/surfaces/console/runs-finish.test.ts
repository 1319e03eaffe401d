// Tasks of several runs are finished from the inbox and from their own pages.
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { dailyProject } from '../../features/runs/daily-project.ts';
import { startApi } from '../http/fixture.ts';
import { noChromium, openConsole } from './harness.ts';

describe.skipIf(noChromium)('with Chromium, a task', { timeout: 240_000 }, () => {
  let project, loser, api, ui;

  beforeAll(async () => {
    project = dailyProject();
    const more = ['--agent=two', '--reproduce', '--candidates=2', '--evidence=quick'];
    const { tasks } = await project.run('-m', 'A blank field must be 0 (id: blank)', ...more);
    loser = tasks[0].attempts.find(({ outcome }) => outcome === 'outscored');
    await project.give(
      'Run the tests in CI (id: ci)',
      'Break the parser (id: break)',
      'Add a licence (id: licence)',
    );
    await project.give('Write a note (id: note, allow: lock-file)');
    api = await startApi({ cwd: project.top });
    ui = await openConsole(api.urlAs('approver,operator'));
  }, 240_000);
  afterAll(() => Promise.resolve(ui?.close()).finally(() => api?.close()), 120_000);

  it('is in the inbox until it has landed, as in the terminal', async () => {
    await ui.checkView('/inbox', { name: 'inbox-tasks', shows: 'A blank field must be 0' });
    for (const title of [
      'Run the tests in CI',
      'Break the parser',
      'Which licence',
      'Write a note',
    ]) {
      await ui.see(title, '.view');
    }
    const { body } = await api.request('GET', '/inbox');
    expect(body.items.map(({ kind }) => kind).toSorted()).toEqual(
      (await project.waiting()).map((line) => line.split(' ')[0]).toSorted(),
    );
    await ui.goto('/runs');
    await ui.see('Write a note', '[aria-label="Needs you"]');
    await ui.checkScreen('runs-needs-you');
  });

  it('has its diff beside the reply box, without scrolling, under one line of evidence', async () => {
    await ui.checkView('/runs/1/tasks/blank', { name: 'runs-workspace', shows: 'I added a guard' });
    await ui.see(/blank\.test\.js\s+reproduction/, '.diff-files');
    const box = (selector) => ui.page.locator(selector).first().boundingBox();
    const [evidence, diff, reply] = [
      await box('.runs-summary'),
      await box('.diff-lines'),
      await box('.review-reply'),
    ];
    expect(evidence.height).toBeLessThan(50);
    expect(diff.x + diff.width).toBeLessThanOrEqual(reply.x);
    expect(Math.max(diff.y + 60, reply.y + reply.height)).toBeLessThanOrEqual(900);
    await ui.page.locator('.runs-summary summary').click();
    await ui.see(
      /shown by a test\s+An empty field is 0.*left to you\s+The README says so/s,
      '[aria-label=Requirements]',
    );
    await ui.checkScreen('runs-requirements');
  });

  it("lands with a losing candidate's change after the user selects that candidate", async () => {
    await ui.page.getByLabel('Shown attempt').selectOption(String(loser.fence));
    await ui.press('Use this change…');
    await ui.checkScreen('runs-pick');
    await ui.press('Use this change');
    await ui.see('in 2 rounds', '.diff-bar');
    await ui.see('ready', '.page-head');
    await ui.until(async () =>
      expect((await api.request('GET', '/runs/1')).body.phase).toBe('finished'),
    );
    await ui.press('Land…');
    await ui.see('blank', '.land-changes');
    expect(await ui.page.locator('.land-changes > li').count()).toBe(1);
    await ui.press('Land');
    await ui.see('landed', '.page-head');
    expect(readFileSync(join(project.top, 'README.md'), 'utf8')).toContain(`(${loser.agent})`);
  });

  it('accepts a review comment on a line of its diff', async () => {
    await ui.goto('/runs/3/tasks/note');
    await ui.page.getByRole('button', { name: 'Comment on added line 1' }).click();
    await ui.page.keyboard.type('Call it field, and lock it');
    await ui.press('Send');
    await ui.see('Fields are trimmed.', '.diff-lines');
  });

  it('keeps a single card after a review comment causes a follow-up, whose diff can be viewed alone', async () => {
    await ui.until(async () =>
      expect((await api.request('GET', '/runs/3')).body.phase).toBe('finished'),
    );
    await ui.checkView('/runs/3/tasks/note', { name: 'runs-rounds', shows: '3 files in 2 rounds' });
    await ui.see(/one.*Write a note.*Call it field/s, '.conversation-log');
    await ui.press('Last round');
    await ui.see(/2 files in [0-9a-f]{12}/, '.diff-bar');
    await ui.checkView('/runs/3', { name: 'runs-rounds-board', shows: '1 ready on skein/3' });
    await ui.see('Write a note', '.board-card');
    expect(await ui.page.locator('.board-card').count()).toBe(1);
  });

  it('has its lock file folded until it is clicked', async () => {
    await ui.goto('/runs/3/tasks/note');
    await ui.see('Fields are trimmed.', '.diff-lines');
    expect(await ui.page.getByText('locked-30').count()).toBe(0);
    await ui.page.locator('summary', { hasText: 'flake.lock' }).click();
    await ui.see('locked-30', '.diff-body');
  });

  it('and its follow-up appear as one combined diff in the HTML report', async () => {
    const { report } = await project.json('runs', 'show', '3');
    const page = await ui.page.context().newPage();
    await page.goto(`${pathToFileURL(report).href}#/runs/3/tasks/note`);
    await page.getByText('Fields are trimmed.').waitFor();
    expect(await page.locator('.diff-bar').innerText()).toContain('3 files in 2 rounds');
    await page.close();
  });

  it('leaves the list when it is dismissed', async () => {
    await ui.checkView('/runs/2/tasks/break', { name: 'runs-failed', shows: 'very broken' });
    await ui.press('Dismiss…');
    await ui.press('Dismiss');
    await ui.see('dismissed', '.page-head');
    expect(await project.waiting()).not.toContain('failed break');
  });
});
