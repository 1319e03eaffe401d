/** The console in a real browser, with a running fleet. */
import { request as send } from 'node:http';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { repository } from '../../features/runs/repositories.ts';
import { type Api, startApi } from '../http/fixture.ts';
import { shop } from '../http/shop.ts';
import { type ConsolePage, noChromium, openConsole } from './harness.ts';

describe.skipIf(noChromium)('the console in a browser (chromium)', { timeout: 120_000 }, () => {
  let api: Api;
  let ui: ConsolePage;
  let running;

  beforeAll(async () => {
    api = await startApi({ cwd: repository('console', { 'sum.js': '// the sum\n' }) });
    ui = await openConsole(api.url);
  }, 120_000);
  afterAll(async () => {
    const closed = await Promise.allSettled([ui?.close()]);
    await running?.close();
    await api?.close();
    expect(closed).toMatchObject([{ status: 'fulfilled' }]);
  });

  it('lists the members of a fleet once it runs', async () => {
    await ui.goto('/mesh');
    await ui.see('No mesh is running');
    await ui.see('skein up');
    running = await shop().open({ home: api.home });
    await ui.see(/till.*up.*shop\.intent\.reprice\.v1/s, '.table');
    await ui.checkScreen('shell-members');
  });

  it('halts everything only when the button is held', async () => {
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

  it('refuses requests without the token or with a foreign Host header', async () => {
    const { origin } = new URL(api.url);
    expect((await fetch(`${origin}/api/v1/fleets`)).status).toBe(401);
    const status = await new Promise((resolve) => {
      send(`${origin}/`, { headers: { host: 'evil.example' } }, ({ statusCode }) =>
        resolve(statusCode),
      ).end();
    });
    expect(status).toBe(421);
    expect((await fetch(`${origin}/page/app.js`)).status).toBe(200);
    expect((await fetch(`${origin}/core/kernel/index.ts`)).status).toBe(401);
  });
});
