// The Land dialog shows the server's plan, and lands nothing else.
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { project } from '../../features/runs/moving-main.ts';
import { git } from '../../features/runs/repositories.ts';
import { startApi } from '../http/fixture.ts';
import { noChromium, openConsole } from './harness.ts';

describe.skipIf(noChromium)('with Chromium, the Land dialog', { timeout: 120_000 }, () => {
  let site, api, ui;
  const listed = (label) => ui.page.locator(`[aria-label="${label}"] code`).allInnerTexts();

  beforeAll(async () => {
    site = project('land-dialog');
    const ids = ['first', 'second, needs: first', 'redone', 'late', 'good'];
    await site.run(
      Object.fromEntries(ids.map((key) => [key, `echo > ${key.split(',')[0]}`])),
      '--evidence=off',
    );
    await site.typed('task', 'dismiss', 'first');
    await site.reply('redone', 'echo > yarn.lock');
    api = await startApi({ cwd: site.top });
    ui = await openConsole(api.urlAs('approver,operator'));
  }, 120_000);
  afterAll(() => Promise.resolve(ui?.close()).finally(() => api?.close()), 120_000);

  it('refuses a task of the inbox that needs a dismissed one', async () => {
    await ui.goto('/inbox');
    await ui.page
      .locator('.inbox-card', { hasText: 'Task second' })
      .getByRole('button', { name: 'Land…' })
      .click();
    await ui.see('second: it needs first, which was dismissed', 'dialog');
    await ui.press('Land');
    await ui.see('Nothing has landed', 'dialog');
    await ui.press('Close');
    expect(git(site.top, 'ls-files')).toBe('value');
  });

  it('lists each task of a run either as landing, or as left out with its reason', async () => {
    await ui.goto('/runs/1');
    await ui.press('Land…');
    await ui.see(/Task redone\s+redone\s+its correction needs review/, '[aria-label="Left out"]');
    expect((await listed('Changes to land')).toSorted()).toEqual(['good', 'late']);
    expect((await listed('Left out')).toSorted()).toEqual(['first', 'redone', 'second']);
    await ui.checkScreen('land-left-out');
  });

  it('refuses a plan that has changed, shows the new one, and lands that', async () => {
    await site.typed('task', 'dismiss', 'late');
    await ui.press('Land');
    await ui.see('has changed since that plan was made', 'dialog');
    expect(git(site.top, 'ls-files')).toBe('value');
    await ui.until(async () => expect(await listed('Changes to land')).toEqual(['good']));
    await ui.press('Land');
    await ui.see('Landed: main', '.toasts');
    expect(git(site.top, 'ls-files')).toBe('good\nvalue');
  });
});
