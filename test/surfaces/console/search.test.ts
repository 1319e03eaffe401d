import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { startApi } from '../http/fixture.ts';
import { shop } from '../http/search-shop.ts';
import { noChromium, openConsole } from './harness.ts';
import { searchJourneys, sendOrders } from './search-journeys.ts';

describe.skipIf(noChromium)(
  'with Chromium, the search of the console',
  { timeout: 180_000 },
  () => {
    const { world, definition } = shop();
    let api, ui;
    beforeAll(async () => {
      api = await startApi({ fleets: [definition] });
      await sendOrders(api.fleets[0]);
      ui = await openConsole(api.urlAs('operator'));
    }, 180_000);
    afterAll(async () => {
      try {
        await ui?.close();
      } finally {
        await api?.close();
      }
    });

    it('shows values as text, and keeps its filters in the URL', async () => {
      await ui.checkView('/dead-letters', { name: 'dead-letters', shows: /501.*<img src=x/s });
      await ui.checkView('/search?q=ann@example.com', { name: 'search', shows: 'invoice-1042' });
      await ui.page.getByRole('link', { name: 'plan pro' }).click();
      await ui.press('Add a filter');
      await ui.page.getByLabel('Value').fill('nobody');
      await ui.press('Apply');
      await ui.see('No message matches', '.view');
      await ui.page.getByLabel('Remove the filter User').click();
      await ui.see(/^failed$/, 'tbody .badge');
      expect(await ui.hash()).toBe('#/search?q=ann%40example.com&attribute=plan%3Dpro');
      await ui.checkView('/fleets/shop/user?user=bob@example.com&tab=messages', {
        name: 'user',
        shows: 'cart-d',
      });
    });

    searchJourneys(
      () => ({ ui, world }),
      (name) => ui.checkScreen(name),
    );
  },
);
