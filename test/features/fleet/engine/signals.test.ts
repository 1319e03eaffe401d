/**
 * Signals that do not reach their handler: invalid data whose contract the flow does not know yet,
 * and reused keys.
 */
import { expect, it } from 'vitest';
import { agent, defineContract, Type } from '../../../../src/entry/index.ts';
import { flowHome, suspended } from './fixture.ts';

const Job = defineContract('test.intent.job.v1', Type.Object({}));
const Answer = defineContract('test.event.answer.v1', Type.Object({ yes: Type.Boolean() }));
const waiting = (options = {}) =>
  agent('worker', { offers: [Job] }, async (_, ctx) => {
    const answer = await ctx.waitForSignal(Answer, options);
    await ctx.sleep(1);
    return answer;
  });

async function restarted(worker) {
  const { open } = flowHome();
  const first = await open({ agents: [worker] });
  const { id } = await first.send(Job, {});
  await suspended(first);
  await first.close();
  return { id, flow: await open({ agents: [worker] }) };
}

it.each([
  ['small', 'maybe'],
  ['large', 'x'.repeat(100_000)],
])(
  'discards a %s invalid signal after a restart, and keeps the deadline of the wait',
  async (_, yes) => {
    const { id, flow } = await restarted(waiting({ timeoutMs: 3_600_000 }));
    const waits = () => flow.host.read('flow', { table: 'wait', prefix: '', limit: 10 });
    const before = await waits();
    expect(await flow.signal(id, 'answer', { yes })).toBe(true);
    await suspended(flow);
    expect(await waits()).toEqual(before);

    await expect(flow.signal(id, 'answer', { yes })).rejects.toThrow('/yes');
    await flow.signal(id, 'answer', { yes: true });
    expect(await flow.result(id)).toEqual({ yes: true });
    expect(await flow.deadLetters()).toEqual([]);
  },
);

it.each([false, true])(
  'skips invalid signals that came before their wait (atMostOnce: %s)',
  async (atMostOnce) => {
    const worker = agent('worker', { offers: [Job], atMostOnce }, async (_, ctx) => {
      await ctx.waitForSignal('go');
      return ctx.waitForSignal(Answer);
    });
    const flow = await flowHome().open({ agents: [worker] });
    const { id } = await flow.send(Job, {});
    await Promise.all([1, 2, false].map((yes) => flow.signal(id, 'answer', { yes })));
    await flow.signal(id, 'go');
    expect(await flow.result(id)).toEqual({ yes: false });
  },
);

it("a message fails instead of waiting again if a deploy's stricter schema rejects a signal that it has already consumed", async () => {
  const { open } = flowHome();
  const version = (contract) =>
    agent('worker', { offers: [Job] }, async (_, ctx) => [
      await ctx.waitForSignal(contract),
      await ctx.waitForSignal('go'),
    ]);
  const first = await open({ agents: [version(defineContract(Answer.type, Type.Unknown()))] });
  const { id } = await first.send(Job, {});
  await first.signal(id, 'answer', { yes: 'maybe' });
  await suspended(first); // the signal has ended the first wait, so this is the second
  await first.close();
  const second = await open({ agents: [version(Answer)] });
  await second.signal(id, 'go');
  await expect(second.result(id)).rejects.toThrow('/yes');
});

it('refuses a signal that has the idempotency key of a different one', async () => {
  const flow = await flowHome().open({ agents: [waiting()] });
  const { id } = await flow.send(Job, {});
  const signal = (yes) => flow.signal(id, Answer, { yes }, 'key');
  expect(await signal(true)).toBe(true);
  expect(await signal(true)).toBe(true);
  await expect(signal(false)).rejects.toMatchObject({ code: 'idempotency-conflict' });
  expect(await flow.result(id)).toEqual({ yes: true });
});
