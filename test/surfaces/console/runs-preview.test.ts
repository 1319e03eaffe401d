// A task's preview is started from its page, and opened in the same browser as the console.
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { previewProject } from '../../features/runs/preview-project.ts';
import { startApi } from '../http/fixture.ts';
import { noChromium, openConsole } from './harness.ts';

// After a reply, the agent works until the file that the reply names exists.
const AGENT = `case $SKEIN_PROMPT in
*'Wait for '*) until [ -e "$(printf %s "$SKEIN_PROMPT" | sed -n 's/^Wait for //p')" ]; do sleep 0.1; done; echo Better title >title.txt;;
*lock*) echo Held title >title.txt; echo "#" >yarn.lock;;
*) echo New title >title.txt;;
esac
`;

describe.skipIf(noChromium)('with Chromium, a preview', { timeout: 240_000 }, () => {
  let project, api, ui, app;

  beforeAll(async () => {
    project = previewProject({ files: { 'agent.sh': AGENT } });
    await project.run('--check=true');
    api = await startApi({ cwd: project.top });
    ui = await openConsole(api.urlAs('approver,operator'));
  }, 240_000);
  afterAll(() => Promise.resolve(ui?.close()).finally(() => api?.close()), 120_000);

  it("starts from the task's page, which shows its link and its log", async () => {
    await ui.goto('/runs/1/tasks/lock');
    await ui.press('Preview');
    const link = ui.page.getByRole('link', { name: /\.localhost:/ });
    [app] = await Promise.all([ui.context.waitForEvent('page'), link.click()]);
    expect(await app.locator('h1').innerText()).toBe('Held title');
    await ui.page.bringToFront();
    await ui.see('served /', '[aria-label="Preview log"]');
    // The same commit.
    await ui.see(await ui.page.locator('.panel code').nth(1).innerText(), '.diff-bar');
    await ui.checkScreen('runs-preview');
  });

  it('shares no cookie with the console', async () => {
    const hosts = ['127.0.0.1', 'localhost'];
    await ui.context.addCookies(
      hosts.map((domain) => ({ name: 'session', value: 'dummy', domain, path: '/' })),
    );
    await app.evaluate(() => {
      for (const scope of ['', '; domain=localhost']) {
        document.cookie = `planted${scope.length}=1${scope}`;
      }
    });
    const { headers } = await app.evaluate(async () => (await fetch('/facts')).json());
    expect(headers.cookie).toBe('planted0=1');
    const cookies = await ui.context.cookies(hosts.map((host) => `http://${host}/`));
    expect(cookies.map(({ name }) => name)).toEqual(['session', 'session']);
  });

  it('cannot send a request to the console, or reach its window', async () => {
    const arrived = [];
    api.server.on('request', ({ url }) => url.includes('from-preview') && arrived.push(url));
    const post = (url) =>
      fetch(url, { method: 'POST', mode: 'no-cors' }).then(
        () => 'sent',
        () => 'blocked',
      );
    expect(await app.evaluate(post, `${api.origin}/api/v1/halts?from-preview`)).toBe('blocked');
    expect(arrived).toEqual([]);
    expect(await app.evaluate(() => window.opener)).toBeNull();
  });

  it('is neither started nor shown for a viewer', async () => {
    expect(
      (await api.request('POST', '/runs/1/tasks/title/preview', {}, { as: 'viewer' })).status,
    ).toBe(403);
    expect(
      (await api.request('GET', '/runs/1/tasks/lock/preview', undefined, { as: 'viewer' })).status,
    ).toBe(403);
  });

  it('runs once, however often it is started', async () => {
    expect((await api.request('POST', '/runs/1/tasks/lock/preview', {})).body.url).toBe(app.url());
  });

  it('is marked as earlier after a reply, and serves the new change once that can be approved', async () => {
    const earlier = app.url();
    const gate = join(project.top, 'gate');
    await api.post('/runs/1/tasks/lock/reply', { text: `Wait for ${gate}` });
    await ui.see('from before the last reply', '.panel');
    await ui.checkScreen('runs-preview-earlier');

    writeFileSync(gate, '');
    await ui.see('Better title', '.diff-lines');
    await ui.page.getByRole('button', { name: /^Approve/ }).waitFor();
    expect((await api.get('/runs/1/tasks/lock/preview')).body.url).not.toBe(earlier);
    const link = ui.page.getByRole('link', { name: /\.localhost:/ });
    await ui.until(async () => expect(await link.innerText()).not.toContain(earlier));
    await expect(app.reload()).rejects.toThrow('ERR_CONNECTION_REFUSED');
    [app] = await Promise.all([ui.context.waitForEvent('page'), link.click()]);
    expect(await app.locator('h1').innerText()).toBe('Better title');
    await ui.page.bringToFront();
  });

  it('stops with its button', async () => {
    await ui.press('Stop preview');
    await ui.see('stopped', '.panel-head');
    await expect(app.reload()).rejects.toThrow('ERR_CONNECTION_REFUSED');
  });
});
