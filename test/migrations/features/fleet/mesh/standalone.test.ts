/** The data of a standalone mesh, as 0.7.0 stored it with `record-standalone.ts`. */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { agent, defineContract, fleet, Type } from '../../../../../src/entry/index.ts';
import { runCli } from '../../../../features/fleet/places.ts';
import { opened } from '../../../../features/fleet/running-fleets.ts';
import { blockOf, blocksOf, scratchProject } from '../../../../manual/examples.ts';
import { temporaryDirectory } from '../../../../support/temporary.ts';
import { restoreFixture } from '../../stored-files.ts';

const DAY_MS = 86_400_000;
const desk = fleet({
  name: 'desk',
  agents: [agent('clerk', { offers: [defineContract('ping', Type.Null())] }, () => null)],
});

function commandsIn(cwd, now) {
  return async (...args) => {
    const { code, out, err } = await runCli(args, false, { cwd, now: () => now });
    return { code, err, ...JSON.parse(out) };
  };
}

function storedMesh() {
  const cwd = temporaryDirectory('standalone-mesh');
  const reported = restoreFixture(new URL('fixtures/0.7.0.json.br', import.meta.url), cwd);
  return { cwd, reported, home: join(cwd, '.skein'), skein: commandsIn(cwd, reported.jobs[0].at) };
}

it.each([[[]], [['mesh/60']], [['mesh.backup']]])(
  'lists what 0.7.0 reported, given the arguments %j',
  async (target) => {
    const { skein, reported } = storedMesh();

    const conflicts = await skein('mesh', 'conflicts', ...target);
    expect(conflicts.data.meshes[0].conflicts).toEqual(reported.conflicts);
    expect(conflicts.says.join('\n')).toMatch(
      /2 conflicts, 1 open\n.*the invoice is in EUR\n.*agent 7, DATA_CONTRADICTION.*open$/,
    );

    const incidents = await skein('mesh', 'incidents', ...target);
    expect(reported.incidents).not.toEqual([]);
    expect(incidents.data.meshes[0].incidents).toEqual(expect.arrayContaining(reported.incidents));
    expect(incidents.data.meshes[0].jobs).toEqual(reported.jobs);
    expect(incidents.says[1]).toContain('job 2 (judgment) is unfinished: may we cancel the batch?');
  },
);

it('filters the conflicts', async () => {
  const { skein, cwd, reported } = storedMesh();
  const agentsOf = async (run, ...flags) =>
    (await run('mesh', 'conflicts', ...flags)).data.meshes[0].conflicts.map((each) => each.agent);

  expect(await agentsOf(skein, '--open')).toEqual([7]);
  expect(await agentsOf(skein, '--type', 'hash-mismatch')).toEqual([]);
  expect(
    await agentsOf(commandsIn(cwd, reported.jobs[0].at + 2 * DAY_MS), '--hours', '47'),
  ).toEqual([]);
});

it('answers for a running fleet, and says how to read the standalone mesh', async () => {
  const { skein, home } = storedMesh();
  await opened(desk, { home });

  expect(await skein('mesh', 'conflicts')).toMatchObject({
    fleet: 'desk',
    err: expect.stringContaining('skein mesh conflicts mesh/60'),
  });
  expect((await skein('mesh', 'conflicts', 'mesh/60')).data.meshes[0].conflicts).toHaveLength(2);
});

it('mentions an unfinished job in the status, until a month after its deadline', async () => {
  const { skein, home, cwd, reported } = storedMesh();
  expect((await skein('status')).err).toContain('left 1 job unfinished');
  await opened(desk, { home });

  expect(await skein('status')).toMatchObject({
    code: 0,
    err: expect.stringContaining('skein mesh incidents mesh/60'),
  });
  expect(await commandsIn(cwd, reported.jobs[0].answer_by + 31 * DAY_MS)('status')).toMatchObject({
    code: 0,
    err: '',
  });
});

it('shows the status although the store is damaged', async () => {
  const { skein, home } = storedMesh();
  await opened(desk, { home });
  writeFileSync(join(home, 'mesh/60/store.db'), 'not a database');

  expect(await skein('status')).toMatchObject({
    code: 0,
    err: expect.stringContaining('mesh/60 cannot be read'),
  });
  expect(await skein('mesh', 'conflicts', 'mesh/60')).toMatchObject({ schema: 'skein.problem.v1' });
});

it('verifies and explains the ledger', async () => {
  const { skein } = storedMesh();

  const verified = await skein('verify', '--all');
  expect(verified).toMatchObject({ code: 0, sound: true, ledgers: [{ name: 'mesh/60' }] });
  expect(await skein('verify', 'mesh/60')).toMatchObject({ code: 0 });

  // The message with which the first job was answered.
  const { steps } = await skein('explain', '8d202fdea62aa7e72ee8728cd64358b9');
  expect(steps.map(({ what }) => what)).toEqual([
    expect.stringMatching(/^mesh\.intent\.answer\.v1 .* reached mesh-jobs on mesh\/60$/),
    expect.stringContaining('job 1, state done'),
  ]);
});

it('backs up the store and restores it elsewhere', async () => {
  const { skein, cwd, reported } = storedMesh();
  const restored = commandsIn(temporaryDirectory('restored-mesh'), Date.now());

  expect(await skein('backup', 'all.backup')).toMatchObject({ code: 0 });
  expect(await restored('restore', join(cwd, 'all.backup'))).toMatchObject({
    code: 0,
    ledgers: [{ name: 'mesh/60', sound: true }],
  });
  expect((await restored('mesh', 'conflicts')).data.meshes[0].conflicts).toEqual(
    reported.conflicts,
  );
});

it('says how to read a file of skein mesh backup, and refuses a damaged one', async () => {
  const { skein, cwd } = storedMesh();
  expect(await skein('restore', 'mesh.backup')).toMatchObject({
    code: 2,
    next: expect.stringContaining('skein mesh conflicts mesh.backup'),
  });

  writeFileSync(join(cwd, 'cut.backup'), readFileSync(join(cwd, 'mesh.backup')).subarray(0, -1));
  expect((await skein('mesh', 'conflicts', 'cut.backup')).what).toContain(
    'checksum does not match',
  );
});

it("runs the changelog's program beside the stored mesh", { timeout: 120_000 }, async () => {
  const project = scratchProject();
  restoreFixture(new URL('fixtures/0.7.0.json.br', import.meta.url), project.directory);
  const { code, stdout, stderr } = await project.run(
    blockOf(blocksOf('CHANGELOG.md#the-standalone-mesh'), { file: 'after.ts' }),
  );

  expect(code, stderr).toBe(0);
  expect(stdout).toBe('market closed\ndone: summarise the day\n');
});
