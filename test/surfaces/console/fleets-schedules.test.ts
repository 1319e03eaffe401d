import { expect, it, onTestFinished } from 'vitest';
import { agent, defineContract, fleet, Type } from '../../../src/entry/fleet.ts';
import { embeddedPlace } from '../../features/fleet/places.ts';
import { startApi } from '../http/fixture.ts';
import { noChromium, openConsole } from './harness.ts';
import { operateSchedules } from './schedules-journey.ts';

const Digest = defineContract('digest', Type.Null());
const schedule = (name) => ({ name, cron: '0 0 1 1 *', contract: Digest, data: null });

it.skipIf(noChromium)(
  'with Chromium, an operator pages, searches, pauses and deletes schedules, also in a stopped fleet',
  { timeout: 200_000 },
  async () => {
    const place = embeddedPlace();
    const agents = [agent('writer', { inputs: [Digest] }, () => {})];
    const app = await place.open(
      fleet({ name: 'news', agents, schedules: [schedule('year-in-review')] }),
    );
    const api = await startApi({ home: place.home });
    onTestFinished(() => api.close());
    const ui = await openConsole(api.urlAs('operator'));
    onTestFinished(() => ui.close());
    await operateSchedules({ ui, app, fleet: 'news', schedule });

    await ui.press('Erase user…');
    await ui.page.fill('dialog input', 'erase');
    await ui.press('Erase user');
    await ui.see(/Erased.*Schedules\s+<b>reminder<\/b>/s, '[role=status]');
    await ui.see('No schedules', '.view');

    await app.drain();
    await ui.goto('/fleets/news?tab=schedules&schedule=review');
    await ui.see(/stopped.*year-in-review.*in code/s, '.view');
    expect(await ui.page.locator('tbody button').allInnerTexts()).toEqual(['Pause']);
    await ui.press('Pause', 'tbody');
    await ui.see('paused', 'tbody');

    await ui.signIn(api.urlAs('viewer'), '/fleets/news?tab=schedules&schedule=review');
    await ui.see('Resume', 'tbody button[aria-disabled=true]');
  },
);
