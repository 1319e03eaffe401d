/** Compensations on a real host, under a halt. */
import { setTimeout as delay } from 'node:timers/promises';
import { expect, it, vi } from 'vitest';
import { agent, defineContract, Type } from '../../../../src/entry/index.ts';
import { main } from '../../../../src/surfaces/cli/main.ts';
import { processSurface } from '../../../../src/surfaces/cli/process.ts';
import { flowHome, suspended } from './fixture.ts';

const Job = defineContract('test.intent.job.v1', Type.Object({}));

it("a halt aborts a cancelled message's running compensation, which runs again after the resume", async () => {
  const { home, open } = flowHome();
  const stream = { write() {}, isTTY: false, columns: 80, rows: 24, colors: 1 };
  const skein = (...args) =>
    main([...args, '--home', home], { ...processSurface(), stdout: stream, stderr: stream });
  const ran = [];
  const untilAborted = (signal) =>
    new Promise((_, reject) => signal.addEventListener('abort', () => reject(signal.reason)));
  const worker = agent('worker', { offers: [Job] }, async (_, ctx) => {
    ctx.onAbort('first', () => void ran.push('first'));
    ctx.onAbort('second', ({ signal }) =>
      ran.push('second') === 2 ? untilAborted(signal) : undefined,
    );
    ctx.onAbort('third', () => void ran.push('third'));
    await ctx.waitForSignal('never');
  });
  const flow = await open({ agents: [worker] });
  const { id } = await flow.send(Job, {});
  await suspended(flow);
  await flow.cancel(id);
  await vi.waitUntil(() => ran.length === 2, 30_000);
  expect(await skein('halt')).toBe(0);
  await delay(100);
  expect(ran).toEqual(['third', 'second']);
  expect(await skein('resume', 'halt/1', '--yes')).toBe(0);
  await expect(flow.result(id)).rejects.toMatchObject({ code: 'cancelled' });
  expect(await flow.deadLetters()).toEqual([]);
  expect(ran).toEqual(['third', 'second', 'second', 'first']);
});
