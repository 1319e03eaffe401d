import { setImmediate as nextTurn } from 'node:timers/promises';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import {
  agent,
  defineContract,
  fleet,
  NonRetryableError,
  simulateFleet,
  Type,
} from '../../../../src/entry/index.ts';
import { flowHome } from './fixture.ts';
import { collectWarnings } from './warnings.ts';

const Job = defineContract('job', Type.Null(), { result: Type.Any() });
const work = (handler, options = {}) => agent('work', { offers: [Job], ...options }, handler);
const simulate = async (one, scenario = (app) => app.call(Job, null)) =>
  (await simulateFleet(fleet({ name: 'test', agents: [one] }), { faults: false }, scenario))[0]
    .value;
const never = () => new Promise(() => {});

describe('ctx.onExit', () => {
  it('cleans up after each execution of a handler before the next replay starts, also with many stored steps', async () => {
    const events = [];
    const handler = async (_, ctx) => {
      events.push('open');
      ctx.onExit(() => nextTurn().then(() => events.push('close')));
      for (let i = 0; i < 40; i++) await ctx.step('work', () => i);
      await ctx.sleep(1000);
      await ctx.sleep(1000);
    };
    await simulate(work(handler));
    expect(events).toEqual(['open', 'close', 'open', 'close', 'open', 'close']);
  });

  it('runs its callbacks in reverse order, and turns their errors into warnings', async () => {
    const [warnings, events] = [collectWarnings(), []];
    const handler = (_, { onExit }) => {
      onExit(() => events.push('first'));
      onExit(() => Promise.reject(new Error('broken pipe')));
      onExit(() => events.push('last'));
      return 'done';
    };
    expect(await simulate(work(handler))).toBe('done');
    expect(events).toEqual(['last', 'first']);
    expect(warnings()).toEqual(['an onExit function of agent work failed: broken pipe']);
  });

  it.each([
    ['fails', () => Promise.reject(new NonRetryableError('no')), Infinity],
    ['times out and ignores its signal', (closed) => closed, 200],
  ])('runs when the handler %s', async (_, body, firstTimeoutMs) => {
    const closed = Promise.withResolvers();
    const handler = vi.fn(
      (__, ctx) => (ctx.onExit(() => closed.resolve('closed')), body(closed.promise)),
    );
    // The time limit can pass before the handler has started. Only a run that has started counts.
    for (let timeoutMs = firstTimeoutMs; handler.mock.calls.length === 0; timeoutMs *= 4) {
      const flow = await flowHome().open({
        agents: [work(handler, { timeoutMs, maxAttempts: 1 })],
      });
      await expect(flow.call(Job, null)).rejects.toMatchObject({ code: 'message-failed' });
    }
    expect(await closed.promise).toBe('closed');
  });

  it('runs after the running step of a cancelled handler, and again after its compensations', async () => {
    const [events, started] = [[], Promise.withResolvers()];
    const handler = async (_, ctx) => {
      ctx.onExit(() => events.push('close'));
      ctx.onAbort('undo', () => void events.push('undo'));
      await ctx.step('slow', async ({ signal }) => {
        await new Promise((resolve) => started.resolve(signal.addEventListener('abort', resolve)));
        await nextTurn();
        events.push('step');
      });
    };
    const flow = await flowHome().open({ agents: [work(handler)] });
    const { id } = await flow.send(Job, null);
    await started.promise;
    await flow.cancel(id);
    await expect(flow.result(id)).rejects.toMatchObject({ name: 'CancelledError' });
    expect(events).toEqual(['step', 'close', 'undo', 'close']);
  });

  it('is awaited when the flow closes, even while a step hangs', async () => {
    const [events, started] = [[], Promise.withResolvers()];
    const handler = (_, ctx) => {
      ctx.onExit(() => nextTurn().then(() => events.push('close')));
      return ctx.step('hang', () => (started.resolve(), never()));
    };
    const flow = await flowHome().open({ agents: [work(handler)] });
    await flow.send(Job, null);
    await started.promise;
    await flow.close();
    expect(events).toEqual(['close']);
  });

  it('runs a callback at once if it is registered after the handler has ended', async () => {
    let context;
    await simulate(work((_, ctx) => void (context = ctx)));
    expect(await new Promise((resolve) => context.onExit(() => resolve('closed')))).toBe('closed');
    expect(() => context.onExit('close')).toThrow('cleanup');
  });

  it('gives up on a callback that hangs', async () => {
    const [warnings, started] = [collectWarnings(), Promise.withResolvers()];
    vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] });
    onTestFinished(() => void vi.useRealTimers());
    const result = simulate(
      work((_, ctx) => (ctx.onExit(() => (started.resolve(), never())), 'done')),
    );
    await started.promise;
    vi.advanceTimersByTime(5000);
    expect(await result).toBe('done');
    expect(warnings()).toEqual([expect.stringContaining('did not finish within 5 s')]);
  });
});
