// Reviews and lands a live run in the console. The tests build on each other.
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { git } from '../../features/runs/repositories.ts';
import { MARKUP, SECRET, startRun, WAIT } from '../http/runs-fixture.ts';
import { type ConsolePage, noChromium, openConsole } from './harness.ts';

describe.skipIf(noChromium)('with Chromium, the views of runs', { timeout: 240_000 }, () => {
  let run: Awaited<ReturnType<typeof startRun>>;
  let ui: ConsolePage;
  const open = (name: string) =>
    ui.page.locator('.view').getByRole('link', { name }).first().click();
  async function confirm(name: string) {
    await ui.press(name);
    await ui.page.locator('dialog[open]').waitFor({ state: 'detached', timeout: 120_000 });
  }
  const showsAsText = async (selector: string) => {
    await ui.see(MARKUP, selector);
    expect(await ui.page.locator('.view img').count()).toBe(0);
  };

  beforeAll(async () => {
    run = await startRun(['Break it (id: broken)', 'Later (id: later, needs: slow)']);
    ui = await openConsole(run.api.urlAs('operator,approver'));
  }, 240_000);
  afterAll(async () => {
    try {
      await ui?.close();
    } finally {
      await run?.close();
    }
  }, 120_000);

  it('lists the run, and draws its tasks and its cost', async () => {
    await run.reaches('slow', 'working');
    await run.reaches('ci', 'held');
    await run.reaches('broken', 'open');
    await ui.checkView('/runs?tab=list', { name: 'runs-list', shows: '1 change to review' });
    await ui.checkView('/runs/1?tab=graph', {
      name: 'runs-graph',
      shows: /\$0\.75 \(estimated\)\s+of \$5\.00/,
    });
    await showsAsText('.graph');
    await ui.goto('/runs/1?q=nothing');
    await ui.see('No tasks to show');
    await open('Not done');
    await ui.see(/^Break it$/, '.board h3');
    await ui.goto('/runs/1');
    await ui.see(/Later\s+waiting\s+waits for slow.*Slow work.*Tune CI.*Break it/s, '.board');
    await ui.checkScreen('runs-run');
  });

  it('follows a transcript', async () => {
    await open('Slow work');
    await ui.see('waiting', '.runs-log');
    await ui.press('Read from the start');
    await ui.see('line 1 of', '.runs-log');
    await ui.goto('/runs/1/tasks/ci?tab=transcript');
    await showsAsText('.runs-log');
    expect(await ui.page.content()).not.toContain(SECRET);
    await ui.checkScreen('runs-transcript');
  });

  it('shows a held change with its reasons and its diff, and rejects it', async () => {
    await ui.checkView('/runs/1/tasks/ci', { name: 'runs-diff', shows: 'renamed from old.txt' });
    await ui.see('ci: .github/workflows/ci.yml', '.view .notice');
    await ui.see('Not shown: this is a binary file');
    await showsAsText('.diff-lines');
    await showsAsText('h1');
    await ui.until(async () => {
      await ui.page.evaluate(() => document.querySelector('.diff-space')?.scrollIntoView());
      expect(await ui.page.locator('[aria-label="Comment on added line 1200"]').count()).toBe(1);
    });
    await ui.press('Reject…');
    await ui.page.locator('dialog textarea').fill('Once more');
    await confirm('Reject');
    await run.reaches('ci', 'held', 2);
    await ui.see('# again', '.diff-lines');
  });

  it('approves the next attempt, and adds a task', async () => {
    await ui.goto('/runs/1');
    await open('Review the held change');
    await ui.see('needs review', '.table');
    await ui.page.locator('.view').getByRole('link', { name: 'ci', exact: true }).click();
    await ui.see('# again', '.diff-lines');
    await ui.press('Approve…');
    await confirm('Approve');
    await ui.see('Approved: ci is ready on skein/1', '.toasts');
    await ui.see(/unproven\s+[a-z ]+; approved by ada/);

    await ui.goto('/runs/1?tab=list');
    await ui.press('Add task…');
    await ui.page.getByLabel('Title').fill('Write notes');
    await ui.page.getByLabel('Ids of tasks').fill('ci');
    await ui.checkScreen('runs-add');
    await confirm('Add task');
    await run.reaches('write-notes', 'landed');
    await ui.see(/write-notes\s+ready on skein\/1\s+unproven/, '.table');
  });

  it('lands the live run after showing its plan', async () => {
    await ui.goto('/runs/1?tab=list');
    await ui.press('Land…');
    await ui.see(/2 of 2 changes are unproven.*Tune CI.*Write notes/s, 'dialog');
    await ui.checkScreen('runs-land');
    await confirm('Land');
    await ui.see('Landed: main is at', '.toasts');
    await ui.see('2 landed on main', '.page-head');
    expect(git(run.top, 'rev-parse', 'main')).toBe(git(run.top, 'rev-parse', 'skein/1'));
    expect(await run.ledger()).toContainEqual(
      expect.objectContaining({ delivered: 'main', by: 'ada' }),
    );
  });

  it('answers a question from the inbox', async () => {
    await run.fleet.addTask('1', { title: 'Ask', id: 'ask' });
    await run.reaches('ask', 'needs-input');
    await ui.checkView('/inbox?kind=question', { name: 'runs-question', shows: 'Which database' });
    await showsAsText('.inbox-card');
    await ui.page.getByLabel('Your answer').fill('Use staging');
    await confirm('Send');
    await run.reaches('ask', 'landed', 2);
    await ui.see('No questions');
  });

  it('cancels a task', async () => {
    await ui.goto('/runs/1/tasks/slow');
    await ui.press('Cancel task…');
    await confirm('Cancel task');
    await run.live.ended;
    await ui.see('cancelled by ada');
  });

  it('replies to a task of a run that has ended, and shows the conversation', async () => {
    await ui.goto('/runs/1/tasks/ask');
    await ui.page.getByLabel('Reply to the agent').fill('Once more');
    await ui.press('Send');
    await ui.see('Sent to ask', '.toasts');
    await expect
      .poll(async () => (await run.fleet.read('1')).value, WAIT)
      .toMatchObject({ state: 'stored', view: { run: { landed: 4 } } });
    await ui.checkView('/runs/1/tasks/ask.2', { name: 'runs-conversation', shows: 'Once more' });
    expect(await run.ledger()).toContainEqual(
      expect.objectContaining({ reply: 'Once more', by: 'ada' }),
    );
  });
});
