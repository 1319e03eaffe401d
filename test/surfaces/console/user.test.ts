import { expect, it, onTestFinished } from 'vitest';
import { runCli } from '../../features/fleet/places.ts';
import { SDKS } from '../../features/fleet/llm/sdks.ts';
import { chatDesk, Order, Recall } from '../http/chat-desk.ts';
import { startApi } from '../http/fixture.ts';
import { MARKUP } from '../http/fleets-desk.ts';
import { noChromium, openConsole } from './harness.ts';

const USER = 'ada@example.com';
const INTERNAL = /.*(?:\[call |skein-tool|host\/flow).*/g;

it.skipIf(noChromium)(
  "with Chromium, a user's page leads from a search to their prompts, memories and approvals",
  { timeout: 400_000 },
  async () => {
    const { support, definition } = await chatDesk(SDKS[0]);
    const api = await startApi({ fleets: [definition] });
    onTestFinished(() => api.close());
    const [app] = api.fleets;
    await app.send(Order, { from: USER, contact: { mail: 'billing@ada.example', note: MARKUP } });
    for (const text of ['Remember: Is vegetarian', `Where is my order? ${MARKUP}`]) {
      await app.call(support.contract, { chat: 'c1', user: USER, text });
      await app.settled();
    }
    await app.send(support.contract, { chat: 'c1', user: USER, text: 'Please refund A-17' });
    const ui = await openConsole(api.url);
    onTestFinished(() => ui.close());
    const click = (name) => ui.page.locator('.view').getByRole('link', { name }).first().click();
    const hasNoMarkup = async () =>
      expect(await ui.page.locator('.view img, .view script').count()).toBe(0);

    await ui.see(`desk wants to call refund for the user ${USER}`, '.inbox-card h2');
    await ui.page.getByPlaceholder('Find a task').fill('billing@ada');
    await ui.page.keyboard.press('Enter');
    await ui.see(/In the data of messages.*contact\.mail billing@ada\.example/s, '.view');
    await hasNoMarkup();
    await ui.checkScreen('user-search');

    await click(USER);
    await ui.see(
      /Remember: Is vegetarian.*You said: Where is my order.*refund A-17.*Waits for approval/s,
      '[aria-label=Turns]',
    );
    expect(
      await ui.page
        .locator('.user-steps')
        .first()
        .getByRole('link', { name: /^Prompt/ })
        .count(),
    ).toBe(1);
    await ui.checkScreen('user-conversation');
    await ui.page
      .getByRole('link', { name: /^Prompt/ })
      .last()
      .click();
    await ui.see(
      /\$0\.0006.*Be brief.*Remember.*Where is my order.*Background notes.*refund A-17.*Calls refund/s,
      '.side',
    );
    await hasNoMarkup();
    await ui.checkScreen('user-prompt');

    await click('Approvals');
    await ui.see('wants to call refund', '.inbox-card');
    await ui.checkScreen('user-approvals');

    await click('Spending');
    await ui.see('$0.003', '.stats');
    await ui.checkScreen('user-spending');

    await click('Memories');
    await ui.press('Correct…');
    expect(await ui.page.inputValue('dialog textarea')).toBe('Is vegetarian');
    await ui.page.fill('dialog textarea', 'Is vegan');
    await ui.press('Correct');
    await ui.see('Is vegan', 'tbody');
    await ui.checkScreen('user-memories');
    expect(await app.call(Recall, { from: USER, text: 'vegan vegetarian' })).toEqual(['Is vegan']);

    await ui.goto('/memory');
    await click('Is vegan');
    await ui.see(`user ${USER}`, '.side');
    expect(await ui.page.innerHTML('.view')).not.toContain('~user');
    await ui.checkScreen('user-memory-view');
    await ui.press('Erase…');
    await ui.press('Erase');
    await ui.see('Nothing found', '.view');

    await ui.signIn(api.urlAs('viewer'), '/fleets/desk?tab=users');
    await ui.see(USER, 'tbody');
    await ui.checkScreen('user-list');
    await click(USER);
    await click('Memories');
    await ui.see('needs the operator role', '.view');
    await click('Messages');
    await ui.see('text "Please refund A-17"', 'tbody');
    await ui.checkScreen('user-messages');
  },
);

it.skipIf(noChromium)(
  'with Chromium, neither the console nor the CLI shows the internal names under which a tool call is stored',
  { timeout: 400_000 },
  async () => {
    const { support, definition } = await chatDesk(SDKS[0]);
    const api = await startApi({ fleets: [definition] });
    onTestFinished(() => api.close());
    const ids = [];
    for (const chat of ['c1', 'c2', 'c3']) {
      ids.push(
        (
          await api.fleets[0].send(support.contract, {
            chat,
            user: USER,
            text: 'Please refund A-17',
          })
        ).id,
      );
    }
    const waiting = async () => (await api.get('/approvals')).body.items;
    await expect.poll(waiting, { timeout: 60_000 }).toHaveLength(3);
    const approvals = await waiting();
    expect(approvals[0].reason).toMatch(/\[call 1\]$/);
    const [approved, rejected, held] = ids.map((id) =>
      approvals.find(({ correlation }) => correlation === id),
    );
    const shown = [];
    const skein = async (...args) => {
      const { out, err } = await runCli([...args, '--home', api.home], true);
      shown.push(...((out + err).match(INTERNAL) ?? []).map((line) => `skein ${args[0]}: ${line}`));
      return out + err;
    };
    expect(await skein('approve', approved.id)).toContain('the tool call is released');
    expect(await skein('reject', rejected.id, '-m', 'too late')).toContain(
      'the tool call is denied',
    );
    await Promise.all(ids.slice(0, 2).map((id) => api.fleets[0].result(id)));
    const review = await skein('review');
    expect(review.match(/A-17/g)).toEqual(['A-17']);
    expect(review).toEqual(expect.stringContaining('order: A-17'));
    expect(await skein('messages')).toContain('desk/tool call');
    for (const id of ids) expect(await skein('explain', id)).toContain('needs approval');
    expect(await skein('explain', ids[1], '--trace')).toContain('agent tool call');
    expect(await skein('postmortem', 'desk')).toContain('fleet/desk#');
    for (const line of [
      'status',
      'status desk',
      'logs desk',
      'dlq',
      'dlq groups',
      'verify --all',
      'dlq --run host/none',
      'dlq show x --run desk',
      'flow',
    ]) {
      await skein(...line.split(' '));
    }

    const ui = await openConsole(api.url);
    onTestFinished(() => ui.close());
    await ui.see(/order\s+A-17/, '.inbox-card .arguments');
    expect((await ui.page.innerText('.inbox-card')).match(/A-17|[{}]/g)).toEqual(['A-17']);
    await ui.checkScreen('tool-approval');
    await ui.press('Approve…');
    await ui.checkScreen('tool-approval-dialog');
    await ui.page.keyboard.press('Escape');
    const ledger = `/ledger/${encodeURIComponent('host/flow/desk')}`;
    const views = [
      '/inbox',
      '/search',
      '/fleets/desk',
      '/fleets/desk?tab=users',
      `/fleets/desk/user?user=${USER}`,
      '/dead-letters',
      '/policy',
      '/ledger',
      ledger,
      `${ledger}?q=requested`,
    ];
    for (const id of ids.slice(1)) {
      const { items } = (await api.get(`/fleets/desk/messages/${id}/timeline`)).body;
      views.push(
        ...items.map(
          (event) => `/fleets/desk/messages/${id}?event=${encodeURIComponent(event.id)}`,
        ),
      );
    }
    for (const view of views) {
      await ui.goto(view);
      await ui.settled();
      shown.push(
        ...((await ui.page.innerText('body')).match(INTERNAL) ?? []).map(
          (line) => `${view}: ${line}`,
        ),
      );
    }
    expect(shown).toEqual([]);
    await ui.goto(`/fleets/desk/messages/${ids[2]}?event=${held.messageId}`);
    await ui.see(/Calls refund\s+order\s+A-17/, '.side');
    await ui.checkScreen('tool-timeline');
    await ui.goto(`${ledger}?q=requested`);
    await ui.see('agent tool call waits for approval', 'tbody');
    await ui.checkScreen('tool-ledger');
  },
);
