/** Faults of one agent's module, in a real mesh. */
import { appendFileSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { openMesh } from '../../../src/entry/index.ts';
import { temporaryDirectory } from '../../support/temporary.ts';

const POLLING = { timeout: 100_000, interval: 20 };
const MODULE = `import { appendFileSync } from 'node:fs';
import { threadId } from 'node:worker_threads';
const log = (line) => appendFileSync(new URL('./log', import.meta.url), line + '\\n');
const never = new Promise(() => {});
const fail = () => { throw new Error('boom'); };
// Blocks the event loop like a busy loop, without using a core.
const block = (agent) => (log('block ' + agent), Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0));
const faults = {
  bigint: () => ({ rows: 12n }),
  cycle() { const a = {}; return (a.a = a); },
  getter: () => ({ get a() { fail(); } }),
  then: () => ({ get then() { fail(); } }),
  toJSON: () => ({ toJSON: fail }),
  function: () => fail,
  huge: () => 'x'.repeat(2 ** 20 + 1),
  bare() { throw Object.create(null); },
  null() { throw null; },
  half() { throw new Error('x'.repeat(998) + '😀😀'); },
  exit: () => process.exit(3),
  timer: () => (setTimeout(fail), never),
  microtask: () => (queueMicrotask(fail), never),
  rejection: () => (Promise.reject(new Error('boom')), never),
  hang: ({ signal }) => (signal.addEventListener('abort', () => log('aborted')), never),
  'later-throw': () => void setInterval(fail, 1),
  'later-rejection': () => void setTimeout(async () => fail()),
  'later-exit': () => void setTimeout(() => process.exit(3)),
};
export default async (call) => {
  const { agent, verb, text } = call;
  if (verb !== 'sync') return Object.hasOwn(faults, text) ? faults[text](call) : threadId;
  const [afterAwait, inTimer] = text.split(' ').map(Number);
  await null;
  if (agent === afterAwait) block(agent);
  if (agent === inTimer) setTimeout(() => block(agent));
};
`;
const directory = temporaryDirectory('isolation');
const logged = () => readFileSync(join(directory, 'log'), 'utf8').split('\n');
let mesh, agents, thread;

const task = (text, agent, options = {}) => mesh.delegate(text, { where: { agents: [agent] }, ...options });
const threadOf = async (agent) => (await task('thread', agent)).result.answers[0]?.answer;
const workersOn = (host) => [...mesh.agentsOf(`host/${host}`)].filter((agent) => mesh.classOf(agent) !== 'F');

beforeAll(async () => {
  writeFileSync(join(directory, 'agent.mjs'), MODULE);
  appendFileSync(join(directory, 'log'), '');
  mesh = await openMesh({ agents: 600, work: join(directory, 'agent.mjs'), measured: false });
  agents = workersOn(0);
  thread = await threadOf(agents[0]);
}, 120_000);
afterAll(async () => {
  await mesh.close();
});

test.for([
  ['bigint', /answer is not a JSON value: .*BigInt/],
  ['cycle', /answer is not a JSON value: .*circular/],
  ['getter', /answer is not a JSON value: boom/],
  ['then', /^boom$/],
  ['toJSON', /answer is not a JSON value: boom/],
  ['function', /answer is not a JSON value: it is of type function/],
  ['huge', /has 1048577 bytes; the limit is 1048576/],
  ['bare', /^\{\}$/],
  ['null', /^null$/],
  ['half', /^x{998}…$/],
  ['exit', /the module called process.exit\(3\)/],
  ['timer', /uncaught error in the module: boom/],
  ['microtask', /uncaught error in the module: boom/],
  ['rejection', /uncaught error in the module: boom/],
])('the fault %s fails one call without killing its thread', async ([text, error]) => {
  const agent = agents.pop();
  expect((await task(text, agent)).result.status).toBe('PARTIAL');
  await expect.poll(async () => (await mesh.conflicts({ agent })).conflicts[0]?.received ?? '', POLLING).toMatch(error);
  expect(await threadOf(agent)).toBe(thread);
});

test('a call that ignores its signal is abandoned at its time limit', async () => {
  const agent = agents.pop();
  // On a slow machine the limit may pass before the call begins.
  for (let timeoutMs = 300; !logged().includes('aborted'); timeoutMs *= 2) {
    expect((await task('hang', agent, { timeoutMs })).result.status).toBe('PARTIAL');
    await expect.poll(() => mesh.inHand(5), POLLING).toEqual([]);
  }
  expect(await threadOf(agents[0])).toBe(thread);
}, 120_000);

test.for(['later-throw', 'later-rejection', 'later-exit'])('the fault %s quarantines one agent', async (text) => {
  const agent = agents.pop();
  await task(text, agent);
  await expect.poll(async () => (await mesh.agent(agent)).state, POLLING).toBe('quarantined');
  expect(await threadOf(agents[0])).toBe(thread);
});

test('agents that block after an await or in a timer are quarantined, and never get that broadcast again', async () => {
  const culprits = [workersOn(0)[5], workersOn(1)[5]];
  const states = () => Promise.all(culprits.map(async (agent) => (await mesh.agent(agent)).state));
  const heal = async () => {
    await mesh.operate({ action: 'heal', target: 'mesh' });
    await expect.poll(async () => (await mesh.status()).quarantined, POLLING).toBe(0);
  };
  await heal();
  const told = mesh.broadcast(culprits.join(' '));
  await expect.poll(states, POLLING).toEqual(['quarantined', 'quarantined']);
  await told;
  await expect.poll(() => mesh.status(), POLLING).toMatchObject({ mode: 'FULL', offline: 0, quarantined: 2 });
  await heal();
  await expect.poll(async () => (await mesh.catchUp(), mesh.behind + mesh.picture.lost), POLLING).toBe(0);
  expect(logged().filter((line) => line.startsWith('block'))).toHaveLength(2);
  for (const agent of culprits) {
    await expect
      .poll(async () => (await mesh.conflicts({ agent })).conflicts.map(({ received }) => received), POLLING)
      .toContain('not replayed, because the agent was quarantined for it');
  }
  expect((await mesh.broadcast('next')).result.status).toBe('SUCCESS');
}, 240_000);
