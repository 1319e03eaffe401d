import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { until } from '../../support/poll.ts';
import { type Api, startApi } from '../http/fixture.ts';
import { activatePolicy, MARKUP, sendRefunds, SHOP, shop, tamper } from '../http/records-fleet.ts';
import { type ConsolePage, noChromium, openConsole } from './harness.ts';

describe.skipIf(noChromium)(
  'with Chromium, the views of memory, policy and ledger',
  { timeout: 180_000 },
  () => {
    let api: Api;
    let ui: ConsolePage;
    beforeAll(async () => {
      api = await startApi({ fleets: [shop()] });
      await sendRefunds(api.fleets[0]);
      await until(
        async () => (await api.get('/memories/search?memory=fleet-shop')).body.items?.length === 1,
      );
      ui = await openConsole(api.urlAs('viewer'));
    }, 120_000);
    afterAll(async () => {
      try {
        await ui?.close();
      } finally {
        await api?.close();
      }
    });

    it('finds a memory, keeps its markup as text, and shows its provenance', async () => {
      const [{ id }] = (await api.get('/memories/search?memory=fleet-shop')).body.items;
      await ui.checkView(`/memory?q=kettles&id=${id}`, { name: 'records-memory', shows: MARKUP });
      await ui.see('agent:shop/pay', '.side');
      expect(await ui.page.locator('.view img').count()).toBe(0);
      await ui.page.getByLabel('Search memories').fill('zebra');
      await ui.page.keyboard.press('Enter');
      await ui.see('Nothing found', '.view');
    });

    it("still shows policy decisions when their ledger is on a later page of the API's ledger list", async () => {
      const firstPage = /\/ledgers\?limit=500$/;
      await ui.page.route(firstPage, (route) =>
        route.fulfill({ json: { items: [], next: btoa('[""]') } }),
      );
      await ui.goto('/policy');
      await ui.see('too-much', '.view');
      await ui.page.unroute(firstPage);
    });

    it('lists decisions and the active policy', async () => {
      await ui.checkView('/policy', { name: 'records-policy', shows: 'too-much' });
      await ui.see('a <b>person</b> decides', 'tbody');
      await ui.goto('/policy?tab=rules');
      await ui.see('No policy is active', '.view');
      await activatePolicy(api.cwd);
      await ui.page.reload();
      await ui.see('no-agents', '.view');
      await ui.checkScreen('records-rules');
    });

    it('searches a ledger, opens an entry, and shows tampering', async () => {
      await ui.checkView(`/ledger/${SHOP}?kind=decision`, {
        name: 'records-entries',
        shows: 'gave up',
      });
      await ui.page.getByRole('row', { name: 'gave up' }).getByRole('link').press('Enter');
      await ui.see('Inclusion proof', '.view');
      await ui.checkScreen('records-entry');
      await ui.goto(`/ledger/${SHOP}?q=zebra`);
      await ui.see('No matches', '.view');
      await ui.goto('/ledger');
      await ui.press('Verify all');
      await ui.see('none was changed', '.notice');
      await api.fleets[0].close();
      tamper(api.home);
      await ui.press('Verify all');
      await ui.see('Verification failed', '.notice');
      await ui.checkScreen('records-ledgers');
    });
  },
);
