// The inbox in a real browser, before live fleets and a live memory. The tests build on each other.
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import supportDesk from '../../../examples/support-desk/fleet.ts';
import { agent, defineContract, fleet, Type } from '../../../src/entry/index.ts';
import { repository, request, runToEnd, shell } from '../../features/runs/repositories.ts';
import { startApi } from '../http/fixture.ts';
import { disputedMemory, holdToHalt, itemsOf, MARKUP, Order, till } from '../http/inbox-fixture.ts';
import { noChromium, openConsole } from './harness.ts';

describe.skipIf(noChromium)('with Chromium, the inbox', () => {
  const { state, definition } = till();
  let api, ui, memory;
  const card = (label) => `.inbox-card:has(.badge:text-is("${label}"))`;
  const gone = (label) =>
    ui.until(async () => expect(await ui.page.locator(card(label)).count()).toBe(0));

  beforeAll(async () => {
    const cwd = repository('inbox', {
      'a.txt': 'a\n',
      'skein.yaml': 'checks: ["test -f a.txt"]\n',
    });
    const spender = agent('spender', { inputs: [Order], budget: { usd: 1 } }, (_, ctx) =>
      ctx.spend({ usd: 2 }),
    );
    api = await startApi({
      cwd,
      fleets: [supportDesk, definition, fleet({ name: 'lab', agents: [spender] })],
    });
    ui = await openConsole(api.url);
  }, 120_000);
  afterAll(async () => {
    try {
      await ui?.close();
    } finally {
      await memory?.close();
      await api?.close();
    }
  });

  it('is the first screen, and fills by itself; markup stays text', async () => {
    await ui.see('Nothing needs you', '.view');
    await ui.checkScreen('inbox-empty');
    const [support, shop, lab] = api.fleets;
    await lab.send(Order, { cents: 1, note: '' }); // its alert fires within ten seconds
    const Ticket = supportDesk.agents[0].inputs[0];
    await support.call(Ticket, { id: 't1', customer: 'c7', text: 'the kettle leaks' });
    await support.send(Ticket, { id: MARKUP, customer: 'c7', text: 'the kettle leaks' });
    state.isBroken = true;
    await shop.send(Order, { cents: 1, note: MARKUP });
    memory = await disputedMemory(api.home);
    await runToEnd(
      api.cwd,
      request(api.cwd, {
        messages: ['Own <i>it</i>'],
        agents: [shell('owner', 'echo x > CODEOWNERS')],
      }),
    );
    await ui.see(/Own <i>it<\/i>.*repository-config/s, card('Held change'));
    for (const label of ['Approval', 'Memory conflict']) await ui.see(MARKUP, card(label));
    await ui.see(MARKUP, '.cause');
    await ui.checkView('/inbox', { name: 'inbox-all', shows: 'refunds above 50.00 need a person' });
    expect(await ui.page.locator('.view img, .view h2 i, .view .code b').count()).toBe(0);
    expect(await ui.page.getAttribute(`${card('Held change')} a`, 'href')).toMatch(
      /^#\/runs\/1\/tasks\/own/,
    );
  });

  it('approves a refund from the keyboard', async () => {
    await ui.goto('/inbox?kind=approval');
    await gone('Held change');
    await ui.see('79.9', card('Approval'));
    await ui.page.keyboard.press('j');
    await ui.page.keyboard.press('a');
    await ui.see('79.9', 'dialog');
    await ui.checkScreen('inbox-approve');
    await ui.page.fill('dialog textarea', 'a known defect');
    await ui.press('Approve');
    await ui.see('No approvals', '.view');
    const paid = async () =>
      (await api.fleets[0].status()).agents.find(({ name }) => name === 'pay').done;
    await expect.poll(paid).toBe(2);
  });

  it('shows all of a message that is approved, and marks what is invisible in keys and values', async () => {
    const Pay = defineContract('bank.intent.pay.v1', Type.Object({}));
    const policy =
      '@approval("payouts need a person") forbid (principal, action == Action::"bank.intent.pay.v1", resource);';
    const bank = await fleet({
      name: 'bank',
      policy,
      agents: [agent('pay', { inputs: [Pay] }, () => {})],
    }).open({
      home: api.home,
    });
    api.fleets.push(bank);
    await bank.send(Pay, {
      note: `${'word '.repeat(200)}end\ufe0f\u{e0068}\u{e0069}`,
      to: { bank: { account: { 'iban\u200b': 'DE\u316402' } } },
    });
    await ui.press('Approve…');
    await ui.see(
      /5 invisible characters.*endU\+FE0F hidden text “hi”.*"ibanU\+200B": "DEU\+316402"/s,
      'dialog',
    );
    expect(await ui.page.$eval('dialog .code', (box) => box.scrollHeight - box.clientHeight)).toBe(
      0,
    );
    await ui.checkScreen('inbox-invisible');
    await ui.press('Approve');
    await gone('Approval');
  });

  it('retries a dead letter', async () => {
    await ui.goto('/inbox');
    await ui.page.getByRole('link', { name: 'Show each dead letter' }).click();
    await ui.page.click(`${card('Dead letter')} summary`);
    await ui.see(/note.*bold.*the bank said/s, `${card('Dead letter')} details`);
    state.isBroken = false;
    await ui.press('Retry');
    await gone('Dead letter');
    await expect.poll(() => state.handled).toEqual([MARKUP]);
  });

  it('resolves a memory conflict', async () => {
    await ui.goto('/inbox');
    const [{ sides }] = await itemsOf(api, 'conflict');
    await ui.page
      .locator('.inbox-side', { hasText: 'agent:memory/bob' })
      .getByRole('button')
      .click();
    await ui.page.click('dialog [type=submit]');
    await gone('Memory conflict');
    const archived = Object.fromEntries(
      sides.map(({ author, id }) => [author, memory.get(id).archived]),
    );
    expect(archived).toEqual({ 'agent:memory/ann': true, 'agent:memory/bob': false });
  });

  it('shows an alert with its runbook', async () => {
    await ui.goto('/inbox?kind=alert');
    await ui.see(/Fleet lab: the budget .*monitoring\.md#budget-exhausted/s, card('Alert'));
    await ui.see('budget', `${card('Alert')} .markdown`);
    await ui.shot('inbox-alert');
  });

  it('halts a fleet only when the button is held, and an operator cannot resume it', async () => {
    await ui.signIn(api.urlAs('operator'), '/inbox');
    await ui.page.keyboard.press('H');
    await ui.page.selectOption('dialog select', 'host/flow/till');
    await ui.see('It reaches: fleet/till.', '.halt-plan');
    await ui.page.getByLabel('Reason').fill(MARKUP);
    await ui.checkScreen('inbox-halt');
    await ui.page.$eval('.hold', (button) =>
      ['pointerdown', 'pointerup', 'click'].map((type) => button.dispatchEvent(new Event(type))),
    );
    expect(await ui.page.textContent('.halt-report')).toBe('');
    await holdToHalt(ui);
    await ui.see(/halt\/1 is in force.*acknowledged\s+host\/flow\/till/s, 'dialog');
    await ui.press('Close');
    await ui.goto('/mesh');
    await ui.see(/Fleet till is halted by ada .*<b>bold<\/b>/, '.halted');
    expect(await ui.page.getAttribute('.halted button', 'aria-disabled')).toBe('true');
    expect((await api.get('/halts')).body.total).toBe(1);
  });
});
