/** The console in a real browser, before a real mesh and a real run. */
import { request as send } from 'node:http';
import type { Browser, Page } from 'playwright-core';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { type LiveMesh, openMesh, serveMesh } from '../../../src/index.ts';
import { type Console, serveConsole } from '../../../src/surfaces/console/server.ts';
import { processSurface } from '../../../src/surfaces/cli/index.ts';
import { AXE, executable, openBrowser } from '../../fixtures/browser.ts';
import { repository, request, runToEnd, shell } from '../../features/run/repositories.ts';

const FILES = { 'sum.js': '// teh sum\n', 'skein.yaml': 'checks: ["grep -q sum sum.js"]\n' };

interface Axe {
  readonly axe: { run(): Promise<{ violations: { id: string; nodes: { html: string; any: { message: string }[] }[] }[] }> };
}

describe.skipIf(executable === undefined)('the console in a browser (chromium)', () => {
  let [browser, page, mesh, served]: [Browser, Page, LiveMesh, Console] = [] as never;
  const said: string[] = [];
  let control: { close(): Promise<void> };

  beforeAll(async () => {
    const top = repository('console', FILES);
    const agents = [shell('<b>fixer</b>', 'case $SKEIN_TASK in Own*) echo x > CODEOWNERS;; *) sed -i s/teh/the/ sum.js;; esac')];
    await runToEnd(top, request(top, { messages: ['Correct the <i>typo</i>', 'Own it'], agents }));
    mesh = await openMesh({ agents: 60, home: `${top}/.skein`, hosts: 1, measured: false });
    const server = await serveMesh(top, () => {});
    server.up(mesh);
    control = server;
    served = await serveConsole({ ...processSurface(), cwd: top }, '127.0.0.1', 0);
    browser = await openBrowser();
    page = await (await browser.newContext({ viewport: { width: 1440, height: 900 }, colorScheme: 'dark' })).newPage();
    page.on('console', (message) => said.push(message.text()));
    page.on('pageerror', (error) => said.push(error.message));
    await page.addInitScript(AXE);
    await page.goto(served.url);
    await page.waitForSelector('h1');
  }, 120_000);
  afterAll(async () => {
    await browser?.close();
    await served?.close();
    await control?.close();
    await mesh?.close();
  });

  const violations = (): Promise<readonly string[]> =>
    page.evaluate(async () => {
      const { violations: found } = await (globalThis as unknown as Axe).axe.run();
      return found.map(({ id, nodes }) => `${id}: ${nodes[0]?.html.slice(0, 200)} ${nodes[0]?.any[0]?.message}`);
    });

  it('shows the mesh as it changes, and what can be done for a sector', async ({ annotate }) => {
    await annotate('a mesh and a browser');
    await expect.poll(() => page.textContent('h1')).toBe('60 of 60 synthetic agents active');
    await mesh.operate({ action: 'freeze', target: 'sector/0' });
    await expect.poll(() => page.textContent('.notes')).toContain('frozen: sector/0');
    await page.click('.map rect');
    expect(await page.textContent('.inspect h2')).toBe('sector 0');
    expect(await violations()).toEqual([]);
  });

  it('answers a question in the words of the mesh', async () => {
    await page.keyboard.press('/');
    await page.keyboard.type('what is happening in sector 0?');
    await page.keyboard.press('Enter');
    await expect.poll(() => page.textContent('.answer')).toContain('sector 0: ');
    await page.keyboard.type('thaw sector 0'); // in place of the question
    await page.keyboard.press('Enter');
    await expect.poll(() => page.textContent('.answer')).toContain('must be confirmed in a terminal');
    expect(await mesh.status()).toMatchObject({ frozen: ['sector/0'] });
  });

  it('shows a run with what its people wrote as text, in light and on a phone', async () => {
    await page.click('text=Runs');
    await expect.poll(() => page.textContent('h1')).toBe('Run 1: 1 of 2 tasks landed');
    expect(await page.textContent('.tasks')).toContain('<i>typo</i>');
    expect(await page.textContent('.tasks .landed')).toContain('completion not verified');
    expect(await page.textContent('.tasks .held')).toMatch(/needs review.*repository-config CODEOWNERS.*skein review 1 own-it/s);
    await page.emulateMedia({ colorScheme: 'light' });
    await page.setViewportSize({ width: 390, height: 844 });
    expect(await violations()).toEqual([]);
  });

  it('halts only when the button is held, and leaves the end of the halt to a terminal', async ({ annotate }) => {
    await annotate('a signed order, and a button held for a second');
    await page.click('.halt');
    expect(await page.textContent('dialog')).toContain('Affected agents: 60 in the mesh.');
    await page.click('.hold');
    expect(await page.isVisible('dialog .said')).toBe(false);
    await page.hover('.hold');
    await page.mouse.down();
    await expect.poll(() => page.textContent('dialog .said')).toContain('all is HALTED');
    await page.mouse.up();
    await expect.poll(() => page.textContent('.halted')).toContain('skein resume halt/1');
    expect(said).toEqual([]);
  });

  it('lets nobody in without the token or under another name, and ends no halt', async () => {
    const { origin, hash } = new URL(served.url);
    expect((await fetch(`${origin}/live`)).status).toBe(401);
    const headers = { authorization: `Bearer ${hash.slice('#k='.length)}`, 'content-type': 'application/json' };
    const act = async (...args: string[]): Promise<unknown> =>
      (await fetch(`${origin}/act`, { method: 'POST', headers, body: JSON.stringify({ args, plan: false }) })).json();
    for (const verb of ['resume', 'thaw', 'run']) expect(await act(verb, 'halt/1')).toMatchObject({ ok: false });
    expect(await act('halt', '--help')).toMatchObject({ ok: false });
    const status = await new Promise((resolve) => {
      send(`${origin}/`, { headers: { host: 'evil.example' } }, ({ statusCode }) => resolve(statusCode)).end();
    });
    expect(status).toBe(421);
    expect((await fetch(`${origin}/kernel/duration.ts`)).status).toBe(200);
    expect((await fetch(`${origin}/kernel/index.ts`)).status).toBe(401);
  });
});
