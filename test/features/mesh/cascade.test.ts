/** Strategies on a live mesh: who is told in which order, and what becomes of it when a sector does not answer. */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, beforeEach, expect, test } from 'vitest';
import { serveMesh } from '../../../src/compat/mesh/control.ts';
import { type LiveMesh, openMesh } from '../../../src/entry/index.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import { skein } from '../../surfaces/cli/fake.ts';

/** Each agent says when it was called, and in a pipeline what it was handed. */
const PROGRAM = `import { appendFileSync } from 'node:fs';
const file = new URL('./called', import.meta.url);
export default ({ agent, before }) => {
  appendFileSync(file, agent + '\\n');
  return before === undefined ? 'found it' : before + ', and checked it';
};
`;
const SECTORS = 6;
const place = temporaryDirectory('cascade');
let mesh: LiveMesh;
let control: Awaited<ReturnType<typeof serveMesh>>;

beforeAll(async () => {
  writeFileSync(join(place, 'agent.mjs'), PROGRAM);
  const home = join(place, '.skein');
  mesh = await openMesh({ agents: 300 * SECTORS, hosts: 1, home, work: join(place, 'agent.mjs'), measured: false });
  control = await serveMesh(place, () => {});
  control.up(mesh);
}, 60_000);
beforeEach(() => writeFileSync(join(place, 'called'), ''));
afterAll(async () => {
  await control.close();
  await mesh.close();
});

/** In the order in which their programs were called. */
const calledAgents = (): readonly number[] => readFileSync(join(place, 'called'), 'utf8').trim().split('\n').map(Number);
const runCommand = (...words: string[]): ReturnType<typeof skein>['done'] =>
  skein(words, { cwd: place, env: { NO_COLOR: '1' }, width: 200 }).done;

test('a wave cascade calls sector coordinators, then cluster leads, then the other agents, once each', async ({ annotate }) => {
  await annotate('agents wait for a real T in each phase');
  const { result } = await mesh.everybody('reload', { strategy: 'wave', windowMs: 2_000 });
  expect(result.phases.map(({ name, status }) => [name, status])).toEqual([
    ['coordinators', 'SUCCESS'],
    ['leads', 'SUCCESS'],
    ['agents', 'SUCCESS'],
  ]);
  const order = calledAgents();
  expect(new Set(order).size).toBe(order.length);
  expect(new Set(order.slice(0, SECTORS).map((agent) => mesh.sectorOf(agent))).size).toBe(SECTORS);
  const leads = await Promise.all(Array.from({ length: SECTORS }, async (_, sector) => (await mesh.sector(sector))!.clusters));
  const leading = new Set(leads.flat().map(({ lead }) => lead));
  const first = result.phases[0]!.invited + result.phases[1]!.invited;
  expect(order.slice(0, first).every((agent) => leading.has(agent))).toBe(true);
});

test('a priority-first cascade calls one latency class of agents at a time, and prints each phase', async ({ annotate }) => {
  await annotate('agents wait for a real T in each phase');
  const { code, out } = await runCommand('delegate', 'reload', '--strategy', 'priority-first');
  const classes = calledAgents().map((agent) => mesh.classOf(agent));
  expect([...new Set(classes)]).toEqual(['D', 'C', 'B', 'A', 'E']);
  expect(classes).toEqual(classes.toSorted((a, b) => 'DCBAE'.indexOf(a) - 'DCBAE'.indexOf(b)));
  expect(out).toMatch(/^1,680 of 1,680 completed it.*\n  class D +120 of 120 +quorum 99 %/);
  expect(code).toBe(0);
});

test("a pipeline passes each stage's output to the next and returns the last", async ({ annotate }) => {
  await annotate('agents wait for a real T in each phase');
  expect((await runCommand('delegate', 'why?', '--stages', 'database,reasoning')).out).toMatch(
    /^1  database: agent \d+ \(class B\).*\n2  reasoning: agent \d+ \(class C\).*\nfound it, and checked it\n$/,
  );
  expect(calledAgents().map((agent) => mesh.classOf(agent))).toEqual(['B', 'C']);
});

test('a frozen sector fails a wave cascade, is reported by a priority-first one, and leaves a parallel one incomplete', async ({
  annotate,
}) => {
  await annotate('agents wait for a real T in each phase');
  await mesh.operate({ action: 'freeze', target: 'sector/4' });
  const before = mesh.context;
  const { code, out } = await runCommand('broadcast', 'the first', '--strategy', 'wave');
  expect(out).toMatch(
    /^  coordinators +5 of 6 +quorum 98 %.*\nFAILED_AT_SECTOR: .*\nno response from sector 4\nstopped after phase coordinators: nothing was sent to the remaining agents\n/,
  );
  expect(code).toBe(1);
  // Five had heard it, and it is taken back.
  const known = await mesh.ask('what do you know?', { where: { sectors: [0, 1, 2, 3, 5] }, strategy: 'parallel' });
  expect(mesh.context).toEqual(before);
  expect(known.result.answers.length).toBe(1);

  const noted = JSON.parse((await runCommand('broadcast', 'the second', '--strategy', 'priority-first', '--json')).out);
  expect(noted).toMatchObject({
    ok: true,
    data: { result: { status: 'COMPLETE', recommendation: expect.stringMatching(/^class D: 30 frozen/) } },
  });
  expect(mesh.context).not.toBe(before);

  const { result } = await mesh.everybody('reload', { strategy: 'parallel' });
  expect(result).toMatchObject({
    status: 'PARTIAL',
    phases: [{ minimum: 900 }],
    recommendation: expect.stringMatching(/^\d+ frozen/),
  });
  await mesh.operate({ action: 'thaw', target: 'sector/4' });
});

test('an invalid cascade is refused with a remedy', async () => {
  const refused = async (...words: string[]): Promise<string> => {
    const { code, out, err } = await runCommand(...words);
    return `${code} ${out}${err}`;
  };
  expect(await refused('broadcast', 'x', '--strategy', 'wve')).toMatch(/^2 .*did you mean wave\?/);
  expect(await refused('broadcast', 'x', '--at', '+30s')).toMatch(/^1 REFUSED: the target time was .* ago/); // the CLI's test clock is in the past
  const timed = await mesh.broadcast('x', { strategy: 'wave', at: Date.now() + 30_000 });
  expect(timed.result).toMatchObject({ status: 'REFUSED', recommendation: expect.stringContaining('omit the target time') });
  expect(await refused('broadcast', 'x', '--strategy', 'wave', '--to', 'class/E')).toMatch(/^1 REFUSED: .*use parallel/);
  expect(await refused('broadcast', 'x', '--strategy', 'wave', '--to', 'sector/99')).toMatch(/^1 sector\/99 does not exist/);
  expect(await refused('delegate', 'x', '--strategy', 'pipeline')).toMatch(/^1 .*\n.*--stages/);
  expect(await refused('delegate', 'x', '--strategy', 'wave', '--stages', 'api')).toMatch(/^2 .*strategy, not wave/);
});
