// A fleet's mesh and its people in a real browser. The tests build on each other.
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { Ask, Broadcast, joinMesh } from '../../../src/entry/index.ts';
import { SAFE, Switch } from '../../features/fleet/mesh/meshes.ts';
import { office, Price, Vote } from '../../features/fleet/mesh/people.ts';
import { LONG_LEASE, remote } from '../../features/fleet/mesh/remote-members.ts';
import { startApi } from '../http/fixture.ts';
import { MARKUP } from '../http/inbox-fixture.ts';
import { noChromium, openConsole } from './harness.ts';

describe.skipIf(noChromium)("with Chromium, a fleet's mesh members", () => {
  let api, app, ui, workers;
  const policy = `forbid (principal, action == Action::"${Ask.type}", resource) when { context.input.text == "secret" };`;
  const send = async (verb, field, text, to = '') => {
    await ui.goto(`/mesh?verb=${verb.toLowerCase()}`);
    await ui.page.getByRole('textbox', { name: field }).fill(text);
    await ui.page.getByLabel('To (optional)').fill(to);
    await ui.press(verb);
  };

  beforeAll(async () => {
    api = await startApi({ fleets: [office({ policy })] });
    [app] = api.fleets;
    workers = await joinMesh({
      home: api.home,
      fleet: 'office',
      members: Array.from({ length: 70 }, (_, i) => `worker-${i}`),
      offers: [Ask, Broadcast],
      answer: (_, { member }) => (member === 'worker-7' ? 'busy' : 'ready'),
    });
    ui = await openConsole(api.urlAs('operator,approver'));
  }, 120_000);
  afterAll(async () => {
    try {
      await ui?.close();
    } finally {
      await workers?.leave();
      await api?.close();
    }
  });

  it('are listed live, the slowest first, and can be found', async () => {
    await ui.goto('/mesh');
    await ui.see(/^buyer\s+up\s+–\s+F\s+person/, '[aria-label=Members] tbody');
    await app.mesh.quarantine(['worker-69']);
    await ui.page.getByLabel('State').selectOption('quarantined');
    await ui.see(/^worker-69\s+quarantined[^]*local process/, '[aria-label=Members] tbody');
    const { items } = (await api.get('/fleets/office/members?order=slowest&q=worker-&limit=500'))
      .body;
    const impedances = items.map(({ impedanceMs }) => impedanceMs ?? -1);
    expect(items.length).toBe(70);
    expect(impedances).toEqual(impedances.toSorted((a, b) => b - a));
  });

  it('answer a question, a human member through the inbox, with markup escaped', async () => {
    await send('Ask', 'Question', MARKUP);
    await ui.page.locator('.send-result').getByRole('link', { name: 'inbox' }).click();
    await ui.see(`ada asks desk`, '.inbox-card');
    await ui.see(MARKUP, '.inbox-card');
    await ui.page.getByLabel('Your answer').fill(`<i>fine</i>`);
    await ui.press('Answer');
    await ui.see('No requests', '.view');
    await ui.goto('/mesh');
    await ui.see(
      /71 of 71 members answered.*ready\s+68\s+worker-0.*<i>fine<\/i>\s+1\s+desk/s,
      '.send-result',
    );
    await ui.checkScreen('members-ask');
  });

  it('are not sent a question that the policy forbids, and an operator can withdraw an unanswered question', async () => {
    await send('Ask', 'Question', 'secret');
    await ui.see(/Not sent: a policy or a halt.*a policy forbids it/s, '.send-result');
    await ui.shot('members-refused');
    await send('Ask', 'Question', 'anyone?', 'desk');
    const open = async () => (await api.get('/questions')).body.items.length;
    await expect.poll(open, { timeout: 30_000 }).toBe(1);
    await ui.press('Withdraw');
    await ui.see('withdrawn', '.send-result');
    await expect.poll(open, { timeout: 30_000 }).toBe(0);
  });

  it('receive a task and a broadcast sent from the console', async () => {
    await send('Delegate', 'Task', 'count');
    await ui.see('bot has done the task', '.send-result');
    await send('Broadcast', 'Message', 'We close at noon');
    await ui.see(
      /69 of 70 members received it.*Delivered to the inbox.*desk.*Quarantined.*worker-69/s,
      '.send-result',
    );
  });

  it('who are human answer through buttons or a form built from the contract, see validation errors, and may decline', async () => {
    const vote = app.mesh.gather(Vote, { who: 'ann', note: MARKUP }, { members: ['reviewer'] });
    const price = app.call(Price, { item: 'tea' });
    await ui.goto('/inbox?kind=request');
    await ui.see('Refund it?', '.inbox-card');
    await ui.page.getByLabel('cents').fill('0');
    await ui.page.getByLabel('currency').selectOption('EUR');
    await ui.press('Answer');
    await ui.see(/cents/, '.inbox-card .failure');
    await ui.checkScreen('members-inbox');
    expect(await ui.page.locator('.view img').count()).toBe(0);
    await ui.page.getByLabel('cents').fill('250');
    await ui.press('Answer');
    expect(await price).toEqual({ cents: 250, currency: 'EUR' });
    await ui.press('No');
    expect((await vote).answers).toMatchObject([{ member: 'reviewer', value: false }]);
    await ui.press('Acknowledge');
    await ui.see('No requests', '.view');

    const task = app.mesh.delegate('sweep', { members: ['desk'] });
    await ui.press('Decline…');
    await ui.page.fill('dialog textarea', 'no broom');
    await ui.press('Decline');
    expect(await task).toMatchObject({
      outcome: 'failed',
      error: expect.stringContaining('ada declined: no broom'),
    });
  });

  it('are listed with their escalated conflict, and are released from the inbox', async () => {
    const handlers = { prepare: (_, ctx) => ctx.conflict(MARKUP), commit() {} };
    const cache = await joinMesh({
      home: api.home,
      fleet: 'office',
      members: ['cache'],
      actions: [Switch],
      ...handlers,
    });
    await app.mesh.act(Switch, { version: 1 });
    await ui.goto('/mesh');
    await ui.see(/cache\s+escalated\s+DATA_CONTRADICTION/, '[aria-label="Open conflicts"] tbody');
    await ui.goto('/inbox?kind=request');
    await ui.see('Release these members from quarantine?', '.inbox-card');
    await ui.press('Yes');
    await expect
      .poll(async () => (await app.mesh.status()).conflicts, { timeout: 30_000 })
      .toEqual([]);
    await cache.leave();
  });

  it('are listed as not connected while offline, beside the actions that are retained for their return', async () => {
    const { token } = await app.createMemberToken({ members: ['kiosk'], ...LONG_LEASE });
    const { joined } = await remote({
      url: api.origin,
      token,
      members: ['kiosk'],
      actions: [Switch],
      commit() {},
    });
    await app.mesh.act(Switch, { version: 1 }, { ...SAFE, keep: true });
    await joined.leave();
    await ui.goto('/mesh');
    await ui.see('Enrolled, but not connected (1): kiosk', '.view');
    await ui.see(/switch\.v1\s+all members/, '[aria-label="Current values"] tbody');
  });
});
