import { expect, onTestFinished, test, vi } from 'vitest';
import { ClockReport, fleet } from '../../../src/features/fleet/index.ts';
import { Timetable } from '../../../src/features/fleet/schedules/schedules.ts';
import { agent, defineContract, Type } from '../../../src/entry/index.ts';
import { newHome, opened } from './running-fleets.ts';

const Tick = defineContract('clock.event.tick.v1', Type.Object({ at: Type.Integer() }));
const HOUR = 3_600_000;
const schedule = (more) => ({
  cron: '@hourly',
  contract: Tick,
  data: (at) => ({ at: at.getTime() }),
  ...more,
});
const due = (more, after, now) =>
  new Timetable('test', schedule(more))
    .due(Date.parse(after), Date.parse(now))
    .map((at) => new Date(at).toISOString().slice(5, 16));

function clock(more) {
  const ticks = [];
  const note = agent('note', { inputs: [Tick], order: 'all' }, ({ at }) => void ticks.push(at));
  return {
    ticks,
    definition: fleet({ name: 'clock', agents: [note], schedules: [schedule(more)] }),
  };
}

test('catchUp decides which missed ticks fire, but a slightly late tick always does', () => {
  const outage = ['2030-01-01T00:00:00Z', '2030-01-01T03:30:00Z'];
  expect(due({}, ...outage)).toEqual(['01-01T03:00']);
  expect(due({ catchUp: 'all' }, ...outage)).toEqual(['01-01T01:00', '01-01T02:00', '01-01T03:00']);
  expect(due({ catchUp: 'none' }, ...outage)).toEqual([]);
  expect(due({ catchUp: 'none' }, outage[0], '2030-01-01T03:00:59Z')).toEqual(['01-01T03:00']);
  expect(due({}, '2030-01-01T03:00:00Z', outage[1])).toEqual([]);
});

test('a daily tick fires once on daylight saving transitions', () => {
  const berlin = { cron: '30 2 * * *', timeZone: 'Europe/Berlin', catchUp: 'all' };
  expect(due(berlin, '2030-03-29T12:00Z', '2030-04-01T12:00Z')).toEqual([
    '03-30T01:30',
    '03-31T01:00',
    '04-01T00:30',
  ]);
  expect(due(berlin, '2030-10-25T12:00Z', '2030-10-28T12:00Z')).toEqual([
    '10-26T00:30',
    '10-27T00:30',
    '10-28T01:30',
  ]);
  expect(due({ ...berlin, catchUp: 'latest' }, '2030-10-27T00:30Z', '2030-10-27T01:45Z')).toEqual(
    [],
  );
});

test('each time in a list fires once on daylight saving transitions', () => {
  const twice = { cron: '0 2,14 * * *', timeZone: 'Europe/Berlin', catchUp: 'all' };
  expect(due(twice, '2030-03-30T23:00Z', '2030-03-31T21:00Z')).toEqual([
    '03-31T01:00',
    '03-31T12:00',
  ]);
  expect(due(twice, '2030-10-26T22:00Z', '2030-10-27T22:00Z')).toEqual([
    '10-27T00:00',
    '10-27T13:00',
  ]);
});

/**
 * Opens the fleet once at each of these hours from now. Returns its ticks, as hours from the first.
 */
async function ticksAt(hours) {
  const { ticks, definition } = clock({ catchUp: 'all' });
  const home = newHome();
  const [real, first] = [Date.now, (Math.floor(Date.now() / HOUR) + 1) * HOUR];
  const base = first - HOUR / 2 - real();
  const now = vi.spyOn(Date, 'now');
  onTestFinished(() => now.mockRestore());
  for (const hour of hours) {
    now.mockImplementation(() => real() + base + hour * HOUR);
    const app = await opened(definition, { home });
    await app.send(ClockReport, { schedule: Tick.type, now: Date.now() });
    await app.settled();
    await app.close();
  }
  return ticks.map((at) => (at - first) / HOUR);
}

test('a long outage yields every tick once, however often the time is reported and the fleet reopened', async () => {
  expect(await ticksAt([0, 250, 250, 248, 251])).toEqual(Array.from({ length: 251 }, (_, i) => i));
});

test('a schedule continues after a clock that was days ahead is corrected', async () => {
  expect(await ticksAt([100, 101, 0, 2])).toEqual([100, 0, 1]);
});

test('a schedule warns once if a clock that ran ahead makes it miss ticks', async () => {
  const warn = vi.spyOn(process, 'emitWarning').mockImplementation(() => {});
  onTestFinished(() => warn.mockRestore());
  expect(await ticksAt([1, 2.25, 2, 0])).toEqual([1]);
  expect(
    warn.mock.calls.map(([text]) => String(text)).filter((text) => text.includes('the schedule')),
  ).toEqual([
    expect.stringMatching(
      /clock\.event\.tick\.v1 waits until .*:45:.*, because the clock was once ahead/,
    ),
  ]);
});

test('real time drives a schedule without a gap or a repeat across a restart', async ({
  annotate,
}) => {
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
