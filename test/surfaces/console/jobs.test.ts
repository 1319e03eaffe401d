// Ten everyday jobs, each from the console's first screen in at most six interactions. The guide's
// pictures come from here.
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { holdToHalt } from '../http/inbox-fixture.ts';
import { noChromium, openConsole } from './harness.ts';
import { ADA, BOB, Recall, startShop } from './jobs-project.ts';

const TASK = 'A blank field must be 0';
const TASK_ID = 'a-blank-field-must-be-0';

it.skipIf(noChromium)(
  'with Chromium, each everyday job takes at most six interactions',
  { timeout: 900_000 },
  async () => {
    const { scene, api, app, courier, order } = await startShop();
    onTestFinished(async () => {
      try {
        await scene.close();
      } finally {
        await api.close();
      }
    }, 120_000);
    const ui = await openConsole(api.url);
    onTestFinished(() => ui.close());
    const { page, see } = ui;
    const look = (name: string) => ui.checkScreen(`jobs-${name}`);
    const closed = () =>
      page.locator('dialog[open]').waitFor({ state: 'detached', timeout: 120_000 });
    const link = (name: string | RegExp, within = '.view') =>
      page.locator(within).getByRole('link', { name });

    // An interaction is a click, a choice, filling one field, or a key that submits it.
    const follow = (name: string | RegExp, within?: string) => () =>
      link(name, within).first().click();
    const section = (name: string) => () =>
      page.getByRole('navigation').getByRole('link', { name }).first().click();
    const press = (name: string) => () => ui.press(name);
    const fill = (label: string, text: string) => () => page.getByLabel(label).fill(text);
    const find = (text: string) => [
      fill('Find anywhere', text),
      () => page.keyboard.press('Enter'),
    ];

    /** Starts on the first screen. `steps` acts only through `act`, which counts. */
    async function job(
      name: string,
      steps: (act: (...interactions: (() => Promise<unknown>)[]) => Promise<void>) => unknown,
    ) {
      await ui.signIn(api.urlAs('operator,approver'));
      await ui.settled();
      let count = 0;
      await steps(async (...interactions) => {
        for (const interact of interactions) await interact();
        count += interactions.length;
      });
      console.info(`${name}: ${count}`);
      expect(count, name).toBeLessThanOrEqual(6);
    }

    await job('start a task', async (act) => {
      await see(`shop wants to call refund for the user ${ADA}`, '.inbox-card h2');
      await see(/order\s+A-17/, '.inbox-card .arguments');
      await look('inbox');
      await act(
        section('Runs'),
        press('New run'),
        fill('Task; its first line', `${TASK}\nparse("") returns NaN.`),
      );
      await act(() => page.getByRole('checkbox', { name: 'coder' }).check(), press('Show plan'));
      await see(
        /\$5\.00.*a reproduction and 2 candidates.*A blank field.*sh agent\.sh/s,
        '.runs-plan',
      );
      await look('plan');
      await act(press('Start 1 task'));
      await see(TASK, 'h1');
      expect((await api.get(`/runs/2/tasks/${TASK_ID}`)).body).toMatchObject({
        title: TASK,
        live: true,
      });
    });

    await job('watch an agent', async (act) => {
      await act(section('Runs'), follow(TASK));
      await see('candidate 1 of 2', '.table');
      await act(follow('Diff'));
      await see('return 0', '.diff-lines');
      expect((await scene.view('2')).tasks[0].state).toBe('working');
      await look('live-diff');
      scene.step('2', TASK_ID, 1);
      await see('candidate 2 of 2', '.table');
    });

    await job('answer a question', async (act) => {
      await see('What should shipping cost from now on?', '.inbox-card');
      await act(fill('Your answer', '4 euros, and nothing from 50.'), press('Send'));
      await scene.ends('1', 'held');
    });

    await ui.goto('/runs');
    await see(/verified\s+needs review.*no test runs fee\.js:3/s, '[aria-label="Needs you"]');
    await expect
      .poll(
        async () => {
          if (existsSync(scene.clone('2', TASK_ID))) scene.step('2', TASK_ID, 2);
          return (await scene.view('2')).tasks[0].state;
        },
        { timeout: 180_000, interval: 250 },
      )
      .toBe('landed');
    await scene.ends('2', 'landed');
    await see(/confirmed\s+ready on skein\/2/, '[aria-label="Needs you"]');
    await look('board');
    await link(TASK).click();
    await see('text.trim', '.diff-lines');
    await look('confirmed');
    await link('Compare 2 candidates').click();
    await see(/verified\s+outscored.*text === ''/s, '[aria-label="Attempt 2"]');
    await look('candidates');

    await job('review, approve and land', async (act) => {
      await act(follow('Review the diff'));
      await see('no test runs', '.diff-note');
      await look('review');
      await act(press('Approve…'), press('Approve'));
      await closed();
      await scene.ends('1', 'landed');
      expect(readFileSync(join(scene.top, 'fee.js'), 'utf8')).toContain('return 5');
      await act(press('Land…'));
      await see(/Lower the shipping fee.*no test runs fee\.js:3/s, 'dialog');
      await look('land');
      await act(press('Land'));
      await closed();
      expect(readFileSync(join(scene.top, 'fee.js'), 'utf8')).toContain('net >= 50 ? 0 : 4');
    });

    await job("find a customer's message", async (act) => {
      await act(...find('family box'));
      await see(/Family box.*bob@example\.com/s, 'tbody');
      await look('search');
      await act(follow('order', 'tbody'));
      await see('the courier answered 503', '.view');
      expect(await ui.hash()).toContain(order.id);
    });

    await job("see a model's prompt and cost", async (act) => {
      await act(...find(ADA));
      await see('Where is order A-17?', 'tbody');
      await look('search-user');
      await act(follow(ADA, 'tbody'));
      await see(
        /I am vegetarian.*garden box.*Please refund it.*Waits for approval/s,
        '[aria-label=Turns]',
      );
      await look('conversation');
      await act(() =>
        link(/^Prompt/)
          .last()
          .click(),
      );
      await see(
        /\$0\.02 · 4,360 tokens.*Be brief.*I am vegetarian.*Where is order A-17.*Please refund it.*Calls refund/s,
        '.side',
      );
      await look('prompt');
    });
    for (const [tab, shows] of [
      ['Messages', 'Where is order A-17?'],
      ['Approvals', 'wants to call refund'],
      ['Spending', 'By model'],
    ]) {
      await link(tab).click();
      await see(new RegExp(shows, 'i'), '.view');
      await look(`user-${tab.toLowerCase()}`);
    }

    await job('resume a failed step', async (act) => {
      await act(...find(BOB), follow('order', 'tbody'));
      await see(/charge card.*book courier/s, '.view');
      await look('failed-step');
      courier.isDown = false;
      await act(press('Retry'));
      await see('completed', '.page-head');
      expect(courier.steps).toEqual(['charged', 'booked']);
    });

    await job('edit a memory', async (act) => {
      await act(section('Memory'), follow('Is vegetarian'));
      await see(`user ${ADA}`, '.side');
      await act(press('Correct…'), () => page.fill('dialog textarea', 'Is vegan'));
      await look('memory-edit');
      await act(press('Correct'));
      await closed();
      expect(await app.call(Recall, { from: ADA, text: 'vegan vegetarian' })).toEqual(['Is vegan']);
    });
    await ui.goto(`/fleets/shop/user?user=${ADA}&tab=memories`);
    await see('Is vegan', 'tbody');
    await look('user-memories');

    await job('see spending by day', async (act) => {
      await act(section('Spending'));
      // Five attempts at $0.25, four answers at $0.015, and less than a cent for learning from
      // them.
      await see(/Total of 30 days\s+\$1\.31/i, '.stats');
      await see(/By day.*coder.*support.*ada@example\.com.*bob@example\.com/is, '.spending');
      await look('spending');
    });

    await job('halt', async (act) => {
      await act(press('Halt…'), () => holdToHalt(ui));
      await see(/acknowledged\s+.*shop/, 'dialog');
      await look('halt');
      expect((await api.get('/halts')).body.items).toMatchObject([
        { scope: 'global', level: 'HALTED' },
      ]);
    });
  },
);
