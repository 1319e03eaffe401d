import { expect, test } from 'vitest';
import { ClockReport, fleet } from '../../../src/features/fleet/index.ts';
import { Timetable } from '../../../src/features/fleet/schedules.ts';
import { agent, defineContract, Type } from '../../../src/index.ts';
import { newHome, opened } from './running-fleets.ts';

const Tick = defineContract('clock.event.tick.v1', Type.Object({ at: Type.Integer() }));
const HOUR = 3_600_000;
const schedule = (more) => ({ cron: '@hourly', contract: Tick, data: (at) => ({ at: at.getTime() }), ...more });
const due = (more, after, now) =>
  new Timetable('test', schedule(more))
    .due(Date.parse(after), Date.parse(now))
    .map((at) => new Date(at).toISOString().slice(5, 16));

function clock(more) {
  const ticks = [];
  const note = agent('note', { inputs: [Tick], order: 'all' }, ({ at }) => void ticks.push(at));
  return { ticks, definition: fleet({ name: 'clock', agents: [note], schedules: [schedule(more)] }) };
}

test('catchUp decides which missed ticks are due, and a tick that is only just late always is', () => {
  const outage = ['2030-01-01T00:00:00Z', '2030-01-01T03:30:00Z'];
  expect(due({}, ...outage)).toEqual(['01-01T03:00']);
  expect(due({ catchUp: 'all' }, ...outage)).toEqual(['01-01T01:00', '01-01T02:00', '01-01T03:00']);
  expect(due({ catchUp: 'none' }, ...outage)).toEqual([]);
  expect(due({ catchUp: 'none' }, outage[0], '2030-01-01T03:00:59Z')).toEqual(['01-01T03:00']);
  expect(due({}, '2030-01-01T03:00:00Z', outage[1])).toEqual([]);
});

test('a daily tick is due once on the days on which its time is skipped or repeated', () => {
  const berlin = { cron: '30 2 * * *', timeZone: 'Europe/Berlin', catchUp: 'all' };
  expect(due(berlin, '2030-03-29T12:00Z', '2030-04-01T12:00Z')).toEqual(['03-30T01:30', '03-31T01:00', '04-01T00:30']);
  expect(due(berlin, '2030-10-25T12:00Z', '2030-10-28T12:00Z')).toEqual(['10-26T00:30', '10-27T00:30', '10-28T01:30']);
  expect(due({ ...berlin, catchUp: 'latest' }, '2030-10-27T00:30Z', '2030-10-27T01:45Z')).toEqual([]);
});

test('a long outage yields every tick once, however often the time is reported and the fleet reopened', async () => {
  const { ticks, definition } = clock({ catchUp: 'all' });
  const home = newHome();
  const start = Date.now();
  for (const hours of [0, 250, 250, 100, 251]) {
    const app = await opened(definition, { home });
    await app.send(ClockReport, { schedule: Tick.type, now: start + hours * HOUR });
    await app.settled();
    await app.close();
  }
  const first = (Math.floor(start / HOUR) + 1) * HOUR;
  expect(ticks).toEqual(Array.from({ length: 251 }, (_, i) => first + i * HOUR));
});

test('real time drives a schedule without a gap or a repeat across a restart', async ({ annotate }) => {
  await annotate('waits for two ticks of a second each');
  const { ticks, definition } = clock({ cron: '* * * * * *' });
  const home = newHome();
  for (const count of [1, 2]) {
    const app = await opened(definition, { home });
    await expect.poll(() => ticks.length).toBeGreaterThanOrEqual(count);
    await app.drain({ timeoutMs: 30_000 });
  }
  expect(ticks).toEqual(ticks.map((_, i) => ticks[0] + i * 1000));
});
