// Operating schedules in the console, for an embedded fleet and for a cluster.
import { expect } from 'vitest';

/**
 * `schedule` makes the options of a schedule of this name that is not due. `ui` is signed in as an
 * operator.
 */
export async function operateSchedules({ ui, app, fleet, schedule }) {
  const names = Array.from({ length: 55 }, (_, index) => `report ${100 + index}`);
  await Promise.all(names.map((name) => app.setSchedule(schedule(name))));
  await app.forUser('ann').setSchedule(schedule('<b>reminder</b>'));
  const rows = () => ui.page.locator('tbody tr').count();

  await ui.goto(`/fleets/${fleet}?tab=schedules`);
  await ui.see('report 100', 'tbody');
  expect(await rows()).toBe(50);
  await ui.press('Next');
  await ui.see(/report 154.*<b>reminder<\/b> of ann/s, 'tbody');
  await ui.checkScreen('fleets-schedules');

  await ui.page.getByLabel('Search schedules').fill('REPORT 117');
  await ui.page.keyboard.press('Enter');
  await ui.until(async () => expect(await rows()).toBe(1));
  await ui.press('Delete…', 'tbody');
  await ui.press('Delete');
  await ui.see('No schedule matches', '.view');
  expect((await app.schedules()).map(({ name }) => name)).not.toContain('report 117');

  await ui.goto(`/fleets/${fleet}/user?user=ann&tab=schedules`);
  await ui.see('<b>reminder</b>', 'tbody');
  await ui.press('Pause', 'tbody');
  await ui.see('paused', 'tbody');
  expect(await app.forUser('ann').schedules()).toMatchObject([{ paused: true }]);
  await ui.press('Resume', 'tbody');
  await ui.see('Pause', 'tbody');
  expect(await app.forUser('ann').schedules()).toMatchObject([{ paused: false }]);
}
