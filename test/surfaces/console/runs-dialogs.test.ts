// One task from its draft to its review: each dialog does what it says, and nothing typed is lost.
// The tests build on each other.
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { repository } from '../../features/runs/repositories.ts';
import { startApi } from '../http/fixture.ts';
import { startScene } from '../http/runs-start-fixture.ts';
import { noChromium, openConsole } from './harness.ts';

const FILES = {
  // Each attempt waits for the test. Its change edits CODEOWNERS, so it is held.
  'agent.sh': 'until [ -e step.1 ]; do sleep 0.1; done; echo "# more" >> CODEOWNERS',
  '.gitignore': 'step.*\n',
  'skein.yaml':
    'checks: ["true"]\nevidence: off\nlimits: { cost: 5 }\nagents:\n  script: { command: sh agent.sh, price: 0.25 }\n',
};
const TASK = 'Name the owners\nAs in the sketch.';

describe.skipIf(noChromium)(
  'with Chromium, the dialogs and drafts of a run',
  { timeout: 240_000 },
  () => {
    let scene, api, ui, picture;
    const button = (name) => ui.page.getByRole('button', { name, exact: true });
    const stored = () =>
      ui.page.evaluate(async () => {
        const result = (request) =>
          new Promise((resolve) =>
            request.addEventListener('success', () => resolve(request.result)),
          );
        const database = await result(indexedDB.open('skein-drafts'));
        const images = await result(database.transaction('images').objectStore('images').count());
        return {
          texts: Object.keys(localStorage).filter((key) => key.startsWith('skein-draft')).length,
          images,
        };
      });

    async function attach(name, buffer = picture) {
      await ui.page
        .locator('input[type=file]')
        .setInputFiles({ name, mimeType: 'image/png', buffer });
      await ui.see(name, '.image-picker');
    }

    async function finishAttempt(attempt) {
      await ui.until(async () => {
        const [{ spec, state, attempts }] = (await scene.view('1')).tasks;
        if (state === 'working') scene.step('1', spec.id, 1);
        expect(`${attempts.length} ${state}`).toBe(`${attempt} held`);
      });
      await scene.ends('1', 'held');
    }

    async function expectToOpen(name, within) {
      await ui.page.locator(within).getByAltText(name).click();
      await ui.until(async () =>
        expect(await ui.page.locator('dialog img').evaluate((image) => image.naturalWidth)).toBe(
          640,
        ),
      );
      await ui.press('Close');
    }

    beforeAll(async () => {
      scene = await startScene(repository('dialogs', FILES));
      api = await startApi({ cwd: scene.top });
      ui = await openConsole(api.urlAs('operator,approver'));
      picture = await ui.page.screenshot({ clip: { x: 0, y: 0, width: 640, height: 400 } });
    }, 240_000);
    afterAll(async () => {
      try {
        await ui?.close();
      } finally {
        await scene.close();
        await api.close();
      }
    }, 120_000);

    it('keeps a new task, its image and its settings across navigation and a reload', async () => {
      await ui.goto('/runs/new');
      await ui.page.getByLabel('Task; its first line').fill(TASK);
      await ui.page.getByLabel('Cost limit').fill('0.1');
      await ui.page.getByLabel('Write a reproduction').uncheck();
      await attach('Sketch.png');
      await ui.goto('/inbox');
      await ui.page.goBack();
      await ui.see('Sketch.png', '.image-picker');
      await ui.page.reload();

      await ui.see('Sketch.png', '.image-picker');
      expect(await ui.page.getByLabel('Task; its first line').inputValue()).toBe(TASK);
      expect(await ui.page.getByLabel('Write a reproduction').isChecked()).toBe(false);
    });

    it('says in the plan what one attempt needs, if the limit is lower', async () => {
      await ui.press('Show plan');
      await ui.see('one attempt by script needs 0.25 USD', '.runs-plan');
      expect(await button('Start 1 task').isDisabled()).toBe(true);
      await ui.see('1 if all succeed, and at most 3', '.runs-plan');
    });

    it('shows the image in the plan and on the task, and forgets the draft once the run has started', async () => {
      await ui.page.getByLabel('Cost limit').fill('2');
      await ui.press('Show plan');
      await ui.page.locator('.runs-plan').getByAltText('Sketch.png').waitFor();
      await ui.press('Start 1 task');

      await expectToOpen(/^sketch-/, '.conversation-log');
      expect(await stored()).toEqual({ texts: 0, images: 0 });
    });

    it('offers nothing but lifting during a halt, and then resumes only the run that was chosen', async () => {
      const halt = () => api.post('/halts', { scope: 'run/1' }, { as: 'operator' });
      await ui.until(async () => expect((await scene.view('1')).tasks[0].state).toBe('working'));
      await halt();
      await scene.ends('1', 'ready');
      for (const name of ['Resume…', 'Send', 'Dismiss…']) {
        await ui.until(async () =>
          expect(await button(name).getAttribute('title')).toContain('Lift the halt first'),
        );
      }

      await ui.press('Lift halt…');
      const choice = ui.page.getByLabel('Resume run 1');
      expect(await choice.isChecked()).toBe(false);
      await choice.check();
      await ui.checkScreen('halt-lift-runs');
      await ui.press('Lift halt');
      await ui.see('Resumed run 1', '.toasts');
      await finishAttempt(2);

      // This halt finds the run stopped already.
      const { id } = (await halt()).body;
      expect((await api.get(`/halts/${encodeURIComponent(id)}/runs`)).body).toEqual({ runs: [] });
      await ui.until(async () =>
        expect(await button('Reject…').getAttribute('title')).toContain('Lift the halt first'),
      );
      await ui.press('Lift halt…');
      await ui.press('Lift halt');
      await ui.page.locator('.halted').waitFor({ state: 'detached' });
    });

    it("keeps a rejection's comment across a reload, and starts the next attempt with it", async () => {
      await ui.press('Reject…');
      await ui.page.getByLabel('Comment', { exact: true }).fill('Name a team');
      await ui.page.reload();
      await ui.press('Reject…');
      await ui.press('Reject');

      await ui.see(/Rejected in review.*Name a team/s, '.conversation-log');
      await finishAttempt(3);
    });

    it("keeps a reply's image across a reload, sends it alone, and opens it", async () => {
      // It is too large for `localStorage`.
      await attach('Second.png', Buffer.concat([picture, Buffer.alloc(6 * 2 ** 20)]));
      await ui.page.reload();
      await ui.see('Second.png', '.image-picker');
      await ui.press('Send');

      await expectToOpen(/^second-/, '.conversation-log');
      await finishAttempt(4);
      await ui.checkScreen('runs-attached-images');
    });

    it.each([
      ['another person signs in', () => ui.signIn(api.url, '/runs/new')],
      [
        'its author signs out',
        async () => {
          await ui.page.route('**/auth/logout', (route) => route.fulfill({ json: {} }));
          await ui.page.locator('button.person').click();
          await Promise.all([ui.page.waitForEvent('load'), ui.press('Sign out')]);
        },
      ],
    ])('deletes a draft when %s', async (_, leave) => {
      await ui.signIn(api.urlAs('operator'), '/runs/new');
      await ui.page.getByLabel('Task; its first line').fill('Private');
      await attach('Private.png');
      expect(await stored()).toEqual({ texts: 1, images: 1 });

      await leave();
      expect(await ui.page.getByLabel('Task; its first line').inputValue()).toBe('');
      await ui.until(async () => expect(await stored()).toEqual({ texts: 0, images: 0 }));
    });
  },
);
