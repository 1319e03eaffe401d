/** The examples of docs/reference/open-shard.md, as a reader runs them. */
import { setTimeout as after } from 'node:timers/promises';
import { expect, it, onTestFinished } from 'vitest';
import { readShards } from '../../src/features/shards/inspect.ts';
import { blockOf, blocksOf, scratchProject } from './examples.ts';

const page = blocksOf('docs/reference/open-shard.md');

it.each([
  ['shards.ts', blockOf(page, { heading: 'Quick start', language: 'text' }).text],
  ['standby.ts', 'paid by standby\n'],
  ['access.ts', 'denied\n'],
  ['state.ts', 'degraded\n'],
  ['health.ts', "down [ 'database' ]\n"],
])('%s prints what the page shows', async (file, expected) => {
  const { code, stdout, stderr } = await scratchProject().run(blockOf(page, { file }));
  expect(code, stderr).toBe(0);
  expect(stdout).toBe(expected);
});

it('in the documented example, setting an optimization goal changes which shard wins the bidding', async ({ annotate }) => {
  await annotate('runs a fleet in a new process');
  const guide = blocksOf('docs/reference/fleet-shards.md');
  const { stdout, stderr } = await scratchProject().run(blockOf(guide, { file: 'goals.ts' }));
  expect(stdout, stderr).toBe(blockOf(guide, { heading: 'Goals and costs', language: 'text' }).text);
});

it('the documented entity triggers its repair', async () => {
  const guide = blocksOf('docs/reference/fleet-shards.md');
  const { stdout, stderr } = await scratchProject().run(blockOf(guide, { file: 'entities.ts' }));
  expect(stdout, stderr).toBe(blockOf(guide, { heading: 'Entities', language: 'text' }).text);
});

it('the documented autoscaling shard grows to three instances', async ({ annotate }) => {
  await annotate('runs a fleet in a new process');
  const guide = blocksOf('docs/reference/fleet-shards.md');
  const { stdout, stderr } = await scratchProject().run(blockOf(guide, { file: 'grow.ts' }));
  expect(stdout, stderr).toBe(blockOf(guide, { heading: 'Instances', language: 'text' }).text);
});

it('the starter runs outside git, responds to an incident, and survives the kill of a shard with a standby', async ({
  annotate,
}) => {
  await annotate('starts four shards in processes of their own, and waits for a lease to expire');
  const project = scratchProject({ env: { FREE_PERCENT_MIN: '101' } }); // no disk has that much space
  const home = `${project.directory}/.skein`;
  onTestFinished(async () => {
    for (const { pid } of (await readShards(home)).shards) if (pid !== null) process.kill(pid, 'SIGKILL');
  });
  const run = async (command: string, exitCode = 0) => {
    const { code, stdout, stderr } = await project.run(command);
    expect(code, stdout + stderr).toBe(exitCode);
    return JSON.parse(stdout);
  };
  const states = async () => (await run('skein shards status')).shards.map(({ name, state }) => `${name} ${state}`);
  const [init, spawn, spawnStandby, status, retire] = blockOf(page, { language: 'sh' }).text.trim().split('\n');
  await run(init);
  const spawned = (await run(spawn)).shards;
  await run(spawnStandby);
  while (!project.read('.skein/logs/fleet-application.log').includes('"repair":{"ok":true')) await after(100);
  const { shards, health } = await run(`cd / && ${status} --home '${home}'`);
  expect(shards).toMatchObject([
    { name: 'application', state: 'active', capabilities: ['self_healing', 'ingestion'] },
    { name: 'infrastructure', state: 'active' },
    { name: 'preventive', state: 'active' },
    { name: 'preventive-2', state: 'standby' },
  ]);
  expect(health).toMatchObject([{ id: 'app', status: 'degraded', causes: ['disk'] }, { id: 'disk' }]);
  expect((await run(`${spawn} application`, 1)).details[0]).toContain('in use');
  expect((await run('skein shards retire preventiv', 2)).what).toContain('did you mean');

  process.kill(spawned.find(({ name }) => name === 'preventive').pid, 'SIGKILL');
  while (!(await states()).includes('preventive-2 active')) await after(1000);
  expect(await states()).toContain('preventive stopped');
  await run(`${spawn} preventive`);
  expect(await states()).toContain('preventive standby');
  await run(retire);
  expect(await states()).toEqual(
    ['application', 'infrastructure', 'preventive', 'preventive-2'].map((name) => `${name} retired`),
  );
}, 180_000);
