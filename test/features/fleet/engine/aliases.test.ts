/** The current option names and their deprecated aliases mean the same and share stored data. */
import { setTimeout as sleep } from 'node:timers/promises';
import { beforeEach, expect, it } from 'vitest';
import { openFlow } from '../../../../src/features/fleet/definition.ts';
import { agent, GiveUp, NonRetryableError, replayFlow } from '../../../../src/features/fleet/engine/index.ts';
import { openShard } from '../../../../src/features/shards/index.ts';
import { defineContract, Type } from '../../../../src/core/protocol/index.ts';
import { temporaryDirectory } from '../../../support/temporary.ts';

const schema = Type.Object({ n: Type.Integer() }, { additionalProperties: false });
const In = defineContract('alias.event.in.v1', schema);
const Out = defineContract('alias.event.out.v1', schema);
const handler = () => {};

let home = '';
beforeEach(() => void (home = temporaryDirectory('aliases')));

it('builds the same agent from the old option names, the new ones, or both', () => {
  const current = { inputs: [In], outputs: [Out], concurrency: 3, maxAttempts: 2, atMostOnce: true };
  const old = { takes: [In], says: [Out], atOnce: 3, tries: 2, once: true };
  const { plan } = agent('a', current, handler, { canary: { version: '2', handler, maxFailurePercent: 4 } });
  expect(plan).toMatchObject({ takes: [In], says: [Out], atOnce: 3, kind: 'once', retry: { triesMax: 2 } });
  expect(plan.next).toEqual({ edition: expect.stringMatching(/^2 [0-9a-f]{8}$/), share: 5, costMax: 40_000 });
  const next = { edition: '2', handler, costMax: 4 };
  expect(agent('a', old, handler, { next }).plan).toEqual(plan);
  expect(agent('a', { ...current, ...old }, handler, { canary: next, next }).plan).toEqual(plan);
  expect(new NonRetryableError()).toBeInstanceOf(GiveUp);
});

it('keeps its history when a program switches between option aliases', async () => {
  const seen = [];
  const before = agent('double', { takes: [In], says: [Out] }, ({ n }, { say }) => say(Out, { n: 2 * n }));
  const onSaid = ({ message }) => seen.push(message.data);
  const old = await openFlow({ home, name: 'f', takes: [In], says: [Out], agents: [before], onSaid });
  await old.tell(In, { n: 1 }, 'first');
  await old.settled();
  await old.close();

  const after = agent('double', { inputs: [In], outputs: [Out] }, ({ n }, { emit }) => {
    if (n < 0) throw new NonRetryableError('negative');
    emit(Out, { n: 2 * n });
  });
  const flow = await openFlow({ home, name: 'f', inputs: [In], outputs: [Out], agents: [after], onOutput: onSaid });
  await flow.send(In, { n: 1 }, 'first');
  await flow.send(In, { n: 2 });
  await flow.send(In, { n: -1 });
  await flow.settled();
  expect(seen).toEqual([{ n: 2 }, { n: 4 }]);
  expect((await flow.outputs()).map(({ message }) => message.data)).toEqual(seen);
  expect(await flow.said(1)).toEqual(await flow.outputs(1));
  expect(await flow.deadLetters()).toMatchObject([{ detail: 'negative', triesTotal: 1 }]);
  await flow.close();

  const agents = [
    agent('double', { inputs: [In], outputs: [Out] }, ({ n }, { emit }) => emit(Out, { n: 2 * n }), {
      canary: { version: '2', handler },
    }),
  ];
  const replay = (options) => replayFlow({ home, name: 'f', agents, ...options });
  expect(await replay({})).toMatchObject({ messages: 2, differing: 0 });
  expect(await replay({ canary: true })).toMatchObject({ differing: 2 });
  expect(await replay({ next: true })).toMatchObject({ differing: 2 });
});

const define = (options, release) => agent('a', { inputs: [In], ...options }, handler, release);
const canary = (options) => define({}, { canary: { version: '2', handler, ...options } });
const open = (options) => openFlow({ home, name: 'f', inputs: [In], agents: [define({})], ...options });

it.each([
  ['inputs', 'takes', () => define({ takes: [Out] })],
  ['outputs', 'says', () => define({ outputs: [], says: [Out] })],
  ['concurrency', 'atOnce', () => define({ concurrency: 1, atOnce: 2 })],
  ['maxAttempts', 'tries', () => define({ maxAttempts: 1, tries: 2 })],
  ['atMostOnce', 'once', () => define({ atMostOnce: false, once: true })],
  ['canary', 'next', () => define({}, { canary: { version: '2', handler }, next: { edition: '3', handler } })],
  ['version', 'edition', () => canary({ edition: '3' })],
  ['maxFailurePercent', 'costMax', () => canary({ maxFailurePercent: 1, costMax: 2 })],
  ['inputs', 'takes', () => open({ takes: [Out] })],
  ['outputs', 'says', () => open({ outputs: [], says: [Out] })],
  ['onOutput', 'onSaid', () => open({ onOutput() {}, onSaid() {} })],
  ['canary', 'next', () => replayFlow({ home, name: 'f', agents: [], canary: true, next: false })],
  ['concurrency', 'atOnce', () => openShard({ home, name: 's', concurrency: 1, atOnce: 2 })],
])('rejects different values for the option aliases %s and %s', async (name, old, call) => {
  await expect(async () => call()).rejects.toThrow(`"${name}" and its deprecated alias "${old}" have different values`);
});

it('names a required option that is missing', async () => {
  expect(() => define({ inputs: undefined })).toThrow('agent a: "inputs" is required');
  expect(() => canary({ version: undefined })).toThrow('canary of agent a: "version" is required');
  await expect(open({ inputs: undefined })).rejects.toThrow('flow f: "inputs" is required');
});

it.each(['concurrency', 'atOnce'])('limits the handlers of a shard by %s', async (option) => {
  let [running, most] = [0, 0];
  const nap = async () => {
    most = Math.max(most, (running += 1));
    await sleep(100);
    running -= 1;
  };
  const shard = await openShard({ home, name: 's', [option]: 1, growth: { helpersMax: 0 }, work: { nap } });
  const answers = await Promise.all([1, 2, 3].map(() => shard.need('nap')));
  await shard.close();
  expect(answers.map(({ ok }) => ok)).toEqual([true, true, true]);
  expect(most).toBe(1);
});
