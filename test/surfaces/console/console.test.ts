/** The console in a real browser, before a real mesh. */
import { request as send } from 'node:http';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { type LiveMesh, openMesh } from '../../../src/entry/index.ts';
import { repository } from '../../features/run/repositories.ts';
import { type Api, startApi } from '../http/fixture.ts';
import { shop } from '../http/shop.ts';
import { type ConsolePage, noChromium, openConsole } from './harness.ts';

describe.skipIf(noChromium)('the console in a browser (chromium)', { timeout: 120_000 }, () => {
  let api: Api;
  let ui: ConsolePage;
  let mesh: LiveMesh;

  beforeAll(async () => {
    api = await startApi({ cwd: repository('console', { 'sum.js': '// the sum\n' }) });
    ui = await openConsole(api.url);
  }, 120_000);
  afterAll(async () => {
    const closed = await Promise.allSettled([ui?.close()]);
    await mesh?.close();
    await api?.close();
    expect(closed).toMatchObject([{ status: 'fulfilled' }]);
  });

  it('shows live mesh state and the actions for a sector', async () => {
    await ui.goto('/mesh');
    await ui.see('No mesh is running');
    await ui.see('skein up');
    mesh = await openMesh({ agents: 60, home: api.home, hosts: 1, measured: false });
    await ui.see('60 of 60 synthetic agents active', 'h1');
    await ui.page.click('.map rect');
    await ui.press('Freeze');
    await ui.see('frozen: sector/0', '.notes');
    await ui.checkView((await ui.hash()).slice(1), { name: 'shell-mesh', shows: 'skein mesh thaw sector/0' });
  });

  it('answers a natural-language question about the mesh', async () => {
    const { keyboard } = ui.page;
    await keyboard.press('/');
    await keyboard.type('what is happening in sector 0?');
    await keyboard.press('Enter');
    await ui.see('sector 0: ', '.answer');
    await keyboard.type('thaw sector 0'); // in place of the question
    await keyboard.press('Enter');
    await ui.see('must be confirmed in a terminal', '.answer');
    expect(await mesh.status()).toMatchObject({ frozen: ['sector/0'] });
  });

  it('lists the named members of a running fleet', async () => {
    const running = await shop().open({ home: api.home });
    try {
      await ui.see(/till.*up.*shop\.intent\.reprice\.v1/s, '.table');
      await ui.checkScreen('shell-members');
    } finally {
      await running.close();
    }
  });

  it('halts the mesh only when the button is held', async () => {
    const { page } = ui;
    await page.click('.halt');
    await ui.see('It reaches', 'dialog');
    await ui.shot('shell-halt');
    await page.$eval('.hold', (button) =>
      ['pointerdown', 'pointerup', 'click'].map((type) => button.dispatchEvent(new Event(type))),
    );
    expect(await page.innerText('.halt-report')).toBe('');
    await page.hover('.hold');
    await page.mouse.down();
    await ui.see('Everything is halted', 'dialog');
    await page.mouse.up();
    await ui.see('halt/1', '.halted');
  });

  it('refuses requests without the token or with a foreign Host header, and cannot thaw the mesh', async () => {
    const { origin, hash } = new URL(api.url);
    expect((await fetch(`${origin}/api/v1/mesh`)).status).toBe(401);
    const headers = { authorization: `Bearer ${hash.slice('#k='.length)}`, 'content-type': 'application/json' };
    const body = JSON.stringify({ command: 'thaw', target: 'mesh' });
    expect((await fetch(`${origin}/api/v1/mesh/commands`, { method: 'POST', headers, body })).status).toBe(422);
    const status = await new Promise((resolve) => {
      send(`${origin}/`, { headers: { host: 'evil.example' } }, ({ statusCode }) => resolve(statusCode)).end();
    });
    expect(status).toBe(421);
    expect((await fetch(`${origin}/page/app.js`)).status).toBe(200);
    expect((await fetch(`${origin}/core/kernel/index.ts`)).status).toBe(401);
  });
});
