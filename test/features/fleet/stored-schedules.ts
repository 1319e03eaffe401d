// Schedules that are set at run time, embedded and in a cluster. `newPlace` returns one of
// `places.ts`.
import { expect, it } from 'vitest';
import { z } from 'zod';
import { agent, defineContract, fleet, Type } from '../../../src/entry/fleet.ts';
import { until } from '../../support/poll.ts';
import { runCli } from './places.ts';

const EVERY_SECOND = '* * * * * *';
const YEARLY = '0 0 1 1 *';
const Digest = defineContract(
  'digest',
  Type.Object({ topic: Type.String(), reader: Type.Optional(Type.String()) }),
  {
    user: 'reader',
  },
);

function newsFleet(ticks, options = {}) {
  const writer = agent(
    'writer',
    { inputs: [Digest] },
    ({ topic }, { message }) => void ticks.push({ topic, ...message }),
  );
  return fleet({ name: 'news', agents: [writer], ...options });
}
const digest = (name, cron = EVERY_SECOND, data = { topic: name }) => ({
  name,
  cron,
  contract: Digest,
  data,
});

export function storedScheduleTests(newPlace) {
  it('ticks until it is paused or deleted, and again once it is resumed', async () => {
    const ticks = [];
    const app = await (await newPlace()).open(newsFleet(ticks));
    const count = (topic) => ticks.filter((tick) => tick.topic === topic).length;
    const staysAt = async (topic) => {
      await app.settled();
      const [before, clock] = [count(topic), count('clock')];
      await until(() => count('clock') >= clock + 2);
      expect(count(topic)).toBe(before);
    };
    await app.setSchedule(digest('clock'));
    await app.setSchedule(digest('sport'));
    await until(() => count('sport') > 0);

    expect(await app.pauseSchedule('sport')).toBe(true);
    await app.setSchedule(digest('sport'));
    await staysAt('sport');
    expect(await app.schedules()).toMatchObject([
      { name: 'clock', paused: false, nextAt: expect.any(Number) },
      { name: 'sport', paused: true, nextAt: null },
    ]);

    const paused = count('sport');
    expect(await app.resumeSchedule('sport')).toBe(true);
    await until(() => count('sport') > paused);
    expect(await app.deleteSchedule('sport')).toBe(true);
    await staysAt('sport');
    expect(await app.deleteSchedule('sport')).toBe(false);
  });

  it('runs no tick during a halt', async () => {
    const ticks = [];
    const place = await newPlace();
    const app = await place.open(newsFleet(ticks));
    await app.setSchedule(digest('sport'));
    await until(() => ticks.length > 0);

    const halt = JSON.parse((await runCli(['halt', 'fleet/news', ...place.flags])).out);
    const before = ticks.length;
    const haltedAt = Date.now();
    await until(() => Date.now() > haltedAt + 2000);
    expect(ticks).toHaveLength(before);

    await runCli(['resume', halt.id, '--yes', ...place.flags]);
    await until(() => ticks.length > before);
  });

  it('sends each tick once through a restart', async () => {
    const ticks = [];
    const place = await newPlace();
    const first = await place.open(newsFleet(ticks));
    const from = Date.now();
    await first.setSchedule({ ...digest('sport'), catchUp: 'all' });
    const setAt = Date.now();
    await until(() => ticks.length > 0);
    await first.drain();
    const stoppedAt = Date.now();
    await until(() => Date.now() > stoppedAt + 2000);

    const second = await place.open(newsFleet(ticks));
    const [{ nextAt }] = await until(async () => {
      const listed = await second.schedules();
      return listed[0].nextAt > stoppedAt + 3000 && listed;
    });
    await second.pauseSchedule('sport');
    await second.settled();
    const seconds = (start, end) => Math.floor(end / 1000) - Math.floor(start / 1000);
    expect(new Set(ticks.map(({ workId }) => workId)).size).toBe(ticks.length);
    expect(ticks.length).toBeGreaterThanOrEqual(seconds(setAt, nextAt - 1));
    expect(ticks.length).toBeLessThanOrEqual(seconds(from, Date.now()));
  });

  it("keeps each user's schedules apart, and erases them with the user", async () => {
    const ticks = [];
    const place = await newPlace();
    const app = await place.open(newsFleet(ticks));
    const client = await place.connect({ name: 'news' });
    await client.forUser('ann').setSchedule(digest('daily', EVERY_SECOND, { topic: 'chess' }));
    await client.setSchedule(digest('daily', EVERY_SECOND, { topic: 'golf', reader: 'bo' }));
    await until(() =>
      new Set(ticks.map(({ topic, user }) => `${user} ${topic}`)).isSupersetOf(
        new Set(['ann chess', 'bo golf']),
      ),
    );

    await expect(app.pauseSchedule('daily')).rejects.toThrow(
      '2 users have a schedule called daily',
    );
    await expect(
      app.forUser('cy').setSchedule(digest('x', YEARLY, { topic: '', reader: 'bo' })),
    ).rejects.toThrow('another user');
    expect(await app.forUser('cy').deleteSchedule('daily')).toBe(false);
    expect(await client.forUser('ann').schedules()).toMatchObject([{ name: 'daily', user: 'ann' }]);
    expect(JSON.stringify(await app.exportUser('ann'))).toContain(EVERY_SECOND);

    await app.forgetUser('ann');
    expect(await app.schedules()).toMatchObject([{ user: 'bo' }]);
    const erasedAt = ticks.length;
    await until(() => ticks.length >= erasedAt + 2);
    expect(ticks.slice(erasedAt).map(({ user }) => user)).not.toContain('ann');
    expect(JSON.stringify(await app.exportUser('ann'))).not.toContain('daily');
  });

  it('lists more than a page of them, and shows the first in the status', async () => {
    const place = await newPlace();
    const app = await place.open(newsFleet([], { schedules: [digest('a-defined', YEARLY)] }));
    const names = Array.from({ length: 320 }, (_, index) => `reader ${1000 + index}`);
    await Promise.all(names.map((name) => app.setSchedule(digest(name, YEARLY))));
    await app.pauseSchedule('reader 1000');

    const listed = await (await place.connect({ name: 'news' })).schedules();
    expect(listed.map(({ name }) => name)).toEqual(['a-defined', ...names]);
    const { out } = await runCli(['status', ...place.flags], true);
    expect(out).toMatch(/reader 1000 +\S+digest\S+ +0 0 1 1 \* \(UTC\) +paused/);
    expect(out).toContain('and 311 more');
  });

  it('refuses a schedule that could not tick, and a change to a defined one', async () => {
    const app = await (
      await newPlace()
    ).open(newsFleet([], { schedules: [digest('defined', YEARLY)] }));
    const Other = defineContract('other', Type.Null());
    await expect(app.setSchedule(digest('x', '61 * * * *'))).rejects.toThrow('is invalid');
    await expect(app.setSchedule({ ...digest('x'), timeZone: 'Mars/Base' })).rejects.toThrow(
      'Mars/Base',
    );
    await expect(app.setSchedule(digest('x', YEARLY, { topic: 7 }))).rejects.toThrow('topic');
    await expect(app.setSchedule(digest('x', YEARLY, () => ({})))).rejects.toThrow(
      'not a function',
    );
    await expect(app.setSchedule({ ...digest('x'), contract: Other, data: null })).rejects.toThrow(
      `cannot schedule ${Other.type}`,
    );
    await expect(app.setSchedule(digest('defined'))).rejects.toThrow("defined in the fleet's code");
    await expect(app.deleteSchedule('defined')).rejects.toThrow("defined in the fleet's code");
    expect(await app.schedules()).toHaveLength(1);
  });

  it('repeats an idempotency field, follows new defaults, and reports data that new code rejects', async () => {
    const seen = [];
    const version = (fields) => {
      const Bill = defineContract('bill', z.object({ plan: z.string(), ...fields }), {
        idempotency: 'plan',
      });
      const biller = agent(
        'biller',
        { inputs: [Bill], outputs: [Bill] },
        ({ currency }) => void seen.push(currency),
      );
      return [fleet({ name: 'news', agents: [biller] }), Bill];
    };
    const place = await newPlace();
    const [definition, Bill] = version({ currency: z.string().default('USD') });
    const first = await place.open(definition);
    await first.setSchedule({
      name: 'monthly',
      cron: EVERY_SECOND,
      contract: Bill,
      data: { plan: 'basic' },
    });
    await until(() => seen.length >= 2);
    await first.drain();

    const second = await place.open(version({ currency: z.string().default('EUR') })[0]);
    await until(() => seen.at(-1) === 'EUR');
    await second.drain();

    const third = await place.open(version({ currency: z.string() })[0]);
    await until(async () =>
      /schedule monthly sends nothing.*currency/.test(JSON.stringify(await third.deadLetters())),
    );
  });

  it('sends nothing for a user while they are erased', async () => {
    const Remind = defineContract('remind', Type.Null());
    let starts = 0;
    // The erasure waits for this step, while further ticks fall due.
    const slow = agent('slow', { inputs: [Remind] }, async (_, ctx) => {
      const endsAt = Date.now() + 2500;
      starts += 1;
      await ctx.step('call', () => until(() => Date.now() > endsAt));
    });
    const app = await (await newPlace()).open(fleet({ name: 'news', agents: [slow] }));
    await app
      .forUser('ann')
      .setSchedule({ name: 'private', cron: EVERY_SECOND, contract: Remind, data: null });
    await until(() => starts > 0);
    expect((await app.forgetUser('ann')).unreached).toEqual([]);
    await app.settled();
    expect(await app.schedules()).toEqual([]);
    expect((await app.exportUser('ann')).messages).toEqual([]);
  });
}
