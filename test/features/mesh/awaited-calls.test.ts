/** Questions, tasks and broadcasts to a module with a default export, judged by the module's own log. */
import { readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, beforeEach, expect, test } from 'vitest';
import { callMesh, meshIsLive } from '../../../src/compat/mesh/index.ts';
import { type LiveMesh, openMesh, type Told } from '../../../src/entry/index.ts';
import { until } from '../../support/poll.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import { skein } from '../../surfaces/cli/fake.ts';

const POLLING = { interval: 10 };

/** Agents listed in `data.slow` wait until the test opens the gate, or their call is aborted. `together` holds the others until all began. */
const MODULE = `import { appendFileSync, existsSync } from 'node:fs';
import { setTimeout as after } from 'node:timers/promises';
const log = (line) => appendFileSync(new URL('./log', import.meta.url), line + '\\n');
let begun = 0;
export default async ({ agent, text, data, before, signal }) => {
  log('call ' + agent);
  if (data?.together) begun += 1;
  while (data?.together && !data.slow.includes(agent) && begun % data.together !== 0) await after(5);
  if (data?.failing?.includes(agent) || (text === 'reject' && agent % 2 === 0)) throw new Error('no');
  if (data?.slow?.includes(agent)) {
    signal.addEventListener('abort', () => log('aborted ' + agent));
    while (!existsSync(new URL('./gate', import.meta.url))) await after(20, null, { signal });
  }
  if (before !== undefined) return 'got ' + before.length;
  return data?.length === undefined ? text : 'x'.repeat(data.length) + agent;
};
`;
const FAR = { minutes: 5 };
const place = temporaryDirectory('awaited');
const work = join(place, 'agent.mjs');
let mesh: LiveMesh;
let agents: number[];
let callsAtStart: number;

const logged = (what: string) =>
  readFileSync(join(place, 'log'), 'utf8')
    .split('\n')
    .filter((line) => line.startsWith(what));
const answered = ({ result }: Told) => result.answers.reduce((sum, { count }) => sum + count, 0);
const cli = (...words: string[]) => skein(words, { cwd: place, env: { NO_COLOR: '1' }, width: 200 }).done;

beforeAll(async () => {
  writeFileSync(work, MODULE);
  writeFileSync(join(place, 'log'), '');
  mesh = await openMesh({ agents: 60, hosts: 1, work, home: join(place, '.skein') });
  agents = [...mesh.agentsOf('mesh')].filter((agent) => mesh.classOf(agent) !== 'F');
  callsAtStart = logged('call').length;
}, 60_000);
beforeEach(() => {
  writeFileSync(join(place, 'log'), '');
  rmSync(join(place, 'gate'), { force: true });
});
afterAll(async () => {
  await mesh.close();
});

test("starting a mesh or measuring its network delays does not call the user's module, but mesh.measure() does", async () => {
  await mesh.measurePaths(2);
  expect(callsAtStart).toBe(0);
  expect(logged('call').length).toBe(0);
  await mesh.measure(1);
  expect(logged('call')).toHaveLength(agents.length);
});

test('every answer is returned whole, however many differ and however long they are', async () => {
  const all = await mesh.ask('q', { ...FAR, data: { length: 30_000 } });
  expect(all).toMatchObject({ synthetic: false, timed: false, result: { status: 'SUCCESS' } });
  expect(all.result.answers.map(({ answer }) => answer).toSorted()).toEqual(
    agents.map((agent) => 'x'.repeat(30_000) + agent).toSorted(),
  );
  const [large] = (await mesh.delegate('q', { data: { length: 1_000_000 } })).result.answers;
  expect(large!.answer).toBe('x'.repeat(1_000_000) + large!.example);
});

test("a pipeline passes one stage's long answer to the next, and reports a partial result if it exceeds 256 KiB", async () => {
  const stages = ['database', 'reasoning'];
  const passed = await mesh.delegate('q', { stages, data: { length: 5_000 } });
  expect(passed.result.answers).toMatchObject([{ answer: expect.stringMatching(/^got 500\d$/) }]);
  const { result } = await mesh.delegate('q', { stages, data: { length: 300_000 } });
  expect(result).toMatchObject({ status: 'PARTIAL', recommendation: expect.stringContaining('256 KiB') });
  expect(result.answers[0]!.answer.length).toBeGreaterThan(300_000);
});

test.for(['ask', 'everybody'] as const)('%s streams answers, waits for slow agents and calls each once', async (method) => {
  const heard: number[] = [];
  const asked = mesh[method]('q', { ...FAR, data: { slow: agents.slice(0, 2) }, onAnswer: ({ agent }) => heard.push(agent) });
  await until(() => heard.length === agents.length - 2, POLLING);
  writeFileSync(join(place, 'gate'), '');
  const told = await asked;
  expect(answered(told)).toEqual(agents.length);
  expect(told.result.phases[0]!.committed).toEqual(agents.length);
  expect(logged('call')).toHaveLength(agents.length);
});

test.for([0.75, { count: 42 }])('a question returns at a quorum of %j and aborts the other calls', async (quorum) => {
  const told = await mesh.ask('q', { ...FAR, quorum, data: { slow: agents.slice(42), together: agents.length } });
  expect(agents.length).toBe(56);
  expect(told.result.status).toBe('SUCCESS');
  expect(answered(told)).toBe(42);
  await until(() => logged('aborted').length === 14, POLLING);
  expect((await mesh.conflicts({})).total).toBe(0);
});

test('a question ends when its quorum is out of reach, or at its time limit', async () => {
  const failed = await mesh.ask('q', { ...FAR, quorum: 1, data: { failing: [agents[0]], slow: [agents[1]] } });
  expect(failed.result).toMatchObject({ status: 'PARTIAL', recommendation: expect.stringContaining('1 of 56 agents rejected') });
  const late = await mesh.ask('q', { timeoutMs: 100, data: { slow: agents } });
  expect(late.result).toMatchObject({ status: 'PARTIAL', answers: [] });
  expect(late.result.took_ms).toBeGreaterThanOrEqual(100);
});

test('hedging replaces the slowest calls, within its budget', async () => {
  const options = { ...FAR, quorum: 1, data: { slow: [agents[0]] }, hedge: { budget: 0.05 } };
  await expect(mesh.ask('q', options)).rejects.toThrow('requires idempotent: true');
  const told = await mesh.ask('q', { ...options, idempotent: true });
  expect(told.result.status).toBe('SUCCESS');
  expect(answered(told)).toEqual(agents.length);
  expect([1, 2]).toContain(told.result.phases[0]!.extra);
});

test('a broadcast needs no target time, and is rolled back if too many reject it', async () => {
  expect(await mesh.broadcast('news', FAR)).toMatchObject({ timed: false, result: { status: 'SUCCESS' } });
  const before = mesh.context;
  expect((await mesh.broadcast('reject', FAR)).result.phases[0]!.status).toBe('ABORTED');
  expect(mesh.context).toEqual(before);
  expect(mesh.behind).toBe(0);
});

test('invalid options and a throwing callback reject the call', async () => {
  for (const options of [{ quorum: 0 }, { quorum: 3 }, { quorum: { count: 0.5 } }, { timeoutMs: 0 }, { data: 1n }]) {
    await expect(mesh.ask('q', options)).rejects.toThrow(Object.keys(options)[0]);
  }
  await expect(mesh.broadcast('q', { data: 1 })).rejects.toThrow('data is not kept');
  await expect(mesh.ask('q', { onAnswer: () => Promise.reject(new Error('mine')) })).rejects.toThrow('mine');
});

test("the command line operates a program's mesh, and closes it", async () => {
  expect(await mesh.status()).toMatchObject({ synthetic: false });
  expect((await cli('status', 'mesh')).code).toBe(0);
  expect((await cli('delegate', 'from the terminal')).out).toContain('from the terminal');
  expect(await callMesh(place, { verb: 'down' })).toMatchObject({ ok: true });
  await until(() => !meshIsLive(place), POLLING);
  await expect(mesh.ask('q')).rejects.toThrow();
  expect((await cli('status', 'mesh')).code).toBe(4);
});
