import { describe, expect, it, onTestFinished } from 'vitest';
import { startApi } from '../http/fixture.ts';
import { MARKUP } from '../http/fleets-desk.ts';
import { Ask, expectCounters, shop } from '../http/spending-fleet.ts';
import { noChromium, openConsole } from './harness.ts';

describe.skipIf(noChromium)('with Chromium, the spending view', { timeout: 180_000 }, () => {
  it("shows a fleet's cost by day, agent, model and user, and narrows it to one user", async () => {
    const api = await startApi({ fleets: [shop().definition] });
    onTestFinished(() => api.close());
    for (const [customer, text, model, usd] of [
      ['ada@example.com', 'hello', 'claude-sonnet-4-5', 1.25],
      ['bob', 'refund', 'gpt-5-mini', 0.5],
      [MARKUP, 'ship', 'local', undefined],
    ]) {
      await api.fleets[0].send(Ask, { customer, text, model, ...(usd && { usd }) });
    }
    await expectCounters(api, { completed: 1, approval: 1, failed: 1 });
    const ui = await openConsole(api.url);
    try {
      await ui.checkView('/fleets/shop', { name: 'spending-fleet', shows: '$1.75 + unknown' });
      await ui.page.locator('.stats').getByRole('link', { name: 'Cost' }).click();
      await ui.see(/Total of 30 days\s+\$1\.75 \+ unknown/i, '.stats');
      await ui.checkView('/spending', { name: 'spending', shows: MARKUP });
      await ui.see(/local\s+100\s+unknown/, '.table');
      await ui.page.getByRole('link', { name: 'ada@example.com' }).click();
      await ui.see(/Total of 30 days\s+\$1\.25/i, '.stats');
      await ui.checkScreen('spending-user');
      expect(await ui.page.evaluate(() => globalThis.hacked)).toBeUndefined();
    } finally {
      await ui.close();
    }
  });
});
