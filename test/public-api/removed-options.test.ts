import { expect, it } from 'vitest';
import * as skein from '../../src/entry/index.ts';
import { temporaryDirectory } from '../support/temporary.ts';

const Job = skein.defineContract('job', skein.Type.Null());
const handler = () => {};
const agent = (options, release) =>
  skein.agent('work', { inputs: [Job], ...options }, handler, release);
const fleet = (options) => skein.fleet({ name: 'desk', agents: [agent({})], ...options });
const canary = (options) => agent({}, { canary: { handler, ...options } });
const goal = (options) =>
  skein.defineGoal({ name: 'todo', description: 'TODO comments', plan: handler, ...options });
const home = () => temporaryDirectory('removed');

it.each([
  ['takes', 'inputs', () => skein.agent('work', { takes: [Job] }, handler)],
  ['says', 'outputs', () => agent({ says: [] })],
  ['memory', 'ctx.setState', () => agent({ memory: null })],
  ['once', 'atMostOnce', () => agent({ once: true })],
  ['atOnce', 'concurrency', () => agent({ atOnce: 1 })],
  ['tries', 'maxAttempts', () => agent({ tries: 1 })],
  ['next', 'canary', () => agent({}, { next: { version: '2', handler } })],
  ['canary.edition', 'version', () => canary({ edition: '2' })],
  ['canary.costMax', 'maxFailurePercent', () => canary({ version: '2', costMax: 1 })],
  ['takes', 'inputs', () => fleet({ takes: [Job] })],
  ['says', 'outputs', () => fleet({ says: [] })],
  ['onSaid', 'onOutput', () => fleet({ onSaid: handler })],
  ['home', 'open()', () => fleet({ home: '.skein' })],
  ['onFailed', 'onEvent', () => fleet({ onFailed: handler })],
  ['parseStoredInputs', 'skein up --check', () => fleet({ parseStoredInputs: false })],
  ['deduplicateEmitted', 'idempotency', () => fleet({ deduplicateEmitted: false })],
  ['memory.weighConfidence', 'uniform', () => fleet({ memory: { weighConfidence: false } })],
  [
    'next',
    'canary',
    () => skein.replayFlow({ home: home(), name: 'desk', agents: [], next: true }),
  ],
  [
    'federateUniversal',
    'another scope',
    () => skein.openMemory({ home: home(), federateUniversal: false }),
  ],
  ['says', 'description', () => goal({ says: 'TODO comments' })],
  ['unasked', 'runByDefault', () => goal({ unasked: true })],
])('refuses the removed option %s, and names %s', async (option, replacement, call) => {
  const error = await Promise.resolve()
    .then(call)
    .catch((thrown) => thrown);

  expect(error).toBeInstanceOf(skein.InvalidOptionError);
  expect(error.message).toContain(`the option "${option}" was removed`);
  expect(error.message).toContain(replacement);
});

it('treats a removed option that is undefined as absent', () => {
  expect(agent({ takes: undefined }).inputs).toEqual([Job]);
});
