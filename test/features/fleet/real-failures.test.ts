// What the simulator cannot show: timeouts of real work, the machine's clock, real stores, and the
// commands.
import { randomBytes } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { agent, defineContract, fleet, NonRetryableError, Type } from '../../../src/entry/index.ts';
import { scratchProject } from '../../manual/examples.ts';
import { until } from '../../support/poll.ts';
import { openPartitions } from './partition/partitions.ts';
import { documentOf, jsonLines, newHome, opened, up } from './running-fleets.ts';

const POLLING = { interval: 5 };

const fields = Type.Object({ key: Type.String() });
const [Job, Part] = ['job', 'part'].map((name) =>
  defineContract(name, fields, { orderingKey: 'key' }),
);
const job = { key: 'a' };
const work = (handler, options = {}) => agent('work', { offers: [Job], ...options }, handler);
const fleetWith = (...agents) => fleet({ name: 'test', agents });
const HOUR = 3_600_000;

describe('a fleet on the real clock', { timeout: 60_000 }, () => {
  it('aborts a step at its own timeout, and tries it again with the same idempotency key', async () => {
    const tries = [];
    const ask = ({ idempotencyKey, signal }) =>
      tries.push({ idempotencyKey, signal }) > 1 ? 'answer' : sleep(HOUR, null, { signal });
    const options = { timeoutMs: 50, maxAttempts: 2, backoff: { initialMs: 1, maxMs: 1 } };
    const app = await opened(
      fleetWith(work((_, ctx) => ctx.step('ask', ask, options), { maxAttempts: 1 })),
    );
    expect(await app.call(Job, job)).toBe('answer');
    expect(tries[0].signal.aborted).toBe(true);
    expect(tries[1].idempotencyKey).toEqual(tries[0].idempotencyKey);
  });

  it("renews a handler's timeout with each finished step", async () => {
    const handler = async (_, ctx) => {
      for (let i = 0; i < 60; i++) await ctx.step('turn', () => sleep(60));
      return 'done';
    };
    const app = await opened(fleetWith(work(handler, { timeoutMs: 3000, maxAttempts: 1 })));
    expect(await app.call(Job, job)).toBe('done');
  });

  it('compensates a step that was running when the message was cancelled', async () => {
    const log = [];
    const [started, released] = [Promise.withResolvers(), Promise.withResolvers()];
    const handler = async (_, ctx) => {
      ctx.onAbort('release', () => log.push('released'));
      await ctx.step(
        'book',
        async () => (started.resolve(), await released.promise, log.push('booked')),
      );
      await ctx.step('charge', () => log.push('charged'));
    };
    const app = await opened(fleetWith(work(handler)));
    const { id } = await app.send(Job, job);
    await started.promise;
    await app.cancel(id);
    released.resolve();
    await expect(app.result(id)).rejects.toMatchObject({ code: 'cancelled' });
    expect(log).toEqual(['booked', 'released']);
  });

  it('keeps the state of keys that differ only after 20,000 characters', async () => {
    const counter = work((_, ctx) => (ctx.setState(ctx.state + 1), ctx.state), { state: 0 });
    const [home, prefix] = [newHome(), randomBytes(10_000).toString('hex')];
    const counts = [];
    for (const suffix of ['a', 'b', 'a']) {
      const app = await opened(fleetWith(counter), { home });
      counts.push(await app.call(Job, { key: prefix + suffix }));
      await app.close();
    }
    expect(counts).toEqual([0, 0, 1]);
  });

  it('ends a sleep that passed while the machine was suspended, and keeps the time that the handler read before it', async () => {
    const seen = [];
    const handler = async (_, ctx) => {
      const before = await ctx.currentTime();
      seen.push(before);
      await ctx.sleep(HOUR);
      return (await ctx.currentTime()) - before;
    };
    const real = Date.now;
    let shift = 0;
    const clock = vi.spyOn(Date, 'now').mockImplementation(() => real() + shift);
    onTestFinished(() => clock.mockRestore());
    const app = await opened(fleetWith(work(handler)));
    const { id } = await app.send(Job, job);
    await until(async () => (await app.status()).agents[0].suspended === 1, POLLING);
    shift = 8 * HOUR;
    expect(await app.result(id)).toBeGreaterThanOrEqual(8 * HOUR);
    expect(new Set(seen.map(Number)).size).toBe(1);
  });
});

describe('across partitions', { timeout: 120_000 }, () => {
  it.each([1, 2])(
    'a retried caller continues its failed callee, and leaves no records (seed %i)',
    async (seed) => {
      const log = [];
      let isDown = true;
      const part = agent('part', { offers: [Part] }, async (_, ctx) => {
        await ctx.step('charge', () => log.push('charge'));
        if (isDown) throw new NonRetryableError('down');
      });
      let far;
      const caller = work(async (_, ctx) => {
        await ctx.step('reserve', () => log.push('reserve'));
        await ctx.call(Part, { key: far });
        return 'done';
      });
      const app = await openPartitions(fleetWith(caller, part), { seed, faults: 0.1 });
      far = app.keyIn(1);
      const { id } = await app.send(Job, { key: app.keyIn(0) });
      await expect(app.result(id)).rejects.toMatchObject({ code: 'message-failed' });
      for (const number of [0, 1]) await app.stop(number).then(() => app.start(number));
      isDown = false;
      const letters = await app.deadLetters();
      expect(letters).toHaveLength(2);
      await app.retry(letters.find(({ type }) => type === Job.type).key);
      await app.settled();
      expect(await app.result(id)).toBe('done');
      expect(log).toEqual(['reserve', 'charge']);
      await until(
        async () => (await app.deadLetters()).length + (await app.records('retained')).length === 0,
        POLLING,
      );
    },
  );

  it.each([1, 2])(
    "a caller's compensation runs after that of its callee (seed %i)",
    async (seed) => {
      const log = [];
      let far;
      const part = agent('part', { offers: [Part] }, async (_, ctx) => {
        ctx.onAbort('undo car', () => sleep(100).then(() => log.push('undo car')));
        await ctx.step('car', () => log.push('car'));
        await ctx.sleep(HOUR);
      });
      const trip = work(async (_, ctx) => {
        ctx.onAbort('undo hotel', () => log.push('undo hotel'));
        await ctx.call(Part, { key: far });
      });
      const app = await openPartitions(fleetWith(trip, part), { seed, faults: 0.1 });
      far = app.keyIn(1);
      const { id } = await app.send(Job, { key: app.keyIn(0) });
      await until(() => log.length > 0, POLLING);
      await app.cancel(id);
      await expect(app.result(id)).rejects.toMatchObject({ code: 'cancelled' });
      expect(log).toEqual(['car', 'undo car', 'undo hotel']);
    },
  );
});

describe('the CLI commands', { timeout: 180_000 }, () => {
  const shop = (first = 'reserve') => `import { appendFileSync, existsSync } from 'node:fs';
    import { agent, defineContract, fleet, Type } from 'skein';
    const Order = defineContract('order', Type.Object({ waits: Type.Boolean() }));
    class MailError extends Error {}
    export default fleet({ name: 'shop', agents: [agent('checkout', { inputs: [Order] }, async ({ waits }, ctx) => {
      for (const name of ['${first}', 'charge']) await ctx.step(name, () => appendFileSync('log', name + ' '));
      if (waits) await ctx.waitForSignal('paid');
      await ctx.step('mail', () => {
        if (!existsSync('mail-is-up')) throw new MailError('no mail', { cause: new TypeError('socket closed') });
        appendFileSync('log', 'mail');
      }, { maxAttempts: 1 });
    })] });`;

  it('show where a dead letter failed, say what a retry repeats, and repeat only that', async () => {
    const project = scratchProject({ files: { 'fleet.ts': shop() } });
    const running = await up(project, 'fleet.ts');
    expect((await project.run(`skein send order '{"waits":false}' --wait`)).code).toBe(1);
    const [{ key }] = (await documentOf(project, 'skein dlq list --json')).letters;
    const { letter, retry } = await documentOf(project, `skein dlq show ${key} --json`);
    expect(letter.error).toMatchObject({
      name: 'MailError',
      stack: expect.stringContaining('fleet.ts:9'),
      cause: { name: 'TypeError', message: 'socket closed' },
    });
    expect(retry.repeats).toEqual([]);
    expect(
      (await documentOf(project, `skein dlq retry ${key} --restart --dry-run --json`)).retry
        .repeats,
    ).toEqual(['reserve', 'charge']);
    expect((await project.run(`skein dlq retry ${key} --from pay`)).code).toBe(2);
    project.write({ 'mail-is-up': '' });
    expect(
      (await documentOf(project, `skein dlq retry ${key} --from charge --json`)).retry.repeats,
    ).toEqual(['charge']);
    await until(() => project.read('log').endsWith('mail'), POLLING);
    expect(project.read('log')).toBe('reserve charge charge mail');
    const { stdout } = await running.stop();
    expect(jsonLines(stdout).find(({ event }) => event === 'dead-letter').error).toEqual(
      letter.error,
    );
  });

  it('check whether unfinished messages would replay under new code, without running a step', async () => {
    const project = scratchProject({ files: { 'fleet.ts': shop(), 'changed.ts': shop('hold') } });
    await up(project, 'fleet.ts');
    const { id } = await documentOf(project, `skein send order '{"waits":true}' --json`);
    await until(
      async () => (await project.run('skein status --json')).stdout.includes('"suspended": 1'),
      POLLING,
    );
    expect(await documentOf(project, 'skein up fleet.ts --check --json')).toMatchObject({
      open: 1,
      failing: [],
    });
    expect((await documentOf(project, 'skein up changed.ts --check --json', 1)).failing).toEqual([
      expect.objectContaining({
        agent: 'checkout',
        message: id,
        error: expect.stringMatching(/hold[^]*reserve|reserve[^]*hold/),
      }),
    ]);
    expect(project.read('log')).toBe('reserve charge ');
    const latin1 = await project.run(`printf '{"waits":"\\351"}' | skein send order -`);
    expect(latin1.code).toBe(2);
    expect(latin1.stdout + latin1.stderr).toEqual(expect.stringContaining('UTF-8'));
  });
});
