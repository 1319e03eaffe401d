/** A module with prepare, commit and abort in a real mesh, judged by the module's own log. */
import { appendFileSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { openMesh } from '../../../src/entry/index.ts';
import { temporaryDirectory } from '../../support/temporary.ts';

const POLLING = { timeout: 100_000, interval: 20 };
const MODULE = `import { appendFileSync } from 'node:fs';
const log = (step, { agent, text, at, replay }) =>
  appendFileSync(new URL('./log', import.meta.url), JSON.stringify({ step, agent, text, at, replay, now: Date.now() }) + '\\n');
export function prepare(call) {
  if (call.text === 'refuse' && call.agent % 2 === 0) throw new Error('no');
  log('prepare', call);
  return new Map([['long', 'x'.repeat(999) + '😀']]);
}
export function commit(call, prepared) {
  log('commit', call);
  if (call.text === 'block') Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0);
  return { long: prepared.get('long'), data: call.data };
}
export const abort = (call) => log('abort', call);
export default (call) => log('default', call);
`;
const directory = temporaryDirectory('module');
const logged = (step, text) =>
  readFileSync(join(directory, 'log'), 'utf8')
    .split('\n')
    .flatMap((line) => (line.endsWith('}') ? [JSON.parse(line)] : []))
    .filter((line) => line.step === step && line.text === text);
let mesh;

beforeAll(async () => {
  writeFileSync(join(directory, 'agent.mjs'), MODULE);
  appendFileSync(join(directory, 'log'), '');
  mesh = await openMesh({ agents: 60, work: join(directory, 'agent.mjs'), measured: false });
}, 120_000);
afterAll(async () => {
  await mesh.close();
});

test('commit is not called before T, is counted exactly, and is not replayed after a restart', async () => {
  let text, at, phase;
  // On a slow machine the decision may miss T. The counts must be true either way.
  for (let leadMs = 1_000; phase === undefined || phase.outcomes.committed < phase.invited; leadMs *= 2) {
    [text, at] = [`switch ${leadMs}`, Date.now() + leadMs];
    [phase] = (await mesh.broadcast(text, { at, windowMs: 5_000 })).result.phases;
    expect(logged('commit', text)).toHaveLength(phase?.outcomes.committed ?? 0);
  }
  const commits = logged('commit', text);
  expect(new Set(commits.map(({ agent }) => agent)).size).toBe(56);
  // The host's clock and Date.now() may differ by rounding.
  expect(commits.filter((line) => line.at !== at || line.now < at - 2)).toEqual([]);

  mesh.fail(0);
  await expect.poll(() => logged('default', text).length, POLLING).toBeGreaterThan(0);
  await expect
    .poll(async () => (await mesh.status()).mode === 'FULL' && mesh.behind + mesh.picture.lost === 0, POLLING)
    .toBe(true);
  expect(logged('default', text).every(({ replay }) => replay)).toBe(true);
  expect(logged('prepare', text).length).toBe(56);
  expect(logged('commit', text).length).toBe(56);
}, 240_000);

test('without a quorum nothing commits, and every prepared agent aborts', async () => {
  const { result } = await mesh.everybody('refuse');
  expect(result.phases[0]).toMatchObject({ status: 'ABORTED', outcomes: { committed: 0 } });
  await expect.poll(() => logged('abort', 'refuse').length - logged('prepare', 'refuse').length, POLLING).toBe(0);
  expect(logged('commit', 'refuse')).toEqual([]);
}, 120_000);

test("a delegated task returns the untruncated result of the module's commit function", async () => {
  const { result } = await mesh.delegate('task', { data: { n: 1 } });
  expect(JSON.parse(result.answers[0].answer)).toEqual({ long: `${'x'.repeat(999)}😀`, data: { n: 1 } });
}, 120_000);

test('an agent that blocks in commit is quarantined, and the others go on', async () => {
  const { result } = await mesh.delegate('block');
  expect(result.status).toBe('PARTIAL');
  await expect.poll(() => mesh.status(), POLLING).toMatchObject({ mode: 'FULL', offline: 0, quarantined: 1 });
  const [{ agent }, ...again] = logged('commit', 'block');
  expect((await mesh.agent(agent)).state).toBe('quarantined');
  expect(again).toEqual([]);
  expect((await mesh.delegate('task')).result.status).toBe('SUCCESS');
}, 240_000);
