// A run that has stopped at its cost limit is resumed from the inbox, and its dismissed task is not
// counted as ready.
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { dailyProject } from '../../features/runs/daily-project.ts';
import { startApi } from '../http/fixture.ts';
import { noChromium, openConsole } from './harness.ts';

describe.skipIf(noChromium)(
  'with Chromium, a run that has stopped at its cost limit',
  { timeout: 120_000 },
  () => {
    let project, api, ui;
    const card = (title) => ui.page.locator('.inbox-card', { hasText: title });

    beforeAll(async () => {
      project = dailyProject({ price: 1 });
      const tasks = ['one', 'two', 'three'].flatMap((id) => ['-m', `Write note ${id} (id: ${id})`]);
      await project.run(...tasks, '--evidence=off', '--max-agents=1', '--max-cost=2');
      await project.json('task', 'dismiss', 'two');
      api = await startApi({ cwd: project.top });
      ui = await openConsole(api.urlAs('approver,operator'));
    }, 120_000);
    afterAll(() => Promise.resolve(ui?.close()).finally(() => api?.close()), 120_000);

    it('does not count its dismissed task as ready', async () => {
      await ui.goto('/runs/1?tab=list');
      await ui.see('1 ready on skein/1', '.page-head');
      await ui.see(/two\s+dismissed/, '.table');
      await ui.goto('/runs/1?tab=graph');
      await ui.see('dismissed · two', '.view');
      expect((await api.request('GET', '/runs')).body.items[0]).toMatchObject({
        onlyOnRunBranch: 1,
        grouped: { onRunBranch: 1 },
      });
    });

    it('offers Resume on the card of an unfinished task', async () => {
      await ui.goto('/inbox');
      await card('Write note three').getByRole('button', { name: 'Resume…' }).waitFor();
      await ui.checkScreen('inbox-stopped');
    });

    it('is resumed from the Land dialog, after which no card offers that', async () => {
      await card('Write note one').getByRole('button', { name: 'Land…' }).click();
      await ui.see('Write note one', '.land-changes');
      await ui.see('cost limit', 'dialog');
      await ui.checkScreen('land-stopped');
      await ui.page.locator('dialog').getByRole('button', { name: 'Resume…' }).click();
      await ui.see('New cost limit', 'dialog');
      await ui.press('Resume');
      await ui.page.locator('dialog').waitFor({ state: 'detached' });
      await ui.until(async () =>
        expect((await project.waiting()).toSorted()).toEqual(['ready one', 'ready three']),
      );
      await ui.until(async () =>
        expect(await ui.page.getByRole('button', { name: 'Resume…' }).count()).toBe(0),
      );
    });
  },
);
