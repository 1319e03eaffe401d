/** A pull request is opened from a task's page, in Chromium and on a real Gitea. */
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest';
import { project } from '../features/runs/moving-main.ts';
import { git } from '../features/runs/repositories.ts';
import { noChromium, openConsole } from '../surfaces/console/harness.ts';
import { startApi } from '../surfaces/http/fixture.ts';
import { hasGitea, sharedGitea } from './gitea.ts';

describe.skipIf(!hasGitea || noChromium)(
  'with Gitea and Chromium, the console',
  { timeout: 300_000 },
  () => {
    let site, api, ui, forge;

    async function openPullRequest(task) {
      await ui.goto(`/runs/1/tasks/${task}`);
      await ui.see(`Task ${task}`, '.page-head');
      await ui.press('Open pull request…');
      const answered = ui.page.waitForResponse(/\/pull-request$/, { timeout: 240_000 });
      await ui.press('Open pull request');
      return (await answered).json();
    }

    beforeAll(async () => {
      const gitea = await sharedGitea();
      const owner = await gitea.user('console-user');
      const hosted = await gitea.repository(owner, 'shop', { isEmpty: true, isPrivate: true });
      forge = (path) => owner.api('GET', `${hosted.path}${path}`);
      site = project('pr-console', { 'skein.yaml': 'forge: gitea\n' });
      git(site.top, 'remote', 'add', 'origin', hosted.remoteUrl);
      git(site.top, 'push', '-q', hosted.remoteUrlAs(owner), 'main');
      await site.run(
        { a: 'echo a > a', 'b, needs: a': 'echo b > b', c: 'echo c > c' },
        '--evidence=off',
      );
      await site.typed('task', 'dismiss', 'a');
      vi.stubEnv('SKEIN_FORGE_TOKEN', owner.token);
      api = await startApi({ cwd: site.top });
      ui = await openConsole(api.urlAs('approver,operator'));
    }, 300_000);
    afterAll(async () => {
      vi.unstubAllEnvs();
      await Promise.resolve(ui?.close()).finally(() => api?.close());
    }, 120_000);

    it('pushes nothing for a task that needs a dismissed one', async () => {
      await openPullRequest('b');
      await ui.see('b: it needs a, which was dismissed', 'dialog');
      await ui.press('Close');
      expect((await forge('/branches')).map(({ name }) => name)).toEqual(['main']);
    });

    it("opens a pull request with only the task's change, and links to it", async () => {
      expect(await openPullRequest('c')).toEqual({ url: expect.stringMatching(/\/pulls\/1$/) });
      await ui.page.getByRole('button', { name: 'Update pull request…' }).waitFor();
      const pulls = await forge('/pulls');
      expect(pulls).toMatchObject([
        { title: 'Task c', head: { ref: 'skein/1-c' }, base: { ref: 'main' } },
      ]);
      expect((await forge('/pulls/1/files')).map(({ filename }) => filename)).toEqual(['c']);
      await ui.page.locator(`.view a[href="${pulls[0].html_url}"]`).waitFor();
    });
  },
);
