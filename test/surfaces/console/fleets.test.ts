import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { startApi } from '../http/fixture.ts';
import { desk, MARKUP, reachesState } from '../http/fleets-desk.ts';
import { noChromium, openConsole } from './harness.ts';

describe.skipIf(noChromium)('with Chromium, the fleet views', { timeout: 120_000 }, () => {
  const { Ticket, bank, definition } = desk();
  let api;
  let ui;
  const field = (label) => ui.page.getByLabel(label, { exact: true });

  beforeAll(async () => {
    api = await startApi({ fleets: [definition] });
    for (const [text, state] of [
      ['a plain ticket', 'completed'],
      ['a large one', 'approval'],
      [`fail ${MARKUP}`, 'failed'],
    ]) {
      const { id } = await api.fleets[0].send(Ticket, { customer: text, text }, state);
      await reachesState(api, id, state);
    }
    ui = await openConsole(api.url);
  }, 120_000);
  afterAll(async () => {
    try {
      await ui?.close();
    } finally {
      await api?.close();
    }
  });

  it('list the fleets, and draw the agents of one', async () => {
    await ui.checkView('/fleets', { name: 'fleets-list', shows: 'desk' });
    await ui.checkView('/fleets/desk', { name: 'fleets-agents', shows: 'Canaries' });
    await ui.see(/triage\n.*p95.*\n0 queued · \$0\.75/, '.graph');
    await ui.see('of $100.00', '.stats');
    await ui.see(/Store\s+[\d.]+ [kM]B/i, '.view');
  });

  it('find a failed message and retry it, with its markup as text', async () => {
    await ui.checkView('/fleets/desk?tab=messages', {
      name: 'fleets-messages',
      shows: 'the bank declined',
    });
    await ui.page.getByLabel(/^\s*State/).selectOption('failed');
    await ui.until(async () => expect(await ui.page.locator('tbody tr').count()).toBe(1));
    await ui.page.locator('tbody td:first-child a').press('Enter');
    await ui.see(`pay failed on refund`, '.view');
    await ui.checkView((await ui.hash()).slice(1), { name: 'fleets-timeline', shows: MARKUP });
    expect(
      await ui.page.evaluate(() => [
        globalThis.hacked,
        document.querySelectorAll('.view img, .view script').length,
      ]),
    ).toEqual([undefined, 0]);
    bank.isDown = false;
    await ui.press('Retry');
    await ui.see('completed', '.page-head');
    await ui.see('message paid', '.timeline');
  });

  it('send, signal, find and cancel a message', async () => {
    const send = async (data, key) => {
      await field('Data (JSON)').fill(data);
      await field('Idempotency key (optional)').fill(key);
      await ui.press('Send');
    };
    await ui.goto('/fleets/desk?tab=messages&state=running');
    await ui.see('No message matches');
    await ui.press('Send…');
    await ui.page.locator('select[name=contract]').selectOption(Ticket.type);
    await send('{"customer":', '');
    await ui.see('cannot be read as JSON', 'dialog');
    await ui.checkScreen('fleets-send');
    await send(JSON.stringify({ customer: 'c', text: 'wait'.padEnd(9000, '.') }), 'first');
    await ui.see('Waits for the signal "go", without a deadline', '.message-waits');
    await ui.page.getByRole('button', { name: /^Load [\d.]+ kB$/ }).click();
    await ui.see('"wait....', '.side');
    await ui.press('Signal…');
    await ui.press('Signal');
    await ui.see('completed', '.page-head');

    await ui.goto('/fleets/desk?tab=messages');
    await field('Find a message').fill('approval');
    await field('Find a message').press('Enter');
    await ui.until(async () => expect(await ui.page.locator('tbody tr').count()).toBe(2));
    await ui.page.locator('tbody td:first-child a').last().click();
    await ui.see('held for approval', '.page-head');
    await ui.press('Cancel message…');
    await ui.press('Cancel message');
    await ui.see('cancelled', '.page-head');
  });
});
