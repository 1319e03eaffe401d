// What an operator does with schedules, embedded and in a cluster. `newPlace` returns one of
// `places.ts`.
import { userInfo } from 'node:os';
import { expect, it } from 'vitest';
import { agent, defineContract, fleet, Type } from '../../../src/entry/fleet.ts';
import { until } from '../../support/poll.ts';
import { runCli } from './places.ts';

const EVERY_SECOND = '* * * * * *';
const YEARLY = '0 0 1 1 *';
const Digest = defineContract('digest', Type.Object({ topic: Type.String() }));

const digest = (name, cron = EVERY_SECOND) => ({
  name,
  cron,
  catchUp: 'all',
  contract: Digest,
  data: { topic: name },
});

/** A fleet that defines these schedules, and one called `clock`. */
function newsFleet(...defined) {
  const ticks = [];
  const count = (topic) => ticks.filter((one) => one === topic).length;
  const writer = agent('writer', { inputs: [Digest] }, ({ topic }) => void ticks.push(topic));
  const definition = fleet({
    name: 'news',
    agents: [writer],
    schedules: [digest('clock'), ...defined],
  });
  const tickTwice = () => {
    const before = count('clock');
    return until(() => count('clock') >= before + 2);
  };
  return { definition, count, tickTwice };
}

async function skein(place, ...args) {
  const { code, out, err } = await runCli([...args, ...place.flags]);
  return { code, ...JSON.parse(out || err) };
}

async function scheduleEvents(place) {
  const { events } = await skein(place, 'logs');
  return events.filter(({ event }) => event === 'schedule').map(({ detail }) => detail);
}

export function operatedScheduleTests(newPlace) {
  it('sends no tick after a pause or a deletion during a halt', async () => {
    const { definition, count, tickTwice } = newsFleet(digest('defined'));
    const place = await newPlace();
    const app = await place.open(definition);
    const topics = ['defined', 'sport', 'chess', 'golf'];
    await app.setSchedule(digest('sport'));
    await app.forUser('ann').setSchedule(digest('chess'));
    await app.setSchedule(digest('golf'));
    await until(() => topics.every((topic) => count(topic) > 0));
    // Between two ticks, so that none has been sent and waits for the agent.
    await until(() => Date.now() % 1000 > 250 && Date.now() % 1000 < 450, { interval: 10 });
    await app.settled();

    const halt = await skein(place, 'halt', 'fleet/news');
    const haltedAt = Date.now();
    await until(() => Date.now() > haltedAt + 2000);
    const { waiting } = (await app.status()).agents[0];
    const before = topics.reduce((sum, topic) => sum + count(topic), 0);
    expect(await app.pauseSchedule('sport')).toBe(true);
    expect(await (await place.connect({ name: 'news' })).pauseSchedule('defined')).toBe(true);
    expect(await skein(place, 'schedules', 'pause', 'chess', '--user', 'ann')).toMatchObject({
      code: 0,
      done: 'paused',
    });
    expect(await app.deleteSchedule('golf')).toBe(true);

    await skein(place, 'resume', halt.id, '--yes');
    await tickTwice();
    await tickTwice();
    expect(topics.reduce((sum, topic) => sum + count(topic), 0)).toBeLessThanOrEqual(
      before + waiting,
    );
    expect((await app.schedules()).map(({ name, paused }) => [name, paused])).toEqual([
      ['clock', false],
      ['defined', true],
      ['sport', true],
      ['chess', true],
    ]);
    expect(await app.deadLetters()).toEqual([]);
  });

  it('lists and changes the schedules of a stopped fleet, and keeps a pause through a restart', async () => {
    const { definition, count, tickTwice } = newsFleet(digest('defined'));
    const place = await newPlace();
    const first = await place.open(definition);
    // A large state is stored as a blob, and changed by a patch.
    await first
      .forUser('ann')
      .setSchedule({ ...digest('large', YEARLY), data: { topic: 'x'.repeat(100_000) } });
    await first.setSchedule(digest('sport'));
    await first.setSchedule(digest('golf'));
    await until(() => count('defined') > 0);
    await first.pauseSchedule('sport');
    await first.pauseSchedule('defined');
    await first.pauseSchedule('golf');
    await first.settled();
    await first.drain();

    await skein(place, 'schedules', 'resume', 'defined');
    await skein(place, 'schedules', 'pause', 'defined');
    await skein(place, 'schedules', 'resume', 'sport');
    await skein(place, 'schedules', 'pause', 'large', '--user', 'ann');
    await skein(place, 'schedules', 'delete', 'golf');
    const refused = await skein(place, 'schedules', 'delete', 'defined');
    expect(refused).toMatchObject({
      code: 1,
      what: expect.stringContaining('pause it, or remove it from the code'),
    });
    const expected = [
      { name: 'clock', paused: false, defined: true },
      { name: 'defined', paused: true, defined: true, nextAt: null },
      { name: 'sport', paused: false, defined: false },
      { name: 'large', paused: true, user: 'ann' },
    ];
    expect((await skein(place, 'schedules')).schedules).toMatchObject(expected);

    const [defined, sport] = [count('defined'), count('sport')];
    const second = await place.open(definition);
    await until(() => count('sport') > sport);
    await tickTwice();
    expect(count('defined')).toBe(defined);
    expect(await second.schedules()).toMatchObject(expected);
    await second.resumeSchedule('defined');
    await until(() => count('defined') > defined);

    const by = userInfo().username;
    expect(await scheduleEvents(place)).toEqual(
      expect.arrayContaining([`golf deleted by ${by}`, `sport resumed by ${by}`]),
    );
    expect((await skein(place, 'verify')).code).toBe(0);
  });

  it('searches schedules, lists them in pages, and names the one that is missing', async () => {
    const place = await newPlace();
    const app = await place.open(newsFleet().definition);
    await Promise.all(
      ['Daily a', 'daily b', 'daily c', 'weekly'].map((name) =>
        app.setSchedule(digest(name, YEARLY)),
      ),
    );
    await app.forUser('ann').setSchedule(digest('private', YEARLY));
    const names = async (...args) =>
      (await skein(place, 'schedules', 'list', ...args)).schedules.map(({ name }) => name);

    expect(await skein(place, 'schedules', 'list', 'DAILY', '--limit', '2')).toMatchObject({
      total: 3,
      more: true,
    });
    expect(await names('DAILY', '--limit', '2', '--page', '2')).toEqual(['daily c']);
    expect(await names('--user', 'ann')).toEqual(['private']);
    expect(await names('--user', 'bo')).toEqual([]);
    expect(await skein(place, 'schedules', 'pause', 'private')).toMatchObject({
      code: 4,
      next: expect.stringContaining('user'),
    });
    expect(await skein(place, 'schedules', 'delete', 'weekly', '--user', 'ann')).toMatchObject({
      code: 4,
    });
    expect(await skein(place, 'schedules', 'pause')).toMatchObject({ code: 2 });
    expect(await scheduleEvents(place)).toEqual([]);
  });

  it("names a user's schedules in their export and erasure, and erases what was done to them", async () => {
    const place = await newPlace();
    const app = await place.open(newsFleet().definition);
    const ann = app.forUser('ann');
    await ann.setSchedule(digest('insulin', YEARLY));
    await ann.setSchedule(digest('therapy', YEARLY));
    await app.forUser('bo').setSchedule(digest('chess', YEARLY));
    await ann.pauseSchedule('insulin');
    await ann.deleteSchedule('therapy');
    await app.forUser('bo').pauseSchedule('chess');

    expect((await app.exportUser('ann')).report.schedules).toEqual([
      {
        name: 'insulin',
        cron: YEARLY,
        timeZone: 'UTC',
        paused: true,
        type: Digest.type,
        data: { topic: 'insulin' },
      },
    ]);
    const { out, code } = await runCli(['forget', '--user', 'ann', ...place.flags], true);
    expect(out).toContain('deleted the schedule insulin');
    expect(code).toBe(0);
    expect(await scheduleEvents(place)).toEqual([`chess paused by ${userInfo().username}`]);

    const stored = await place.readJournal();
    expect(stored).toContain('chess');
    expect(stored).not.toMatch(/insulin|therapy/);
    expect((await skein(place, 'verify')).code).toBe(0);
  });
}
