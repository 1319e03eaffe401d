// What an operator does in the browser after a courier's outage, on every deployment.
import { readFileSync } from 'node:fs';
import { expect, it } from 'vitest';
import { order, PATIENT } from '../http/search-shop.ts';

const ANN = 'ann@example.com';

export async function sendOrders(app) {
  await order(app, 'cart-a', 'fail', {
    email: ANN,
    key: 'invoice-1042',
    attributes: { plan: 'pro' },
  });
  await Promise.all(
    Array.from({ length: 500 }, (_, i) =>
      order(app, `cart-${i}`, 'fail', { email: `customer${i}@example.com` }),
    ),
  );
  await order(app, 'cart-b', 'ship', { email: ANN, id: 'order-77' });
  await order(app, '<img src=x onerror=alert(1)>', 'lose', { email: 'bob@example.com' });
  await order(app, 'cart-c', 'lose', { email: 'cy@example.com' });
  await order(app, 'cart-d', 'wait', { email: 'bob@example.com' });
}

/** `look` is called at each screen that is worth a check. */
export function searchJourneys(setting: () => { ui; world }, look = async (_name: string) => {}) {
  it("leads from a customer's address to the failed step, and resumes it", async () => {
    const { ui, world } = setting();
    world.isDown = false;
    await ui.page.getByLabel('Find anywhere').fill(ANN);
    await ui.page.keyboard.press('Enter');
    await ui.see(/order-77.*cart-a/s, 'tbody');
    await ui.page.locator('tbody tr', { hasText: 'cart-a' }).getByRole('link').first().click();
    await ui.see(/charge card.*book courier/s, '.view');
    await ui.press('Retry');
    await ui.see('completed', '.page-head');
    expect(world.charged.filter((cart) => cart === 'cart-a').length).toBe(1);
    expect(world.booked).toEqual(['cart-b', 'cart-a']);
  });

  it('retries 500 dead letters of one cause, and repeats no finished step', async () => {
    const { ui, world } = setting();
    await ui.goto('/dead-letters');
    await ui.press('Retry 500…');
    await ui.see(
      /500 at shop \/ ship.*continues at "book courier".*keeps "charge card"/s,
      'dialog',
    );
    await look('dead-letters-confirm');
    await ui.press('Retry 500');
    for (const hundreds of ['[1-5]', '[3-5]', '5']) {
      await ui.see(new RegExp(`^${hundreds}00 resubmitted`, 'm'), 'dialog');
    }
    await ui.press('Close');
    await expect.poll(() => world.booked.length, PATIENT).toBe(502);
    expect(world.charged.length).toBe(504);
    expect(new Set(world.charged).size).toBe(504);
    expect(new Set(world.booked).size).toBe(502);
    await ui.see(/^2$/, '.cause-count');
  });

  it("cancels the messages that a fleet's counter links to", async () => {
    const { ui } = setting();
    await ui.goto('/fleets');
    await ui.see(/^1$/, 'td[data-title=Unfinished] a');
    await ui.page.click('td[data-title=Unfinished] a');
    await ui.press('Cancel matching…');
    await ui.see('Cancel 1 unfinished message?', 'dialog');
    await ui.press('Cancel 1');
    await ui.see('1 cancelled', 'dialog');
    await ui.press('Close');
    await ui.see('No message matches', '.view');
  });

  it('exports and erases a user', async () => {
    const { ui } = setting();
    await ui.goto('/search?q=order-77');
    await ui.page.getByRole('link', { name: ANN }).click();
    await ui.settled();
    const [download] = await Promise.all([ui.page.waitForEvent('download'), ui.press('Export')]);
    expect(readFileSync(await download.path(), 'utf8')).toContain('cart-b');
    await ui.press('Erase user…');
    await ui.page.fill('dialog input', 'no');
    await ui.press('Erase user');
    await ui.see('Nothing was changed', 'dialog');
    await ui.page.fill('dialog input', 'erase');
    await ui.press('Erase user');
    await ui.see(/^Erased.*backups.*No message of this user/ms, '.view');
    await look('user-erased');
  });
}
