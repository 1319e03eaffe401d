// The history that the next approver gets after a rejection. The same tests run embedded and in a
// cluster.
import { userInfo } from 'node:os';
import { expect, it } from 'vitest';
import { agent, defineContract, fleet, NonRetryableError, Type } from '../../../src/entry/fleet.ts';
import { runCli } from './places.ts';

const POLLING = { timeout: 30_000, interval: 20 };
const Fields = Type.Object({ from: Type.String(), order: Type.String() });
const named = (name) =>
  defineContract(`shop.intent.${name}.v1`, Fields, { user: 'from', result: Type.String() });
export const [Refund, Claim, Complaint, Chat] = ['refund', 'claim', 'complaint', 'chat'].map(named);
export const ORDER = { from: 'ann', order: 'A-17' };

export const refunds = () =>
  fleet({
    name: 'shop',
    policy: `@approval("refunds need a person") forbid (principal, action == Action::"${Refund.type}", resource);`,
    agents: [
      agent('pay', { offers: [Refund] }, () => 'paid'),
      agent('claims', { offers: [Claim] }, (data, ctx) => ctx.call(Refund, data)),
      agent('desk', { offers: [Complaint] }, (data, ctx) => ctx.call(Claim, data)),
      agent('chat', { offers: [Chat] }, async ({ order }, ctx) => {
        const verdict = await ctx.authorize('refund', { order }, { approval: 'a refund' });
        if (verdict.allowed) return 'paid';
        ctx.setStatus(verdict.reason);
        await ctx.write(verdict.reason);
        throw new NonRetryableError(`not refunded: ${verdict.reason}`);
      }),
    ],
  });

export async function nextRequest(app) {
  await expect.poll(() => app.approvals(), POLLING).toHaveLength(1);
  return (await app.approvals())[0];
}

/** Rejects the waiting request, and returns the key of the dead letter of the input `id`. */
export async function rejectInput(app, id, options = {}) {
  await app.reject((await nextRequest(app)).id, {
    by: 'brenda',
    comment: 'a serial returner',
    ...options,
  });
  const find = async () => (await app.deadLetters()).find(({ resume }) => resume?.message === id);
  await expect.poll(find, POLLING).toBeDefined();
  return (await find()).key;
}

export function rejectionTests(newPlace) {
  it.each([
    ['a message', Refund, []],
    ['a call', Claim, []],
    ["a callee's call", Complaint, []],
    ["a callee's call, from the start", Complaint, ['--restart']],
    ['a tool call, from the start', Chat, ['--restart']],
  ])('shows the next approver the rejection and the retry of %s', async (_, contract, flags) => {
    const place = await newPlace();
    const app = await place.open(refunds());
    const before = Date.now();
    const { id } = await app.send(contract, ORDER);
    expect(await nextRequest(app)).not.toHaveProperty('rejections');

    const key = await rejectInput(app, id);
    expect((await runCli(['dlq', 'retry', key, ...flags, ...place.flags])).code).toBe(0);

    const { rejections } = await nextRequest(app);
    const by = expect.stringMatching(/^brenda /);
    expect(rejections).toMatchObject([
      { by, comment: 'a serial returner', isSameRequest: true, retriedBy: userInfo().username },
    ]);
    expect(rejections[0].at).toBeGreaterThanOrEqual(before);
    expect(Math.abs(rejections[0].retriedAt - Date.now())).toBeLessThan(600_000);
    const { out } = await runCli(['review', ...place.flags], true);
    expect(out).toMatch(
      /Rejected before by brenda at \d{4}-.*> a serial returner.*Retried by \S+ at \d{4}-/s,
    );
    expect((await app.forUser('ann').approvals())[0]).not.toHaveProperty('rejections');
    expect(JSON.stringify(await app.exportUser('ann'))).not.toMatch(
      /brenda|serial returner|retrier/,
    );
  });

  it('lists repeated rejections in order, and none for another message', async () => {
    const app = await (await newPlace()).open(refunds());
    const { id } = await app.send(Claim, ORDER);
    await app.retry(await rejectInput(app, id, { comment: 'first' }));
    await app.retry(await rejectInput(app, id, { comment: 'second' }));

    const request = await nextRequest(app);
    expect(request.rejections.map(({ comment, retriedBy }) => [comment, retriedBy])).toEqual([
      ['first', undefined],
      ['second', undefined],
    ]);
    await app.approve(request.id);
    expect(await app.result(id)).toBe('paid');
    await app.send(Claim, { ...ORDER, order: 'B-2' });
    expect(await nextRequest(app)).not.toHaveProperty('rejections');
  });
}
