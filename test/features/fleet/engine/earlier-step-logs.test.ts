/**
 * Step logs as release 0.7.0 left them, with steps that its handler retried, and with parallel
 * steps after I/O.
 */
import { setTimeout as delay } from 'node:timers/promises';
import { expect, it } from 'vitest';
import { agent, defineContract, Type } from '../../../../src/entry/index.ts';

const Job = defineContract('job', Type.Null(), { result: Type.Any() });
const CHARGE = { kind: 'step', name: 'charge' };
const FAILED = {
  is: 'ended',
  at: 0,
  ...CHARGE,
  error: { kind: 'step', message: 'down', fields: {}, isOutage: true },
};

function continueWith(steps, handler) {
  const { run } = agent('work', { offers: [Job] }, handler);
  const message = { id: 'a', type: Job.type, data: null, approvals: [] };
  const io = { idempotencyKey: 'key', signal: new AbortController().signal, dry: true };
  return run({ message, now: 0, attempt: 2, named: true, steps }, io);
}
const charge = (ctx) =>
  ctx.step('charge', ({ idempotencyKey, attempt }) => `${idempotencyKey} ${attempt}`);

it("continues a step that waited for its handler's retry under the same key", async () => {
  const { result } = await continueWith([FAILED, { is: 'forgotten', at: 0 }], (_, ctx) =>
    charge(ctx),
  );
  expect(result).toBe('key/0-charge 2');
});

it("retries the handler for a step's first failure that is still stored", async () => {
  await expect(continueWith([FAILED], (_, ctx) => charge(ctx))).rejects.toMatchObject({
    retryable: true,
    data: { isOutage: true },
  });
});

it('continues parallel steps of one name after I/O under the keys of their branches', async () => {
  const steps = [
    { is: 'announced', at: 0, ...CHARGE, branch: '0', inputs: ['a'] },
    { is: 'announced', at: 1, ...CHARGE, branch: '1', inputs: ['b'] },
    { is: 'ended', at: 0, ...CHARGE, branch: '0', value: '"stored"' },
  ];
  const branch = async (ctx, index) => (await delay(10 - 3 * index), await charge(ctx));
  const { result } = await continueWith(
    steps,
    async (_, ctx) => await Promise.all([0, 1, 2].map((index) => branch(ctx, index))),
  );
  expect(result).toEqual(['stored', 'key/0-charge~1 1', 'key/0-charge~2 1']);
});
