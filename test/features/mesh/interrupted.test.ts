/** One live mesh with two threads: its agents run programs, a thread of it dies, and parts of it are halted and go on. */
import { chmodSync, existsSync, readFileSync, writeFileSync } from 'node:fs';
import { delimiter, join } from 'node:path';
import { afterAll, beforeAll, expect, test, vi } from 'vitest';
import { programsFor } from '../../../src/compat/mesh/programs.ts';
import { Desk, type LiveMesh, openMesh, type Where } from '../../../src/entry/index.ts';
import { HaltRegister, openOperator, type Operator } from '../../../src/runtime/embedded/index.ts';
import { until } from '../../support/poll.ts';
import { temporaryDirectory } from '../../support/temporary.ts';

const POLLING = { interval: 5 };

const place = temporaryDirectory('mesh');
const home = join(place, '.skein');
const AGENTS = 600;
/** What is looked at here is who took part, however busy this machine is. */
const BUSY = { windowMs: 2_000 };
const PROGRAM = `#!/bin/sh
echo "$1" >"$SKEIN_WORKSPACE/said"; echo "did $1"
case "$1" in
  wait) sleep 600 ;;
  fail) exit 1 ;;
  fork) for i in $(seq 40); do sleep 60 & done; wait ;;
esac
`;
/** Talks as the real one does, and takes 3 USD. */
const CLAUDE = '#!/bin/sh\necho \'{"type":"result","total_cost_usd":3,"result":"thought","session_id":"s"}\'\n';
const TELL = 'printf "%s %s %s" "$SKEIN_PERSON" "$SKEIN_JOB" "$(cat)" >told';
let mesh: LiveMesh;
let desk: Desk;
let operator: Operator;
let register: HaltRegister;

beforeAll(async () => {
  writeFileSync(join(place, 'work.sh'), PROGRAM);
  writeFileSync(join(place, 'claude'), CLAUDE);
  for (const name of ['work.sh', 'claude']) chmodSync(join(place, name), 0o755);
  vi.stubEnv('PATH', `${place}${delimiter}${process.env['PATH']}`);
  const from = { cwd: place, path: process.env['PATH']! };
  const programs = programsFor(['reasoning=./work.sh {task}', 'analysis=claude'], [], from);
  if (!programs.ok) throw new Error(programs.problem.what);
  const limits = { costMax: 5e6, allowances: { all: {}, each: { processes: 30 }, agents: [] } };
  mesh = await openMesh({ agents: AGENTS, home, place, programs: programs.value, tell: TELL, limits });
  desk = new Desk(mesh);
  operator = openOperator(join(home, 'operator.seed'));
  register = new HaltRegister({ path: join(home, 'halt.db'), authority: operator.alone });
}, 60_000);
afterAll(async () => {
  register.close();
  await mesh.close();
  vi.unstubAllEnvs();
});

function issueOrder(kind: 'halt' | 'resume', scope: string, names: number | null = null): number {
  const terms = kind === 'halt' ? ({ level: 'HALTED', share: 0 } as const) : ({ level: null, share: 10 } as const);
  const draft = { scope, kind, names, by: operator.name, reason: 'test', at: Date.now(), ...terms };
  const said = register.append(draft, operator.sign);
  if (!said.ok) throw new Error(said.refusal.detail);
  return said.order.epoch;
}
const untilFrozen = (frozen: readonly string[]): Promise<void> =>
  until(async () => JSON.stringify((await mesh.status()).frozen) === JSON.stringify(frozen), POLLING);

test("an agent's program runs in its own directory and is cancelled by a halt of that agent", async ({ annotate }) => {
  await annotate('starts real programs');
  const { jobs } = await mesh.delegate("it's; rm -rf /", { capability: 'reasoning' });
  expect(await mesh.finished(jobs[0]!.job)).toMatchObject({ state: 'done', answer: "did it's; rm -rf /" });
  expect(readFileSync(join(mesh.directoryOf(1), 'said'), 'utf8')).toBe("it's; rm -rf /\n");
  const [waits] = (await mesh.delegate('wait', { capability: 'reasoning' })).jobs;
  await until(() => existsSync(join(mesh.directoryOf(waits!.job), 'said')), POLLING);
  const halt = issueOrder('halt', `agent/${waits!.agent}`);
  expect(await mesh.finished(waits!.job)).toMatchObject({ state: 'cancelled' });
  issueOrder('resume', `agent/${waits!.agent}`, halt);
  await untilFrozen([]);
});

test('a task for a human goes to the user on call, or is refused if there is none', async () => {
  const ask = { verb: 'delegate', text: 'may we?', capability: 'judgment' };
  expect(await desk.answer(ask)).toMatchObject({ ok: false });
  await desk.answer({ verb: 'on-call', name: 'ann', windows: [{ days: [0, 1, 2, 3, 4, 5, 6], from: 0, to: 1_440 }] });
  expect(await desk.answer(ask)).toMatchObject({ ok: true, next: 'skein mesh answer 3 "yes"' });
  await until(() => existsSync(join(place, 'told')) && readFileSync(join(place, 'told'), 'utf8') === 'ann 3 may we?', POLLING);
  const { says } = await desk.answer({ verb: 'status' });
  expect(says.at(-1)!.text).toMatch(/^waiting for +ann until .*: may we\? {2}skein mesh answer 3/);
  await desk.answer({ verb: 'answer', job: 3, text: 'yes', name: 'ann' });
  expect(await mesh.finished(3)).toMatchObject({ state: 'done', by: 'ann', answer: 'yes' });
});

test("a dead worker thread is restarted with its agents' context, without counting false commits", async ({ annotate }) => {
  await annotate('ends a real thread');
  expect((await mesh.broadcast('one', BUSY)).result.status).toBe('SUCCESS');
  const underWay = mesh.everybody('count the stock', BUSY);
  const killed = await desk.answer({ verb: 'kill', target: 'host/1' });
  expect(killed).toMatchObject({ ok: true, data: { agents: AGENTS / 2, left: 0 } });
  const cut = await underWay;
  expect(cut.result.phases[0]!.committed).toBeLessThanOrEqual(cut.picture!.committed);

  const incidents = await mesh.incidents(10); // a busy machine has others
  expect(incidents.find(({ where }) => where === 'host/1')).toMatchObject({ failure: 'AGENT_CRASH' });
  expect(await mesh.status()).toMatchObject({ offline: 0, mode: 'FULL', openClusters: 0 });
  const { result, picture } = await mesh.broadcast('two', BUSY);
  expect(result.status).toBe('SUCCESS');
  expect(picture).toMatchObject({ conflicts: 0, committed: result.phases[0]!.invited });
  const outage = (await mesh.kpis()).rows.find(({ name }) => name.startsWith('sector back'));
  expect(outage).toMatchObject({ met: true });
});

async function delegateTask(where: Where = {}): Promise<unknown> {
  const [job] = (await mesh.delegate('go on', { capability: 'reasoning', where })).jobs;
  return mesh.finished(job!.job);
}

test('agents in a halted sector or mesh receive missed broadcasts after the resume', async ({ annotate }) => {
  await annotate('halts a real mesh by its record');
  const sector = issueOrder('halt', 'sector/1');
  await untilFrozen(['sector/1']);
  const ready = `${await mesh.listen(0)}/readyz`;
  expect(await (await fetch(ready)).json()).toEqual({ status: 'degraded', reasons: ['sector/1 is frozen'] });
  const thaw = await desk.answer({ verb: 'thaw', target: 'mesh' });
  expect(thaw).toMatchObject({ ok: false, says: [{ text: expect.stringContaining(`by halt/${sector}`) }] });
  const without = await mesh.broadcast('three', BUSY);
  expect(without.result).toMatchObject({ status: 'PARTIAL', recommendation: expect.stringContaining('frozen') });
  issueOrder('resume', 'sector/1', sector);
  await untilFrozen([]);
  expect(await delegateTask({ sectors: [1] })).toMatchObject({ state: 'done' });
  const four = await mesh.broadcast('four', BUSY);
  expect(four.picture).toMatchObject({ conflicts: 0, committed: four.result.phases[0]!.invited });

  const all = issueOrder('halt', 'global');
  await untilFrozen(['mesh']);
  expect((await fetch(ready)).status).toBe(503);
  expect((await mesh.broadcast('nobody hears this', BUSY)).result.status).toBe('REFUSED');
  issueOrder('resume', 'global', all);
  await untilFrozen([]);
  const five = await mesh.broadcast('five', BUSY);
  expect(five.picture).toMatchObject({ conflicts: 0, committed: four.picture!.committed });
  expect((await mesh.ask('what do you know?', { sample: AGENTS, ...BUSY })).result.answers).toHaveLength(1);
  // Programs come back in stages: one of eight places, then four, then all.
  const share = (): number => register.read().stage(['global']).share;
  expect(share()).toBe(10);
  expect(await delegateTask()).toMatchObject({ state: 'done' });
  expect(share()).toBe(50);
  await Promise.all([delegateTask(), delegateTask(), delegateTask(), delegateTask()]);
  expect(share()).toBe(100);
  // Also a mesh that is killed now goes on with it.
  const kept = join(home, 'mesh', String(AGENTS), 'agents.json');
  await until(() => existsSync(kept) && readFileSync(kept, 'utf8').includes('"five"'), POLLING);
});

test("a pipeline gives each program the previous stage's output, and stops at a failed stage", async ({ annotate }) => {
  await annotate('starts real programs');
  const begun = await mesh.delegate('why?', { stages: ['reasoning', 'reasoning'] });
  expect(await mesh.finished(begun.jobs[0]!.job)).toMatchObject({
    state: 'done',
    answer: 'did why?\n\nreasoning said:\ndid why?',
  });
  const [fails] = (await mesh.delegate('fail', { stages: ['reasoning', 'reasoning'] })).jobs;
  expect(await mesh.finished(fails!.job)).toMatchObject({ job: fails!.job, state: 'failed' });
});

test("a program that reaches a cost or process limit fails with that limit's name", async ({ annotate }) => {
  await annotate('starts real programs');
  const ended = async (text: string, capability: string): Promise<unknown> => {
    const [job] = (await mesh.delegate(text, { capability })).jobs;
    return mesh.finished(job!.job);
  };
  expect(await ended('think', 'analysis')).toMatchObject({ state: 'done', cost: 3e6 });
  const spent =
    'the mesh has 2.00 USD left of 5.00 USD, too little for one more attempt; continue with skein mesh up --max-cost 10';
  expect(await ended('think again', 'analysis')).toMatchObject({ state: 'failed', answer: spent });
  const forked = / processes, and 30 is the limit for each attempt; continue with skein mesh up --limit each\.processes=60/;
  expect(await ended('fork', 'reasoning')).toMatchObject({ state: 'failed', answer: expect.stringMatching(forked) });
});
