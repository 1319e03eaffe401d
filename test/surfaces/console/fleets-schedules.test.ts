import { expect, it, onTestFinished } from 'vitest';
import { agent, defineContract, fleet, Type } from '../../../src/entry/fleet.ts';
import { embeddedPlace } from '../../features/fleet/places.ts';
import { startApi } from '../http/fixture.ts';
import { noChromium, openConsole } from './harness.ts';

it.skipIf(noChromium)("with Chromium, a fleet's page lists a schedule that was set at run time", async () => {
  const Digest = defineContract('digest', Type.Null());
  const place = embeddedPlace();
  const app = await place.open(fleet({ name: 'news', agents: [agent('writer', { inputs: [Digest] }, () => {})] }));
  await app.setSchedule({ name: 'year in review', cron: '0 0 1 1 *', contract: Digest, data: null });
  expect(await app.pauseSchedule('year in review')).toBe(true);
  const api = await startApi({ home: place.home });
  onTestFinished(() => api.close());
  const ui = await openConsole(api.urlAs('operator'));
  onTestFinished(() => ui.close());

  await ui.goto('/fleets/news');
  await ui.see(/year in review.*0 0 1 1.*paused/s);
  await ui.checkScreen('fleets-schedules');
});
