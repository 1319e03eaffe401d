import { readFileSync } from 'node:fs';
import { expect, it, onTestFinished } from 'vitest';
import { SDKS } from '../../features/fleet/llm/sdks.ts';
import { until } from '../../support/poll.ts';
import { chatDesk, Order } from '../http/chat-desk.ts';
import { startApi } from '../http/fixture.ts';
import { noChromium, openConsole } from './harness.ts';

const USER = 'auth0|ada/1';

it.skipIf(noChromium)(
  'with Chromium, an export has its own file name, and the spending of a turn that waits for approval',
  { timeout: 200_000 },
  async () => {
    const { support, definition } = await chatDesk(SDKS[0]);
    const api = await startApi({ fleets: [definition] });
    onTestFinished(() => api.close());
    const [app] = api.fleets;
    await app.send(support.contract, { chat: 'c1', user: USER, text: 'Please refund A-17' });
    const data = { from: USER, contact: { mail: '', note: '' } };
    await app.setSchedule({ name: 'yearly order', cron: '0 0 1 1 *', contract: Order, data });
    await until(async () => (await app.approvals()).length === 1);
    const ui = await openConsole(api.url);
    onTestFinished(() => ui.close());
    const exportUser = async () =>
      (await Promise.all([ui.page.waitForEvent('download'), ui.press('Export')]))[0];

    await ui.goto(`/fleets/desk/user?user=${encodeURIComponent(USER)}&tab=spending`);
    await ui.see('$0.0006', '.stats');
    const first = await exportUser();
    await ui.see(/Exported.*yearly order.*\$0\.0006/s, '[role=status]');
    const { usd, tokens } = (await api.get(`/spending?fleet=desk&user=${encodeURIComponent(USER)}`))
      .body.total;
    expect(JSON.parse(readFileSync(await first.path(), 'utf8')).report.spending).toEqual({
      usd,
      tokens,
    });

    const second = await exportUser();
    expect(first.suggestedFilename()).toMatch(/^desk-auth0_ada_1-[\dT.-]+Z\.json$/);
    expect(second.suggestedFilename()).not.toBe(first.suggestedFilename());
  },
);
