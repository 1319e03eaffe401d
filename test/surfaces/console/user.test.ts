import { expect, it, onTestFinished } from 'vitest';
import { SDKS } from '../../features/llm/sdks.ts';
import { chatDesk, Order, Recall } from '../http/chat-desk.ts';
import { startApi } from '../http/fixture.ts';
import { MARKUP } from '../http/fleets-desk.ts';
import { noChromium, openConsole } from './harness.ts';

const USER = 'ada@example.com';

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
    const hasNoMarkup = async () => expect(await ui.page.locator('.view img, .view script').count()).toBe(0);

    await ui.see(`desk wants to call refund for the user ${USER}: order A-17`, '.inbox-card h2');
    await ui.page.getByPlaceholder('Find a message').fill('billing@ada');
    await ui.page.keyboard.press('Enter');
    await ui.see(/In the data of messages.*contact\.mail billing@ada\.example/s, '.view');
    await hasNoMarkup();
    await ui.checkScreen('user-search');

    await click(USER);
    await ui.see(/Remember: Is vegetarian.*You said: Where is my order.*refund A-17.*Waits for approval/s, '[aria-label=Turns]');
    await ui.checkScreen('user-conversation');
    await ui.page
      .getByRole('link', { name: /^Prompt/ })
      .last()
      .click();
    await ui.see(/\$0\.0006.*Be brief.*Remember.*Where is my order.*Background notes.*refund A-17.*Calls refund/s, '.side');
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

    await ui.signIn(api.urlAs('viewer'), `/fleets/desk/user?user=${USER}&tab=memories`);
    await ui.see('needs the operator role', '.view');
    await click('Messages');
    await ui.see('text "Please refund A-17"', 'tbody');
    await ui.checkScreen('user-messages');
  },
);
