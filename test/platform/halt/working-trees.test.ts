/** One halt for all working trees of a repository. */
import { existsSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { agent, defineContract, fleet, Type } from '../../../src/entry/fleet.ts';
import { ANY_KEY } from '../../../src/core/protocol/halts/halt-order.ts';
import { CLUSTER_NODE } from '../../../src/platform/halt/automatic-halts.ts';
import { openHalts } from '../../../src/platform/halt/leases.ts';
import { appendFollowed } from '../../../src/runtime/embedded/halt/lease-stream.ts';
import { operatorKey } from '../../../src/platform/halt/halts.ts';
import { registerCheck } from '../../../src/platform/halt/running-checks.ts';
import { HaltRegister, repositoryPlaces } from '../../../src/runtime/embedded/index.ts';
import { opened } from '../../features/fleet/running-fleets.ts';
import { runInProcess } from '../../features/runs/process.ts';
import { fleetOf, git, repository, request, shell } from '../../features/runs/repositories.ts';
import { until } from '../../support/poll.ts';

const HALT = { scope: 'global', level: 'HALTED', reason: 'a test', key: null };
const active = async (runs) => (await runs.halts()).value.map(({ id }) => id);

function addTree(top, name) {
  git(top, 'worktree', 'add', '-q', `../${name}`);
  return join(dirname(top), name);
}

/** Both trees have used Skein. */
async function twoTrees() {
  const top = repository('trees', { 'skein.yaml': 'checks: ["true"]\n' });
  const other = addTree(top, 'other');
  const [here, there] = await Promise.all([fleetOf(top), fleetOf(other)]);
  await Promise.all([here.halts(), there.halts()]);
  return { top, other, here, there };
}

it.each([[[]], [['run/1']]])(
  'skein halt %j stops the run of another working tree',
  async (target) => {
    const { top, other, there } = await twoTrees();
    const began = join(dirname(top), 'began');
    const agents = [shell('busy', `touch ${began}; sleep 15`)];
    const prepared = await there.prepare(
      request(other, { messages: ['one'], agents, sandbox: false }),
    );
    const { value: live } = await there.start(prepared.value);
    await until(() => existsSync(began));

    const { code, stdout } = await runInProcess(top, ['halt', ...target]);
    expect(JSON.parse(stdout).answers).toMatchObject([
      { workingTree: other, acknowledged: true, stopped: [expect.any(String)] },
    ]);
    expect(code).toBe(0);
    expect((await live.ended).run.phase).toBe('stopped');
  },
);

it.each([
  [
    '--separate-git-dir',
    (top) => (git(top, 'init', '-q', '--separate-git-dir', '../elsewhere.git'), top),
  ],
  [
    'a submodule',
    (top) => {
      const parent = repository('parent', {});
      git(parent, '-c', 'protocol.file.allow=always', 'submodule', 'add', '-q', top, 'module');
      return join(parent, 'module');
    },
  ],
])('halts and resumes the main tree of %s from a linked tree', async (_name, arrange) => {
  const top = arrange(repository('trees', { 'skein.yaml': 'checks: ["true"]\n' }));
  const [main, linked] = await Promise.all([fleetOf(top), fleetOf(addTree(top, 'other'))]);
  await main.halts();

  expect((await linked.halt(HALT)).value.workingTrees).toEqual([top]);
  await linked.resumeHalt('halt/1', '');
  expect(await active(main)).toEqual([]);
});

it('waits for skein check in a tree that has no state directory', async () => {
  const top = repository('trees', { 'skein.yaml': 'checks: ["true"]\n' });
  const other = addTree(top, 'other');
  const beats = join(dirname(top), 'beats');
  writeFileSync(join(other, 'new.txt'), 'a change\n');
  const checking = runInProcess(other, [
    'check',
    '--no-sandbox',
    '--check',
    `while :; do echo >>${beats}; sleep 0.02; done`,
  ]);
  await until(() => existsSync(beats));

  const { code, stdout } = await runInProcess(top, ['halt']);
  const beatsAtExit = statSync(beats).size;
  expect(JSON.parse(stdout).answers).toMatchObject([
    { workingTree: other, acknowledged: true, stopped: ['the check'] },
  ]);
  expect(code).toBe(0);
  expect((await checking).code).toBe(3);
  expect(statSync(beats).size).toBe(beatsAtExit);
});

it('exits with 1 if a check does not stop, unless the halt does not concern it', async () => {
  const { top } = await twoTrees();
  onTestFinished(registerCheck(top).leave);
  expect((await runInProcess(top, ['halt', 'client/a'])).code).toBe(0);

  const { code, stdout } = await runInProcess(top, ['halt']);
  expect(JSON.parse(stdout).answers).toMatchObject([{ acknowledged: false }]);
  expect(code).toBe(1);
});

it('exits with 1 if a process of another working tree does not answer', async () => {
  const { top, other } = await twoTrees();
  const register = new HaltRegister({ path: repositoryPlaces(other).haltRecord });
  onTestFinished(() => register.close());
  register.enter({ who: 'somebody' });

  const { code, stdout } = await runInProcess(top, ['halt']);
  expect(JSON.parse(stdout)).toMatchObject({
    everybody: false,
    answers: [{ workingTree: other, acknowledged: false }],
  });
  expect(code).toBe(1);
});

it("reports the working tree of a cluster's node as not stopped, instead of halting the cluster", async () => {
  const { top, other } = await twoTrees();
  const home = join(other, '.skein');
  const { register, own } = openHalts(home);
  onTestFinished(() => register.close());
  const authority = { signers: [{ role: 'operator', publicKey: ANY_KEY }], resumeNeeds: 1 };
  appendFollowed(register, { ...own, name: CLUSTER_NODE }, { kind: 'follow', authority });
  register.enter({ who: 'a node' });

  const { code, stdout } = await runInProcess(top, ['halt']);
  expect(JSON.parse(stdout).unreached).toEqual([home]);
  expect(code).toBe(1);
  expect(register.read().inForce(null)).toEqual([]);
});

it('lifts a halt everywhere by the id that it has in any tree, and no other halt', async () => {
  const { top, here } = await twoTrees();
  await here.halt({ ...HALT, scope: 'client/a' });
  await here.resumeHalt('halt/1', '');
  const late = await fleetOf(addTree(top, 'late'));
  await here.halt(HALT);
  await here.halt({ ...HALT, scope: 'client/b' });
  expect(await active(late)).toEqual(['halt/1', 'halt/2']);

  expect(await late.resumeHalt('halt/1', '')).toMatchObject({
    value: { id: 'halt/1', over: true, still: [{ id: 'halt/2' }] },
  });
  expect(await active(here)).toEqual(['halt/4']);
  expect(await active(late)).toEqual(['halt/2']);
});

it('thaws every working tree', async () => {
  const { here, there } = await twoTrees();
  await here.halt({ ...HALT, level: 'FROZEN' });
  expect(await active(there)).toEqual(['halt/1']);
  await there.thaw('global');
  expect(await active(here)).toEqual([]);
});

it.each([[['run', '-m', 'one', '--agent', 'sh:true']], [['check']]])(
  'refuses %j in a tree that is added after the halt',
  async (words) => {
    const { top, here } = await twoTrees();
    await here.halt(HALT);
    const late = addTree(top, 'late');
    writeFileSync(join(late, 'new.txt'), 'a change\n');

    const { code, stdout } = await runInProcess(late, [...words, '--no-sandbox']);
    expect(JSON.parse(stdout).what).toBe('everything is HALTED: nothing can start');
    expect(code).toBe(3);
  },
);

it('holds the messages of a fleet in a tree that is added after the halt, until it is lifted', async () => {
  const { top, here } = await twoTrees();
  await here.halt(HALT);
  const Ping = defineContract('ping', Type.Object({}), { result: Type.String() });
  const definition = fleet({
    name: 'late',
    agents: [agent('pong', { inputs: [Ping] }, () => 'pong')],
  });
  const home = join(addTree(top, 'late'), '.skein');
  const app = await opened(definition, { home });
  const { id } = await app.send(Ping, {});
  await expect(app.result(id, { timeoutMs: 500 })).rejects.toThrow(id);

  await here.resumeHalt('halt/1', '');
  expect(await app.result(id)).toBe('pong');
});

it('needs the named operators of one tree, from whichever tree the halt is lifted', async () => {
  const { top, here, there } = await twoTrees();
  const keys = ['risk', 'legal'].map((role) => ({ role, file: join(dirname(top), `${role}.key`) }));
  const signers = keys.map(({ role, file }) => ({ role, publicKey: operatorKey(file).value }));
  await here.setOperators({ signers, resumeNeeds: 2 });
  await there.halt(HALT);

  expect((await there.resumeHalt('halt/1', '')).problem.what).toContain(
    `stays active in the working tree ${top}`,
  );
  expect(await there.resumeHalt('halt/1', '', keys[0].file)).toMatchObject({
    value: { over: false, confirmed: ['risk'] },
  });
  expect(await active(there)).toEqual(['halt/1']);
  expect(await here.resumeHalt('halt/2', '', keys[1].file)).toMatchObject({
    value: { over: true },
  });
  expect([...(await active(here)), ...(await active(there))]).toEqual([]);
});

it('leaves alone another repository at the path of a deleted tree', async () => {
  const { top, other, here } = await twoTrees();
  rmSync(other, { recursive: true });
  git(top, 'clone', '-q', '.', other);
  const stranger = await fleetOf(other);
  await stranger.halts();

  expect((await here.halt(HALT)).value).not.toHaveProperty('workingTrees');
  expect(await active(stranger)).toEqual([]);
});
