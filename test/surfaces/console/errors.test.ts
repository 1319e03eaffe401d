// What the console shows when an action fails, and what it stops showing when data is erased.
import { expect, it, onTestFinished } from 'vitest';
import { agent, defineContract, fleet, NonRetryableError, Type } from '../../../src/entry/index.ts';
import { repository } from '../../features/runs/repositories.ts';
import { startApi } from '../http/fixture.ts';
import { noChromium, openConsole } from './harness.ts';

const JARGON = /\.intent\.|must match|[0-9a-f]{16}|\d bytes|skein [a-z]/;
const Order = defineContract(
  'order',
  Type.Object({ user: Type.String(), text: Type.String({ pattern: '^[a-z ]+$' }) }),
  {
    user: 'user',
  },
);

async function open(options = {}) {
  const world = { isDown: true };
  const pack = agent('pack', { inputs: [Order] }, async ({ text }, ctx) => {
    if (text.startsWith('likes')) {
      ctx.learn(text);
      return;
    }
    try {
      await ctx.step('book', () => {
        if (world.isDown) throw new NonRetryableError('the courier is down');
      });
    } finally {
      if (text === 'tidy') await ctx.step('clean up', () => {});
    }
  });
  const api = await startApi({ fleets: [fleet({ name: 'shop', agents: [pack] })], ...options });
  onTestFinished(() => api.close());
  const [app] = api.fleets;
  const send = async (user, text) => {
    const { id } = await app.send(Order, { user, text });
    await app.settled();
    return id;
  };
  const ui = await openConsole(api.url);
  onTestFinished(() => ui.close());
  return { api, app, ui, world, send };
}

it.skipIf(noChromium)(
  'with Chromium, the errors of forms and buttons are written for the page',
  { timeout: 400_000 },
  async () => {
    const cwd = repository('errors', {
      'skein.yaml': 'checks: ["true"]\nagents: { script: { command: "true" } }\n',
    });
    const { api, ui, world, send } = await open({ cwd });
    const failure = async (text) => {
      await ui.see(text, '.failure');
      const shown = (await ui.page.innerText('.failure')).trim();
      expect(shown).not.toMatch(JARGON);
      return shown;
    };
    const plain = await send('ada', 'kettle');
    const tidy = await send('ada', 'tidy');

    await ui.goto('/runs/new');
    await ui.page.getByLabel('Task; its first line').fill('  ');
    await ui.page.getByRole('checkbox', { name: 'script' }).check();
    await ui.press('Show plan');
    expect(await failure('Task')).toBe('Task: must not be empty');
    await ui.shot('errors-task');

    await ui.goto('/fleets/shop');
    await ui.press('Send…');
    await ui.page.getByLabel('Data (JSON)').fill('{ "text": "17" }');
    await ui.press('Send');
    expect(await failure('user')).toBe('user: is missing\ntext: does not have the required format');
    await ui.shot('errors-send');
    await ui.press('Close');

    world.isDown = false;
    await ui.goto(`/fleets/shop/messages/${tidy}`);
    await ui.press('Retry…');
    await ui.see(/book/, 'dialog');
    await ui.press('Retry');
    await ui.see('Retried', '.toasts');
    await ui.until(async () =>
      expect((await api.get(`/fleets/shop/messages/${tidy}/result`)).body.state).toBe('completed'),
    );

    await api.post('/halts', { reason: 'audit' });
    await ui.goto(`/fleets/shop/messages/${plain}`);
    await ui.press('Retry');
    await failure(/HALTED.*audit.*Lift the halt/s);
    await ui.see('the courier is down', '.view');
    await ui.shot('errors-halt');

    // The next step also arrives from a command that the server runs as a process.
    const choice = { task: 'Write notes', agents: ['script'] };
    const { plan } = (await api.post('/run-plans', choice)).body;
    expect((await api.post('/runs', { ...choice, plan })).body).toMatchObject({
      code: 'policy',
      step: { action: 'lift-halt' },
    });
  },
);

it.skipIf(noChromium)(
  'with Chromium, an open view drops the data of an erased user',
  { timeout: 400_000 },
  async () => {
    const { api, app, ui, send } = await open();
    const views = {
      ada: '/memory?memory=fleet-shop',
      bob: '/fleets/shop/user?user=bob&tab=memories',
      cyd: '/fleets/shop/user?user=cyd',
      dee: '/search?q=dee+tea&in=data',
    };
    for (const [user, view] of Object.entries(views)) {
      await send(user, `likes ${user} tea`);
      await ui.goto(view);
      await ui.see(`likes ${user} tea`, '.view');
      expect((await api.post('/fleets/shop/users/forget', { user })).status).toBe(200);
      await ui.until(async () =>
        expect(await ui.page.innerText('.view'), view).not.toContain(`likes ${user} tea`),
      );
    }

    // Reading a memory that is closed writes to its ledger, so an open view must read it only after
    // a change.
    await send('eve', 'likes eve tea');
    await app.close();
    const version = async () => (await api.get('/memories')).body.items[0].version;
    await api.get('/memories/search?memory=fleet-shop');
    const before = await version();
    await api.get('/memories/search?memory=fleet-shop');
    expect(await version()).toBe(before);
  },
);
