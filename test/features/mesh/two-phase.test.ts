/** The root's decision for a module with prepare, commit and abort, judged by the module's own log. */
import { readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, beforeEach, expect, test } from 'vitest';
import { type LiveMesh, openMesh, type Told } from '../../../src/entry/index.ts';
import { until } from '../../support/poll.ts';
import { temporaryDirectory } from '../../support/temporary.ts';

const POLLING = { interval: 10 };
const MODULE = `import { appendFileSync, existsSync } from 'node:fs';
import { setTimeout as after } from 'node:timers/promises';
const log = (what, agent) => appendFileSync(new URL('./log', import.meta.url), what + ' ' + agent + ' ' + Date.now() + '\\n');
export async function prepare({ agent, data, signal }) {
  log('prepare', agent);
  const waits = () => data?.slow?.includes(agent) && !existsSync(new URL('./gate', import.meta.url));
  while (waits()) await after(20, null, { signal });
  if (data?.failing?.includes(agent)) throw new Error('no');
}
export function commit({ agent, data }) {
  if (data?.broken?.includes(agent)) throw new Error('no');
  log('commit', agent);
}
export const abort = ({ agent }) => log('abort', agent);
`;
const WIDE = { windowMs: 60_000 };
const NONE = { committed: 0, aborted: 0, missed: 0, failed: 0, unknown: 0 };
const place = temporaryDirectory('two-phase');
let mesh: LiveMesh;
let agents: number[];

/** The times at which the module logged this. */
const logged = (what: string) =>
  readFileSync(join(place, 'log'), 'utf8')
    .split('\n')
    .filter((line) => line.startsWith(what))
    .map((line) => Number(line.split(' ')[2]));
const outcomes = ({ result }: Told) => result.phases[0]!.outcomes!;
const prepared = () => mesh.picture.operations[0]!.prepared;

beforeAll(async () => {
  writeFileSync(join(place, 'agent.mjs'), MODULE);
  mesh = await openMesh({ agents: 60, hosts: 1, work: join(place, 'agent.mjs'), measured: false });
  agents = [...mesh.agentsOf('mesh')].filter((agent) => mesh.classOf(agent) !== 'F');
}, 60_000);
beforeEach(() => {
  writeFileSync(join(place, 'log'), '');
  rmSync(join(place, 'gate'), { force: true });
});
afterAll(async () => {
  await mesh.close();
});

test('an automatic target time allows for the agent that is slowest to prepare, even in the first operation', async () => {
  const acting = mesh.everybody('switch', { ...WIDE, quorum: 1, data: { slow: [agents[0]] } });
  await until(() => logged('prepare').length === agents.length, POLLING);
  const opened = Date.now();
  writeFileSync(join(place, 'gate'), '');
  const told = await acting;
  const { target } = told.result.phases[0]!;
  expect(told.result.status).toBe('SUCCESS');
  expect(outcomes(told)).toEqual({ ...NONE, committed: agents.length });
  expect(target > opened).toBe(true);
  expect(told.picture!.target - target < 60_000).toBe(true);
  expect(logged('commit')).toHaveLength(agents.length);
  expect(Math.min(...logged('commit'))).toBeGreaterThan(opened);
});

test('nobody commits without the quorum', async () => {
  const acting = mesh.everybody('switch', { ...WIDE, quorum: 1, data: { slow: [agents[0]], failing: [agents[0]] } });
  await until(() => logged('prepare').length === agents.length && prepared() === agents.length - 1, POLLING);
  writeFileSync(join(place, 'gate'), '');
  const told = await acting;
  expect(told.result.status).toBe('ABORTED');
  expect(outcomes(told)).toEqual({ ...NONE, aborted: agents.length - 1, failed: 1 });
  expect(told.result.recommendation).toContain('55 of 56 agents were prepared, but the quorum is 56');
  expect(logged('commit')).toEqual([]);
  expect(logged('abort').length).toBeGreaterThanOrEqual(agents.length - 1);
});

test('an operation that reaches its quorum reports a hanging agent as missed, and one whose commit throws as failed', async () => {
  const data = { slow: [agents[0]], broken: [agents[1]] };
  const told = await mesh.everybody('switch', { ...WIDE, quorum: { count: agents.length - 1 }, data });
  expect(outcomes(told)).toEqual({ ...NONE, committed: agents.length - 2, missed: 1, failed: 1 });
  expect(told.result.status).toBe('PARTIAL');
  expect(logged('commit').length).toEqual(agents.length - 2);
});

test('prepares that outlast the time limit abort the operation', async () => {
  const told = await mesh.everybody('switch', { timeoutMs: 200, data: { slow: agents } });
  expect(told.result.status).toBe('ABORTED');
  expect(outcomes(told)).toEqual({ ...NONE, missed: agents.length });
});

test('an agent that is lost while it prepares does not hold up the decision', async () => {
  const acting = mesh.everybody('switch', { quorum: 1, data: { slow: [agents[0]] } });
  await until(() => logged('prepare').length === agents.length, POLLING);
  mesh.kill(Uint32Array.of(agents[0]!));
  expect((await acting).result.status).toBe('ABORTED');
  expect(logged('commit')).toEqual([]);
});
