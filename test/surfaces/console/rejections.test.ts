// Rejecting in the inbox, and what the next approver sees after a retry.
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { ORDER, Refund, refunds } from '../../features/fleet/rejections.ts';
import { startApi } from '../http/fixture.ts';
import { letterPath } from '../http/inbox-fixture.ts';
import { noChromium, openConsole } from './harness.ts';

describe.skipIf(noChromium)('with Chromium, a rejection', () => {
  let api, ui;
  beforeAll(async () => {
    api = await startApi({ fleets: [refunds()] });
    ui = await openConsole(api.urlAs('approver'));
  }, 120_000);
  afterAll(() => ui.close().finally(() => api.close()));

  async function reject(comment, isTold) {
    await ui.press('Reject…');
    if (isTold) await ui.page.getByLabel('Tell the customer why').check();
    await ui.page.fill('dialog textarea', comment);
    if (isTold) await ui.checkScreen('inbox-reject');
    await ui.press('Reject', 'dialog');
    await expect.poll(() => api.fleets[0].deadLetters()).toHaveLength(1);
    return (await api.fleets[0].exportUser('ann')).report.approvals.at(-1).comment;
  }

  it('stays with staff unless they tell the customer, and is shown again after a retry', async () => {
    await api.fleets[0].send(Refund, ORDER);
    expect(await reject('a <i>serial</i> returner', false)).toBeUndefined();

    await expect.poll(async () => (await api.get('/dead-letters')).body.items).toHaveLength(1);
    await api.post(
      `${letterPath((await api.get('/dead-letters')).body.items[0])}/retry`,
      {},
      { as: 'operator' },
    );
    const history =
      /Rejected before by ada at .*\d.*> a <i>serial<\/i> returner.*Retried by ada at .*\d/s;
    await ui.see(history, '.inbox-card');
    await ui.checkScreen('inbox-retried');
    await ui.press('Approve…');
    await ui.see(history, 'dialog');
    await ui.press('Close', 'dialog');

    expect(await reject('The parcel has arrived', true)).toBe('The parcel has arrived');
  });
});
